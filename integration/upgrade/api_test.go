package upgrade

import (
	"go/types"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// public lists the packages that other programs may import (docs/operate/upgrade.md).
var public = []string{"aoe", "aoe/link", "aoe/initiator", "cluster/api", "cluster/client"}

// TestPublicPackagesStayCompatible finds what a list of names cannot show, such as a struct that
// is not comparable any more, a changed constant, or a new method in an interface.
func TestPublicPackagesStayCompatible(t *testing.T) {
	t.Parallel()
	skipIfShort(t)
	now := loadPublic(t, "../..")
	if len(now.Packages) != len(public) {
		t.Fatalf("found %d of %d public packages", len(now.Packages), len(public))
	}
	for _, r := range releases {
		t.Run(r.name, func(t *testing.T) {
			for _, change := range apidiff.ModuleChanges(loadPublic(t, fromHistory(t, r.source)), now).Changes {
				if !change.Compatible {
					t.Error(change.Message)
				}
			}
		})
	}
}

// loadPublic returns the types of those public packages that a source tree has.
func loadPublic(t *testing.T, dir string) *apidiff.Module {
	t.Helper()
	var paths []string
	for _, name := range public {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			paths = append(paths, "clade/"+name)
		}
	}
	config := &packages.Config{Mode: packages.NeedName | packages.NeedTypes, Dir: dir}
	loaded, err := packages.Load(config, paths...)
	if err != nil || len(paths) == 0 || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("cannot load %v from %s: %v", paths, dir, err)
	}
	var all []*types.Package
	for _, p := range loaded {
		all = append(all, p.Types)
	}
	return &apidiff.Module{Path: "clade", Packages: all}
}
