// Package disks finds, opens and recovers a node's disks, gives each a runner (package runner), and
// closes those that fail. It also adds and replaces disks for operators. Package diskpolicy decides
// which disks are to be open.
//
// Start with disks.go, which carries out the policy's orders. add.go and replace.go have the
// operators' requests, and status.go and remedy.go what the status says about the disks. renamed.go
// finds disks under new device names, and listed.go adds those of 'join --peers'.
package disks

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/mesh"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

const (
	// requestTimeout is how long the cluster may take to answer a command, and a disk to come into use.
	requestTimeout = 15 * time.Second
	// The bounds of store.Config.LateBytes.
	lateLeast, lateMost = 32 << 20, 256 << 20
)

// local is one of the node's paths, and the disk that it leads to. The core's goroutine owns it; probing and recovery run in goroutines of
// their own, which post what they found.
type local struct {
	*diskpolicy.Disk
	dev    device.Device // nil: it is closed, or the runner's
	runner *runner.Disk
	use    use
	found  found
	size   deviceSize
	drive  *driveWatch // nil: it was never open
	err    error       // of the last attempt to open it, for the log

	replayed atomic.Int32 // percent, while it is being opened
}

// use is what begins anew each time that a disk is opened.
type use struct {
	full      bool   // its queue was, and the node has been told that it cannot be used
	leftOut   bool   // likewise, as it is slow
	convertNs int64  // when to try again to bring it to a newer format
	format    uint32 // it has this one, or a newer one
	usage     *usage
	load      loadSample
}

// found is what goroutines that probe or recover a disk leave for the core.
type found struct {
	dev   device.Device
	ident store.Identity
	disk  *store.Disk
	has   []raid.Holding
	usage *usage
	used  diskpolicy.LastUse
	err   error
}

// Options is what the disks need of their node.
type Options struct {
	Dir    string // the node's data directory
	ID     datadir.Identity
	Config config.Config
	BootID raid.BootID
	Log    *slog.Logger
	Node   *core.Node // the core's goroutine only
	Inbox  *inbox.Inbox
	Poller *link.Poller
	Go     func(call func()) // see device.SubmitWith; may be nil

	Stats   func(disk string) runner.Stats
	Propose func(context.Context, membership.Body) (wire.AdminReply, error) // commits a command
	Cut     func(raid.NodeID)                                               // breaks the connection to a node
	Mesh    *mesh.Mesh
	Notice  func(key, what, do string) // see daemon.Runtime.SetNotice

	// The rest is for tests and labs: see daemon.Options.
	WrapDevice    func(path string, dev device.Device) device.Device
	Faults        bool
	VolatileCache bool
	HardDisks     bool
	Caps          func() device.Caps
}

// Manager brings this node's disks into use and takes failed ones out. The core's goroutine owns it, but any other may call methods with a context.
type Manager struct {
	opt    Options
	policy *diskpolicy.Policy // which disk is open, and as which one
	locals map[*diskpolicy.Disk]*local
	kept   list
	byID   map[raid.DiskID]*local // those that are open
	batch  []raid.DiskRequest
	bell   link.Source    // an eventfd that wakes the core when the kernel has ended an asynchronous read or write of a disk; FD -1: none
	wg     sync.WaitGroup // probes, recoveries, runners and syncers

	notedNs int64 // when the cluster was last told about the disks

	// closed signals, for each path, that the node has released the lock on its previous device.
	// An entry outlives the path's local, because a removed disk is forgotten before it is closed.
	closed map[string]<-chan struct{}

	erasures map[membership.UUID]*erasure // by disk

	replays replayMemory

	adding sync.Map // paths for which Add is running

	faultMu sync.Mutex
	faults  map[string]*device.FaultDevice // by path

	offloading bool // see Offload
}

// New returns a manager that Start has yet to start.
func New(opt Options) *Manager {
	ancestors := func() []membership.UUID { return datadir.LoadFounded(opt.Dir).Ancestors }
	m := &Manager{opt: opt, byID: map[raid.DiskID]*local{}, locals: map[*diskpolicy.Disk]*local{}, kept: list{dir: opt.Dir}, bell: link.Source{FD: -1},
		closed: map[string]<-chan struct{}{}, erasures: map[membership.UUID]*erasure{},
		policy: diskpolicy.New(diskpolicy.Options{Node: opt.ID.Node, Cluster: opt.ID.Cluster, Ancestors: ancestors})}
	if opt.Poller.Watches() {
		if fd, err := newBell(); err == nil { // else goroutines wait for disks
			m.bell.FD = fd
			opt.Poller.Watch(&m.bell)
		}
	}
	return m
}

// Runners iterates over the runners of all disks that volumes can use now. What is on the others is unknown.
func (m *Manager) Runners(yield func(*runner.Disk) bool) {
	for _, s := range m.byID {
		if !s.use.full && !s.use.leftOut && !yield(s.runner) {
			return
		}
	}
}

// Forward makes all timers of the disks advance, for tests of whole nodes.
func (m *Manager) Forward(by time.Duration) { m.policy.Forward(int64(by)) }

// Offload starts or stops leaving all requests and their results to the runners' goroutines.
func (m *Manager) Offload(on bool) { m.offloading = on }

// Collect takes the results of asynchronous reads and writes, if the bell was signalled. It reports
// whether it has woken the runners for that.
func (m *Manager) Collect() (woke bool) {
	if !m.bell.Readable {
		return false
	}
	m.bell.Readable = false
	var count [8]byte
	_, _ = unix.Read(m.bell.FD, count[:]) // resets the eventfd; the count does not matter
	for _, s := range m.byID {
		if m.offloading {
			s.runner.CollectSoon()
		} else {
			s.runner.CollectNow()
		}
	}
	return m.offloading
}

// Start probes all configured disks. Call it before the core runs.
func (m *Manager) Start() {
	managed, err := m.kept.load()
	if err != nil {
		m.opt.Log.Error("cannot read disks.json; using only the disks in config.toml", "err", err)
	}
	for _, path := range append(slices.Clone(m.opt.Config.Disks), managed...) {
		m.use(path)
	}
	go m.followRenames() // Close does not wait for it, because it reads devices that may hang
}

// use begins to use a path; one that is there already is probed again if it is not in use.
func (m *Manager) use(path string) {
	m.policy.Use(clock.BootNs(), path, m.kept.held[path])
	m.Follow(m.opt.Node.State())
}

// Follow compares the disks with a newly applied state, and with the time: it starts to use disks that waited for that or were attached again,
// and closes those that now belong to another node.
func (m *Manager) Follow(s *membership.State) {
	judged := diskpolicy.AfterRemoval(s, m.opt.ID.Node, m.opt.Mesh.WasRemoved)
	for _, o := range m.policy.Step(clock.BootNs(), judged) {
		x := m.locals[o.Disk]
		if x == nil {
			x = &local{Disk: o.Disk}
			m.locals[o.Disk] = x
		}
		switch o.Do {
		case diskpolicy.Probe:
			m.probe(x)
		case diskpolicy.Recover:
			m.recover(x, o)
		case diskpolicy.Close:
			m.closeDevice(x)
		case diskpolicy.Release:
			m.release(x, o.ID, o.Why)
		case diskpolicy.Halt:
			m.opt.Node.MeetHistory(clock.BootNs(), o.Evidence)
		case diskpolicy.EraseKeys:
			m.eraseKeys(x.Path, o.Identity, judged.Clone())
		case diskpolicy.Tell:
			m.report(*o.Report)
		}
	}
	for _, d := range m.policy.Disks {
		if d.News {
			d.News = false
			m.opt.Log.Error("disk unusable", "path", d.Path, "err", d.Err, "do", d.Do, "cause", m.lastError(d))
		}
	}
	now := clock.BootNs()
	format := s.DiskFormat()
	for _, x := range m.byID {
		if x.use.format < format && now >= x.use.convertNs {
			m.convert(x, format, now)
		}
	}
	m.forget(s)
}

// lastError returns why a path could last not be opened, with the whole chain of errors, or nil.
func (m *Manager) lastError(d *diskpolicy.Disk) error {
	if x := m.locals[d]; x != nil {
		return x.err
	}
	return nil
}

// convertAgainNs is the time between two attempts to bring a disk to the newest format.
const convertAgainNs = int64(30 * time.Second)

// convert lets a disk in use have a newer format, after all nodes have been upgraded.
func (m *Manager) convert(x *local, format uint32, now int64) {
	x.use.convertNs = now + convertAgainNs
	w := x.runner
	m.wg.Go(func() {
		if w.Convert(format) {
			m.opt.Inbox.Put(func() {
				if x.runner == w && x.State == diskpolicy.Open {
					x.use.format, x.use.convertNs = format, 0
					// Volumes that fit in pieces only may have waited for this.
					m.opt.Node.DiskHasSpace(clock.BootNs(), x.ID)
				}
			})
		}
	})
}

// probe reads a disk's identity.
func (m *Manager) probe(x *local) {
	closed, others, earlier := m.closed[x.Path], m.policy.Others(x.Disk), m.policy.Earlier(x.Disk)
	m.wg.Go(func() {
		if closed != nil {
			<-closed
		}
		out := &x.found
		if out.err = lockedBy(x.Path, earlier, nil); out.err != nil { // of two paths to one disk the first is used, whichever is read first
			out.dev = nil
		} else if out.dev, out.err = m.openDevice(x.Path); errors.Is(out.err, device.ErrLocked) {
			out.err = lockedBy(x.Path, others, out.err)
		}
		if out.err == nil {
			if out.ident, out.err = store.ReadIdentity(out.dev); out.err != nil {
				if left := store.FindRemains(out.dev); left != nil {
					out.err = &headlessError{left}
				}
			}
		}
		if out.err == nil {
			if _, backup, err := diskformat.ReadState(x.Path); err == nil { // a new disk has none
				out.used = diskpolicy.LastUseIn(backup)
			}
		}
		m.opt.Inbox.Put(func() { m.probed(x) }) // if the node has stopped, Close lets go of the device
	})
}

// probed takes what a probe has found.
func (m *Manager) probed(x *local) {
	f := x.found
	x.dev, x.found, x.err = f.dev, found{}, f.err
	var headless *headlessError
	if errors.As(f.err, &headless) && headless.left.Cluster != [16]byte{} {
		x.Ident = headless.left.Identity
	}
	s := m.opt.Node.State()
	x.LastUse = f.used
	m.policy.Read(clock.BootNs(), s, x.Disk, f.ident, trouble(x.Disk, f.err))
	m.Follow(s)
}

// closeDevice lets go of a path's device while the core goes on: the last one to close a block device waits until all that is in its cache is
// written, or given up.
func (m *Manager) closeDevice(x *local) {
	if x.dev == nil {
		return
	}
	dev, closed := x.dev, make(chan struct{})
	x.dev = nil
	m.closed[x.Path] = closed
	m.wg.Go(func() {
		defer close(closed)
		if err := dev.Close(); err != nil {
			m.opt.Log.Warn("cannot close disk", "path", x.Path, "err", err)
		}
	})
}

// recover makes a disk of the device that a probe has opened.
func (m *Manager) recover(x *local, o diskpolicy.Order) {
	memory, cache := m.opt.Config.Share(len(membership.Machines(m.opt.Node.State().Nodes).With(m.opt.ID.Node)))
	cfg := store.Config{Node: m.opt.ID.Node, BootID: m.opt.BootID, CacheBytes: int(m.opt.Config.Cache.Disk), LateBytes: m.lateBytes(cache),
		KeptBytes: int64(memory) / 2 / int64(len(m.policy.Disks)), AttachGen: o.Identity.AttachGen, Patient: o.Patient,
		Format: m.opt.Node.State().DiskFormat(), Clock: clock.BootNs}
	if o.Renamed {
		cfg.Identity = &o.Identity
	}
	cfg.HardDisk = m.isHardDisk(m.opt.Node.State().Disk(o.Identity.Disk))
	cfg.Pacing = true
	cfg.Progress = m.replayProgress(x)
	dev, path := x.dev, x.Path
	m.wg.Go(func() {
		if err := makePrivate(path); err != nil {
			m.opt.Log.Warn("all local users can read a disk file", "path", path, "err", err)
		}
		f := &x.found
		if f.disk, f.err = m.replays.open(dev, cfg, int64(memory)/4); f.err == nil {
			f.has = f.disk.Holdings()
			f.usage = &usage{}
			f.usage.count(f.disk)
		}
		m.opt.Inbox.Put(func() { m.opened(x) }) // likewise
	})
}

// makePrivate denies other users a disk file. One that an operator has created is usually readable
// by everybody, and it now holds volumes and the cluster's keys.
func makePrivate(path string) error {
	const others = 0o007
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Mode()&others == 0 {
		return err
	}
	return os.Chmod(path, info.Mode()&^others)
}

// replayProgress returns the function that reports a disk's recovery, for the status and the log.
func (m *Manager) replayProgress(x *local) store.Progress {
	x.replayed.Store(0)
	path := x.Path
	logged := time.Now()
	return func(percent int) {
		x.replayed.Store(int32(percent))
		if time.Since(logged) >= 5*time.Second {
			logged = time.Now()
			m.opt.Log.Info("replaying journal", "path", path, "percent", percent)
		}
	}
}

// lateBytes returns how much of what a disk has in its journal may wait in memory to be written in place: all of them together a quarter of
// the stripe caches.
func (m *Manager) lateBytes(cache config.ByteSize) int {
	return int(min(max(int64(cache)/4/int64(len(m.policy.Disks)), lateLeast), lateMost))
}

// opened puts a recovered disk to work.
func (m *Manager) opened(s *local) {
	x := s.found
	state := m.opt.Node.State()
	s.found, s.err = found{}, x.err
	if m.policy.Opened(clock.BootNs(), state, s.Disk, trouble(s.Disk, x.err)); s.State != diskpolicy.Open {
		m.Follow(state)
		return
	}
	s.dev, s.use = nil, use{usage: x.usage} // the device is the disk's now
	s.runner = runner.New(x.disk, runner.Options{ID: s.ID, Path: s.Path, Bell: m.bell.FD, Stats: m.opt.Stats(strconv.FormatUint(uint64(s.ID), 10)),
		Post: func(e *runner.Event) { m.opt.Inbox.Put(e) }, PostNow: func(e *runner.Event) { m.opt.Inbox.Add(e) }})
	m.byID[s.ID] = s
	m.hold(s.Path, s.Ident)
	s.runner.Start(&m.wg)
	m.opt.Log.Info("disk online", "disk", s.ID, "path", s.Path, "volumes", len(x.has))
	m.tell(s.ID, true, x.has, "in use: "+s.Path)
}

// tell tells the node whether it can use a disk. What it wants done then is for the core's next turn, which must come at once.
func (m *Manager) tell(d raid.DiskID, up bool, has []raid.Holding, why string) {
	m.opt.Node.DiskState(clock.BootNs(), d, up, has, why)
	m.opt.Inbox.Add(func() {})
}

// release takes a disk out of use that works.
func (m *Manager) release(s *local, id raid.DiskID, why string) {
	delete(m.byID, id)
	m.tell(id, false, nil, why)
	s.runner.Stop()
	m.closed[s.Path] = s.runner.Done()
}

// Event handles an event of a disk's runner.
func (m *Manager) Event(now int64, e *runner.Event) {
	s := m.byID[e.Runner.ID]
	if s == nil || s.runner != e.Runner {
		return // it was taken out of use
	}
	if e.Failed == nil {
		m.opt.Node.DiskReplies(now, e.Replies)
		s.runner.Recycle(e)
		return
	}
	delete(m.byID, s.ID)
	m.closed[s.Path] = e.Runner.Done()
	m.policy.Failed(now, s.Disk, failure(s.Disk, e.Failed))
	m.opt.Log.Error("disk failed", "disk", s.ID, "path", s.Path, "err", e.Failed)
	m.tell(s.ID, false, nil, "failed: "+s.Err)
}

func (m *Manager) report(c membership.DiskSetState) {
	m.wg.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		if _, err := m.opt.Propose(ctx, &c); err != nil && !errors.Is(err, inbox.ErrStopped) {
			m.opt.Log.Warn("cannot report disk state; retrying", "disk", c.Disk, "err", err)
		}
	})
}

// Tick does what is due: it tries again to open disks that could not be used, and uses disks whose queue has room again.
func (m *Manager) Tick(now int64) {
	for _, s := range m.byID {
		if !s.use.full || s.runner.Depth() > runner.QueueMax/2 {
			continue
		}
		if has, ok := s.runner.Holdings(); ok {
			s.use.full = false
			if !s.use.leftOut { // else it is used again when it is fast enough
				m.tell(s.ID, true, has, "its queue is served again")
			}
		}
	}
	m.Follow(m.opt.Node.State())
	if now-m.notedNs >= int64(time.Second) {
		m.notedNs = now
		m.noteDisks(now)
	}
	m.judgeDisks(now)
}

// Enqueue hands requests to the runners, keeping the order of each disk's. It returns whether another goroutine has become ready to run.
func (m *Manager) Enqueue(reqs []raid.DiskRequest) (woke bool) {
	for len(reqs) > 0 {
		id, rest := reqs[0].Env().Disk, reqs[:0]
		m.batch = m.batch[:0]
		for _, q := range reqs {
			if q.Env().Disk == id {
				m.batch = append(m.batch, q)
			} else {
				rest = append(rest, q)
			}
		}
		reqs = rest
		s := m.byID[id]
		if s == nil {
			continue
		}
		wait, begun := m.batch, false
		if !m.offloading {
			wait, begun = s.runner.StepNow(m.batch)
		}
		woke = woke || begun || len(wait) > 0
		if len(wait) > 0 && !s.runner.Enqueue(wait...) && !s.runner.Stopped() && !s.use.full { // else its last event, which is under way, says so
			m.overflow(s, wait)
		}
	}
	return woke
}

// overflow handles requests for which a disk's queue has no room. It breaks their streams: the connection to the peer that sent them, or the local
// one.
func (m *Manager) overflow(s *local, reqs []raid.DiskRequest) {
	m.opt.Log.Error("disk queue full; restarting its streams", "disk", s.ID, "queued", s.runner.Depth())
	for _, q := range reqs {
		m.opt.Cut(q.Env().From)
	}
	s.use.full = true // until there is room for the new streams: they would be broken at once
	m.tell(s.ID, false, nil, "its queue is full")
}

// Close stops and closes all disks. Call it when the core has ended.
func (m *Manager) Close() {
	m.replays.stop()
	for _, s := range m.locals {
		s.stopDriveWatch()
		if s.runner != nil {
			s.runner.Stop()
		}
	}
	m.wg.Wait()
	for _, s := range m.locals {
		if s.found.dev != nil { // it was opened when the core had ended
			s.dev = s.found.dev
		}
		m.closeDevice(s)
	}
	m.wg.Wait()
}

// CloseBell closes the eventfd that wakes the core. Call it after Close, when no disk can signal it any more.
func (m *Manager) CloseBell() {
	if m.bell.FD >= 0 {
		_ = unix.Close(m.bell.FD)
		m.bell.FD = -1
	}
}
