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
	"aoe":                            {},
	"aoe/initiator":                  {"aoe", "aoe/initiator/internal/buckets", "aoe/link"},
	"aoe/initiator/bench":            {"aoe", "aoe/initiator", "aoe/initiator/internal/buckets", "aoe/link"},
	"aoe/initiator/conformance":      {"aoe", "aoe/initiator", "aoe/link"},
	"aoe/initiator/drivers":          {"aoe", "aoe/initiator", "aoe/initiator/load"},
	"aoe/initiator/initiatortest":    {"aoe", "aoe/initiator", "aoe/link"},
	"aoe/initiator/internal/buckets": {},
	"aoe/initiator/load":             {"aoe", "aoe/initiator", "aoe/initiator/load/register", "aoe/link"},
	"aoe/initiator/load/register":    {},
	"aoe/initiator/nbd":              {"aoe", "aoe/initiator"},
	"aoe/link":                       {"aoe"},
	"aoe/link/linktest":              {"aoe", "aoe/link"},
	"cluster": {"aoe", "cluster/front", "cluster/lease", "cluster/paths", "cluster/refusal", "cluster/report",
		"cluster/replication", "cluster/wire", "membership", "membership/consensus", "membership/plan", "raid",
		"raid/owner"},
	"cluster/admin": {"aoe", "cluster/api", "cluster/clock", "cluster/replicator",
		"cluster/config", "cluster/datadir", "cluster/disks", "cluster/format",
		"cluster/refusal", "cluster/report", "cluster/resource", "cluster/runtime", "cluster/token",
		"cluster/transfers", "cluster/wire", "membership", "raid"},
	"cluster/api": {},
	"cluster/client": {"cluster/api", "cluster/report", "cluster/resource", "cluster/token", "cluster/wire",
		"raid"},
	"cluster/clock": {"aoe/link"},
	"cluster/config": {"cluster/datadir", "cluster/lease", "cluster/peer/mesh", "cluster/refusal", "membership",
		"membership/consensus", "membership/plan"},
	"cluster/datadir": {
		"cluster/peer/mesh", "cluster/refusal", "membership", "raid", "store", "store/device",
	},
	"cluster/disks": {"aoe/link", "cluster", "cluster/clock", "cluster/config", "cluster/datadir",
		"cluster/disks/runner", "cluster/format", "cluster/inbox", "cluster/ownuse", "cluster/peer/mesh",
		"cluster/policy", "cluster/refusal", "cluster/report", "cluster/wire", "membership", "membership/plan",
		"raid", "store", "store/device"},
	"cluster/disks/runner": {"cluster/clock", "raid", "store"},
	"cluster/format": {"cluster/datadir", "cluster/peer/mesh", "cluster/refusal", "cluster/wire", "membership",
		"store", "store/device"},
	"cluster/front": {"aoe", "cluster/lease", "cluster/paths", "cluster/refusal", "cluster/replication",
		"cluster/report",
		"cluster/wire", "membership", "raid", "raid/blockmap", "raid/blockmap/transfer", "raid/owner"},
	"cluster/guardian": {"cluster/config", "cluster/datadir", "cluster/peer/keyring", "cluster/peer/mesh",
		"membership", "raid"},
	"cluster/inbox":  {},
	"cluster/lease":  {"membership", "membership/consensus", "raid"},
	"cluster/notify": {"aoe/link", "cluster/report", "raid"},
	"cluster/ownuse": {"cluster/refusal"},
	"cluster/paths":  {"aoe", "cluster/wire", "membership", "membership/plan", "raid"},
	"cluster/peer":   {"membership"},
	"cluster/peer/keyring": {"cluster/datadir", "cluster/peer", "cluster/peer/mesh", "cluster/refusal",
		"membership", "raid"},
	"cluster/peer/mesh": {"aoe/link", "cluster/peer", "cluster/wire", "membership", "raid", "store"},
	"cluster/peering":   {"membership"},
	"cluster/policy":    {"cluster/refusal", "membership", "raid", "store"},
	"cluster/recovery": {"aoe", "aoe/link", "cluster/config", "cluster/datadir", "cluster/guardian",
		"cluster/peer", "cluster/peer/keyring", "cluster/peer/mesh", "cluster/refusal", "cluster/report",
		"membership", "raid", "store", "store/device", "store/raftlog"},
	"cluster/refusal": {"membership"},
	"cluster/replicator": {"cluster/api", "cluster/config", "cluster/peering", "cluster/refusal",
		"cluster/replication", "cluster/report", "cluster/resource", "cluster/transfers", "cluster/wire", "membership",
		"raid"},
	"cluster/replication": {"cluster/refusal", "raid", "raid/blockmap", "raid/blockmap/transfer"},
	"cluster/report": {
		"aoe", "cluster/api", "cluster/refusal", "cluster/replication", "cluster/wire", "membership",
		"membership/plan", "raid",
	},
	"cluster/resource": {"aoe", "cluster/api", "cluster/refusal", "cluster/report", "cluster/token",
		"cluster/wire", "membership", "raid", "raid/blockmap"},
	"cluster/runtime": {"aoe", "aoe/link", "cluster", "cluster/api", "cluster/clock", "cluster/config",
		"cluster/datadir",
		"cluster/disks", "cluster/disks/runner", "cluster/format", "cluster/front", "cluster/guardian",
		"cluster/inbox", "cluster/lease", "cluster/notify", "cluster/peer", "cluster/peer/keyring",
		"cluster/peer/mesh", "cluster/policy", "cluster/recovery", "cluster/refusal", "cluster/report", "cluster/san",
		"cluster/wire", "membership", "membership/consensus", "membership/plan", "raid", "raid/owner", "store",
		"store/device", "store/raftlog"},
	"cluster/san": {"aoe", "aoe/link", "cluster/clock", "cluster/front", "cluster/ownuse", "cluster/paths",
		"cluster/refusal", "cluster/report", "cluster/wire"},
	"cluster/setup": {"aoe", "aoe/link", "cluster/config", "cluster/datadir", "cluster/format",
		"cluster/guardian", "cluster/ownuse", "cluster/peer", "cluster/peer/keyring", "cluster/peer/mesh",
		"cluster/refusal", "cluster/wire", "membership", "membership/consensus", "store", "store/device",
		"store/raftlog"},
	"cluster/token": {},
	"cluster/transfers": {
		"cluster/refusal", "cluster/replication", "cluster/wire", "membership", "raid", "raid/blockmap/transfer",
	},
	"cluster/wire": {
		"aoe", "cluster/lease", "cluster/refusal", "cluster/replication", "membership", "raid",
		"raid/blockmap/transfer",
	},
	"cluster/wire/wiretest": {"cluster/lease", "cluster/wire", "membership", "raid"},
	"cmd/clade": {"cluster/config", "cluster/runtime", "cluster/wire", "cmd/clade/internal/cli",
		"cmd/clade/internal/csi", "cmd/clade/internal/ctl", "cmd/clade/internal/fence", "cmd/clade/internal/host",
		"cmd/clade/internal/initiator", "cmd/clade/internal/lab", "cmd/clade/internal/machine",
		"cmd/clade/internal/node", "membership"},
	"cmd/clade/internal/blockdev": {"aoe", "aoe/initiator", "aoe/initiator/nbd", "aoe/link", "cluster/guardian",
		"cluster/refusal", "cmd/clade/internal/cli", "cmd/clade/internal/machine"},
	"cmd/clade/internal/chunks": {},
	"cmd/clade/internal/cli": {
		"aoe", "cluster/config", "cluster/refusal", "cluster/runtime", "membership", "raid",
	},
	"cmd/clade/internal/csi": {"aoe", "aoe/initiator", "aoe/initiator/nbd", "aoe/link", "cluster/admin",
		"cluster/api", "cluster/client", "cluster/config", "cluster/guardian", "cluster/refusal", "cluster/report",
		"cluster/resource", "cluster/runtime", "cluster/wire", "cmd/clade/internal/blockdev", "cmd/clade/internal/cli",
		"cmd/clade/internal/ctl", "cmd/clade/internal/machine", "membership", "raid"},
	"cmd/clade/internal/ctl": {"aoe", "cluster/admin", "cluster/api", "cluster/client", "cluster/config",
		"cluster/datadir", "cluster/disks", "cluster/format", "cluster/recovery", "cluster/refusal", "cluster/report",
		"cluster/resource", "cluster/runtime", "cluster/setup", "cluster/token", "cluster/transfers", "cluster/wire",
		"cmd/clade/internal/cli", "cmd/clade/internal/machine", "membership", "raid", "raid/blockmap",
		"raid/blockmap/transfer"},
	"cmd/clade/internal/fence": {"aoe", "cluster/admin", "cluster/api", "cluster/client", "cluster/datadir",
		"cluster/refusal", "cluster/report", "cluster/runtime", "cmd/clade/internal/cli", "cmd/clade/internal/ctl",
		"membership", "raid"},
	"cmd/clade/internal/host": {"aoe", "aoe/initiator", "aoe/link", "cluster/config", "cluster/datadir",
		"cluster/refusal", "cluster/report", "cluster/runtime", "cmd/clade/internal/blockdev",
		"cmd/clade/internal/cli", "cmd/clade/internal/ctl", "cmd/clade/internal/initiator",
		"cmd/clade/internal/machine"},
	"cmd/clade/internal/initiator": {"aoe", "aoe/initiator", "aoe/initiator/bench", "aoe/initiator/conformance",
		"aoe/initiator/nbd", "aoe/link", "cluster/config", "cluster/refusal", "cmd/clade/internal/chunks",
		"cmd/clade/internal/cli"},
	"cmd/clade/internal/lab": {"aoe/initiator", "aoe/initiator/drivers", "cluster/config", "cluster/refusal",
		"cmd/clade/internal/chunks", "cmd/clade/internal/cli", "integration/clients", "integration/lab",
		"integration/story", "integration/torture"},
	"cmd/clade/internal/machine": {"aoe", "aoe/link", "cluster/refusal", "cmd/clade/internal/cli"},
	"cmd/clade/internal/node": {"aoe", "aoe/link", "cluster/admin", "cluster/config", "cluster/datadir",
		"cluster/guardian", "cluster/ownuse", "cluster/recovery", "cluster/refusal", "cluster/report",
		"cluster/runtime", "cluster/setup", "cmd/clade/internal/cli", "cmd/clade/internal/ctl",
		"cmd/clade/internal/machine", "integration/lab/outside", "raid", "store", "store/device"},
	"integration/bench": {"aoe/initiator/bench", "integration/lab"},
	"integration/clients": {
		"aoe", "aoe/initiator", "aoe/initiator/drivers", "aoe/link", "integration/lab",
	},
	"integration/compose":     {"integration/story"},
	"integration/csi":         {},
	"integration/debian":      {},
	"integration/guest":       {},
	"integration/guest/agent": {},
	"integration/initiators":  {},
	"integration/kubernetes":  {},
	"integration/lab": {"aoe", "aoe/initiator", "aoe/initiator/load", "aoe/link", "cluster/admin", "cluster/api",
		"cluster/client", "cluster/config", "cluster/disks", "cluster/format", "cluster/recovery", "cluster/report",
		"cluster/runtime", "cluster/setup", "cluster/wire", "integration/lab/outside", "membership",
		"membership/plan", "raid", "store", "store/device"},
	"integration/lab/outside":  {"cluster/admin", "cluster/clock"},
	"integration/need":         {}, // for tests alone
	"integration/need/summary": {},
	"integration/page":         {},
	"integration/rules":        {}, // for tests alone
	"integration/sim": {"aoe", "aoe/initiator", "aoe/initiator/load", "aoe/initiator/load/register", "aoe/link",
		"cluster", "cluster/front", "cluster/lease", "cluster/policy", "cluster/refusal", "cluster/report",
		"cluster/wire", "membership", "membership/consensus", "membership/plan", "raid", "raid/owner", "store",
		"store/device", "store/disktest", "store/raftlog"},
	"integration/story":      {},
	"integration/tidy":       {},
	"integration/torture":    {"aoe", "aoe/initiator", "aoe/initiator/load", "integration/lab"},
	"integration/upgrade":    {"aoe", "aoe/initiator", "aoe/initiator/load", "integration/lab"},
	"membership":             {"aoe", "membership/placement", "raid"},
	"membership/consensus":   {"membership", "raid"},
	"membership/placement":   {"raid"},
	"membership/plan":        {"membership", "membership/consensus", "membership/placement", "raid"},
	"membership/statetest":   {"aoe", "membership", "raid"},
	"raid":                   {},
	"raid/backoff":           {},
	"raid/blockmap":          {"raid"},
	"raid/blockmap/transfer": {"raid", "raid/blockmap"},
	"raid/owner":             {"raid"},
	"raid/raidtest":          {"raid"},
	"store":                  {"raid", "store/device"},
	"store/device":           {},
	"store/disktest":         {"raid", "store", "store/device"},
	"store/raftlog":          {},
}

// pure packages do no I/O: time, randomness and bytes enter as inputs, effects leave as values.
var pure = []string{
	"raid/backoff", "membership/placement", "membership/consensus", "membership/plan",
	"raid", "raid/owner",
	"raid/blockmap", "raid/blockmap/transfer", "aoe", "membership", "cluster/wire", "cluster/lease", "cluster/paths",
	"cluster/report", "cluster/policy", "cluster/front", "cluster/refusal", "cluster/api", "cluster/replication",
	"cluster"}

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
