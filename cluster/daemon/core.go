package daemon

import (
	"cmp"
	"context"
	"fmt"
	goruntime "runtime"
	"time"

	"clade/cluster/core"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/daemon/inbox"
	"clade/cluster/daemon/offload"
	"clade/cluster/daemon/san"
	"clade/cluster/daemon/unblock"
	"clade/cluster/local/clock"
	"clade/cluster/mesh"
	"clade/membership"
)

// core is the goroutine that owns the node. In each turn it notes the time, passes on the frames that the kernel had received by then and the
// messages of other goroutines, lets time pass, calls Turn with a fresh clock reading, and executes the effects.
// When the node stops, core shuts it down.
func (r *Runtime) core() {
	for !r.stop.Load() {
		began := clock.NearBootNs()
		if began-r.clock.lookedNs >= jumpLookNs {
			r.clock.lookedNs = began
			if d := r.clock.watch.Look(); d != 0 {
				r.log.Warn("wall clock jumped or host was paused; checking the lease with peers",
					"by", time.Duration(d))
				r.node.ClockJumped(clock.BootNs())
			}
			r.followSlew(clock.SlewPercent())
			r.node.Machine().WallNs = clock.Wall().UnixNano() - began
			r.clock.file.follow(r.node.ClockRecord(began))
			if bad, ok := r.peers.links.Look(began, r.peers.conns); ok {
				r.node.Machine().Links = bad
				r.node.Machine().Saturation = r.saturation(began)
				r.node.Machine().DiskLoads = r.disks.Loads()
			}
			r.disks.Tick(began)
			r.clients.follow(began)
			r.signLedger()
			r.reportViolations()
		}
		end := func(bool) {}
		if r.opt.BeginTurn != nil {
			end = r.opt.BeginTurn()
		}
		more := r.turn(began)
		continues := r.loop.End()
		end(continues)
		if !continues {
			return // another goroutine has continued the loop
		}
		r.accountTurn(began, clock.NearBootNs())
		if err := r.sleep(more); err != nil {
			r.fail(err)
		}
	}
	r.shutdown()
	r.reportViolations()
	close(r.done)
}

// coreLoop says which work the core loop does itself.
type coreLoop struct {
	unblock.Loop
	offload   offload.Policy
	allocator offload.Allocator
	cpus      offload.CPUMeter
}

// accountTurn notes the duration of a turn, and starts or stops offloading if that is due.
func (r *Runtime) accountTurn(beganNs, endedNs int64) {
	r.stats.turn(endedNs - beganNs)
	if policy := &r.loop.offload; policy.Turn(beganNs, endedNs) {
		r.peers.offload(policy.Active())
		r.disks.Offload(policy.Active())
		if r.nvme != nil {
			r.nvme.Offload(policy.Active())
		}
	}
}

// clockChecks holds the results of the core loop's last checks of the host's clock.
type clockChecks struct {
	watch    clock.Watch
	lookedNs int64
	slew     int64 // clock.SlewPercent
	file     clockFile
}

// nextSleep is what the last turns have decided about the core loop's next sleep.
type nextSleep struct {
	tickNs int64 // Effects.NextNs
	restNs int64 // Effects.RestNs
	woke   bool  // other goroutines were woken since the core last slept
}

// followSlew tells the node when the host's clock is slewed by more than leases allow for.
func (r *Runtime) followSlew(percent int64) {
	if percent == r.clock.slew {
		return
	}
	if r.clock.slew == 0 {
		r.log.Warn("clock is slewing fast; leases are shortened",
			"hint", "set maxslewrate 5000 in chrony.conf", "percent", percent)
	}
	r.clock.slew = percent
	r.node.ClockSlewed(clock.BootNs(), percent)
}

// turn does one turn. It returns whether there is more to do at once.
func (r *Runtime) turn(began int64) bool {
	more := r.san.Take(began)
	if r.peers.read() {
		r.next.woke = true
	}
	if r.nvme != nil {
		r.nvme.Deliver(r.node.NVMe())
	}
	if r.disks.Collect() {
		r.next.woke = true
	}
	feedAll(r, r.inbox.Take())
	if now := clock.NearBootNs(); now >= r.next.tickNs {
		r.node.Tick(now)
	}
	r.execute(r.node.Turn(clock.BootNs())) // Turn evaluates the serving rule: nothing may come between it and the sends
	if items := r.inbox.Take(); len(items) > 0 {
		// A disk in memory has answered at once.
		feedAll(r, items)
		r.execute(r.node.Turn(clock.BootNs()))
	}
	if r.peers.follow(r.node.State()) {
		r.disks.Follow(r.node.State())
	}
	if r.loop.offload.Active() {
		r.loop.allocator.Refill(r.node.FreeBlocks())
	}
	return more || r.inbox.Waiting()
}

// sleep waits for frames, peers, the inbox, or the node's next tick. If there is more to do at once it does not wait, and only looks for input.
func (r *Runtime) sleep(more bool) error {
	now := clock.NearBootNs()
	wait := min(r.next.tickNs-now, sleepMaxNs)
	if more || wait < 0 {
		wait = 0
	}
	if r.nvme != nil && r.nvme.Woke() {
		r.next.woke = true
	}
	if r.next.woke && wait > 0 {
		r.next.woke = false
		goruntime.Gosched() // let them run first
	}
	err := r.san.Sleep(now, wait, r.next.restNs)
	if late := clock.NearBootNs() - now - wait; wait > 0 && late > 0 {
		r.stats.late(late)
	}
	return err
}

// adminBudgetNs bounds the time for operators' requests in one turn. With thousands of volumes, a
// creation takes milliseconds, and many simultaneous ones would delay heartbeats and hosts.
const adminBudgetNs = 10_000_000

// feedAll passes items to the node, and returns requests beyond the budget to the inbox.
func feedAll(r *Runtime, items []any) {
	spentNs := int64(0)
	for _, item := range items {
		switch _, isCall := item.(*adminCall); {
		case !isCall:
			r.feed(item)
		case spentNs >= adminBudgetNs:
			r.inbox.Add(item) // if the node is stopping, the caller learns that from quit
		default:
			began := clock.BootNs()
			r.feed(item)
			spentNs += clock.BootNs() - began
		}
	}
}

// feed passes one item of the inbox to the node.
func (r *Runtime) feed(item any) {
	now := clock.NearBootNs()
	switch x := item.(type) {
	case mesh.Frames:
		r.peers.frames(x)
		x.Conn.Consumed(&x)
	case *runner.Event:
		r.disks.Event(now, x)
	case storageDone:
		r.stored(now, x)
	case mesh.Up:
		r.peers.up(now, x.Conn)
		r.events.PeerUp(x.Conn.ID)
	case mesh.Returned:
		r.san.Poller().Watch(x.Conn.Source())
	case mesh.Down:
		r.peers.down(now, x)
	case mesh.Death:
		r.log.Info("peer process died", "peer", x.Node, "term", x.Term)
		r.node.Peer(now, x.Node, &wire.PeerMessage{Dead: &membership.NodeTerm{Node: x.Node, Term: x.Term}})
	case mesh.Copied:
		if x.Why.What != mesh.Superseded.What {
			r.fail(copied(x))
		} else if r.node.Divergence() == nil { // otherwise its disks may hold writes that no member has
			r.fail(r.superseded())
		}
	case san.State:
		r.san.Report(x)
		r.san.SetSectorCount(cmp.Or(r.node.State().SectorCount, r.id.SectorCount))
		r.node.PathInterface(x.Path, x.MTU, x.Fault, x.Interface)
		r.node.PathSpeed(x.Path, x.SpeedMbit)
		r.node.PathState(now, x.Path, x.Carrier, x.MTUOK)
	case *adminCall:
		r.callID++
		x.req.ID = r.callID
		r.calls[r.callID] = x
		r.node.Admin(now, x.req)
	case func():
		x()
	default:
		panic(fmt.Sprintf("%T in the inbox", item))
	}
}

func (r *Runtime) stored(now int64, d storageDone) {
	if d.err != nil {
		r.fail(cannotStore(r.opt.Dir, d.err))
		return
	}
	r.stats.commit(d.tookN)
	if d.seq != 0 {
		r.node.RaftStored(now, d.seq)
	}
	for _, id := range d.meta {
		r.node.MetaStored(now, id)
	}
}

// execute carries out the effects of one Turn.
func (r *Runtime) execute(rd *core.Effects) {
	if rd.Addresses != nil { // first, so that answers to a search pass
		r.san.Follow(rd.Addresses)
	}
	r.san.Send(rd) // before all that other nodes or operators can see: see Effects.Flush
	unsent := r.san.Unsent()
	r.node.Unsent(unsent)
	r.next.woke = r.next.woke || unsent > 0
	r.san.Change(rd.Link)
	if len(rd.NVMe) > 0 {
		r.nvme.Send(rd.NVMe)
	}
	if r.peers.send(rd.Peers) { // before the requests to this node's own disks, which have the shorter way
		r.next.woke = true
	}
	if !r.loop.offload.Active() {
		r.loop.Begin() // not earlier, or journal writes would wait for the whole turn
	}
	if len(rd.Disk) > 0 && r.disks.Enqueue(rd.Disk) {
		r.next.woke = true
	}
	if len(rd.Raft) > 0 || len(rd.Meta) > 0 {
		r.next.woke = true
		r.store.enqueue(rd.Raft, rd.Meta)
	}
	if rd.Copy {
		r.copies.ring()
	}
	for _, a := range rd.Admin {
		if c := r.calls[a.ID]; c != nil {
			delete(r.calls, a.ID)
			c.end(a, nil)
			r.next.woke = true
		}
	}
	for i := range rd.Events {
		e := &rd.Events[i]
		logEvent(r.log, e, r.node.State().Addresses())
		r.stats.event(e)
		r.events.observed(e)
		if e.Kind == core.EventBooted {
			r.undrainOnce.Do(r.undrain) // a later term must not undo the drain of this process's stop
		}
	}
	if rd.Stop != nil {
		r.fail(rd.Stop)
	}
	r.next.tickNs, r.next.restNs = rd.NextNs, rd.RestNs
}

// adminCall is an operator's request that waits for its reply.
type adminCall struct {
	req   wire.AdminRequest
	reply chan adminResult // capacity 1
}

type adminResult struct {
	reply wire.AdminReply
	err   error
}

func (c *adminCall) end(reply wire.AdminReply, err error) { c.reply <- adminResult{reply, err} }

// Admin sends a request to the cluster through this node and waits for the reply. After an error the outcome is unknown; a refusal is in the reply's
// Err.
func (r *Runtime) Admin(ctx context.Context, req wire.AdminRequest) (wire.AdminReply, error) {
	if err := r.addKeys(ctx, &req); err != nil {
		return wire.AdminReply{Err: err.Error()}, nil
	}
	req.Patient = true
	c := &adminCall{req: req, reply: make(chan adminResult, 1)}
	if !r.inbox.Put(c) {
		return wire.AdminReply{}, inbox.ErrStopped
	}
	patience, cancel := beforeDeadline(ctx)
	defer cancel()
	select {
	case res := <-c.reply:
		return res.reply, res.err
	case <-patience.Done():
		r.inbox.Put(func() { r.endPatience(c) })
	case <-r.quit:
	}
	select {
	case res := <-c.reply:
		return res.reply, res.err
	case <-ctx.Done():
		return wire.AdminReply{}, ctx.Err()
	case <-r.quit:
		return wire.AdminReply{}, inbox.ErrStopped
	}
}
