package upgrade

import (
	"go/types"
	"slices"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// public lists the packages that other programs may import (docs/operate/upgrade.md).
var public = []string{"aoe", "aoe/link", "aoe/initiator", "cluster/api", "cluster/client"}

// intendedRemovals lists the incompatible changes that docs/changelog.md announces.
var intendedRemovals = []string{
	"./cluster/client.(*Client).Maintenance: removed",
	"./cluster/client.GroupsOf: removed",
	"./cluster/client.Maintenance: removed",
	"./cluster/client.ShelvesOf: removed",
}

// TestPublicPackagesStayCompatible compares the public packages with those of the previous release.
func TestPublicPackagesStayCompatible(t *testing.T) {
	t.Parallel()
	skipIfShort(t)
	now := loadPublic(t, "../..")
	if len(now.Packages) != len(public) {
		t.Fatalf("found %d of %d public packages", len(now.Packages), len(public))
	}
	for _, change := range apidiff.ModuleChanges(loadPublic(t, fromHistory(t, NewestSource)), now).Changes {
		if !change.Compatible && !slices.Contains(intendedRemovals, change.Message) {
			t.Error(change.Message)
		}
	}
}

// loadPublic returns the types of the public packages in a source tree.
func loadPublic(t *testing.T, dir string) *apidiff.Module {
	t.Helper()
	var paths []string
	for _, name := range public {
		paths = append(paths, "clade/"+name)
	}
	config := &packages.Config{Mode: packages.NeedName | packages.NeedTypes, Dir: dir}
	loaded, err := packages.Load(config, paths...)
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("cannot load %v from %s: %v", paths, dir, err)
	}
	var all []*types.Package
	for _, p := range loaded {
		all = append(all, p.Types)
	}
	return &apidiff.Module{Path: "clade", Packages: all}
}
