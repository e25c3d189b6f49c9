package blockmap

import (
	"bytes"
	"testing"

	"clade/raid"
)

// stories are scripted histories for rules that random ones rarely exercise. Each returns its
// failure.
var stories = map[string]func(t testing.TB) string{
	"V4": func(t testing.TB) string {
		s := newStraight(t, hundred)
		s.write(0, filled(1))
		a := s.create("a")
		mark := s.late(func() { s.m.Snapshots.Delete(99, a) })
		step := s.late(func() { s.m.Snapshots.Step(true) })
		s.late(func() { s.m.Write(0, &raid.IO{Token: 98, Bytes: raid.BlockBytes, Data: filled(2)}) }).pass(s, mark, step)
		s.m = New(hundred) // a crash: the mark is lost, and the write is not
		return s.has(a, 1)
	},
	"V4b": func(t testing.TB) string {
		s := newStraight(t, hundred)
		s.write(0, filled(1))
		a := s.create("a")
		read := s.late(func() { s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, a) })
		s.ask(func(t uint64) { s.m.Snapshots.Delete(t, a) })
		s.m.Snapshots.Step(true)
		s.settle()
		s.write(0, filled(2))
		return s.reads(read, 97, 1)
	},
	"V6": func(t testing.TB) string {
		c := thin
		c.Parts = []uint64{1 + tableBlocks + 1 + 6} // space for four blocks of the map, and two of data
		s := newStraight(t, c)
		s.write(0, filled(1))
		s.write(perBlock, filled(2))
		read := s.late(func() { s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, 0) })
		s.write(0, filled(0))
		s.write(2*perBlock, filled(3))
		return s.reads(read, 97, 1)
	},
	"V7": func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		s.late(func() { s.m.Write(0, &raid.IO{Token: 98, Bytes: raid.BlockBytes, Data: filled(0)}) })
		s.late(func() { s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, 0) })
		if _, answered := s.done[97]; answered {
			return "a read returns zeros that are not durable yet"
		}
		return ""
	},
	"G2": func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		s.m = New(thin) // it knows its snapshots, but has to read the map for a write
		s.ask(s.m.Snapshots.List)
		trim := &raid.IO{Token: 98, Bytes: raid.BlockBytes, Data: filled(0)}
		s.owner.reads = s.late(func() { s.m.Write(0, trim) }).reads
		member := s.ask(func(token uint64) { _ = s.m.Snapshots.Sets.Cut(0, token, Snapshot{Name: "a"}) }).Snapshots[0]
		if _, answered := s.done[98]; answered {
			return "a trim that the snapshot lacks is acknowledged during the hold"
		}
		s.read(0, perBlock, raid.BlockBytes) // other blocks can be read
		if _, err := s.m.Snapshots.Sets.Release(0); err != nil {
			return err.Error()
		}
		s.settle()
		return s.has(member.Gen, 1) + s.has(0, 0)
	},
	"G10": func(t testing.TB) string {
		c := thin
		c.Parts = []uint64{1 + tableBlocks + 1 + 5} // space for four blocks of the map, and one of data
		s := newStraight(t, c)
		s.write(0, filled(1))
		s.write(perBlock, filled(2))
		s.ask(s.m.Snapshots.List)
		if err := s.m.Snapshots.Sets.Cut(0, 99, Snapshot{Name: "a"}); err != nil || !s.m.Space().Full {
			return "a full volume cannot take its member"
		}
		s.settle()
		return s.has(s.results[99].Snapshots[0].Gen, 1)
	},
	"REPEAT_PASSED": func(t testing.TB) string {
		s := newStraight(t, thin)
		s.write(0, filled(1))
		s.late(func() { s.m.Write(0, &raid.IO{Token: 98, Bytes: raid.BlockBytes, Data: filled(2)}) })
		s.write(0, filled(0))
		if s.m.Repeats(98, filled(2), func(uint64, int, []byte) bool { return true }) {
			return "a write sent after the zeros is mistaken for a retransmission from before them"
		}
		return ""
	},
	"V15": func(t testing.TB) string {
		s := newSpilt(t)
		s.m.Confine(1)
		s.write(0, filled(2))
		if !s.vacateStep().Empty {
			return "a block that hosts keep overwriting would never leave"
		}
		return s.has(0, 2)
	},
	"V16": func(t testing.TB) string {
		s := newSpilt(t)
		a := s.create("a")
		s.write(perBlock, filled(2)) // two leaves now reference the first block
		s.m.Confine(1)
		s.vacate()
		if why := s.has(a, 1) + s.has(0, 1); why != "" {
			return why
		}
		if s.ask(func(t uint64) { s.m.Snapshots.Delete(t, a) }); s.m.Space().Free != s.m.Space().Pool-10 {
			return "the block was moved for each tree"
		}
		return ""
	},
}

// newSpilt returns a thin volume whose first block is in the second part of its pool. The first
// part holds its map and free space.
func newSpilt(t testing.TB) *straight {
	c := thin
	c.Parts = []uint64{1 + tableBlocks + 1 + 20, 200}
	s := newStraight(t, c)
	for l := range uint64(16) {
		s.write((l+1)*perBlock, filled(9))
	}
	s.write(0, filled(1))
	for l := range uint64(16) {
		s.write((l+1)*perBlock, filled(0))
	}
	return s
}

// vacate empties the parts that the map is not confined to, and continues without them.
func (s *straight) vacate() {
	s.t.Helper()
	var r Result
	for n := 0; !r.Empty; n++ {
		if r = s.vacateStep(); r.Err != nil || n > 100 {
			s.t.Fatalf("step %d: %v", n, r.Err)
		}
	}
	c := s.m.cfg
	c.Parts = c.Parts[:s.m.space.vacate.parts]
	for place := range s.owner.disk {
		if place >= c.Parts[len(c.Parts)-1] {
			delete(s.owner.disk, place)
		}
	}
	s.m, s.owner.era = New(c), 0
}

// If the cluster metadata lists too few parts, reads must fail instead of returning zeros.
func TestAMapKnowsHowManyPartsItNeeds(t *testing.T) {
	s := newSpilt(t)
	c := s.m.cfg
	c.Parts = c.Parts[:1]
	s.m = New(c)
	s.m.Read(&raid.IO{Token: 97, Bytes: raid.BlockBytes}, 0)
	if s.settle(); s.done[97].Kind != raid.DoneUnreadable {
		t.Errorf("a read ends with %d", s.done[97].Kind)
	}
}

// late holds requests that the owner has received but not executed.
type late struct{ writes, reads []*fakeRequest }

func (s *straight) late(f func()) (l late) {
	f()
	fx := s.m.Take(0, true)
	for i := range fx.Requests {
		s.owner.submit(&fx.Requests[i])
	}
	for _, c := range fx.Done {
		s.done[c.Token] = c
	}
	l = late{s.owner.queue, s.owner.reads}
	s.owner.queue, s.owner.reads = nil, nil
	return l
}

// pass lets writes commit, unless they share a block with earlier ones that have not.
func (l late) pass(s *straight, earlier ...late) {
	for _, e := range earlier {
		for _, x := range e.writes {
			for _, w := range l.writes {
				if overlap(x.blocks, w.blocks) {
					return
				}
			}
		}
	}
	s.owner.flight = append(s.owner.flight, l.writes)
	s.settle()
}

// reads completes a delayed read, which must return a block filled with c.
func (s *straight) reads(l late, token uint64, c byte) string {
	s.owner.reads = l.reads
	s.settle()
	s.owner.answer()
	s.settle()
	if d := s.done[token]; d.Kind != raid.DoneRead || !bytes.Equal(d.Data[0], filled(c)) {
		return "a read in flight returns data that was written later"
	}
	return ""
}

// has checks that a snapshot's first block is filled with c.
func (s *straight) has(gen uint32, c byte) string {
	if !bytes.Equal(s.read(gen, 0, raid.BlockBytes), filled(c)) {
		return "the snapshot has changed"
	}
	return ""
}

func TestStories(t *testing.T) {
	for rule, tell := range stories {
		t.Run(rule, func(t *testing.T) {
			if why := tell(t); why != "" {
				t.Error(why)
			}
		})
	}
}
