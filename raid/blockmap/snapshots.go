package blockmap

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"clade/raid"
)

// Why an operator's request is refused.
var (
	ErrBusy    = errors.New("the volume is not accepting requests now; try again")
	ErrLost    = errors.New("a part of the volume's block map cannot be read")
	ErrNone    = errors.New("there is no such snapshot")
	ErrExists  = errors.New("the volume has another snapshot of that name")
	ErrMany    = fmt.Errorf("a volume can have %d snapshots; delete one first", SnapshotsMax)
	ErrShown   = errors.New("the snapshot is exported; unexport it first")
	ErrBase    = errors.New("the snapshot is the base of an unfinished receive; finish or abort the receive first")
	ErrOpen    = errors.New("host requests are in progress; no host may have the volume open")
	ErrCopying = errors.New("the volume is receiving a snapshot; finish or abort the receive first")
	ErrFull    = errors.New("the volume does not have enough free space")
	ErrRetired = errors.New("the volume has used up its snapshot numbers; copy it to a new volume")
)

// Result answers an operator's request.
type Result struct {
	Token     uint64
	Err       error
	Snapshots []Snapshot // List: from the oldest to the newest; Create, Rollback: the new one
	Keep      Schedule   // List
	TakenMs   int64      // List: when the last scheduled snapshot was taken, deleted or not
	Copying   Copy       // List; Rollback, Discard: the unfinished copy that was discarded, if any
	Written   uint64     // List: blocks allocated since the newest snapshot
	Gen       uint32     // List: the generation of the live volume
	Empty     bool       // List: nothing was ever written; Vacate: see there
	Link      Link       // List
	Entries   int        // List: entries of the table in use, including those of deleted snapshots
	Deletions int        // List: deleted snapshots whose blocks are waiting to be freed
	Recent    int        // List: how many of those may not begin yet, because their marks are not durable
	More      bool       // Sweep: the pass is not over
	Skipped   error      // Sweep: why the step has left blocks where they are
	Ranges    []Range    // Changes
	Next      uint64     // Changes: where to resume
}

// Keeper takes, lists and deletes the snapshots of a volume.
type Keeper struct {
	Sets  Sets
	Sweep Sweep

	m       *Map
	table   []Snapshot // by place in the volume; nil: not read
	index   *lineage   // of the table; nil: not built since the table last changed
	jobs    []*job
	held    [][16]byte // see Hold
	marking bool       // the mark of a deletion has not committed
	steps   bool       // a deletion step is in flight
	whole   bool       // during that step, all disks are available

	advanced bool // see Advanced
	fences   int  // results that wait for earlier writes to end

	mender mender         // repairs the table and all trees after a salvage
	torn   []treePosition // see mend_torn.go
	marks  deletionMarks
}

// job is an operator's request, or a step of background work. run returns false if it has to read
// something first.
type job struct {
	token uint64
	need  uint64 // waits for this block, +1
	err   error
	run   func(*job) bool

	readOnly bool // it also runs while the owner admits no writes
}

func (k *Keeper) do(token uint64, run func(*job) bool) {
	k.jobs = append(k.jobs, &job{token: token, run: run})
}

// Queued reports whether Cancel would discard a request.
func (k *Keeper) Queued(token uint64) bool {
	return token != 0 && slices.ContainsFunc(k.jobs, func(j *job) bool { return j.token == token })
}

// Cancel discards a request that has not changed anything yet. Any other request is still answered.
func (k *Keeper) Cancel(token uint64) {
	k.jobs = slices.DeleteFunc(k.jobs, func(j *job) bool { return j.token == token && token != 0 })
}

// work advances the jobs. They wait during a hold, because some change what hosts read.
func (k *Keeper) work() {
	k.jobs = slices.DeleteFunc(k.jobs, func(j *job) bool {
		mayWrite := k.m.admits && !k.Sets.holding
		awaitsBlock := j.need != 0 && k.m.loader.loading[j.need-1]
		if awaitsBlock || (!mayWrite && !j.readOnly) {
			return false
		}
		k.m.loader.lack = 0
		if j.err == nil && !j.run(j) {
			if !k.m.loader.unreadable() {
				j.need = k.m.loader.lack
				return false
			}
			j.err = ErrLost
		}
		if j.err != nil {
			k.result(Result{Token: j.token, Err: j.err})
		}
		return true
	})
}

// result answers an operator. Background work, such as a deletion step, has no token.
func (k *Keeper) result(r Result) {
	if r.Token == 0 {
		k.steps = false
		return
	}
	k.m.fx.Results = append(k.m.fx.Results, r)
}

// fail ends a job.
func (j *job) fail(err error) bool {
	j.err = err
	return true
}

// snapshots reports whether the table of snapshots is known.
func (k *Keeper) snapshots() bool { return k.m.ready() && k.loadTable() }

// loadTable is like snapshots, once the head is known.
func (k *Keeper) loadTable() bool {
	if k.table == nil {
		// Only the blocks in use are kept, because the table is scanned many times a second.
		used := uint64(k.m.head.tables)
		table := make([]Snapshot, max(used, 1)*perTable)
		if used == 0 {
			k.table, k.index = table, nil
			return true
		}
		k.m.loader.load(k.m.cfg.Home+1, used, func(i uint64, b []byte) {
			decodeTable(table[i*perTable:], b)
			if i == used-1 {
				k.table, k.index = table, nil
			}
		}, nil)
	}
	return k.table != nil
}

// decodeTable stores the snapshots of a table block at the beginning of table.
func decodeTable(table []Snapshot, b []byte) {
	for n := range perTable {
		table[n].decode(b[n*snapshotBytes:])
	}
}

// slot returns the table index of a snapshot, or of a free slot if gen is 0; -1: there is none.
func (k *Keeper) slot(gen uint32) int {
	return slices.IndexFunc(k.table, func(s Snapshot) bool { return s.Gen == gen })
}

// snapshot returns the snapshot with the given number, or nil if it does not exist or is deleted.
// ok is false if the table has to be read first.
func (k *Keeper) snapshot(gen uint32) (s *Snapshot, ok bool) {
	if !k.snapshots() {
		return nil, false
	}
	if i := k.slot(gen); gen != 0 && i >= 0 && k.table[i].Flags&Deleted == 0 {
		return &k.table[i], true
	}
	return nil, true
}

// tabled adds the table block that holds a slot to the change.
func (k *Keeper) tabled(slot int) {
	k.index = nil
	first := slot / perTable * perTable
	b := k.m.cache.put(k.m.cfg.Home+1+uint64(slot/perTable), nil)
	for i := range perTable {
		k.table[first+i].encode(b.data[i*snapshotBytes:])
	}
	k.m.change.touch(b)
	k.m.head.tables = max(k.m.head.tables, uint32(slot/perTable+1))
	if first == 0 && k.m.hasSpareTable() {
		k.m.change.touch(k.m.cache.put(k.m.cfg.Home+1+spareTable, b.data))
	}
}

// CheckName returns why a snapshot cannot have this name.
func CheckName(name string) error {
	switch {
	case name == "":
		return errors.New("a snapshot needs a name")
	case len(name) > NameBytesMax:
		return fmt.Errorf("a snapshot name is limited to %d bytes, and this one has %d", NameBytesMax, len(name))
	case !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("a snapshot name must not contain control characters")
	case strings.TrimSpace(name) != name:
		return errors.New("a snapshot name must not begin or end with a space")
	case strings.ContainsAny(name, "@/"):
		return errors.New("a snapshot name must not contain @ or /")
	}
	return nil
}

// Create takes a snapshot. Tokens are never 0. The caller sets Name, ID, TimeMs, Size and Flags of
// s. Create is idempotent: if a snapshot with the same name and ID exists, it is the result.
func (k *Keeper) Create(token uint64, s Snapshot) {
	k.do(token, func(j *job) bool { return k.snapshots() && k.create(j, s) })
}

// Take is Create for an operator's request, which may be retried after its snapshot was deleted.
// See numbered for how the ID changes.
func (k *Keeper) Take(token uint64, s Snapshot) {
	k.do(token, func(j *job) bool { return k.snapshots() && k.create(j, k.numbered(s)) })
}

// requestBytes is how many bytes of an ID are derived from the operator's request.
const requestBytes = 12

// SameRequest reports whether Take or Rollback created s for the same request as another.
func (s *Snapshot) SameRequest(another *Snapshot) bool {
	return [requestBytes]byte(s.ID[:]) == [requestBytes]byte(another.ID[:])
}

// numbered puts the generation at the end of a snapshot's ID. If a request is retried after its
// snapshot was deleted, the new snapshot then cannot be mistaken for the deleted one, of which
// another cluster may hold a copy.
func (k *Keeper) numbered(s Snapshot) Snapshot {
	if s.Flags&Grouped != 0 { // its set chose the ID, and keeps the snapshot while retries are possible
		return s
	}
	gen := k.m.head.gen
	for i := range k.table {
		if t := &k.table[i]; t.Gen != 0 && t.Flags&Deleted == 0 && t.SameRequest(&s) {
			gen = t.Gen
		}
	}
	binary.BigEndian.PutUint32(s.ID[requestBytes:], gen)
	return s
}

// create ends a job that takes a snapshot.
func (k *Keeper) create(j *job, s Snapshot) bool {
	if again, err := k.repeated(j.token, &s); again || err != nil {
		return j.fail(err)
	}
	if err := k.keep(&s); err != nil {
		return j.fail(err)
	}
	if s.Flags&Scheduled != 0 {
		k.m.head.takenMs = s.TimeMs
	}
	k.m.head.parent = s.Gen
	if k.m.head.copying.ID == s.ID {
		k.m.head.copying = Copy{}
	}
	k.settle(Result{Token: j.token, Snapshots: []Snapshot{s}}, nil)
	return true
}

// repeated answers a request that has already created its snapshot. No other snapshot may have the
// same name.
func (k *Keeper) repeated(token uint64, s *Snapshot) (again bool, err error) {
	for _, t := range k.table {
		if t.Gen == 0 || t.Name != s.Name || t.Flags&Deleted != 0 {
			continue
		}
		if t.ID != s.ID {
			return false, ErrExists
		}
		k.fence(Result{Token: token, Snapshots: []Snapshot{t}}, nil)
		return true, nil
	}
	return false, nil
}

// keep begins a change that preserves the live volume as a snapshot.
func (k *Keeper) keep(s *Snapshot) error {
	if err := CheckName(s.Name); err != nil {
		return err
	}
	i := k.slot(0)
	if i < 0 && len(k.table) < SnapshotsMax {
		i, k.table = len(k.table), append(k.table, make([]Snapshot, perTable)...)
	}
	switch c := k.m.head.copying.ID; {
	case c != [16]byte{} && c != s.ID && s.Flags&Undo == 0:
		return ErrCopying
	case i < 0:
		return ErrMany
	case k.m.head.gen == generationMax:
		return ErrRetired
	}
	k.m.change.begin()
	k.m.change.ordered = true // a rewind must not keep the snapshot without the writes in flight
	s.Gen, s.Parent, s.root, s.Blocks = k.m.head.gen, k.m.head.parent, k.m.head.root, k.m.head.written
	k.table[i] = *s
	k.tabled(i)
	k.m.head.written = 0
	k.m.head.gen++
	return nil
}

func committed(kind raid.DoneKind) bool { return kind == raid.DoneWrite || kind == raid.DoneMuted }

// settle commits a change, and answers the operator once all writes that the owner received earlier
// have ended (V5).
func (k *Keeper) settle(r Result, then func()) {
	o, round, failed := k.m.ops.take(Write), k.m.round, new(bool)
	o.then = func(kind raid.DoneKind, _ [][]byte) {
		*failed = !committed(kind)
		if !*failed && round == k.m.round && then != nil {
			then()
		}
		if *failed {
			k.result(Result{Token: r.Token, Err: ErrBusy})
		} else if r.Token == 0 {
			k.result(r)
		}
	}
	k.m.commit(o)
	if r.Token != 0 {
		k.fence(r, failed)
	}
}

// fence answers the operator once all writes that the owner received earlier have ended. failed
// says whether the change was dropped and the operator was told so; it is nil if an earlier request
// made the change. A barrier is dropped when the owner ends, and it is then unknown what the next
// owner keeps.
func (k *Keeper) fence(r Result, failed *bool) {
	o, round := k.m.ops.take(Barrier), k.m.round
	k.fences++
	o.then = func(kind raid.DoneKind, _ [][]byte) {
		k.fences--
		switch {
		case failed != nil && *failed:
		case kind == raid.DoneDropped || (failed == nil && round != k.m.round):
			k.result(Result{Token: r.Token, Err: ErrBusy})
		default:
			k.result(r)
		}
	}
	k.m.hand(Barrier, o, raid.IO{})
}

// List returns the snapshots and the schedule, once all changes in the answer have committed.
func (k *Keeper) List(token uint64) {
	k.jobs = append(k.jobs, &job{token: token, readOnly: k.m.readOnly(), run: func(*job) bool {
		if !k.snapshots() {
			return false
		}
		r, _ := k.Have()
		r.Token = token
		k.confirm(r)
		return true
	}})
}

// confirm answers the operator once the head has been read. The read waits for all changes made so
// far (V2), and on a strict volume for the disks to confirm that there is no later owner.
func (k *Keeper) confirm(r Result) {
	o, round := k.m.ops.take(Read), k.m.round
	o.always = true
	o.then = func(kind raid.DoneKind, _ [][]byte) {
		if kind == raid.DoneDropped || round != k.m.round {
			r = Result{Token: r.Token, Err: ErrBusy}
		}
		k.result(r)
	}
	k.m.hand(Read, o, raid.IO{Offset: k.m.cfg.Home * raid.BlockBytes, Bytes: raid.SectorBytes})
}

// Have immediately returns what List would, including uncommitted changes. ok is false if the
// information is not in memory.
func (k *Keeper) Have() (r Result, ok bool) {
	if k.table == nil {
		return r, false
	}
	h := &k.m.head
	r = Result{Keep: h.keep, TakenMs: h.takenMs, Copying: h.copying, Gen: h.gen, Written: h.written,
		Empty: h.root == 0 && k.m.cfg.Thin() && h.clone.blocks == 0}
	r.Link = h.link
	after := map[uint32]uint64{h.parent: h.written}
	for i := range k.table {
		s := &k.table[i]
		if s.Gen == 0 {
			continue
		}
		r.Entries++
		if s.Flags&Deleted != 0 && k.successors(s) <= 1 {
			r.Deletions++
			if k.m.now < k.marks.durableNs[s.Gen] {
				r.Recent++
			}
		}
		if s.Flags&(Undo|Deleted) != Undo|Deleted {
			after[s.Parent] += s.Blocks
		}
	}
	for i := range k.table {
		if s := k.table[i]; s.Gen != 0 && s.Flags&Deleted == 0 {
			s.Same = s.root == h.root // the first write since would have copied the root
			s.BlocksAfter = after[s.Gen]
			if k.Pin(&s) != nil {
				s.Flags |= Pinned
			}
			if s.Gen < h.revoked.below {
				s.Flags |= Salvaged
			}
			r.Snapshots = append(r.Snapshots, s)
		}
	}
	slices.SortFunc(r.Snapshots, func(a, b Snapshot) int { return int(a.Gen) - int(b.Gen) })
	return r, true
}

// Rollback reverts the live volume to a snapshot. The previous contents are kept as the snapshot
// undo, so that the rollback can be undone. No host may have the volume open, because it would
// write its cache over the restored state. Like Take, Rollback may be retried.
//
// An unfinished copy is discarded instead of kept. The result then names the last complete state:
// the copy's base, or else the target.
func (k *Keeper) Rollback(token uint64, gen uint32, undo Snapshot) {
	k.do(token, func(j *job) bool {
		s, ok := k.snapshot(gen)
		switch {
		case !ok:
			return false
		case s == nil:
			return j.fail(ErrNone)
		case k.m.head.link.closed():
			return j.fail(ErrReplica)
		}
		undo = k.numbered(undo)
		if again, err := k.repeated(token, &undo); again || err != nil {
			return j.fail(err)
		}
		if k.m.ops.hosts > 0 {
			return j.fail(ErrOpen)
		}
		if k.m.head.copying.Unfinished() {
			last := cmp.Or(k.base(), s)
			return j.fail(k.discard(Result{Token: token, Snapshots: []Snapshot{*last}}, s))
		}
		undo.Flags |= Undo
		root := s.root
		if err := k.keep(&undo); err != nil {
			return j.fail(err)
		}
		k.m.head.setLiveTree(gen, root)
		k.m.head.copying = Copy{}
		k.m.head.sweep.Measured = false // the estimate of fragmentation was for another tree
		k.settleClosed(Result{Token: token, Snapshots: []Snapshot{undo}})
		return true
	})
}

// settleClosed commits a change while hosts wait. Otherwise they could use contents that the next
// owner does not have.
func (k *Keeper) settleClosed(r Result) {
	k.m.rolling++
	k.settle(r, func() { k.m.rolling-- })
}

// Retain turns any snapshot into a manual one, which is never deleted automatically.
func (k *Keeper) Retain(token uint64, gen uint32) {
	k.do(token, func(j *job) bool {
		s, ok := k.snapshot(gen)
		switch {
		case !ok:
			return false
		case s == nil:
			return j.fail(ErrNone)
		}
		k.m.change.begin()
		s.Flags &^= Scheduled | Temporary | Received | Grouped
		k.tabled(k.slot(gen))
		k.settle(Result{Token: token, Snapshots: []Snapshot{*s}}, nil)
		return true
	})
}

// SetSchedule sets which snapshots are taken and kept without an operator.
func (k *Keeper) SetSchedule(token uint64, keep Schedule) {
	k.do(token, func(j *job) bool {
		if !k.m.ready() {
			return false
		}
		if k.m.head.link.closed() && !keep.Off() {
			return j.fail(ErrReplica)
		}
		k.m.change.begin()
		if k.m.head.keep.Off() {
			k.m.head.takenMs = 0 // the first snapshot is due immediately
		}
		k.m.head.keep = keep
		k.settle(Result{Token: token}, nil)
		return true
	})
}

// Space describes the capacity and the free space of a volume.
type Space struct {
	Known bool
	Pool  uint64 // blocks of the pool that can hold data
	Free  uint64 // blocks available for new data, at home and in the pool
	Full  bool   // the last write that needed space found none; it was dropped, and the host resends it
	Lost  uint64 // how often blocks were leaked because parts of the map were unreadable

	Unreadable uint64 // logical blocks of the live volume whose location is lost; all without the head
	Headless   bool   // the head or the snapshot table is unreadable

	LostSnapshots bool // a mend has dropped a part of the table: see Keeper.AcknowledgeLoss

	// Borrowed says that the pool may have grown for work that leaves no data behind: for
	// defragmenting, or for a copy or flatten that was discarded.
	Borrowed bool
}

// Space returns the volume's capacity and free space.
func (m *Map) Space() Space {
	s := Space{Known: m.known, Pool: uint64(m.space.pool), Free: uint64(max(m.alloc.free(), 0)),
		Full: m.full, Lost: m.head.missed, Unreadable: m.head.mend.lost, Borrowed: m.head.sweep.Borrowed}
	s.Headless = m.loader.headLost || m.loader.lost[m.cfg.Home+1]
	s.LostSnapshots = m.head.mend.lostSnapshots
	if m.loader.headLost {
		s.Unreadable = m.cfg.Blocks
	}
	return s
}

// KeepBorrowed clears Space.Borrowed, because the volume now needs all of its space. The next
// change stores that.
func (m *Map) KeepBorrowed() { m.head.sweep.Borrowed = false }
