package store

import (
	"slices"
	"testing"

	"clade/raid"
)

// An empty piece would make the journal entry and every later checkpoint undecodable.
func TestAScatteredShardSkipsARunThatIsUsedUp(t *testing.T) {
	free := freeChunks{runs: []run{{0, 1}, {2, 2}, {5, 1}}}
	shards := []shard{{ShardRef: twoRegions[0]}, {ShardRef: twoRegions[0]}}
	if !free.takeContiguous(&shards[0]) || !free.takeScattered(&shards[1]) {
		t.Fatal("two shards of 2 MiB do not fit into 4 MiB")
	}
	var w buf
	w.shards(shards)
	r := view{b: w.b}
	if got := r.shards(); r.bad || !slices.Equal(got[1].runs(nil), []run{{0, 1}, {5, 1}}) {
		t.Errorf("%+v is decoded as %+v", shards, got)
	}
}

func TestWhatANewShardNeedsOfTheCheckpointArea(t *testing.T) {
	for name, c := range map[string]struct {
		vol  raid.VolumeID
		job  *freshJob
		want bool
	}{
		"of a known volume":      {7, nil, true},
		"of a new volume":        {9, nil, false},
		"during a Wipe":          {7, &freshJob{vol: 8, wipe: true}, true},
		"while a volume is made": {7, &freshJob{vol: 9}, false},
	} {
		s := space{super: plannedSuper(t, 64<<20), vols: &volumes{}, long: &longWriter{}}
		s.vols.add(7)
		s.super.imageBytes = s.stateBytes(0, 1)
		if c.job != nil {
			s.jobs = []*freshJob{c.job}
		}
		if _, err := s.allot(c.vol, twoRegions); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
}
