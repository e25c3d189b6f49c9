// Package portability checks that the program and the public packages build for other systems.
package portability

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	sources "golang.org/x/tools/go/packages"
)

// The program must build as a client on systems that cannot run a node. The test only checks types,
// which is much faster than compiling, and skips the standard library's function bodies.
func TestOtherSystems(t *testing.T) {
	if testing.Short() {
		t.Skip("checks the types of the whole program for each system")
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // nothing becomes garbage before the end
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	own := filepath.Join(strings.TrimSpace(string(root)), "src") + string(filepath.Separator)
	program := append([]string{"clade/cmd/clade"}, public...)
	systems := map[string][]string{"darwin": program, "freebsd": program, "openbsd": program, "windows": public}
	for system, packages := range systems {
		t.Run(system, func(t *testing.T) {
			cfg := &sources.Config{Mode: sources.LoadAllSyntax, Env: append(os.Environ(), "CGO_ENABLED=0", "GOARCH=arm64", "GOOS="+system)}
			cfg.ParseFile = func(set *token.FileSet, name string, src []byte) (*ast.File, error) {
				file, err := parser.ParseFile(set, name, src, parser.SkipObjectResolution)
				if err == nil && strings.HasPrefix(name, own) {
					leaveOutBodies(file)
				}
				return file, err
			}
			all, err := sources.Load(cfg, packages...)
			if err != nil {
				t.Fatal(err)
			}
			checked := 0
			sources.Visit(all, nil, func(p *sources.Package) {
				if len(p.GoFiles) > 0 && strings.HasPrefix(p.GoFiles[0], own) {
					return // without function bodies, its imports appear unused
				}
				checked++
				for _, e := range p.Errors {
					t.Errorf("%s: %s", p.PkgPath, e)
				}
			})
			if checked < len(packages) {
				t.Errorf("only %d packages were checked", checked)
			}
		})
	}
}

// leaveOutBodies removes function bodies, except from init and generic functions, which need them.
func leaveOutBodies(file *ast.File) {
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Type.TypeParams == nil && f.Name.Name != "init" && !generic(f.Recv) {
			f.Body = nil
		}
	}
}

// generic reports whether a receiver's type has parameters.
func generic(recv *ast.FieldList) bool {
	found := false
	if recv != nil {
		ast.Inspect(recv, func(n ast.Node) bool {
			switch n.(type) {
			case *ast.IndexExpr, *ast.IndexListExpr:
				found = true
			}
			return true
		})
	}
	return found
}
