package upgrade

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
)

// release is a released commit from which users may upgrade.
type release struct {
	name, commit string
	level        int    // its highest feature level
	tooOld       string // what it prints when a cluster refuses it as too old to join
}

// releases lists all releases, oldest first.
var releases = []release{
	{"093e526", "093e526d8f6177092c65039a5c4b2042425d1460", 6, "install the release"},
	{"6c6bec4", "6c6bec45c2e79654d92e96733bf784949f309f71", 7, "upgrade it first"},
	{"e6853411", "e685341167ebfc8d2ae9ba7a39c19e5040e762db", 9, "upgrade it first"},
}

// ErrNoHistory says that git's history lacks the former release, as in a shallow clone.
var ErrNoHistory = errors.New("needs the project's git history, for the previous release: git fetch --unshallow")

// Former returns the path of the oldest release's program.
var Former = sync.OnceValues(releases[0].program)

func inHistory(commit string) bool { return run("", "git", "cat-file", "-e", commit+"^{tree}") == nil }

// program builds the release's program from git's history, and keeps it in the user's cache.
func (r release) program() (string, error) {
	if !inHistory(r.commit) {
		return "", ErrNoHistory
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	kept := filepath.Join(cache, "clade-test", "clade-"+r.commit[:12])
	if run("", kept, "version") == nil {
		return kept, nil
	}
	if err := os.MkdirAll(filepath.Dir(kept), 0o755); err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	dir, err := os.MkdirTemp("", "clade-former-")
	if err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // in the directory for temporary files
	if err := formerSource(r.commit, dir); err != nil {
		return "", err
	}
	fresh := fmt.Sprintf("%s.%d", kept, os.Getpid())
	if err := run(dir, "go", "build", "-buildvcs=false", "-o", fresh, "./cmd/clade"); err != nil {
		return "", err
	}
	return kept, os.Rename(fresh, kept)
}

// formerSource writes a release's source into a directory.
func formerSource(release, dir string) error {
	top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
	if err != nil {
		return fmt.Errorf("upgrade: git rev-parse: %w", err)
	}
	tar := filepath.Join(dir, "former.tar")
	if err := run(strings.TrimSpace(string(top)), "git", "archive", "-o", tar, release, "go.mod", "go.sum", "aoe", "cluster", "cmd", "membership", "raid", "store", "integration"); err != nil {
		return err
	}
	return run(dir, "tar", "xf", tar)
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
