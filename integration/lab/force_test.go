package lab

import (
	"context"
	native "encoding/binary"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/wait"
	"clade/raid"
)

// numbered writes increasing numbers to blocks, and tracks which numbers each block may hold.
type numbered struct {
	t      *testing.T
	c      *initiator.Client
	mu     sync.Mutex
	next   uint64
	may    [][]uint64 // by block: the last acknowledged write, and all unacknowledged ones since
	writes int
}

const numberedBlocks = 4096

func (n *numbered) write(ctx context.Context, block int) bool {
	n.mu.Lock()
	n.next++
	val := n.next
	n.may[block] = append(n.may[block], val)
	n.mu.Unlock()
	p := make([]byte, raid.BlockBytes)
	for i := 0; i < len(p); i += 8 {
		native.LittleEndian.PutUint64(p[i:], val)
	}
	if err := n.c.WriteAt(ctx, p, int64(block)*raid.BlockBytes); err != nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.may[block] = []uint64{val}
	n.writes++
	return true
}

// load writes random blocks in the first half of the volume until stop is called. The second half
// thus stays current on stale disks, however fast the machine is.
func (n *numbered) load(seed int) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for x := uint64(seed*4 + i + 1); ctx.Err() == nil; {
				x = x*6364136223846793005 + 1442695040888963407
				n.write(ctx, int(x>>33%(numberedBlocks/8))*4+i) // each writer has its own blocks
			}
		})
	}
	return func() { cancel(); wg.Wait() }
}

// progress waits until the given number of further writes has been acknowledged.
func (n *numbered) progress(more int) {
	n.t.Helper()
	done := func() int {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.writes
	}
	until := done() + more
	wait.Until(n.t, "more writes are answered", func() bool { return done() >= until })
}

// check verifies that each readable block holds its latest write, and counts the unreadable blocks.
func (n *numbered) check() (lost int) {
	n.t.Helper()
	for block, may := range n.may {
		p := make([]byte, raid.BlockBytes)
		ctx, cancel := context.WithTimeout(context.Background(), ample)
		err := n.c.ReadAt(ctx, p, int64(block)*raid.BlockBytes)
		if ctx.Err() != nil {
			n.t.Fatalf("block %d is not answered: %v", block, err)
		}
		cancel()
		if err != nil {
			lost++
			continue
		}
		got := native.LittleEndian.Uint64(p)
		for i := 0; i < len(p); i += 8 {
			if native.LittleEndian.Uint64(p[i:]) != got {
				n.t.Fatalf("block %d is a mix of %d and %d", block, got, native.LittleEndian.Uint64(p[i:]))
			}
		}
		if !slices.Contains(may, got) {
			n.t.Fatalf("block %d reads as %d, and may be %v", block, got, may)
		}
	}
	return lost
}

// loseTooMany lets the disk of the node behind become stale while the node serves owns the volume.
// It then destroys the disk of the node gone, and returns that disk's ID. n must be writing.
func loseTooMany(n *numbered, l *Lab, serves, behind, gone string) (lost raid.DiskID) {
	t, ctx := n.t, within(n.t, ample)
	epoch := func() (e raid.Epoch) {
		must(t, Await(ctx, l, "a volume that is served", func(s *NodeStatus) bool { e = s.Volumes[0].Epoch; return s.Volumes[0].Active }))
		return e
	}
	for began := raid.Epoch(0); ; healthyAgain(t, l) {
		handOff(t, l, serves)
		began = epoch()
		must(t, l.Do(FaultKillAll, behind))
		must(t, Await(ctx, l, "a stale disk", func(s *NodeStatus) bool { return len(s.Volumes[0].Stale) == 1 }))
		n.progress(100) // which that disk misses
		if epoch() == began {
			break
		}
		t.Log("another node has taken the volume over: it does not know what the disk misses") // on a busy machine
		must(t, l.Do(FaultRestart, behind))
	}
	must(t, l.Do(FaultKillAll, gone))
	must(t, os.Remove(l.diskPath(gone, 0)))
	must(t, l.Do(FaultRestart, AllNodes))
	for i := range l.Nodes { // the next command may run on any node
		must(t, awaitAt(ctx, l, l.Nodes[i].Name, "a volume without enough disks", func(s *NodeStatus) bool {
			i := slices.IndexFunc(s.Disks, func(d report.DiskStatus) bool {
				return d.NodeName == gone && (d.State == "missing" || d.State == "failed")
			})
			if i < 0 || len(s.Volumes) == 0 {
				return false
			}
			lost = s.Disks[i].ID
			f := s.Volumes[0].Forcing
			return f != nil && !f.Needless && len(f.Behind) == 1 && s.Leader != 0
		}))
	}
	return lost
}

// handOff makes a node the owner of volume 1.
func handOff(t testing.TB, l *Lab, node string) {
	t.Helper()
	must(t, l.Place(within(t, ample), 1, node))
}

// One disk is stale when another is lost permanently, which 2+1 does not tolerate. After clade
// volume force, each block returns its latest write, or an error until it is overwritten.
func TestAForcedVolumeReturnsCurrentDataOrErrors(t *testing.T) {
	t.Parallel()
	for _, ownerLost := range []bool{false, true}[:rounds(1, 2)] {
		t.Run(fmt.Sprintf("owner lost %t", ownerLost), func(t *testing.T) {
			t.Parallel()
			l := newLab(t, Spec{Nodes: 3}) // the first lab builds the program
			ctx := within(t, 3*ample)      // thousands of writes, one after the other
			n := &numbered{t: t, c: clientOf(t, openHost(t, l), l, 1), may: make([][]uint64, numberedBlocks)}
			for block := range n.may {
				if !n.write(ctx, block) {
					t.Fatal("the volume is not served")
				}
			}
			serves := owner(t, l, 1)
			others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(name string) bool { return name == serves })
			behind, gone := others[0], others[1]
			if ownerLost {
				gone = serves
			}
			stop := n.load(1)
			lostDisk := loseTooMany(n, l, serves, behind, gone)
			stop()
			began := time.Now()
			at := l.Nodes[0].Name
			for _, last := range []string{"--dry-run", "--confirm=vol1"} {
				args := []string{"volume", "force", fmt.Sprintf("e%d.1", l.Spec.Shelf), last}
				out, err := l.Run(ctx, 0, append(args, l.via(at)...))
				t.Log(out)
				must(t, err)
			}
			lost := n.check()
			t.Logf("%d of %d blocks are errors after %d writes; forced and read in %s", lost, numberedBlocks, n.writes, time.Since(began).Round(time.Millisecond))
			if !ownerLost && lost > numberedBlocks/2 {
				t.Errorf("the owner knows what was missed, and %d blocks are lost", lost)
			}
			if !*long { // confirming that no disk holds the lost blocks takes almost a minute
				return
			}
			stop = n.load(2)
			i, err := l.index(gone)
			must(t, err)
			_, err = l.Run(ctx, i, append([]string{"disk", "replace", strconv.Itoa(int(lostDisk)), l.diskPath(gone, 0), "--size", "1GiB"}, l.via(gone)...))
			must(t, err)
			must(t, Await(ctx, l, "all disks filled", func(s *NodeStatus) bool { return len(s.Volumes[0].InSync) == 3 }))
			stop()
			n.check()
			for block := range n.may {
				if !n.write(ctx, block) {
					t.Fatalf("block %d cannot be overwritten", block)
				}
			}
			if lost := n.check(); lost > 0 {
				t.Errorf("%d blocks are lost though they were overwritten", lost)
			}
		})
	}
}
