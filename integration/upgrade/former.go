package upgrade

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// release is a released commit.
type release struct {
	name, commit string
	level        int // its highest feature level
}

// releases lists all releases, oldest first.
var releases = []release{
	{"093e526", "093e526d8f6177092c65039a5c4b2042425d1460", 6},
	{"6c6bec4", "6c6bec45c2e79654d92e96733bf784949f309f71", 7},
	{"e6853411", "e685341167ebfc8d2ae9ba7a39c19e5040e762db", 9},
	{"4d454e2c", "4d454e2c08672a5a4004ccf39e872d9a0595da64", 10},
	{"862e91eb", "862e91eb5dda587ff215076d8f0bd36fba0e0a8d", 11},
	{"dca9ba3e", "dca9ba3e94aa27fd26dca11b5c7a81cfb4206963", 12},
	{"74760cc7", "74760cc707df930162da58fc04f170aa3836ff72", 13},
	{"69d3ef89", "69d3ef891623817b6b83e8b993f776c4dfb4f01f", 14},
	{"ae4be64f", "ae4be64fc3342bbf7368f8707a526fd99b7de7fa", 15},
	{"d72a7cca", "d72a7cca398dcabbce9bec390f47ccf686a72ba3", 16},
}

// rolling lists the releases that can run beside this one. Tests build only these.
var rolling = releases[len(releases)-2:]

// ErrNoHistory says that git's history lacks the former release, as in a shallow clone.
var ErrNoHistory = errors.New("needs the project's git history, for the previous release: git fetch --unshallow")

// Newest returns the path of the newest release's program.
var Newest = releases[len(releases)-1].program

// NewestSource returns a directory with the source of the newest release.
var NewestSource = releases[len(releases)-1].source

func inHistory(commit string) bool { return run("", "git", "cat-file", "-e", commit+"^{tree}") == nil }

// cached returns the path of a file or directory in the user's cache. If it does not exist yet,
// create makes it under a temporary name, because other tests may be doing the same.
func (r release) cached(name string, create func(path string) error) (string, error) {
	if !inHistory(r.commit) {
		return "", ErrNoHistory
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	kept := filepath.Join(cache, "clade-test", name+"-"+r.commit[:12])
	exists := func() bool { _, err := os.Stat(kept); return err == nil }
	if exists() {
		return kept, nil
	}
	if err := os.MkdirAll(filepath.Dir(kept), 0o755); err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	dir, err := os.MkdirTemp(filepath.Dir(kept), "unfinished-")
	if err != nil {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // only a cache
	fresh := filepath.Join(dir, name)
	if err := create(fresh); err != nil {
		return "", err
	}
	if err := os.Rename(fresh, kept); err != nil && !exists() {
		return "", fmt.Errorf("upgrade: %w", err)
	}
	return kept, nil
}

// program builds the release's program, and returns its path.
func (r release) program() (string, error) {
	return r.cached("clade", func(path string) error {
		source, err := r.source()
		if err != nil {
			return err
		}
		return build(source, "./cmd/clade", path)
	})
}

// build compiles a main package against the source of a release. Without inlining, that takes a
// quarter less time. Libraries keep their flags, so that they are shared with the current tree.
func build(source, main, program string) error {
	return run(source, "go", "build", "-trimpath", "-buildvcs=false", "-gcflags=clade/...=-l -dwarf=false",
		"-o", program, main)
}

// source returns a directory with the release's source. Its path is always the same, so that Go
// compiles each package of the release only once.
func (r release) source() (string, error) {
	return r.cached("source", func(dir string) error {
		top, err := exec.Command("git", "rev-parse", "--show-toplevel").Output()
		if err != nil {
			return fmt.Errorf("upgrade: git rev-parse: %w", err)
		}
		tar, prefix := dir+".tar", "--prefix="+filepath.Base(dir)+"/"
		if err := run(strings.TrimSpace(string(top)), "git", "archive", prefix, "-o", tar, r.commit); err != nil {
			return err
		}
		return run(filepath.Dir(dir), "tar", "xf", tar)
	})
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
