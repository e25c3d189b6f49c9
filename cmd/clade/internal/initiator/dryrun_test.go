package initiator

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestDryRunsPredictTheVerdict(t *testing.T) {
	b := newInitiatorBench(t)
	file := filepath.Join(t.TempDir(), "image")
	writeFile(t, file, []byte("data"))
	run := func(code int, line string) string {
		t.Helper()
		return b.want(code, strings.Fields("-i san --source-mac 02:00:00:00:00:01 "+line)...)
	}
	state := func() string {
		return run(0, "read e7.1 --length 1KiB") + run(0, "config e7.1") + run(0, "reserve e7.1") + run(0, "mask e7.1")
	}
	for _, step := range []struct {
		code int
		line string
	}{
		{0, "copy " + file + " e7.1"},
		{0, "write e7.1 --offset 512 --input " + file},
		{2, "write e7.1 --offset 1MiB --input " + file},
		{0, "config e7.1 --set a"},
		{4, "config e7.1 --set b"},
		{0, "config e7.1 --clear"},
		{0, "reserve e7.1 --set"},
		{4, "reserve e7.1 --release --source-mac 02:00:00:00:00:02"},
		{0, "reserve e7.1 --release --force --source-mac 02:00:00:00:00:02"},
		{0, "mask e7.1 --add 02:00:00:00:00:01"},
	} {
		before := state()
		run(step.code, step.line+" --dry-run")
		if state() != before {
			t.Fatalf("%s: the dry run has changed the volume", step.line)
		}
		run(step.code, step.line)
	}
}
