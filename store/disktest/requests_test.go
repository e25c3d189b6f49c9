package disktest

import (
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
)

// requestRig returns a disk on which volume 1 has three shards. Batch 1 is in place in region 1,
// and batch 2 is in the journal for region 0.
func requestRig(t *testing.T) *rig {
	r := rigWith(t, memory(), store.Config{Format: store.FormatBlank})
	r.want(shardsOf(otherExtent, otherGeneration), raid.RepShards)
	r.committed(1, 300, 1)
	r.rest()
	r.write(1, 2, 5, 1, 1)
	return r
}

func TestInvalidRequestsAreRefusedAndChangeNothing(t *testing.T) {
	r := requestRig(t)
	prepare := func(count uint32, change func(rec *raid.Record)) raid.DiskRequest {
		r.prev[1] = 2
		q := r.prepare(1, 0, count)
		change(q.Rec)
		return q
	}
	fill := func(change func(b *raid.Block)) raid.DiskRequest {
		q := fillOf(1, 2, 2, 0, 0, 2)
		change(&q.Blocks[1])
		return q
	}
	before := r.disk.Inspect(nil)
	for name, c := range map[string]struct {
		request raid.DiskRequest
		says    string
	}{
		"a record of another epoch":  {prepare(1, func(rec *raid.Record) { rec.Epoch++ }), "another epoch"},
		"a record without a seq":     {prepare(1, func(rec *raid.Record) { rec.Seq = 0 }), "another epoch"},
		"an empty record":            {prepare(0, func(*raid.Record) {}), "without blocks"},
		"too long a record":          {prepare(whole+1, func(*raid.Record) {}), "too many"},
		"a record beyond the shard":  {prepare(1, func(rec *raid.Record) { rec.Blocks[0].No = 4 * whole }), "not fit"},
		"a record for no shard":      {prepare(1, func(rec *raid.Record) { rec.Blocks[0].Gen = 9 }), "not fit"},
		"a fill with a short block":  {fill(func(b *raid.Block) { b.Data = b.Data[:512] }), "not fit"},
		"a fill of two regions":      {fill(func(b *raid.Block) { b.No = 600 }), "more than one region"},
		"a fill of two extents":      {fill(func(b *raid.Block) { b.Extent = 1 }), "more than one region"},
		"a fill of two generations":  {fill(func(b *raid.Block) { b.Gen = 2 }), "more than one region"},
		"a fill older than a record": {fillOf(1, 1, 1, 0, 9, 1), "has record 2"},
		"a fill older than its data": {fillOf(1, 0, 0, 1, 9, 1), "has changed at 1"},
		"a read of no shard":         {&raid.ReqRead{Gen: 9, Count: 1}, "read of"},
		"a read after a gap":         {&raid.ReqRead{Gen: 1, Count: 1, S: 3, Touch: 3}, "read of"},
		"a read of nothing":          {&raid.ReqRead{Gen: 1, First: 5}, "read of"},
		"a read beyond the shard":    {&raid.ReqRead{Gen: 1, First: 4 * whole, Count: 1}, "read of"},
		"a read of two regions":      {&raid.ReqRead{Gen: 1, First: whole - 1, Count: 2}, "read of"},
		"the regions of no shard":    {&raid.ReqRegions{Gen: 9}, "no such shard"},
		"the regions after a gap":    {&raid.ReqRegions{Gen: 1, S: 3, Touch: 3}, "behind"},
		"the resync of no shard":     {&raid.ReqHeld{Gen: 9}, "no such shard"},
		"an empty shard":             {&raid.ReqMake{Shards: []raid.ShardRef{{Extent: 2}}}, "shard of nothing"},
		"too large a shard":          {shardsOf(raid.ShardRef{Extent: 2, Regions: 99}), "no space"},
		"too large a forced shard": {&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2}, Forced: true,
			Shards: []raid.ShardRef{{Extent: 2, Regions: 99}}}, "no space"},
		"too long a history": {&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2},
			Hist: make([]raid.HistRange, 400_000)}, "too large for the journal"},
	} {
		r.refused(c.request, c.says)
		if after := r.disk.Inspect(nil); !slices.Equal(after, before) {
			t.Fatalf("%s: the volume has changed to %+v", name, after)
		}
	}
	r.expect(1, 2, 5, 2)
	r.expect(1, 2, 300, 1)
}

func TestANewerRecordHoldsUpOnlyFillsOfItsRegion(t *testing.T) {
	r := requestRig(t)
	r.want(fillOf(1, 1, 1, 2, 5, 1), raid.RepFilled)
	r.want(fillIn(otherExtent, fillOf(1, 1, 1, 0, 5, 1)), raid.RepFilled)
	r.want(fillIn(otherGeneration, fillOf(1, 1, 1, 0, 5, 1)), raid.RepFilled)
	r.expect(1, 2, 5, 2)
	r.expect(1, 2, 2*whole+5, 1)
}

func TestRecordsThatDoNotContinueTheChain(t *testing.T) {
	r := requestRig(t)
	for name, c := range map[string]struct {
		seq, prev raid.Seq
		bid       uint64
		want      raid.ReplyKind
	}{
		"repeated while it is in the journal": {2, 1, 1002, raid.RepAck},
		"repeated when it is in place":        {1, 0, 1001, raid.RepAck},
		"another batch with the same seq":     {2, 1, 7, raid.RepNack},
		"its own predecessor":                 {2, 2, 7, raid.RepNack},
		"after a lost record":                 {4, 3, 1004, raid.RepNack},
	} {
		rec := r.record(1, c.seq, 9, 1)
		rec.Prev, rec.BID = c.prev, c.bid
		out := r.all(&raid.ReqPrepare{Rec: rec})
		if len(out) != 1 || out[0].Kind != c.want || max(out[0].Seq, out[0].EndSeq) != 2 {
			t.Errorf("%s: %+v", name, out)
		}
		r.expect(1, 9, 9, 0)
	}
	if out := r.all(&raid.ReqCommit{Commit: 3, Touch: 3}); len(out) > 0 {
		t.Errorf("the disk commits a batch that it has missed: %+v", out)
	}
}

func TestOnlyTheCurrentStreamIsServed(t *testing.T) {
	r := requestRig(t)
	silent := func(what string, q raid.DiskRequest) {
		t.Helper()
		if out := r.all(q); len(out) > 0 {
			t.Errorf("%s is answered with %+v", what, out)
		}
	}
	silent("an unknown volume", &raid.ReqVerify{Envelope: raid.Envelope{Vol: 9}})
	silent("a later epoch", &raid.ReqVerify{Envelope: raid.Envelope{Epoch: 2}})
	silent("a later stream", &raid.ReqVerify{Envelope: raid.Envelope{Stream: 2}})
	silent("a repeated Start", &raid.ReqStart{})

	r.post(r.prepare(1, 9, 1))
	r.post(&raid.ReqStart{Envelope: raid.Envelope{Stream: 2}})
	out := r.all(&raid.ReqStart{Envelope: raid.Envelope{Stream: 3}})
	if len(out) != 1 || out[0].Kind != raid.RepStarted || out[0].Stream != 3 {
		t.Errorf("two Starts are answered with %+v", out)
	}
	r.strm[1] = 3
	r.want(&raid.ReqFence{}, raid.RepReport)
	r.want(&raid.ReqVerify{}, raid.RepVerified) // a repeated Fence does not end the stream

	r.post(r.prepare(1, 9, 1))
	if out := r.all(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 2}}); countOf(out, raid.RepAck) > 0 {
		t.Errorf("a fenced owner gets %+v", out)
	}
	silent("an epoch that has not started", &raid.ReqVerify{Envelope: raid.Envelope{Epoch: 2}})
	if rep := r.want(&raid.ReqVerify{}, raid.RepNack); rep.Nack != raid.NackFence || rep.Fence != 2 {
		t.Errorf("a fenced owner gets %+v", rep)
	}
}

func TestWhichStartsFindADiskDamaged(t *testing.T) {
	next, stream := raid.Envelope{Epoch: 2}, raid.Envelope{Stream: 2}
	fence := func(r *rig) { r.all(&raid.ReqFence{Envelope: next, Since: 2}) }
	missing := []raid.ShardRef{{Extent: 2, Gen: 1, Regions: 1}}
	for name, c := range map[string]struct {
		before  func(r *rig)
		start   raid.ReqStart
		damaged bool
	}{
		"a new stream":                  {nil, raid.ReqStart{Envelope: stream, Acked: 2}, false},
		"a new epoch":                   {nil, raid.ReqStart{Envelope: next, Hist: endedAt(2), Since: 1}, false},
		"a lost record":                 {nil, raid.ReqStart{Envelope: stream, Acked: 3}, true},
		"a lost Start":                  {nil, raid.ReqStart{Envelope: next, Hist: endedAt(2), Acked: 1}, true},
		"a lost fence":                  {nil, raid.ReqStart{Envelope: next, Hist: endedAt(2), Since: 2}, true},
		"a loss that a Fence has found": {fence, raid.ReqStart{Envelope: next, Hist: endedAt(2)}, true},
		"a lost shard":                  {nil, raid.ReqStart{Envelope: next, Hist: endedAt(2), Shards: missing}, true},
		"a record of an unknown epoch":  {nil, raid.ReqStart{Envelope: next}, true},
		"a commit in a void epoch":      {nil, raid.ReqStart{Envelope: next, Hist: endedAt(0)}, true},
		"forced":                        {fence, raid.ReqStart{Envelope: next, Hist: endedAt(2), Forced: true}, false},
		"a void epoch without commits": {func(r *rig) { r.all(&raid.ReqDelete{}); r.epoch[1] = 0; r.create(1) },
			raid.ReqStart{Envelope: next, Hist: endedAt(0)}, false},
		"a record from before the history": {func(r *rig) { r.takeover(1, 1, endedAt(2), 2) },
			raid.ReqStart{Envelope: raid.Envelope{Epoch: 3}, Hist: []raid.HistRange{epochs(2, 2, 2)}}, false},
		"forced, with a lost shard": {nil,
			raid.ReqStart{Envelope: next, Hist: endedAt(2), Forced: true, Shards: missing}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := requestRig(t)
			if c.before != nil {
				c.before(r)
			}
			started := r.want(&c.start, raid.RepStarted)
			r.open()
			if view := r.disk.Inspect(nil)[0]; started.Damaged != c.damaged || view.Damaged != c.damaged {
				t.Errorf("damaged: %t, and after a restart %t", started.Damaged, view.Damaged)
			}
			if made := r.disk.Status().RegionsUsed > 6; made != (c.start.Forced && c.start.Shards != nil) {
				t.Errorf("the disk has made the shard: %t", made)
			}
		})
	}
}

// Blocks in place may be zeros that were never written.
func TestEvenAForcedStartDistrustsAnInterruptedWipe(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.config.AtOnce = 1
	r.reopen()
	r.committed(1, 5, 1)
	r.all(&raid.ReqWipe{Shards: rigShards})
	r.background()
	r.all(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 2}})
	for _, epoch := range []raid.Epoch{2, 3} {
		start := &raid.ReqStart{Envelope: raid.Envelope{Epoch: epoch}, Forced: true,
			Hist: []raid.HistRange{{From: 1, To: epoch - 1, End: 1}}}
		if !r.want(start, raid.RepStarted).Damaged {
			t.Errorf("epoch %d trusts the disk", epoch)
		}
		r.open()
	}
}

func TestWhichShardsARequestLeaves(t *testing.T) {
	older, later := raid.Envelope{Epoch: 1}, raid.Envelope{Epoch: 3}
	one := []raid.ShardRef{{Extent: 2, Gen: 3, Regions: 2}}
	for name, c := range map[string]struct {
		request raid.DiskRequest
		wantMiB uint64
		want    raid.ReplyKind
	}{
		"unnamed shards go":        {shardsOf(), 4, raid.RepShards},
		"a later generation stays": {&raid.ReqShards{Shards: rigShards, Gen: 1}, 5, raid.RepShards},
		"it stays beside a new shard": {
			&raid.ReqShards{Shards: slices.Concat(rigShards, one), Gen: 1}, 7, raid.RepShards},
		"a new volume": {
			&raid.ReqMake{Envelope: raid.Envelope{Vol: 9}, Shards: one, New: true}, 8, raid.RepShards},
		"unlisted shards have to stay": {
			&raid.ReqShards{Shards: rigShards, Gen: 2, KeepUnlisted: true}, 6, raid.RepShards},
		"no shard is named":     {&raid.ReqShards{Gen: 2}, 0, raid.RepShards},
		"only a growth is left": {&raid.ReqShards{Gen: 1}, 1, raid.RepShards},
		"a state from before the fence": {
			&raid.ReqShards{Envelope: older, Shards: rigShards, Gen: 2}, 6, raid.RepShards},
		"a state from before the start":  {&raid.ReqShards{Gen: 2, Active: 1}, 6, raid.RepShards},
		"a state that knows the start":   {&raid.ReqShards{Gen: 2, Active: 2}, 0, raid.RepShards},
		"an old state makes nothing":     {&raid.ReqShards{Shards: one, Active: 1}, 6, raid.RepShards},
		"a lost shard is not made again": {&raid.ReqShards{Shards: one, Since: 1}, 6, raid.RepShards},
		"a growth":                       {&raid.ReqMake{Envelope: later, Shards: one}, 8, raid.RepShards},
		"a new disk drops leftovers":     {&raid.ReqMake{Envelope: later, Shards: one, New: true}, 2, raid.RepShards},
		"new, in a known epoch":          {&raid.ReqMake{Shards: one, New: true, Active: 2}, 8, raid.RepShards},
		"new, before the fence":          {&raid.ReqMake{Envelope: older, Shards: one, New: true}, 6, raid.RepNack},
		"new, before the start": {
			&raid.ReqMake{Envelope: later, Shards: one, New: true, Active: 1}, 6, raid.RepNack},
		"another volume without shards": {
			&raid.ReqShards{Envelope: raid.Envelope{Vol: 9}, Active: 1}, 6, raid.RepShards},
	} {
		t.Run(name, func(t *testing.T) {
			r := requestRig(t)
			r.takeover(1, 1, endedAt(2), 2)
			r.want(c.request, c.want)
			r.rest()
			if used := r.disk.Status().RegionsUsed; used != c.wantMiB || (used == 0) != (r.disk.Volumes() == nil) {
				t.Errorf("%d MiB of volumes %v are left, want %d", used, r.disk.Volumes(), c.wantMiB)
			}
		})
	}
}

func TestOnlyADiskThatIsNewToAVolumeIsFencedByItsShards(t *testing.T) {
	r := requestRig(t)
	for _, isNew := range []bool{false, true} {
		r.want(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 3}, Shards: rigShards, New: isNew}, raid.RepShards)
		if fence := r.disk.Inspect(nil)[0].Fence; (fence == 3) != isNew {
			t.Errorf("new: %t; the fence is %d", isNew, fence)
		}
	}
	r.want(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 4}, Shards: []raid.ShardRef{otherExtent}, New: true},
		raid.RepShards)
	if used := r.disk.Status().RegionsUsed; used != 5 {
		t.Errorf("%d MiB are left of shards that no epoch has used", used)
	}
	r.all(&raid.ReqFence{Envelope: raid.Envelope{Epoch: 5}, Since: 5})
	r.want(&raid.ReqMake{Envelope: raid.Envelope{Epoch: 6}, Shards: rigShards, New: true}, raid.RepShards)
	if view := r.disk.Inspect(nil)[0]; view.Damaged {
		t.Errorf("the damage outlasts the leftovers: %+v", view)
	}
}

func TestASenderGetsItsRequestBackOnce(t *testing.T) {
	r, returned := requestRig(t), 0
	done := func() { returned++ }
	prepare, fill := r.prepare(1, 9, 1), refillOf(1, 3, 2)
	prepare.Done, fill.Done = done, done
	for i, q := range []raid.DiskRequest{prepare, &raid.ReqCommit{Done: done}, fill,
		&raid.ReqRead{Gen: 1, Count: 1, Done: done}} {
		if r.all(q); returned != i+1 {
			t.Fatalf("%T: %d of %d requests were returned", q, returned, i+1)
		}
	}
}

func TestRegionsChangeOnlyWithTheirOwnRecords(t *testing.T) {
	r := requestRig(t)
	for name, c := range map[string]struct {
		request raid.ReqRegions
		want    []raid.Seq
	}{
		"after both batches": {raid.ReqRegions{Gen: 1, S: 2}, []raid.Seq{2, 1, 0, 0}},
		"between them":       {raid.ReqRegions{Gen: 1, S: 1}, []raid.Seq{0, 1, 0, 0}},
		"another extent":     {raid.ReqRegions{Extent: 1, Gen: 1, S: 2}, []raid.Seq{0}},
		"another generation": {raid.ReqRegions{Gen: 2, S: 2}, []raid.Seq{0}},
	} {
		if got := r.want(&c.request, raid.RepRegions).Regions; !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestALongScanOfRegionsEndsWithItsStreamOrShard(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile         raid.DiskRequest
		answers, refusals int
	}{
		"nothing happens":       {&raid.ReqVerify{}, 1, 0},
		"a new stream begins":   {&raid.ReqStart{Envelope: raid.Envelope{Stream: 2}}, 0, 0},
		"a new epoch begins":    {&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2}}, 0, 0},
		"the volume is deleted": {&raid.ReqDelete{}, 0, 0},
		"the shard is deleted":  {&raid.ReqShards{Shards: []raid.ShardRef{otherExtent}, Gen: 1}, 0, 1},
	} {
		t.Run(name, func(t *testing.T) {
			r := rigWith(t, memory(), store.Config{Format: store.FormatBlank, AtOnce: 1})
			out := slices.Concat(r.all(&raid.ReqRegions{Gen: 1}), r.all(c.meanwhile), r.pass(1e9))
			if countOf(out, raid.RepRegions) != c.answers || countOf(out, raid.RepNack) != c.refusals {
				t.Errorf("%+v", out)
			}
		})
	}
}

func TestADiskThatAwaitsItsWipeProtectsNothing(t *testing.T) {
	for _, awaitsWipe := range []bool{false, true} {
		r := requestRig(t)
		list := &raid.InSyncList{Epoch: 1, No: 2, In: raid.NewDiskSet(diskID + 1)}
		start := &raid.ReqStart{Envelope: raid.Envelope{Stream: 2}, InSyncList: list}
		if awaitsWipe {
			start.Acked = 9
		}
		r.commit(1, 2)
		r.want(start, raid.RepStarted)
		out := r.all(&raid.ReqShards{Gen: 2, Protection: raid.Protection{From: 1, Since: 1, Hist: endedAt(1)}})
		if deleted := r.disk.Volumes() == nil; deleted != awaitsWipe {
			t.Errorf("it awaits a wipe: %t; %+v", awaitsWipe, out)
		}
	}
}

func TestAcknowledgementsOfPeersAreLoggedOnlyWhenTheyChange(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	tell := func(disk raid.DiskID, seq raid.Seq) {
		r.post(&raid.ReqCommit{PeerAcks: []raid.PeerAck{{Disk: disk, Seq: seq}}})
	}
	tell(8, 1)
	tell(9, 1)
	r.sync()
	if tell(8, 1); r.disk.SyncWanted() {
		t.Error("a group is written for what the disk knows")
	}
	tell(9, 2)
	r.sync()
	want := []raid.PeerAck{{Disk: 8, Seq: 1}, {Disk: 9, Seq: 2}}
	for range 2 { // from the journal, then from a checkpoint
		r.open()
		if got := r.want(&raid.ReqFence{}, raid.RepReport).Report.PeerAcks; !slices.Equal(got, want) {
			t.Errorf("the disk reports %v", got)
		}
	}
}

func TestARepeatedRequestForShardsNeedsNoGroup(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	arrival := &raid.ReqMake{Envelope: raid.Envelope{Vol: 2, Epoch: 3}, Shards: rigShards, New: true}
	for _, q := range []raid.DiskRequest{shardsOf(otherExtent), arrival} {
		r.want(q, raid.RepShards)
		if out := r.post(q); countOf(out, raid.RepShards) != 1 {
			t.Errorf("%T: %+v", q, out)
		}
	}
}

// That format would need a long time to make its pages.
func TestAForcedStartMakesNoShardInTheFirstFormat(t *testing.T) {
	r := rigWith(t, memory(), store.Config{})
	r.want(&raid.ReqStart{Envelope: raid.Envelope{Epoch: 2}, Forced: true, Shards: extents(0, 4, 1)}, raid.RepStarted)
	if used := r.disk.Status().RegionsUsed; used != 4 {
		t.Errorf("%d MiB are allocated", used)
	}
}

func TestScansOfRegionsAreAnsweredInOrder(t *testing.T) {
	r := rigWith(t, memory(), store.Config{Format: store.FormatBlank, AtOnce: 2})
	r.all(shardsOf(otherExtent))
	out := slices.Concat(r.all(&raid.ReqRegions{Gen: 1}), r.all(&raid.ReqRegions{Extent: 1, Gen: 1}), r.pass(1e9))
	if len(out) != 2 || out[0].Extent != 0 {
		t.Errorf("%+v", out)
	}
}
