package backup

import (
	"context"
	"os/exec"
	"strings"
	"testing"

	"clade/integration/need"
)

// lastBlock is the largest volume, with data only at its end.
type lastBlock struct{}

var lastSpan = Span{256<<40 - BlockBytes, BlockBytes}

func (lastBlock) Changes(_ context.Context, _ string, add func(Span)) error {
	add(lastSpan)
	return nil
}

func (lastBlock) Read(_ context.Context, _ []Span, into []byte) error {
	copy(into, strings.Repeat("x", BlockBytes))
	return nil
}

// Other programs decode the objects, so an error that writer and reader share cannot hide.
func TestKnownBytesAtTheEndOfTheLargestVolume(t *testing.T) {
	for _, tool := range []string{"age", "zstd", "jq", "tar"} {
		need.Program(t, tool, tool)
	}
	c := Config{URL: t.TempDir()}
	f := initialized(t, &c, 1)
	f.snapshot()
	f.row.Members[0].Size, f.row.Members[0].Source = 256<<40, lastBlock{}
	result, err := f.Run(t.Context(), f.job())
	must(t, err)
	for command, want := range map[string]string{
		"part-000001 | head -c 8":                             "\x50\x2a\x4d\x18\x38\x00\x00\x00",
		"part-000001 | zstd -d | tar t":                       "68719476735+1\n",
		"part-000001 | zstd -d | tar xO":                      strings.Repeat("x", BlockBytes),
		"index-000002 | zstd -d | jq -c '.parts[].data'":      "[68719476735,1]\n",
		"manifest | zstd -d | jq '.version, .volumes[].size'": "1\n281474976710656\n",
	} {
		cmd := exec.Command("sh", "-c", "age -d -i - "+command)
		cmd.Dir, cmd.Stdin = c.URL+"/"+testSeries+"/"+result.Run, strings.NewReader(c.Key)
		if got, err := cmd.Output(); err != nil || string(got) != want {
			t.Errorf("%s: got %.80q: %v", command, got, err)
		}
	}
	var written []Span
	_, err = f.Restore(t.Context(), f.series().Newest(), "db", Target{
		Write: func(_ context.Context, spans []Span, _ []byte) error {
			written = append(written, spans...)
			return nil
		}})
	if err != nil || len(written) != 1 || written[0] != lastSpan {
		t.Errorf("the restore writes %v: %v", written, err)
	}
}
