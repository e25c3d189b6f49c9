package daemon

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/membership"
	"clade/raid"
	"clade/store/device"
)

// create makes volume e7.<slot> and waits until it is served and healthy.
func (l *lab) create(slot membership.Slot, layout raid.Layout, sizeBytes uint64) {
	l.t.Helper()
	name := "v" + string(rune('0'+slot))
	l.nodes[0].propose(&membership.Create{Slot: slot, Name: name, SizeBytes: sizeBytes, Layout: layout})
	l.nodes[0].until("the volume is healthy", func(s *report.LocalStatus) bool {
		return volumeIn(s, slot) != nil && volumeIn(s, slot).Health == "healthy"
	})
}

// owner waits until somebody serves a volume, and returns that node.
func (l *lab) owner(slot membership.Slot) *labNode {
	l.t.Helper()
	s := l.nodes[0].until("the volume has an owner", func(s *report.LocalStatus) bool { v := volumeIn(s, slot); return v != nil && v.Owner != 0 })
	return l.nodes[volumeIn(s, slot).Owner-1]
}

func volumeIn(s *report.LocalStatus, slot membership.Slot) *report.VolumeStatus {
	for i := range s.Volumes {
		if s.Volumes[i].Slot == slot {
			return &s.Volumes[i]
		}
	}
	return nil
}

// open returns an initiator's session with volume e7.<slot>.
func (l *lab) open(slot membership.Slot) *initiator.Client {
	l.t.Helper()
	mac := aoe.MAC{2, 0, 0, 0, 9, byte(len(l.t.Name())<<3) | byte(slot)}
	h, err := l.cluster.NewHost(mac)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(h.Close)
	c, err := h.NewClient(initiator.Config{MAC: mac, Shelf: 7, Slot: slot.Minor()})
	if err != nil {
		l.t.Fatal(err)
	}
	return c
}

func (l *lab) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(l.t.Context(), d)
	l.t.Cleanup(cancel)
	return ctx
}

func pattern(n int, seed uint64) []byte {
	p := make([]byte, n)
	rng := rand.New(rand.NewPCG(seed, 1))
	for i := 0; i+8 <= n; i += 8 {
		binary.LittleEndian.PutUint64(p[i:], rng.Uint64())
	}
	return p
}

// withDisks waits until all nodes with disks have them open.
func (l *lab) withDisks(n int) {
	l.t.Helper()
	l.allUp()
	l.nodes[0].until("all disks open", func(s *report.LocalStatus) bool {
		ok := 0
		for _, d := range s.Disks {
			if d.State == "ok" {
				ok++
			}
		}
		return ok == n
	})
}

var layout21 = raid.Layout{K: 2, M: 1, UnitBytes: 64 << 10}

func TestAVolumeSurvivesTheLossOfItsOwnerAndOfEachNodeInTurn(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	c := l.open(1)
	data := pattern(1<<20, 1)
	l.write(c, data, 4096)
	l.awaitInSync(1)
	for round := range 3 {
		n := l.owner(1)
		n.kill()
		l.expectData(c, data, 4096)
		data = pattern(1<<20, uint64(round)+2)
		l.write(c, data, 4096)
		n.start()
		l.withDisks(3)
		l.awaitInSync(1)
	}
}

func TestAllNodesRestartAndTheDataAreThere(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	c := l.open(1)
	data := pattern(3<<20, 7)
	l.write(c, data, 512)
	l.stopAll()
	l.startAll()
	l.expectData(c, data, 512)
}

func TestADrainedNodeHandsItsVolumesOverBeforeItStopsAndTakesThemAgainLater(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	n := l.owner(1)
	n.until("it is drained", func(*report.LocalStatus) bool {
		err := n.r.Drain(l.within(patience))
		if err != nil && !strings.Contains(err.Error(), "no other node can take them") { // on a busy machine they may be silent for a moment
			t.Fatal(err)
		}
		return err == nil
	})
	if v := volumeIn(n.status(), 1); v.Owner == n.r.id.Node {
		t.Fatalf("node %d still owns the volume after its drain", n.index+1)
	}
	n.kill()
	n.start()
	l.allUp()
	n.until("the drain is undone", func(s *report.LocalStatus) bool { return !s.Nodes[n.index].Draining })
}

// TestADrainIsUndoneThoughThatFailsAtFirst: the node has just got its term when the others die, and it has more to do than it takes on.
func TestADrainIsUndoneThoughThatFailsAtFirst(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	n := l.nodes[0]
	if err := n.r.handOver(l.within(patience), &membership.State{}, false); err != nil {
		t.Fatal(err)
	}
	l.nodes[1].kill()
	l.nodes[2].kill()
	n.until("no leader", func(s *report.LocalStatus) bool { return s.Leader == 0 })
	for range 256 { // what a node takes on at once
		go func() { _, _ = n.r.Admin(t.Context(), wire.AdminRequest{Kind: "scrub", Vol: 1}) }()
	}
	time.Sleep(100 * time.Millisecond)
	n.r.undrain()
	l.nodes[1].start()
	l.nodes[2].start()
	n.until("the drain is undone", func(s *report.LocalStatus) bool { return s.Leader != 0 && !s.Nodes[n.index].Draining })
}

// Otherwise the node would retry forever, and end every drain that an operator starts.
func TestADrainIsUndoneThoughItsFileWasDeleted(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 0)
	l.must(l.nodes[0].r.tryUndrain(filepath.Join(t.TempDir(), drainedFileName)))
}

// Otherwise volumes would return to a node that is about to stop.
func TestAStoppingNodeStaysDrainedInANewTerm(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	n := l.nodes[0]
	l.must(n.r.handOver(l.within(patience), &membership.State{}, false))
	row := func() (row membership.Node) {
		n.inspect(func(r *Runtime) { row = *r.node.State().Node(r.id.Node) })
		return row
	}
	before := row()
	l.nodes[1].propose(&membership.NodeRevoke{Node: before.ID, Term: before.Term, Yes: []raid.NodeID{1, 2, 3}})
	n.until("it has a new term", func(*report.LocalStatus) bool { return row().Term > before.Term && row().Held })
	for range 3 { // gives a proposal of the new term the time to commit
		n.propose(&membership.SetDraining{Node: 2})
	}
	if !row().Draining {
		t.Error("the new term has ended the drain")
	}
}

// TestADrainDoesNotWaitForWhatNobodyCanServe: its disk is missing, whoever owns it.
func TestADrainDoesNotWaitForWhatNobodyCanServe(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	plain := &membership.Create{Slot: 1, Name: "plain", SizeBytes: 4 << 20, Layout: raid.Layout{K: 1, UnitBytes: 64 << 10}, Disks: raid.NewDiskSet(3)}
	l.nodes[0].propose(plain)
	n := l.nodes[0]
	n.until("it is served", func(s *report.LocalStatus) bool { return volumeIn(s, 1) != nil && volumeIn(s, 1).Health == "healthy" })
	n.until("it is served here", func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		if v.Owner != 1 { // refused until the leader has heard that this node reaches the disk
			_, _ = n.r.proposeCommand(l.within(patience), &membership.Handoff{Vol: v.ID, Epoch: v.Epoch, Target: 1})
		}
		return v.Owner == 1 && v.Health == "healthy"
	})
	l.nodes[2].kill()
	n.until("it stands still", func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == "suspended" })
	if err := n.r.Drain(l.within(patience)); err != nil {
		t.Fatal(err)
	}
}

// slowDevice delays its syncs while it is told to.
type slowDevice struct {
	device.Device
	delayNs atomic.Int64
}

func (d *slowDevice) Sync() error {
	time.Sleep(time.Duration(d.delayNs.Load()))
	return d.Device.Sync()
}

func (d *slowDevice) WriteThrough(p []byte, off int64) (int, error) {
	time.Sleep(time.Duration(d.delayNs.Load()))
	return d.Device.WriteThrough(p, off)
}

func TestASlowDiskIsLeftOutAndComesBack(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	slow := make(chan *slowDevice, 8)
	l := readyLabWrapping(t, 3, func(node int, _ string, dev device.Device) device.Device {
		if node != 2 {
			return dev
		}
		d := &slowDevice{Device: dev}
		slow <- d
		return d
	})
	l.create(1, layout21, 4<<20)
	dev := <-slow
	c := l.open(1)
	dev.delayNs.Store(int64(5 * time.Second)) // longer than the owner waits
	data := pattern(64<<10, 3)
	l.write(c, data, 0)
	l.nodes[0].until("the slow disk is stale", func(s *report.LocalStatus) bool { return len(volumeIn(s, 1).Stale) == 1 })
	dev.delayNs.Store(0)
	l.nodes[0].until("it is in sync again", func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == "healthy" })
	l.expectData(c, data, 0)
}

func TestAFailedDiskIsReportedAndItsVolumeGoesOn(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	c := l.open(1)
	victim := l.nodes[1]
	path := victim.status().LocalDisks[0].Path
	if err := victim.r.disks.SetFault(disks.FaultRequest{Path: path, Write: true, Sync: true}); err != nil {
		t.Fatal(err)
	}
	data := pattern(256<<10, 5)
	l.write(c, data, 0)
	victim.until("the failure is reported", func(s *report.LocalStatus) bool {
		return s.LocalDisks[0].State == "failed" && s.Disks[1].State == "failed" && len(s.Problems) > 0
	})
	l.expectData(c, data, 0)
	other, _ := victim.addDisk("other", 2)
	victim.usesJust(other)
}

func TestOverloadDropsFramesAndNothingElse(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 16<<20)
	var wg sync.WaitGroup
	c := l.open(1)
	errs := make(chan error, 32)
	for w := range 16 {
		wg.Go(func() {
			data := pattern(256<<10, uint64(w))
			for range 4 {
				if err := c.WriteAt(l.within(patience), data, int64(w)<<20); err != nil {
					errs <- err
					return
				}
			}
			got := make([]byte, len(data))
			if err := c.ReadAt(l.within(patience), got, int64(w)<<20); err != nil {
				errs <- err
			} else if !bytes.Equal(got, data) {
				t.Errorf("writer %d reads something else", w)
			}
		})
	}
	wg.Wait()
	close(errs)
	for err := range errs {
		t.Error(err)
	}
	l.nodes[0].until("the volume is healthy after the load", func(s *report.LocalStatus) bool { return volumeIn(s, 1).Health == "healthy" })
}

// TestALostDiskIsReplacedByAnEmptyOneOfAnotherNode: it takes over number and shards, is filled from the others, and the lost one is
// refused when it comes back.
func TestALostDiskIsReplacedByAnEmptyOneOfAnotherNode(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 4, 4)
	l.nodes[0].propose(&membership.Create{Slot: 1, Name: "v", SizeBytes: 8 << 20, Layout: layout21,
		Disks: raid.NewDiskSet(1, 2, 3)})
	l.nodes[0].until("the volume is healthy", func(s *report.LocalStatus) bool { return volumeIn(s, 1) != nil && volumeIn(s, 1).Health == "healthy" })
	c := l.open(1)
	data := pattern(1<<20, 7)
	l.write(c, data, 8192)
	spare := l.nodes[3]
	path := filepath.Join(t.TempDir(), "new")
	q := disks.AddRequest{Path: path, SizeBytes: 128 << 20, Replace: 3}
	l.awaitInSync(1)
	l.nodes[2].kill()
	spare.until("its disk is stale, and its node's term over", func(s *report.LocalStatus) bool {
		held, v := true, volumeIn(s, 1)
		err := spare.r.inspect(l.within(patience), func(r *Runtime) { held = r.node.State().Node(3).Held })
		return err == nil && !held && v != nil && v.Health == "degraded" && len(v.InSync) == 2 && s.Nodes[2].State == "down"
	})
	reply, err := spare.r.disks.Add(l.within(patience), q)
	if err != nil || reply.Disk != 3 {
		t.Fatalf("%+v, %v", reply, err)
	}
	l.nodes[0].until("the new disk is in sync", func(s *report.LocalStatus) bool { return len(volumeIn(s, 1).InSync) == 3 })
	l.nodes[2].start()
	l.nodes[2].until("the lost disk is neither used nor missed", func(s *report.LocalStatus) bool {
		return s.LeaseValid && len(s.LocalDisks) == 0 && s.Health == "healthy"
	})
	l.nodes[0].kill()
	l.expectData(c, data, 8192)
}
