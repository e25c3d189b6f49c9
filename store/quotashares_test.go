package store_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// borrowers are the owners of a disk's volumes, as far as quotas go. Their confirmations take
// time to arrive.
type borrowers struct {
	*user
	nowNs    int64
	quota    map[raid.VolumeID]uint64 // what each may use now
	offer    map[raid.VolumeID]uint64
	seq      map[raid.VolumeID]raid.Seq
	unread   []raid.DiskReply // acknowledgements on their way to the owners
	confirms []raid.DiskRequest
}

// newBorrowers starts volumes 1 to n, each with one region, in a single group.
func newBorrowers(t *testing.T, dev *disktest.Device, journal int64, n int) *borrowers {
	b := &borrowers{user: newUser(t, dev, journal), quota: map[raid.VolumeID]uint64{},
		offer: map[raid.VolumeID]uint64{}, seq: map[raid.VolumeID]raid.Seq{}}
	if done, err := b.d.Convert(store.FormatBlank); err != nil || !done {
		t.Fatal("not converted", err)
	}
	list := &raid.InSyncList{Epoch: 1, No: 1, In: raid.DiskSet{1, 2, 3}, Places: raid.Places{Extents: 1}}
	for v := range raid.VolumeID(n) {
		b.step(&raid.ReqShards{Envelope: raid.Envelope{Vol: v + 1}, Shards: []raid.ShardRef{{Gen: 1, Regions: 1}}},
			&raid.ReqStart{Envelope: b.envelope(v + 1), InSyncList: list})
	}
	b.sync()
	b.deliver(len(b.unread))
	if len(b.quota) != n {
		t.Fatalf("%d of %d volumes have started", len(b.quota), n)
	}
	return b
}

func (b *borrowers) envelope(v raid.VolumeID) raid.Envelope {
	return raid.Envelope{Vol: v, Disk: 3, From: 1, Epoch: 1, Stream: 1}
}

func (b *borrowers) step(reqs ...raid.DiskRequest) {
	b.unread = append(b.unread, b.d.Step(b.nowNs, reqs)...)
}

func (b *borrowers) sync() {
	for b.d.SyncWanted() {
		job := b.d.BeginSync()
		b.unread = append(b.unread, b.d.EndSync(job, job.Run())...)
	}
}

// write writes and commits one block.
func (b *borrowers) write(v raid.VolumeID) {
	b.seq[v]++
	n := b.seq[v]
	b.step(&raid.ReqPrepare{Envelope: b.envelope(v), Rec: rec(1, n, n-1, 0)},
		&raid.ReqCommit{Envelope: b.envelope(v), Commit: n, Touch: n})
	b.sync()
}

// deliver lets the owners read the n oldest replies.
func (b *borrowers) deliver(n int) {
	for _, r := range b.unread[:n] {
		switch {
		case r.Kind == raid.RepNack:
			b.t.Fatalf("refused: %+v", r)
		case r.Kind == raid.RepStarted:
			b.quota[r.Vol] = r.Quota
		case r.Kind == raid.RepAck && r.ID > b.offer[r.Vol]:
			b.quota[r.Vol], b.offer[r.Vol] = r.Quota, r.ID
			confirmation := &raid.ReqCommit{Envelope: b.envelope(r.Vol)}
			confirmation.ID = r.ID
			b.confirms = append(b.confirms, confirmation)
		}
	}
	b.unread = b.unread[n:]
}

// confirm lets the disk have the n oldest confirmations.
func (b *borrowers) confirm(n int) {
	b.step(b.confirms[:n]...)
	b.confirms = b.confirms[n:]
	b.sync()
}

// busy lets some volumes write for a second, without delays.
func (b *borrowers) busy(first, last raid.VolumeID) {
	for range 8 {
		b.nowNs += 125e6
		for v := first; v <= last; v++ {
			b.write(v)
			b.deliver(len(b.unread))
			b.confirm(len(b.confirms))
		}
	}
}

func (b *borrowers) sum() (n uint64) {
	for _, q := range b.quota {
		n += q
	}
	return n
}

// A volume that writes gets a large quota, however many idle ones there are and whoever wrote
// before. Its requests visit no idle volume.
func TestQuotasFollowTheLoad(t *testing.T) {
	alone(t)
	const journal = 16 << 20
	limit := uint64(store.PinnedMaxOf(journal))
	for _, n := range []int{40, 256, 4096} {
		b := newBorrowers(t, disktest.New(int64(n+64)*(1<<20+16<<10), 1), journal, n)
		for _, busy := range [][2]raid.VolumeID{{30, 30}, {11, 26}, {35, 35}, {1, 2}} {
			b.nowNs += 11e9
			if _, err := b.d.Background(b.nowNs); err != nil {
				t.Fatal(err)
			}
			b.busy(busy[0], busy[1])
			count := uint64(busy[1] - busy[0] + 1)
			for v := busy[0]; v <= busy[1]; v++ {
				if b.quota[v] < limit/4/(count+1) {
					t.Errorf("%d of %d volumes write, and volume %d has %d of %d bytes", count, n, v, b.quota[v], limit)
				}
			}
			if b.sum() > limit {
				t.Errorf("%d volumes have %d bytes, at most %d", n, b.sum(), limit)
			}
			if active := b.d.ActiveVolumes(); active > 20 {
				t.Errorf("%d of %d volumes write, but a group visits %d", count, n, active)
			}
		}
	}
}

// Whenever offers and confirmations arrive, the quotas that the owners know fit into the journal.
func TestAQuotaFallsOnlyWhenItsOwnerConfirms(t *testing.T) {
	const journal, n = 16 << 20, 6
	limit := uint64(store.PinnedMaxOf(journal))
	for seed := range uint64(8) {
		rng := rand.New(rand.NewPCG(seed, 10))
		b := newBorrowers(t, disktest.New(64<<20, seed), journal, n)
		for range 600 {
			v := raid.VolumeID(1 + rng.IntN(n))
			switch rng.IntN(6) {
			case 0:
				b.nowNs += rng.Int64N(15e9)
			case 1:
				b.confirm(rng.IntN(len(b.confirms) + 1))
			case 2, 3: // only the order of one volume's replies is kept
				var own, others []raid.DiskReply
				for _, r := range b.unread {
					if r.Vol == v {
						own = append(own, r)
					} else {
						others = append(others, r)
					}
				}
				b.unread = append(own, others...)
				b.deliver(rng.IntN(len(own) + 1))
			default:
				b.write(v)
			}
			for v, quota := range b.quota {
				if reserved := b.d.QuotaReserved(v); quota > reserved {
					t.Fatalf("seed %d: volume %d may use %d bytes, but %d are reserved", seed, v, quota, reserved)
				}
			}
			if b.sum() > limit {
				t.Fatalf("seed %d: the owners may use %d bytes, at most %d", seed, b.sum(), limit)
			}
		}
	}
}

// An offer waits for a sync when the next owner starts a stream with the same number. That owner
// must not get the offer, for which nothing is reserved any more.
func TestAnOfferDoesNotReachTheNextOwner(t *testing.T) {
	b := newBorrowers(t, disktest.New(400<<20, 1), 16<<20, 300)
	b.busy(299, 299) // the idle volumes return their extras
	next := b.envelope(300)
	next.From, next.Epoch = 2, 2
	b.step(&raid.ReqPrepare{Envelope: b.envelope(300), Rec: rec(1, 1, 0, 0)},
		&raid.ReqStart{Envelope: next, Hist: []raid.HistRange{{From: 1, To: 1}}})
	b.sync()
	reserved := b.d.QuotaReserved(300)
	if !slices.ContainsFunc(b.unread, func(r raid.DiskReply) bool { return r.Kind == raid.RepStarted }) {
		t.Fatalf("the next owner has not started: %+v", b.unread)
	}
	for _, r := range b.unread {
		if r.Epoch == 2 && r.Quota > reserved {
			t.Errorf("the next owner may use %d bytes, but %d are reserved", r.Quota, reserved)
		}
	}
}

// A recall succeeds although it is repeated before each confirmation arrives.
func TestARecallSucceedsOnASlowDisk(t *testing.T) {
	b := newBorrowers(t, disktest.New(400<<20, 1), 16<<20, 300)
	b.busy(1, 1)
	b.busy(2, 2)
	before := b.d.QuotaReserved(1)
	b.nowNs += 11e9
	for range 8 {
		b.nowNs += 150e6
		late := len(b.confirms)
		b.write(3)
		b.deliver(len(b.unread))
		b.confirm(late)
	}
	if after := b.d.QuotaReserved(1); after > before/2 {
		t.Errorf("an idle volume keeps %d of %d bytes", after, before)
	}
}

// The smallest disk with a region for each of 4,096 volumes holds their checkpoint beside a
// metadata backup. The mirrors have only the beginning of such an image, but the other checkpoint
// and the journal restore the disk when its first MiB is overwritten.
func TestTheSmallestDiskWithAllVolumes(t *testing.T) {
	alone(t)
	const n = 4096
	dev := disktest.New(4400<<20, 1)
	b := newBorrowers(t, dev, 0, n)
	for range 2 {
		job, err := b.d.BeginCopy(make([]byte, 1<<20))
		if err != nil {
			t.Fatal(err)
		}
		b.d.EndCopy(job, job.Run())
	}
	for round := range 2 { // the newest checkpoint is in one image, then in the other
		b.quiesce()
		dev.Crash()
		if _, err := dev.WriteAt(make([]byte, 1<<20), 0); err != nil {
			t.Fatal(err)
		}
		plan, err := store.FindRemains(dev).Plan(dev, store.Identity{})
		if err != nil {
			t.Fatal(err)
		}
		if !plan.Whole || len(plan.Volumes) != n || len(plan.Copies) != 2 {
			t.Fatalf("round %d: whole %v, %d volumes, %d backups",
				round, plan.Whole, len(plan.Volumes), len(plan.Copies))
		}
		if err := plan.Write(dev); err != nil {
			t.Fatal(err)
		}
		b.open()
		report := b.do(&raid.ReqFence{Envelope: raid.Envelope{Vol: n, Epoch: raid.Epoch(2 + round)}})[0].Report
		if report.Damaged || report.InSyncList == nil || len(report.InSyncList.In) != 3 {
			t.Fatalf("round %d: the last volume reports %+v", round, report)
		}
	}
}
