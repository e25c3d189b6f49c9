package upgrade

import (
	"errors"
	"testing"

	"clade/integration/need"
)

func skipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("builds earlier releases, which takes minutes")
	}
}

// sourceOf returns the directory with the source of a release.
func sourceOf(t testing.TB, r release) string {
	t.Helper()
	skipIfShort(t)
	dir, err := r.source()
	if errors.Is(err, ErrNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// programs returns the programs of a release and of this tree. Without the project's history the test is skipped, also in CI: no package has it.
func programs(t testing.TB, release func() (string, error)) (before, now string) {
	t.Helper()
	skipIfShort(t)
	before, err := release()
	if errors.Is(err, ErrNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return before, need.Clade(t)
}
