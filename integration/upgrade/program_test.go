package upgrade

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

var scratch string // for what all tests share

func TestMain(m *testing.M) {
	flag.Parse()
	dir, err := os.MkdirTemp("", "clade-upgrade-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	scratch = dir
	code := m.Run()
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

var newer = sync.OnceValues(func() (string, error) {
	path := filepath.Join(scratch, "clade")
	return path, run("", "go", "build", "-o", path, "clade/cmd/clade")
})

func skipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("builds earlier releases, which takes minutes")
	}
}

// programs returns the programs of a release and of this tree. Without the project's history the test is skipped, also in CI: no package has it.
func programs(t testing.TB, release func() (string, error)) (before, now string) {
	t.Helper()
	skipIfShort(t)
	before, err := release()
	if errors.Is(err, ErrNoHistory) {
		t.Skip(err)
	}
	if err == nil {
		now, err = newer()
	}
	if err != nil {
		t.Fatal(err)
	}
	return before, now
}
