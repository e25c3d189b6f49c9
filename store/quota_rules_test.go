package store

import (
	"slices"
	"testing"

	"clade/raid"
)

// journalOf returns a journal of 64 MiB whose volumes have started with these extras.
func journalOf(extras ...uint64) *journal {
	j := &journal{size: 64 << 20, vols: &volumes{}, building: &group{}}
	for i, extra := range extras {
		v := j.vols.add(raid.VolumeID(1 + i))
		j.vols.shares.reserve(v, extra)
		v.stream, v.quota.offered = 1, extra
	}
	return j
}

// offers makes the group durable, and returns the volumes whose owners are told a quota.
func (j *journal) offers() (told []raid.VolumeID) {
	for _, f := range j.building.done {
		f()
	}
	j.building = &group{}
	for _, v := range j.vols.all {
		if v.quota.unsent {
			told, v.quota.unsent = append(told, v.id), false
		}
	}
	return told
}

// S8.
func TestAJournalHoldsAllQuotasTwice(t *testing.T) {
	for _, size := range []int64{8 << 20, 16 << 20, 1 << 30} {
		j, quotas := journal{size: size}, uint64(0)
		for volumes := 1; volumes <= 4096; volumes++ {
			quotas += j.baseQuota(volumes)
		}
		pinned := j.pinnedBytesMax()
		if quotas+j.extraBytesMax() > uint64(pinned)*15/16 || 2*pinned+3*j.groupBytesMax()+j.reserve() > size {
			t.Errorf("%d MiB: base quotas of %d bytes, %d pinned", size>>20, quotas, pinned)
		}
	}
}

func TestAStartLowersAnExtraOnlyIfNothingCanBeLeftOfIt(t *testing.T) {
	const large = 10 << 20
	for name, c := range map[string]struct {
		newEpoch  bool
		committed raid.Seq
		falls     bool
	}{
		"a new stream":          {false, 1, false},
		"a new epoch":           {true, 1, true},
		"an uncommitted record": {true, 0, false},
	} {
		j := journalOf(large, 0)
		v := j.vols.all[0]
		parkRecord(v, 1)
		v.logged = c.committed
		if j.grant(v, c.newEpoch); (v.quota.extra < large) != c.falls {
			t.Errorf("%s: an extra of %d", name, v.quota.extra)
		}
	}
	j := journalOf(make([]uint64, baseVolumesMax+1)...)
	if j.grant(j.vols.all[0], true); j.vols.shares.reserved > 0 {
		t.Error("one of very many volumes gets an extra before it writes")
	}
}

// Volume 1 is idle, volume 2 has no owner, and volume 3 writes and has nothing to return.
func TestWhoIsAskedToReturnAnExtra(t *testing.T) {
	j := journalOf(6<<20, 6<<20, 0, 0)
	idle, newcomer := j.vols.all[0], j.vols.all[3]
	j.vols.all[1].stream = 0
	j.vols.shares.use(j.vols.all[2], 1e9)
	for _, step := range []struct {
		what  string
		nowNs int64
		want  []raid.VolumeID
	}{
		{"a newcomer gets what is free", 1e9, []raid.VolumeID{1, 4}},
		{"a recall is not repeated immediately", 1e9 + 1, nil},
		{"but later", 2e9, []raid.VolumeID{1}},
		{"it gets what was returned", 3e9, []raid.VolumeID{4}},
		{"it has its share", 4e9, nil},
	} {
		if step.nowNs == 3e9 {
			j.confirmed(idle, idle.quota.no)
			j.vols.shares.reserve(idle, 1) // it could be asked again
		}
		if j.share(newcomer, step.nowNs); !slices.Equal(j.offers(), step.want) {
			t.Fatalf("%s: want offers to %v", step.what, step.want)
		}
	}
	if shares := &j.vols.shares; shares.busy != 2 || len(shares.holders) != 4 {
		t.Errorf("%d busy volumes among %d holders", shares.busy, len(shares.holders))
	}
	if j.vols.remove(newcomer); j.vols.shares.busy != 1 {
		t.Error("a deleted volume counts as busy")
	}
	j.offer(idle, 0)
	if idle.stream++; j.offers() != nil {
		t.Error("an offer reaches the next stream")
	}
}

// Offers 2 and 3 ask the owner to return all of its extra.
func TestWhichConfirmationFreesAnExtra(t *testing.T) {
	const extra = 1 << 20
	for name, c := range map[string]struct {
		no          uint64
		uncommitted bool
		want        uint64
	}{
		"the newest offer":      {3, false, 0},
		"its first copy":        {2, false, 0},
		"an earlier offer":      {1, false, extra},
		"one that was not made": {4, false, extra},
		"a record is left":      {3, true, 33056},
	} {
		j := journalOf(extra)
		v := j.vols.all[0]
		for _, offered := range []uint64{extra, 0, 0} {
			j.offer(v, offered)
		}
		if parkRecord(v, 1); !c.uncommitted {
			v.durable = 1
		}
		if j.confirmed(v, c.no); v.quota.extra != c.want {
			t.Errorf("%s: %d bytes stay reserved, want %d", name, v.quota.extra, c.want)
		}
	}
}

func TestOnlySmallRequestsUseTheReserve(t *testing.T) {
	blocks := []raid.Block{{Gen: 1, Data: zeroBlock}}
	stream := raid.Envelope{Vol: 7, Epoch: 1, Stream: 2}
	for name, c := range map[string]struct {
		request  raid.DiskRequest
		freeKiB  int64
		accepted bool
	}{
		"a repair":                  {&raid.ReqFill{Envelope: stream, Gen: 1, Blocks: blocks}, 100, false},
		"an empty fill":             {&raid.ReqFill{Envelope: stream}, 100, true},
		"the end of a resync":       {&raid.ReqFill{Envelope: stream, Resync: true, Last: true}, 0, false},
		"a commit point, when full": {&raid.ReqCommit{Envelope: stream, Commit: 1}, 0, true},
	} {
		d, _ := twoCheckpoints(t)
		d.Step(0, []raid.DiskRequest{&raid.ReqStart{Envelope: stream}})
		d.SyncAll()
		d.vols.pinned = d.jrn.size - d.jrn.used() - d.jrn.groupBytesMax() - c.freeKiB<<10
		d.jrn.fullAt = d.jrn.head.lsn
		if out := d.Step(0, []raid.DiskRequest{c.request}); (len(out) == 0) != c.accepted {
			t.Errorf("%s: %+v", name, out)
		}
	}
}

func TestARequestReservesSpaceForTheShardsThatItMayLog(t *testing.T) {
	j, known, missing := journalOf(0), []raid.ShardRef{{}}, []raid.ShardRef{{Gen: 1}}
	j.vols.all[0].shards = make([]shard, 100)
	vol := raid.Envelope{Vol: 1}
	for name, c := range map[string]struct {
		request raid.DiskRequest
		want    int64
	}{
		"a deletion":         {&raid.ReqDelete{Envelope: vol}, 100 * shardStateBytes},
		"a shard in any gap": {&raid.ReqMake{Envelope: vol, Shards: missing}, 100 * pieceStateBytes},
		"a known shard":      {&raid.ReqMake{Envelope: vol, Shards: known}, 0},
		"a forced Start":     {&raid.ReqStart{Envelope: vol, Shards: missing, Forced: true}, 100 * pieceStateBytes},
		"another Start":      {&raid.ReqStart{Envelope: vol, Shards: missing}, 0},
	} {
		if n, _ := j.takes(c.request); n-journalBytes(c.request) != c.want {
			t.Errorf("%s: %d bytes", name, n)
		}
	}
}
