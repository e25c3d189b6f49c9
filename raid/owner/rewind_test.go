package owner_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	. "clade/raid"
	. "clade/raid/owner"
)

var rewindSeeds = flag.Uint64("rewind-seeds", 40, "histories for TestRewindHistories")

func init() {
	stories = append(stories, story{"REWIND_DAMAGED", aDiskThatIsDamagedCancelsTheRewind},
		story{"REWIND_IDLE", anOldImageIsNotRewoundTo}, story{"REWIND_RESYNC", halfAResyncIsNotRewoundTo},
		story{"REWIND_UNTOUCHED", aSuspendedOwnerLeavesOldDataAlone})
}

// planRewind asks the disks that are present, as the preview does.
func (tr *trace) planRewind() (to DiskSet, why string) {
	reports := map[DiskID]*Report{}
	for _, d := range tr.v.Disks().Minus(tr.gone) {
		fence := &ReqFence{Envelope: Envelope{Epoch: tr.v.Epoch}, Since: tr.v.Member(d).Since}
		reports[d] = tr.disk(d).Handle(fence).Report
	}
	return PlanRewind(tr.v, reports)
}

func (tr *trace) requestRewind(to DiskSet) {
	v, err := tr.v.RequestRewind(tr.gone.And(tr.v.InSync()), to)
	if err != nil {
		tr.t.Fatal(err)
	}
	v.Epoch = max(v.Epoch, v.RewindEpoch())
	tr.set(v)
}

// fallenBehind returns a 2+2 volume whose disks 3 and 4 have left one after the other, and then
// missed a write. before runs before the last write that they have.
func fallenBehind(t testing.TB, before func(*trace)) (*trace, *tracedOwner) {
	tr := newTrace(t, Layout{K: 2, M: 2, UnitBytes: BlockBytes})
	tr.rosters = true
	w := tr.serve()
	w.write(0, 1)
	before(tr)
	w.write(1, 1)
	tr.pass(100 * ms)
	tr.leaveOut(3, DiskSet{1, 2, 4})
	tr.leaveOut(4, DiskSet{1, 2})
	tr.applyOn(4)
	w.write(0, 2)
	return tr, w
}

// loseFirstRoom leaves only disks 3 and 4.
func (w *tracedOwner) loseFirstRoom() {
	w.kill()
	w.tr.gone = DiskSet{1, 2}
}

func aDiskThatIsDamagedCancelsTheRewind(t testing.TB) {
	tr, w := fallenBehind(t, func(*trace) {})
	w.loseFirstRoom()
	to, _ := tr.planRewind()
	tr.requestRewind(to)
	tr.disk(3).Damage()
	tr.takeover()
	tr.pass(4 * second)
	if len(tr.v.RewindTo) > 0 || !tr.inSync(1, 2) {
		t.Fatalf("the rewind is not cancelled: %+v", tr.v)
	}
	tr.heal()
}

func anOldImageIsNotRewoundTo(t testing.TB) {
	var restoreImage func()
	tr, w := fallenBehind(t, func(tr *trace) {
		image := tr.disk(3).Copy()
		restoreImage = func() { tr.disks[2] = image }
	})
	w.loseFirstRoom()
	restoreImage()
	tr.v.Member(3).Watermark = Watermark{} // as if it had been dropped before the upgrade
	if to, _ := tr.planRewind(); to != nil {
		t.Fatalf("disks %v count as consistent", to)
	}
}

// Fills bypass the journal, so they may outlast a list that was sent after the Start.
func halfAResyncIsNotRewoundTo(t testing.TB) {
	tr, w := fallenBehind(t, func(*trace) {})
	w.held = func(r DiskRequest) bool { return r.Env().Disk == 3 && !is[*ReqStart](r) }
	tr.restore(3)
	tr.pass(second)
	w.loseFirstRoom()
	if to, _ := tr.planRewind(); to != nil {
		t.Fatalf("disks %v count as consistent", to)
	}
}

func aSuspendedOwnerLeavesOldDataAlone(t testing.TB) {
	tr, _ := fallenBehind(t, func(*trace) {})
	tr.lose(1)
	tr.pass(second)
	tr.restore(3)
	tr.restore(4)
	tr.pass(second)
	if to, why := tr.planRewind(); !slices.Equal(to, DiskSet{3, 4}) {
		t.Fatalf("disks %v are consistent: %s", to, why)
	}
	tr.heal()
}

// rewindHistory is a random history in which one room falls behind, and the other one is then lost.
// Its model is the list of batches, as the owners have sent them to the disks.
type rewindHistory struct {
	*trace
	rng     *rand.Rand
	w       *tracedOwner
	writes  byte // each write has its own value
	batches map[batchName][]ReqHeader
	budget  map[DiskID]int // requests that still reach a disk whose link is failing
}

// batchName identifies a batch.
type batchName struct {
	epoch Epoch
	seq   Seq
}

func (h *rewindHistory) blocks() (out []int) {
	for i := range 2 * h.v.Layout.K {
		out = append(out, i, h.v.Layout.K*BlocksPerRegion+i)
	}
	return out
}

func (h *rewindHistory) takeover() {
	if h.w != nil {
		h.w.kill()
	}
	h.w = h.trace.takeover()
	h.w.held = func(r DiskRequest) bool {
		if p, ok := r.(*ReqPrepare); ok {
			h.batches[batchName{p.Rec.Epoch, p.Rec.Seq}] = slices.Clone(p.Rec.Reqs)
		}
		left, failing := h.budget[r.Env().Disk]
		if left > 0 {
			h.budget[r.Env().Disk]--
		}
		return failing && left == 0
	}
}

// work writes, and lets disks apply their records.
func (h *rewindHistory) work(writes int) {
	blocks := h.blocks()
	for range writes {
		h.writes++
		h.w.begin(blocks[h.rng.IntN(len(blocks))], h.writes)
		h.pass(int64(h.rng.IntN(4)) * 10 * ms)
		h.applyOn(DiskID(1 + h.rng.IntN(len(h.disks))))
	}
}

// model returns the contents after batch end of the history in hist.
func (h *rewindHistory) model(hist []HistRange, end Seq) map[int]byte {
	out := map[int]byte{}
	bySeq := func(a, b batchName) int { return int(a.seq) - int(b.seq) }
	for _, name := range slices.SortedFunc(maps.Keys(h.batches), bySeq) {
		if last, closed := EndOf(hist, name.epoch); name.seq > end || (closed && name.seq > last) {
			continue
		}
		for _, req := range h.batches[name] {
			offset, _ := written(&req)
			out[int(offset/BlockBytes)] = byte(req.AgeUs % 10000) // the value, plus whole steps of 10 ms
		}
	}
	return out
}

func (h *rewindHistory) expect(want map[int]byte) {
	for _, block := range h.blocks() {
		if got, ok := h.w.look(block); !ok || got != want[block] {
			h.t.Fatalf("block %d reads as %d (readable: %v), want %d: %+v", block, got, ok, want[block], h.v)
		}
	}
}

// cut loses some disks together, each after a different part of the writes in flight.
func (h *rewindHistory) cut(disks DiskSet) {
	for _, d := range disks {
		h.budget[d] = h.rng.IntN(6)
	}
	h.work(h.rng.IntN(6))
	for _, d := range disks {
		h.lose(d)
	}
	clear(h.budget)
	if h.rng.IntN(3) == 0 {
		h.takeover()
	}
	h.pass(300 * ms)
}

// fallBehind makes a room stale, and reports whether that was a clean cut.
func (h *rewindHistory) fallBehind(room DiskSet) (clean bool) {
	if len(room) > h.v.Layout.M || h.rng.IntN(6) == 0 { // the room's other disks stay in sync
		h.lose(room[0])
		h.takeover()
		h.serves(h.w)
		writes := h.rng.IntN(3)
		h.work(writes)
		return writes == 0
	}
	together := h.rng.IntN(2) == 0
	if together {
		h.cut(room)
	}
	for _, d := range room.Minus(h.gone) {
		h.cut(DiskSet{d})
		h.work(h.rng.IntN(3))
	}
	h.work(h.rng.IntN(8))
	if h.rng.IntN(2) == 0 {
		h.takeover()
		h.work(h.rng.IntN(8))
	}
	if h.rng.IntN(3) > 0 {
		return together
	}
	for _, d := range room[h.rng.IntN(len(room)):] { // a resync gets some way
		h.budget[d] = h.rng.IntN(14)
		h.restore(d)
	}
	h.work(h.rng.IntN(8))
	h.pass(300 * ms)
	return false
}

// disaster plays one loss of a room, and returns its outcome.
func (h *rewindHistory) disaster() (outcome string) {
	var room DiskSet
	for _, i := range h.rng.Perm(len(h.disks))[:(len(h.disks)+1)/2] {
		room = room.With(DiskID(i + 1))
	}
	h.work(2 + h.rng.IntN(8))
	h.pass(50 * ms)
	acknowledged := h.w.o.Committed()
	clean := h.fallBehind(room)
	h.w.kill()
	clear(h.budget)
	h.gone = h.v.Disks().Minus(room)
	before := h.v
	to, why := h.planRewind()
	switch {
	case h.v.EveryExtentKeeps(h.v.InSync().And(room)):
		return "needless"
	case to == nil && clean:
		h.t.Fatalf("no rewind after a clean cut: %s", why)
	case to == nil:
		return "refused"
	}
	h.requestRewind(to)
	h.takeover()
	if h.rng.IntN(6) == 0 {
		h.pass(second)
		for _, d := range h.gone {
			h.restore(d)
		}
		if h.serves(h.w); h.v.Rewinds != before.Rewinds || h.v.RewindTo != nil {
			h.t.Fatalf("the lost room was back in time: %+v", h.v)
		}
		return "returned"
	}
	for _, d := range room { // the owner may die before each Start
		h.budget[d] = 1 + h.rng.IntN(2)
	}
	h.until("the volume is rewound", func() bool { return h.v.Active })
	h.mustDistrustStaleDisks()
	end := h.w.o.Committed()
	if clear(h.budget); h.rng.IntN(2) == 0 {
		h.takeover()
	}
	h.serves(h.w)
	if end < acknowledged {
		h.t.Fatalf("rewound to batch %d, but the room had batch %d", end, acknowledged)
	}
	h.expect(h.model(before.Hist, end))
	h.work(h.rng.IntN(20)) // reuses the discarded seqs
	if !clean {
		return "rewound after further faults"
	}
	return "rewound"
}

// reunite brings all disks back. Each must then agree with the model.
func (h *rewindHistory) reunite() {
	h.gone = nil
	h.takeover()
	h.until("all disks are in sync", func() bool { return h.v.Active && h.inSync(h.v.Disks()...) })
	h.expect(h.model(h.v.Hist, h.w.o.Committed()))
	parityFits(h.t, h.v, h.disks, h.w.o.Committed())
}

func playRewinds(t testing.TB, seed uint64, outcomes map[string]int) {
	h := &rewindHistory{rng: rand.New(rand.NewPCG(seed, 7)), batches: map[batchName][]ReqHeader{},
		budget: map[DiskID]int{}}
	l := []Layout{{K: 1, M: 1}, {K: 2, M: 2}, {K: 2, M: 2}, {K: 2, M: 4}, {K: 1, M: 3}, {K: 2, M: 1}}[seed%6]
	l.UnitBytes = BlockBytes
	h.trace = newTrace(t, l)
	h.rosters = true
	h.memory = seed%2 == 0
	h.takeover()
	h.serves(h.w)
	for range 2 {
		outcomes[h.disaster()]++
		h.reunite()
	}
}

func TestRewindHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds")
	}
	outcomes := map[string]int{}
	for seed := uint64(1); seed <= *rewindSeeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { playRewinds(t, seed, outcomes) })
	}
	t.Log(outcomes)
	for _, want := range []string{"rewound", "rewound after further faults", "refused", "returned"} {
		if outcomes[want] == 0 {
			t.Errorf("no history ends as %q", want)
		}
	}
}

// TestARewindNeedsAnEpochOfItsOwn: an owner that was fencing when the rewind was requested has an
// epoch without the gap that tells a later recovery about the discarded writes.
func TestARewindNeedsAnEpochOfItsOwn(t *testing.T) {
	tr, w := fallenBehind(t, func(*trace) {})
	w.loseFirstRoom()
	to, _ := tr.planRewind()
	tr.takeover()
	tr.pass(100 * ms)
	v, err := tr.v.RequestRewind(tr.gone, to)
	if err != nil {
		t.Fatal(err)
	}
	tr.set(v)
	tr.pass(10 * second)
	if tr.v.Rewinds > 0 || len(tr.v.RewindTo) == 0 {
		t.Fatalf("the rewind is not left to the next owner: %+v", tr.v)
	}
}
