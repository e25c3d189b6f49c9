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

// fromHistory returns the path that get builds from git. Without the project's history the test is
// skipped, also in CI: no package has it.
func fromHistory(t testing.TB, get func() (string, error)) string {
	t.Helper()
	skipIfShort(t)
	path, err := get()
	if errors.Is(err, ErrNoHistory) {
		need.MissingInCI(t, "the git history: "+err.Error())
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// programs returns the programs of a release and of this tree.
func programs(t testing.TB, release func() (string, error)) (before, now string) {
	t.Helper()
	return fromHistory(t, release), need.Clade(t)
}

// TestPreviousReleasesBuild also fills the cache. CI runs it early, so that no lab waits.
func TestPreviousReleasesBuild(t *testing.T) {
	t.Parallel()
	for _, r := range rolling {
		if err := run("", fromHistory(t, r.program), "version"); err != nil {
			t.Errorf("%s: %v", r.name, err)
		}
	}
}
