package guest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// apt holds the options that select a source of Debian packages.
type apt []string

// hostApt uses this machine's package lists, with an index in the cache directory. Container images
// turn apt's own index off, and then each call parses all package lists.
func hostApt(cache string) apt {
	return apt{"-oDir::Cache::pkgcache=" + filepath.Join(cache, "pkgcache.bin")}
}

// suiteApt uses another Debian suite from this machine's mirror. Its lists stay in the cache.
func suiteApt(ctx context.Context, cache, suite string) (apt, error) {
	mirrors, err := hostApt(cache).run(ctx, "", "apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian")
	mirror, _, _ := strings.Cut(mirrors, "\n")
	if mirror == "" {
		return nil, errors.Join(errors.New("guest: apt knows no Debian mirror: run apt-get update"), err)
	}
	dir := filepath.Join(cache, "apt-"+suite)
	lists := filepath.Join(dir, "lists")
	if err := os.MkdirAll(filepath.Join(lists, "partial"), 0o755); err != nil {
		return nil, err
	}
	sources := filepath.Join(dir, "sources.list")
	if err := os.WriteFile(sources, []byte("deb [target=Packages] "+mirror+" "+suite+" main\n"), 0o600); err != nil {
		return nil, err
	}
	a := append(hostApt(dir), "-oDir::Etc::sourcelist="+sources, "-oDir::Etc::sourceparts=-",
		"-oDir::State::lists="+lists, "-oDir::State::status=/dev/null")
	_, err = a.run(ctx, "", "apt-get", "update", "--error-on=any")
	return a, err
}

func (a apt) run(ctx context.Context, dir, program string, args ...string) (string, error) {
	return output(ctx, dir, program, slices.Concat(a, args)...)
}

func (a apt) query(ctx context.Context, args ...string) (string, error) {
	return a.run(ctx, "", "apt-cache", args...)
}
