package blockmap

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"clade/raid"
)

func (s *straight) edit(e Edit) Result {
	return s.ask(func(t uint64) { s.m.Snapshots.Edit(t, func(*Result) (*Edit, error) { return &e, nil }) })
}

// sweep runs the background deletions, and returns the names of the snapshots that remain.
func (s *straight) sweep() (names []string) {
	for s.m.Snapshots.Deleting() {
		s.m.Snapshots.Step(true)
		s.settle()
	}
	for _, x := range s.ask(s.m.Snapshots.List).Snapshots {
		names = append(names, x.Name)
	}
	return names
}

func init() {
	maps.Copy(stories, map[string]func(t testing.TB) string{
		"LINK_PIN": func(t testing.TB) string {
			s := newStraight(t, thin)
			point := &Snapshot{ID: one, Name: "point", Flags: Temporary}
			gen := s.edit(Edit{Link: Link{Role: Primary, Base: one}, Take: point}).Snapshots[0].Gen
			s.m = New(thin)
			if len(s.sweep()) != 1 || !errors.Is(s.ask(func(t uint64) { s.m.Snapshots.Delete(t, gen) }).Err, ErrPoint) {
				return "the base of a link is deleted"
			}
			if s.edit(Edit{Link: Link{Role: Primary, Base: one, Unpinned: true}}); len(s.sweep()) != 0 {
				return "an unpinned point stays"
			}
			return ""
		},
		"REPLICA_CLOSED": func(t testing.TB) string {
			s, gen := receivedOne(t)
			s.edit(Edit{Link: Link{Role: Replica, Current: one}})
			s.m = New(thin)
			if !s.closed() || s.write(0, filled(2)) != DoneIncomplete {
				return "a host reads or writes a replica"
			}
			k := &s.m.Snapshots
			for _, request := range []func(uint64){
				func(t uint64) { k.Rollback(t, gen, Snapshot{Name: "undo", ID: two}) },
				func(t uint64) { k.BeginCopy(t, two, one, func(*Result) (bool, error) { return true, nil }) },
				func(t uint64) { k.SetSchedule(t, Schedule{Daily: 1}) },
			} {
				if !errors.Is(s.ask(request).Err, ErrReplica) {
					return "a replica accepts a rollback, another copy or a schedule"
				}
			}
			return s.has(gen, 1)
		},
		"DEMOTE_DRAIN": func(t testing.TB) string {
			s := newStraight(t, thin)
			s.edit(Edit{Link: Link{Role: Primary}})
			s.m.Write(0, &raid.IO{Token: 98, Bytes: raid.BlockBytes, Data: filled(2)})
			final := Edit{Link: Link{Role: Replica, Current: one}, Take: &Snapshot{ID: one, Name: "final"}}
			if !errors.Is(s.edit(final).Err, ErrOpen) {
				return "the final point is taken while a write is under way"
			}
			return s.has(s.edit(final).Snapshots[0].Gen, 2)
		},
		"POINT_ARRIVAL": func(testing.TB) string {
			// After a good point, the primary sends three in a minute and dates them days apart.
			have := []Snapshot{{Gen: 1, Flags: Received, TimeMs: dayMs, ArrivedS: dayMs / 1000}}
			for i := range uint32(3) {
				have = append(have, Snapshot{Gen: 2 + i, Flags: Received, TimeMs: int64(2+i) * dayMs,
					ArrivedS: 2*dayMs/1000 + 5*i})
			}
			if gen, _ := (Schedule{Daily: 2}).SurplusPoint(clockAt(0), have); gen != 3 {
				return "forged dates expire a replica's history"
			}
			return ""
		},
	})
}

// TestTemporarySnapshots: one is deleted once nothing pins it, but not before its creator has had
// the chance to.
func TestTemporarySnapshots(t *testing.T) {
	s := newStraight(t, thin)
	s.write(0, filled(1))
	s.sweep()
	k := &s.m.Snapshots
	k.Create(99, Snapshot{ID: one, Name: "held", Flags: Temporary})
	k.Step(true)
	s.settle()
	k.Hold([][16]byte{one})
	s.ask(func(t uint64) { k.Create(t, Snapshot{ID: two, Name: "loose", Flags: Temporary}) })
	kept := s.ask(func(t uint64) { k.Create(t, Snapshot{ID: [16]byte{3}, Name: "kept", Flags: Temporary}) })
	s.ask(func(t uint64) { k.Retain(t, kept.Snapshots[0].Gen) })
	if got := s.sweep(); !slices.Equal(got, []string{"held", "kept"}) {
		t.Errorf("snapshots: %v", got)
	}
	k.Hold(nil)
	if got := s.sweep(); !slices.Equal(got, []string{"kept"}) {
		t.Errorf("after the hold has ended: %v", got)
	}
}

func TestLinkSurvivesTheOwner(t *testing.T) {
	s := newStraight(t, thin)
	for _, flag := range []int{0, 1, 2, 3} {
		want := Link{ID: [16]byte{1}, Gen: 2, Role: Primary, Keep: Schedule{Hourly: 3, Daily: 4, Weekly: 5},
			Base: [16]byte{6}, Offered: [16]byte{7}, Next: [16]byte{8}, Current: [16]byte{15: 9}, State: 10,
			SyncedMs: -11, IncomingMs: 12, LastMs: 13, PromotingMs: 14, SizeBytes: 15, PromotedMs: 16,
			Hints: LinkHints{Previous: [16]byte{17}}}
		*want.flags()[flag] = true
		s.edit(Edit{Link: want})
		s.m = New(thin)
		if got := s.ask(s.m.Snapshots.List).Link; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
