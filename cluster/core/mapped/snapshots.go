package mapped

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	coded "clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// snapshotCall is an operator's request about snapshots, while the owner executes it. It ends
// without an answer if the owner does, or cannot take it now; then the node asks again.
type snapshotCall struct {
	node    *Node
	v       *Volume
	m       *Map
	req     wire.AdminRequest
	q       *wire.SnapshotRequest
	untilNs int64
	token   uint64 // of its newest job
	next    func() // called with the next upkeep; nil: it waits for a job
	closes  bool   // it keeps hosts out
	over    bool
}

// snapshotOps has what operators can ask for.
var snapshotOps = map[string]func(*snapshotCall){
	wire.SnapshotCreate:   (*snapshotCall).create,
	wire.SnapshotList:     (*snapshotCall).listAll,
	wire.SnapshotDelete:   (*snapshotCall).remove,
	wire.SnapshotRollback: (*snapshotCall).rollback,
	wire.SnapshotSchedule: (*snapshotCall).schedule,
	wire.SnapshotShow:     (*snapshotCall).export,
	wire.SnapshotHide:     (*snapshotCall).unexport,
	wire.SnapshotTransfer: (*snapshotCall).transfer,
	wire.SnapshotKeep:     (*snapshotCall).keep,
	wire.SnapshotAbort:    (*snapshotCall).abort,
	wire.SnapshotClone:    func(c *snapshotCall) { newCloneCall(c).start() },
	wire.SnapshotFlatten:  flatten,

	wire.SnapshotReplicate:  replicate,
	wire.SnapshotDefragment: defragment,
}

// dryRunOps are the operations that end after their checks if the request is a dry run.
var dryRunOps = []string{wire.SnapshotDelete, wire.SnapshotRollback, wire.SnapshotFlatten, wire.SnapshotDefragment}

// HasDryRun reports whether the owner honors wire.AdminRequest.DryRun for a request.
func HasDryRun(q *wire.SnapshotRequest) bool { return q != nil && slices.Contains(dryRunOps, q.Op) }

// CheckSnapshot returns what is wrong with a request itself.
func CheckSnapshot(q *wire.SnapshotRequest) error {
	switch {
	case q == nil || snapshotOps[q.Op] == nil || (q.Op == wire.SnapshotTransfer && q.Transfer == nil):
		return errors.New(`a request about snapshots needs an "op": ` +
			"create, list, delete, rollback, schedule, show, hide, keep, abort, clone, flatten or defragment")
	case q.Op == wire.SnapshotClone && q.Clone == nil:
		return errors.New(`the request has no "clone"`)
	case q.Op == wire.SnapshotFlatten, q.Op == wire.SnapshotDefragment, q.Op == wire.SnapshotClone && q.Called() == "":
		return nil
	case q.Op == wire.SnapshotReplicate:
		return q.Replication.Check()
	case q.Op == wire.SnapshotList, q.Op == wire.SnapshotTransfer, q.Op == wire.SnapshotAbort:
		return nil
	case q.Op == wire.SnapshotShow && (q.Slot == nil || membership.CheckSlot(*q.Slot) != nil):
		return fmt.Errorf(`the request needs a "slot" from 0 to %d, or on a further shelf`, membership.MaxMinor)
	case q.Op == wire.SnapshotSchedule && q.Schedule == nil:
		return errors.New(`the request has no "schedule"`)
	case q.Op == wire.SnapshotSchedule:
		return wire.CheckSchedule(*q.Schedule)
	case q.Op != wire.SnapshotCreate && q.ID != "":
		return nil
	}
	return blockmap.CheckName(q.Name)
}

// NeedsPool reports whether a volume has to get a pool before it can take a request.
func NeedsPool(q *wire.SnapshotRequest) bool {
	if q.Op == wire.SnapshotReplicate {
		return q.Replication.Op == replication.OpStart
	}
	schedules := q.Op == wire.SnapshotSchedule && (!q.Schedule.Off() || q.Schedule.Delete)
	clonesLiveVolume := q.Op == wire.SnapshotClone && q.Called() == ""
	return q.Op == wire.SnapshotCreate || schedules || clonesLiveVolume
}

// Snapshot takes an operator's request that has passed CheckSnapshot, and the same one again until
// it is answered by one of Wants.Ended.
func (v *Volume) Snapshot(r wire.AdminRequest) {
	c := &snapshotCall{node: v.node, v: v, m: v.Map, req: r, q: r.Snapshot, untilNs: v.node.now + callLifeNs}
	if v.ReadOnly() && !onlyReads(c.q) {
		c.end(nil, errReadOnly)
		return
	}
	if c.m != nil {
		same := func(x *snapshotCall) bool { return x.req.From == r.From && x.req.ID == r.ID }
		if i := slices.IndexFunc(c.m.calls, same); i >= 0 {
			c.m.calls[i].repeated()
			return
		}
		if !v.front.Opened() || !v.Owner.Admitting() {
			return
		}
		c.m.calls = append(c.m.calls, c)
	}
	snapshotOps[c.q.Op](c)
}

// end ends a call. After blockmap.ErrBusy it has no answer.
func (c *snapshotCall) end(reply *wire.SnapshotReply, err error) {
	if c.over {
		return
	}
	c.over = true
	if c.m != nil {
		c.m.calls = slices.DeleteFunc(slices.Clone(c.m.calls), func(x *snapshotCall) bool { return x == c })
		c.m.Blocks.Snapshots.Cancel(c.token)
		delete(c.m.asks, c.token)
		c.m.upkeep.lookedNs = 0
		if c.closes {
			c.m.closed--
		}
	}
	if errors.Is(err, blockmap.ErrBusy) || !c.v.Serving() || !c.node.Lease.Valid(c.node.now) {
		return
	}
	out := wire.AdminReply{Volume: c.v.ID, Snapshots: reply}
	if err != nil {
		out = wire.Failed(c.explain(err))
	} else if reply.Snapshots == nil {
		reply.Snapshots = []wire.Snapshot{}
	}
	c.node.Wants.Ended = append(c.node.Wants.Ended, Answer{&c.req, out})
}

// explain turns a refusal of the map into one that names the volume, and has a code.
func (c *snapshotCall) explain(err error) error {
	name := c.v.Conf.Name
	switch {
	case errors.Is(err, replication.ErrNoLink), errors.Is(err, blockmap.ErrNone) && c.q.Replication != nil:
		return coded.WithCode(coded.NotFound, fmt.Errorf("volume %q: %w", name, err))
	case errors.Is(err, replication.ErrLinked):
		return coded.WithCode(coded.Exists, fmt.Errorf("volume %q: %w", name, err))
	case errors.Is(err, blockmap.ErrLost) && c.q.Op == wire.SnapshotTransfer:
		return coded.WithCode(coded.Damaged, fmt.Errorf("volume %q: %w", name, err))
	case errors.As(err, new(cloneError)):
		return err
	case errors.Is(err, blockmap.ErrNone):
		return fmt.Errorf("snapshot %q of volume %q: %w", c.q.Called(), name, membership.ErrNotFound)
	case errors.Is(err, blockmap.ErrExists):
		return fmt.Errorf("the name %q is %w by another snapshot of volume %q", c.q.Name, membership.ErrExists, name)
	case errors.Is(err, blockmap.ErrShown), errors.Is(err, blockmap.ErrBase), errors.Is(err, blockmap.ErrCopying),
		errors.Is(err, blockmap.ErrPoint), errors.Is(err, blockmap.ErrGrouped):
		return fmt.Errorf("volume %q is %w: %w", name, membership.ErrInUse, err)
	case errors.Is(err, blockmap.ErrMany), errors.Is(err, blockmap.ErrRetired):
		return fmt.Errorf("volume %q: %w: %w", name, membership.ErrNoSpace, err)
	}
	return fmt.Errorf("volume %q: %w", name, err)
}

// ask gives the keeper a job. If that fails the call ends.
func (c *snapshotCall) ask(start func(k *blockmap.Keeper, token uint64), then func(blockmap.Result)) {
	c.token = c.m.Ask(start, func(r blockmap.Result) {
		if r.Err != nil {
			c.end(nil, r.Err)
			return
		}
		then(r)
	})
}

// when continues a call once a condition holds.
func (c *snapshotCall) when(condition func() bool, then func()) {
	if condition() {
		then()
		return
	}
	c.next = func() { c.when(condition, then) }
}

// list finds out which snapshots there are. A volume without a map has none.
func (c *snapshotCall) list(then func(blockmap.Result)) {
	if c.m == nil {
		then(blockmap.Result{})
		return
	}
	c.ask((*blockmap.Keeper).List, func(r blockmap.Result) { then(c.m.Member.listed(r)) })
}

// named returns the snapshot that the request names, or nil.
func (c *snapshotCall) named(have []blockmap.Snapshot) *blockmap.Snapshot {
	for i := range have {
		if s := &have[i]; (c.q.ID == "" && s.Name == c.q.Name) || c.q.ID == hex.EncodeToString(s.ID[:]) {
			return s
		}
	}
	return nil
}

// reply returns snapshots as operators see them.
func (c *snapshotCall) reply(have ...blockmap.Snapshot) *wire.SnapshotReply {
	out := &wire.SnapshotReply{}
	for i := range have {
		out.Snapshots = append(out.Snapshots, snapshotOf(c.v, &have[i]))
	}
	return out
}

func snapshotOf(v *Volume, s *blockmap.Snapshot) wire.Snapshot {
	out := wire.Snapshot{Name: s.Name, ID: hex.EncodeToString(s.ID[:]), CreatedMs: s.TimeMs, SizeBytes: s.Size,
		WrittenBytes: s.Blocks * raid.BlockBytes,
		Scheduled:    s.Flags&blockmap.Scheduled != 0, State: "ready"}
	out.Temporary, out.Received = s.Flags&blockmap.Temporary != 0, s.Flags&blockmap.Received != 0
	out.History = replication.InHistory(s)
	if s.Salvaged() {
		sum := sha256.Sum256(fmt.Appendf(nil, "%x %x %d %d", s.ID, v.node.Cluster, v.ID, v.salvages()))
		out.SalvagedID = hex.EncodeToString(sum[:len(s.ID)])
	}
	if x := v.Conf.ExportOf(s.ID); x != nil {
		out.Slot, out.State, out.PinnedBy = new(int(x.Slot)), "shown", []string{"export"}
	}
	out.Clones = v.Map.pins.clones.Of(s.ID).Names()
	if len(out.Clones) > 0 {
		out.PinnedBy = append(out.PinnedBy, "clone")
	}
	v.Map.Member.describe(s, &out)
	return out
}

// newSnapshot describes a snapshot that is taken now. Its id follows from what it is taken for, so
// a request that is repeated finds its own.
func (v *Volume) newSnapshot(name string, by raid.NodeID, request uint64) blockmap.Snapshot {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x %d %d %d", v.node.Cluster, v.ID, by, request))
	return blockmap.Snapshot{ID: [16]byte(sum[:]), Name: name, TimeMs: v.node.nowMs(),
		Size: v.Conf.SizeBytes()}
}

func (c *snapshotCall) create() {
	s := c.v.newSnapshot(c.q.Name, c.req.From, c.req.ID)
	c.ask(func(k *blockmap.Keeper, token uint64) { k.Take(token, s) },
		func(r blockmap.Result) { c.end(c.reply(r.Snapshots...), nil) })
}

func (c *snapshotCall) listAll() {
	c.list(func(r blockmap.Result) {
		out := c.reply(r.Snapshots...)
		keep := wire.Schedule(r.Keep.WithWait())
		out.Schedule = &keep
		out.Receiving, out.ClonedFrom = receiving(r.Copying, r.Gen)
		for i := range r.Snapshots {
			s, x := &r.Snapshots[i], &out.Snapshots[i]
			x.WrittenAfterBytes = new(s.BlocksAfter * raid.BlockBytes)
			if r.Copying.BuildsOn(s) {
				x.PinnedBy = append(x.PinnedBy, "receive")
			}
			if r.Link.Pins(s.ID) {
				x.PinnedBy = append(x.PinnedBy, "replication")
			}
		}
		if !c.q.Usage || c.m == nil || c.v.ReadOnly() {
			c.end(out, nil)
			return
		}
		tallies := c.m.usage.talliesFor(&c.m.Blocks.Snapshots, &r, c.v.Conf.Rollbacks())
		total := tallies[len(out.Snapshots)]
		if !c.q.Total {
			tallies = tallies[:len(out.Snapshots)]
		}
		c.count(tallies, c.node.now+usagePatienceNs, func() {
			for i := range out.Snapshots {
				out.Snapshots[i].FreesBytes = talliedBytes(tallies[i])
			}
			out.FreesBytes = talliedBytes(total)
			c.end(out, nil)
		})
	})
}

// keep turns any snapshot into a manual one.
func (c *snapshotCall) keep() {
	c.list(func(r blockmap.Result) {
		s := c.named(r.Snapshots)
		if s == nil {
			c.end(nil, blockmap.ErrNone)
			return
		}
		if err := c.m.Member.refusal(s, "kept", "clone", "NEW-GROUP"); err != nil {
			c.end(nil, err)
			return
		}
		c.ask(func(k *blockmap.Keeper, token uint64) { k.Retain(token, s.Gen) },
			func(r blockmap.Result) { c.end(c.reply(r.Snapshots...), nil) })
	})
}

// abort discards an unfinished copy. Unlike a rollback it need not exclude hosts: none has been
// able to read the volume since the copy began.
func (c *snapshotCall) abort() {
	c.list(func(r blockmap.Result) {
		id := r.Copying.ID
		if !r.Copying.Unfinished() || (c.q.ID != "" && c.q.ID != hex.EncodeToString(id[:])) {
			c.end(c.reply(), nil)
			return
		}
		c.ask(func(k *blockmap.Keeper, token uint64) { k.Discard(token, id) },
			func(blockmap.Result) { c.end(&wire.SnapshotReply{Discarded: true}, nil) })
	})
}

func (c *snapshotCall) remove() {
	c.list(func(r blockmap.Result) {
		switch s := c.named(r.Snapshots); {
		case s != nil && c.m.pins.refusal(s) != nil:
			c.end(nil, c.m.pins.refusal(s))
		case s != nil && replication.CheckDeletion(&r, s) != nil:
			c.end(nil, fmt.Errorf("it is %w: %w", membership.ErrInUse, replication.CheckDeletion(&r, s)))
		case s != nil && c.req.DryRun:
			c.end(c.reply(), c.m.Blocks.Snapshots.Pin(s))
		case s != nil:
			c.token = c.m.Ask(func(k *blockmap.Keeper, token uint64) { k.Delete(token, s.Gen) },
				func(r blockmap.Result) {
					if errors.Is(r.Err, blockmap.ErrNone) {
						// Another request has just deleted it, which may not have committed yet.
						r.Err = blockmap.ErrBusy
					}
					c.end(c.reply(), r.Err)
				})
		case c.q.ID != "":
			c.end(c.reply(), nil)
		default:
			c.end(nil, blockmap.ErrNone)
		}
	})
}

func (c *snapshotCall) schedule() {
	out := &wire.SnapshotReply{Schedule: c.q.Schedule}
	if !c.node.Known.State.Has(membership.SetSchedule(*c.q.Schedule).Needs()) {
		c.end(nil, fmt.Errorf("this schedule needs a higher %w: clade upgrade finish", membership.ErrFeature))
		return
	}
	if c.m == nil { // it is switched off
		c.end(out, nil)
		return
	}
	c.ask(func(k *blockmap.Keeper, token uint64) { k.SetSchedule(token, blockmap.Schedule(*c.q.Schedule)) },
		func(blockmap.Result) { c.end(out, nil) })
}

// rollback replaces the contents with those of a snapshot, while no host can use the volume.
func (c *snapshotCall) rollback() {
	c.list(func(r blockmap.Result) {
		name := freeName(r.Snapshots, cmp.Or(c.q.UndoPrefix, wire.UndoPrefix), c.node.nowMs())
		undo := c.v.newSnapshot(name, c.req.From, c.req.ID)
		done := slices.IndexFunc(r.Snapshots, func(s blockmap.Snapshot) bool { return s.SameRequest(&undo) })
		s := c.named(r.Snapshots)
		switch {
		case done >= 0:
			c.end(c.reply(r.Snapshots[done]), nil)
		case s == nil:
			c.end(nil, blockmap.ErrNone)
		case r.Link.Role == blockmap.Replica:
			c.end(nil, blockmap.ErrReplica)
		case c.m.Member.rollbackRefusal(s) != nil:
			c.end(nil, c.m.Member.rollbackRefusal(s))
		case r.Entries >= blockmap.SnapshotsMax: // deleted snapshots may still have theirs
			c.end(nil, blockmap.ErrMany)
		default:
			c.fenceHosts(c.q.Force, "force the rollback", func() { c.rollBackTo(s.Gen, undo) })
		}
	})
}

// fenceHosts keeps all hosts out until the call ends. Before the call continues, Raft notes a
// rollback, so that every later owner refuses the hosts that have the volume open now. Without
// force, the call fails if there are any, and the error suggests the alternative.
func (c *snapshotCall) fenceHosts(force bool, alternative string, then func()) {
	if err := c.node.Known.State.Groups.Of(c.v.ID).Busy(); err != nil {
		c.end(nil, err)
		return
	}
	if open := c.v.openHosts(); len(open) > 0 && !force {
		c.end(nil, fmt.Errorf("it is %w by %v; close it on these hosts first, or %s",
			membership.ErrInUse, open, alternative))
		return
	}
	if c.req.DryRun {
		c.end(c.reply(), nil)
		return
	}
	c.closes = true
	c.m.closed++
	count := c.v.Conf.Rollbacks()
	demotes := c.q.Replication != nil && len(c.v.Conf.Access.Reservation.Registrants) > 0
	c.node.Wants.Commands = append(c.node.Wants.Commands,
		&membership.Rollback{Vol: c.v.ID, Epoch: c.v.Epoch, Count: count, Demotes: demotes})
	c.when(func() bool { return c.v.Conf.Rollbacks() != count }, func() { c.afterBackups(then) })
}

// afterBackups continues a call once the applied state is in metadata backups, so that a recovered
// cluster knows it too.
func (c *snapshotCall) afterBackups(then func()) {
	c.node.Wants.Copies = true
	over := c.node.Backups.Await(c.node.now, c.node.Known.Applied, c.v.Conf.Data.Layout.M)
	c.when(func() bool { return over(c.node.now) }, then)
}

// rollBackTo rolls the volume back once the requests of hosts have ended.
func (c *snapshotCall) rollBackTo(gen uint32, undo blockmap.Snapshot) {
	c.token = c.m.Ask(func(k *blockmap.Keeper, token uint64) { k.Rollback(token, gen, undo) }, func(r blockmap.Result) {
		switch {
		case errors.Is(r.Err, blockmap.ErrOpen):
			c.next = func() { c.rollBackTo(gen, undo) }
		case errors.Is(r.Err, blockmap.ErrExists): // the name was taken meanwhile
			c.end(nil, blockmap.ErrBusy)
		default:
			out := c.reply(r.Snapshots...)
			out.Discarded = r.Copying.Unfinished()
			c.end(out, r.Err)
		}
	})
}
