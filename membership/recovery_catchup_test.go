package membership

import (
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// moment is what a cluster has left at some time: its control state, and the newest roster of volume 1.
type moment struct {
	what   string
	state  *State
	roster *raid.InSyncList
	places []raid.DiskSet
	twins  string
	least  int // the oldest moment whose state enough disks have: that in which the last round was planned
}

// history moves the shards of volume 1 from disk 3 to disk 4, then from disk 1 to disk 5, takes moves back in between, and lets the volume grow.
func history(t *testing.T) (all []moment) {
	m, least := moving(t), 0
	note := func(what string) {
		v := m.vol()
		x := moment{what: what, state: m.s.Clone(), least: least}
		if n := len(all); n > 0 {
			x.roster, x.places, x.twins = all[n-1].roster, all[n-1].places, all[n-1].twins
		}
		if v.Data.Active {
			x.roster = &raid.InSyncList{Epoch: v.Data.Epoch, No: 1, In: v.Data.InSync(), Places: v.Data.Places()}
			x.places, x.twins = places(v), fmt.Sprint(v.Data.Dests)
		}
		all = append(all, x)
	}
	note("planned")
	round := func(d raid.DiskID, exchange bool) {
		least = len(all) - 1
		m.makeRound(d)
		note("made")
		m.release()
		note("handed over for the twins")
		m.activate(m.vol().Data.InSync()...)
		note("with twins")
		m.mustDo(raid.VolumeCommand{Kind: raid.CmdCopied, Copied: m.vol().Data.DestRegions()})
		note("full")
		if !exchange {
			m.must(1, &MoveDrop{Vol: 1, Gen: m.vol().MigrationGen()})
			note("dropped")
		}
		m.release()
		note("handed over for the exchange")
		m.activate(m.vol().Data.InSync()...)
		note("exchanged")
	}
	round(4, true)
	m.must(1, &Move{Vol: 1, Shards: []ShardMove{{0, 1, 5}, {1, 1, 5}}})
	note("the next one planned")
	round(5, false)
	m.must(1, &Grow{Vol: 1, SizeBytes: 4 << 30})
	for _, d := range m.vol().Growth.Disks {
		m.grown(d)
	}
	m.must(1, &Move{Vol: 1, Shards: []ShardMove{{0, 1, 5}}})
	note("planned once more, while it grows")
	round(5, true)
	return all
}

// TestAFoundingKnowsWhereShardsHaveMoved: whatever the state's age, as long as it knows the last round that has begun, as the disks' rosters say. An older one
// is not taken for the truth.
func TestAFoundingKnowsWhereShardsHaveMoved(t *testing.T) {
	all, old := history(t), 0
	for j, now := range all {
		for i, was := range all[:j+1] {
			f := &Recovery{Cluster: UUID{2}, Nodes: []RecoveryNode{{Name: "n1", Info: NodeInfo{Addr: "a:1"}}}}
			for d := range was.state.Disks {
				f.Disks = append(f.Disks, FoundDisk{UUID: was.state.Disks[d].UUID,
					Volumes: []FoundVolume{{ID: 1, Shards: 1, InSyncList: now.roster}}})
			}
			name := fmt.Sprintf("state %d (%s), disks %d (%s)", i, was.what, j, now.what)
			fate := was.state.Fates(f)[0]
			if i < now.least {
				if fate.Loss != LossNone {
					old++
				}
				continue
			}
			if w := *was.state.Volume(1); now.roster.Epoch > w.Data.LastActive { // a majority of logs comes from a backup
				w.adoptPlaces(now.roster.Places)
				n := min(len(w.Data.Extents), len(now.places)) // a growth is another matter
				if fmt.Sprint(places(&w)[:n]) != fmt.Sprint(now.places[:n]) || w.Data.Elsewhere(now.roster.Places) {
					t.Errorf("%s: an unsure volume is on %v, not %v", name, places(&w), now.places)
				}
			}
			s, err := was.state.Recover(f)
			if err != nil || fate.Loss != LossNone {
				t.Errorf("%s: loss %q, %v", name, fate.Loss, err)
				continue
			}
			v := s.Volume(1)
			if got := places(v)[:len(now.places)]; fmt.Sprint(got) != fmt.Sprint(now.places) || v.Data.Swapped {
				t.Errorf("%s: on %v, not %v", name, got, now.places)
			}
			if got := fmt.Sprint(v.Data.Dests); got != now.twins &&
				was.roster != nil && now.roster.Epoch > was.roster.Epoch {
				t.Errorf("%s: twins %v, not %v", name, got, now.twins)
			}
			if err := soundPlaces(was.state, v); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	if old < 20 {
		t.Errorf("%d states that are too old were noticed", old)
	}
}

// TestMissingDisksMayHaveGoneOnWithTheTwins: disk 2 and a mirror's twin on disk 4 may have, while disk 1 is all that is there.
func TestMissingDisksMayHaveGoneOnWithTheTwins(t *testing.T) {
	m := newClusterAt(t, levelMoves, 5, 1)
	m.must(1, &Create{Slot: 1, Name: "v", SizeBytes: 1 << 30, Layout: raid.Layout{K: 2, M: 2, UnitBytes: 4096}, Disks: raid.NewDiskSet(1, 2, 3, 4)})
	m.must(1, &Takeover{Vol: 1, Next: 1, Node: 1, Term: 1})
	m.activate(1, 2, 3, 4)
	m.must(1, &Move{Vol: 1, Shards: []ShardMove{{0, 1, 5}}})
	m.makeRound(5)
	m.release()
	m.activate(1, 2, 3, 4, 5)
	v := m.vol().Data
	f := &Recovery{}
	for _, d := range []raid.DiskID{1, 2, 3} { // disks 4 and 5 have two of the four shards once the twin is in place
		f.Disks = append(f.Disks, FoundDisk{UUID: m.s.Disk(d).UUID, Volumes: []FoundVolume{{ID: 1, Shards: 1,
			InSyncList: &raid.InSyncList{Epoch: v.Epoch, No: 1, In: v.InSync(), Places: v.Places()}}}})
	}
	if fate := m.s.Fates(f)[0]; fate.Loss != LossNewer || !slices.Equal(fate.Missing, raid.DiskSet{4, 5}) {
		t.Errorf("loss %q, missing %v", fate.Loss, fate.Missing)
	}
}
