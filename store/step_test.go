package store

import (
	"slices"
	"testing"

	"clade/raid"
)

// B: C27. A new shard would read as zeros.
func TestOnlyAForcedStartCreatesAMissingShard(t *testing.T) {
	for _, forced := range []bool{false, true} {
		d := newSmallDisk(t, Config{Format: FormatBlank})
		shards := []raid.ShardRef{twoRegions[0], {Extent: 1, Gen: 1, Regions: 1}}
		out := d.do(&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2}, Shards: shards, Forced: forced})
		if created := d.volume().shard(1, 1) != nil; created != forced || out[0].Damaged == forced {
			t.Errorf("forced: %t, created: %t, damaged: %t", forced, created, out[0].Damaged)
		}
	}
}

func TestARepairIsReadableBeforeItIsInPlace(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.post(d.fill(1, 9))
	d.expect(0, 9)
}

// Unlike a record, the Fill is not retried later.
func TestAResyncFillsARegionWhoseChecksumsAreUnreadable(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.reopen()
	d.reopen()
	d.medium.unreadable = []int64{d.super.pageOffset(0, 0)}
	fill := d.fill(raid.BlocksPerRegion, 9)
	fill.Resync = true
	if out := d.do(fill); len(out) != 1 || out[0].Kind != raid.RepFilled {
		t.Errorf("the replies are %+v", out)
	}
	d.expect(0, 9)
}

func TestAWipeInStepsWaitsForWriteBackThatBeganAfterIt(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.cfg.AtOnce = 1
	d.post(&raid.ReqWipe{})
	job, err := d.applier.begin(1, false)
	if job == nil {
		t.Fatalf("no write-back begins: %v", err)
	}
	d.SyncAll()
	d.idle()
	d.EndSync(job, job.Run())
	if err := d.Failed(); err != nil {
		t.Fatal(err)
	}
	d.expect(0, 0)
}

func TestAReopenedDiskAcknowledgesNothingBeforeItsStart(t *testing.T) {
	d := newSmallDisk(t, Config{})
	d.write(0, 1)
	d.Disk = MustOpen(t, d.medium, Config{})
	d.Seal()
	if out := d.SyncAll(); len(out) > 0 {
		t.Errorf("it sends %+v", out)
	}
}

// The regions of a damaged disk may have changed in any way, so its resync must begin again.
func TestDamageDiscardsTheProgressOfAResync(t *testing.T) {
	second := raid.Envelope{Epoch: 2}
	hist := []raid.HistRange{{From: 1, To: 1, End: 1}}
	for name, c := range map[string]struct {
		request raid.DiskRequest
		durable bool // the journal records the request's verdict
		kept    bool
	}{
		"a new stream":                  {&raid.ReqStart{Envelope: raid.Envelope{Stream: 2}}, true, true},
		"a new stream finds lost data":  {&raid.ReqStart{Envelope: raid.Envelope{Stream: 2}, Since: 9}, false, false},
		"a new epoch":                   {&raid.ReqStart{Envelope: second, Hist: hist, End: 1}, true, true},
		"a new epoch finds lost data":   {&raid.ReqStart{Envelope: second, Hist: hist, End: 1, Since: 9}, true, false},
		"a takeover":                    {&raid.ReqFence{Envelope: second}, true, true},
		"a takeover finds a lost fence": {&raid.ReqFence{Envelope: second, Since: 9}, true, false},
	} {
		d := newSmallDisk(t, Config{})
		d.write(0, 1)
		d.do(&raid.ReqHeld{Stale: 1, Gen: 1})
		fill := d.fill(raid.BlocksPerRegion, 9)
		fill.Resync = true
		d.do(fill)
		d.checkpoint()
		d.do(c.request)
		if c.durable {
			d.Disk = MustOpen(t, d.medium, Config{})
		}
		v := d.volume()
		if got := v.held.regions(&v.shards[0], 1); slices.Equal(got, []raid.Seq{1, 0}) != c.kept {
			t.Errorf("%s: the regions are filled as of %v", name, got)
		}
	}
}
