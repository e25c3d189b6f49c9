package backup

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"clade/integration/need"
)

func TestKeysAreCheckedAndNeverReplaced(t *testing.T) {
	c := Config{URL: t.TempDir() + "/new"}
	f := initialized(t, &c, 8)
	f.write(0, 8)
	f.backUp()
	absent := t.TempDir() + "/key"
	for range 2 { // with the marker, and without
		_, _, err := Init(t.Context(), c, "testdata/v1.key")
		wantError(t, err, ErrWrongKey)
		if _, _, err := Init(t.Context(), c, absent); err == nil || !strings.Contains(err.Error(), "exists") {
			t.Fatal(err)
		}
		wantError(t, os.Remove(absent), fs.ErrNotExist)
		must(t, os.RemoveAll(filepath.Join(c.URL, markerName)))
	}
	f.readOnly = true
	f.restoreAll(1)
	must(t, writeKey(absent, c.Key))
	if key, created, err := Init(t.Context(), c, absent); key != c.Key || created || err != nil {
		t.Fatal(created, err)
	}
}

func TestAnUnmountedDirectoryStaysEmpty(t *testing.T) {
	c := Config{URL: t.TempDir() + "/mount"}
	f := initialized(t, &c, 8)
	f.backUp()
	must(t, os.Rename(c.URL, c.URL+".away"))
	_, err := Open(t.Context(), c)
	wantError(t, err, ErrNoRepository)
	must(t, os.Mkdir(c.URL, 0o700))
	wantError(t, f.Probe(t.Context()), ErrNoRepository)
	wantError(t, f.CheckSeries(t.Context(), testSeries, 1, f.row.Committed), ErrNoRepository)
	must(t, os.Remove(c.URL))
}

func TestAFullDirectoryKeepsItsBackups(t *testing.T) {
	need.Root(t, "to mount a small file system")
	c := Config{URL: t.TempDir()}
	must(t, syscall.Mount("tmpfs", c.URL, "tmpfs", 0, "size=400k"))
	t.Cleanup(func() { must(t, syscall.Unmount(c.URL, 0)) })
	f := initialized(t, &c, 64)
	f.write(0, 64)
	f.backUp()
	f.write(0, 64)
	f.snapshot()
	_, err := f.Run(t.Context(), f.job())
	wantError(t, err, ErrFull)
	f.restoreAll(1)
	must(t, syscall.Mount("", c.URL, "", syscall.MS_REMOUNT, "size=1m"))
	f.backUp()
	f.restoreAll(2)
}

func TestReadCredentials(t *testing.T) {
	const profile = "aws_access_key_id = id\r\naws_secret_access_key = s3cret=\n"
	for text, valid := range map[string]bool{
		"export AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY='s3cret='": true,
		"[default]\n" + profile + "[other]\naws_access_key_id = x":     true,
		"\ufeff" + profile: true,
		"AWS_ACCESS_KEY_ID=id # a\nAWS_SECRET_ACCESS_KEY='s3cret=' # b": true,
		"[a]\n" + profile + "[b]\n" + profile:                           false,
		"s3cret":                                                        false,
	} {
		file := t.TempDir() + "/file"
		must(t, os.WriteFile(file, []byte(text), 0o600))
		access, secret, err := ReadCredentials(file)
		if (access+secret == "ids3cret=") != valid || (!valid && strings.Contains(err.Error(), "s3cret")) {
			t.Errorf("%q: %q, %q, %v", text, access, secret, err)
		}
	}
}
