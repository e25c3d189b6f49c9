package daemon

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"clade/aoe/link"
	"clade/cluster/core"
	"clade/cluster/core/front"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks"
	"clade/cluster/daemon/inbox"
	"clade/cluster/daemon/nvmetcp"
	"clade/cluster/daemon/offload"
	"clade/cluster/daemon/san"
	"clade/cluster/local/clock"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/raid/owner"
	"clade/store"
	"clade/store/device"
	"clade/store/raftlog"
)

// durableAfter exceeds the 5 s of writes that a drive may lose: see docs/dev/power-cuts.md.
const durableAfter = 6 * time.Second

// Options configures a node. Dir and Config are required; the rest is for tests, for clusters in one process, and for labs.
type Options struct {
	Dir    string        // made by Init or Join
	Config config.Config // with defaults; see config.Load
	Log    *slog.Logger
	// Ports replaces the interfaces of Config.SAN, one per path. The runtime closes them.
	Ports []link.Port
	// SocketBytesMax caps the socket buffers of the SAN interfaces; 0: only the system does.
	SocketBytesMax int
	// Listener replaces Config.Listen. The runtime closes it.
	Listener  net.Listener
	Transport mesh.Transport // how to reach the other nodes; the zero value is TCP
	// WrapDevice, if set, wraps the device of every disk.
	WrapDevice func(path string, dev device.Device) device.Device
	// VolatileCache keeps unsynced writes in memory, so that a killed process loses them as in a power cut.
	VolatileCache bool
	// DurableAfter shortens the time for which drives are expected to lose committed writes.
	DurableAfter time.Duration
	// HardDisks gives all disks the timing of a hard disk.
	HardDisks bool
	// DiskCaps, if set, gives all disks the timing of a cloud disk with these caps.
	DiskCaps func() device.Caps
	// LogDelay, if set, returns how much longer a commit of the Raft log takes.
	LogDelay func() time.Duration
	// Offload says when the core loop leaves its I/O to other goroutines.
	Offload offload.Rule
	// BeginTurn, if set, is called before each turn of the core loop, and its result afterwards.
	// continues is false if another goroutine has taken over the loop meanwhile.
	BeginTurn func() (end func(continues bool))
	// Physical says that no hypervisor can pause this node alone, whatever its CPU says.
	Physical bool
	// FaultSocket lets the admin API inject faults into disks.
	FaultSocket bool
	Mounted     MountedFiles
	// Admin opens the node's admin API, once the node holds its lock. The result is closed when the node ends.
	Admin func(*Runtime) (io.Closer, error)
}

// Runtime is a running node.
type Runtime struct {
	opt     Options
	cfg     config.Config
	id      datadir.Identity
	log     *slog.Logger
	node    *core.Node // the core's goroutine only
	mesh    *mesh.Mesh
	peers   *peers
	keys    *keyring.Keyring
	state   *guardian.StateFile
	raft    *raftlog.Log
	store   *storage
	disks   *disks.Manager
	door    io.Closer              // result of Options.Admin; nil: none
	page    atomic.Pointer[string] // see SetPage
	inbox   inbox.Inbox
	stats   metrics
	events  *recorder
	looks   looks
	copies  *copyKeeper
	clients *clientKeeper

	san    *san.SAN
	nvme   *nvmetcp.Server // nil: the node does not listen
	calls  map[uint64]*adminCall
	callID uint64
	next   nextSleep
	clock  clockChecks
	loop   coreLoop

	startedMs int64 // CLOCK_REALTIME

	undrainOnce sync.Once

	stop   atomic.Bool
	failed atomic.Pointer[error]
	done   chan struct{} // closed when everything has ended
	quit   chan struct{} // closed when stopping begins
	wg     sync.WaitGroup
}

// Start starts a node from its data directory. It returns when the node runs; Status shows when it has its lease term and serves.
func Start(opt Options) (*Runtime, error) {
	r := &Runtime{opt: opt, cfg: opt.Config.WithDefaults(), log: opt.Log, startedMs: link.RealtimeNs() / 1e6,
		calls: map[uint64]*adminCall{}, done: make(chan struct{}), quit: make(chan struct{})}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	r.copies, r.clients = newCopyKeeper(r), newClientKeeper(r)
	r.stats = newMetrics(r)
	if err := r.open(); err != nil {
		r.closeAll()
		return nil, err
	}
	r.start()
	return r, nil
}

// open acquires everything that can fail, before any goroutine runs.
func (r *Runtime) open() error {
	if err := r.cfg.Validate(); err != nil && r.opt.Listener == nil {
		return fmt.Errorf("%s: %w", r.opt.Dir, err)
	}
	var err error
	if r.id, err = datadir.LoadIdentity(r.opt.Dir); err != nil {
		return err
	}
	r.log = r.log.With("node", r.id.Name)
	r.events = newRecorder(r)
	r.looks.notifier = newNotifier(r)
	if r.cfg.Node != r.id.Name {
		r.cfg.Notes = append(slices.Clip(r.cfg.Notes), config.RenamedText(r.cfg.Node, r.id.Name))
	}
	if r.keys, err = keyring.Open(r.opt.Dir); err != nil {
		return err
	}
	r.keys.Plain = r.cfg.Plain
	if err := r.lockDirectory(); err != nil {
		return err
	}
	if r.raft, err = raftlog.Open(filepath.Join(r.opt.Dir, datadir.RaftFile)); errors.Is(err, raftlog.ErrCorrupt) {
		return r.damagedLog(err)
	}
	if err != nil {
		return err
	}
	caught, err := r.catchUp()
	if err != nil {
		return err
	}
	if err := device.SyncDir(r.opt.Dir); err != nil { // the log file may be new: its name must be durable before the node votes
		return fmt.Errorf("data directory: %w", err)
	}
	if r.opt.Listener == nil {
		if r.opt.Listener, err = r.cfg.ListenTo(r.opt.Transport); err != nil {
			return err
		}
	}
	if r.cfg.Advertise == "" {
		r.cfg.Advertise = r.opt.Listener.Addr().String()
	}
	if err := r.openHostNetworks(); err != nil {
		return err
	}
	logEnd, err := r.raft.LastIndex()
	if err != nil {
		return fmt.Errorf("the Raft log: %w", err)
	}
	if err := r.checkKeyFiles(logEnd); err != nil {
		return err
	}
	r.mesh = mesh.New(mesh.Options{LogEnd: logEnd, Self: r.id.Self(), Transport: r.opt.Transport, Listener: r.opt.Listener, Keys: r.keys.Keys, Log: r.log,
		Put: r.inbox.Put, Join: r.admit, Direct: r.san.Poller().Watches(),
		Lineages: lineages{r}, Request: r.events.answerPeer})
	if err := r.newNode(caught); err != nil {
		return err
	}
	if err := r.keys.Begin(r.node.State(), r.id.Node); err != nil {
		return err
	}
	r.peers = newPeers(r)
	r.store = newStorage(r.raft, r.state, r.id, r.inbox.Put)
	r.store.delay = r.opt.LogDelay
	r.disks = disks.New(disks.Options{Dir: r.opt.Dir, ID: r.id, Config: r.cfg, BootID: r.state.BootID, Log: r.log, Node: r.node, Inbox: &r.inbox, Poller: r.san.Poller(),
		HardDisks: r.opt.HardDisks, Caps: r.opt.DiskCaps,
		Stats: r.stats.disk, Propose: r.proposeCommand, Cut: r.peers.cut, Mesh: r.mesh, Notice: r.SetNotice,
		WrapDevice: r.opt.WrapDevice, Faults: r.opt.FaultSocket, VolatileCache: r.opt.VolatileCache, Go: r.loop.Go})
	if r.opt.Admin == nil {
		return nil
	}
	r.door, err = r.opt.Admin(r) // last: it answers requests at once, which need the core
	return err
}

// lockDirectory makes this process the node's only one, and completes the data directory.
func (r *Runtime) lockDirectory() (err error) {
	r.state, err = guardian.OpenState(r.opt.Dir, guardian.LockWait) // before the first message
	if errors.Is(err, guardian.ErrLocked) {
		return refusal.New("see its status: "+refusal.Command("status", "--dir", r.opt.Dir),
			"the node in %s is running already", r.opt.Dir)
	}
	if err == nil {
		err = datadir.FinishFounding(r.opt.Dir)
	}
	if err != nil {
		return err
	}
	return datadir.RebuildDisks(r.opt.Dir, r.cfg.Disks) // if it cannot write, neither can the log
}

// openHostNetworks opens the SAN interfaces, and prepares the NVMe/TCP server for keepNVMe.
func (r *Runtime) openHostNetworks() (err error) {
	r.san, err = san.Open(san.Options{Interfaces: r.cfg.SAN, Ports: r.opt.Ports, Shelf: r.id.Shelf,
		SectorCount: r.id.SectorCount, Log: r.log, Errors: r.stats.sanErrors,
		Node: uint32(r.id.Node), Hand: func(frames []front.SANFrame) { r.node.Frames(clock.NearBootNs(), frames) },
		Cluster:        r.id.Cluster,
		SocketBytesMax: r.opt.SocketBytesMax,
		Dropped:        func(path int) { r.node.PathDropped(clock.NearBootNs(), path) }})
	if err != nil {
		return err
	}
	r.inbox.Wake, r.inbox.Quit = r.san.Wake, r.quit
	if len(r.cfg.NVMe.Listen) > 0 {
		r.nvme = nvmetcp.Serve(nvmetcp.Options{NowNs: clock.BootNs, Wake: r.san.Wake, Poller: r.san.Poller, Log: r.log})
	}
	return nil
}

// newNode makes the pure node from what is stored. caught: that has just caught up with the disks.
func (r *Runtime) newNode(caught bool) error {
	revoked, err := loadRevoked(r.raft)
	if err != nil {
		return err
	}
	var seed [8]byte
	if _, err := rand.Read(seed[:]); err != nil {
		return fmt.Errorf("random seed: %w", err)
	}
	t, macs := r.cfg.Timing, r.san.MACs()
	opt := core.Options{
		ID: r.id.Node, Cluster: r.id.Cluster, Shelf: r.id.Shelf, Storage: r.raft, Revoked: revoked, Clients: r.clients.load(),
		Info:      r.cfg.NodeInfo(len(macs)),
		Release:   Release(),
		Virtual:   !r.opt.Physical && mayBeVirtual(),
		NVMe:      nvmeOptions(r.cfg.NVMe),
		ProofTerm: r.state.Proof(r.id.Cluster, r.id.Node),
		Paths:     len(macs), PathMACs: macs, Seed: binary.LittleEndian.Uint64(seed[:]),
		HeartbeatNs: int64(t.Heartbeat), CacheBytes: int(r.cfg.Cache.Total), CacheVolumeBytes: int(r.cfg.Cache.Volume),
		Group: consensus.Options{TickNs: int64(t.RaftTick), ElectionTicks: int(t.Election / t.RaftTick),
			HeartbeatTicks: int(t.RaftHeartbeat / t.RaftTick), Observer: r.events},
		Lease:     lease.VoterOptions{PromiseNs: int64(t.Lease)},
		DurableNs: int64(cmp.Or(r.opt.DurableAfter, durableAfter)),
		Owner: owner.Config{ScrubNs: max(int64(r.cfg.Scrub), 0), Lend: store.Lend,
			SettleNs: int64(r.opt.DurableAfter)},
		Planner: plan.Config{SpareNs: max(int64(r.cfg.Spare), 0), RebuildNs: max(int64(r.cfg.Spare), 0),
			Restored: caught},
	}
	opt.Divergence, _ = r.raft.Meta(membership.DivergenceKey)
	r.node, err = core.New(clock.BootNs(), opt)
	if errors.Is(err, membership.ErrSnapshotLevel) {
		return refusal.New("install the release that the other nodes run, and restart this node", "this release is too old for the cluster: %v", err)
	}
	if err == nil {
		r.node.ServeFrom(membership.MinServingLevel)
		r.node.Machine().Settings = &wire.Settings{Lease: int64(t.Lease), Heartbeat: int64(t.Heartbeat), RaftTick: int64(t.RaftTick),
			RaftHeartbeat: int64(t.RaftHeartbeat), Election: int64(t.Election), Spare: max(int64(r.cfg.Spare), 0)}
		r.node.Machine().Duties, r.node.Machine().Declined = r.cfg.Duties(), r.cfg.Declined
		r.node.Machine().CacheBytes = r.cfg.Caches()
		r.node.Copied(clock.BootNs(), []uint64{}) // until the copies on the disks have been looked at, no answer may count on them
	}
	return err
}

// start starts all goroutines; see the package comment.
func (r *Runtime) start() {
	r.keepTime()
	r.wg.Go(r.store.run)
	r.events.Start()
	r.mesh.Start(r.id.Seeds, r.cfg.Peers)
	r.disks.Start()
	r.wg.Go(r.watch)
	ctx := r.untilQuit()
	r.keepNVMe(ctx)
	r.keepFiles(ctx)
	r.wg.Go(func() { r.keepNames(ctx) })
	r.wg.Go(func() { r.keepWitnessDoor(ctx) })
	r.wg.Go(func() { r.raiseOutdated(ctx) })
	r.wg.Go(r.watchSafeguards)
	r.wg.Go(r.copies.run)
	r.wg.Go(r.clients.run)
	r.wg.Go(r.watchProblems)
	r.wg.Go(func() { r.looks.notifier.Run(r.quit) })
	r.clock.watch.Look()
	r.clock.lookedNs, r.loop.Resume = clock.NearBootNs(), r.core
	cpus := &r.loop.cpus
	r.wg.Go(func() { cpus.Run(r.quit) })
	r.loop.offload = offload.Policy{Rule: r.opt.Offload, Cores: cpus.Cores, IdleCores: cpus.IdleCores}
	go r.core()
}

// Done is closed when the node has stopped, by itself or by Stop.
func (r *Runtime) Done() <-chan struct{} { return r.done }

// Err returns why the node stopped by itself, or nil.
func (r *Runtime) Err() error {
	if p := r.failed.Load(); p != nil {
		return *p
	}
	return nil
}

// Addr returns the address that the node listens on for its peers.
func (r *Runtime) Addr() string { return r.mesh.Addr() }

// Disks returns the node's disks.
func (r *Runtime) Disks() *disks.Manager { return r.disks }

// Identity returns which node this is.
func (r *Runtime) Identity() datadir.Identity { return r.id }

// Stop ends the node at once, without a handoff: its volumes are taken over as after a crash. It returns when all goroutines have ended and all files
// are closed.
func (r *Runtime) Stop() {
	r.begin()
	<-r.done
}

func (r *Runtime) begin() {
	if !r.stop.Swap(true) {
		close(r.quit)
	}
	r.inbox.Wake()
}

// fail ends the node because of an error.
func (r *Runtime) fail(err error) {
	if r.failed.CompareAndSwap(nil, &err) {
		r.log.Error("this node must stop", "err", err)
	}
	r.begin()
}

// shutdown ends everything but the core, which has ended.
func (r *Runtime) shutdown() {
	r.closeNVMe() // first, so that hosts fail over
	if r.door != nil {
		_ = r.door.Close() // requests from now on are told that the node stops
	}
	for _, c := range r.calls {
		c.end(wire.AdminReply{Err: "this node is stopping"}, inbox.ErrStopped)
	}
	r.inbox.Close()
	r.mesh.Close()
	r.disks.Close()
	r.store.stop()
	r.wg.Wait()
	r.clients.end()
	r.events.Close()
	r.closeAll()
}

// closeAll closes what open has opened.
func (r *Runtime) closeAll() {
	r.closeNVMe()
	if r.mesh != nil {
		r.mesh.Close() // even if it was never started
	} else if r.opt.Listener != nil {
		_ = r.opt.Listener.Close()
	}
	if r.san != nil {
		r.san.Close()
	}
	if r.disks != nil {
		r.disks.CloseBell()
	}
	if r.raft != nil {
		if err := r.raft.Close(); err != nil {
			r.log.Error("the Raft log could not be closed", "err", err)
		}
	}
	if r.state != nil { // last: while it is locked, this process may still act
		if err := r.state.Close(); err != nil {
			r.log.Error("the state file could not be closed", "err", err)
		}
	}
}

const (
	watchEvery  = 200 * time.Millisecond
	glanceEvery = 20 * time.Millisecond
	sleepMaxNs  = int64(20 * time.Millisecond)
	jumpLookNs  = int64(50 * time.Millisecond)
)

// watch checks a few times a second what the kernel does not report by itself.
func (r *Runtime) watch() {
	ticker := time.NewTicker(glanceEvery)
	defer ticker.Stop()
	look, glance := r.san.Watch(r.inbox.Put)
	stop := r.san.WatchFailovers(r.inbox.Put, func() { r.node.PathMoved(clock.NearBootNs()) })
	defer stop()
	room := roomKeeper{free: datadir.FreeMiB}
	var peers peersFile
	defer peers.save(r) // the last change may be younger than one interval
	var speed clusterSpeed
	for {
		look()
		speed.look(r)
		room.look(r)
		r.keys.Save(r.log)
		peers.save(r)
		for range watchEvery / glanceEvery {
			select {
			case <-ticker.C:
				glance()
			case <-r.quit:
				return
			}
		}
	}
}
