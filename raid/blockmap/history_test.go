package blockmap

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
)

// These tests run random histories of a small mapped volume, over an owner that batches, drops
// writes, hits unwritable blocks and crashes. After each crash the checker reads only committed
// blocks, as the next owner would. The live volume must hold the newest value that was acknowledged
// or read. Each snapshot must be a point-in-time image that never changes. Exactly the referenced
// blocks must be allocated.

var (
	seedFlag = flag.Int64("seed", -1, "run this history alone")
	seeds    = flag.Int("seeds", 60, "how many histories are run")
)

var small = shape{fanBits: 2, levels: 3, pageBits: 16}

const (
	logical  = 64 // blocks of the volume
	treeMaps = 21 // map blocks of one tree, if all of it is written
	half     = raid.BlockBytes / 2
)

// value identifies the contents of a half block. If v <= 0, the contents are zeros.
type value struct {
	v   int64
	was bool // superseded: a rollback has appended the same value to the history
}

// hostOp is a request of a host or of an operator.
type hostOp struct {
	admitted int
	write    bool
	regs     map[int]int // by half block: the write's index in the history
	val      int64
	read     func([][]byte)
	snap     uint32
	barrier  bool
	create   bool
	copies   bool // it is admitted during an unfinished copy
	ended    raid.DoneKind
	result   func(Result)
}

// moment bounds the history indexes that a snapshot may contain.
type moment struct {
	id        [16]byte
	low, high []int
}

type run struct {
	rnd   *rand.Rand
	cfg   Config
	owner *fakeOwner
	m     *Map

	sweeper

	parent  *modelParent // nil: the volume is not a clone
	clockNs int64

	now, barred int
	last        int64
	writes      [2 * logical][]value
	least       []int // the index of the oldest value that may still be read
	times       map[int64][2]int
	ops         map[uint64]*hostOp
	token       uint64
	moments     map[uint32]moment
	fixed       map[uint32][]int64 // values of snapshots that were answered, or seen after a crash
	deleted     map[uint32]bool
	zeros       float64
	lazy        float64 // the probability that completions are delayed
	count       map[string]int
	actions     []action
	weight      float64 // of all actions
}

const never = 1 << 60

func newRun(seed int64) *run {
	rnd := rand.New(rand.NewPCG(uint64(seed), 1))
	home := pick[uint64](rnd, 0, logical, logical, logical/2)
	pool := logical - home + treeMaps + pick[uint64](rnd, 0, 3, 20, 100)
	if seed >= firstClone { // the base tree has its own map blocks, and its data moves when it is overwritten
		home, pool = 0, pool+home+treeMaps+2
	}
	end := home + 1 + tableBlocks + pool
	for pages := uint64(0); pages < (end+small.pageBits-1)/small.pageBits; end++ {
		pages++
	}
	for end-home-1-tableBlocks-(end+small.pageBits-1)/small.pageBits < pool {
		end++
	}
	r := &run{
		rnd: rnd, cfg: Config{Volume: 7, Home: home, Parts: []uint64{end}, K: 1 + rnd.IntN(3), UnitBlocks: 1 << rnd.IntN(3)},
		least: make([]int, 2*logical), times: map[int64][2]int{0: {}}, ops: map[uint64]*hostOp{}, moments: map[uint32]moment{}, fixed: map[uint32][]int64{},
		deleted: map[uint32]bool{}, zeros: pick(rnd, 0, 0.1, 0.4), lazy: pick(rnd, 0, 0.5), count: map[string]int{},
	}
	for i := range r.writes {
		r.writes[i] = []value{{}}
	}
	r.differs = map[[2][16]byte]uint64{}
	r.owner = newFakeOwner(rnd, map[uint64][]byte{})
	if rnd.IntN(3) == 0 {
		r.cfg.Parts = append(r.cfg.Parts, end+40, end+80)
	}
	if seed >= firstClone {
		r.makeClone()
	}
	r.cfg.Seals, r.cfg.DurableNs = seed%2 == 1, 12*(seed%4/3)
	r.choose()
	r.takeover()
	if pool > logical+treeMaps+50 && rnd.IntN(2) == 0 {
		r.owner.bad = map[uint64]bool{}
		for range 4 {
			r.owner.bad[r.m.space.parts[0].start+uint64(rnd.IntN(40))] = true
		}
	}
	return r
}

func (r *run) takeover() {
	s := small
	s.stepMaps, s.stepPages = 4+r.rnd.IntN(5), 1+r.rnd.IntN(3)
	s.stepCopies = 1 + s.stepPages
	r.limitMoves(&s)
	r.m, r.sweeping = newMap(r.cfg, s), false
	r.m.Snapshots.Sweep.AllowRecords(r.rnd.IntN(8) > 0)
	r.m.Confine(r.keep)
	r.owner.committed = func(token uint64) {
		o := r.m.ops.list[token]
		if op := r.ops[o.token]; o.then == nil && op != nil && op.write && op.admitted < r.barred {
			panic(fmt.Sprintf("a write of %d commits after the barrier of %d was answered", op.admitted, r.barred))
		}
	}
}

// turn carries requests and answers between the map and its owner.
func (r *run) turn() {
	r.clockNs++
	for n := 0; ; n++ {
		if n == 10000 {
			panic("map and owner ask each other forever")
		}
		late := r.rnd.Float64() < r.lazy
		done := r.owner.done
		if late {
			done = nil
		} else {
			r.owner.done = nil
		}
		for i := range done {
			r.m.Ended(&done[i])
		}
		fx := r.m.Take(r.clockNs, !r.owner.closed || r.rnd.IntN(2) == 0)
		for i := range fx.Requests {
			r.owner.submit(&fx.Requests[i])
		}
		if r.taken(); len(fx.Fetches) > 0 {
			r.parent.fetches = append(r.parent.fetches, fx.Fetches...)
		}
		for _, c := range fx.Done {
			r.answered(c)
		}
		for _, x := range fx.Results {
			r.result(x)
		}
		if late || (len(r.owner.done) == 0 && len(fx.Requests) == 0) {
			return
		}
	}
}

// taken records the bounds for each new snapshot.
func (r *run) taken() {
	for i := range r.m.Snapshots.table {
		s := &r.m.Snapshots.table[i]
		if s.Gen == 0 || r.moments[s.Gen].id == s.ID {
			continue
		}
		x := moment{id: s.ID, low: slices.Clone(r.least)}
		for _, w := range r.writes {
			x.high = append(x.high, len(w))
		}
		r.moments[s.Gen] = x
	}
}

func (r *run) op(o *hostOp) uint64 {
	r.token++
	o.admitted = r.now
	r.ops[r.token] = o
	return r.token
}

func (r *run) answered(c raid.Completion) {
	o := r.ops[c.Token]
	delete(r.ops, c.Token)
	o.ended = c.Kind
	switch {
	case o.copies && c.Kind != raid.DoneRead:
	case c.Kind == raid.DoneWrite:
		r.times[o.val] = [2]int{o.admitted, r.now}
		for reg, i := range o.regs {
			r.least[reg] = max(r.least[reg], i)
		}
		r.count["written"]++
	case c.Kind == raid.DoneRead:
		r.count["read"]++
		o.read(c.Data)
	case c.Kind == raid.DoneBarrier:
		r.barred = max(r.barred, o.admitted)
		r.count["barriers"]++
	case c.Kind == raid.DoneUnreadable && r.owner.lost != nil:
	case c.Kind == raid.DoneUnreadable && r.parent != nil && r.parent.failed:
	case c.Kind == raid.DoneUnreadable && !r.deleted[o.snap], c.Kind == DoneIncomplete:
		panic(fmt.Sprintf("a request ends as unreadable: %+v", *o))
	}
}

func (r *run) result(x Result) {
	o := r.ops[x.Token]
	delete(r.ops, x.Token)
	if x.Err != nil && o.snap != 0 {
		delete(r.deleted, o.snap)
	}
	if o.result != nil {
		o.result(x)
	}
	if x.Err == nil && o.create {
		r.note("snapshots")
		r.check(x.Snapshots[0].Gen, false)
	}
}

func halves(data [][]byte) (v []int64) {
	all := slices.Concat(data...)
	for i := 0; i < len(all); i += half {
		v = append(v, int64(binary.LittleEndian.Uint64(all[i:])))
	}
	return v
}

func (r *run) write() *hostOp {
	l := r.rnd.IntN(logical)
	if r.rnd.Float64() > 0.6 {
		l = r.rnd.IntN(6)
	}
	if p := r.m.Snapshots.Sweep.pending; p != nil && r.rnd.IntN(2) == 0 {
		l = r.addressIn(&p.move)
	} else if record := &r.m.head.move; len(record.blocks) > 0 && r.rnd.IntN(2) == 0 {
		l = r.addressIn(&record.move)
	}
	from, n := 2*l, 2
	switch x := r.rnd.Float64(); {
	case x < 0.2 && l+1 < logical:
		n = 4
	case x < 0.5:
		from, n = from+r.rnd.IntN(2), 1
	case x < 0.6 && l+1 < logical:
		from, n = from+1, 2
	}
	o := r.send(from, n)
	r.turn()
	return o
}

// send admits a write of n half blocks.
func (r *run) send(from, n int) *hostOp {
	r.last++
	o := &hostOp{write: true, regs: map[int]int{}, val: r.last}
	if ((n%2 == 0 && from%2 == 0) || r.parent != nil) && r.rnd.Float64() < r.zeros {
		o.val = -r.last
	}
	data := make([]byte, n*half)
	for i := range n {
		o.regs[from+i] = len(r.writes[from+i])
		r.writes[from+i] = append(r.writes[from+i], value{v: o.val})
		if o.val > 0 {
			binary.LittleEndian.PutUint64(data[i*half:], uint64(o.val))
		}
	}
	r.times[o.val] = [2]int{r.now, never}
	r.m.Write(r.clockNs, &raid.IO{Token: r.op(o), Offset: uint64(from) * half, Bytes: len(data), Data: data})
	return o
}

func (r *run) read() {
	snap := uint32(0)
	if r.rnd.Float64() < 0.3 {
		snap = r.anySnapshot()
	}
	r.readFrom(snap)
}

func (r *run) readFrom(snap uint32) {
	l := r.rnd.IntN(logical - 1)
	n := 1 + r.rnd.IntN(2)
	least := slices.Clone(r.least)
	o := &hostOp{snap: snap}
	want := r.fixed[o.snap]
	o.read = func(data [][]byte) {
		for i, v := range halves(data) {
			reg := 2*l + i
			if o.snap != 0 {
				if v != want[reg] {
					panic(fmt.Sprintf("half %d of snapshot %d reads as %d, not %d", reg, o.snap, v, want[reg]))
				}
				continue
			}
			r.least[reg] = max(r.least[reg], r.seen(reg, v, least[reg]))
		}
	}
	r.m.Read(&raid.IO{Token: r.op(o), Offset: uint64(l) * raid.BlockBytes, Bytes: n * raid.BlockBytes}, o.snap)
	r.turn()
}

func (r *run) anySnapshot() uint32 {
	list := slices.Sorted(maps.Keys(r.fixed))
	list = slices.DeleteFunc(list, func(g uint32) bool { return r.deleted[g] })
	if len(list) == 0 {
		return 0
	}
	return pick(r.rnd, list...)
}

func (r *run) create() {
	if len(r.fixed) < 6 {
		t := r.op(&hostOp{create: true})
		r.m.Snapshots.Create(t, Snapshot{Name: fmt.Sprint("s", t), ID: [16]byte{byte(t), byte(t >> 8), byte(t >> 16)}})
	}
}

func (r *run) delete() {
	if g := r.anySnapshot(); g != 0 {
		for range r.rnd.IntN(4) { // reads in flight during the deletion
			r.readFrom(g)
		}
		r.remove(g)
	}
}

func (r *run) remove(g uint32) {
	r.deleted[g] = true
	r.m.Snapshots.Delete(r.op(&hostOp{snap: g}), g)
	r.note("deleted")
}

func (r *run) evict() {
	for _, b := range slices.Clone(r.m.cache.ring) {
		if r.rnd.Float64() < 0.3 {
			delete(r.m.cache.known, b.place)
			r.m.cache.ring = slices.DeleteFunc(r.m.cache.ring, func(x *block) bool { return x == b })
		}
	}
}

// dropQueued drops all queued requests, as a suspension does.
func (r *run) dropQueued() {
	r.owner.dropQueued()
	r.m.Drop()
	r.note("drops")
}

// dropOne drops a single write, as if it needed an unreadable block.
func (r *run) dropOne() {
	if n := len(r.owner.queue); n > 0 {
		i := r.rnd.IntN(n)
		f := r.owner.queue[i]
		r.owner.queue = slices.Delete(r.owner.queue, i, i+1)
		r.owner.fall(f, raid.DoneDropped)
	}
}

// finish completes all requests in flight.
func (r *run) finish() {
	r.owner.closed = false
	r.m.Clone.Resend()
	for range 10000 {
		r.replyAll()
		r.owner.form()
		for len(r.owner.flight) > 0 {
			r.owner.commit()
		}
		r.owner.answer()
		r.turn()
		if len(r.ops)+len(r.owner.queue)+len(r.owner.reads)+len(r.owner.fences)+len(r.owner.done)+len(r.m.Snapshots.jobs) == 0 {
			if r.parent != nil {
				r.parent.failed = false
			}
			return
		}
	}
	panic(fmt.Sprintf("%d requests wait forever", len(r.ops)))
}

// grow adds a part to the pool, which restarts the owner.
func (r *run) grow() {
	if len(r.cfg.Parts) == 4 {
		return
	}
	r.keep, r.emptied = 0, false
	r.crash()
	r.cfg.Parts = append(slices.Clone(r.cfg.Parts), r.cfg.Parts[len(r.cfg.Parts)-1]+uint64(20+r.rnd.IntN(40)))
	r.takeover()
	r.count["grown"]++
}

// rollback rolls back to a random snapshot while no host I/O is in flight.
func (r *run) rollback() {
	r.interruptMove()
	r.finish()
	to := r.anySnapshot()
	if to == 0 || len(r.fixed) >= 6 {
		return
	}
	h, _ := r.committed()
	now := r.values(h.root)
	t := r.op(&hostOp{})
	r.m.Snapshots.Rollback(t, to, Snapshot{Name: fmt.Sprint("before", t), ID: [16]byte{1, byte(t), byte(t >> 8), byte(t >> 16)}})
	for range 1 + r.rnd.IntN(20) {
		r.owner.answer()
		r.turn()
		r.owner.form()
	}
	if r.rnd.Float64() < 0.3 {
		for range r.rnd.IntN(2) {
			r.owner.commit()
		}
		r.owner.flight = nil
	} else {
		r.finish()
	}
	after, _ := r.committed()
	if after.gen != h.gen {
		r.rolled(to, h.gen, now)
	}
	if len(r.ops) > 0 {
		r.crash()
	}
}

// rolled records a rollback: the old values reappear, and only their newest position in the history
// counts.
func (r *run) rolled(to, undo uint32, now []int64) {
	r.fixed[undo] = now
	r.note("rollbacks")
	for reg, w := range r.writes {
		v := r.fixed[to][reg]
		if v <= 0 {
			r.last++
			v = -r.last
			r.times[v] = [2]int{r.now, r.now}
		}
		for i := range w {
			w[i].was = w[i].was || w[i].v == v
		}
		r.writes[reg] = append(w, value{v: v})
		r.least[reg] = len(w)
	}
}

// relieve deletes all snapshots, and checks that writes then find space.
func (r *run) relieve() {
	r.finish()
	r.keep, r.emptied = 0, false
	r.m.Confine(0)
	for g := r.anySnapshot(); g != 0; g = r.anySnapshot() {
		r.remove(g)
		if r.finish(); !r.deleted[g] {
			panic(fmt.Sprintf("snapshot %d cannot be deleted", g))
		}
	}
	r.drain()
	r.finishMove()
	r.count["relieved"]++
	for n, failed := 0, 0; n < 10; n++ {
		o := r.write()
		if r.finish(); o.ended == raid.DoneWrite {
			failed = 0
		} else if failed++; failed > 2*len(r.owner.bad) {
			panic("there is no snapshot, and yet no space")
		}
	}
}

func (r *run) crash() {
	r.note("crashes")
	for range r.rnd.IntN(len(r.owner.flight) + 1) {
		r.owner.commit()
	}
	bad := r.owner.bad
	r.owner = newFakeOwner(r.rnd, r.owner.disk)
	r.owner.bad = bad
	clear(r.ops)
	r.takeover()
	r.check(0, true)
	clear(r.deleted)
}

func (r *run) act() {
	r.now++
	x := r.rnd.Float64() * r.weight
	for _, a := range r.actions {
		if x -= a.weight; x < 0 {
			a.do()
			break
		}
	}
	r.turn()
}

type action struct {
	weight float64
	do     func()
}

// choose randomizes the weights of the actions, so that histories differ in character.
func (r *run) choose() {
	r.actions = []action{
		{30, func() { r.write() }}, {12, r.read}, {1, func() { r.m.Barrier(r.op(&hostOp{barrier: true})) }},
		{18, func() { r.owner.form() }}, {18, func() { r.owner.commit() }}, {25, func() { r.owner.answer() }},
		{2, r.create}, {1.5, r.delete}, {5, func() { r.m.Snapshots.Step(true) }}, {0.4, r.rollback}, {0.1, r.relieve},
		{0.5, func() { r.owner.closed = !r.owner.closed }}, {1, r.evict}, {0.5, r.dropQueued}, {0.3, r.dropOne}, {0.6, r.crash}, {0.2, r.grow},
		{4, r.shrink}, {4, r.churn}, {1, r.interruptMove}, {4, r.defragment}, {0.2, r.loseRows}, {0.2, r.incremental},
		{0.2, r.abortedCopy}, {0.1, r.predictedDeletion},
	}
	r.actions = append(r.actions, action{2, r.stream})
	if r.parent != nil {
		r.actions = append(r.actions, r.cloneActions()...)
	}
	for i := range r.actions {
		r.actions[i].weight *= pick(r.rnd, 0.2, 1, 1, 4)
		r.weight += r.actions[i].weight
	}
}

// history runs the history of a seed, and returns the checker's finding or nil.
func history(seed int64) (r *run, found any) {
	r = newRun(seed)
	if *seedFlag < 0 { // a replay panics, to show the stack
		defer func() { found = recover() }()
	}
	for range 1000 {
		r.act()
	}
	r.crash()
	return r, nil
}

func TestHistories(t *testing.T) { testHistories(t, 0) }

func TestHistoriesOfClones(t *testing.T) {
	testHistories(t, firstClone, "fetches", "failed fetches", "flattened", "cancellations", "ranges checked",
		"flatten steps during a move")
}

// testHistories runs the histories from a seed on. Besides the usual events, the given ones must
// occur.
func testHistories(t *testing.T, from int64, events ...string) {
	to := from + int64(*seeds)
	if *seedFlag >= 0 {
		from, to = *seedFlag, *seedFlag+1
	}
	total := map[string]int{}
	for seed := from; seed < to && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, found := history(seed)
			if found != nil {
				t.Fatalf("history %d, step %d: %v", seed, r.now, found)
			}
			total["histories"]++
			for k, n := range r.count {
				total[k] += n
			}
		})
	}
	t.Log(total)
	events = append(events, streamEvents...)
	for _, k := range append(events, "written", "read", "snapshots", "deleted", "rollbacks", "crashes", "barriers",
		"grown", "shrunk", "vacate steps", "relieved", "drops", "discards", "blocks tallied", "moved", "skipped",
		"defragment steps", "evacuation steps",
		"snapshots during a move", "deleted during a move", "rollbacks during a move", "crashes during a move",
		"drops during a move", "discards during a move", "lost rows during a move", "incrementals during a move") {
		if total[k] == 0 && total["histories"] == *seeds {
			t.Errorf("no history has any %s", k)
		}
	}
}
