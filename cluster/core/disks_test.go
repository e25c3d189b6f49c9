package core

import (
	"fmt"
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// twoDisks returns a node with disks 1 and 4. Node 3 serves volume 1 from disks 1, 2 and 3.
func twoDisks(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, statetest.New(t, membership.MaxFeatureLevel, 3, 2))
	r.serveAt(r.create(onDisks(1, 2, 3)), 3)
	r.forget()
	return r
}

func onDisks(disks ...raid.DiskID) func(*membership.Create) {
	return func(c *membership.Create) { c.Disks, c.Domain = disks, membership.DomainDisk }
}

// expectOrders checks what the node has told its disks since the last check. "keep 1/2" tells disk
// 1 its shards of volume 2, and "clear 1/2" that it has none.
func (r *rig) expectOrders(want ...string) {
	r.t.Helper()
	var got []string
	for _, q := range r.out.Disk {
		verb := "use"
		switch q := q.(type) {
		case *raid.ReqShards:
			verb = map[bool]string{true: "keep", false: "clear"}[len(q.Shards) > 0]
			if q.KeepUnlisted {
				verb = "keep all of"
			}
		case *raid.ReqDelete:
			verb = "delete"
		case *raid.ReqMake:
			verb = "make"
		}
		got = append(got, fmt.Sprintf("%s %d/%d", verb, q.Env().Disk, q.Env().Vol))
	}
	r.expect("the orders to disks", got, want)
	r.out.Disk = nil
}

// recoverCluster makes the state one that a recovery has created. It may have forgotten volume 2,
// and growths of volume 1 with the generations 50 to 59.
func (r *rig) recoverCluster() {
	r.n.State().Recoveries.Unknown = []membership.Unknown{{From: 2, End: 3}}
	r.n.State().NextVolume = 4
	r.edit(1, func(v *membership.Volume) { v.Unknown = []membership.UnknownGrowth{{From: 50, End: 60}} })
}

var (
	forgottenVolume = raid.Holding{Vol: 2, Start: 1, MiB: 7}
	forgottenGrowth = raid.Holding{Vol: 1, Gen: 55, Start: 1, MiB: 9}
)

func TestWhatAnOpenedDiskKeeps(t *testing.T) {
	for name, c := range map[string]struct {
		disk     raid.DiskID
		holds    raid.Holding
		orders   []string
		orphaned string
		mib      int
	}{
		"its own shards":                       {1, raid.Holding{Vol: 1, Start: 1}, []string{"keep 1/1"}, "[]", 0},
		"shards that have migrated":            {4, raid.Holding{Vol: 1, Start: 1}, []string{"clear 4/1"}, "[]", 0},
		"a deleted volume":                     {4, raid.Holding{Vol: 3, MiB: 7}, []string{"delete 4/3"}, "[]", 0},
		"a volume that it has yet to learn of": {4, raid.Holding{Vol: 4, MiB: 7}, nil, "[]", 0},
		"a forgotten volume":                   {1, forgottenVolume, []string{"keep 1/1"}, "[2]", 7},
		"a forgotten growth":                   {1, forgottenGrowth, nil, "[1]", 5},
		"a forgotten growth onto it":           {4, forgottenGrowth, nil, "[1]", 9},
		"a forgotten growth without data": {1, raid.Holding{Vol: 1, Gen: 55},
			[]string{"keep 1/1", "keep 1/1", "keep 1/1"}, "[]", 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoDisks(t)
			r.recoverCluster()
			r.open(c.disk, c.holds)
			r.pass(ms)
			r.must(&membership.Barrier{})
			r.expectOrders(c.orders...)
			r.expect("orphaned volumes", r.n.UnknownOn(c.disk), c.orphaned)
			r.expect("orphaned MiB", r.n.State().Disk(c.disk).OrphanedMiB, c.mib)
			other := 5 - c.disk
			r.expect("orphaned on the other disk", r.n.UnknownOn(other), "[]")
			r.expect("orphaned MiB on the other disk", r.n.State().Disk(other).OrphanedMiB, 0)
		})
	}
}

func TestOrphanedSpaceIsReportedEverySecondUntilItIsRecorded(t *testing.T) {
	r := twoDisks(t)
	r.recoverCluster()
	r.stalled = true
	r.open(4, forgottenVolume)
	r.open(2, forgottenVolume) // its number belongs to another node's disk by now
	r.pass(keepsAgainNs + 100*ms)
	r.resume()
	r.pass(keepsAgainNs)
	r.expect("proposals", len(proposals[*membership.DiskOrphans](r)), 2)
}

func (r *rig) start(from raid.NodeID, d raid.DiskID, epoch raid.Epoch) {
	r.from(from, wire.PeerMessage{Request: &raid.ReqStart{Envelope: raid.Envelope{Vol: 1, Disk: d, Epoch: epoch}}})
}

// expectGone checks which owners were told since the last check that a disk is gone.
func (r *rig) expectGone(want ...raid.NodeID) {
	r.t.Helper()
	gone := func(m *wire.PeerMessage) bool { return m.Reply != nil && m.Reply.Nack == raid.NackGone }
	r.expect("the owners that were refused", r.receivers(gone), want)
	r.out.Peers = nil
}

func TestNoOwnerUsesOrphanedData(t *testing.T) {
	r := twoDisks(t)
	r.recoverCluster()
	r.deaf = raid.DiskSet{1, 4}
	r.open(4, forgottenGrowth)
	r.start(3, 4, 1)
	r.expectGone(3)
	r.start(3, 1, 1)
	r.expectGone()
	r.expectOrders("use 1/1")
	r.close(4)
	r.expectGone()
}

func TestOnlyTheNewestOwnerIsToldOfALostDisk(t *testing.T) {
	r := twoDisks(t)
	r.deaf = raid.DiskSet{1, 4}
	r.start(2, 1, 1)
	r.start(2, 4, 1)
	r.start(3, 1, 2)
	r.start(2, 1, 1)
	r.close(1)
	r.expectGone(3)
	r.close(1)
	r.expectGone()
	r.close(4)
	r.expectGone(2)
	r.start(3, 1, 2)
	r.expectGone(3)
}

func TestDisksKeepTheirOldShardsUntilACutoverIsActive(t *testing.T) {
	r := twoDisks(t)
	r.edit(1, func(v *membership.Volume) { v.Data.Swapped = true })
	r.n.DiskHasSpace(r.now, 1)
	r.settle()
	r.expectOrders()
	r.edit(1, func(v *membership.Volume) { v.Data.Swapped = false })
	r.expectOrders("keep 1/1")
}

func TestADiskThatHasKeptShardsIsToldAgainWhenTheStateHasCaughtUp(t *testing.T) {
	for name, reply := range map[string]raid.DiskReply{
		"it knows a later epoch":  {Kind: raid.RepShards, Fence: 2},
		"it has protected writes": {Kind: raid.RepNack, Nack: raid.NackNewer},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoDisks(t)
			reply.Disk, reply.To = 1, 1
			for _, reply.Vol = range []raid.VolumeID{9, 1} { // the first was deleted meanwhile
				r.n.DiskReplies(r.now, []raid.DiskReply{reply})
			}
			r.release(1)
			r.expectOrders()
			r.serveAt(1, 2)
			r.release(1)
			r.expectOrders("keep 1/1")
		})
	}
}

func TestARefusalOfAnOwnerRepeatsNoOrder(t *testing.T) {
	r := twoDisks(t)
	r.n.DiskReplies(r.now,
		[]raid.DiskReply{{Kind: raid.RepNack, Nack: raid.NackFence, Fence: 1, Vol: 1, Disk: 1, To: 3}})
	r.release(1)
	r.serveAt(1, 2)
	r.expectOrders()
}

func TestADiskThatLeavesAVolumeDeletesItsShards(t *testing.T) {
	r := twoDisks(t)
	r.edit(1, func(v *membership.Volume) {
		v.Data.Ver++
		v.Data.Moved = v.Data.Ver
		v.Data.Members = append(v.Data.Members[1:], raid.Member{Disk: 5, InSync: true})
		v.Data.Extents = []raid.Extent{{Regions: 4, Shards: []raid.Placement{{Disk: 5}, {Disk: 2}, {Disk: 3}}}}
	})
	r.expectOrders("clear 1/1")
}

func TestADeletedVolumeIsRemovedFromItsOwnDisks(t *testing.T) {
	for _, apply := range []func(*rig, membership.Body){(*rig).must, func(r *rig, c membership.Body) { r.restore(c) }} {
		r := twoDisks(t)
		r.release(1)
		apply(r, &membership.Delete{Vol: 1, Epoch: 1, Ver: r.volume(1).Data.Ver})
		r.expectOrders("delete 1/1")
	}
}

func TestRepairsAreCountedExactlyOnce(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(c *statetest.Cluster, proposal *membership.DiskRepaired)
		blocks    int
	}{
		"the proposal applies": {func(c *statetest.Cluster, p *membership.DiskRepaired) { c.Must(1, p) }, 15},
		"the proposal is lost": {func(*statetest.Cluster, *membership.DiskRepaired) {}, 15},
		"another owner is faster": {func(c *statetest.Cluster, p *membership.DiskRepaired) {
			c.Must(2, &membership.DiskRepaired{Disk: 1, Gen: p.Gen, Known: 10, Places: 1, Blocks: 100})
		}, 115},
		"the earlier repairs have expired": {func(c *statetest.Cluster, p *membership.DiskRepaired) {
			c.State.TimeMs += 100 * 24 * hourMs
			c.Must(1, p)
		}, 5},
		"another disk has taken the number": {func(c *statetest.Cluster, _ *membership.DiskRepaired) {
			c.State.Disk(1).AttachGen++
		}, 12},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := threeNodes(t)
			s := cluster.State
			s.Disk(1).Repairs.Blocks = 10
			var found repairs
			found.add(s, 1, 3)
			c.meanwhile(cluster, found.due(s, second)[0])
			found.add(s, 1, 2)
			found.add(s, 2, 7)
			for now := 2 * second; now < 4*repairsEveryNs; now += second {
				for _, proposal := range found.due(s, now) {
					cluster.Must(1, proposal)
				}
			}
			expectSame(t, "blocks of disk 1", s.Disk(1).Repairs.Blocks, c.blocks)
			expectSame(t, "blocks of disk 2", s.Disk(2).Repairs.Blocks, 7)
			expectSame(t, "disks that are still followed", len(found), 0)
		})
	}
}

func TestRepairsAreProposedRarelyAndOnlyIfTheyCanApply(t *testing.T) {
	s := threeNodes(t).State
	var found repairs
	found.add(s, 9, 1)
	found.add(s, 3, 1)
	expectSame(t, "the first proposal", len(found.due(s, second)), 1)
	expectSame(t, "a second later", len(found.due(s, 2*second)), 0)
	expectSame(t, "after the interval", len(found.due(s, second+repairsEveryNs)), 1)
	s.Disks = s.Disks[:2]
	expectSame(t, "for a removed disk", len(found.due(s, 20*second)), 0)
}

func TestAnOrphanedVolumeIsListedOnce(t *testing.T) {
	r := twoDisks(t)
	r.recoverCluster()
	another := forgottenGrowth
	another.Gen++
	r.open(4, forgottenGrowth, another)
	r.expect("orphaned volumes", r.n.UnknownOn(4), "[1]")
}
