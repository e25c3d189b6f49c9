package core

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// integration/growth runs TestCapacityWorkload with statement counters, at one and ten times each.
var (
	workloadNodes     = flag.Int("workload-nodes", 3, "TestCapacityWorkload: number of nodes")
	workloadDisks     = flag.Int("workload-disks", 6, "TestCapacityWorkload: disks of each node")
	workloadDiskTB    = flag.Uint64("workload-disk-tb", 15, "TestCapacityWorkload: size of each disk")
	workloadVolumeTiB = flag.Uint64("workload-volume-tib", 10, "TestCapacityWorkload: size of the volume")
)

// largeLab returns a running cluster with large disks.
func largeLab(t *testing.T, nodes, disks int, diskTB uint64) *lab {
	l := newLab(t, nodes)
	l.unchecked, l.batching = true, true
	l.disksEach, l.diskMiB, l.scrubNs = disks, diskTB*1e12>>20, 30*24*3600*second
	l.found()
	l.setWall(1e12)
	return l
}

// largeVolume is a thick volume in slot 1, with data in its first, middle and last block.
type largeVolume struct {
	*lab
	id      raid.VolumeID
	host    *station
	sectors []uint64
}

func largeCreate(bytes uint64, k, m int) *membership.Create {
	return &membership.Create{Slot: 1, Name: "large", SizeBytes: bytes,
		Layout: raid.Layout{K: k, M: m, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}
}

func (l *lab) createLarge(c *membership.Create) *largeVolume {
	l.t.Helper()
	end := c.SizeBytes / aoe.SectorBytes
	v := &largeVolume{lab: l, id: l.must(1, c).Volume, host: l.station(1), sectors: []uint64{0, end / 24 * 8, end - 8}}
	v.put(1) // it repeats the writes until the volume is served
	return v
}

func (v *largeVolume) put(value byte) {
	for _, lba := range v.sectors {
		v.host.put(1, lba, value)
	}
}

func (v *largeVolume) expect(slot membership.Slot, value byte) {
	v.t.Helper()
	for _, lba := range v.sectors {
		v.host.expectSector(slot, lba, value)
	}
}

func (v *largeVolume) data() *raid.Volume { return v.running().node.State().Volume(v.id).Data }

// killOwner kills the owner's node, and writes a value through the next owner.
func (v *largeVolume) killOwner(value byte) *box {
	b := v.server(1)
	b.kill()
	b.proveDeath()
	v.put(value)
	return b
}

func (v *largeVolume) restart(b *box) {
	b.start(true)
	v.until("all disks are in sync", func() bool { return len(v.data().InSync()) == len(v.data().Members) })
}

// refuses checks that a command fails with an error that contains a text.
func (l *lab) refuses(c membership.Body, text string) {
	l.t.Helper()
	if r := l.command(1, c); !strings.Contains(r.Err, text) {
		l.t.Errorf("%s: the error is %q, want %q", c.CommandType(), r.Err, text)
	}
}

// TestCapacityWorkload has three stages: a setup with a snapshot; a second of ordinary operation;
// and a failover, after which the node returns.
func TestCapacityWorkload(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	l := largeLab(t, *workloadNodes, *workloadDisks, *workloadDiskTB)
	v := l.createLarge(largeCreate(*workloadVolumeTiB<<40, 2, 1))
	l.mustSnap(v.id, wire.SnapshotCreate, "s")
	l.pass(500 * ms)
	if *workloadStages > 1 {
		v.put(2)
		l.pass(second)
		report.Findings(l.box(2).status().Problems)
	}
	if *workloadStages > 2 {
		v.restart(v.killOwner(3))
		v.expect(1, 3)
	}
}

var capacityLong = flag.Bool("capacity.long", false, "also 32 nodes with 60 disks each, and a new layout for 100 TiB")

func TestTheLargestClusters(t *testing.T) {
	if testing.Short() {
		t.Skip("it runs 32 nodes")
	}
	serve := func(nodes, disks, k, m int) {
		l := largeLab(t, nodes, disks, 15)
		l.refuses(largeCreate(100<<40, 29, 4), "32 in all at most")
		v := l.createLarge(largeCreate(100<<40, k, m))
		if used := len(v.data().Members); used != nodes*disks {
			t.Errorf("the volume is stored on %d of %d disks", used, nodes*disks)
		}
		v.restart(v.killOwner(2))
		v.expect(1, 2)
	}
	serve(32, 1, 28, 4)
	serve(3, 60, 2, 1)
	if *capacityLong {
		serve(32, 60, 28, 4)
	}
}

func TestTheLargestVolumesWithSnapshots(t *testing.T) {
	for _, thin := range []bool{false, true} {
		l, c := largeLab(t, 3, 12, 15), largeCreate(membership.MappedBytesMax, 2, 1)
		c.Thin = thin
		v := l.createLarge(c)
		l.mustSnap(v.id, wire.SnapshotCreate, "s")
		v.put(2)
		l.clone(v.id, cloning("s", 2))
		l.refuses(&membership.Grow{Vol: v.id, SizeBytes: c.SizeBytes + 4096}, "256 TiB at most")
		v.killOwner(3)
		v.expect(1, 3)
		v.expect(2, 1)
	}
}

func TestTheLargestGroup(t *testing.T) {
	l := &groupLab{lab: largeLab(t, 3, 1, 1)}
	for slot := range membership.Slot(membership.MaxGroupVolumes + 1) {
		l.vols = append(l.vols, l.createThin(slot+1, 4<<20))
	}
	l.refuses(&membership.GroupCreate{Name: "vm", Volumes: l.vols}, "at most 32 volumes")
	l.vols = l.vols[:membership.MaxGroupVolumes]
	l.must(1, &membership.GroupCreate{Name: "vm", Volumes: l.vols})
	l.take("all")
	l.stored("all")
}

// countReads counts the blocks that nodes read from each other's disks from now on.
func (l *lab) countReads() *int {
	blocks := 0
	for _, b := range l.boxes {
		b.loses = func(m *wire.PeerMessage) bool {
			if r, ok := m.Request.(*raid.ReqRead); ok {
				blocks += int(r.Count)
			}
			return false
		}
	}
	return &blocks
}

func TestAFlattenSkipsUnwrittenSpace(t *testing.T) {
	l := largeLab(t, 3, 1, 15)
	v := l.createLarge(largeCreate(200<<30, 2, 1))
	l.mustSnap(v.id, wire.SnapshotCreate, "first")
	v.sectors = append(v.sectors, 77<<21) // its home block is never written
	v.host.put(1, 77<<21, 1)
	clone := l.clone(v.id, cloning("", 2))
	blocks := l.countReads()
	if r := l.snap(1, clone, startFlatten); r.Err != "" {
		t.Fatal(r.Err)
	}
	l.untilIndependent(clone)
	if *blocks > 8*raid.BlocksPerRegion {
		t.Errorf("%d blocks were read", *blocks)
	}
	v.expect(2, 1)
}

func TestAMirrorReadsNothingFromOtherNodes(t *testing.T) {
	l := runningLab(t, 3)
	v := l.createLarge(largeCreate(3<<20, 1, 2))
	l.moveTo(v.id, 1, l.server(1).id%3+1)
	blocks := l.countReads()
	v.expect(1, 1)
	if *blocks != 0 {
		t.Errorf("%d blocks were read from other nodes", *blocks)
	}
}

// expectNeverDown waits for a condition, and checks every node's status in between.
func (l *lab) expectNeverDown(what string, done func() bool) {
	l.t.Helper()
	seen := make([]uint64, len(l.boxes))
	l.until(what, func() bool {
		for i, b := range l.boxes {
			if applied := b.node.State().Applied; applied != seen[i] {
				seen[i] = applied
				if s := b.status(); s.Health == "down" {
					l.t.Fatalf("node %d reports %+v", b.id, s.Problems)
				}
			}
		}
		return done()
	})
}

func TestALargeDiskIsEvacuatedInFewMigrations(t *testing.T) {
	l := largeLab(t, 3, 12, 15)
	v := l.createLarge(largeCreate(100<<40, 2, 1))
	disk, epoch := v.data().Extents[0].Shards[0].Disk, v.data().Epoch
	l.must(1, &membership.DiskEvacuate{Disk: disk, Gen: l.box(1).node.State().Disk(disk).AttachGen})
	l.expectNeverDown("the disk is empty", func() bool { return v.data().Member(disk) == nil })
	if handoffs := v.data().Epoch - epoch; handoffs > 40 {
		t.Errorf("%d handoffs", handoffs)
	}
	v.expect(1, 1)
}

func TestAStuckCutoverIsReportedAsDown(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	l.server(1).loses = func(m *wire.PeerMessage) bool { return m.Request != nil }
	l.must(1, &membership.Grow{Vol: vol, SizeBytes: 20 << 20})
	l.pass(3 * second)
	if slices.ContainsFunc(l.boxes, func(b *box) bool { return b.status().Volumes[0].Health != "down" }) {
		t.Errorf("the volume is %s", l.box(1).status().Volumes[0].Health)
	}
}

func TestLargeVolumesChangeTheirLayout(t *testing.T) {
	if testing.Short() {
		t.Skip("it scans 24 TiB")
	}
	sizes := []uint64{24 << 40}
	if *capacityLong {
		sizes = append(sizes, 100<<40)
	}
	for _, size := range sizes {
		l := largeLab(t, 4, 12, 15)
		v := l.createLarge(largeCreate(size, 2, 1))
		want := raid.Layout{K: 3, M: 1, UnitBytes: 4096}
		l.must(1, &membership.VolumeMove{Vol: v.id, Layout: want})
		l.until("the layout has changed", func() bool { return v.data().Layout == want && v.data().Active })
		v.expect(1, 1)
	}
}
