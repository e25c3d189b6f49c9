package daemon

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/core/front"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// replug gives a node's idle disk another path, which it returns, and fails I/O to the old path.
func (n *labNode) replug() string {
	n.lab.t.Helper()
	time.Sleep(5 * time.Second) // it is idle
	path, again := filepath.Join(n.dir, "disk"), filepath.Join(n.dir, "sdc")
	n.lab.must(n.r.disks.SetFault(disks.FaultRequest{Path: path, Read: true, Write: true, Sync: true}))
	copyFile(n.lab.t, again, path) // the same device
	n.lab.must(os.Remove(path))
	return again
}

// A disk that was unplugged for a moment has another name, and the node has not noticed yet that the former one is dead.
func TestForceSparesADiskThatCameBackUnderAnotherName(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	n := l.nodes[0]
	l.write(l.open(1), pattern(64<<10, 5), 0)
	again := n.replug()
	_, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: again, Force: true})
	var refused *refusal.Error
	if !errors.As(err, &refused) {
		t.Fatalf("the only copy of a volume was formatted: %v", err)
	}
}

// The patience of a former outage is not that of this one.
func TestEachOutageOfADiskIsWaitedFor(t *testing.T) {
	waitsLong(t)
	n, path, data, loose := newLoose(t)
	l := n.lab
	n.until("it is not used", func(s *report.LocalStatus) bool {
		return strings.Contains(localDisk(s, path).Err, store.ErrUnread.Error())
	})
	// Somebody pulls it out to look at its cable.
	rename(t, path, path+".out")
	n.forward(5 * time.Second)
	n.until("it is gone", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "absent" })
	// An hour later he puts it back. It answers a second later.
	n.forward(time.Hour)
	rename(t, path+".out", path)
	n.forward(5 * time.Second)
	s := n.until("it was tried", func(s *report.LocalStatus) bool {
		d := localDisk(s, path)
		return d.State == "refused" || d.State == "open"
	})
	loose.Store(false)
	if d := localDisk(s, path); d.State == "open" {
		t.Errorf("it was not waited for: %+v", d)
	}
	n.until("it is used", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" })
	l.expectData(l.open(1), data, 0)
}

// slowClose is a block device whose last close blocks until end is closed, as if it were flushing
// its cache.
type slowClose struct {
	device.Device
	begun *atomic.Bool
	end   chan struct{}
}

func (d *slowClose) Close() error {
	d.begun.Store(true)
	<-d.end
	return d.Device.Close()
}

// A node must not stand still because a disk that cannot be used takes long to close.
func TestADiskThatIsSlowToCloseHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	shrunk, closing, end := new(atomic.Bool), new(atomic.Bool), make(chan struct{})
	l := readyLabWrapping(t, 1, func(_ int, _ string, dev device.Device) device.Device {
		if !shrunk.Load() {
			return dev
		}
		return &slowClose{&shrunkDevice{dev, shrunk}, closing, end}
	})
	n := l.nodes[0]
	n.kill()
	shrunk.Store(true)
	n.start()
	free := sync.OnceFunc(func() { close(end) })
	defer free() // also when the core stands still
	n.until("the disk is being closed", func(*report.LocalStatus) bool { return closing.Load() })
	n.status() // the core answers meanwhile
	shrunk.Store(false)
	free()
}

// The node must not mistake its own lock on a removed disk for that of another process.
func TestAddingARemovedDiskWaitsUntilItIsClosed(t *testing.T) {
	t.Parallel()
	gate := make(chan struct{})
	finishClosing := sync.OnceFunc(func() { close(gate) })
	defer finishClosing()
	l := readyLabWrapping(t, 1, func(_ int, _ string, dev device.Device) device.Device {
		return &slowClose{dev, new(atomic.Bool), gate}
	})
	n := l.nodes[0]

	path, id := n.addDisk("removed", 0)
	n.propose(&membership.DiskRemove{Disk: id})
	n.until("the disk is closing", func(s *report.LocalStatus) bool { return localDisk(s, path).State != "open" })
	again := disks.AddRequest{Path: path, Force: true}
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(200*time.Millisecond, cancel)
	if _, err := n.r.disks.Add(ctx, again); !errors.Is(err, context.Canceled) {
		t.Fatalf("the request did not wait for the disk: %v", err)
	}
	finishClosing()
	if _, err := n.r.disks.Add(l.within(patience), again); err != nil {
		t.Fatal(err)
	}
}

// What could not be told while there was no quorum is told later.
func TestTheClusterHearsThatADiskWorksAgain(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	path := filepath.Join(l.nodes[0].dir, "disk")
	if err := l.nodes[0].r.disks.SetFault(disks.FaultRequest{Path: path, Sync: true}); err != nil {
		t.Fatal(err)
	}
	l.write(l.open(1), pattern(64<<10, 5), 0)
	failed := func(s *report.LocalStatus) bool { return len(s.Disks) == 3 && s.Disks[0].State == "failed" }
	for _, n := range l.nodes {
		n.until("disk 1 has failed", failed)
	}
	l.stopAll()
	l.nodes[0].start() // the others' machines take longer
	l.nodes[0].until("the disk works", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" })
	time.Sleep(12 * time.Second)
	l.nodes[1].start()
	l.nodes[2].start()
	l.allUp()
	l.nodes[1].until("the disk that works has not failed", func(s *report.LocalStatus) bool { return !failed(s) })
}

// A disk that died while its machine was off is lost as well.
func TestASpareTakesThePlaceOfADiskThatDoesNotComeBack(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := newLabWith(t, 4, 4, func(c *config.Config) { c.Spare = config.Duration(5 * time.Second) })
	l.withDisks(4)
	create := &membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20, Layout: layout21, Disks: raid.NewDiskSet(1, 2, 3)}
	l.nodes[0].propose(create)
	l.nodes[0].until("it is served", func(s *report.LocalStatus) bool { v := volumeIn(s, 1); return v != nil && v.Health == "healthy" })
	n := l.nodes[2]
	n.kill()
	if err := os.Remove(filepath.Join(n.dir, "disk")); err != nil {
		t.Fatal(err)
	}
	n.start()
	l.nodes[0].until("node 3 is back", func(s *report.LocalStatus) bool { return s.Nodes[2].State == "up" })
	l.nodes[0].until("its disk is missed, or has been replaced since", func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		return (v != nil && len(v.InSync) == 2) || s.Disks[2].Node == 4
	})
	l.nodes[0].until("the volume is whole again", func(s *report.LocalStatus) bool {
		v := volumeIn(s, 1)
		return v != nil && v.Health == "healthy" && len(v.InSync) == 3 && s.Disks[2].Node == 4
	})
}

// The process dies when the cluster has taken a disk, and before its node has written down where it is.
func TestADiskThatWasBeingAddedIsUsedAfterACrash(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	path := filepath.Join(n.dir, "second")
	if err := diskformat.MakeFile(path, 64<<20); err != nil {
		t.Fatal(err)
	}
	p, err := diskformat.Probe(path, n.r.id.Cluster)
	if err != nil {
		t.Fatal(err)
	}
	// What AddDisk does up to the moment of the crash.
	if _, err := p.Format(n.r.id, func(c *membership.DiskAdd) (wire.AdminReply, error) {
		if err := datadir.WriteJSON(filepath.Join(n.dir, datadir.DisksFile), append(n.listed(), path)); err != nil {
			return wire.AdminReply{}, err
		}
		return n.r.proposeCommand(t.Context(), c)
	}); err != nil {
		t.Fatal(err)
	}
	n.kill()
	n.start()
	n.until("it is used", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" })
}

// Without them the guardian cannot tell a new member of its worker's death, however long the node has run since.
func TestThePeersAreKeptForTheGuardianWhenThereIsRoomAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 1)
	full := filepath.Join(l.nodes[0].dir, datadir.PeersFile+".new")
	if err := os.Mkdir(full, 0o700); err != nil { // as if there were no room for the file
		t.Fatal(err)
	}
	l.add(false)
	time.Sleep(2 * watchEvery)
	if err := os.Remove(full); err != nil {
		t.Fatal(err)
	}
	l.nodes[0].until("it has written down both nodes", func(*report.LocalStatus) bool {
		var known []mesh.Peer
		return datadir.ReadJSON(filepath.Join(l.nodes[0].dir, datadir.PeersFile), &known) == nil && len(known) == 2
	})
}

// The way that docs/operate/disks.md names for a disk that has another name now.
func TestADiskThatCameBackUnderAnotherNameIsAttached(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	again := n.replug()
	if _, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: again, Attach: 1}); err != nil {
		t.Errorf("%v; do %q", err, localDisk(n.status(), again).Do)
	}
}

// runner returns the runner of a node's disk.
func (n *labNode) runner() (w *runner.Disk) {
	n.lab.t.Helper()
	n.inspect(func(r *Runtime) {
		for w = range r.disks.Runners {
		}
	})
	return w
}

// hold has a disk's runner stand still, as if its device did not answer, until release is called.
func hold(w *runner.Disk) (release func()) {
	held, end := make(chan struct{}), make(chan struct{})
	go w.Use(func(*store.Disk) {
		close(held)
		<-end
	})
	<-held
	return func() { close(end) }
}

// A full queue must not make the core run in circles.
func TestAFullQueueDoesNotKeepTheCoreBusy(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	n, c := l.nodes[0], l.open(1)
	w := n.runner()
	release := n.overflow(w, c)
	time.Sleep(2 * time.Second)
	full := slices.DeleteFunc(n.status().Events, func(e report.HistoryEvent) bool { return !saysQueueIsFull(e) })
	release()
	if len(full) > 20 {
		t.Errorf("%d events say that the queue is full", len(full))
	}
}

// overflow stalls a disk and fills its queue, and waits until a client's write finds it full.
func (n *labNode) overflow(w *runner.Disk, c *initiator.Client) (release func()) {
	n.lab.t.Helper()
	release = hold(w)
	q := make([]raid.DiskRequest, runner.QueueMax)
	for i := range q {
		q[i] = &raid.ReqVerify{Envelope: raid.Envelope{Vol: 99, Disk: 1}}
	}
	for !w.Enqueue(q[w.Depth():]...) { // the core may have queued something just now
	}
	ctx := n.lab.within(patience)
	go func() { _ = c.WriteAt(ctx, pattern(4096, 1), 0) }()
	n.until("the queue is full", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Events, saysQueueIsFull)
	})
	return release
}

func saysQueueIsFull(e report.HistoryEvent) bool { return e.Text == "disk 1: its queue is full" }

// A disk that has failed may take long to close. Until then nobody else can have it, but this node must not take itself for somebody else.
func TestADiskThatHasFailedIsReplacedWhenItIsClosed(t *testing.T) {
	closing, end := new(atomic.Bool), make(chan struct{})
	l := readyLabWrapping(t, 1, func(_ int, _ string, dev device.Device) device.Device {
		return &slowClose{dev, closing, end}
	})
	n := l.nodes[0]
	path := filepath.Join(n.dir, "disk")
	if err := n.r.disks.SetFault(disks.FaultRequest{Path: path, Sync: true}); err != nil {
		t.Fatal(err)
	}
	w := n.runner()
	w.Enqueue(&raid.ReqShards{Envelope: raid.Envelope{Vol: 99, Disk: 1}, Shards: []raid.ShardRef{{Gen: 1, Regions: 1}}})
	free := sync.OnceFunc(func() { close(end) })
	defer free() // whatever happens
	n.until("it has failed, and is being closed", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "failed" && closing.Load() })
	time.AfterFunc(2*time.Second, free)
	if _, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: path, Replace: 1, Force: true}); err != nil {
		t.Error(err)
	}
}

// A volume that is deleted while a disk's queue is full leaves its room all the same.
func TestADeletedVolumeLeavesADiskWhoseQueueWasFull(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	n, c := l.nodes[0], l.open(1)
	w := n.runner()
	release := n.overflow(w, c)
	reply, err := n.r.Admin(l.within(patience), wire.AdminRequest{Kind: "delete", Vol: volumeIn(n.status(), 1).ID})
	release()
	if err != nil || reply.Err != "" {
		t.Fatal(err, reply.Err)
	}
	n.until("the disk holds no volume", func(*report.LocalStatus) bool {
		held := 1
		w.Use(func(d *store.Disk) { held = len(d.Volumes()) })
		return held == 0
	})
}

// fullPort is an interface that takes no address while it is full.
type fullPort struct {
	link.Port
	full atomic.Bool
}

func (p *fullPort) Join(mac aoe.MAC) error {
	if p.full.Load() {
		return syscall.ENOBUFS
	}
	return p.Port.Join(mac)
}

func TestAServingMACThatWasRefusedIsJoinedLater(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 0)
	n := l.nodes[0]
	n.kill()
	port := &fullPort{}
	l.wrapPort = func(p link.Port) link.Port {
		port.Port = p
		return port
	}
	n.start()
	port.full.Store(true)
	joined := n.port.Stats().JoinedMACs
	n.inspect(func(r *Runtime) {
		for i := range byte(2) {
			r.san.Change([]front.LinkChange{{MAC: aoe.MAC{2, 9, 9, 9, 9, i}, Join: true}})
		}
		if n.port.Stats().JoinedMACs != joined {
			t.Error("a full interface takes an address")
		}
	})
	port.full.Store(false)
	n.until("the addresses are joined", func(*report.LocalStatus) bool { return n.port.Stats().JoinedMACs == joined+2 })
}
