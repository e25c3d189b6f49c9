package front

import (
	"bytes"
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/owner"
	"clade/raid/raidtest"
)

// node runs the Front of node 1, with two SAN paths and real owners. It plays package core, Raft,
// the voters and the disks. Like a real node, it takes a turn only when the Front asks for one, or
// for a heartbeat.
type node struct {
	*statetest.Cluster
	fr     *Front
	lease  lease.Lease
	v      *Volume // the volume that requests address
	owners owner.Config

	diskStuck, raftDown, votersSilent bool

	volumes   []*Volume
	disks     map[raid.VolumeID]*raidtest.Disk
	atDisks   []raid.DiskRequest
	proposals []proposal
	lastID    uint32 // of tags, handles and proposals

	sent    []sentFrame
	results []hostio.Result
	joined  map[aoe.MAC]bool
	passed  []PassedFrame
	shown   []Shown
	answers map[uint64]wire.AdminReply
	tells   int
	turns   int
}

type proposal struct {
	command membership.Body
	id      uint64 // of a control request
}

type sentFrame struct {
	frame
	path int
	atNs int64
}

type createOption = func(*membership.Create)

func thin(c *membership.Create)           { c.Thin = true }
func strict(c *membership.Create)         { c.Strict = true }
func onFurtherShelf(c *membership.Create) { c.Slot = membership.SlotOn(1, c.Slot.Minor()) }

// ownPorts are the addresses of the node's SAN interfaces.
var ownPorts = []aoe.MAC{{2, 9, 0}, {2, 9, 1}}

func newEmptyNode(t *testing.T) *node {
	n := &node{Cluster: statetest.New(t, membership.MaxFeatureLevel, 2, 1), joined: map[aoe.MAC]bool{},
		disks: map[raid.VolumeID]*raidtest.Disk{}, answers: map[uint64]wire.AdminReply{}}
	n.lease = lease.New(0, lease.VoterOptions{Node: 1}, nil, 0)
	n.lease.Booted(&membership.Result{Term: 1})
	n.lease.TermStored(0, membership.Voters{Cur: []raid.NodeID{1}, LV: 1})
	cfg := Config{Node: 1, Paths: 2, PathMACs: ownPorts, CacheBytes: cacheBlocks * raid.BlockBytes}
	n.fr = New(cfg, &n.lease.Record)
	n.fr.Tick(10 * second)
	k := &n.fr.Known
	k.FrameBytes, k.Peers = []int{0, 0}, []raid.NodeID{2}
	k.Clock.NowMs = 1_700_000_000_000
	n.follow()
	n.turn()
	return n
}

// newNode returns a node that serves one volume in slot 1.
func newNode(t *testing.T, options ...createOption) *node {
	n := newEmptyNode(t)
	n.v = n.serve(1, options...)
	return n
}

// create creates a volume without an owner. It has two MACs on each path.
func (n *node) create(slot membership.Slot, options ...createOption) *Volume {
	c := statetest.Create(slot, 1, 0, 64)
	c.Disks, c.Identity = raid.DiskSet{1}, membership.Identity{MACs: 2, BufCount: 4}
	for _, option := range options {
		option(c)
	}
	if c.Slot.ShelfIndex() > 0 {
		c.Name += "-further"
		n.addShelf()
	}
	return n.volume(n.commit(c).Volume)
}

func (n *node) serve(slot membership.Slot, options ...createOption) *Volume {
	v := n.create(slot, options...)
	n.moveTo(v, 1)
	n.run(10 * ms)
	if v.OpenEpoch() == 0 {
		n.T.Fatalf("the volume is not served: %+v", v.Owner.Status())
	}
	return v
}

// addShelf gives the cluster the further shelf 9.
func (n *node) addShelf() {
	if len(n.State.Shelves.Further) == 0 {
		n.commit(&membership.ShelfClaim{Search: n.commit(&membership.ShelfSeek{Number: 9}).Index})
		n.commit(&membership.ShelfReady{Number: 9})
	}
}

// release ends the epoch of a volume's owner.
func (n *node) release(v *Volume) {
	if d := v.Conf.Data; n.State.OwnerLives(d) {
		c := raid.VolumeCommand{Kind: raid.CmdRelease, Vol: v.ID, Epoch: d.Epoch}
		n.Must(d.Owner, &membership.VolumeCommand{VolumeCommand: c})
		n.follow()
	}
}

// moveTo begins the next epoch of a volume. The takeover has yet to run.
func (n *node) moveTo(v *Volume, to raid.NodeID) {
	n.release(v)
	epoch := v.Conf.Data.Epoch
	n.commit(&membership.Takeover{Vol: v.ID, Epoch: epoch, Next: epoch + 1, Node: to, Term: 1})
}

func (n *node) delete(v *Volume) {
	n.release(v)
	n.commit(&membership.Delete{Vol: v.ID, Epoch: v.Conf.Data.Epoch, Ver: v.Conf.Data.Ver})
}

func (n *node) commit(command membership.Body) membership.Result {
	n.T.Helper()
	result := n.Must(1, command)
	n.follow()
	return result
}

// change edits the volume's replicated state, as a command would.
func (n *node) change(edit func(*membership.Volume)) {
	i := slices.Index(n.State.Volumes, n.v.Conf)
	n.State.Volumes[i] = edited(n.v.Conf, edit)
	n.commit(&membership.Note{Text: "changed"})
}

func edited(conf *membership.Volume, edit func(*membership.Volume)) *membership.Volume {
	next := *conf
	next.Data = new(*conf.Data)
	edit(&next)
	return &next
}

// attach admits only some AoE hosts.
func (n *node) attach(macs ...aoe.MAC) {
	n.change(func(c *membership.Volume) {
		c.Access = membership.Access{Restricted: true, ShutOut: n.State.Applied}
		for _, mac := range macs {
			c.Access.Hosts = append(c.Access.Hosts, membership.Host{Name: mac.String(), MACs: []aoe.MAC{mac}})
		}
	})
}

// limit allows one request now, and the next after 60 ms.
func (n *node) limit() { n.change(func(c *membership.Volume) { c.Limit.IOPS = 10 }) }

// suspend disconnects the volume's only disk.
func (n *node) suspend() {
	n.diskStuck = true
	n.send(n.write(1024, 8, 1))
	n.turn()
	n.v.Wake()
	n.v.Owner.Connected(n.fr.now, 1, false)
	n.run(second)
	if !n.v.Owner.Suspended() {
		n.T.Fatal("the volume is not suspended")
	}
}

// delayBackups makes the metadata backups stay at the present state, until it is called again.
func (n *node) delayBackups() { n.fr.Copies.Disks, n.fr.Copies.UpTo = 1, []uint64{n.State.Applied} }

func (n *node) volume(id raid.VolumeID) *Volume {
	for _, v := range n.volumes {
		if v.ID == id {
			return v
		}
	}
	return nil
}

// follow passes the applied state to the Front.
func (n *node) follow() {
	s, k := n.State, &n.fr.Known
	k.State, k.Addresses, k.Applied, k.NextVolume = s, s.Addresses(), s.Applied, s.NextVolume
	n.fr.SetSectorCount(s.SectorCount)
	n.volumes = slices.DeleteFunc(n.volumes, func(v *Volume) bool {
		if s.Volume(v.ID) == nil {
			n.fr.Remove(v)
		}
		return s.Volume(v.ID) == nil
	})
	for _, conf := range s.Volumes {
		v := n.volume(conf.ID())
		first := v == nil
		if first {
			v = n.fr.Add(conf)
			n.volumes, n.disks[v.ID] = append(n.volumes, v), raidtest.New(1)
		}
		if first || v.Conf != conf {
			n.fr.Change(v, conf, first)
			n.followOwner(v)
		}
	}
}

func (n *node) followOwner(v *Volume) {
	d := v.Conf.Data
	mine := d.Owner == 1 && d.Released < d.Epoch
	if v.Owner != nil {
		v.Owner.SetVolume(n.fr.now, d)
		n.fr.FollowHandoff(v)
		if !mine || v.Epoch != d.Epoch {
			n.fr.Drop(v)
		}
	}
	if mine && v.Owner == nil {
		v.FreeNs = n.fr.now
		n.fr.Take(v, n.owners)
		v.Owner.Connected(n.fr.now, 1, true)
	}
}

// run lets time pass. It takes a turn at the beginning and at the end.
func (n *node) run(forNs int64) {
	n.T.Helper()
	endNs := n.fr.now + forNs
	for n.turn(); n.fr.now < endNs; n.turn() {
		nextNs, formNs := n.fr.NextNs()
		if formNs != 0 {
			nextNs = min(nextNs, formNs)
		}
		if (len(n.atDisks) > 0 && !n.diskStuck) || (len(n.proposals) > 0 && !n.raftDown) {
			nextNs = 0
		}
		n.fr.Tick(min(max(nextNs, n.fr.now+ms/2), n.fr.now+100*ms, endNs))
	}
}

// skip lets time pass without the turns in between.
func (n *node) skip(ns int64) {
	n.fr.Tick(n.fr.now + ns)
	n.turn()
}

func (n *node) turn() {
	n.T.Helper()
	fr := n.fr
	n.turns++
	fr.Schedule.Tick()
	n.takeReplies()
	fr.CopyStep()
	for _, f := range fr.Begin(true) {
		fr.Frame(&f)
	}
	for v := range fr.Schedule.Due() {
		fr.Step(v)
		if v.Owner != nil {
			v.ControlStep(fr.now)
			n.runOwner(v)
			if fr.Open(v) {
				n.runOwner(v)
			}
		}
	}
	for _, f := range fr.Turn(fr.now, nil) {
		n.sent = append(n.sent, sentFrame{slices.Concat(f.Header, bytes.Join(f.Payload, nil)), f.Path, fr.now})
	}
	n.results = fr.Results(n.results)
	fr.FollowLease()
	n.takeWants()
	fr.Schedule.Retire(nil)
	fr.HandOver()
	if err := fr.Schedule.MissedWork(); err != nil {
		n.T.Fatal(err)
	}
}

// takeReplies delivers the replies of the voters, of Raft and of the disks.
func (n *node) takeReplies() {
	nowNs := n.fr.now
	if !n.votersSilent {
		n.lease.Ack(nowNs, lease.HeartbeatAck{From: 1, Node: 1, Term: 1, ID: n.lease.Beat(nowNs).ID,
			PromiseNs: lease.DefaultPromiseNs, ClockNs: nowNs})
	}
	for ; len(n.proposals) > 0 && !n.raftDown; n.proposals = n.proposals[1:] {
		result := n.Apply(1, n.proposals[0].command)
		n.follow()
		if result.ID = n.proposals[0].id; result.ID != 0 {
			n.volume(result.Volume).Wake()
			n.fr.Applied(n.volume(result.Volume), &result)
		}
	}
	for ; len(n.atDisks) > 0 && !n.diskStuck; n.atDisks = n.atDisks[1:] {
		id := n.atDisks[0].Env().Vol
		if reply, v := n.disks[id].Handle(n.atDisks[0]), n.volume(id); reply != nil && v != nil && v.Owner != nil {
			v.Wake()
			v.Owner.Reply(nowNs, reply)
		}
	}
}

func (n *node) runOwner(v *Volume) {
	v.Pump()
	for again := true; again; again = v.Pump() {
		fx := v.Owner.Turn()
		n.atDisks = append(n.atDisks, fx.Requests...)
		for _, c := range fx.Proposals {
			n.proposals = append(n.proposals, proposal{command: &membership.VolumeCommand{VolumeCommand: c}})
		}
		for _, e := range fx.Events {
			if e.Kind == raid.EventActive {
				v.Active(n.fr.now)
			}
		}
		for _, c := range fx.Done {
			v.Completed(c)
		}
	}
}

func (n *node) takeWants() {
	w := &n.fr.Wants
	if !w.Any() {
		return
	}
	for _, link := range w.Links {
		if n.joined[link.MAC] == link.Join { // the kernel counts the memberships
			n.T.Fatalf("a repeated change of the filter: %+v", link)
		}
		n.joined[link.MAC] = link.Join
	}
	for _, p := range w.Controls {
		p.Proposed(n.nextID())
		n.proposals = append(n.proposals, proposal{p.Command, uint64(n.lastID)})
	}
	for _, c := range w.Commands {
		n.proposals = append(n.proposals, proposal{command: c})
	}
	for _, a := range w.Ended {
		n.answers[a.Request.ID] = a.Reply
	}
	n.passed, n.shown = append(n.passed, w.Passed...), append(n.shown, w.Shown...)
	if w.Tell {
		n.tells++
	}
	w.Done()
}

func (n *node) nextID() uint64 {
	n.lastID++
	return uint64(n.lastID)
}

// snapshot executes an operator's request about the volume's snapshots.
func (n *node) snapshot(q wire.SnapshotRequest) wire.AdminReply {
	id := n.nextID()
	for range 20 {
		n.v.Wake()
		n.v.Snapshot(wire.AdminRequest{ID: id, Snapshot: &q})
		n.run(10 * ms)
		if reply, ok := n.answers[id]; ok {
			return reply
		}
	}
	n.T.Fatalf("%s gets no answer", q.Op)
	return wire.AdminReply{}
}

// export takes a snapshot of the volume, and exports it.
func (n *node) export(slot int) *Volume {
	name := string(rune('a' + slot))
	n.snapshot(wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: name})
	if reply := n.snapshot(wire.SnapshotRequest{Op: wire.SnapshotShow, Name: name, Slot: &slot}); reply.Err != "" {
		n.T.Fatal(reply.Err)
	}
	return n.fr.slots.get(membership.Slot(slot))
}
