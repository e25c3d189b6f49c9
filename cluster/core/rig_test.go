package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/raidtest"
	"clade/store/raftlog"
)

// rig runs a single node, and plays its peers and all disks. They answer without delay, so time
// passes only when the test says so. Unlike a lab, it can put the node into any state directly.
type rig struct {
	t      *testing.T
	n      *Node
	now    int64
	log    *raftlog.Memory
	serial uint64 // of commands, heartbeats and requests
	inbox  []func()

	leader  raid.NodeID                           // Raft's leader, which may be the node; 0: none
	silent  map[raid.NodeID]bool                  // peers that send nothing
	says    map[raid.NodeID]func(*wire.Heartbeat) // edits a peer's heartbeats
	stalled bool                                  // Raft commits none of the node's proposals
	pending [][]byte                              // those that a follower has made meanwhile
	hung    bool                                  // the node's log completes no write
	unsaved uint64                                // the last write that it has yet to complete
	deaf    raid.DiskSet                          // disks that do not answer
	disks   map[volumeAt]*raidtest.Disk

	replies  map[uint64]*wire.AdminReply
	proposed []membership.Body // since the last call of forget
	out      Effects           // likewise; NextNs and UntilNs are those of the last turn
}

// threeNodes returns a cluster in which node i has disk i.
func threeNodes(t *testing.T) *statetest.Cluster {
	return statetest.New(t, membership.MaxFeatureLevel, 3, 1)
}

// following returns node 1 of three, which follows node 2.
func following(t *testing.T) *rig { return newRig(t, threeNodes(t)) }

// newRig returns a node that has a lease, open disks, and connections to all peers. Unless options
// say otherwise, it is node 1. It follows node 2.
func newRig(t *testing.T, c *statetest.Cluster, options ...func(*Options)) *rig {
	t.Helper()
	r := startRig(t, c, options...)
	r.leader = 2
	for _, id := range r.peers() {
		r.n.PeerUp(r.now, id)
	}
	r.n.PathState(r.now, 0, true, true)
	for _, d := range c.State.DisksOf(r.n.opt.ID) {
		r.open(d)
	}
	r.heartbeats()
	r.forget()
	if !r.n.leaseValidAt(r.now) {
		t.Fatal("the node has no lease, although all voters have answered")
	}
	return r
}

// startRig returns a process that has just started, with a proof of its predecessor's death.
func startRig(t *testing.T, c *statetest.Cluster, options ...func(*Options)) *rig {
	t.Helper()
	r := &rig{t: t, now: 100 * second, log: raftlog.NewMemory(), silent: map[raid.NodeID]bool{},
		says: map[raid.NodeID]func(*wire.Heartbeat){}, disks: map[volumeAt]*raidtest.Disk{},
		replies: map[uint64]*wire.AdminReply{}}
	if err := r.log.Write(raftlog.Batch{Snapshot: raftSnapshot(c.State)}); err != nil {
		t.Fatal(err)
	}
	opt := Options{ID: 1, Cluster: c.State.Cluster, Shelf: c.State.Shelf, Storage: r.log, ProofTerm: 1, Paths: 1,
		PathMACs: []aoe.MAC{{2, 0xEE, 0, 0, 0, 1}}, Seed: 1 << 48, CacheBytes: 1 << 20,
		Info: statetest.Info(1, membership.MaxFeatureLevel)}
	opt.Group.Observer = r
	for _, change := range options {
		change(&opt)
	}
	var err error
	if r.n, err = New(r.now, opt); err != nil {
		t.Fatal(err)
	}
	return r
}

// raftSnapshot makes the lease voters Raft's voters, and the other nodes learners.
func raftSnapshot(s *membership.State) *raftpb.Snapshot {
	conf := &raftpb.ConfState{}
	for _, n := range s.Nodes {
		if slices.Contains(s.Voters.Cur, n.ID) {
			conf.Voters = append(conf.Voters, uint64(n.ID))
		} else {
			conf.Learners = append(conf.Learners, uint64(n.ID))
		}
	}
	return &raftpb.Snapshot{Data: s.Snapshot(),
		Metadata: &raftpb.SnapshotMetadata{Index: new(s.Applied), Term: new(uint64(1)), ConfState: conf}}
}

// WallMs implements consensus.Observer, which sees every proposal.
func (r *rig) WallMs(b membership.Body) int64 {
	r.proposed = append(r.proposed, b)
	return 0
}

func (*rig) Restored(*membership.State)                            {}
func (*rig) Applied(*membership.State, *membership.Result, []byte) {}

func (r *rig) peers() (out []raid.NodeID) {
	for _, n := range r.n.State().Nodes {
		if n.ID != r.n.opt.ID {
			out = append(out, n.ID)
		}
	}
	return out
}

// settle runs turns until the node has had all answers.
func (r *rig) settle() {
	for r.take(r.n.Turn(r.now)); len(r.inbox) > 0; r.take(r.n.Turn(r.now)) {
		r.deliver()
	}
}

// deliver gives the node the answers to its last turn.
func (r *rig) deliver() {
	inputs := r.inbox
	r.inbox = nil
	for _, input := range inputs {
		input()
	}
}

func (r *rig) later(input func()) { r.inbox = append(r.inbox, input) }

func (r *rig) take(fx *Effects) {
	o := &r.out
	o.Peers, o.Disk = append(o.Peers, fx.Peers...), append(o.Disk, fx.Disk...)
	o.Events, o.Meta = append(o.Events, fx.Events...), append(o.Meta, fx.Meta...)
	o.Frames = append(o.Frames, fx.Frames...)
	o.Copy, o.Flush = o.Copy || fx.Copy, o.Flush || fx.Flush
	o.NextNs, o.UntilNs = fx.NextNs, fx.UntilNs
	if fx.Addresses != nil {
		o.Addresses = fx.Addresses
	}
	for _, w := range fx.Raft {
		if err := r.log.Write(raftlog.BatchOf(w.Append)); err != nil {
			r.t.Fatal(err)
		}
		r.unsaved = w.Seq
	}
	if seq := r.unsaved; seq != 0 && !r.hung {
		r.unsaved = 0
		r.later(func() { r.n.RaftStored(r.now, seq) })
	}
	for _, m := range fx.Meta {
		r.later(func() { r.n.MetaStored(r.now, m.ID) })
	}
	for _, reply := range fx.Admin {
		r.replies[reply.ID] = &reply
	}
	for _, q := range fx.Disk {
		if reply := r.serve(q); reply != nil {
			r.later(func() { r.n.DiskReplies(r.now, []raid.DiskReply{*reply}) })
		}
	}
	for _, p := range fx.Peers {
		if !r.silent[p.To] && p.Msg.Relay == nil {
			r.later(func() { r.answer(p.To, p.Msg) })
		}
	}
}

// serve plays a disk for an owner. Tests answer the node's own requests.
func (r *rig) serve(q raid.DiskRequest) *raid.DiskReply {
	switch q.(type) {
	case *raid.ReqShards, *raid.ReqDelete, *raid.ReqMake:
		return nil
	}
	at := volumeAt{q.Env().Disk, q.Env().Vol}
	if r.deaf.Has(at.disk) {
		return nil
	}
	if r.disks[at] == nil {
		r.disks[at] = raidtest.New(at.disk)
	}
	return r.disks[at].Handle(q)
}

// answer plays a peer as a lease voter, as the node of its disks, and in Raft.
func (r *rig) answer(peer raid.NodeID, m *wire.PeerMessage) {
	leads := r.leader == r.n.opt.ID
	respond := func(kind raftpb.MessageType) {
		index := m.Raft.GetIndex() + uint64(len(m.Raft.GetEntries()))
		r.raftFrom(peer, &raftpb.Message{Type: kind.Enum(), Term: m.Raft.Term, Index: &index})
	}
	switch kind := m.Raft.GetType(); {
	case m.Heartbeat != nil:
		hb := m.Heartbeat
		r.n.Peer(r.now, peer, &wire.PeerMessage{HeartbeatAck: &lease.HeartbeatAck{From: peer, Node: hb.Node,
			Term: hb.Term, ID: hb.ID, PromiseNs: lease.DefaultPromiseNs, ClockNs: r.now}})
	case m.Request != nil:
		if reply := r.serve(m.Request); reply != nil {
			r.n.Peer(r.now, peer, &wire.PeerMessage{Reply: reply})
		}
	case kind == raftpb.MsgProp && r.stalled:
		r.pending = append(r.pending, m.Raft.Entries[0].Data)
	case kind == raftpb.MsgProp:
		r.replicate(m.Raft.Entries[0].Data)
	case kind == raftpb.MsgPreVote && leads:
		respond(raftpb.MsgPreVoteResp)
	case kind == raftpb.MsgVote && leads:
		respond(raftpb.MsgVoteResp)
	case kind == raftpb.MsgApp && !r.stalled:
		respond(raftpb.MsgAppResp)
	case kind == raftpb.MsgHeartbeat:
		respond(raftpb.MsgHeartbeatResp)
	}
}

func (r *rig) raftFrom(peer raid.NodeID, m *raftpb.Message) {
	m.From, m.To = new(uint64(peer)), new(uint64(r.n.opt.ID))
	r.n.Peer(r.now, peer, &wire.PeerMessage{Raft: m})
}

// raftTerm returns the term of the leader that the rig plays.
func (r *rig) raftTerm() *uint64 {
	lead, term := r.n.group.Leader()
	if lead != r.leader {
		term++
	}
	return &term
}

// replicate adds a command to the log. The leader's part makes it committed.
func (r *rig) replicate(data []byte) {
	if r.leader == r.n.opt.ID {
		r.raftFrom(2, &raftpb.Message{Type: raftpb.MsgProp.Enum(), Entries: []*raftpb.Entry{{Data: data}}})
		return
	}
	last, term := r.n.group.View().Last, r.raftTerm()
	logTerm, err := r.log.Term(last)
	if err != nil { // the entry is not stored yet, so it is from this leader
		logTerm = *term
	}
	r.raftFrom(r.leader, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: term, Index: &last, LogTerm: &logTerm,
		Commit: new(last + 1), Entries: []*raftpb.Entry{{Index: new(last + 1), Term: term, Data: data}}})
}

// acknowledge lets a leader commit its log up to an index.
func (r *rig) acknowledge(index uint64) {
	r.raftFrom(2, &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Term: r.raftTerm(), Index: &index})
	r.settle()
}

// resume ends a stall, and commits what was proposed meanwhile.
func (r *rig) resume() {
	r.stalled = false
	if r.leader == r.n.opt.ID {
		r.acknowledge(r.n.group.View().Last)
	}
	for _, data := range r.pending {
		r.replicate(data)
	}
	r.pending = nil
	r.settle()
}

// elect makes the node the leader.
func (r *rig) elect() {
	r.t.Helper()
	r.raftFrom(r.leader, &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), Term: r.raftTerm()})
	r.leader = r.n.opt.ID
	r.settle()
	if !r.n.group.IsLeader() {
		r.t.Fatal("the node was not elected")
	}
}

// restore sends the node a Raft snapshot, in which commands of node 2 have applied.
func (r *rig) restore(commands ...membership.Body) {
	r.t.Helper()
	s := r.n.State().Clone()
	s.Applied = r.n.group.Applied()
	for _, c := range commands {
		if result := s.Apply(s.Applied+1, r.encode(2, c)); !result.OK() {
			r.t.Fatal(result.Err)
		}
	}
	r.raftFrom(r.leader, &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: r.raftTerm(), Snapshot: raftSnapshot(s)})
	r.settle()
}

func (r *rig) encode(by raid.NodeID, c membership.Body) []byte {
	r.serial++
	data, err := membership.Encode(membership.Header{ID: r.serial, By: by}, c)
	if err != nil {
		r.t.Fatal(err)
	}
	return data
}

// commit applies a command of another process, whether or not it has an effect.
func (r *rig) commit(by raid.NodeID, c membership.Body) {
	r.replicate(r.encode(by, c))
	r.settle()
}

// must is commit for a command of node 2 that has to take effect.
func (r *rig) must(c membership.Body) {
	r.t.Helper()
	if result := r.n.State().Clone().Apply(r.n.group.Applied()+1, r.encode(2, c)); !result.OK() {
		r.t.Fatalf("%s: %v", c.CommandType(), result.Err)
	}
	r.commit(2, c)
}

// heartbeats has all running peers report that they are healthy.
func (r *rig) heartbeats() {
	if r.leader != 0 && r.leader != r.n.opt.ID && !r.silent[r.leader] {
		r.raftFrom(r.leader, &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), Term: r.raftTerm()})
	}
	for _, id := range r.peers() {
		if s := r.n.State(); !r.silent[id] {
			r.serial++
			hb := &wire.Heartbeat{Disks: s.DisksOf(id), Reach: s.Working(),
				Paths:     []wire.PathReport{{Carrier: true, MTUOK: true}},
				Heartbeat: lease.Heartbeat{Node: id, Term: s.Node(id).Term, ID: r.serial, LV: s.Voters.LV}}
			for _, n := range s.Nodes {
				hb.Peers = append(hb.Peers, n.ID)
			}
			if edit := r.says[id]; edit != nil {
				edit(hb)
			}
			r.n.Peer(r.now, id, &wire.PeerMessage{Heartbeat: hb})
		}
	}
	r.settle()
}

// say changes a peer's heartbeats, and delivers the next ones.
func (r *rig) say(peer raid.NodeID, edit func(*wire.Heartbeat)) {
	r.says[peer] = edit
	r.heartbeats()
}

func (r *rig) silence(peers ...raid.NodeID) {
	for _, id := range peers {
		r.silent[id] = true
	}
}

// pass lets time pass, in steps of one heartbeat interval.
func (r *rig) pass(ns int64) {
	for end := r.now + ns; r.now < end; {
		r.now = min(r.now+lease.DefaultHeartbeatNs, end)
		r.heartbeats()
		r.n.Tick(r.now)
		r.settle()
		if err := r.n.MissedWork(); err != nil {
			r.t.Fatal(err)
		}
	}
}

// loseLease lets the lease run out, while Raft continues.
func (r *rig) loseLease() {
	r.now += lease.DefaultPromiseNs
	r.n.tick(r.now)
}

func (r *rig) from(peer raid.NodeID, m wire.PeerMessage) {
	r.n.Peer(r.now, peer, &m)
	r.settle()
}

func (r *rig) disconnect(peer raid.NodeID, reset bool) {
	r.silence(peer)
	r.n.PeerDown(r.now, peer, reset)
	r.settle()
}

func (r *rig) open(d raid.DiskID, has ...raid.Holding) {
	r.n.DiskState(r.now, d, true, has, "opened")
	r.settle()
}

func (r *rig) close(d raid.DiskID) {
	r.n.DiskState(r.now, d, false, nil, "closed")
	r.settle()
}

// ask starts an operator's request, and returns its id.
func (r *rig) ask(q wire.AdminRequest) uint64 {
	r.serial++
	q.ID = r.serial
	r.n.Admin(r.now, q)
	r.settle()
	return q.ID
}

func (r *rig) propose(c membership.Body) uint64 {
	return r.ask(wire.AdminRequest{Kind: "propose", Command: c})
}

// Outcomes of a request, besides the text of an error.
const (
	waits    = "(no reply)"
	succeeds = "(success)"
)

func (r *rig) expectReply(call uint64, want string) {
	r.t.Helper()
	got := waits
	if reply := r.replies[call]; reply != nil {
		got = reply.Err
		if got == "" {
			got = succeeds
		}
	}
	if !strings.Contains(got, want) {
		r.t.Errorf("the outcome of the request is %q, want %q", got, want)
	}
}

// expectSame compares two values by their text, so that constants need no conversion.
func expectSame(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (r *rig) expect(what string, got, want any) {
	r.t.Helper()
	expectSame(r.t, what, got, want)
}

func (r *rig) forget() { r.proposed, r.out = nil, Effects{} }

// proposals returns the node's proposals of one type.
func proposals[T membership.Body](r *rig) (out []T) {
	for _, b := range r.proposed {
		if c, ok := b.(T); ok {
			out = append(out, c)
		}
	}
	return out
}

// receivers returns the peers to which the node has sent some messages, in order.
func (r *rig) receivers(is func(*wire.PeerMessage) bool) (out []raid.NodeID) {
	for _, p := range r.out.Peers {
		if is(p.Msg) {
			out = append(out, p.To)
		}
	}
	return out
}

func isRequest(m *wire.PeerMessage) bool   { return m.Admin != nil }
func isReply(m *wire.PeerMessage) bool     { return m.AdminReply != nil }
func isHeartbeat(m *wire.PeerMessage) bool { return m.Heartbeat != nil }

// logged counts the events that contain a text.
func (r *rig) logged(text string) (count int) {
	for _, e := range r.out.Events {
		if strings.Contains(e.Text, text) {
			count++
		}
	}
	return count
}
