package sim

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/store"
	"clade/store/disktest"
)

// longBlocks is the length of a long write. It is short, so that many writes bypass the journal.
const longBlocks = 8

// diskKeeper carries out the orders of a node's disk policy, as cluster/daemon/disks does with
// goroutines. Here they take virtual time, during which the cluster's state may change: a spare
// disk takes number and shards of one that has been lost for long, and each process finds out when
// it has applied that.
type diskKeeper struct {
	p        *process
	policy   *diskpolicy.Policy
	followed uint64 // what was applied when the policy was last asked
	askedNs  int64
}

const (
	// policyHaste is how much faster time passes for the policy: runs last seconds, and it tries a failed disk again after half a minute.
	policyHaste = 60
	policyAskNs = 10 * ms
)

func newDiskKeeper(p *process) diskKeeper {
	h := p.h
	ancestors := func() []membership.UUID { return h.ancestors }
	return diskKeeper{p: p, policy: diskpolicy.New(diskpolicy.Options{Node: h.id(), Cluster: h.cluster, Ancestors: ancestors})}
}

func (k *diskKeeper) now() int64 { return k.p.now() * policyHaste }

// pathOf is the name that a host has for a disk: where it is plugged in.
func pathOf(d *hostDisk) string {
	for i, x := range d.h.disks {
		if x == d {
			return strconv.Itoa(i)
		}
	}
	panic("a disk is not in its host")
}

// hardware returns the disk that is plugged in at a path.
func (k *diskKeeper) hardware(x *diskpolicy.Disk) *hostDisk {
	i, err := strconv.Atoi(x.Path)
	if err != nil {
		panic(err)
	}
	return k.p.h.disks[i]
}

// use has a disk tried now, as an operator's command does.
func (k *diskKeeper) use(d *hostDisk) {
	if d.named {
		k.policy.Name(d.uuid)
	}
	if x := k.policy.At(pathOf(d)); x != nil {
		k.policy.Spare(k.now(), x)
	}
	k.policy.Use(k.now(), pathOf(d), d.identity())
	k.step()
}

// follow asks the policy if there may be something to do.
func (k *diskKeeper) follow() {
	s := k.p.node.State()
	if s.Applied == k.followed && k.p.w.sched.nowNs-k.askedNs < policyAskNs {
		return
	}
	if s.Applied != k.followed {
		for _, d := range k.p.h.disks {
			if d.replaced(s) {
				k.p.w.operator.reuse(d)
			}
		}
	}
	k.step()
}

func (k *diskKeeper) step() {
	s := k.p.node.State()
	k.followed, k.askedNs = s.Applied, k.p.w.sched.nowNs
	for _, o := range k.policy.Step(k.now(), s) {
		d := k.hardware(o.Disk)
		switch o.Do {
		case diskpolicy.Probe:
			k.p.after(k.p.rnd.delay(2*ms)*d.slow, func() { k.probe(o.Disk, d) })
		case diskpolicy.Recover:
			k.p.after(k.p.rnd.delay(2*ms)*d.slow+d.recoverNs, func() { k.recover(o, d) })
		case diskpolicy.Release:
			if x := k.p.driver(d); x != nil {
				k.p.letGo(x, o.Why)
			}
		case diskpolicy.Halt:
			k.p.input(func(now int64) { k.p.node.MeetHistory(now, o.Evidence) })
		case diskpolicy.Tell:
			k.p.ask(proposal("disk_state", o.Report), func(wire.AdminReply) {})
		case diskpolicy.Close: // there is nothing to close
		}
	}
}

// probe reads which disk it is.
func (k *diskKeeper) probe(x *diskpolicy.Disk, d *hostDisk) {
	id, err := store.ReadIdentity(d.gate)
	if errors.Is(err, errCrashed) {
		k.p.h.crashNow()
		return
	}
	if k.p.w.shape.backsUp() {
		backups, _ := store.ReadCopies(d.dev) // opening the disk reports errors
		x.LastUse = diskpolicy.LastUseOf(backups)
	}
	k.policy.Read(k.now(), k.p.node.State(), x, id, k.trouble(d, err))
	k.step()
}

// trouble describes an error to the policy. Only faults that were injected may cause any.
func (k *diskKeeper) trouble(d *hostDisk, err error) *diskpolicy.Trouble {
	if err == nil {
		return nil
	}
	k.p.note("disk %d cannot be opened: %v", d.number, err)
	expected := errors.Is(err, errGone) || errors.Is(err, errDeaf) || errors.Is(err, store.ErrUnread)
	if w := k.p.w; !expected && (w.atlas == nil || !w.atlas.victim(k.p.index)) {
		w.fail("node %d: disk %d cannot be opened: %v", k.p.index+1, d.number, err)
	}
	return &diskpolicy.Trouble{Err: err}
}

// recover opens a disk, and offers it to the node if it is still wanted then.
func (k *diskKeeper) recover(o diskpolicy.Order, d *hostDisk) {
	p, s := k.p, k.p.node.State()
	if d.gate.gone {
		k.policy.Opened(k.now(), s, o.Disk, k.trouble(d, errGone))
		k.step()
		return
	}
	k.rename(s, d, o.Identity)
	d.confess()
	disk, err := store.Open(d.gate, store.Config{Node: p.h.id(), BootID: p.h.boot, CacheBytes: 256 << 10, LateBytes: p.w.shape.lateBytes,
		AttachGen: d.gen, Patient: o.Patient, Format: s.DiskFormat(), LongBlocks: longBlocks,
		HardDisk: p.w.shape.features.has(featHardDisks) && d.number%5 != 0, ReplayNs: p.w.shape.replayNs(d.number),
		Pacing: p.w.shape.paces()})
	if errors.Is(err, errCrashed) {
		p.h.crashNow()
		return
	}
	if k.policy.Opened(k.now(), s, o.Disk, k.trouble(d, err)); o.Disk.State == diskpolicy.Open {
		p.drive(d, disk)
	} else if err == nil {
		p.w.count.hit("disk recovered too late")
	}
	k.step()
}

// rename writes to a disk what the cluster calls it now.
func (k *diskKeeper) rename(s *membership.State, d *hostDisk, id store.Identity) {
	if d.identity() == id {
		return
	}
	if d.id != 0 && d.id != id.Disk && d.cluster == k.p.h.cluster {
		k.p.w.count.hit("spare disk used")
		k.p.w.checks.tookOver(s, d, id.Disk)
	}
	if !d.of(k.p.h, s) {
		k.p.w.count.hit("disk of a lost founding attached")
	}
	d.id, d.gen, d.cluster, d.named = id.Disk, id.AttachGen, id.Cluster, false
	if err := store.SetIdentity(d.dev, id); err != nil {
		k.p.w.fail("disk %d: %v", d.number, err)
	}
}

// failed tells the policy that an open disk has failed.
func (k *diskKeeper) failed(d *hostDisk, err error) {
	if x := k.policy.At(pathOf(d)); x.State == diskpolicy.Open {
		k.policy.Failed(k.now(), x, &diskpolicy.Trouble{Err: err})
		k.step()
	}
}

// drive puts an open disk to work for a process.
func (p *process) drive(d *hostDisk, disk *store.Disk) {
	was := p.w.called[d.id]
	recovered := was != nil && was.cluster != d.cluster && d.cluster == p.w.cluster // generations may go back
	if was == nil || was.id != d.id || was.gen < d.gen || recovered {
		p.w.called[d.id] = d
	}
	dr := &driver{p: p, hd: d, disk: disk, id: d.id, gen: d.gen}
	d.gate.Reads = disktest.Reader{}
	d.gate.queue = diskQueue{sched: &p.w.sched, caps: d.gate.queue.caps}
	if p.rnd.chance(0.7) || p.w.shape.scatters() {
		disk.ReadAsync(0)
	}
	p.drivers = append(p.drivers, dr)
	p.w.checks.opened(dr)
	if disk.HardDisk() {
		p.w.count.hit("hard disk opened")
	}
	if disk.HardDisk() || disk.PacingAllowed() {
		dr.tick()
	}
	has := disk.Holdings()
	p.input(func(now int64) { p.node.DiskState(now, dr.id, true, has, "opened") })
}

// of reports whether a disk is of a host's cluster, or of one that it was before.
func (d *hostDisk) of(h *host, s *membership.State) bool {
	return d.cluster == h.cluster || s.Was(d.cluster) || slices.Contains(h.ancestors, d.cluster)
}

// replaced reports whether another disk has this one's number. A node that lags behind does not mistake a disk that it has yet to learn of for a
// replaced one: numbers are never reused, and generations only grow.
func (d *hostDisk) replaced(s *membership.State) bool {
	row := s.Disk(d.id)
	return d.id != 0 && s.DiskUUID(d.uuid) == nil && row != nil && row.AttachGen > d.gen
}

// driver returns what has a disk open, or nil.
func (p *process) driver(d *hostDisk) *driver {
	for _, x := range p.drivers {
		if x.hd == d {
			return x
		}
	}
	return nil
}

// letGo closes a disk that works.
func (p *process) letGo(x *driver, why string) {
	p.dropDriver(x)
	p.input(func(now int64) { p.node.DiskState(now, x.id, false, nil, why) })
}

func (p *process) dropDriver(x *driver) {
	x.failed, x.queue = true, nil
	for i := range p.drivers {
		if p.drivers[i] == x {
			p.drivers = append(p.drivers[:i:i], p.drivers[i+1:]...)
			return
		}
	}
}

// reuse formats a disk that has been replaced, and adds it as a new one: it may be the next to take another's place.
func (o *operator) reuse(d *hostDisk) {
	o.w.sched.after(o.rnd.delay(200*ms), func() {
		s := o.w.newestState()
		p := d.h.proc
		if s == nil || !d.replaced(s) || o.w.shape.features.has(featRestore) {
			return // done already, or an image may still need it
		}
		if p != nil {
			x := p.disks.policy.At(pathOf(d))
			if x != nil && (x.State == diskpolicy.Open || x.State == diskpolicy.Opening || x.State == diskpolicy.Probing) { // it knows less, and will let go of it
				o.reuse(d)
				return
			}
		}
		o.w.disks++
		d.number, d.id, d.gen, d.cluster = o.w.disks, 0, 0, d.h.cluster
		d.uuid = diskUUID(d.number)
		if err := store.Format(d.dev, d.identity(), store.FormatOptions{JournalBytes: journalBytes, Force: true}); err != nil {
			o.w.fail("disk %d cannot be formatted: %v", d.number, err)
		}
		if p != nil {
			p.disks.use(d)
		}
		o.want(&task{
			what: fmt.Sprintf("disk %d is added", d.number),
			done: func(s *membership.State) bool {
				retired := o.w.shape.rates[faultEmpty] > 0 && !o.w.shape.recovers && s.Former(d.h.id())
				return d.id != 0 || s.DiskUUID(d.uuid) != nil || retired
			},
			next: func(*membership.State) wire.AdminRequest { return proposal("disk_add", o.w.diskAdd(d)) },
		})
	})
}
