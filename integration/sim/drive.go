package sim

import (
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/disktest"
)

// hostDisk is a disk as hardware: its contents outlive processes and, as far as they were synced, a loss of power.
type hostDisk struct {
	h           *host
	number      int // 1.. over the whole cluster
	id          raid.DiskID
	uuid        membership.UUID
	gen         uint64
	cluster     membership.UUID
	named       bool // an operator attaches it by name: it may be of a cluster that is lost
	capacityMiB uint64
	dev         *disktest.Device
	gate        *gate
	lied        *lie
	slow        int64 // factor on all times
	recoverNs   int64 // how much longer it takes to open
	rotten      bool  // sectors have gone bad
	rottenImage bool
	restored    bool // from an image
	lostWrites  bool // that it had acknowledged as flushed
	unjournaled bool // see keepsUnjournaledBlocks
}

// errCrashed is the error of a device whose process has ended, errGone of one that was pulled out, errDeaf of one whose reads fail for a while.
var (
	errCrashed = errors.New("the process has ended")
	errGone    = errors.New("no such device")
	errDeaf    = errors.New("no answer")
)

// gate stands between a store.Disk and its device. It counts operations, so that they take virtual time, and can end a process in the middle of a
// call: earlier writes remain, later ones do not happen.
type gate struct {
	*disktest.Device
	ops  int
	left int // operations until the process dies; -1: it does not
	gone bool
	deaf bool // reads fail

	queue diskQueue
	cache *driveCache // nil: the drive honours flushes
}

func (g *gate) pass() error {
	g.ops++
	switch {
	case g.gone:
		return errGone
	case g.left < 0:
		return nil
	case g.left == 0:
		return errCrashed
	}
	g.left--
	return nil
}

func (g *gate) ReadAt(p []byte, off int64) (int, error) {
	g.queue.access(len(p))
	return g.read(p, off)
}

func (g *gate) read(p []byte, off int64) (int, error) {
	if err := g.pass(); err != nil {
		return 0, err
	}
	if g.deaf {
		return 0, errDeaf
	}
	return g.Device.ReadAt(p, off)
}

func (g *gate) ReadCached(p []byte, off int64) bool {
	return g.pass() == nil && !g.deaf && !g.queue.capped() && g.Device.ReadCached(p, off)
}

func (g *gate) WriteAt(p []byte, off int64) (int, error) {
	if err := g.pass(); err != nil {
		return 0, err
	}
	g.queue.write(len(p))
	g.cache.record(p, off)
	return g.Device.WriteAt(p, off)
}

func (g *gate) WriteThrough(p []byte, off int64) (int, error) {
	if err := g.pass(); err != nil {
		return 0, err
	}
	g.queue.access(len(p))
	g.cache.record(p, off)
	return g.Device.WriteThrough(p, off)
}

func (g *gate) Sync() error {
	if err := g.pass(); err != nil {
		return err
	}
	g.queue.sync()
	return g.Device.Sync()
}

const journalBytes = 8 << 20

func diskUUID(number int) membership.UUID {
	return membership.UUID{'d', byte(number >> 8), byte(number)}
}

func newHostDisk(h *host, number int) *hostDisk {
	d := &hostDisk{h: h, number: number, slow: 1, uuid: diskUUID(number), cluster: clusterID}
	d.dev = disktest.New(h.w.shape.disk.sizeMiB<<20, h.w.shape.seed<<8+uint64(number))
	d.gate = &gate{Device: d.dev, left: -1, queue: diskQueue{sched: &h.w.sched}}
	if err := store.Format(d.dev, d.identity(), store.FormatOptions{JournalBytes: h.w.shape.journal()}); err != nil {
		panic(err)
	}
	var err error
	if d.capacityMiB, err = store.CapacityMiB(d.dev); err != nil {
		panic(err)
	}
	return d
}

func (d *hostDisk) identity() store.Identity {
	return store.Identity{Cluster: d.cluster, UUID: d.uuid, Disk: d.id, AttachGen: d.gen}
}

// processGone closes the disk after its process has ended. What was written is in the kernel's cache.
func (d *hostDisk) processGone() { d.gate.left = -1 }

// powerLoss loses or tears what was not synced.
func (d *hostDisk) powerLoss() { d.dev.Crash() }

// check runs store.Check on what a crash has left: only sometimes, because it takes real time. One torn superblock of two is no damage.
func (d *hostDisk) check() {
	w := d.h.w
	if d.gate.gone || d.lostWrites || w.atlas.victim(d.h.index) || !w.rnd.chance(0.2) {
		return
	}
	rep, err := store.Check(d.dev, nil)
	if err != nil {
		w.fail("disk %d after a crash: %v", d.number, err)
	}
	torn := 0
	for _, x := range rep.Damage {
		if x.Place == "superblock" {
			torn++
		}
		if w.operator.doomed[x.Volume] { // its slots may be another volume's already, and the journal not say so yet
			continue
		}
		if d.mayHaveGone(x) || d.mayBeHalfFilled(x) || x.Lost && d.wasForced(x.Volume) {
			continue
		}
		if x.Place != "superblock" || torn > 1 {
			w.fail("disk %d after a crash: %+v", d.number, x)
		}
	}
	w.stats.diskChecks++
}

// mayHaveGone reports whether damage is of a shard by which a volume was to grow and which was taken back: the same holds for its slots.
func (d *hostDisk) mayHaveGone(x store.Damage) bool {
	s := d.h.w.newestState()
	if s == nil || s.Volume(x.Volume) == nil {
		return s == nil && len(d.h.w.lasting) > 0
	}
	n, grows := d.h.w.lasting[s.Volume(x.Volume).Slot]
	return grows && x.Place == "page" && x.Extent >= n
}

// wasForced reports whether a volume goes on without what its lost disks had: in-sync disks have blocks that are marked as lost.
func (d *hostDisk) wasForced(id raid.VolumeID) bool {
	s := d.h.w.newestState()
	return s == nil || s.Volume(id) != nil && s.Volume(id).Data.ForcedIn > 0
}

// mayBeHalfFilled reports whether damage is in a shard that was being wiped or resynced: the owner begins that again.
func (d *hostDisk) mayBeHalfFilled(x store.Damage) bool {
	s := d.h.w.newestState()
	if s == nil && d.h.w.shape.backsUp() {
		return true // all processes have ended: nobody can tell
	}
	volumes := d.h.w.checks.latest // as the last processes have left them
	// A process that is just joining has an empty state.
	if s != nil && s.Volume(x.Volume) != nil {
		volumes = s.Volumes
	}
	i := slices.IndexFunc(volumes, func(v *membership.Volume) bool { return v.ID() == x.Volume })
	if i < 0 || (x.Place != "block" && x.Place != "page") {
		return false
	}
	return !volumes[i].Data.InSync().Has(d.id) || (d.restored && d.listsItselfAsStale(x.Volume))
}

// listsItselfAsStale reports whether the disk's own in-sync list omits the disk. An image that was
// taken during a resync is half filled, although Raft knows that the resync has ended since.
func (d *hostDisk) listsItselfAsStale(vol raid.VolumeID) bool {
	found, err := store.ReadSurvey(d.dev)
	return err == nil && slices.ContainsFunc(found.Volumes, func(v store.VolumeFound) bool {
		return v.ID == vol && v.InSyncList != nil && !v.InSyncList.In.Has(d.id)
	})
}

// rotWithin is the part of an area in which sectors rot: shards are allocated from the front, so data is there. The journal is used all round.
const rotWithin = 12 << 20

// rot damages sectors: silently, or so that they cannot be read. Most lie in the data of shards, some in checksum pages, in the
// journal and in the images of the state.
func (d *hostDisk) rot(r random) {
	areas, err := store.Areas(d.dev)
	if err != nil {
		return // both superblocks are gone already
	}
	a := areas.Data
	switch r.IntN(20) {
	case 0:
		if d.rottenImage { // one copy of two: without any the disk is lost for good, and an operator would have to replace it
			return
		}
		d.rottenImage = true
		a = areas.Image
	case 1, 2:
		a = areas.Journal
	case 3, 4, 5:
		a = areas.Pages
	}
	within := min(a.Bytes, rotWithin)
	switch a {
	case areas.Image:
		within = min(a.Bytes, 64<<10)
	case areas.Pages:
		within = min(a.Bytes, 64*2*4096)
	}
	d.rotIn(r, a.Offset, within)
}

// rotData damages sectors in the data of shards.
func (d *hostDisk) rotData(r random) {
	if areas, err := store.Areas(d.dev); err == nil {
		d.rotIn(r, areas.Data.Offset, min(areas.Data.Bytes, rotWithin))
	}
}

func (d *hostDisk) rotIn(r random, from, within int64) {
	d.rotten = true
	n := r.between(1, 64) * sectorBytes
	off := (from + r.Int64N(max(within-n, sectorBytes))) / sectorBytes * sectorBytes
	if r.chance(0.5) {
		d.dev.Rot(off, n)
	} else {
		d.dev.Latent(off, n)
	}
}

// gone pulls the disk out or plugs it in again.
func (d *hostDisk) gone(gone bool) {
	d.gate.gone = gone
	if p := d.h.proc; !gone && p != nil {
		if x := p.driver(d); x != nil {
			x.fail(errGone)
		}
		p.disks.use(d)
	}
}

// comesBack ends the failure of a disk. Sometimes an operator says so, else the node finds out by itself.
func (d *hostDisk) comesBack(r random) {
	if d.gate.gone = false; r.chance(0.3) {
		d.gone(false)
	}
}

// deaf makes reads fail, or ends that. A process that could not open the disk then tries again.
func (d *hostDisk) deaf(deaf bool) {
	d.gate.deaf = deaf
	if p := d.h.proc; !deaf && p != nil {
		p.disks.use(d)
	}
}

// open opens the host's ports and disks for a process.
func (p *process) open() {
	for path := range p.w.shape.paths {
		p.pathState(path, p.h.ports[path].up)
	}
	for _, d := range p.h.disks {
		p.disks.use(d)
	}
	p.keepCopies()
	if p.w.shape.paces() {
		p.after(judgeEveryNs, p.judgeDisks)
	}
}

// driver runs one store.Disk for one process, as the runtime's worker and syncer would.
type driver struct {
	p       *process
	hd      *hostDisk
	disk    *store.Disk
	id      raid.DiskID // that it was opened as
	gen     uint64
	queue   []raid.DiskRequest
	running bool
	syncing bool
	idleSet bool
	reading bool
	copied  uint64 // index of the control state that the disk carries
	failed  bool
	streams map[raid.VolumeID]*raid.ReqStart // the newest

	unblockedNs int64 // until then its holder waits for a device with caps
	outbox      []raid.DiskReply
}

func (d *driver) rnd() random { return d.p.rnd }

// cost returns the time that the operations since a count take.
func (d *driver) cost(since int) int64 {
	w := d.p.h.w
	n := int64(d.hd.gate.ops - since)
	return (5*us + d.rnd().delay(w.shape.disk.opNs)*n) * d.hd.slow
}

// after runs f unless the process has ended by then; a stopped process does nothing either, until it goes on.
func (d *driver) after(ns int64, f func()) {
	d.p.after(ns, func() {
		if waitNs := d.blockedNs(); waitNs > 0 {
			d.after(waitNs, f)
			return
		}
		if d.disk.PacingAllowed() {
			d.disk.Tick(d.p.now())
		}
		f()
	})
}

func (d *driver) push(reqs ...raid.DiskRequest) {
	if d.failed {
		return
	}
	for _, r := range reqs {
		if r, ok := r.(*raid.ReqStart); ok {
			if d.streams == nil {
				d.streams = map[raid.VolumeID]*raid.ReqStart{}
			}
			// A former owner that goes on after a pause sends a Start, too; the disk refuses it.
			if was := d.streams[r.Vol]; was == nil || was.Epoch < r.Epoch || was.Epoch == r.Epoch && was.Stream < r.Stream {
				d.streams[r.Vol] = r
			}
		}
	}
	d.queue = append(d.queue, reqs...)
	d.kick()
}

func (d *driver) kick() {
	if d.running || d.failed {
		return
	}
	d.running = true
	d.after(d.rnd().delay(10*us), d.work)
}

// work takes all that has queued, as one group.
func (d *driver) work() {
	d.running = false
	if d.failed {
		return
	}
	if len(d.queue) > 0 {
		reqs := d.queue
		d.queue = nil
		before := d.hd.gate.ops
		w := d.p.w
		asked := w.checks.beforeStep(d, reqs)
		replies := d.step(reqs)
		w.checks.stepped(d, asked, replies)
		d.running = true
		d.after(d.cost(before), func() {
			if d.running = false; d.failed {
				return
			}
			d.reply(replies)
			d.check()
			d.kickIfQueued()
		})
	}
	d.check()
	d.maybeRead()
	d.maybeSync()
	d.maybeIdle()
}

// step executes requests as the core of a node does, and the remaining ones, or each third time all, as its worker does.
func (d *driver) step(reqs []raid.DiskRequest) []raid.DiskReply {
	if d.hd.gate.ops%3 == 0 {
		return cloneReplies(d.disk.Step(d.p.now(), reqs))
	}
	d.disk.Hurry(true)
	replies := cloneReplies(d.disk.Step(d.p.now(), reqs))
	d.disk.Hurry(false)
	if d.disk.Left() {
		replies = append(replies, cloneReplies(d.disk.Step(d.p.now(), nil))...)
	}
	return replies
}

func (d *driver) kickIfQueued() {
	if len(d.queue) > 0 {
		d.kick()
	}
	d.maybeRead()
	d.maybeSync()
	d.maybeIdle()
}

// maybeRead ends background reads a little later, either as the core of a node does or as the disk's own goroutine does.
func (d *driver) maybeRead() {
	if d.reading || d.failed || d.hd.gate.Reads.Under()+len(d.hd.gate.queue.reads) == 0 {
		return
	}
	d.reading = true
	d.after(d.rnd().delay(200*us)*d.hd.slow+d.hd.gate.queue.nextReadNs(), func() {
		if d.reading = false; d.failed {
			return
		}
		d.disk.Hurry(true)
		replies := d.disk.EndReads()
		d.disk.Hurry(false)
		d.deliver(replies)
		if d.disk.Left() || d.rnd().chance(0.3) {
			d.deliver(d.disk.EndReads())
		}
		d.check()
		d.kickIfQueued()
	})
}

// maybeSync starts a sync unless one is in progress. On a device with caps, a checkpoint's sync
// runs beside the groups, which never pause there.
func (d *driver) maybeSync() {
	if (d.syncing && !d.hd.gate.queue.capped()) || d.failed || !d.disk.SyncWanted() {
		return
	}
	job := d.disk.BeginSync()
	d.syncing = true
	d.run(job, func(err error) []raid.DiskReply {
		d.syncing = false
		return d.endSync(job, err)
	})
	d.maybeSync()
}

// run does a job while the disk goes on: either when it begins or when it ends, because a real device also makes some later writes durable.
func (d *driver) run(job *store.SyncJob, end func(error) []raid.DiskReply) {
	ended := func(err error) {
		if !d.failed {
			d.deliver(end(err))
			d.check()
			d.kickIfQueued()
		}
	}
	if d.hd.gate.queue.capped() {
		d.runQueued(job, ended)
		return
	}
	var err error
	early := d.rnd().chance(0.5)
	if early {
		err = job.Run()
	}
	d.after(d.rnd().delay(d.p.h.w.shape.disk.syncNs)*d.hd.slow, func() {
		if d.failed { // pulled out meanwhile: nothing gets to the device any more, which may be another driver's already
			return
		}
		if !early {
			err = job.Run()
		}
		ended(err)
	})
}

// deliver gives the core those answers that became true when something became durable.
func (d *driver) deliver(replies []raid.DiskReply) {
	replies = cloneReplies(replies)
	d.p.w.checks.promised(d, replies)
	d.p.w.checks.afterDisk(d)
	d.reply(replies)
}

// endSync ends a job, either as a disk's own goroutine does or as the core does, which leaves long work to others.
func (d *driver) endSync(job *store.SyncJob, err error) []raid.DiskReply {
	d.disk.Hurry(d.rnd().chance(0.5))
	defer d.disk.Hurry(false)
	return d.disk.EndSync(job, err)
}

// maybeIdle lets an idle disk apply and checkpoint a little at a time.
func (d *driver) maybeIdle() {
	if d.idleSet || d.failed {
		return
	}
	d.idleSet = true
	d.after(d.rnd().delay(2*ms), d.idle)
}

// tick is a node's timer. A disk needs it to release parked records while no request arrives.
func (d *driver) tick() {
	if d.disk.Paced() && !d.failed {
		d.p.w.count.hit("disk paced")
	}
	if !d.failed {
		d.maybeIdle()
		d.after(50*ms, d.tick)
	}
}

func (d *driver) idle() {
	d.idleSet = false
	if d.failed {
		return
	}
	if d.running {
		d.maybeIdle()
		return
	}
	before := d.hd.gate.ops
	more, job, err := d.disk.BeginBackground(d.p.now())
	d.p.w.checks.afterDisk(d)
	if err != nil {
		d.fail(err)
		return
	}
	if job != nil { // records to write in place
		d.run(job, func(err error) []raid.DiskReply { return d.disk.EndSync(job, err) })
	}
	d.deliver(d.disk.Step(d.p.now(), nil)) // what this has released
	d.check()
	d.maybeRead()
	d.maybeSync()
	if more || d.hd.gate.ops != before {
		d.running = true
		d.after(d.cost(before), func() {
			d.running = false
			d.kickIfQueued()
		})
	}
}

// check ends the use of a disk that has failed.
func (d *driver) check() {
	if d.failed || d.p.dead {
		return
	}
	if d.hd.gate.left == 0 {
		d.p.h.crashNow()
		return
	}
	if err := d.disk.Failed(); err != nil {
		d.fail(err)
	}
}

func (d *driver) fail(err error) {
	if d.failed || d.p.dead {
		return
	}
	if errors.Is(err, errCrashed) {
		d.p.h.crashNow()
		return
	}
	d.p.dropDriver(d)
	d.p.note("disk %d failed: %v", d.hd.number, err)
	d.p.diskDown(d.id, fmt.Errorf("disk %d: %w", d.hd.number, err))
	d.p.disks.failed(d.hd, err)
}

// cloneReplies keeps replies beyond the call that made them.
func cloneReplies(in []raid.DiskReply) []raid.DiskReply { return append([]raid.DiskReply(nil), in...) }
