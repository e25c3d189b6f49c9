package store

import (
	"slices"
	"testing"

	"clade/raid"
	"clade/store/device"
)

func TestWhichRecordsAreParkedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		touched raid.Seq
		want    []parking
	}{
		"all beyond the limit":  {0, []parking{released, released, parked, parked, parked, parked}},
		"a job has written one": {4, []parking{released, released, released, released, parked, parked}},
	} {
		v, budget := newVolume(1), replayBudget{}
		for seq := raid.Seq(1); seq <= 6; seq++ {
			v.log = append(v.log, &record{Record: &raid.Record{Seq: seq, Blocks: make([]raid.Block, 1)},
				touched: seq == c.touched})
		}
		v.durable, v.logged = 6, 6
		v.log[4].parking, v.log[5].parking = releasing, parked
		budget.releasing = v.log[4:5]
		credit := v.creditPoint()
		v.parkExcess(2 * raid.BlockBytes)
		budget.releaseEnded()
		var got []parking
		for _, r := range v.log {
			got = append(got, r.parking)
		}
		if !slices.Equal(got, c.want) || v.creditPoint() != credit {
			t.Errorf("%s: %v; credit up to %d, before %d", name, got, v.creditPoint(), credit)
		}
	}
}

// The stream began when batches 1 to 8 were parked, with 8 blocks each. Batch 12 is not committed.
func TestReleasingAnInheritedBacklogEarnsCreditSlowly(t *testing.T) {
	for name, c := range map[string]struct {
		gentle, crowded bool
		released        int
		want            raid.Seq
	}{
		"one record is too little": {false, false, 1, 8},
		"two earn credit for one":  {false, false, 4, 10},
		"an excess earns more":     {true, false, 3, 10},
		"unless the journal fills": {true, true, 3, 9},
		"only for committed ones":  {true, false, 7, 11},
	} {
		v := newVolume(1)
		for range 12 {
			parkRecord(v, 1)
		}
		v.logged = 8
		v.inheritBacklog()
		v.logged, v.durable, v.quota.backlog.gentle = 11, 11, c.gentle
		cleared := 0
		for i, r := range v.log[:11] {
			r.parking = released
			if v.earnCredit(r, c.crowded) {
				cleared++
			}
			if i+1 == c.released && (v.creditPoint() != c.want || v.quota.backlog.credited != c.want || cleared > 0) {
				t.Errorf("%s: credit up to %d, want %d", name, v.creditPoint(), c.want)
			}
		}
		if cleared != 1 || v.nextToRelease() != nil {
			t.Errorf("%s: the backlog was cleared %d times, or batch 12 is released", name, cleared)
		}
	}
}

func TestALongWriteIsNotParkedAgain(t *testing.T) {
	v := newVolume(1)
	for range 3 {
		parkRecord(v, 1).parking = released
	}
	v.log[1].long = []longRun{{n: 8}}
	if v.parkExcess(0); len(v.from(parked)) != 1 {
		t.Errorf("%d records are parked", len(v.from(parked)))
	}
}

func TestAnOwnerRegainsItsQuotaWithTheEndOfAnInheritedBacklog(t *testing.T) {
	j := journalOf(1 << 20)
	v := j.vols.all[0]
	parkRecord(v, 1)
	v.inheritBacklog()
	if j.release(); len(j.offers()) != 1 {
		t.Error("it is told no quota")
	}
}

func blockRuns(count, length, distance int) (blocks []raid.Block) {
	for i := range count * length {
		blocks = append(blocks, raid.Block{Gen: 1, No: uint32(i/length*distance + i%length)})
	}
	return blocks
}

func TestWhatAHardDiskNeedsToWriteBlocks(t *testing.T) {
	const region = raid.BlocksPerRegion
	v := newVolume(1)
	v.shards = []shard{{ShardRef: raid.ShardRef{Gen: 1, Regions: 1024}}}
	for name, c := range map[string]struct {
		blocks   []raid.Block
		seeks    int64 // for the blocks and their checksums, rounded down
		isStream bool
	}{
		"one run":                  {blockRuns(1, 100, 0), 3, false},
		"two runs in a region":     {blockRuns(2, 1, 9), 4, false},
		"many runs in a region":    {blockRuns(19, 1, 9), 5, false},
		"two adjacent regions":     {blockRuns(1, 2*region, 0), 6, true},
		"short of a batch's start": {blockRuns(1, 3*region, 0)[region:], 6, false},
		"two distant regions":      {blockRuns(2, region, 512*region), 6, true},
		"sparse regions":           {blockRuns(8, 64, region), 12, false},
		"an overwritten region":    {blockRuns(3, region, 0), 4, false},
	} {
		var f footprint
		ns := f.add(v, c.blocks) - device.TransferNs(int64(len(c.blocks))*raid.BlockBytes)
		if ns/device.SeekNs != c.seeks || f.isStream() != c.isStream {
			t.Errorf("%s: %d seeks; a stream: %t", name, ns/device.SeekNs, f.isStream())
		}
	}
}

func TestWhichRecordsFitTheReplayBudget(t *testing.T) {
	for name, c := range map[string]struct {
		usedNs int64
		blocks []raid.Block
		want   bool
	}{
		"a run":              {1, blockRuns(1, 8, 0), true},
		"scattered blocks":   {1, blockRuns(8, 1, 9), false},
		"as the only record": {0, blockRuns(8, 1, 9), true},
	} {
		b := replayBudget{limitNs: 10 * device.SeekNs, total: footprint{ns: c.usedNs}}
		if got := b.covers(&record{Record: &raid.Record{Blocks: c.blocks}}); got != c.want {
			t.Errorf("%s fits: %t", name, got)
		}
	}
}
