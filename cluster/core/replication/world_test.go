package replication

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"

	"clade/raid"
	"clade/raid/blockmap"
	"clade/raid/clustertime"
)

const (
	intervalMs = 10_000
	poolBlocks = 2000
)

var (
	link = ID{0x11}

	errCrashed = errors.New("the owner has crashed")
	errCut     = errors.New("the transfer has stopped")
	errOver    = errors.New("the simulation is over")
)

// world is two clusters with one link. Everything that runs in them is an actor, and a seeded
// scheduler decides which actor or disk takes the next step.
type world struct {
	checker

	rnd    *rand.Rand
	sides  [2]*side
	nowMs  int64
	value  uint32 // the last one written
	actors []*actor
	trace  []string

	afterCommit func(*side) // nil: the checker alone looks at commits

	faulty bool // messages are delayed and repeated, and transfers break
	lying  bool // views and streams from the other side may be made up
}

// actor is a coroutine. It runs a procedure, and yields wherever that would wait.
type actor struct {
	w        *world
	s        *side
	resume   func() (struct{}, bool)
	stop     func()
	yield    func()
	pausedMs int64 // until when it does not run
}

// kind is what the first primary was created as.
type kind int

const (
	thin kind = iota
	thick
	clone
)

// newWorld returns a started link from side 0 to side 1.
func newWorld(seed, pool uint64, primary kind) *world {
	return newLink(seed, pool, 6, primary, Request{})
}

// newLink is newWorld for a volume of some size. start may name a group.
func newLink(seed, pool, blocks uint64, primary kind, start Request) *world {
	w := &world{rnd: rand.New(rand.NewPCG(seed, 1)), nowMs: 1_800_000_000_000}
	w.checker = checker{points: map[ID]*point{}, pruned: map[ID]bool{}, covered: tally{}}
	for i, name := range []string{"prod", "dr"} {
		s := &side{name: name, lost: map[ID]bool{}, stored: stored{blocks: blocks},
			cfg: blockmap.Config{Volume: 1, K: 2, UnitBlocks: 1}}
		switch {
		case i == 1:
			s.cfg.CopyOf = link
		case primary == thick:
			s.cfg.Home = s.blocks
		case primary == clone:
			s.cfg.Origin.Blocks = s.blocks
		}
		s.cfg.Parts = []uint64{s.cfg.Home + 65 + pool}
		w.sides[i] = s
		w.boot(s, map[uint64][]byte{})
	}
	w.sides[0].peer, w.sides[1].peer = w.sides[1], w.sides[0]
	for i, role := range []Role{Primary, Replica} {
		start.Op, start.Link, start.Role, start.Keep = OpStart, link, role, Retention{Hourly: 2, Daily: 2}
		w.must(w.sides[i], start)
	}
	return w
}

func (w *world) log(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

// boot gives a side a new owner.
func (w *world) boot(s *side, disk map[uint64][]byte) {
	s.machine, s.fences = newMachine(s.cfg, disk), 0
	s.m.Snapshots.Hold([][16]byte{s.cloned})
	s.committed = func() {
		if w.inspect(s); w.afterCommit != nil {
			w.afterCommit(s)
		}
	}
	if present, ok := s.offline().read(none); ok {
		s.present = present
	}
}

func (w *world) crash(s *side) {
	w.log("%s crashes", s.name)
	s.newest = Newest{}
	w.boot(s, s.disk)
}

// restore replaces a whole cluster with its backup, which ends everything that was running in it.
func (w *world) restore(s *side) {
	for _, a := range w.actors {
		if a.s == s {
			a.stop()
		}
	}
	s.restores++
	w.log("%s is restored from its backup", s.name)
	w.diverge()
	s.stored = s.backup.stored
	w.boot(s, maps.Clone(s.backup.disk))
}

func (w *world) nonce() (id ID) {
	binary.LittleEndian.PutUint64(id[:], w.rnd.Uint64())
	return id
}

func (w *world) chance(percent int) bool { return w.rnd.IntN(100) < percent }

// spawn adds an actor.
func (w *world) spawn(s *side, run func(*actor)) *actor {
	a := &actor{w: w, s: s}
	a.resume, a.stop = iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if failure := recover(); failure != nil && failure != any(errOver) {
				panic(failure)
			}
		}()
		a.yield = func() {
			if !yield(struct{}{}) {
				panic(errOver)
			}
		}
		run(a)
	})
	w.actors = append(w.actors, a)
	return a
}

// endActors stops all actors wherever they are.
func (w *world) endActors() {
	for _, a := range w.actors {
		a.stop()
	}
	w.actors = nil
}

// direct returns an actor that runs without interleaving: where it would wait, the disks catch up.
func (w *world) direct(s *side) *actor {
	return &actor{w: w, s: s, yield: func() {
		w.sides[0].drain()
		w.sides[1].drain()
	}}
}

// must executes a command that has to succeed.
func (w *world) must(s *side, q Request) Reply {
	reply, err := w.direct(s).command(q)
	if err != nil {
		failf("%s on %s: %v", q.Op, s.name, err)
	}
	return reply
}

// await yields until a condition holds, and fails if the side's owner changes first.
func (a *actor) await(s *side, so func(*machine) bool) error {
	for owner := s.machine; ; a.yield() {
		if s.machine != owner {
			return errCrashed
		}
		if owner.pump(); so(owner) {
			return nil
		}
	}
}

// job gives a side's keeper a job, and waits for its result.
func (a *actor) job(s *side, start func(k *blockmap.Keeper, token uint64)) (r blockmap.Result, err error) {
	token := s.nextToken()
	start(&s.m.Snapshots, token)
	if err = a.await(s, func(x *machine) (ok bool) { r, ok = x.results[token]; return ok }); err != nil {
		return r, err
	}
	delete(s.results, token)
	return r, r.Err
}

// completion waits for a read or a write.
func (a *actor) completion(s *side, token uint64) (c raid.Completion) {
	if a.await(s, func(x *machine) (ok bool) { c, ok = x.done[token]; return ok }) == nil {
		delete(s.done, token)
	}
	return c
}

// execute is what the front does with a request.
func (a *actor) execute(s *side, q Request) (Reply, error) {
	if err := q.Check(); err != nil {
		return Reply{}, err
	}
	c, owner := &Call{Request: q}, s.machine
	plan := func(has *blockmap.Result) (*blockmap.Edit, error) {
		c.Local = Local{NowMs: a.w.nowMs + s.skewMs, SizeBytes: s.blocks * raid.BlockBytes, OthersTight: s.tight,
			Fenced: c.Fenced, Rewinds: s.rewinds, Name: uniqueName}
		e, err := c.Plan(has)
		if e != nil {
			a.w.log("%s: %s plans %s", s.name, q.Op, describe(e))
		}
		return e, err
	}
	defer func() {
		if c.Fenced && s.machine == owner {
			s.fences--
		}
	}()
	for s.machine == owner {
		has, err := a.job(s, func(k *blockmap.Keeper, token uint64) { k.Edit(token, plan) })
		switch {
		case errors.Is(err, ErrUnfenced):
			c.Fenced = true
			s.fences++
		case errors.Is(err, blockmap.ErrOpen):
			a.yield()
		case err != nil:
			return Reply{}, err
		default:
			if reply := c.Done(&has); reply != nil {
				if q.Op == OpObserve {
					s.observed = &reply.View
				}
				return *reply, nil
			}
		}
	}
	return Reply{}, errCrashed
}

// travel is the way of a message. Now and then it takes long.
func (a *actor) travel() {
	if a.w.faulty && a.w.rnd.IntN(60) == 0 {
		a.pausedMs = a.w.nowMs + a.w.rnd.Int64N(60_000)
	}
	a.yield()
}

// owner sends requests to a side's owner, and repeats them with the next one. A copy of a request
// may arrive again much later.
func (a *actor) owner(s *side) Owner {
	restores := s.restores
	return func(q Request) (reply Reply, err error) {
		if w := a.w; w.faulty && q.Op != OpView && s.restores == restores && w.chance(5) {
			late := w.spawn(s, func(a *actor) { _, _ = a.execute(s, q) })
			late.pausedMs = w.nowMs + w.rnd.Int64N(60_000)
		}
		for err = errCrashed; errors.Is(err, errCrashed) || errors.Is(err, blockmap.ErrBusy); {
			if a.travel(); s.restores != restores {
				return reply, errCut
			}
			reply, err = a.execute(s, q)
		}
		a.travel()
		return reply, err
	}
}

func (a *actor) ask(mine View) (*View, error) {
	view, err := Answer(a.side(a.s.peer), &mine)
	return &view, err
}

// side is how a leader of a cluster reaches its volume.
func (a *actor) side(s *side) Side {
	return Side{Owner: a.owner(s), Admit: func(v *View) bool { return s.newest.Admit(v, a.w.nowMs) },
		Observation: Request{Link: link, Nonce: a.w.nonce(), IntervalMs: intervalMs, OverCapacity: s.overCapacity,
			Yield: s.yield}}
}

func (a *actor) command(q Request) (Reply, error) {
	q.Nonce = a.w.nonce()
	return Command(a.owner(a.s), q)
}

// grow enlarges the actor's volume if a reply asks for that.
func (a *actor) grow(reply Reply) {
	a.s.blocks = max(a.s.blocks, reply.GrowToBytes/raid.BlockBytes)
}

// poll is one round of a leader.
func (a *actor) poll() {
	if a.w.lying && a.s.seen.Link.Role == Replica && a.w.chance(30) {
		a.pollWith(a.lie)
	} else {
		a.pollWith(a.ask)
	}
}

func (a *actor) pollWith(ask Ask) {
	s := a.s
	reply, err := Exchange(a.side(s), ask)
	if a.grow(reply); err == nil && reply.Pull != nil && a.transfer(reply.Pull) == nil {
		_, _ = a.owner(s)(Request{Op: OpEnd, Link: link, Pull: reply.Pull})
	}
}

// excusedByLie counts the checker's only exemption.
const excusedByLie = "final points that a lie has left to retention"

// lie is a primary that has been taken over. It knows the ids of all the replica's snapshots.
func (a *actor) lie(mine View) (*View, error) {
	w, size := a.w, mine.SizeBytes
	pick := func() Point {
		p := Point{ID: mine.Current, Number: 1, SizeBytes: size, AgeMs: w.rnd.Int64() - w.rnd.Int64()}
		if have := a.s.seen.Snapshots; len(have) > 0 && w.chance(40) {
			p.ID = have[w.rnd.IntN(len(have))].ID
		}
		return p
	}
	view := &View{Link: link, Gen: a.s.newest.gen, Role: Primary, SizeBytes: size,
		Base: pick(), Offered: pick(), Next: pick()}
	if w.chance(70) {
		view.Next = Point{}
		view.Offered.ID = w.nonce()
		w.points[view.Offered.ID] = &point{madeUp: true, parent: w.points[mine.Current]}
	}
	w.log("%s is lied to", a.s.name)
	w.diverge()
	if a.s.final != nil { // the peer claims to have it, so it becomes subject to retention
		a.s.final = nil
		w.covered[excusedByLie]++
	}
	return view, nil
}

// transfer does what package transfers does with a Pull.
func (a *actor) transfer(p *Pull) error {
	s, h := a.s, &p.Stream
	data, changed, err := a.stream(p)
	if err != nil {
		return err
	}
	if h.Base == none {
		var old contents
		if p.Over != none {
			if old, err = a.readPoint(s, p.Over); err != nil {
				return err
			}
		}
		for i := range changed {
			changed[i] = data[i] != old[i]
		}
	}
	for i := h.From / raid.BlockBytes; i < h.Size/raid.BlockBytes; i++ {
		if !changed[i] {
			continue
		}
		io := &raid.IO{Token: s.nextToken(), Offset: i * raid.BlockBytes, Bytes: raid.BlockBytes}
		io.Data = blockOf(data[i])
		s.m.Receive(0, io, h.ID, p.Gen)
		if a.completion(s, io.Token).Kind != raid.DoneWrite {
			return errCut
		}
		if a.w.chance(30) {
			_, _ = a.job(s, func(k *blockmap.Keeper, token uint64) {
				k.NoteCopy(token, h.ID, p.Gen, io.Offset+raid.BlockBytes)
			})
		}
		if a.travel(); a.w.faulty && a.w.chance(10) {
			return errCut
		}
	}
	return nil
}

// stream returns what the other side sends for a Pull.
func (a *actor) stream(p *Pull) (data contents, changed [blocksMax]bool, err error) {
	from, h := a.s.peer, p.Stream
	if made := a.w.points[h.ID]; made != nil && made.madeUp {
		for i := range h.Size / raid.BlockBytes {
			data[i], changed[i] = 1<<31, true
		}
		return data, changed, nil
	}
	reply, err := a.owner(from)(Request{Op: OpView})
	if err != nil {
		return data, changed, err
	}
	if got, err := reply.View.Stream(link, h.ID, h.Base, h.From); err != nil || got != h {
		return data, changed, errCut
	}
	for _, id := range []ID{h.ID, h.Base} {
		if from.lost[id] {
			_, _ = a.owner(from)(Request{Op: OpUnreadable, Link: link, Point: id})
			return data, changed, errCut
		}
	}
	has, err := a.job(from, (*blockmap.Keeper).List)
	base, point := find(&has, h.Base), find(&has, h.ID)
	if err != nil || point == nil || (base == nil && h.Base != none) {
		return data, changed, errCut
	}
	base = cmp.Or(base, &blockmap.Snapshot{})
	for at := uint64(0); at < blocksMax; {
		diff, err := a.job(from, func(k *blockmap.Keeper, token uint64) { k.Changes(token, base.Gen, point.Gen, at) })
		if err != nil {
			return data, changed, err
		}
		for _, r := range diff.Ranges {
			for i := r.From; i < r.To; i++ {
				changed[i] = true
			}
		}
		at = diff.Next
	}
	all, err := a.readPoint(from, h.ID)
	for i := range data {
		if changed[i] {
			data[i] = all[i]
		}
	}
	return data, changed, err
}

func (a *actor) readPoint(s *side, id ID) (contents, error) {
	data, ok := contentsOf(a.completion(s, s.startRead(id)))
	if !ok {
		return data, errCut
	}
	return data, nil
}

// write is a host that writes a block, whatever the volume's role.
func (a *actor) write() {
	s, w := a.s, a.w
	if s.fences > 0 || s.pending != nil {
		return
	}
	w.value++
	block, value := w.rnd.Uint64N(s.blocks), w.value
	if w.chance(15) {
		value = 0
	}
	a.writeBlock(block, value)
}

func (a *actor) writeBlock(block uint64, value uint32) {
	s := a.s
	io := &raid.IO{Token: s.nextToken(), Offset: block * raid.BlockBytes, Bytes: raid.BlockBytes, Data: blockOf(value)}
	owner := s.machine
	s.m.Write(0, io)
	s.pending = func() {
		if c, ended := owner.done[io.Token]; ended {
			if s.pending = nil; c.Kind == raid.DoneWrite {
				s.present[block] = value
			}
			delete(owner.done, io.Token)
		}
	}
	_ = a.await(s, func(x *machine) bool { return x.pending == nil })
}

// upkeep is the background work of a side's owner.
func (a *actor) upkeep() {
	k := &a.s.m.Snapshots
	if k.Deleting() {
		k.Step(true)
	}
	if has, known := k.Have(); known {
		if gen, ok := Surplus(&has, clustertime.Clock{NowMs: a.w.nowMs + a.s.skewMs}); ok {
			for _, s := range has.Snapshots {
				a.w.pruned[s.ID] = a.w.pruned[s.ID] || s.Gen == gen
			}
			_, _ = a.job(a.s, func(k *blockmap.Keeper, token uint64) { k.Prune(token, gen) })
		}
	}
	for range 3 {
		a.yield()
	}
}

func describe(e *blockmap.Edit) string {
	l := &e.Link
	return fmt.Sprintf("gen %d role %d state %d base %.2x offered %.2x next %.2x current %.2x resync %t; "+
		"take %t restore %t begin %.2x", l.Gen, l.Role, l.State, l.Base[:], l.Offered[:], l.Next[:], l.Current[:],
		l.Resync, e.Take != nil, e.Restore, e.Begin[:])
}
