package disktest

import (
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
)

func refillOf(vol raid.VolumeID, s raid.Seq, region uint32) *raid.ReqFill {
	q := fillOf(vol, s, s, region, 0, raid.BlocksPerRegion)
	q.Resync = true
	return q
}

// lastFill ends a resync.
func (r *rig) lastFill(vol raid.VolumeID, s raid.Seq) {
	r.t.Helper()
	out := r.all(&raid.ReqFill{Envelope: raid.Envelope{Vol: vol}, S: s, Last: true})
	for range 10 {
		if slices.ContainsFunc(out, func(rep raid.DiskReply) bool { return rep.Kind == raid.RepFilled }) {
			return
		}
		r.background()
		out = append(r.disk.Step(r.now, nil), r.sync()...)
	}
	r.t.Fatal("the last Fill is not answered")
}

// The end of a resync takes several syncs. The disk's other volumes wait for none of them: all are jobs, also where many pages are to be written.
func TestNobodyWaitsForTheEndOfAResync(t *testing.T) {
	const regions = 200
	dev := New(400<<20, 1)
	r := newRig(t, dev)
	shards := []raid.ShardRef{{Extent: 0, Gen: 1, Regions: regions}}
	r.want(&raid.ReqShards{Envelope: raid.Envelope{Vol: 1}, Shards: shards}, raid.RepShards)
	r.takeover(1, 0, nil, 0)
	for i := range uint32(regions) {
		r.want(refillOf(1, 5, i), raid.RepFilled)
	}
	r.post(&raid.ReqFill{S: 5, Last: true})
	waited := 0
	for range 100 {
		before := dev.Syncs() + dev.Through()
		_, job, err := r.disk.BeginBackground(r.now)
		if err != nil {
			t.Fatal(err)
		}
		out := r.disk.Step(r.now, nil)
		waited += dev.Syncs() + dev.Through() - before
		if job != nil {
			out = append(out, r.disk.EndSync(job, job.Run())...)
		}
		for r.disk.SyncWanted() {
			job := r.disk.BeginSync()
			err := job.Run()
			before = dev.Syncs() + dev.Through()
			out = append(out, r.disk.EndSync(job, err)...)
			waited += dev.Syncs() + dev.Through() - before
		}
		if slices.ContainsFunc(out, func(rep raid.DiskReply) bool { return rep.Kind == raid.RepFilled }) {
			if waited > 0 {
				t.Errorf("all have waited for %d syncs", waited)
			}
			return
		}
	}
	t.Fatal("the last Fill is not answered")
}

// A checkpoint between the Fills of a resync and its end is not the only one that knows of them: without it the journal would empty them again.
func TestARefillOutlivesTheNewestCheckpoint(t *testing.T) {
	for _, super := range []int64{0, 4096} {
		dev := memory()
		r := rigWithVolume(t, dev)
		r.want(&raid.ReqWipe{Envelope: raid.Envelope{Vol: 1}, Shards: rigShards}, raid.RepWiped)
		r.want(refillOf(1, 5, 0), raid.RepFilled)
		r.rest()
		r.lastFill(1, 5)
		dev.Rot(super, 512)
		r.open()
		if rep, _ := r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 5}}, 5); !rep.Damaged {
			r.expect(1, 5, 3, 5)
		}
	}
}

// whileRefilled refills a volume without a pause while f runs, and drives the disk as a runner does, until done returns true.
func (r *rig) whileRefilled(vol raid.VolumeID, what string, f func(), done func([]raid.DiskReply) bool) {
	r.t.Helper()
	r.post(refillOf(vol, 1, 0))
	job := r.disk.BeginSync()
	f()
	for n := range uint32(200) {
		out := r.post(refillOf(vol, raid.Seq(n+2), (n+1)%4)) // it comes before the last one is in place
		out = append(out, r.disk.EndSync(job, job.Run())...)
		for job = nil; r.disk.SyncWanted(); {
			if j := r.disk.BeginSync(); j.Applies() {
				job = j
			} else {
				out = append(out, r.disk.EndSync(j, j.Run())...)
			}
		}
		_, j, err := r.disk.BeginBackground(r.now)
		if err != nil {
			r.t.Fatal(err)
		}
		if j != nil {
			job = j
		}
		if out = append(out, r.disk.Step(r.now, nil)...); done(out) {
			return
		}
	}
	r.t.Fatalf("%s: not while another volume is being refilled", what)
}

// Who is refilled without a pause does not keep another volume from the end of its resync.
func TestTheEndOfAResyncBesideAnother(t *testing.T) {
	r := rigWithVolume(t, memory())
	r.create(2)
	r.want(refillOf(1, 5, 0), raid.RepFilled)
	r.whileRefilled(2, "the last Fill", func() {
		r.post(&raid.ReqFill{Envelope: raid.Envelope{Vol: 1}, S: 5, Last: true})
	}, func(out []raid.DiskReply) bool {
		return slices.ContainsFunc(out, func(rep raid.DiskReply) bool { return rep.Kind == raid.RepFilled && rep.Vol == 1 })
	})
}

// Records are written in place between refills: else they fill the journal, and all wait for that.
func TestRecordsAreAppliedBesideARefill(t *testing.T) {
	r := newRig(t, memory())
	r.disk = r.opened(store.Config{LateBytes: 256 << 10})
	r.create(1)
	r.create(2)
	r.whileRefilled(2, "records", func() {
		for n := range raid.Seq(4) {
			r.post(&raid.ReqPrepare{Envelope: raid.Envelope{Vol: 1}, Rec: r.record(1, n+1, 50*uint32(n), 50), Commit: n})
			job := r.disk.BeginSync()
			r.disk.EndSync(job, job.Run())
		}
	}, func([]raid.DiskReply) bool { return r.disk.Status().Applied > 0 })
}

// A record that comes after a refill of its blocks is not written in place before it.
func TestARecordAfterARefillStays(t *testing.T) {
	r := newRig(t, memory())
	r.disk = r.opened(store.Config{LateBytes: 1})
	r.create(1)
	r.post(refillOf(1, 5, 0))
	job := r.disk.BeginSync()
	r.post(refillOf(1, 5, 1))
	r.write(1, 6, raid.BlocksPerRegion, 20, 5)
	r.commit(1, 6)
	r.disk.EndSync(job, job.Run())
	r.rest()
	r.lastFill(1, 6)
	r.expect(1, 6, 0, 5)
	r.expect(1, 6, raid.BlocksPerRegion, 6)
	r.expect(1, 6, raid.BlocksPerRegion+20, 5)
}

// An owner's credit for what a last Fill says is committed does not wait for the checkpoint that it waits for.
func TestCreditAtTheEndOfAResync(t *testing.T) {
	r := rigWithVolume(t, memory())
	r.want(refillOf(1, 5, 0), raid.RepFilled)
	r.write(1, 6, 0, 1, 5)
	out := r.all(&raid.ReqFill{Envelope: raid.Envelope{Vol: 1}, S: 6, Last: true})
	at := func(kind raid.ReplyKind) int {
		return slices.IndexFunc(out, func(rep raid.DiskReply) bool { return rep.Kind == kind && max(rep.Commit, rep.Seq) == 6 })
	}
	if ack, filled := at(raid.RepAck), at(raid.RepFilled); ack < 0 || filled >= 0 && filled < ack {
		t.Fatalf("%+v", out)
	}
}

// To make a large shard's pages is to wait for no other volume that is being refilled.
func TestPagesAreMadeBesideARefill(t *testing.T) {
	r := newRig(t, memory())
	r.disk = r.opened(store.Config{AtOnce: 1})
	for vol := range raid.VolumeID(2) {
		r.post(&raid.ReqShards{Envelope: raid.Envelope{Vol: vol + 1}, Shards: rigShards})
		r.rest()
		r.takeover(vol+1, 0, nil, 0)
	}
	r.all(&raid.ReqWipe{Envelope: raid.Envelope{Vol: 1}, Shards: rigShards})
	r.post(refillOf(2, 5, 0))
	job := r.disk.BeginSync()
	if _, _, err := r.disk.BeginBackground(r.now); err != nil {
		t.Fatal(err)
	}
	if out := r.disk.Step(r.now, nil); len(out) > 0 {
		t.Fatalf("it has waited: %+v", out)
	}
	if out := r.disk.EndSync(job, job.Run()); len(out) != 1 || out[0].Kind != raid.RepFilled {
		t.Fatalf("%+v", out)
	}
}

// Nor do refills wait for the pages, though records have their turn before them.
func TestARefillBesidePages(t *testing.T) {
	r := newRig(t, memory())
	r.disk = r.opened(store.Config{AtOnce: 1, LateBytes: 1})
	large := []raid.ShardRef{{Gen: 1, Regions: 12}}
	r.post(&raid.ReqShards{Envelope: raid.Envelope{Vol: 2}, Shards: rigShards})
	r.rest()
	r.takeover(2, 0, nil, 0)
	r.want(refillOf(2, 5, 0), raid.RepFilled)
	r.write(2, 6, 0, 9, 5)
	r.commit(2, 6)
	r.all(&raid.ReqShards{Envelope: raid.Envelope{Vol: 1}, Shards: large})
	out := r.all(refillOf(2, 6, 1))
	for range 3 {
		r.background()
		out = append(append(out, r.disk.Step(r.now, nil)...), r.sync()...)
	}
	if !slices.ContainsFunc(out, func(rep raid.DiskReply) bool { return rep.Kind == raid.RepFilled }) {
		t.Fatalf("%+v", out)
	}
}

// Who takes over while the end of a resync becomes durable goes on from what was filled, and nobody waits for a checkpoint. Nor does who deletes the
// volume.
func TestATakeoverAtTheEndOfAResync(t *testing.T) {
	for _, q := range []raid.DiskRequest{&raid.ReqFence{}, &raid.ReqStart{}, &raid.ReqDelete{}} {
		dev := memory()
		r := rigWithVolume(t, dev)
		r.want(&raid.ReqWipe{Shards: rigShards}, raid.RepWiped)
		r.want(refillOf(1, 5, 0), raid.RepFilled)
		r.post(&raid.ReqFill{S: 5, Last: true})
		r.prev[1] = 5
		r.post(&raid.ReqPrepare{Envelope: raid.Envelope{Vol: 1}, Rec: r.record(1, 6, 0, 1), Commit: 5})
		job := r.disk.BeginSync()
		r.disk.EndSync(job, job.Run())
		syncs := dev.Syncs()
		deletes := false
		switch q.(type) {
		case *raid.ReqFence:
			r.epoch[1]++
		case *raid.ReqStart:
			r.strm[1]++
		case *raid.ReqDelete:
			deletes = true
		}
		r.post(q)
		if n := dev.Syncs() - syncs; n > 0 {
			t.Errorf("%T: all have waited for %d syncs", q, n)
		}
		if r.rest(); deletes {
			continue
		}
		r.epoch[1] = 1
		rep, _ := r.takeover(1, 0, []raid.HistRange{{From: 1, To: 1, End: 6}}, 6)
		if rep.Base != 0 || rep.EndSeq != 6 {
			t.Errorf("%T: %+v", q, *rep)
		}
		got := r.want(&raid.ReqHeld{Gen: 1}, raid.RepRegions).Regions
		if got[0] < 5 {
			t.Errorf("%T: %v is held", q, got)
		}
		r.lastFill(1, 6)
		dev.Crash()
		r.open()
		if rep, _ := r.takeover(1, 0, []raid.HistRange{{From: 1, To: 2, End: 6}}, 6); rep.Base != 6 {
			t.Errorf("%T: the end of the resync is lost: %+v", q, *rep)
		}
		r.expect(1, 6, 0, 6)
		r.expect(1, 6, 1, 5)
	}
}

// A power cut at the end of a resync tears the checksums of a region of which the disk was given a part. What a write brings then does not hide that the
// others are lost: the disk takes nothing less than the whole region, or it would be in-sync without them.
func TestWhatIsTornWhileItIsRefilledInPart(t *testing.T) {
	for _, seed := range []uint64{1, 229} { // those of which it is true
		dev := New(testBytes, seed)
		r := rigWithVolume(t, dev)
		r.write(1, 1, 100, 100, 0)
		r.commit(1, 1)
		r.rest()
		part := func(s raid.Seq) *raid.ReqFill {
			q := fillOf(1, s, s, 0, 150, 2)
			q.Resync = true
			return q
		}
		r.want(part(5), raid.RepFilled)
		dev.CrashAt(2)
		r.all(&raid.ReqFill{S: 5, Last: true})
		if !dev.Crashed() {
			t.Fatal("the power has not failed")
		}
		dev.PowerOn()
		r.open()
		r.strm[1]++
		r.prev[1] = r.want(&raid.ReqStart{}, raid.RepStarted).EndSeq
		r.write(1, 7, 120, 1, 6)
		r.commit(1, 7)
		r.rest()
		r.want(part(7), raid.RepNack)
		r.want(refillOf(1, 7, 0), raid.RepFilled)
		r.want(part(7), raid.RepFilled)
	}
}

// A record that waits to be written in place while its block is refilled is void from then on. A checkpoint that was begun before does not say so: it is none
// of the two that have to before anybody counts on the disk, of which the newer one may rot.
func TestACheckpointThatWasBegunBeforeARefillDoesNotCoverIt(t *testing.T) {
	for _, super := range []int64{0, 4096} {
		dev := memory()
		r := rigWithVolume(t, dev)
		r.create(2)
		r.write(1, 1, 0, 1, 0)
		r.commit(1, 1)
		r.strm[1]++ // it was away, and has missed what came to that block
		r.want(&raid.ReqStart{}, raid.RepStarted)
		r.want(refillOf(2, 5, 0), raid.RepFilled)
		r.post(refillOf(1, 5, 0))
		refill := r.disk.BeginSync()
		r.post(&raid.ReqFill{Envelope: raid.Envelope{Vol: 2}, S: 5, Last: true})
		group := r.disk.BeginSync() // and with it a checkpoint
		if !refill.Applies() || !group.Group() {
			t.Fatal("other jobs were expected")
		}
		r.disk.EndSync(refill, refill.Run())
		r.disk.EndSync(group, group.Run())
		r.sync()
		r.lastFill(1, 5)
		r.expect(1, 5, 0, 5)
		dev.Rot(super, 512)
		r.open()
		if rep, _ := r.takeover(1, 1, []raid.HistRange{{From: 0, To: 1, End: 5}}, 5); !rep.Damaged {
			r.expect(1, 5, 0, 5)
		}
	}
}
