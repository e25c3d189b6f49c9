package disktest

import (
	"slices"
	"testing"
	"time"

	"clade/raid"
	"clade/store"
)

func extents(first uint32, sizes ...uint32) (shards []raid.ShardRef) {
	for i, regions := range sizes {
		shards = append(shards, raid.ShardRef{Extent: first + uint32(i), Gen: 1, Regions: regions})
	}
	return shards
}

// The free space is in three pieces, of 1, 3 and 2 MiB.
func TestWhichShardsFitIntoFragmentedSpace(t *testing.T) {
	for name, c := range map[string]struct {
		format uint32
		sizes  []uint32
		fits   bool
	}{
		"each piece, in another order":  {store.FormatFirst, []uint32{3, 2, 1}, true},
		"two pieces, in the old format": {store.FormatFirst, []uint32{4}, false},
		"all pieces":                    {store.FormatBlank, []uint32{6}, true},
		"what another shard has left":   {store.FormatBlank, []uint32{1, 5}, true},
		"more than there is":            {store.FormatBlank, []uint32{3, 4}, false},
	} {
		t.Run(name, func(t *testing.T) {
			dev := New(24<<20, 1)
			r := rigWith(t, dev, store.Config{Format: c.format})
			first := extents(1, 1, 1, 3, 1)
			r.want(shardsOf(first...), raid.RepShards)
			r.want(shardsOf(first[1], first[3]), raid.RepShards)
			added := extents(5, c.sizes...)
			if out := r.all(&raid.ReqMake{Shards: added}); (countOf(out, raid.RepShards) == 1) != c.fits {
				t.Fatalf("%+v", out)
			}
			r.rest()
			report, err := store.Check(dev, nil)
			if err != nil || len(report.Damage) > 0 || (report.Regions == 12) != c.fits {
				t.Errorf("%+v, %v", report, err)
			}
		})
	}
}

// slowRig returns a disk of the first format with two volumes, which makes their pages in pieces.
func slowRig(t *testing.T) *rig {
	r := rigWith(t, memory(), store.Config{})
	r.create(2)
	r.config.AtOnce = 2
	r.reopen()
	return r
}

func TestWhatEndsAWipeThatIsInProgress(t *testing.T) {
	second := raid.Envelope{Vol: 2, Stream: 9}
	for name, c := range map[string]struct {
		meanwhile raid.DiskRequest
		completes bool
	}{
		"another volume's stream":   {&raid.ReqStart{Envelope: second}, true},
		"another volume's deletion": {&raid.ReqDelete{Envelope: second}, true},
		"a growth":                  {&raid.ReqMake{Shards: extents(1, 3)}, true},
		"a new stream":              {&raid.ReqStart{Envelope: raid.Envelope{Stream: 9}}, false},
		"a new epoch":               {&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2}}, false},
		"the volume's deletion":     {&raid.ReqDelete{}, false},
	} {
		for _, markIsDurable := range []bool{false, true} {
			r := slowRig(t)
			r.post(&raid.ReqWipe{})
			if markIsDurable {
				r.sync()
			}
			q := c.meanwhile
			if out := append(r.all(q), r.pass(time.Second)...); (countOf(out, raid.RepWiped) == 1) != c.completes {
				t.Errorf("%s, after the mark: %t; %+v", name, markIsDurable, out)
			}
		}
	}
}

func TestAWipeInProgressSaysSoAndAppliesNothing(t *testing.T) {
	r := slowRig(t)
	r.committed(1, 5, 1)
	r.all(&raid.ReqWipe{})
	survey, err := store.ReadSurvey(r.dev)
	if err != nil || !survey.Volumes[0].Damaged || survey.Volumes[1].Damaged {
		t.Errorf("%+v, %v", survey, err)
	}
	if done, err := r.disk.Convert(store.FormatLong); done || err != nil {
		t.Errorf("the disk is converted meanwhile: %v", err)
	}
	r.pass(time.Second)
	r.expect(1, 9, 5, 0)
}

func TestWhatABusyBackgroundDoesFirst(t *testing.T) {
	for name, c := range map[string]struct {
		request raid.DiskRequest
		job     bool
	}{
		"new shards go before write-back": {shardsOf(extents(1, 9)...), false},
		"a scan continues beside it":      {&raid.ReqRegions{Gen: 1}, true},
	} {
		r := slowRig(t)
		r.committed(1, 5, 1)
		r.nextJob()
		r.all(c.request)
		r.nextJob()
		if more, job, err := r.disk.BeginBackground(r.now + 1e9); !more || (job != nil) != c.job || err != nil {
			t.Errorf("%s: more: %t, a job: %t, %v", name, more, job != nil, err)
		}
	}
}

func TestShardsThatAreBeingMadeAreAllocatedOnce(t *testing.T) {
	r := slowRig(t)
	large := extents(1, 5)
	out := slices.Concat(r.all(&raid.ReqMake{Shards: large}), r.all(&raid.ReqMake{Shards: large}),
		r.all(shardsOf(large...)))
	if len(out) > 0 {
		t.Fatalf("before the pages exist: %+v", out)
	}
	r.want(&raid.ReqMake{Envelope: raid.Envelope{Vol: 2}, Shards: extents(1, 1)}, raid.RepShards)
	r.want(&raid.ReqStart{Envelope: raid.Envelope{Stream: 9}}, raid.RepStarted)
	if free := r.disk.Pieces(); len(free) != 1 || free[0] != r.disk.Status().Regions-14 {
		t.Errorf("%v MiB are free", free)
	}
	if out = r.pass(time.Second); countOf(out, raid.RepShards) != 3 {
		t.Errorf("%+v", out)
	}
	r.rest()
	if report, err := store.Check(r.dev, nil); err != nil || len(report.Damage) > 0 || report.Regions != 14 {
		t.Errorf("%+v, %v", report, err)
	}
}

// B: C27. A disk that comes back blank must not return zeros for the volume's data.
func TestOnlyAWipeReplacesLostShards(t *testing.T) {
	for _, format := range []uint32{store.FormatFirst, store.FormatBlank} {
		r := rigWith(t, memory(), store.Config{Format: format})
		r.all(&raid.ReqDelete{})
		r.want(&raid.ReqShards{Shards: rigShards, Since: 1}, raid.RepShards)
		if report, started := r.takeover(1, 0, nil, 0); !report.Damaged || !started.Damaged {
			t.Fatalf("format %d: the volume is not damaged", format)
		}
		r.refused(&raid.ReqWipe{Shards: extents(0, 99)}, "no space")
		r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
		r.expect(1, 0, 5, 0)
		if report, _ := r.takeover(1, 0, nil, 0); !report.Damaged {
			t.Errorf("format %d: a takeover counts the empty disk as a copy", format)
		}
	}
}

func TestAFenceTellsOfAMissingShardWithoutDamagingTheDisk(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	for _, shards := range [][]raid.ShardRef{extents(0, 4, 1), rigShards} {
		report := r.want(&raid.ReqFence{Shards: shards}, raid.RepReport).Report
		if report.Damaged != (len(shards) > 1) {
			t.Errorf("%d shards: %+v", len(shards), report)
		}
	}
}

func TestAFullJournalStillTakesWhatFreesIt(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	var refusal *raid.ReqPrepare
	for refusal == nil {
		q := &raid.ReqPrepare{Rec: blankRecord(r, 0, 128)}
		if countOf(r.all(q), raid.RepNack) > 0 {
			refusal = q
		}
	}
	before := r.disk.Status().Checkpoints
	r.refused(refusal, "journal is full")
	r.refused(fillOf(1, 0, 0, 1, 0, 128), "journal is full")
	if made := r.disk.Status().Checkpoints - before; made > 0 {
		t.Errorf("repeated requests cause %d checkpoints", made)
	}
	r.want(readOf(1, 0), raid.RepRead)
	r.want(refillOf(1, 0, 2), raid.RepFilled)
	r.disk.Hurry(true)
	if r.post(refusal); r.disk.RequestsLeft() != 1 {
		t.Error("a holder that must not block tries to free the journal")
	}
	r.disk.Hurry(false)
	r.all(&raid.ReqVerify{})
	r.commit(1, refusal.Rec.Prev)
	r.want(refusal, raid.RepAck)
}
