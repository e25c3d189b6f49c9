package blockmap

import (
	"flag"
	"runtime"
	"testing"

	"clade/raid"
)

// integration/growth runs TestAgedWorkload at several sizes, and compares what it prints.
var (
	workloadGiB       = flag.Uint64("workload-gib", 64, "TestAgedWorkload: written data")
	workloadSnapshots = flag.Int("workload-snapshots", 20, "TestAgedWorkload: number of snapshots")

	statementsRun int // only the build of integration/growth counts them
)

const scatteredWrites = 300

// Each job has the same size in a volume of any size.
var agedJobs = []struct {
	name string
	run  func(s *straight)
}{
	{"takeover", func(s *straight) {
		s.must(s.m.Snapshots.List)
		s.mustWrite(0, filled(2))
	}},
	{"allocation", func(s *straight) {
		for i := range uint64(500) {
			s.mustWrite(i*(*workloadGiB*gib/500), filled(2))
		}
	}},
	{"trim", trimJob},
	{"deletion", func(s *straight) {
		if freed := s.freeSnapshots(1); freed < scatteredWrites {
			s.t.Errorf("%d blocks were freed", freed)
		}
	}},
	{"tally-and-deletion-of-all", deleteAllJob},
	{"rollback", func(s *straight) {
		s.must(func(token uint64) { s.m.Snapshots.Rollback(token, 1, Snapshot{Name: "undo", ID: [16]byte{1, 1}}) })
		if s.read(0, busyLeaf*perBlock, raid.BlockBytes)[0] != 0 {
			s.t.Error("a later write has survived")
		}
		s.freeSnapshots(1, uint32(*workloadSnapshots+1))
		s.tally(2)
	}},
	{"flatten", flattenJob},
	{"shrinking", func(s *straight) {
		s.resumeShrinking()
		for r := (Result{}); !r.Empty; {
			r = s.must(s.m.Snapshots.Sweep.Vacate)
		}
		if moved := s.m.Snapshots.Sweep.Status().Moved; moved != leafEntries {
			s.t.Errorf("%d blocks were moved", moved)
		}
	}},
	{"incremental", incrementalJob},
}

func TestAgedWorkload(t *testing.T) {
	aged := newAged(t, *workloadGiB*gib, *workloadSnapshots, scatteredWrites)
	for _, job := range agedJobs {
		t.Run(job.name, func(t *testing.T) {
			statementsRun = 0
			s := aged.fork(t)
			var statements, longestTurn int
			blocks := map[Kind]int{}
			s.onTurn = func(fx *Effects) {
				statements += statementsRun
				longestTurn = max(longestTurn, statementsRun)
				statementsRun = 0
				for _, r := range fx.Requests {
					blocks[r.Kind] += (r.IO.Bytes + raid.BlockBytes - 1) / raid.BlockBytes
				}
			}
			s.owner.initial = func(place uint64) []byte {
				defer func(before int) { statementsRun = before }(statementsRun)
				return aged.owner.initial(place)
			}
			job.run(s)
			t.Log("cost:", job.name, longestTurn, statements, blocks[Read], blocks[Write], s.dropMap())
		})
	}
}

// dropMap discards the map, and returns how many KiB of memory that frees.
func (s *straight) dropMap() int {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	s.m = nil
	runtime.GC()
	runtime.ReadMemStats(&after)
	runtime.KeepAlive(s)
	return int(before.HeapAlloc>>10) - int(after.HeapAlloc>>10)
}

func (s *straight) must(request func(token uint64)) Result {
	s.t.Helper()
	r := s.ask(request)
	if r.Err != nil {
		s.t.Fatal(r.Err)
	}
	return r
}

// freeSnapshots deletes snapshots, and returns how many blocks that has freed.
func (s *straight) freeSnapshots(gens ...uint32) uint64 {
	k := &s.m.Snapshots
	for _, gen := range gens {
		s.must(func(token uint64) { k.Delete(token, gen) })
	}
	s.must(k.List)
	before := s.m.Space().Free
	for k.Deleting() {
		k.Step(true)
		s.settle()
	}
	return s.m.Space().Free - before
}

func (s *straight) tally(gens ...uint32) uint64 {
	tally := NewTally(gens...)
	for !tally.Done() {
		s.must(func(token uint64) { s.m.Snapshots.Count(token, tally) })
	}
	return tally.Blocks
}

func deleteAllJob(s *straight) {
	var gens []uint32
	for n := range *workloadSnapshots {
		gens = append(gens, uint32(n+1))
	}
	if predicted, freed := s.tally(gens...), s.freeSnapshots(gens...); freed != predicted {
		s.t.Errorf("%d blocks were freed, and the tally said %d", freed, predicted)
	}
	var initial head
	if err := initial.decode(s.owner.initial(0), &s.m.cfg); err != nil || s.m.head.taken != initial.taken {
		s.t.Errorf("%d blocks are in use, want %d (%v)", s.m.head.taken, initial.taken, err)
	}
}

// trimJob trims as an NVMe target does: the last 128 MiB of data, and 100 TiB without any.
func trimJob(s *straight) {
	const requestBlocks = 16
	zeros := make([]byte, requestBlocks*raid.BlockBytes)
	rest := Range{*workloadGiB*gib - gib/8, (*workloadGiB + 100<<10) * gib}
	for rest.From < rest.To {
		var found Range
		s.token++
		s.m.Find(s.token, rest, func(r Range) []byte {
			found = r
			return zeros[:raid.SectorBytes]
		})
		s.settle()
		for l := found.From; l < found.To; l += requestBlocks {
			s.mustWrite(l, zeros)
		}
		rest.From = found.To
	}
}

// flattenJob makes the volume a clone that inherits 4 MiB after its own data, and flattens it.
func flattenJob(s *straight) {
	const inherited = 1024
	c := &cloned{straight: s, data: map[uint64]byte{}}
	end := *workloadGiB*gib + inherited
	for l := end - 2*inherited; l < end; l++ {
		c.data[l] = 7
	}
	s.must(s.m.Snapshots.List)
	s.m.head.clone.blocks = end
	s.parent = c.reply
	c.flatten()
	s.parent = nil
	if s.read(1, (end-1)*perBlock, raid.BlockBytes)[0] != 7 {
		s.t.Error("an inherited block was not copied")
	}
}

// incrementalJob reads what has changed between two snapshots, as backups and replication do.
func incrementalJob(s *straight) {
	changed := uint64(0)
	for r := (Result{}); r.Next < HomeMax; {
		r = s.must(func(token uint64) { s.m.Snapshots.Changes(token, 1, 2, r.Next) })
		for _, x := range r.Ranges {
			s.read(2, x.From*perBlock, int(x.To-x.From)*raid.BlockBytes)
			changed += x.To - x.From
		}
	}
	if changed != scatteredWrites+2 {
		s.t.Errorf("%d blocks have changed", changed)
	}
}
