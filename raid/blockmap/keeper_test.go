package blockmap

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"clade/raid"
)

// operation is a request about snapshots. Snapshot "a" has the number 1.
type operation func(k *Keeper, token uint64)

var idOfA, idOfCopy, idOfNew = [16]byte{'a'}, [16]byte{'c'}, [16]byte{'n'}

func takeNew(k *Keeper, token uint64)   { k.Take(token, Snapshot{Name: "new", ID: idOfNew}) }
func deleteA(k *Keeper, token uint64)   { k.Delete(token, 1) }
func retainA(k *Keeper, token uint64)   { k.Retain(token, 1) }
func rollBackA(k *Keeper, token uint64) { k.Rollback(token, 1, Snapshot{Name: "undo", ID: idOfNew}) }
func schedule(k *Keeper, token uint64)  { k.SetSchedule(token, Schedule{Daily: 1}) }
func noteCopy(k *Keeper, token uint64)  { k.NoteCopy(token, idOfCopy, 2, raid.BlockBytes) }
func endCopy(k *Keeper, token uint64)   { k.EndCopy(token, 2, Snapshot{Name: "copy", ID: idOfCopy}) }
func endClone(k *Keeper, token uint64)  { k.EndClone(token, idOfCopy, 2) }
func discard(k *Keeper, token uint64)   { k.Discard(token, idOfCopy) }

func beginCopy(k *Keeper, token uint64) {
	k.BeginCopy(token, idOfCopy, idOfA, func(*Result) (bool, error) { return true, nil })
}

func editing(e Edit) operation {
	return func(k *Keeper, token uint64) { k.Edit(token, func(*Result) (*Edit, error) { return &e, nil }) }
}

var becomeReplica = editing(Edit{Link: Link{ID: [16]byte{1}, Role: Replica}})

func (s *straight) run(op operation) Result {
	return s.ask(func(token uint64) { op(&s.m.Snapshots, token) })
}

// restart replaces the map with that of the next owner.
func (s *straight) restart() { s.m, s.owner.era = New(s.m.cfg), 0 }

// newVolumeWithA returns a thin volume whose first block holds 2, and 1 in the scheduled snapshot
// "a". The given operations have succeeded since.
func newVolumeWithA(t testing.TB, since ...operation) *straight {
	t.Helper()
	s := newStraight(t, thin)
	s.mustWrite(0, filled(1))
	s.must(func(token uint64) {
		s.m.Snapshots.Create(token, Snapshot{Name: "a", ID: idOfA, Flags: Scheduled, TimeMs: 1})
	})
	s.mustWrite(0, filled(2))
	for _, op := range since {
		s.must(func(token uint64) { op(&s.m.Snapshots, token) })
	}
	return s
}

// stored returns what the next owner would list.
func (s *straight) stored() Result {
	r := s.fork(s.t).run((*Keeper).List)
	r.Token = 0
	return r
}

// commits lists the operations that change a volume, with those that have to precede them.
var commits = map[string]struct {
	before []operation
	op     operation
}{
	"take":         {nil, takeNew},
	"delete":       {nil, deleteA},
	"expire":       {nil, func(k *Keeper, token uint64) { k.Expire(token, 1) }},
	"retain":       {nil, retainA},
	"roll back":    {nil, rollBackA},
	"schedule":     {nil, schedule},
	"edit":         {nil, becomeReplica},
	"begin a copy": {nil, beginCopy},
	"note a copy":  {[]operation{beginCopy}, noteCopy},
	"end a copy":   {[]operation{beginCopy}, endCopy},
	"end a clone":  {[]operation{beginCopy}, endClone},
	"discard":      {[]operation{beginCopy}, discard},
}

func TestANewOwnerExecutesAnOperationLikeTheLastOne(t *testing.T) {
	for name, c := range commits {
		warm, cold := newVolumeWithA(t, c.before...), newVolumeWithA(t, c.before...)
		before := warm.stored()
		cold.restart()
		if a, b := warm.run(c.op), cold.run(c.op); a.Err != nil || b.Err != nil {
			t.Fatalf("%s: %v, and after a takeover %v", name, a.Err, b.Err)
		}
		if want, got := warm.stored(), cold.stored(); !reflect.DeepEqual(got, want) || reflect.DeepEqual(got, before) {
			t.Errorf("%s after a takeover: %+v, want %+v", name, got, want)
		}
	}
}

func TestAnOperationThatDoesNotCommitFailsAndChangesNothing(t *testing.T) {
	head := map[uint64]bool{thin.Home: true}
	for fault, f := range map[string]struct {
		strike func(s *straight, start func())
		want   error
	}{
		"its write is dropped": {func(s *straight, start func()) { s.owner.closed = true; start() }, ErrBusy},
		"its write fails":      {func(s *straight, start func()) { s.owner.bad = head; start() }, ErrBusy},
		"the head is lost": {func(s *straight, start func()) { s.restart(); s.owner.lost = head; start() },
			ErrLost},
		"its read is dropped": {func(s *straight, start func()) {
			s.restart()
			s.owner.reads = s.late(start).reads
			s.owner.dropQueued()
		}, ErrBusy},
	} {
		for name, c := range commits {
			s := newVolumeWithA(t, c.before...)
			before, results := s.stored(), 0
			s.onTurn = func(fx *Effects) { results += len(fx.Results) }
			r := s.ask(func(token uint64) { f.strike(s, func() { c.op(&s.m.Snapshots, token) }) })
			if !errors.Is(r.Err, f.want) || results != 1 {
				t.Errorf("%s, %s: %d results: %v", name, fault, results, r.Err)
			}
			s.owner.closed, s.owner.bad, s.owner.lost = false, nil, nil
			got := s.run((*Keeper).List)
			if got.Token = 0; !reflect.DeepEqual(got, before) {
				t.Errorf("%s, %s: the map lists %+v", name, fault, got)
			}
		}
	}
}

func TestOperationsWaitWhileNothingMayChange(t *testing.T) {
	for name, c := range commits {
		s := newVolumeWithA(t, c.before...)
		c.op(&s.m.Snapshots, 99)
		if fx := s.m.Take(0, false); len(fx.Requests)+len(fx.Results) > 0 || !s.m.Snapshots.Queued(99) {
			t.Errorf("%s runs in a suspension", name)
		}
		s.m.Snapshots.Cancel(98)
		s.m.Take(0, false)
		if s.m.Snapshots.Cancel(99); s.m.Snapshots.Queued(99) {
			t.Errorf("%s cannot be cancelled", name)
		}
	}

	s := newVolumeWithA(t)
	_ = s.m.Snapshots.Sets.Cut(0, 98, Snapshot{Name: "member"})
	rollBackA(&s.m.Snapshots, 99)
	if s.settle(); !s.m.Snapshots.Queued(99) {
		t.Error("a rollback runs during a hold")
	}
	s.nowNs = HoldMaxNs
	if s.settle(); s.m.Snapshots.Queued(99) {
		t.Error("a rollback still waits after the hold has expired")
	}
	if _, err := s.m.Snapshots.Sets.Release(s.nowNs); !errors.Is(err, ErrExpired) {
		t.Errorf("the release of an expired hold: %v", err)
	}
}

// fillTable fills the snapshot table in memory, with snapshots of the empty volume.
func (s *straight) fillTable() {
	k := &s.m.Snapshots
	k.table, k.index = append(k.table, make([]Snapshot, SnapshotsMax-len(k.table))...), nil
	for i := range k.table {
		if k.table[i].Gen == 0 {
			k.table[i] = Snapshot{Gen: uint32(1000 + i), Name: fmt.Sprint(i)}
		}
	}
}

func TestOperationsThatWouldLoseDataAreRefused(t *testing.T) {
	after := func(ops ...operation) func(*straight) {
		return func(s *straight) {
			for _, op := range ops {
				s.must(func(token uint64) { op(&s.m.Snapshots, token) })
			}
		}
	}
	hostWrites := func(s *straight) {
		s.late(func() { s.m.Write(0, &raid.IO{Token: 90, Bytes: raid.BlockBytes, Data: filled(3)}) })
	}
	asPrimary := editing(Edit{Link: Link{Role: Primary}})
	for name, c := range map[string]struct {
		state func(*straight)
		op    operation
		want  error
	}{
		"expire a kept snapshot":      {after(retainA), func(k *Keeper, token uint64) { k.Expire(token, 1) }, ErrNone},
		"prune what was not received": {after(), func(k *Keeper, token uint64) { k.Prune(token, 1) }, ErrNone},
		"delete twice":                {after(deleteA), deleteA, ErrNone},
		"delete the base of a copy":   {after(beginCopy), deleteA, ErrBase},
		"delete a member of a set": {func(s *straight) {
			s.m.Snapshots.Sets.Keeps = func(*Snapshot) bool { return true }
		}, deleteA, ErrGrouped},
		"delete a replica's set": {after(editing(Edit{Link: Link{Role: Replica, Group: LinkGroup{Complete: idOfA}}})),
			deleteA, ErrPoint},
		"delete the set to promote": {after(editing(Edit{Link: Link{Role: Replica, Group: LinkGroup{Chosen: idOfA}}})),
			deleteA, ErrPoint},
		"delete it once promoted": {after(editing(Edit{Link: Link{Role: Primary, Group: LinkGroup{Chosen: idOfA}}})),
			deleteA, nil},
		"delete a released base": {after(editing(Edit{Link: Link{Base: idOfA, Unpinned: true}})), deleteA, nil},
		"delete the current point": {after(editing(Edit{Link: Link{Current: idOfA, Unpinned: true}})), deleteA,
			ErrPoint},
		"delete the next point":     {after(editing(Edit{Link: Link{Next: idOfA}})), deleteA, ErrPoint},
		"retain a deleted snapshot": {after(deleteA), retainA, ErrNone},
		"roll back to it":           {after(deleteA), rollBackA, ErrNone},
		"roll back under a host":    {hostWrites, rollBackA, ErrOpen},
		"demote under a host":       {func(s *straight) { after(asPrimary)(s); hostWrites(s) }, becomeReplica, ErrOpen},
		"roll back a replica":       {after(becomeReplica), rollBackA, ErrReplica},
		"schedule a replica":        {after(becomeReplica), schedule, ErrReplica},
		"unschedule a replica": {after(becomeReplica),
			func(k *Keeper, token uint64) { k.SetSchedule(token, Schedule{}) }, nil},
		"copy into a replica":     {after(becomeReplica), beginCopy, ErrReplica},
		"end a replica's copy":    {after(beginCopy, becomeReplica), endCopy, ErrReplica},
		"or leave it to hosts":    {after(beginCopy, becomeReplica), endClone, ErrReplica},
		"note a discarded copy":   {after(beginCopy, discard), noteCopy, ErrGivenUp},
		"end a discarded copy":    {after(beginCopy, discard), endCopy, ErrGivenUp},
		"end its earlier attempt": {after(beginCopy, discard, beginCopy), endClone, ErrGivenUp},
		"end a copy twice":        {after(beginCopy, endCopy), endCopy, nil},
		"end a clone twice":       {after(beginCopy, endClone), endClone, nil},
		"a snapshot of half a copy": {after(beginCopy), editing(Edit{Take: &Snapshot{Name: "new", ID: idOfNew}}),
			ErrCopying},
		"restore a missing point": {after(), editing(Edit{Restore: true, To: idOfNew}), ErrNone},
		"restore a deleted point": {after(deleteA), editing(Edit{Restore: true, To: idOfA}), ErrNone},
		"take with a full table":  {(*straight).fillTable, takeNew, ErrMany},
		"roll back with one":      {(*straight).fillTable, rollBackA, ErrMany},
		"restore with one":        {(*straight).fillTable, editing(Edit{Restore: true, To: idOfA}), ErrMany},
		"discard with one":        {func(s *straight) { after(beginCopy)(s); s.fillTable() }, discard, ErrMany},
		"an undo name that is used": {after(),
			func(k *Keeper, token uint64) { k.Rollback(token, 1, Snapshot{Name: "a"}) }, ErrExists},
		"the name of a deleted one": {after(deleteA),
			func(k *Keeper, token uint64) { k.Take(token, Snapshot{Name: "a"}) }, nil},
		"a stream that is refused": {after(), func(k *Keeper, token uint64) {
			k.BeginCopy(token, idOfCopy, idOfA, func(*Result) (bool, error) { return true, ErrFull })
		}, ErrFull},
		"a plan that fails": {after(), func(k *Keeper, token uint64) {
			k.Edit(token, func(*Result) (*Edit, error) { return &Edit{Restore: true}, ErrFull })
		}, ErrFull},
	} {
		s := newVolumeWithA(t)
		c.state(s)
		before := s.stored()
		err := s.run(c.op).Err
		if !errors.Is(err, c.want) || (err != nil && !reflect.DeepEqual(s.stored(), before)) {
			t.Errorf("%s: %v, want %v and no change", name, err, c.want)
		}
	}
}

func TestRepeatedStepsOfACopyKeepWhatHasArrived(t *testing.T) {
	for name, op := range map[string]operation{
		"begin":           beginCopy,
		"an older note":   func(k *Keeper, token uint64) { k.NoteCopy(token, idOfCopy, 2, 0) },
		"discard another": func(k *Keeper, token uint64) { k.Discard(token, idOfNew) },
		"a declined copy": func(k *Keeper, token uint64) {
			k.BeginCopy(token, idOfNew, idOfA, func(*Result) (bool, error) { return false, nil })
		},
	} {
		want := Copy{ID: idOfCopy, Base: idOfA, Done: raid.BlockBytes}
		if got := newVolumeWithA(t, beginCopy, noteCopy, op).stored().Copying; got != want {
			t.Errorf("%s: %+v", name, got)
		}
	}
	s := newVolumeWithA(t, func(k *Keeper, token uint64) { k.Discard(token, [16]byte{}) }, discard)
	if why := s.has(0, 2); why != "" {
		t.Error("a discard without a copy changes the volume")
	}
}

func TestWhenAVolumeCannotBeCutForAGroup(t *testing.T) {
	k := func(s *straight) *Keeper { return &s.m.Snapshots }
	earlier := func(s *straight) {
		s.run(func(k *Keeper, token uint64) { k.Create(token, Snapshot{Name: "new", ID: idOfNew, Flags: Temporary}) })
	}
	for name, c := range map[string]struct {
		state func(*straight)
		want  error
	}{
		"ready":               {func(*straight) {}, nil},
		"after a takeover":    {(*straight).restart, ErrBusy},
		"suspended":           {func(s *straight) { s.m.Take(0, false) }, ErrBusy},
		"during a rollback":   {func(s *straight) { s.late(func() { rollBackA(k(s), 98) }) }, ErrBusy},
		"during another hold": {func(s *straight) { _ = k(s).Sets.Cut(0, 98, Snapshot{Name: "other"}) }, ErrBusy},
		"the name is in use":  {func(s *straight) { s.run(takeNew) }, ErrExists},
		"by a deleted snapshot": {func(s *straight) { s.run(takeNew); s.ask(func(t uint64) { k(s).Delete(t, 2) }) },
			nil},
		"by an earlier attempt":  {earlier, ErrBusy},
		"which is exported":      {func(s *straight) { earlier(s); k(s).Hold([][16]byte{idOfNew}) }, ErrExists},
		"a replica":              {func(s *straight) { s.run(becomeReplica) }, ErrReplica},
		"half a copy":            {func(s *straight) { s.run(beginCopy) }, ErrCopying},
		"a full table":           {(*straight).fillTable, ErrMany},
		"its last entry is free": {func(s *straight) { s.fillTable(); k(s).table[SnapshotsMax-1] = Snapshot{} }, nil},
		"no numbers are left":    {func(s *straight) { s.m.head.gen = generationMax }, ErrRetired},
	} {
		s := newVolumeWithA(t)
		c.state(s)
		_, held := k(s).Sets.HoldEndNs()
		checked := k(s).Sets.CheckCut("new")
		err := k(s).Sets.Cut(0, 99, Snapshot{Name: "new", ID: [16]byte{'m'}})
		if _, holds := k(s).Sets.HoldEndNs(); !errors.Is(checked, c.want) || !errors.Is(err, c.want) ||
			holds != (held || err == nil) {
			t.Errorf("%s: the check says %v, the cut %v; holding: %t", name, checked, err, holds)
		}
	}
}

// A host that read the restored data could act on contents that a crash then takes back.
func TestHostsWaitUntilNewContentsHaveCommitted(t *testing.T) {
	for name, c := range map[string]struct {
		before []operation
		op     operation
	}{
		"rollback":       {nil, rollBackA},
		"end of a clone": {[]operation{beginCopy}, endClone},
		"discard":        {[]operation{beginCopy}, discard},
		"promotion":      {[]operation{becomeReplica}, editing(Edit{Link: Link{Role: Primary}})},
		"restore":        {nil, editing(Edit{Restore: true, To: idOfA})},
	} {
		s := newVolumeWithA(t, c.before...)
		change := s.late(func() { c.op(&s.m.Snapshots, 99) })
		hosts := s.late(func() { s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, 0) })
		snapshots := s.late(func() { s.m.Read(&raid.IO{Token: 96, Bytes: raid.BlockBytes}, 1) })
		if len(hosts.reads) > 0 || len(snapshots.reads) == 0 {
			t.Errorf("%s: %d reads of the volume and %d of a snapshot pass", name, len(hosts.reads),
				len(snapshots.reads))
		}
		if change.pass(s); s.done[97].Kind != raid.DoneRead {
			t.Errorf("%s: afterwards the read ends with %d", name, s.done[97].Kind)
		}
	}
}

func TestAListDoesNotShowWhatIsThenDropped(t *testing.T) {
	s := newVolumeWithA(t)
	change := s.late(func() { takeNew(&s.m.Snapshots, 98) })
	list := s.late(func() { s.m.Snapshots.List(99) })
	s.owner.fall(change.writes[0], raid.DoneDropped)
	s.settle()
	s.owner.reads = list.reads
	if s.settle(); !errors.Is(s.results[99].Err, ErrBusy) {
		t.Errorf("after a dropped change: %+v", s.results[99])
	}

	s.run((*Keeper).List)
	s.owner.reads = s.late(func() { s.m.Snapshots.List(100) }).reads
	s.owner.dropQueued()
	if s.settle(); !errors.Is(s.results[100].Err, ErrBusy) {
		t.Errorf("without the disks' confirmation: %+v", s.results[100])
	}
}

func TestWhatAListCounts(t *testing.T) {
	type counts struct {
		entries, deletions int
		takenMs            int64
	}
	for name, c := range map[string]struct {
		ops []operation
		counts
	}{
		"a manual snapshot":       {[]operation{takeNew}, counts{2, 0, 1}},
		"a deleted one":           {[]operation{deleteA}, counts{1, 1, 1}},
		"a deleted branch point":  {[]operation{rollBackA, deleteA}, counts{2, 0, 1}},
		"a schedule that was off": {[]operation{schedule}, counts{1, 0, 0}},
		"a discarded copy":        {[]operation{beginCopy, discard}, counts{2, 1, 1}},
	} {
		r := newVolumeWithA(t, c.ops...).stored()
		if got := (counts{r.Entries, r.Deletions, r.TakenMs}); got != c.counts {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// A full stream is received only into an empty volume.
func TestOnlyAThinVolumeWithoutDataIsEmpty(t *testing.T) {
	for name, s := range map[string]*straight{
		"thick":   newStraight(t, hundred),
		"written": newVolumeWithA(t),
		"a clone": newCloned(t, 4, nil).straight,
	} {
		if s.stored().Empty {
			t.Errorf("%s: it counts as empty", name)
		}
	}
	if !newStraight(t, thin).stored().Empty {
		t.Error("a new thin volume does not count as empty")
	}
}

func TestASnapshotIsReadByItsID(t *testing.T) {
	for name, c := range map[string]struct {
		ops  []operation
		id   [16]byte
		want raid.DoneKind
	}{
		"it exists":     {nil, idOfA, raid.DoneRead},
		"during a copy": {[]operation{beginCopy}, idOfA, raid.DoneRead},
		"deleted":       {[]operation{deleteA}, idOfA, raid.DoneUnreadable},
		"unknown":       {nil, idOfNew, raid.DoneUnreadable},
	} {
		s := newVolumeWithA(t, c.ops...)
		s.restart()
		s.m.ReadOf(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, c.id)
		if s.settle(); s.done[97].Kind != c.want || (c.want == raid.DoneRead && s.done[97].Data[0][0] != 1) {
			t.Errorf("%s: the read ends with %d", name, s.done[97].Kind)
		}
	}
}

// The caller learns the snapshot's id from the result, and can pin it only then.
func TestATemporarySnapshotSurvivesUntilItsResultIsDelivered(t *testing.T) {
	s := newVolumeWithA(t)
	k := &s.m.Snapshots
	s.onTurn = func(fx *Effects) {
		if len(fx.Results) > 0 {
			k.Hold([][16]byte{idOfNew})
		}
		k.Step(true)
	}
	s.run(func(k *Keeper, token uint64) { k.Create(token, Snapshot{Name: "new", ID: idOfNew, Flags: Temporary}) })
	s.onTurn = nil
	if names := strings.Join(s.sweep(), " "); names != "a new" {
		t.Errorf("the snapshots are %q", names)
	}
}

func TestAMapIsIdleOnlyWithoutWork(t *testing.T) {
	read := func(s *straight) { s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, 0) }
	for name, work := range map[string]func(*straight){
		"a takeover":       (*straight).restart,
		"a salvage":        func(s *straight) { s.m.SetSalvages(1) },
		"a new request":    read,
		"a read in flight": func(s *straight) { s.late(func() { read(s) }) },
		"a queued job":     func(s *straight) { s.m.Snapshots.List(99) },
		"a deletion":       func(s *straight) { s.run(deleteA); s.m.Snapshots.Advanced() },
		"its last step":    func(s *straight) { s.freeSnapshots(1) },
		"a hold": func(s *straight) {
			s.m.Snapshots.Hold([][16]byte{idOfNew})
			s.run(func(k *Keeper, token uint64) { _ = k.Sets.Cut(0, token, Snapshot{Name: "new", ID: idOfNew}) })
		},
	} {
		s := newVolumeWithA(t)
		if !s.m.Idle() {
			t.Fatal("it is not idle to begin with")
		}
		if work(s); s.m.Idle() {
			t.Errorf("it is idle despite %s", name)
		}
	}
}

// A barrier is dropped when the owner ends, and the next owner may lack the writes before it.
func TestASnapshotWhoseBarrierIsDroppedIsNotReported(t *testing.T) {
	s := newVolumeWithA(t)
	change := s.late(func() { takeNew(&s.m.Snapshots, 99) })
	s.owner.end(s.owner.fences[0], raid.DoneDropped, nil)
	s.owner.fences = nil
	change.pass(s)
	expect(t, "the result", s.results[99].Err, ErrBusy)
}

// The owner mutes a write that has committed, but whose host must get no answer.
func TestAMutedChangeHasCommitted(t *testing.T) {
	s := newVolumeWithA(t)
	change := s.late(func() { takeNew(&s.m.Snapshots, 99) })
	s.owner.end(change.writes[0], raid.DoneMuted, nil)
	s.settle()
	expect(t, "the result", s.results[99].Err, nil)
}

func TestACancellationSparesOtherJobs(t *testing.T) {
	s := newVolumeWithA(t, deleteA)
	k := &s.m.Snapshots
	k.Step(true)
	takeNew(k, 99)
	expect(t, "background work can be cancelled", k.Queued(0), false)
	k.Cancel(0)
	k.Cancel(98)
	s.settle()
	expect(t, "the step still runs", k.Stepping(), false)
	expect(t, "new snapshots", len(s.results[99].Snapshots), 1)
}

func TestASuspendedVolumeStillNamesItsData(t *testing.T) {
	s := newVolumeWithA(t)
	s.m.Snapshots.Changes(99, 0, 1, 0)
	expect(t, "results", len(s.m.Take(0, false).Results), 1)
	s.restart()
	_, known := s.m.Snapshots.Have()
	expect(t, "its snapshots are known after a takeover", known, false)
}

func TestWhichSnapshotsALinkOrACopyPins(t *testing.T) {
	for name, c := range map[string]struct {
		op   operation
		id   [16]byte
		want error
	}{
		"the offered point":    {editing(Edit{Link: Link{Offered: idOfNew}}), idOfNew, ErrPoint},
		"another of a replica": {becomeReplica, idOfNew, nil},
		"one without an id":    {becomeReplica, [16]byte{}, nil},
		"beside an increment":  {beginCopy, idOfNew, nil},
		"beside a full copy":   {editing(Edit{Begin: idOfCopy}), [16]byte{}, nil},
		"the source of the clone": {func(k *Keeper, token uint64) { beginCopy(k, 98); endClone(k, token) }, idOfCopy,
			nil},
	} {
		s := newVolumeWithA(t, c.op)
		s.m.Snapshots.Sets.Keeps = func(*Snapshot) bool { return false }
		expect(t, name, s.m.Snapshots.Pin(&Snapshot{ID: c.id}), c.want)
	}
}

// Replication edits its link every few seconds, and hosts keep probing a replica.
func TestOnlyADemotionWaitsForHosts(t *testing.T) {
	for _, role := range []Role{Primary, Replica} {
		edit := editing(Edit{Link: Link{Role: role}})
		s := newVolumeWithA(t, edit)
		s.m.Barrier(97)
		expect(t, "an edit that keeps the role", s.run(edit).Err, nil)
	}
}

func TestASnapshotTableGrowsForTheMemberOfASet(t *testing.T) {
	s := newStraight(t, thin)
	for i := range perTable {
		s.create(fmt.Sprint(i))
	}
	expect(t, "the cut", s.m.Snapshots.Sets.CheckCut("member"), nil)
}
