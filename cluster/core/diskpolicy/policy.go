// Package diskpolicy decides which devices a node has open, and as which disks of the cluster. It
// is pure: the node (cluster/daemon/disks) and the simulator carry out its orders, and report the
// results. The cluster's state may change in the meantime; for example, another disk may have taken
// over an id.
//
// Start with policy.go. belongs.go decides whether a disk is the node's, and
// metadata_backup.go schedules the metadata backups on the disks.
package diskpolicy

import (
	"errors"
	"fmt"
	"slices"
	"uuid"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
	"clade/store"
)

// State is where a disk is on its way to being used.
type State uint8

// The states of a disk.
const (
	Probing State = iota + 1 // its identity is being read
	Absent                   // cannot be opened; tried again
	Refused                  // may not be used, or could not be recovered: Err says why; tried again if retryNs is set
	Waiting                  // for the cluster to know it as this node's
	Opening                  // recovery runs
	Open
	Failed // was open and has failed; tried again later and later
)

var stateNames = [...]string{Probing: "probing", Absent: "absent", Refused: "refused", Waiting: "waiting",
	Opening: "recovering", Open: "open",
	Failed: "failed"}

func (s State) String() string { return stateNames[s] }

const second = int64(1e9)

const (
	probeAgainNs = 5 * second
	// openAgainNs is how long to wait before a failed disk is opened again. Opening may take long,
	// and the cause seldom disappears quickly.
	openAgainNs = 30 * second
	// failedMostNs is the longest such wait, for a disk that keeps failing: each attempt costs its
	// volumes a resync.
	failedMostNs = 30 * 60 * second
	// missedMaxNs is how long a disk may be missing before it counts as failed.
	missedMaxNs = 10 * second
	// probeMaxNs is how long the other disks wait for one that is being probed: if it is a copy of
	// one of them, neither must be used.
	probeMaxNs = 5 * second
	// reportAgainNs is how long the cluster may take to apply a report about a disk.
	reportAgainNs = 15 * second
)

// Disk is a path and the disk that it leads to.
type Disk struct {
	Path  string
	State State
	Ident store.Identity // of the disk that it holds, or held when it was read last
	ID    raid.DiskID    // its number in the cluster, as which it is opened
	Gen   uint64         // the attach generation that belongs to it
	Err   string         // why it is not in use; empty: nothing is wrong
	Do    string         // what to do about Err
	Cut   bool           // see Trouble
	News  bool           // Err is new: the caller that logs it sets this to false

	LastUse LastUse // the caller sets it before Read

	again    bool         // it is tried again: Err and Do stay until that has ended, and the same Err is no news
	erased   bool         // EraseKeys was ordered for the disk in Ident
	released bool         // it worked, and was released at the cluster's request
	outage   store.Outage // it cannot be read in part; none since it was open
	retryNs  int64        // when to try it again; 0: not automatically
	probedNs int64        // when the last probe began
	missedNs int64        // since when it is not in use; 0: it is, or the cluster does not know it
	reportNs int64        // when the cluster may be told of its state again
	failNs   int64        // for how long it was not tried again after it has failed last
	openedNs int64        // when it was opened last
}

// Order is something to be done for a disk. Orders are carried out one after the other.
type Order struct {
	Disk *Disk
	Do   Action

	ID       raid.DiskID              // its number when the order was given
	Identity store.Identity           // Recover: who it is from now on
	Renamed  bool                     // Recover: on the disk there is another identity
	Patient  bool                     // Recover: fail instead of discarding what cannot be read now
	Why      string                   // Release
	Report   *membership.DiskSetState // Tell
	Evidence *wire.History            // Halt
}

// Action is what an order asks for.
type Action uint8

// The actions. Probe ends with a call of Read, Recover with one of Opened.
const (
	Probe     Action = iota + 1 // open the device, when it is closed, and read who the disk is
	Recover                     // make a disk of the device that the probe has opened
	Close                       // close the device, which holds no open disk
	Release                     // take an open disk out of use, and tell the node first
	Tell                        // tell the cluster about the disk's state
	Halt                        // pass the Evidence to the node's MeetHistory
	EraseKeys                   // the disk has left the cluster: erase its metadata backups, once the device is closed
)

// Trouble is why something did not succeed.
type Trouble struct {
	Err  error
	Do   string // what to do about it
	Soon bool   // it may be over at any moment, without an operator
	// The device is gone or does not work, so its cable, controller or power may be the cause,
	// which other disks have too.
	Cut bool
}

// Options says whose disks these are.
type Options struct {
	Node    raid.NodeID
	Cluster membership.UUID
	// The cluster's identities before recoveries, as far as this node has stored them.
	Ancestors func() []membership.UUID
}

// Policy knows a node's disks. Its caller passes the time with each event; it need not be wall
// time.
type Policy struct {
	opt    Options
	Disks  []*Disk
	named  map[[16]byte]bool // UUIDs of disks that an operator has attached by name, until they are in use
	orders []Order
}

// New returns a policy without disks.
func New(opt Options) *Policy { return &Policy{opt: opt, named: map[[16]byte]bool{}} }

// At returns the disk of a path, nil if the path is not known.
func (p *Policy) At(path string) *Disk {
	if i := slices.IndexFunc(p.Disks, func(d *Disk) bool { return d.Path == path }); i >= 0 {
		return p.Disks[i]
	}
	return nil
}

// Others returns the paths of all disks but one.
func (p *Policy) Others(d *Disk) (paths []string) {
	for _, o := range p.Disks {
		if o != d {
			paths = append(paths, o.Path)
		}
	}
	return paths
}

// Earlier returns the paths that are listed before a disk's.
func (p *Policy) Earlier(d *Disk) (paths []string) {
	for _, o := range p.Disks[:max(slices.Index(p.Disks, d), 0)] {
		paths = append(paths, o.Path)
	}
	return paths
}

// Used returns the disk that is open under a number, or nil.
func (p *Policy) Used(id raid.DiskID) *Disk {
	if i := slices.IndexFunc(p.Disks, func(d *Disk) bool { return d.State == Open && d.ID == id }); i >= 0 {
		return p.Disks[i]
	}
	return nil
}

// Use begins to use a path, which held that disk last; one that is known is tried again if it is
// not in use.
func (p *Policy) Use(now int64, path string, held store.Identity) {
	d := p.At(path)
	if d == nil {
		d = &Disk{Path: path, Ident: held}
		p.Disks = append(p.Disks, d)
	} else if d.State != Absent && d.State != Refused && d.State != Failed {
		return
	}
	p.probe(now, d, false)
}

// Name notes that an operator has attached a disk by its number, though the cluster may not know
// the name of the one that the disk has been in.
func (p *Policy) Name(uuid [16]byte) { p.named[uuid] = true }

// Spare leaves a path alone for a while, as another program needs it, and takes it out of use if it
// only waits.
func (p *Policy) Spare(now int64, d *Disk) {
	if d.State == Waiting {
		d.State = Absent
		p.order(Order{Disk: d, Do: Close})
	}
	if d.State == Absent || d.retryNs != 0 {
		d.retryNs = now + probeAgainNs
	}
}

func (p *Policy) order(o Order) {
	o.ID = o.Disk.ID
	p.orders = append(p.orders, o)
}

// probe orders a read of a disk's identity. again says that this repeats an attempt that has
// failed.
func (p *Policy) probe(now int64, d *Disk, again bool) {
	d.State, d.ID, d.probedNs, d.released, d.again, d.retryNs = Probing, 0, now, false, again, 0
	if !again {
		d.Err, d.Do = "", ""
	}
	p.order(Order{Disk: d, Do: Probe})
}

// Read takes what a probe has found.
func (p *Policy) Read(now int64, s *membership.State, d *Disk, id store.Identity, t *Trouble) {
	if t != nil {
		p.reject(now, d, Absent, probeAgainNs, t)
		return
	}
	if d.Ident.UUID != id.UUID {
		d.outage, d.erased = store.Outage{}, false // that was another disk
	}
	d.Ident = id
	if s.Initialised() && !p.ours(s, id) {
		// A node that has just joined does not know yet which clusters this one was: admit judges
		// then.
		p.refuseForeign(s, d)
		return
	}
	for _, o := range p.Disks {
		present := o.State == Waiting || o.State == Opening || o.State == Open
		if o == d || o.Ident.UUID != id.UUID || !present {
			continue
		}
		const do = "disconnect the copy and restart the node; " +
			"if both paths lead to the same disk, remove one of them from the node's disks"
		p.refuse(d, do, "it and %s carry the same UUID, %s: one is a copy of the other", o.Path, uuid.UUID(id.UUID))
		if o.State == Waiting { // it is unknown which of the two is the original
			p.refuse(o, do, "it and %s carry the same UUID, %s: one is a copy of the other", d.Path, uuid.UUID(id.UUID))
		}
		return
	}
	d.State = Waiting
}

// Opened takes the end of a recovery. If the disk is Open then, it is to be used.
func (p *Policy) Opened(now int64, s *membership.State, d *Disk, t *Trouble) {
	switch {
	case t != nil && errors.Is(t.Err, store.ErrUnread):
		d.outage.Note(now)
		p.reject(now, d, Refused, probeAgainNs, t)
	case t != nil:
		p.reject(now, d, Refused, openAgainNs, t)
	case !p.mine(s, d):
		// It was detached meanwhile, or another disk has taken its number and gets its requests.
		p.order(Order{Disk: d, Do: Close})
		p.probe(now, d, false)
	default:
		d.State, d.Err, d.Do, d.openedNs, d.outage = Open, "", "", now, store.Outage{}
		d.reportNs = 0 // the cluster may just have been told that it is lost, and would offer to replace it
		delete(p.named, d.Ident.UUID)
	}
}

// Failed notes that an open disk has failed, and when to open it again. Opening it reads from the
// device itself, not from the kernel's cache, so it is as good as a restart of the node. The time
// doubles if it soon fails again.
func (p *Policy) Failed(now int64, d *Disk, t *Trouble) {
	d.State, d.Err, d.Do, d.Cut = Failed, t.Err.Error(), t.Do, t.Cut
	if t.Soon {
		d.retryNs = now + probeAgainNs
		return
	}
	if now-d.openedNs > 2*failedMostNs {
		d.failNs = 0
	}
	d.failNs = backoff.New(openAgainNs, failedMostNs).Next(d.failNs)
	d.retryNs = now + d.failNs
}

// Stop takes a working disk out of use.
func (p *Policy) Stop(d *Disk, why string) {
	p.order(Order{Disk: d, Do: Release, Why: why})
	d.State, d.Err, d.released = Refused, why, true
	d.Do = fmt.Sprintf("to use it again, on the machine that has it now: clade disk attach %d; "+
		"to replace it with an empty disk: clade disk replace %[1]d PATH", d.ID)
}

// reject takes a disk that could not be opened, read or recovered out of use until it is tried
// again.
func (p *Policy) reject(now int64, d *Disk, state State, againNs int64, t *Trouble) {
	p.out(d, state, t.Err.Error(), t.Do)
	d.Cut = t.Cut
	d.retryNs = now + againNs
}

// refuse says that a disk must not be used.
func (p *Policy) refuse(d *Disk, do, format string, args ...any) {
	p.out(d, Refused, fmt.Sprintf(format, args...), do)
	d.retryNs = 0
}

func (p *Policy) refuseForeign(s *membership.State, d *Disk) {
	p.refuse(d, notOurs(s, d), "it belongs to another cluster")
}

func (p *Policy) out(d *Disk, state State, err, do string) {
	p.order(Order{Disk: d, Do: Close})
	d.News = !d.again || d.Err != err
	d.State, d.Err, d.Do, d.Cut = state, err, do, false
}

// Step compares the disks with the newest state of the cluster and with the time, and returns what
// is to be done, also for the events since the last call. Call it after each of these, when a state
// was applied, and from time to time.
func (p *Policy) Step(now int64, s *membership.State) []Order {
	probing := false
	for _, d := range p.Disks {
		unusable := d.State == Absent || d.State == Refused || d.State == Failed
		if unusable && d.retryNs != 0 && now >= d.retryNs {
			p.probe(now, d, true)
		}
		if d.State == Refused && d.released && p.wanted(s, d) {
			p.probe(now, d, false) // attached again
		}
		if d.State == Open && !p.mine(s, d) {
			p.Stop(d, "the cluster no longer assigns it to this node")
		}
		probing = probing || (d.State == Probing && now-d.probedNs < probeMaxNs)
	}
	for _, d := range p.Disks {
		if d.State == Waiting && !probing && s.Initialised() {
			p.admit(now, s, d)
		}
	}
	for _, d := range p.Disks {
		p.agree(now, s, d)
		if !d.erased && p.departed(s, d) {
			d.erased = true
			p.Spare(now, d)
			p.order(Order{Disk: d, Do: EraseKeys, Identity: d.Ident})
		}
	}
	out := p.orders
	p.orders = nil
	return out
}

// mine reports whether the cluster still gives a disk to this node under the number that it was
// opened as.
func (p *Policy) mine(s *membership.State, d *Disk) bool {
	row := s.Disk(d.ID)
	return row != nil && row.UUID == membership.UUID(d.Ident.UUID) && row.Node == p.opt.Node &&
		row.AttachGen == d.Gen &&
		row.State != membership.DiskDetached
}

// wanted reports whether a released disk belongs to this node again.
func (p *Policy) wanted(s *membership.State, d *Disk) bool {
	row := s.DiskUUID(membership.UUID(d.Ident.UUID))
	return row != nil && row.Node == p.opt.Node && row.State == membership.DiskOK
}

// admit orders the opening of a disk that the cluster assigns to this node.
func (p *Policy) admit(now int64, s *membership.State, d *Disk) {
	row := s.DiskUUID(membership.UUID(d.Ident.UUID))
	switch {
	case !p.ours(s, d.Ident):
		p.refuseForeign(s, d)
		return
	case d.LastUse.diverges(s): // first, because the other history may have added or moved the disk
		p.refuseOtherHistory(s, d)
		return
	case row == nil:
		d.Err, d.Do = "the cluster does not know it",
			"wait: this node may not know it yet; if this message stays, the disk was removed from the cluster, "+
				"or the cluster's state comes from an older backup. The data on the disk is kept"
		return
	case row.Node != p.opt.Node:
		d.Err = fmt.Sprintf("the cluster knows it as disk %d of node %s", row.ID, nodeName(s, row.Node))
		d.Do = fmt.Sprintf("to move it to this node: clade disk attach %d", row.ID)
		return
	case row.State == membership.DiskDetached:
		d.Err = "it is detached"
		d.Do = fmt.Sprintf("to use it again: clade disk attach %d; "+
			"to replace it with an empty disk: clade disk replace %[1]d PATH", row.ID)
		return
	case !row.KnownAs(d.Ident.Disk):
		// Attaching does not renumber it, because its shards may be the only current ones.
		p.refuse(d, "wait: this node may not know that yet. If this message stays, and a volume lacks data, "+
			"run clade recover with this disk alone, on a machine that cannot reach the cluster; "+
			"otherwise erase the disk: "+refusal.Command("disk", "replace", row.ID, d.Path, "--force"),
			"it has replaced disk %d as a spare, but the cluster knows it as disk %d", d.Ident.Disk, row.ID)
		d.retryNs = now + probeAgainNs
		return
	// Generations of a previous cluster say nothing: this one may have been recovered from an older
	// state.
	case d.Ident.Cluster == [16]byte(p.opt.Cluster) && d.Ident.AttachGen > row.AttachGen:
		p.refuse(d, fmt.Sprintf("see clade disk list; if the cluster was restored from a backup, "+
			"detach the disk and attach it again: "+
			"clade disk detach %d, then %s", row.ID, refusal.Command("disk", "attach", row.ID, d.Path)),
			"it says that it is disk %d, generation %d; the cluster knows it as disk %d, generation %d",
			d.Ident.Disk, d.Ident.AttachGen, row.ID, row.AttachGen)
		d.retryNs = now + probeAgainNs // a node that has just started may not have heard of it yet
		return
	case d.LastUse.ahead(s):
		return
	}
	d.ID, d.Gen, d.State = row.ID, row.AttachGen, Opening
	if !d.again {
		d.Err, d.Do = "", ""
	}
	was := d.Ident
	d.Ident.Cluster, d.Ident.Disk, d.Ident.AttachGen = p.opt.Cluster, row.ID, row.AttachGen
	// It was added or attached.
	p.order(Order{Disk: d, Do: Recover, Identity: d.Ident, Renamed: d.Ident != was, Patient: d.outage.Patient(now)})
}

// agree reports to the cluster which disks have failed and which work again, so that new shards go
// to disks that work, and spare disks replace lost ones. It repeats the report until the cluster's
// state agrees, because there may be no quorum now.
func (p *Policy) agree(now int64, s *membership.State, d *Disk) {
	row := s.DiskUUID(membership.UUID(d.Ident.UUID))
	if d.State == Open || row == nil || row.State == membership.DiskDetached { // it is not missing
		d.missedNs = 0
	} else if d.missedNs == 0 {
		d.missedNs = now
	}
	if row == nil || row.Node != p.opt.Node || now < d.reportNs {
		return
	}
	c := &membership.DiskSetState{Disk: row.ID, Gen: row.AttachGen, State: membership.DiskOK}
	switch {
	case d.State == Open && row.State == membership.DiskFailed:
	case p.Used(row.ID) == nil && row.State == membership.DiskOK && d.State != Opening &&
		(d.State == Failed || now-d.missedNs > missedMaxNs):
		c.State = membership.DiskFailed
	default:
		return
	}
	d.reportNs = now + reportAgainNs
	p.order(Order{Disk: d, Do: Tell, Report: c})
}

// Forward makes all timers advance, for tests.
func (p *Policy) Forward(ns int64) {
	for _, d := range p.Disks {
		for _, at := range []*int64{&d.retryNs, &d.missedNs, &d.reportNs, &d.outage.FirstNs, &d.outage.LastNs} {
			if *at != 0 {
				*at -= ns
			}
		}
	}
}
