package tidy

import (
	"bytes"
	"go/ast"
	"go/token"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// A layer is a directory with everything below it. Its packages may import each other, and those
// of the directories that it names.
type layer struct{ dir, imports string }

// base is what every directory of cluster may import.
const base = "aoe raid store membership cluster/api cluster/refusal cluster/poll cluster/resolve " +
	"cluster/timetext cluster/tlsauth cluster/token "

// layers lists the tree from the bottom up. The longest matching directory applies to a package.
var layers = []layer{
	{"aoe", ""},
	{"raid", ""},
	{"store", "raid"},
	{"membership", "aoe raid"},
	{"cluster/api", ""},
	{"cluster/poll", ""},
	{"cluster/resolve", ""},
	{"cluster/timetext", ""},
	{"cluster/tlsauth", ""},
	{"cluster/token", "cluster/tlsauth"},
	{"cluster/client", "cluster/api cluster/poll cluster/resolve cluster/token"},
	{"cluster/refusal", "membership"},
	{"cluster/core", base},
	{"cluster/mesh", base + "cluster/core"},
	{"cluster/local", base + "cluster/core cluster/mesh"},
	{"cluster/snapcopy", base + "cluster/core"},
	{"cluster/setup", base + "cluster/core cluster/mesh cluster/local"},
	{"cluster/remote", base + "cluster/core cluster/local cluster/snapcopy"},
	{"cluster/daemon", base + "cluster/core cluster/mesh cluster/local cluster/snapcopy cluster/remote"},
	{"cluster/admin", base + "cluster/core cluster/local cluster/snapcopy cluster/remote cluster/daemon " +
		"cluster/setup"},
	{"cluster/host", base + "cluster/core cluster/local"},
	{"cluster/backup", base + "cluster/core cluster/local cluster/snapcopy cluster/client cluster/admin/lowlevel"},
	{"cluster/csi", base + "cluster/core cluster/local cluster/client cluster/admin/lowlevel cluster/admin/service " +
		"cluster/host cluster/backup/blocks"},
	{"cluster/vm", base + "cluster/core cluster/local cluster/client cluster/admin/lowlevel"},
	{"cluster", ""},
	{"integration", "aoe raid store membership cluster"},
	{"cmd", "aoe raid store membership cluster"},
}

func within(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// labUsers are the only packages of the program that import from integration, and what they import.
var labUsers = map[string]string{
	"cmd/clade/internal/lab":  "integration",
	"cmd/clade/internal/node": "integration/lab/outside",
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(name string) int {
	return slices.IndexFunc(layers, func(f layer) bool { return within(name, f.dir) })
}

func mayImport(from, to string) bool {
	anyone := to == "raid/backoff" || to == "raid/rule" // they import nothing
	i := layerOf(from)
	if i < 0 {
		return false
	}
	named := func(dir string) bool { return within(to, dir) }
	allowed := strings.Fields(layers[i].imports + " " + labUsers[from])
	return anyone || layerOf(to) == i || slices.ContainsFunc(allowed, named)
}

// isPure reports whether a package does no I/O: time, randomness and bytes enter as inputs, and
// effects leave as values. Helpers for tests are exempt.
func isPure(name string) bool {
	if strings.HasSuffix(name, "test") {
		return false
	}
	dirs := []string{"raid", "membership", "cluster/api", "cluster/refusal", "cluster/core"}
	return name == "aoe" || slices.ContainsFunc(dirs, func(dir string) bool { return within(name, dir) })
}

var impure = strings.Fields("os net syscall time log log/slog math/rand math/rand/v2 crypto/rand sync sync/atomic " +
	"golang.org/x/sys/unix context")

func TestImportsFollowTheLayers(t *testing.T) {
	for _, p := range packages(t) {
		for _, imported := range p.Imports {
			ours, isOurs := strings.CutPrefix(imported, module+"/")
			if isOurs && !mayImport(p.name(), ours) {
				t.Errorf("%s imports %s, which its layer does not allow", p.name(), ours)
			}
			// The disk policy uses the types and errors of store, but opens no disk.
			doesIO := slices.Contains(impure, imported) || (isOurs && !isPure(ours) && ours != "store")
			if isPure(p.name()) && doesIO {
				t.Errorf("%s is pure and imports %s", p.name(), imported)
			}
		}
	}
}

func TestLibrariesHaveNoUnwantedDependencies(t *testing.T) {
	all := packages(t)
	for _, c := range []struct{ dir, unwanted string }{
		{"cluster", "github.com/spf13/cobra"},
		{"cluster/csi", "github.com/minio/minio-go"},
		{"cluster/csi", "clade/cluster/daemon"},
		{"cluster/host", "clade/cluster/daemon"},
		{"cluster/backup", "clade/cluster/daemon"},
	} {
		unwanted := func(dep string) bool { return within(dep, c.unwanted) }
		for _, p := range all {
			if within(p.name(), c.dir) && slices.ContainsFunc(p.Deps, unwanted) {
				t.Errorf("%s depends on %s", p.name(), c.unwanted)
			}
		}
	}
}

func TestOnePackageReadsNVMeResponsesFromSockets(t *testing.T) {
	var readers []string
	for _, p := range packages(t) {
		if !slices.Contains(p.Imports, "net") || !slices.Contains(p.Imports, "clade/cluster/core/nvme") {
			continue
		}
		eachFile(t, p, func(_ *token.FileSet, _ *ast.File, src []byte) {
			if bytes.Contains(src, []byte("nvme.ParsePDU(")) {
				readers = append(readers, p.name())
			}
		})
	}
	if !slices.Equal(slices.Compact(readers), []string{"cluster/host/nvmehost"}) {
		t.Errorf("%v parse NVMe PDUs; only nvmehost should", readers)
	}
}

func TestLayersNeverLeadUp(t *testing.T) {
	for i, f := range layers {
		for dir := range strings.FieldsSeq(f.imports) {
			if below := layerOf(dir); below < 0 || below >= i {
				t.Errorf("%s may import %s, which is not below it", f.dir, dir)
			}
		}
	}
	for _, up := range [][2]string{
		{"cluster/core/report", "cluster/daemon"}, {"cluster/remote", "cluster/setup"}, {"aoe/link", "raid"},
		{"cluster/client", "cluster/admin"}, {"cluster/new", "raid"},
		{"cluster/host/fabrics", "cluster/client"}, {"cluster/csi", "cluster/backup"},
		{"cmd/clade/internal/ctl", "integration/lab"}, {"cmd/clade/internal/node", "integration/lab"},
	} {
		if mayImport(up[0], up[1]) {
			t.Errorf("%s may import %s", up[0], up[1])
		}
	}
}

func TestClusterHoldsOnlyLayers(t *testing.T) {
	entries, err := os.ReadDir("../../cluster")
	if err != nil {
		t.Fatal(err)
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool { return e.Name() == "doc.go" })
	for _, e := range entries {
		if name := path.Join("cluster", e.Name()); layers[layerOf(name)].dir != name {
			t.Errorf("%s is not a layer: move it into one, or add it to layers", name)
		}
	}
}

func TestPureCodeStartsNothing(t *testing.T) {
	for _, p := range packages(t) {
		if !isPure(p.name()) {
			continue
		}
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, _ []byte) {
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.GoStmt, *ast.SelectStmt, *ast.ChanType, *ast.SendStmt:
					t.Errorf("%s: a pure package has no goroutine and no channel", fset.Position(n.Pos()))
				}
				return true
			})
		})
	}
}
