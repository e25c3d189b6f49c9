package portability

import (
	"os"
	"slices"
	"strings"
	"testing"

	sources "golang.org/x/tools/go/packages"
)

// public lists the packages that other programs may import.
var public = []string{"clade/aoe", "clade/aoe/link", "clade/aoe/initiator", "clade/cluster/api", "clade/cluster/client"}

// Whatever a public package imports, even indirectly, becomes part of other people's programs. So
// an addition to testdata/imports.txt must be portable, and worth its size.
func TestPublicPackagesImportOnlyWhatIsPinned(t *testing.T) {
	text, err := os.ReadFile("testdata/imports.txt")
	if err != nil {
		t.Fatal(err)
	}
	pinned := map[string][]string{}
	for paragraph := range strings.SplitSeq(string(text), "\n\n") {
		name, imports, _ := strings.Cut(paragraph, ":")
		pinned[name] = strings.Fields(imports)
	}
	mode := sources.NeedName | sources.NeedImports | sources.NeedDeps | sources.NeedModule
	env := append(os.Environ(), "GOOS=linux", "GOARCH=amd64")
	loaded, err := sources.Load(&sources.Config{Mode: mode, Env: env}, public...)
	if err != nil || sources.PrintErrors(loaded) > 0 {
		t.Fatalf("cannot load the public packages: %v", err)
	}
	for _, p := range loaded {
		found := dependencies(p)
		for _, name := range found {
			if !slices.Contains(pinned[p.PkgPath], name) {
				t.Errorf("%s must not depend on %s", p.PkgPath, name)
			}
		}
		for _, name := range pinned[p.PkgPath] {
			if !slices.Contains(found, name) {
				t.Errorf("%s no longer depends on %s: remove it from testdata/imports.txt", p.PkgPath, name)
			}
		}
	}
}

// dependencies returns the packages of this module, and the other modules, that root needs.
func dependencies(root *sources.Package) (names []string) {
	sources.Visit([]*sources.Package{root}, nil, func(p *sources.Package) {
		switch {
		case p == root || p.Module == nil:
		case p.Module.Main:
			names = append(names, p.PkgPath)
		default:
			names = append(names, p.Module.Path)
		}
	})
	slices.Sort(names)
	return slices.Compact(names)
}
