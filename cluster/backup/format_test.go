package backup

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"

	"clade/integration/need"
)

func readFile(t testing.TB, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	must(t, err)
	return data
}

// openGolden opens a repository of format 1. Never regenerate it: every release must read it.
func openGolden(t testing.TB) *Repository {
	key, err := ReadKey("testdata/v1.key")
	must(t, err)
	dir, err := filepath.Abs("testdata/v1")
	must(t, err)
	r, err := Open(t.Context(), Config{URL: dir, Key: key, ReadOnly: true})
	must(t, err)
	return r
}

// goldenImage has a block for each letter, and zeros for a dot. The last block is one sector long.
func goldenImage(letters string) (image []byte) {
	for _, letter := range bytes.ReplaceAll([]byte(letters), []byte("."), []byte{0}) {
		image = append(image, bytes.Repeat([]byte{letter}, BlockBytes)...)
	}
	return image[:len(image)-BlockBytes+512]
}

var (
	goldenContents = []map[string]string{{"db": "abc..defghij", "log": "..."}, {"db": "aB...defghiJ.K", "log": ".x."}}
	goldenSettings = Settings{Layout: "2+1", FailureDomain: "node", Class: "ssd", Slot: 7, Restricted: true, IOPS: 5,
		MBps: 1.5}
)

func TestFormat1StaysReadable(t *testing.T) {
	r := openGolden(t)
	s, err := r.Verify(t.Context(), testSeries, VerifyOptions{})
	if err != nil || len(s.Backups) != 2 || len(s.Damaged) != 0 {
		t.Fatalf("%+v, %v", s, err)
	}
	for i, b := range s.Backups {
		for name, letters := range goldenContents[i] {
			image, _, err := extract(t.Context(), r, b, *b.Volume(name), false)
			if err != nil || !bytes.Equal(image, goldenImage(letters)) {
				t.Errorf("%s of backup %d differs: %v", name, i, err)
			}
		}
	}
	b := s.Backups[0]
	got := []any{b.Cluster, b.ClusterName, b.Group, b.Stamp(), b.Manual, b.Expired, b.Volumes[0]}
	want := []any{"c1", "prod", "pg", "2026-03-01T00:00:00.000Z", true, false, Volume{Name: "db", Serial: "db-serial",
		Group: "pg", Snapshot: "s0", Size: 11*BlockBytes + 512, DataBytes: 10 * BlockBytes, Settings: goldenSettings,
		Labels: map[string]string{"app": "shop"}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestTheManualsRecipe(t *testing.T) {
	for _, tool := range []string{"age", "zstd", "jq", "tar", "bash"} {
		need.Program(t, tool, tool)
	}
	page := readFile(t, "../../docs/reference/backup.md")
	recipe := regexp.MustCompile("(?s)```bash\n(.*?)```").FindSubmatch(page)[1]
	c := Config{URL: t.TempDir()}
	f := initialized(t, &c, 64)
	f.partBlocks = 32
	f.image = f.image[:len(f.image)-512]
	f.write(3, 61)
	f.backUp()
	f.write(5, 1)
	clear(f.blocks(9, 3))
	run := f.backUp().Run
	work := t.TempDir()
	must(t, writeKey(work+"/key", c.Key))
	restore := func() ([]byte, error) {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", string(recipe))
		cmd.Dir = work
		cmd.Env = append(os.Environ(), "KEY=key", "VOLUME=db", "RUN="+filepath.Join(c.URL, testSeries, run))
		return cmd.CombinedOutput()
	}
	if out, err := restore(); err != nil || len(out) > 0 || !bytes.Equal(readFile(t, work+"/db.img"), f.image) {
		t.Fatalf("the image differs: %v\n%s", err, out)
	}
	must(t, os.Truncate(filepath.Join(c.URL, testSeries, run, "part-000001"), 1000))
	if _, err := restore(); err == nil {
		t.Fatal("the recipe accepts a damaged part")
	}
}
