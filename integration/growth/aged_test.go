package growth_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// turnStatementsMax keeps a turn of the core loop at a few milliseconds.
const turnStatementsMax = 2_000_000

// cost is what a job of TestAgedWorkload in raid/blockmap needs.
type cost struct{ longestTurn, statements, blocksRead, blocksWritten, memoryKiB int }

// The smallest volume holds 5 TiB, and has 200 snapshots.
func TestJobsDoNotGrowWithDataOrSnapshots(t *testing.T) {
	binary := buildBlockMap(t)
	small := jobCosts(t, binary, 5, 200)
	moreData := jobCosts(t, binary, 50, 200)
	moreSnapshots := jobCosts(t, binary, 5, 2000)
	for job, base := range small {
		limit := base.times(2)
		limit.memoryKiB += 3 << 10 // the counts of free blocks take 54 KiB for each TiB
		moreData[job].check(t, job+" with ten times the data", limit)

		// Any turn may scan the snapshot table, but few jobs have to visit each snapshot's tree.
		limit = base.times(2)
		limit.statements = 12 * base.statements
		if job == "shrinking" || job == "tally-and-deletion-of-all" {
			limit = base.times(12)
			limit.statements *= 10
		}
		limit.longestTurn = 12 * base.longestTurn
		limit.blocksRead += 63 // the table
		limit.memoryKiB += 1 << 10
		moreSnapshots[job].check(t, job+" with ten times the snapshots", limit)
	}
}

// A disk misses the same writes in both clusters. The workload itself limits the reads.
func TestAResyncDoesNotGrowWithDataOrSnapshots(t *testing.T) {
	binary := build(t)
	small := countStages(t, binary, "TestResyncWorkload", 2)
	large := countStages(t, binary, "TestResyncWorkload", 2, "-workload-snapshots=100")
	maps.DeleteFunc(large[1], func(block string, _ int) bool { return !strings.HasPrefix(block, "clade/raid/owner") })
	compare(t, "a resync", small[1], large[1], 2, 1000)
}

func (c cost) times(n int) cost {
	return cost{n * c.longestTurn, n * c.statements, n * c.blocksRead, n * c.blocksWritten, n * c.memoryKiB}
}

func (c cost) check(t *testing.T, job string, limit cost) {
	t.Helper()
	limit.longestTurn = min(limit.longestTurn, turnStatementsMax)
	if c.statements == 0 || c.longestTurn > limit.longestTurn || c.statements > limit.statements ||
		c.blocksRead > limit.blocksRead || c.blocksWritten > limit.blocksWritten || c.memoryKiB > limit.memoryKiB {
		t.Errorf("%s:\n costs %+v\n limit %+v", job, c, limit)
	}
}

func jobCosts(t *testing.T, binary string, tib, snapshots int) map[string]cost {
	out, err := exec.Command(binary, "-test.run=^TestAgedWorkload$", "-test.v",
		fmt.Sprint("-workload-gib=", tib<<10), fmt.Sprint("-workload-snapshots=", snapshots)).CombinedOutput()
	reports := strings.Split(string(out), "cost: ")[1:]
	if err != nil || len(reports) == 0 {
		t.Fatalf("%v\n%s", err, out)
	}
	costs := map[string]cost{}
	for _, report := range reports {
		var job string
		var c cost
		_, err := fmt.Sscan(report, &job, &c.longestTurn, &c.statements, &c.blocksRead, &c.blocksWritten, &c.memoryKiB)
		must(t, err)
		t.Logf("%2d TiB, %4d snapshots: %s: %+v", tib, snapshots, job, c)
		costs[job] = c
	}
	return costs
}

// buildBlockMap returns the path of a test binary of raid/blockmap that counts its statements in a
// variable. A test cannot read Go's own counters while it runs, so they cannot show a single turn.
func buildBlockMap(t *testing.T) string {
	dir := t.TempDir()
	sources, err := filepath.Glob("../../raid/blockmap/*.go")
	must(t, err)
	replace := map[string]string{}
	for _, source := range sources {
		if !strings.HasSuffix(source, "_test.go") {
			replace[source] = filepath.Join(dir, filepath.Base(source))
			must(t, os.WriteFile(replace[source], withCounters(t, source), 0o600))
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlay := filepath.Join(dir, "overlay.json")
	must(t, os.WriteFile(overlay, text, 0o600))
	return compile(t, "-overlay="+overlay, "clade/raid/blockmap")
}

// withCounters returns a source file in which each statement increments statementsRun.
func withCounters(t *testing.T, path string) []byte {
	source, err := os.ReadFile(path)
	must(t, err)
	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	must(t, err)
	var offsets []int
	for node := range ast.Preorder(file) {
		var body []ast.Stmt
		switch node := node.(type) {
		case *ast.BlockStmt:
			body = node.List
		case *ast.CaseClause:
			body = node.Body
		}
		for _, statement := range body {
			if _, isCase := statement.(*ast.CaseClause); !isCase {
				offsets = append(offsets, int(statement.Pos()-file.FileStart))
			}
		}
	}
	slices.Sort(offsets)
	for _, offset := range slices.Backward(offsets) {
		source = slices.Insert(source, offset, []byte("statementsRun++; ")...)
	}
	return source
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
