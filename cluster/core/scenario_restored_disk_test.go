package core

import (
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/raidtest"
)

// imagedMirror has a mirror on nodes 1 and 2, and a witness. Its first four blocks hold twos, and
// ones in an image of disk 2.
type imagedMirror struct {
	*lab
	vol   raid.VolumeID
	host  *station
	image *raidtest.Disk
}

func newImagedMirror(t *testing.T, thin bool) *imagedMirror {
	m := &imagedMirror{lab: runningLab(t, 3, 3)}
	m.setWall(1e12)
	m.vol = m.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 4 << 20, Thin: thin,
		Layout: raid.Layout{K: 1, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}).Volume
	m.host = m.station(1)
	m.host.fill(0, 4, 1)
	m.pass(14 * second)
	m.image = m.box(2).volumes[volumeAt{2, m.vol}].Copy()
	m.host.fill(0, 4, 2)
	m.host.shut()
	return m
}

// restore stops both nodes, and starts only the one with the image.
func (m *imagedMirror) restore() {
	m.stopNodes(1, 2)
	m.box(2).volumes[volumeAt{2, m.vol}] = m.image
	m.box(2).start(true)
	m.pass(3 * second)
}

func (m *imagedMirror) data() *raid.Volume { return m.box(3).node.State().Volume(m.vol).Data }

// expectStopped waits until the witness reports the volume with these texts.
func (m *imagedMirror) expectStopped(what, do string) {
	m.t.Helper()
	m.until("status says: "+what, func() bool {
		return slices.ContainsFunc(m.box(3).status().Alerts(), func(p report.Problem) bool {
			return p.Urgent && p.Cause == "" && strings.Contains(p.What, what) && strings.Contains(p.Do, do)
		})
	})
	if !m.host.unanswered(m.host.readRequest(1, 0)) {
		m.t.Fatal("a host reads from the volume")
	}
}

// keep chooses the restored side of a fork, or else the rewind that the preview offers.
func (m *imagedMirror) keep(restored bool) {
	m.t.Helper()
	c := &membership.KeepSide{Vol: m.vol, LastActive: m.data().LastActive, Fork: m.data().Fork}
	if !restored {
		c.Rewind = m.operate(3, wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: m.vol}).Rewind.Disks
	}
	m.must(3, c)
	m.until("the volume is served", func() bool { return m.server(1) != nil })
}

// expectOnEachDisk reads the first blocks from each disk alone.
func (m *imagedMirror) expectOnEachDisk(want ...byte) {
	m.t.Helper()
	for id := raid.NodeID(1); id <= 2; id++ {
		m.until("both disks are in sync", func() bool { return m.server(1) != nil && len(m.data().InSync()) == 2 })
		m.stopNodes(id)
		m.host.shut()
		m.host.reads(1, want...)
		m.box(id).start(true)
	}
}

func TestARestoredDiskWaitsForItsMirror(t *testing.T) {
	for _, siteOff := range []bool{false, true} {
		m := newImagedMirror(t, siteOff)
		if siteOff {
			m.must(3, &membership.Handoff{Vol: m.vol, Epoch: m.data().Epoch, Rest: true})
			m.until("the volume is off", func() bool { return m.data().Released == m.data().Epoch })
		} else {
			m.pass(14 * second)
		}
		m.restore()
		if siteOff {
			m.must(3, &membership.Handoff{Vol: m.vol, Epoch: m.data().Epoch})
		}
		m.expectStopped("(n2) went back to an older state than that of about 2001-09-09", "bring back disk 1 (n1)")
		m.box(1).start(true)
		m.expectOnEachDisk(2, 2, 2, 2)
	}
}

func TestAnAcceptedImageOverwritesTheDiskThatReturns(t *testing.T) {
	m := newImagedMirror(t, true)
	m.pass(14 * second)
	m.restore()
	m.expectStopped("went back", "--old-data")
	m.keep(false)
	m.box(1).start(true)
	m.expectOnEachDisk(1, 1, 1, 1)
}

func TestAForkWithoutNewWritesNeedsNoOperator(t *testing.T) {
	for _, thin := range []bool{false, true} {
		m := newImagedMirror(t, thin)
		m.restore()
		m.host.reads(1, 1, 1, 1, 1) // no floor has been recorded yet
		m.box(1).start(true)
		m.until("the volume is rewound", func() bool { return m.data().Rewinds == 1 && m.server(1) != nil })
		if !m.host.unanswered(m.host.write(1, 0, 9)) {
			t.Fatal("a host that has cached the old data may write")
		}
		m.expectOnEachDisk(2, 2, 2, 2)
	}
}

func TestAnOperatorKeepsEitherSideOfAFork(t *testing.T) {
	for restored, want := range map[bool][]byte{true: {1, 1, 1, 3, 3}, false: {2, 2, 2, 2, 0}} {
		m := newImagedMirror(t, true)
		m.restore()
		m.host.fill(3, 5, 3)
		m.box(1).start(true)
		m.expectStopped("disk 2 (n2) went back to the data of about 2001-09-09", "--dry-run")
		m.stopNodes(1, 2)
		m.box(2).start(true)
		m.pass(5 * second)
		m.expectStopped("disk 1 (n1) has newer writes", "--dry-run")
		m.box(1).start(true)
		m.pass(3 * second)
		m.keep(restored)
		m.expectOnEachDisk(want...)
	}
}

func TestFloorsCostOneEntryPerPeriodAndNoneWhenIdle(t *testing.T) {
	l := runningLab(t, 1)
	const volumes = 20
	for slot := range membership.Slot(volumes) {
		l.create(slot, 1, 0)
	}
	host := l.station(1)
	node := l.box(1).node
	l.pass(second)
	before, startNs := node.State().Applied, l.now
	for range 12 {
		for slot := range membership.Slot(volumes) {
			host.put(slot, 0, 1)
		}
		l.pass(second)
	}
	l.pass(14 * second)
	busy := node.State().Applied
	if entries := int64(busy - before); entries == 0 || entries > (l.now-startNs)/floorsEveryNs {
		t.Errorf("%d entries in %d s", entries, (l.now-startNs)/second)
	}
	if node.LastChange() != before {
		t.Errorf("entry %d needs a metadata backup, although only floors followed %d", node.LastChange(), before)
	}
	l.pass(20 * second)
	if idle := node.State().Applied - busy; idle > 0 {
		t.Errorf("%d entries while idle", idle)
	}
}

func TestAFloorCostsEachNodeOneWrite(t *testing.T) {
	l := runningLab(t, 3)
	for _, b := range l.boxes { // restarts must not put the nodes' periods out of step
		l.stopNodes(b.id)
		l.boot(b.id)
	}
	l.setWall(1e12)
	for _, b := range l.boxes {
		l.moveTo(l.create(membership.Slot(b.id), 2, 1), membership.Slot(b.id), b.id)
	}
	host := l.station(1)
	writeFor := func(periods int64) {
		for untilNs := l.now + periods*floorsEveryNs; l.now < untilNs; l.pass(500 * ms) {
			for _, b := range l.boxes {
				host.put(membership.Slot(b.id), 0, 1)
			}
		}
	}
	leader, _ := l.box(1).node.group.Leader()
	l.box(leader%3 + 1).logDelayNs = 20 * ms // it learns of each commit before it has stored the entry
	// The nodes fall into step within a few periods.
	writeFor(4)
	host.writeUntilFloor(1, 1)
	l.pass(second)
	before := l.box(1).node.State().Applied
	for _, b := range l.boxes {
		b.logWrites = 0
	}
	const periods = 2
	writeFor(periods)
	for _, b := range l.boxes {
		entries := int(b.node.State().Applied - before)
		if entries != 3*periods || b.logWrites > entries+periods { // one commit index for all three
			t.Errorf("node %d: %d writes for %d entries", b.id, b.logWrites, entries)
		}
	}
}

// The leader's later messages need no write of their own, but their answers must still wait.
func TestAFollowerAcknowledgesNothingWhileItsLogHangs(t *testing.T) {
	l := runningLab(t, 3)
	l.pass(second)
	leader, _ := l.box(1).node.group.Leader()
	follower, g := l.box(leader%3+1), l.box(leader).node.group
	stored := g.Applied()
	follower.hung = true
	l.commitBarriers(leader, 1)
	l.pass(100 * ms)
	if view := g.View(); view.Member(follower.id).Match != stored {
		t.Errorf("it has acknowledged entry %d, and stored %d", view.Member(follower.id).Match, stored)
	}
}

func TestAFloorKeepsTheTimeOfTheLastWrite(t *testing.T) {
	m := newImagedMirror(t, false)
	m.pass(30 * second)
	written := m.box(3).node.State().Floor(m.vol)
	m.moveTo(m.vol, 1, 3-m.data().Owner)
	m.pass(30 * second)
	if floor := m.box(3).node.State().Floor(m.vol); !floor.After(written) || floor.AtMs != written.AtMs {
		t.Errorf("the floor has changed from %+v to %+v", written, floor)
	}
}

func TestFloorsOfTheLargestClusters(t *testing.T) {
	volumes := 300
	if *capacityLong {
		volumes = 4096
	}
	l := newLab(t, 3)
	l.unchecked, l.batching = true, true
	l.found()
	first := l.create(0, 2, 1)
	l.moveTo(first, 0, 1)
	l.multiply(first, volumes)
	s, host := l.box(1).node.State(), l.station(1)
	before := s.Applied
	for _, v := range s.Volumes {
		mac := l.box(1).node.vols.of(v.ID()).MACs()[0][0]
		shelf := new(s.Addresses()).Numbers()[v.Slot.ShelfIndex()]
		header := aoe.Header{Dst: mac, Src: host.mac, Shelf: shelf, Slot: v.Slot.Minor()}
		write := aoe.ATA{AFlags: aoe.AFlagExtended | aoe.AFlagWrite, Sectors: 8, Command: aoe.ATAWriteExt}
		l.transmit(nil, append(aoe.AppendATARequest(nil, header, write), make([]byte, raid.BlockBytes)...))
	}
	l.pass(14 * second)
	if i := slices.IndexFunc(s.Volumes, func(v *membership.Volume) bool { return s.Floor(v.ID()).Seq == 0 }); i >= 0 {
		t.Errorf("volume %d has no floor 14 s after a write", i)
	}
	// The two steps after a write may fall into two periods.
	if entries := int(s.Applied - before); entries > 2*(volumes/membership.FloorsPerCommand+1) {
		t.Errorf("%d entries for %d volumes", entries, volumes)
	}
}

// A disk may lose its write cache in a power failure, so floors must lag behind the writes.
func TestAFloorIsProposedAfterADelay(t *testing.T) {
	l := newLab(t, 1)
	l.level = membership.MinServingLevel
	l.found()
	l.create(1, 1, 0)
	l.station(1).put(1, 0, 1)
	n := l.box(1).node
	before := n.State().Applied
	l.pass(floorAgeNs - 100*ms)
	early := n.State().Applied - before
	l.pass(2 * floorsEveryNs)
	if all := n.State().Applied - before; early > 0 || all != 1 {
		t.Errorf("%d entries, of which %d too early", all, early)
	}
}

// Such an image looks like a disk that has lost its journal, so the running owner cannot date it.
func TestTheAdviceForAnImageFromBeforeTheFirstWrite(t *testing.T) {
	m := &imagedMirror{lab: runningLab(t, 3, 3)}
	m.vol = m.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 4 << 20, Disks: raid.DiskSet{2},
		Layout: raid.Layout{K: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}).Volume
	m.pass(second)
	m.moveTo(m.vol, 1, 1)
	at := volumeAt{2, m.vol}
	image := m.box(2).volumes[at].Copy()
	m.host = m.station(1)
	m.host.fill(0, 1, 2)
	startWith := func(disk *raidtest.Disk) {
		m.stopNodes(2)
		m.box(2).volumes[at] = disk
		m.box(2).start(true)
		m.pass(3 * second)
	}
	current := m.box(2).volumes[at]
	startWith(image)
	m.until("status gives the advice", func() bool {
		return slices.ContainsFunc(m.box(3).status().Problems, func(p report.Problem) bool {
			return strings.Contains(p.Do, "put the current one back, then restart n1")
		})
	})

	startWith(current)
	m.stopNodes(1)
	m.box(1).start(true)
	m.host.shut()
	m.host.reads(1, 2)
}

// The image is only seconds old, but its disk had been stale for much longer.
func TestAnImageOfAStaleDiskWaitsForItsMirror(t *testing.T) {
	for _, failover := range []bool{false, true} {
		m := newImagedMirror(t, false)
		m.stopNodes(2)
		m.host.fill(0, 4, 3)
		m.host.shut()
		m.pass(15 * second)
		if failover {
			m.stopNodes(1)
			m.box(1).start(true)
		}
		m.image = m.box(2).volumes[volumeAt{2, m.vol}].Copy()
		m.box(2).start(true)
		m.until("the disk is resynced", func() bool { return len(m.data().InSync()) == 2 })
		m.restore()
		m.expectStopped("is not served", "")
		m.box(1).start(true)
		m.expectOnEachDisk(3, 3, 3, 3)
	}
}

// Metadata backups skip floors, but must not skip a change that comes between two floors.
func TestOnlyTrailingFloorsCountAsNoChange(t *testing.T) {
	var run floorRun
	lastChange := uint64(0)
	for i, entry := range "ccffcfcffcc" { // a change or a floor
		index := uint64(i + 1)
		if entry == 'f' {
			run.add(index)
		} else {
			lastChange = index
		}
		if got := run.lastChange(index); got != lastChange {
			t.Errorf("after entry %d, the last change is %d, want %d", index, got, lastChange)
		}
	}
}
