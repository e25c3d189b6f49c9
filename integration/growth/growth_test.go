// Package growth_test checks how a node's work grows with the number of volumes, disks and nodes,
// and with their sizes. It builds the workloads of cluster/core with Go's statement counters, so it
// sees every loop, names the line that is at fault, and does not depend on the machine's speed.
// aged_test.go checks how jobs grow with a volume's written data and snapshots.
package growth_test

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const (
	few, many = 256, 4096
	counted   = "clade/cluster/core/...,clade/membership/...,clade/raid/owner,clade/raid/blockmap"
)

// counts says how often each block of statements has run, by file and position.
type counts map[string]int

// build returns the path of a test binary of cluster/core that counts statements.
func build(t *testing.T) string {
	return compile(t, "-covermode=count", "-coverpkg="+counted, "clade/cluster/core")
}

// compile returns the path of a test binary.
func compile(t *testing.T, args ...string) string {
	if testing.Short() {
		t.Skip("builds another package's tests again")
	}
	binary := filepath.Join(t.TempDir(), "workload.test")
	cmd := exec.Command("go", append([]string{"test", "-c", "-vet=off", "-o", binary}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

func TestWorkGrowsAtMostLinearly(t *testing.T) {
	binary := build(t)
	small := countStages(t, binary, "TestWorkload", 4, fmt.Sprint("-workload-volumes=", few))
	large := countStages(t, binary, "TestWorkload", 4, fmt.Sprint("-workload-volumes=", many))
	// Quadratic work grows 256 times, linear work 16 times. The slack is for logarithmic factors,
	// and for timers that expire at other moments.
	compare(t, "timers, a command and status", small[1], large[1], 6*many/few, 4*many)
	compare(t, "turns that serve one volume", small[2], large[2], 2, 100)
	// Each command costs a comparison of two lists of pointers. Everything else that scans the
	// volumes may do so a few times for each window of takeovers.
	maps.DeleteFunc(large[3], func(block string, _ int) bool { return strings.Contains(block, "changed_volumes.go") })
	compare(t, "a failover", small[3], large[3], 6*many/few, 150*many)
}

func TestAWriteCostsNothingForOtherVolumesAndDisks(t *testing.T) {
	binary := build(t)
	writes := func(volumes, disksEach int) counts {
		return countStages(t, binary, "TestQuietWorkload", 2,
			fmt.Sprint("-workload-volumes=", volumes), fmt.Sprint("-workload-disks-each=", disksEach))[1]
	}
	small := writes(4, 1)
	compare(t, "writes beside quiet volumes", small, writes(200, 1), 2, 250) // a heartbeat may visit each once

	// An owner looks at all its disks in each step, but sends requests only to the written ones.
	wide := writes(4, 8)
	maps.DeleteFunc(wide, func(block string, _ int) bool { return !strings.Contains(block, "core/route.go") })
	compare(t, "writes on many disks", small, wide, 1, 0)
}

// compare reports the blocks whose counts grow by more than a factor and a constant.
func compare(t *testing.T, stage string, small, large counts, factor, constant int) {
	t.Helper()
	if len(large) == 0 {
		t.Errorf("%s: nothing was counted", stage)
	}
	for _, block := range slices.Sorted(maps.Keys(large)) {
		if strings.HasPrefix(block, "clade/membership/address.go") && factor > 2 {
			continue // its branches for further shelves hardly run with few volumes
		}
		if large[block] > factor*small[block]+constant {
			t.Errorf("%s: %s runs %d times in the smaller cluster, and %d times in the larger one",
				stage, block, small[block], large[block])
		}
	}
}

// countStages returns the counts of each stage. A process writes its counts only when it ends, so
// each stage is the difference between two runs, which are deterministic.
func countStages(t *testing.T, binary, workload string, stages int, flags ...string) []counts {
	out := make([]counts, stages)
	var wg sync.WaitGroup
	for stage := range out {
		wg.Go(func() {
			var err error
			if out[stage], err = run(binary, workload, stage+1, flags); err != nil {
				t.Error(err)
			}
		})
	}
	if wg.Wait(); t.Failed() {
		t.FailNow()
	}
	for stage := stages - 1; stage > 0; stage-- {
		for block, before := range out[stage-1] {
			out[stage][block] -= before
		}
	}
	for _, c := range out {
		maps.DeleteFunc(c, func(_ string, n int) bool { return n <= 0 })
	}
	return out
}

func run(binary, workload string, stages int, flags []string) (counts, error) {
	profile := fmt.Sprintf("%s.%d", binary, stages)
	cmd := exec.Command(binary, "-test.run=^"+workload+"$", "-test.coverprofile="+profile,
		fmt.Sprint("-workload-stages=", stages))
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(os.Environ(), "GOGC=100") // CI raises it, but all stages share the memory
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, out)
	}
	text, err := os.ReadFile(profile)
	all := counts{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) == 3 { // position, statements, count
			n, _ := strconv.Atoi(fields[2])
			all[fields[0]] += n
		}
	}
	return all, err
}
