package daemon

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/clock"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// localDisk returns what a node says of one of its paths.
func localDisk(s *report.LocalStatus, path string) report.LocalDisk {
	for _, d := range s.LocalDisks {
		if d.Path == path {
			return d
		}
	}
	return report.LocalDisk{}
}

// copyFile lets the kernel copy, because a disk's worth of memory is slow under the race detector.
func copyFile(t testing.TB, to, from string) {
	t.Helper()
	source, err := os.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		_, err = io.Copy(target, source)
		err = errors.Join(err, target.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestANodeStartsWithoutTheDisksThatItMustNotUseAndSaysWhy(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	dir := n.lab.t.TempDir()
	paths := map[string]string{}
	for _, name := range []string{"clone", "foreign", "damaged", "blank", "absent", "locked"} {
		paths[name] = filepath.Join(dir, name)
	}
	n.kill()
	copyFile(t, paths["clone"], filepath.Join(n.dir, "disk"))
	for _, name := range []string{"foreign", "damaged", "blank", "locked"} {
		if err := diskformat.MakeFile(paths[name], 64<<20); err != nil {
			t.Fatal(err)
		}
	}
	dev, err := device.OpenFile(paths["foreign"])
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Format(dev, store.Identity{Cluster: [16]byte{9}, UUID: membership.UUID(uuid.New())}, store.FormatOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
	locked, err := device.OpenFile(paths["locked"])
	if err != nil {
		t.Fatal(err)
	}
	defer locked.Close()
	copyFile(t, paths["damaged"], filepath.Join(n.dir, "disk"))
	f, err := os.OpenFile(paths["damaged"], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, off := range []int64{100, 4096 + 100} { // both superblocks
		if _, err := f.WriteAt([]byte("rotten"), off); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	listed := n.listed()
	for _, p := range paths {
		listed = append(listed, p)
	}
	if err := datadir.WriteJSON(filepath.Join(n.dir, datadir.DisksFile), listed); err != nil {
		t.Fatal(err)
	}
	n.start()
	s := n.until("all disks are judged", func(s *report.LocalStatus) bool {
		judged := 0
		for _, d := range s.LocalDisks {
			if d.State == "absent" || d.State == "refused" {
				judged++
			}
		}
		return judged == 7
	})
	for name, want := range map[string]string{"foreign": "another cluster", "damaged": "damaged", "blank": "not formatted", "absent": "no such file",
		"locked": "in use"} {
		if d := localDisk(s, paths[name]); !strings.Contains(d.Err, want) || d.Do == "" {
			t.Errorf("%s: %q, do %q; want something with %q, and what to do", name, d.Err, d.Do, want)
		}
	}
	// Nobody can tell which of two copies is the disk.
	for _, path := range []string{paths["clone"], filepath.Join(n.dir, "disk")} {
		if d := localDisk(s, path); d.State != "refused" || !strings.Contains(d.Err, "copy of") {
			t.Errorf("one of two copies of a disk: %+v", d)
		}
	}
	if d := localDisk(s, paths["locked"]); strings.Contains(d.Do, "replace") {
		t.Errorf("a disk that another process uses: %q", d.Do)
	}
	if len(s.Problems) < 6 {
		t.Errorf("problems: %+v", s.Problems)
	}
}

func TestACopyOfADiskThatIsInUseIsRefused(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	clone := filepath.Join(n.dir, "clone")
	copyFile(t, clone, filepath.Join(n.dir, "disk"))
	var refused *refusal.Error
	_, err := n.r.disks.Add(l.within(patience), disks.AddRequest{Path: clone, Attach: 1})
	if !errors.As(err, &refused) || !strings.Contains(refused.What, "copy of disk 1") {
		t.Errorf("the copy: %v", err)
	}
	n.kill()
	n.start() // if it knew both paths now, it could not tell which is the disk
	n.until("the disk itself is in use", func(s *report.LocalStatus) bool { return localDisk(s, filepath.Join(n.dir, "disk")).State == "open" })
}

// restartedWithoutDisk returns a cluster's only node, whose disk has moved from path to path.away.
func restartedWithoutDisk(t *testing.T) (n *labNode, path string) {
	t.Helper()
	l := readyLab(t, 1, 1)
	n = l.nodes[0]
	path = filepath.Join(n.dir, "disk")
	n.kill()
	rename(t, path, path+".away")
	n.start()
	return n, path
}

func TestADiskThatComesBackIsUsedAgain(t *testing.T) {
	t.Parallel()
	n, path := restartedWithoutDisk(t)
	n.until("the disk is missed", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "absent" && s.Health != "healthy" })
	rename(t, path+".away", path)
	n.until("the disk is used", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" && s.Health == "healthy" })
}

// shrunkDevice is smaller than it was while it is told to.
type shrunkDevice struct {
	device.Device
	shrunk *atomic.Bool
}

func (d *shrunkDevice) Size() int64 {
	if d.shrunk.Load() {
		return d.Device.Size() / 2
	}
	return d.Device.Size()
}

// TestADiskThatCannotBeOpenedKeepsWhatItHolds: nothing that a node says of it destroys the only copy, force does not either, and when its
// device is what it was it is used again, without a restart.
func TestADiskThatCannotBeOpenedKeepsWhatItHolds(t *testing.T) {
	t.Parallel()
	shrunk, tries := new(atomic.Bool), new(atomic.Int64)
	l := readyLabWrapping(t, 1, func(_ int, _ string, dev device.Device) device.Device {
		tries.Add(1)
		return &shrunkDevice{dev, shrunk}
	})
	n := l.nodes[0]
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	c := l.open(1)
	data := pattern(1<<20, 11)
	l.write(c, data, 0)
	path := filepath.Join(n.dir, "disk")
	n.kill()
	shrunk.Store(true)
	n.start()
	s := n.until("the disk is refused", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "refused" && s.LeaseValid })
	d := localDisk(s, path)
	if !strings.Contains(d.Err, "has shrunk") || strings.Contains(d.Do, "--force") || !strings.Contains(d.Do, "clade disk replace 1 PATH") {
		t.Errorf("it is said of the disk: %q, do %q", d.Err, d.Do)
	}
	for _, q := range []disks.AddRequest{{Path: path}, {Path: path, Force: true}} {
		var refused *refusal.Error
		if _, err := n.r.disks.Add(l.within(patience), q); !errors.As(err, &refused) || !strings.Contains(refused.What, `"v1"`) ||
			!strings.Contains(refused.Next, "clade disk replace 1") {
			t.Fatalf("adding it anew, forced %t: %v", q.Force, err)
		}
	}
	tried := tries.Load()
	n.forward(time.Minute)
	n.until("it is refused again", func(s *report.LocalStatus) bool {
		if d := localDisk(s, path); d.Err == "" || d.Do == "" {
			t.Fatalf("while it is tried again nothing is said of it: %+v", d)
		}
		return localDisk(s, path).State == "refused" && tries.Load() > tried
	})
	shrunk.Store(false)
	n.forward(time.Minute)
	n.until("it is used again", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" && s.Health == "healthy" })
	l.expectData(c, data, 0)
}

// newDetached returns a cluster's only node, and the path of the disk that it has released.
func newDetached(t *testing.T) (n *labNode, path string) {
	t.Helper()
	l := readyLab(t, 1, 1)
	n = l.nodes[0]
	path = filepath.Join(n.dir, "disk")
	n.propose(&membership.DiskSetState{Disk: 1, Gen: 1, State: membership.DiskDetached})
	n.until("the disk is let go of", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "refused" })
	return n, path
}

// TestADiskOfTheClusterIsAddedAnewOnceItIsRemoved: while it is a member, number and disk belong together.
func TestADiskOfTheClusterIsAddedAnewOnceItIsRemoved(t *testing.T) {
	t.Parallel()
	n, path := newDetached(t)
	add := func() (diskformat.Added, error) {
		return n.r.disks.Add(n.lab.within(patience), disks.AddRequest{Path: path, Force: true})
	}
	if _, err := add(); err == nil || !strings.Contains(err.Error(), "clade disk remove 1") {
		t.Fatalf("a member was formatted: %v", err)
	}
	n.propose(&membership.DiskRemove{Disk: 1})
	if reply, err := add(); err != nil || reply.Disk != 2 {
		t.Fatalf("%+v, %v", reply, err)
	}
	n.until("it is used", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" && s.Health == "healthy" })
}

func TestADiskIsAddedToARunningNodeAndKnownAfterARestart(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	path := filepath.Join(n.dir, "second")
	reply, err := n.r.disks.Add(t.Context(), disks.AddRequest{Path: path, SizeBytes: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	if d := localDisk(n.status(), path); d.State != "open" || uint32(d.Disk) != reply.Disk {
		t.Fatalf("after adding it as disk %d: %+v", reply.Disk, d)
	}
	n.kill()
	n.start()
	l.withDisks(2)
}

func TestADetachedDiskIsLetGoOfAndUsedAgainWhenAttached(t *testing.T) {
	t.Parallel()
	n, path := newDetached(t)
	n.propose(&membership.DiskAttach{Disk: 1, Node: 1, Gen: 1})
	s := n.until("the disk is used again", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" })
	if s.AttachGens[1] != 2 {
		t.Fatalf("attach generation %d, want 2", s.AttachGens[1])
	}
}

// gated is a device that is closed when the gate is.
type gated struct {
	device.Device
	gate chan struct{}
}

func (d *gated) Close() error {
	<-d.gate
	return d.Device.Close()
}

// TestADetachedDiskIsAttachedBeforeItsDeviceIsClosed: its own node must not take the lock for somebody else's.
func TestADetachedDiskIsAttachedBeforeItsDeviceIsClosed(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n, gate := l.nodes[0], make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	defer open()
	n.kill()
	l.wrap = func(_ int, _ string, dev device.Device) device.Device { return &gated{dev, gate} }
	n.start()
	l.withDisks(1)
	path := filepath.Join(n.dir, "disk")
	for _, c := range []membership.Body{&membership.DiskSetState{Disk: 1, Gen: 1, State: membership.DiskDetached}, &membership.DiskAttach{Disk: 1, Node: 1, Gen: 1}} {
		if _, err := n.r.proposeCommand(l.within(patience), c); err != nil {
			t.Error(err)
		}
	}
	s := n.until("it is tried", func(s *report.LocalStatus) bool {
		d := localDisk(s, path)
		return d.State == "probing" || d.State == "absent"
	})
	if d := localDisk(s, path); d.Err != "" {
		t.Errorf("%+v", d)
	}
	open()
	n.until("it is used", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" })
}

// TestAStoppedNodeHasNoDiskOpen, not even one whose identity it had just read.
func TestAStoppedNodeHasNoDiskOpen(t *testing.T) {
	t.Parallel()
	n, path := restartedWithoutDisk(t)
	n.until("the disk is missed", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "absent" })
	last := func() {
		if err := os.Rename(path+".away", path); err != nil {
			t.Error(err)
		}
		n.r.disks.Forward(time.Minute)
		n.r.disks.Tick(clock.BootNs())
		time.Sleep(200 * time.Millisecond) // its identity is read
		n.r.begin()
	}
	// Each turn of the core looks into the inbox twice: what comes after that is left when it ends there.
	n.inspect(func(r *Runtime) {
		go func() { _ = r.inbox.Do(t.Context(), last) }()
		for !r.inbox.Waiting() {
			time.Sleep(time.Millisecond)
		}
	})
	<-n.r.Done()
	n.kill()
	dev, err := device.OpenFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
}

// A node that has lost power may begin with an older state than its disk has seen: it hears of the disk's last attachment a little later.
func TestADiskThatKnowsMoreThanItsNodeIsUsedWhenTheNodeHasHeardOfIt(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	path := filepath.Join(n.dir, "disk")
	n.kill()
	l.editIdentity(path, func(id *store.Identity) { id.AttachGen++ })
	n.start()
	n.until("the disk is refused", func(s *report.LocalStatus) bool { return strings.Contains(localDisk(s, path).Err, "generation 2") })
	for _, c := range []membership.Body{&membership.DiskSetState{Disk: 1, Gen: 1, State: membership.DiskDetached}, &membership.DiskAttach{Disk: 1, Node: 1, Gen: 1}} {
		n.propose(c)
	}
	n.until("the disk is used", func(s *report.LocalStatus) bool { return localDisk(s, path).State == "open" })
}

// TestADiskThatCannotBeReadForAMoment when its node starts is tried again, and has lost nothing: there is no other copy of it.
func TestADiskThatCannotBeReadForAMoment(t *testing.T) {
	waitsLong(t)
	n, path, data, loose := newLoose(t)
	l := n.lab
	n.until("it is not used", func(s *report.LocalStatus) bool {
		d := localDisk(s, path)
		return d.State == "refused" && strings.Contains(d.Err, store.ErrUnread.Error())
	})
	loose.Store(false)
	n.until("it is used", func(s *report.LocalStatus) bool {
		return localDisk(s, path).State == "open" && volumeIn(s, 1).Health == "healthy"
	})
	l.expectData(l.open(1), data, 0)
}

// newLoose returns a node that is being started anew while the journal of its disk, with the only copy of a volume that begins with data,
// cannot be read: a cable is loose.
func newLoose(t *testing.T) (n *labNode, path string, data []byte, loose *atomic.Bool) {
	t.Helper()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	n, data, loose = l.nodes[0], pattern(64<<10, 5), new(atomic.Bool)
	path = filepath.Join(n.dir, "disk")
	l.write(l.open(1), data, 0)
	n.kill()
	loose.Store(true)
	l.wrap = func(_ int, _ string, dev device.Device) device.Device {
		f := device.NewFaultDevice(dev)
		if a, err := store.Areas(dev); err != nil {
			t.Error(err)
		} else if loose.Load() {
			f.Set(device.Faults{Read: errors.New("no answer"), From: a.Journal.Offset, To: a.Journal.Offset + a.Journal.Bytes})
		}
		return f
	}
	n.start()
	return n, path, data, loose
}

// slowRecovery is a device of which nothing but the superblocks can be read before the gate is open.
type slowRecovery struct {
	device.Device
	gate chan struct{}
}

func (d *slowRecovery) ReadAt(p []byte, off int64) (int, error) {
	if off >= 8192 {
		<-d.gate
	}
	return d.Device.ReadAt(p, off)
}

// A disk that was recovering when its node stopped is closed once: the second time would be an error.
func TestANodeStopsWhileADiskRecovers(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n, gate := l.nodes[0], make(chan struct{})
	n.kill()
	var log logged
	l.log = slog.New(slog.NewTextHandler(&log, nil))
	l.wrap = func(_ int, _ string, dev device.Device) device.Device { return &slowRecovery{dev, gate} }
	n.start()
	n.until("it recovers", func(s *report.LocalStatus) bool {
		return localDisk(s, filepath.Join(n.dir, "disk")).State == "recovering"
	})
	n.r.begin()
	time.Sleep(500 * time.Millisecond) // the core has ended
	close(gate)
	n.kill()
	if got := log.lines("does not close"); len(got) > 0 {
		t.Errorf("the log says %q", got)
	}
}

// A cluster was founded anew and lost again, when it had only told one disk. That was missing at the next founding, so nobody knows the name on it.
func TestADiskOfALostFoundingIsAttachedByName(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 4<<20)
	want := pattern(4096, 1)
	l.write(l.open(1), want, 0)
	l.stopAll()
	n := l.nodes[0]
	path := filepath.Join(n.dir, "disk")
	l.editIdentity(path, func(id *store.Identity) { id.Cluster, id.AttachGen = [16]byte{9}, 99 })
	n.start()
	n.until("the disk is refused, and status says how to use it", func(s *report.LocalStatus) bool {
		d := localDisk(s, path)
		return d.State == "refused" && strings.Contains(d.Do, "clade disk attach 1 "+path)
	})
	n.useDisk(disks.AddRequest{Path: path, Attach: 1})
	l.expectData(l.open(1), want, 0)
	id := n.r.Identity()
	l.stopAll()
	if x := n.diskIdentity(); x.Cluster != [16]byte(id.Cluster) {
		t.Errorf("it still says that it is of cluster %x", x.Cluster)
	}
}
