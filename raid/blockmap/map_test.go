package blockmap

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"clade/raid"
)

// straight is a map over an owner that executes every request immediately.
type straight struct {
	t       testing.TB
	m       *Map
	owner   *fakeOwner
	done    map[uint64]raid.Completion
	results map[uint64]Result
	blocks  []int // the size of each write submitted to the owner
	token   uint64

	nowNs   int64
	parent  func(Fetch) Reply // answers a clone's fetches; nil: no reply
	fetches int
	onTurn  func(*Effects) // may be nil
}

const gib = 1 << 30 / raid.BlockBytes

// hundred is a volume of 100 GiB, 4+2.
var hundred = Config{Volume: 7, Home: 100 * gib, Parts: []uint64{100*gib + 118272}, K: 4, UnitBlocks: 16}

// thin is a thin volume with a pool of 1 GiB.
var thin = Config{Volume: 8, Parts: []uint64{1 * gib}, K: 4, UnitBlocks: 16}

func newStraight(t testing.TB, c Config) *straight {
	o := newFakeOwner(rand.New(rand.NewPCG(1, 1)), map[uint64][]byte{})
	o.hold, o.quick = 0, 1
	return &straight{t: t, m: New(c), owner: o, done: map[uint64]raid.Completion{}, results: map[uint64]Result{}}
}

func (s *straight) settle() {
	for {
		fx := s.m.Take(s.nowNs, true)
		if s.onTurn != nil {
			s.onTurn(fx)
		}
		for _, f := range fx.Fetches {
			if s.fetches++; s.parent != nil {
				s.m.Clone.Fetched(s.parent(f))
			}
		}
		for i := range fx.Requests {
			if r := &fx.Requests[i]; r.Kind == Write {
				s.blocks = append(s.blocks, (r.IO.Bytes+raid.BlockBytes-1)/raid.BlockBytes)
			}
			s.owner.submit(&fx.Requests[i])
		}
		for _, c := range fx.Done {
			c.Data = [][]byte{slices.Concat(c.Data...)}
			s.done[c.Token] = c
		}
		for _, r := range fx.Results {
			s.results[r.Token] = r
		}
		s.owner.form()
		for len(s.owner.flight) > 0 {
			s.owner.commit()
		}
		s.owner.answer()
		if len(s.owner.done)+len(fx.Requests)+len(fx.Fetches) == 0 {
			return
		}
		done := s.owner.done
		s.owner.done = nil
		for i := range done {
			s.m.Ended(&done[i])
		}
	}
}

func (s *straight) write(sector uint64, data []byte) raid.DoneKind {
	s.token++
	s.m.Write(s.nowNs, &raid.IO{Token: s.token, Offset: sector * raid.SectorBytes, Bytes: len(data), Data: data})
	s.settle()
	return s.done[s.token].Kind
}

func (s *straight) read(snapshot uint32, sector uint64, bytes int) []byte {
	s.t.Helper()
	s.token++
	s.m.Read(&raid.IO{Token: s.token, Offset: sector * raid.SectorBytes, Bytes: bytes}, snapshot)
	s.settle()
	if c := s.done[s.token]; c.Kind != raid.DoneRead {
		s.t.Fatalf("a read ends with %d", c.Kind)
	}
	return s.done[s.token].Data[0]
}

// ask runs an operator's request, and returns its result.
func (s *straight) ask(f func(token uint64)) Result {
	s.token++
	f(s.token)
	s.settle()
	r, ok := s.results[s.token]
	if !ok {
		s.t.Fatal("an operator gets no answer")
	}
	return r
}

func (s *straight) create(name string) uint32 {
	s.t.Helper()
	r := s.ask(func(t uint64) { s.m.Snapshots.Create(t, Snapshot{Name: name, ID: [16]byte{byte(t)}}) })
	if r.Err != nil {
		s.t.Fatal(r.Err)
	}
	return r.Snapshots[0].Gen
}

func filled(c byte) []byte { return bytes.Repeat([]byte{c}, raid.BlockBytes) }

const perBlock = raid.BlockBytes / raid.SectorBytes

// A snapshot costs two blocks, regardless of the volume's size. Only the first write of a block
// changes the map.
func TestBlocksWrittenPerOperation(t *testing.T) {
	s := newStraight(t, hundred)
	s.write(1000*perBlock, filled(1))
	g := s.create("before")
	s.write(1000*perBlock, filled(2))
	s.write(1001*perBlock, filled(3))
	s.write(1000*perBlock, filled(4))
	if got := s.read(g, 1000*perBlock, 2*raid.BlockBytes); !bytes.Equal(got, append(filled(1), filled(0)...)) {
		t.Errorf("the snapshot has %d and %d", got[0], got[raid.BlockBytes])
	}
	if got := s.read(0, 1000*perBlock, 2*raid.BlockBytes); !bytes.Equal(got, append(filled(4), filled(3)...)) {
		t.Errorf("the volume has %d and %d", got[0], got[raid.BlockBytes])
	}
	free := s.m.Space().Free
	if r := s.ask(func(t uint64) { s.m.Snapshots.Delete(t, g) }); r.Err != nil {
		t.Fatal(r.Err)
	}
	for range 10 {
		s.m.Snapshots.Step(true)
		s.settle()
	}
	if want := []int{1, 2, 7, 4, 1, 2, 3}; !slices.Equal(s.blocks, want) {
		t.Errorf("blocks in each write: %v, want %v", s.blocks, want)
	}
	if got := s.m.Space().Free; got != free+2 || s.m.Snapshots.Deleting() {
		t.Errorf("%d blocks became free, want 2; there is more to delete: %v", got-free, s.m.Snapshots.Deleting())
	}
}

// A thin volume allocates space for data, but not for zeros. A partial write preserves the rest of
// its block.
func TestAThinVolume(t *testing.T) {
	s := newStraight(t, thin)
	far := uint64(10<<40) / raid.SectorBytes
	all := s.m.Space().Free
	s.write(far-perBlock, filled(0))
	s.write(far-3*perBlock+3, filled(5))
	want := slices.Concat(make([]byte, 3*raid.SectorBytes), filled(5), make([]byte, 5*raid.SectorBytes))
	if got := s.read(0, far-3*perBlock, 2*raid.BlockBytes); !bytes.Equal(got, want) {
		t.Error("a write over parts of two blocks reads as something else")
	}
	if used := all - s.m.Space().Free; used != 6 {
		t.Errorf("%d blocks are used, want 2 and 4 of the map", used)
	}
	s.write(far-3*perBlock, append(filled(0), filled(0)...))
	if used := all - s.m.Space().Free; used != 4 {
		t.Errorf("%d blocks are used after all was overwritten with zeros, want 4 of the map", used)
	}
	if got := s.read(0, far-3*perBlock, 3*raid.BlockBytes); !isZero(got) {
		t.Error("zeros read as something else")
	}
}

// A full pool rejects only writes that need space. Writing zeros frees space.
func TestAFullPool(t *testing.T) {
	c := thin
	c.Parts = []uint64{1 + tableBlocks + 1 + 10}
	s := newStraight(t, c)
	n := uint64(0)
	for ; s.write(n*perBlock, filled(1)) == raid.DoneWrite; n++ {
		if n > 10 {
			t.Fatal("the pool is never full")
		}
	}
	if n != 6 || s.m.Space().Free != 0 {
		t.Errorf("%d blocks were written, and %d are free", n, s.m.Space().Free)
	}
	for _, w := range []struct {
		l uint64
		c byte
	}{{3, 2}, {4, 0}, {n, 3}} {
		if s.write(w.l*perBlock, filled(w.c)) != raid.DoneWrite {
			t.Errorf("block %d is not written: it needs no space, or zeros freed some", w.l)
		}
	}
}

// TestRowsAreFilledFirst: neighbouring first writes share their rows, and so their parities.
func TestRowsAreFilledFirst(t *testing.T) {
	s := newStraight(t, hundred)
	s.create("a")
	var places []uint64
	s.owner.committed = func(token uint64) { places = append(places, s.m.ops.list[token].fresh[0]) }
	for n := range uint64(100) {
		s.write(n*perBlock, filled(1))
	}
	rows := map[uint64]int{}
	for _, p := range places[84:] { // the pool's first rows have blocks of the map, too
		rows[p/64*16+p%16]++
	}
	if len(rows) > 5 {
		t.Errorf("16 first writes are stored in %d rows of 4 blocks: %v", len(rows), places)
	}
}

func TestARepeatedRequestBringsNoDeletedSnapshotBack(t *testing.T) {
	asked := Snapshot{Name: "a", ID: [16]byte{7}}
	for name, request := range map[string]func(k *Keeper, token uint64, older uint32){
		"take":     func(k *Keeper, token uint64, _ uint32) { k.Take(token, asked) },
		"rollback": func(k *Keeper, token uint64, older uint32) { k.Rollback(token, older, asked) },
	} {
		s := newStraight(t, hundred)
		older := s.create("older")
		take := func() Snapshot {
			r := s.ask(func(t uint64) { request(&s.m.Snapshots, t, older) })
			if r.Err != nil {
				t.Fatal(name, r.Err)
			}
			return r.Snapshots[0]
		}
		first := take()
		if again := take(); again.ID != first.ID || again.Gen != first.Gen || !again.SameRequest(&asked) {
			t.Fatalf("%s: the repetition has taken another snapshot: %+v after %+v", name, again, first)
		}
		if r := s.ask(func(t uint64) { s.m.Snapshots.Delete(t, first.Gen) }); r.Err != nil {
			t.Fatal(name, r.Err)
		}
		if later := take(); later.ID == first.ID {
			t.Errorf("%s: a later snapshot reuses the ID of the deleted one: %x", name, later.ID)
		}
	}
}

func TestResultsOfSnapshotOperations(t *testing.T) {
	s := newStraight(t, hundred)
	a := s.create("a")
	for name, c := range map[string]struct {
		f    func(uint64)
		want error
	}{
		"again":         {func(t uint64) { s.m.Snapshots.Create(t, Snapshot{Name: "a", ID: [16]byte{1}}) }, nil},
		"another a":     {func(t uint64) { s.m.Snapshots.Create(t, Snapshot{Name: "a", ID: [16]byte{9}}) }, ErrExists},
		"delete none":   {func(t uint64) { s.m.Snapshots.Delete(t, 77) }, ErrNone},
		"rollback none": {func(t uint64) { s.m.Snapshots.Rollback(t, 0, Snapshot{Name: "b"}) }, ErrNone},
		"changes none":  {func(t uint64) { s.m.Snapshots.Changes(t, 5, a, 0) }, ErrNone},
	} {
		if r := s.ask(c.f); !errors.Is(r.Err, c.want) {
			t.Errorf("%s: %v, want %v", name, r.Err, c.want)
		}
	}
	s.m.Snapshots.Hold([][16]byte{{1}})
	if r := s.ask(func(t uint64) { s.m.Snapshots.Delete(t, a) }); !errors.Is(r.Err, ErrShown) {
		t.Errorf("an exported snapshot is deleted: %v", r.Err)
	}
	for _, name := range []string{"", " a", "a@b", "a/b", "a\nb", strings.Repeat("ä", 33), "\xff"} {
		if CheckName(name) == nil {
			t.Errorf("a snapshot may have the name %q", name)
		}
	}
	if err := CheckName("vor dem Umzug (2. Versuch) – 早"); err != nil {
		t.Error(err)
	}
	keep := Schedule{Hourly: 24, Daily: 7, Weekly: 4, Monthly: 240, Delete: true}
	s.ask(func(t uint64) { s.m.Snapshots.SetSchedule(t, keep) })
	part := Copy{ID: [16]byte{4}, Base: [16]byte{1}, Done: 99}
	s.begin(part.ID, part.Base)
	s.ask(func(t uint64) { s.m.Snapshots.NoteCopy(t, part.ID, s.m.head.gen, part.Done) })
	s.m = New(hundred) // the next owner
	r := s.ask(s.m.Snapshots.List)
	if l := r.Snapshots; len(l) != 1 || l[0].Name != "a" || l[0].Flags != Pinned || !l[0].Same ||
		r.Keep != keep || r.Copying != part {
		t.Errorf("the next owner lists %+v", r)
	}
	if s.write(0, filled(1)) == raid.DoneWrite {
		t.Error("a host writes to a volume that is being received")
	}
	if r := s.ask(func(t uint64) { s.m.Snapshots.Create(t, Snapshot{Name: "c"}) }); !errors.Is(r.Err, ErrCopying) {
		t.Errorf("half a copy becomes a snapshot: %v", r.Err)
	}
	s.token++
	s.m.Receive(0, &raid.IO{Token: s.token, Bytes: raid.BlockBytes, Data: filled(1)}, part.ID, s.m.head.gen)
	s.settle()
	s.ask(func(t uint64) { s.m.Snapshots.EndCopy(t, s.m.head.gen, Snapshot{Name: "b", ID: part.ID}) })
	if r = s.ask(s.m.Snapshots.List); len(r.Snapshots) != 2 || r.Copying != (Copy{}) || !r.Snapshots[1].Same || r.Snapshots[0].Same {
		t.Errorf("after a copy has come to its end: %+v", r)
	}
	s.write(0, filled(1))
	if r = s.ask(s.m.Snapshots.List); r.Snapshots[1].Same {
		t.Error("a volume that was written to is unchanged")
	}
}

// Two snapshots differ in exactly the blocks that were written between them.
func TestChanges(t *testing.T) {
	s := newStraight(t, hundred)
	s.write(0, filled(1))
	a := s.create("a")
	var want []Range
	for l := uint64(0); l < 20*gib; l += 600_001 {
		s.write(l*perBlock, append(filled(2), filled(3)...))
		want = append(want, Range{l, l + 2})
	}
	b := s.create("b")
	s.write(5*perBlock, filled(4))
	var got []Range
	steps := 0
	for from := uint64(0); from < hundred.Home; steps++ {
		r := s.ask(func(t uint64) { s.m.Snapshots.Changes(t, a, b, from) })
		if r.Err != nil || r.Next <= from {
			t.Fatalf("from %d to %d: %v", from, r.Next, r.Err)
		}
		got, from = append(got, r.Ranges...), r.Next
	}
	if !slices.Equal(got, want) {
		t.Errorf("%d ranges, want %d: %v", len(got), len(want), got)
	}
	if r := s.ask(func(t uint64) { s.m.Snapshots.Changes(t, 0, b, 10) }); !slices.Equal(r.Ranges, []Range{{10, hundred.Home}}) {
		t.Errorf("a full copy has %v", r.Ranges)
	}
}

// If the map's head is invalid, requests fail and nothing is written.
func TestADamagedHead(t *testing.T) {
	s := newStraight(t, hundred)
	s.owner.disk[hundred.Home] = filled(7)
	if kind := s.write(0, filled(1)); kind != raid.DoneUnreadable || len(s.blocks) != 0 {
		t.Errorf("a write ends with %d, and %d were made", kind, len(s.blocks))
	}
	if r := s.ask(s.m.Snapshots.List); !errors.Is(r.Err, ErrLost) {
		t.Errorf("the list says %v", r.Err)
	}
}

// The range that a lost map block covers is unavailable until the block is readable again. Other
// ranges still work, and snapshots can be deleted.
func TestALostMapBlock(t *testing.T) {
	s := newStraight(t, hundred)
	s.write(0, filled(1))
	a := s.create("a")
	s.write(0, filled(2))
	s.write(512*perBlock, filled(3))
	b := s.create("b")
	s.write(0, filled(4))
	p, _ := s.m.walk(s.m.head.root, 512)
	leaf, _ := p[3].place()
	s.owner.lost = map[uint64]bool{leaf: true}
	s.m = New(hundred)
	if kind := s.write(513*perBlock, filled(5)); kind != raid.DoneUnreadable {
		t.Errorf("a write without its part of the map ends with %d", kind)
	}
	if got := s.read(0, 0, raid.BlockBytes); !bytes.Equal(got, filled(4)) || s.write(perBlock, filled(6)) != raid.DoneWrite {
		t.Error("other parts of the volume are lost, too")
	}
	for _, g := range []uint32{b, a} {
		s.ask(func(t uint64) { s.m.Snapshots.Delete(t, g) })
	}
	for n := 0; s.m.Snapshots.Deleting(); n++ {
		if n == 50 {
			t.Fatal("the snapshots are never gone")
		}
		s.m.Snapshots.Step(true)
		s.settle()
	}
	s.owner.lost = nil
	if got := s.read(0, 512*perBlock, raid.BlockBytes); !bytes.Equal(got, filled(3)) {
		t.Error("data is lost when its part of the map is back")
	}
}

// Allocation skips a bitmap block that is unreadable or unwritable.
func TestABadBitmapBlock(t *testing.T) {
	c := thin
	c.Parts = []uint64{4 * fullShape.pageBits}
	for _, name := range []string{"read", "write"} {
		s := newStraight(t, c)
		bad := map[uint64]bool{s.m.space.bitmapOf(0): true, s.m.space.bitmapOf(1): true}
		if name == "read" {
			s.owner.lost = bad
		} else {
			s.owner.bad = bad
		}
		tries := 0
		for l := range uint64(5) {
			for ; s.write(l*perBlock, filled(1)) != raid.DoneWrite; tries++ {
				if tries > 4 {
					t.Fatalf("no block can be written without a block of the bitmap that cannot be %s: %d", name, s.done[s.token].Kind)
				}
			}
		}
	}
}

// A leaf of the map is relocated if its block is unwritable.
func TestABadLeaf(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	p, _ := s.m.walk(s.m.head.root, 0)
	leaf, _ := p[3].place()
	s.owner.bad = map[uint64]bool{leaf: true}
	if a, b := s.write(perBlock, filled(2)), s.write(perBlock, filled(2)); a != raid.DoneDropped || b != raid.DoneWrite {
		t.Errorf("a write ends with %d, and when it is sent again with %d", a, b)
	}
	if got := s.read(0, 0, 2*raid.BlockBytes); !bytes.Equal(got, append(filled(1), filled(2)...)) {
		t.Error("data is lost when the leaf is relocated")
	}
}

// The request is repeated because its response was lost. If the underlying change is dropped,
// neither request reports success.
func TestARepeatedCreate(t *testing.T) {
	s := newStraight(t, hundred)
	s.write(0, filled(1))
	snap := Snapshot{Name: "a", ID: [16]byte{1}}
	s.ask(s.m.Snapshots.List)
	first := s.late(func() { s.m.Snapshots.Create(50, snap) })
	s.late(func() { s.m.Snapshots.Create(51, snap) })
	s.owner.fall(first.writes[0], raid.DoneDropped)
	s.settle()
	for token := uint64(50); token < 52; token++ {
		if r, ok := s.results[token]; !ok || !errors.Is(r.Err, ErrBusy) {
			t.Errorf("request %d: %v, answered: %v", token, r.Err, ok)
		}
	}
}

// A retransmission is recognized whether the original write waits in the map or in the owner.
func TestRepeats(t *testing.T) {
	s := newStraight(t, hundred)
	s.m.Write(0, &raid.IO{Token: 3, Bytes: raid.BlockBytes, Data: filled(1)}) // the head has to be read first
	if !s.m.Repeats(3, filled(1), nil) {
		t.Error("the retransmission of a write in the map is not recognized")
	}
	if s.m.Repeats(3, filled(2), nil) {
		t.Error("a different write is mistaken for a retransmission")
	}
	s.settle()
	s.m.Write(0, &raid.IO{Token: 4, Bytes: raid.BlockBytes, Data: filled(1)})
	r := s.m.Take(0, true).Requests[0]
	if !s.m.Repeats(4, filled(1), func(token uint64, _ int, _ []byte) bool { return token == r.IO.Token }) {
		t.Errorf("the owner is not asked for token %d", r.IO.Token)
	}
}

// instant answers each request for a benchmark, and keeps nothing.
func instant(m *Map) {
	for {
		fx := m.Take(0, true)
		if len(fx.Requests) == 0 {
			return
		}
		for i := range fx.Requests {
			r := &fx.Requests[i]
			c := raid.Completion{Token: r.IO.Token, Kind: raid.DoneWrite}
			if r.Kind == Read {
				c.Kind = raid.DoneRead
				for range r.IO.Bytes / raid.BlockBytes { // the cache is large enough, so it asks only for what was never written
					c.Data = append(c.Data, zeroBlock[:])
				}
			}
			m.Ended(&c)
		}
	}
}

// BenchmarkWrite measures the map's overhead for a 4 KiB write, in steady state and after a
// snapshot.
func BenchmarkWrite(b *testing.B) {
	const span = 1 << 16 // blocks that are written at random
	data := filled(1)
	binary.LittleEndian.PutUint64(data, 99)
	setup := func() *Map {
		c := hundred
		c.CacheBlocks = 4096
		m := New(c)
		m.Snapshots.Create(1, Snapshot{Name: "a"})
		instant(m)
		return m
	}
	b.Run("steady", func(b *testing.B) {
		m := setup()
		for l := range uint64(span) {
			m.Write(0, &raid.IO{Token: 1, Offset: l * raid.BlockBytes, Bytes: raid.BlockBytes, Data: data})
			instant(m)
		}
		rnd := rand.New(rand.NewPCG(1, 1))
		b.ReportAllocs()
		for b.Loop() {
			m.Write(0, &raid.IO{Token: 1, Offset: rnd.Uint64N(span) * raid.BlockBytes, Bytes: raid.BlockBytes, Data: data})
			instant(m)
		}
	})
	b.Run("first", func(b *testing.B) {
		b.ReportAllocs()
		m, n := setup(), uint64(0)
		for b.Loop() {
			if n == span {
				b.StopTimer()
				m, n = setup(), 0
				b.StartTimer()
			}
			m.Write(0, &raid.IO{Token: 1, Offset: n * 7919 % span * raid.BlockBytes, Bytes: raid.BlockBytes, Data: data})
			instant(m)
			n++
		}
	})
}
