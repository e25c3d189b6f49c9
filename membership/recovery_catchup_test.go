package membership

import (
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// moment is what a failure at some time would leave: the cluster metadata, and volume 1's newest
// on-disk in-sync list.
type moment struct {
	what   string
	state  *State
	roster *raid.InSyncList
	places []raid.DiskSet
	dests  string
	least  int // the oldest moment that backups can date from: when the last migration was planned
}

// history records each step while volume 1 migrates from disk 3 to disk 4, and then from disk 1 to
// disk 5. In between, a migration is cancelled and the volume grows.
func history(t *testing.T) (all []moment) {
	m, least := moving(t), 0
	note := func(what string) {
		v := m.vol()
		x := moment{what: what, state: m.s.Clone(), least: least}
		if n := len(all); n > 0 {
			x.roster, x.places, x.dests = all[n-1].roster, all[n-1].places, all[n-1].dests
		}
		if v.Data.Active {
			x.roster = &raid.InSyncList{Epoch: v.Data.Epoch, No: 1, In: v.Data.InSync(), Places: v.Data.Places()}
			x.places, x.dests = places(v), fmt.Sprint(v.Data.Dests)
		}
		all = append(all, x)
	}
	note("planned")
	round := func(d raid.DiskID, cutover bool) {
		least = len(all) - 1
		m.makeRound(d)
		note("allocated")
		m.release()
		note("handed off for copying")
		m.activate(m.vol().Data.InSync()...)
		note("copying")
		m.mustDo(raid.VolumeCommand{Kind: raid.CmdCopied, Copied: m.vol().Data.DestRegions()})
		note("copied")
		if !cutover {
			m.must(1, &MoveDrop{Vol: 1, Gen: m.vol().MigrationGen()})
			note("dropped")
		}
		m.release()
		note("handed off for the cutover")
		m.activate(m.vol().Data.InSync()...)
		note("cut over")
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

// A recovery finds the shards with the help of the in-sync lists, provided that its metadata
// includes the last migration that has started. Older metadata must be reported as a loss.
func TestARecoveryFindsMigratedShards(t *testing.T) {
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
			if w := *was.state.Volume(1); now.roster.Epoch > w.Data.LastActive { // as if most logs were restored
				w.adoptPlaces(now.roster.Places)
				n := min(len(w.Data.Extents), len(now.places)) // ignore extents that a growth has added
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
			if got := fmt.Sprint(v.Data.Dests); got != now.dests &&
				was.roster != nil && now.roster.Epoch > was.roster.Epoch {
				t.Errorf("%s: dests %v, not %v", name, got, now.dests)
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

// The missing disks may have served newer writes after a cutover, so the recovery reports a loss.
func TestMissingDisksMayHaveServedAfterACutover(t *testing.T) {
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
	for _, d := range []raid.DiskID{1, 2, 3} { // after a cutover, disks 4 and 5 hold two of the four shards
		f.Disks = append(f.Disks, FoundDisk{UUID: m.s.Disk(d).UUID, Volumes: []FoundVolume{{ID: 1, Shards: 1,
			InSyncList: &raid.InSyncList{Epoch: v.Epoch, No: 1, In: v.InSync(), Places: v.Places()}}}})
	}
	if fate := m.s.Fates(f)[0]; fate.Loss != LossNewer || !slices.Equal(fate.Missing, raid.DiskSet{4, 5}) {
		t.Errorf("loss %q, missing %v", fate.Loss, fate.Missing)
	}
}
