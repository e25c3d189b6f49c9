// Package tidy holds the house rules as tests: who may import whom, what a pure package may not touch, how large files and
// functions may be, and what must not be left lying about. It needs nothing but the go command.
package tidy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "clade"

// anyone may import this package, which imports nothing.
const anyone = "raid/backoff"

// imports says which packages of ours a package may import, besides those in the list of anyone it names. A package that is
// not here fails the test: put it here on purpose, and see that no arrow points back up.
var imports = map[string][]string{
	"raid":                           {},
	"raid/owner":                     {"raid"},
	"raid/raidtest":                  {"raid"},
	"raid/blockmap":                  {"raid"},
	"raid/blockmap/transfer":         {"raid", "raid/blockmap"},
	"aoe":                            {},
	"aoe/link":                       {"aoe"},
	"aoe/link/linktest":              {"aoe", "aoe/link"},
	"aoe/initiator":                  {"aoe", "aoe/link", "aoe/initiator/internal/buckets"},
	"aoe/initiator/internal/buckets": {},
	"aoe/initiator/initiatortest":    {"aoe", "aoe/link", "aoe/initiator"},
	"aoe/initiator/load":             {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/load/register"},
	"aoe/initiator/load/register":    {},
	"aoe/initiator/bench":            {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/internal/buckets"},
	"aoe/initiator/nbd":              {"aoe/initiator", "aoe"},
	"aoe/initiator/drivers":          {"aoe", "aoe/initiator", "aoe/initiator/load"},
	"aoe/initiator/conformance":      {"aoe", "aoe/link", "aoe/initiator"},
	"store":                          {"raid", "store/device"},
	"store/device":                   {},
	"store/disktest":                 {"store/device", "raid", "store"},
	"store/raftlog":                  {},
	"membership":                     {"raid", "aoe", "membership/placement"},
	"membership/placement":           {"raid"},
	"membership/statetest":           {"raid", "aoe", "membership"},
	"raid/backoff":                   {},
	"membership/consensus":           {"raid", "membership"},
	"membership/plan":                {"raid", "membership", "membership/placement", "membership/consensus"},
	"cluster/client":                 {"raid", "cluster/api", "cluster/report", "cluster/resource", "cluster/token", "cluster/wire"},
	"cluster/front": {"aoe", "raid", "raid/blockmap", "membership", "cluster/wire", "cluster/lease", "cluster/paths", "cluster/report",
		"raid/blockmap/transfer", "cluster/refusal", "raid/owner"},
	"cluster/report": {"aoe", "raid", "membership", "cluster/wire", "cluster/refusal",
		"membership/plan"},
	"cluster/policy": {"raid", "store", "membership", "cluster/refusal"},
	"cluster/wire": {"aoe", "raid", "membership", "cluster/refusal", "raid/blockmap/transfer",
		"cluster/lease"},
	"cluster/lease": {"raid", "membership",
		"membership/consensus"},
	"cluster/paths": {"aoe", "raid", "membership", "cluster/wire",
		"membership/plan"},
	"cluster/wire/wiretest": {"raid", "membership", "cluster/wire",
		"cluster/lease"},
	"cluster/peer":         {"membership"},
	"cluster/peer/mesh":    {"aoe/link", "raid", "store", "membership", "cluster/wire", "cluster/peer"},
	"cluster/refusal":      {"membership"},
	"cluster/disks/runner": {"cluster/clock", "raid", "store"},
	"cluster/clock":        {"aoe/link"},
	"cluster/inbox":        {},
	"cluster/datadir": {"raid", "store", "membership", "cluster/peer/mesh", "cluster/refusal",
		"store/device"},
	"cluster/config": {"membership", "cluster/peer/mesh", "cluster/refusal", "cluster/datadir",
		"membership/consensus", "membership/plan", "cluster/lease"},
	"cluster/peer/keyring": {"raid", "membership", "cluster/peer", "cluster/peer/mesh", "cluster/refusal", "cluster/datadir"},
	"cluster/guardian":     {"raid", "membership", "cluster/peer/mesh", "cluster/peer/keyring", "cluster/datadir", "cluster/config"},
	"cluster/format": {"store", "membership", "cluster/wire", "cluster/peer/mesh", "cluster/refusal", "cluster/datadir",
		"store/device"},
	"cluster": {"aoe", "raid", "membership", "cluster/wire", "cluster/lease", "cluster/paths", "cluster/report", "cluster/front",
		"cluster/refusal", "raid/owner",
		"membership/consensus", "membership/plan"},
	"cluster/setup": {"cluster/ownuse", "aoe", "aoe/link", "store", "store/raftlog", "membership", "cluster/wire", "cluster/peer",
		"cluster/peer/mesh", "cluster/peer/keyring", "cluster/refusal", "cluster/datadir", "cluster/config", "cluster/guardian", "cluster/format",
		"store/device",
		"membership/consensus"},
	"cluster/recovery": {"aoe", "aoe/link", "raid", "store", "store/raftlog", "membership", "cluster/report", "cluster/peer",
		"cluster/peer/mesh", "cluster/peer/keyring", "cluster/refusal", "cluster/datadir", "cluster/config", "cluster/guardian",
		"store/device"},
	"cluster/notify": {"aoe/link", "raid", "cluster/report"},
	"cluster/disks": {"cluster/policy", "cluster/ownuse", "cluster/clock", "cluster/inbox", "cluster/disks/runner", "cluster/refusal",
		"cluster/datadir", "cluster/config", "cluster/format", "aoe/link", "raid", "store", "membership", "cluster", "cluster/report", "cluster/wire",
		"store/device",
		"membership/plan"},
	"cluster/ownuse": {"cluster/refusal"},
	"cluster/san": {"cluster/ownuse", "cluster/clock", "cluster/refusal", "aoe", "aoe/link", "cluster/front", "cluster/paths",
		"cluster/report",
		"cluster/wire"},
	"cluster/runtime": {"cluster/front", "cluster/policy", "cluster/clock", "cluster/inbox", "cluster/san", "cluster/disks",
		"cluster/disks/runner", "cluster/notify", "cluster/refusal", "cluster/datadir", "cluster/config", "cluster/guardian", "cluster/format",
		"cluster/recovery", "cluster/peer/keyring", "cluster/peer", "cluster/peer/mesh", "aoe", "aoe/link", "raid", "store", "store/raftlog",
		"membership", "cluster", "cluster/report", "cluster/wire", "raid/owner", "store/device",
		"membership/consensus", "membership/plan", "cluster/lease"},
	"cluster/transfers": {"raid", "raid/blockmap/transfer", "membership", "cluster/wire", "cluster/refusal"},
	"cluster/api":       {},
	"cluster/token":     {},
	"cluster/resource": {"aoe", "raid", "raid/blockmap", "membership", "cluster/api", "cluster/refusal",
		"cluster/report", "cluster/token", "cluster/wire"},
	"cluster/admin": {"cluster/api", "cluster/resource", "cluster/token",
		"aoe", "raid", "membership", "cluster/report", "cluster/wire", "cluster/refusal", "cluster/datadir",
		"cluster/config", "cluster/disks", "cluster/runtime", "cluster/transfers"},
	"integration/sim": {"cluster/front", "cluster/refusal", "cluster/policy", "aoe", "aoe/link", "aoe/initiator", "aoe/initiator/load",
		"aoe/initiator/load/register", "raid", "store", "store/disktest", "store/raftlog", "membership", "cluster", "cluster/report", "cluster/wire",
		"raid/owner", "store/device",
		"membership/consensus", "membership/plan", "cluster/lease"},
	"integration/lab/outside": {"cluster/admin"},
	"integration/lab": {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/load", "raid", "membership", "cluster/report",
		"cluster/wire", "cluster/config", "cluster/format", "cluster/setup", "cluster/recovery", "cluster/disks", "cluster/runtime", "cluster/admin",
		"store", "integration/lab/outside", "store/device",
		"membership/plan",
		"cluster/client"},
	"integration/debian":        {},
	"integration/csi":           {},
	"integration/page":          {},
	"integration/torture":       {"aoe", "aoe/initiator", "aoe/initiator/load", "integration/lab"},
	"integration/bench":         {"aoe/initiator/bench", "integration/lab"},
	"integration/clients":       {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/drivers", "integration/lab"},
	"integration/compose":       {"integration/story"},
	"integration/guest":         {},
	"integration/guest/agent":   {},
	"integration/initiators":    {},
	"integration/need":          {}, // for tests alone
	"integration/need/summary":  {},
	"integration/rules":         {}, // for tests alone
	"integration/story":         {},
	"integration/tidy":          {},
	"integration/upgrade":       {"aoe", "aoe/initiator", "aoe/initiator/load", "integration/lab"},
	"cmd/clade/internal/cli":    {"aoe", "raid", "membership", "cluster/config", "cluster/refusal", "cluster/runtime"},
	"cmd/clade/internal/chunks": {},
	"cmd/clade/internal/machine": {"aoe", "aoe/link", "cmd/clade/internal/cli",
		"cluster/refusal"},
	"cmd/clade/internal/ctl": {"cluster/api", "cluster/resource", "cluster/token", "aoe", "raid", "membership",
		"cluster/report", "cluster/wire", "cluster/refusal", "cluster/datadir", "cluster/config",
		"cluster/disks", "cluster/format", "cluster/setup", "cluster/recovery", "cluster/runtime", "cluster/admin", "cmd/clade/internal/cli",
		"cmd/clade/internal/machine", "raid/blockmap", "raid/blockmap/transfer", "cluster/transfers",
		"cluster/client"},
	"cmd/clade/internal/node": {"aoe", "raid", "store", "cluster/report", "cluster/datadir", "cluster/config", "cluster/guardian", "cluster/ownuse",
		"cluster/setup", "cluster/recovery", "cluster/runtime", "cluster/admin", "integration/lab/outside", "cmd/clade/internal/cli",
		"cmd/clade/internal/machine",
		"cmd/clade/internal/ctl",
		"cluster/refusal", "store/device",
		"aoe/link"},
	"cmd/clade/internal/initiator": {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/bench", "aoe/initiator/conformance", "aoe/initiator/nbd",
		"cluster/config", "cmd/clade/internal/cli", "cmd/clade/internal/chunks",
		"cluster/refusal"},
	"cmd/clade/internal/blockdev": {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/nbd", "cluster/guardian",
		"cluster/refusal", "cmd/clade/internal/cli", "cmd/clade/internal/machine"},
	"cmd/clade/internal/host": {"aoe", "aoe/link", "aoe/initiator", "cluster/report", "cluster/datadir", "cluster/config", "cluster/runtime",
		"cmd/clade/internal/cli",
		"cmd/clade/internal/machine", "cmd/clade/internal/ctl", "cmd/clade/internal/initiator",
		"cluster/refusal",
		"cmd/clade/internal/blockdev"},
	"cmd/clade/internal/csi": {"aoe", "aoe/link", "aoe/initiator", "aoe/initiator/nbd", "raid", "membership", "cluster/admin", "cluster/config",
		"cluster/guardian", "cluster/refusal", "cluster/report", "cluster/runtime", "cluster/wire", "cmd/clade/internal/cli", "cmd/clade/internal/ctl",
		"cmd/clade/internal/machine",
		"cmd/clade/internal/blockdev",
		"cluster/api", "cluster/client"},
	"cmd/clade/internal/fence": {"aoe", "raid", "membership", "cluster/report", "cluster/refusal", "cluster/datadir", "cluster/runtime",
		"cmd/clade/internal/cli", "cmd/clade/internal/ctl",
		"cluster/admin", "cluster/api", "cluster/client"},
	"cmd/clade/internal/lab": {"aoe/initiator", "aoe/initiator/drivers", "integration/clients", "integration/lab", "integration/story",
		"integration/torture", "cmd/clade/internal/cli", "cmd/clade/internal/chunks",
		"cluster/refusal"},
	"cmd/clade": {"cmd/clade/internal/csi", "cmd/clade/internal/fence",
		"membership", "cluster/wire", "cluster/config", "cluster/runtime", "cmd/clade/internal/cli", "cmd/clade/internal/machine",
		"cmd/clade/internal/ctl", "cmd/clade/internal/node", "cmd/clade/internal/initiator", "cmd/clade/internal/host", "cmd/clade/internal/lab"},
}

// pure packages do no I/O: time, randomness and bytes enter as inputs, effects leave as values.
var pure = []string{
	"raid/backoff", "membership/placement", "membership/consensus", "membership/plan",
	"raid", "raid/owner",
	"raid/blockmap", "raid/blockmap/transfer", "aoe", "membership", "cluster/wire", "cluster/lease", "cluster/paths",
	"cluster/report", "cluster/policy", "cluster/front", "cluster/refusal", "cluster"}

var impure = []string{"os", "net", "syscall", "time", "log", "log/slog", "math/rand", "math/rand/v2", "crypto/rand", "sync", "sync/atomic",
	"golang.org/x/sys/unix", "context"}

const (
	fileLinesMax     = 700 // 600 is the aim
	functionLinesMax = 85  // 70 is the aim
)

type pkg struct {
	ImportPath string
	Dir        string
	Imports    []string
	GoFiles    []string
}

func packages(t *testing.T) []pkg {
	t.Helper()
	cmd := exec.Command("go", "list", "-json=ImportPath,Dir,Imports,GoFiles", module+"/...")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	for dec := json.NewDecoder(bytes.NewReader(out)); ; {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}

func TestImportGraph(t *testing.T) {
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module+"/")
		allowed, known := imports[name]
		if !known {
			t.Errorf("package %s is not in the import graph of this test", name)
			continue
		}
		for _, imp := range p.Imports {
			if ours, ok := strings.CutPrefix(imp, module+"/"); ok && ours != anyone && !slices.Contains(allowed, ours) {
				t.Errorf("%s imports %s: it may import only %v", name, ours, allowed)
			}
			if slices.Contains(pure, name) && slices.Contains(impure, imp) {
				t.Errorf("%s is pure and imports %s", name, imp)
			}
		}
	}
}

// TestGraphHasNoWayBackUp proves that the allowed arrows themselves form no circle.
func TestGraphHasNoWayBackUp(t *testing.T) {
	state := map[string]int{}
	var visit func(string, []string)
	visit = func(p string, path []string) {
		switch state[p] {
		case 1:
			t.Errorf("circle: %v -> %s", path, p)
			return
		case 2:
			return
		}
		state[p] = 1
		for _, q := range imports[p] {
			visit(q, append(path, p))
		}
		state[p] = 2
	}
	for p := range imports {
		visit(p, nil)
	}
}

func TestPackagesExplainThemselves(t *testing.T) {
	for _, p := range packages(t) {
		n := 0
		for _, f := range p.GoFiles {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, f), nil, parser.ParseComments|parser.PackageClauseOnly)
			if err != nil {
				t.Fatal(err)
			}
			if file.Doc != nil {
				n++
			}
		}
		if n != 1 && len(p.GoFiles) > 0 {
			t.Errorf("package %s has %d package comments: it needs exactly one", p.ImportPath, n)
		}
	}
}

func TestPureCodeStartsNothing(t *testing.T) {
	for _, p := range packages(t) {
		if !slices.Contains(pure, strings.TrimPrefix(p.ImportPath, module+"/")) {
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

func TestSizes(t *testing.T) {
	for _, p := range packages(t) {
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, src []byte) {
			if n := bytes.Count(src, []byte("\n")); n > fileLinesMax {
				t.Errorf("%s has %d lines: is it still one idea?", fset.Position(file.Pos()).Filename, n)
			}
			for _, d := range file.Decls {
				f, ok := d.(*ast.FuncDecl)
				if !ok || f.Body == nil {
					continue
				}
				if n := fset.Position(f.End()).Line - fset.Position(f.Pos()).Line + 1; n > functionLinesMax {
					t.Errorf("%s: %s has %d lines", fset.Position(f.Pos()), f.Name.Name, n)
				}
			}
		})
	}
}

func eachFile(t *testing.T, p pkg, f func(*token.FileSet, *ast.File, []byte)) {
	t.Helper()
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		src, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, path, src, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		f(fset, file, src)
	}
}

func TestTopLevelIsFixed(t *testing.T) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("git", "-C", root, "ls-tree", "--name-only", "HEAD").Output()
	if err != nil {
		t.Skipf("no git checkout to look at: %v", err)
	}
	allowed := strings.Fields("cmd cluster raid store aoe membership integration docs " +
		"go.mod go.sum Makefile README.md LICENSE")
	for name := range strings.FieldsSeq(string(out)) {
		if !strings.HasPrefix(name, ".") && !slices.Contains(allowed, name) {
			t.Errorf("%s does not belong at the top", name)
		}
	}
}

func TestNoJunkDrawers(t *testing.T) {
	for _, p := range packages(t) {
		switch name := filepath.Base(p.ImportPath); name {
		case "util", "utils", "common", "types", "helpers", "helper", "misc":
			t.Errorf("package %s: put things where their rule lives", p.ImportPath)
		}
	}
}

func TestNothingLeftOpen(t *testing.T) {
	marks := []string{"TO" + "DO", "FIX" + "ME", "X" + "XX"}
	for _, p := range packages(t) {
		eachFile(t, p, func(fset *token.FileSet, file *ast.File, src []byte) {
			for i, line := range strings.Split(string(src), "\n") {
				for _, m := range marks {
					if strings.Contains(line, m) {
						t.Errorf("%s:%d: %s", fset.Position(file.Pos()).Filename, i+1, fmt.Sprintf("left open: %s", strings.TrimSpace(line)))
					}
				}
			}
		})
	}
}
