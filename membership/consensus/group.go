package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"clade/membership"
	"clade/raid"
	"clade/raid/rule"
)

// Defaults of Options, and fixed limits.
const (
	DefaultTickNs          = 10e6
	DefaultElectionTicks   = 30 // a follower campaigns after 30..59 silent ticks: 300..600 ms
	DefaultHeartbeatTicks  = 5
	DefaultSnapshotEntries = 2048
	DefaultKeepEntries     = 512
	maxMessageEntryBytes   = 256 << 10
	maxUncommittedBytes    = 4 << 20
	maxPending             = 1024
)

// Options configures a Group; zero fields get the defaults above.
type Options struct {
	Node            raid.NodeID
	Storage         raft.Storage // read only; the caller executes StorageWrites against it
	TickNs          int64
	ElectionTicks   int
	HeartbeatTicks  int
	SnapshotEntries uint64   // number of applied entries after which a snapshot is taken
	KeepEntries     uint64   // entries kept below a snapshot for followers that lag a little
	Observer        Observer // may be nil
}

// An Observer follows the state command by command, for the event log, and dates the commands.
// The Group calls it in the caller's goroutine, so its methods must not block.
type Observer interface {
	// WallMs returns Header.WallMs for a command that this node proposes.
	WallMs(membership.Body) int64
	// Restored is called with the initial state, and whenever a snapshot has replaced the state.
	Restored(*membership.State)
	// Applied is called after each command, with the command in its encoded form.
	Applied(s *membership.State, r *membership.Result, data []byte)
}

// StorageWrite is one durable write to the Raft log. Writes are executed in order of Seq, and
// several may share one sync. When all writes up to Seq are durable, the caller calls Stored(Seq).
// If a write fails, the node must stop.
type StorageWrite struct {
	Seq uint64
	// Append is a MsgStorageAppend: a snapshot from the leader, entries and hard state; or a
	// MsgSnap from Replace. It is nil for a local snapshot: then save Snapshot(), and drop the log
	// up to CompactTo.
	Append    *raftpb.Message
	CompactTo uint64

	state *membership.State // a copy
	meta  *raftpb.SnapshotMetadata

	responses []*raftpb.Message // are delivered when the write is durable
}

// Snapshot encodes the local snapshot, or returns nil. It is slow with large volumes, so any
// goroutine may call it.
func (w *StorageWrite) Snapshot() *raftpb.Snapshot {
	if w.state == nil {
		return nil
	}
	return &raftpb.Snapshot{Data: w.state.Snapshot(), Metadata: w.meta}
}

// Effects holds the results of Take. It is valid until the next call to the Group; the messages
// belong to the caller.
type Effects struct {
	Messages []*raftpb.Message // to peers; may be lost
	Writes   []StorageWrite
	Applied  []membership.Result // in order of index, of all proposers
	Restored bool                // a snapshot has replaced State: everything may have changed
	Events   []string            // for the log
}

// Group runs State under Raft, in the caller's goroutine.
//
// Entries are applied as soon as they are committed and durable on this node. State lives in
// memory; after a restart it is rebuilt from the snapshot and the log.
type Group struct {
	opt     Options
	rn      *raft.RawNode
	state   *membership.State
	conf    *raftpb.ConfState
	lastNs  int64
	ledNs   int64  // when a leader was last heard
	quiet   int64  // lower bound on the ticks since Raft's election timer was reset
	idle    int64  // upcoming ticks that would change nothing: see countIdle
	applied uint64 // last applied index, conf changes and empty entries included
	term    uint64 // Raft term of that entry
	last    uint64 // last index of the log, unstable entries included
	snap    uint64 // index of our newest snapshot
	queue   writeQueue
	out     Effects
	stop    error
	log     logger
	sending map[uint64]sentSnapshot // by follower
	refused map[raid.NodeID]int     // see lostLog
	decoded decodedSnapshot         // the snapshot that validate decoded last

	election    electionBackoff
	lastAtStart uint64 // see Replaying

	votersApplied map[raid.NodeID]uint64 // see VoterApplied
}

// writeQueue has what is on its way to the log.
type writeQueue struct {
	nextSeq    uint64
	writes     []StorageWrite // not yet durable, whether or not Take has returned them
	taken      int            // how many of writes Take has returned
	delayed    delayedCommit
	replacedAt uint64 // the StorageWrite that replaces the log; 0: none
}

// Bootstrap returns the initial snapshot of a cluster's first node: one voter and an empty state.
// All other nodes start with empty storage, and get a snapshot from the leader.
func Bootstrap(first raid.NodeID) *raftpb.Snapshot {
	s := &membership.State{Applied: 1}
	return &raftpb.Snapshot{Data: s.Snapshot(), Metadata: &raftpb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)),
		ConfState: &raftpb.ConfState{Voters: []uint64{uint64(first)}},
	}}
}

// NewGroup starts a Group from the contents of the storage.
func NewGroup(nowNs int64, opt Options) (*Group, error) {
	opt.TickNs = cmp.Or(opt.TickNs, DefaultTickNs)
	opt.ElectionTicks = cmp.Or(opt.ElectionTicks, DefaultElectionTicks)
	opt.HeartbeatTicks = cmp.Or(opt.HeartbeatTicks, DefaultHeartbeatTicks)
	opt.SnapshotEntries = cmp.Or(opt.SnapshotEntries, DefaultSnapshotEntries)
	opt.KeepEntries = cmp.Or(opt.KeepEntries, DefaultKeepEntries)
	g := &Group{opt: opt, lastNs: nowNs, state: &membership.State{}, refused: map[raid.NodeID]int{},
		sending: map[uint64]sentSnapshot{}, votersApplied: map[raid.NodeID]uint64{}}
	snap, err := opt.Storage.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("membership: read snapshot: %w", err)
	}
	if !raft.IsEmptySnap(snap) {
		if g.state, err = membership.Restore(snap.GetData()); err != nil {
			return nil, fmt.Errorf("membership: snapshot at index %d: %w", snap.GetMetadata().GetIndex(), err)
		}
		g.applied, g.term = snap.GetMetadata().GetIndex(), snap.GetMetadata().GetTerm()
	}
	g.snap = g.applied
	if opt.Observer != nil {
		opt.Observer.Restored(g.state)
	}
	if g.last, err = opt.Storage.LastIndex(); err != nil {
		return nil, fmt.Errorf("membership: read last index: %w", err)
	}
	g.lastAtStart = g.last
	if _, g.conf, err = opt.Storage.InitialState(); err != nil {
		return nil, fmt.Errorf("membership: read hard state: %w", err)
	}
	if g.conf != nil && len(g.conf.Voters) > 0 && !confStateOK(g.conf) {
		return nil, fmt.Errorf("membership: stored configuration %v: %w", g.conf, membership.ErrInvalid)
	}
	g.rn, err = raft.NewRawNode(&raft.Config{
		ID: uint64(opt.Node), ElectionTick: opt.ElectionTicks, HeartbeatTick: opt.HeartbeatTicks,
		Storage: liveStorage{opt.Storage, g}, Applied: g.applied, AsyncStorageWrites: true,
		MaxSizePerMsg: maxMessageEntryBytes, MaxUncommittedEntriesSize: maxUncommittedBytes, MaxInflightMsgs: 64,
		CheckQuorum: true, PreVote: true, StepDownOnRemoval: true, Logger: &g.log,
	})
	if err != nil {
		return nil, fmt.Errorf("membership: start raft: %w", err)
	}
	g.pump()
	return g, nil
}

// liveStorage is the storage as Raft sees it. Snapshots for followers are made from the currently
// applied state: the stored snapshot may predate the follower's membership, and Raft ignores a
// snapshot whose configuration does not name the receiver.
type liveStorage struct {
	raft.Storage
	g *Group
}

// Snapshot returns the applied state.
func (l liveStorage) Snapshot() (*raftpb.Snapshot, error) {
	if l.g.applied == 0 {
		return l.Storage.Snapshot()
	}
	return &raftpb.Snapshot{Data: l.g.state.Snapshot(), Metadata: l.g.snapshotMeta()}, nil
}

func (g *Group) snapshotMeta() *raftpb.SnapshotMetadata {
	return &raftpb.SnapshotMetadata{Index: new(g.applied), Term: new(g.term),
		ConfState: proto.Clone(g.conf).(*raftpb.ConfState)}
}

// State returns the applied state. It changes with the Group's inputs.
func (g *Group) State() *membership.State { return g.state }

// Stopped returns why the node must stop (B: L8), or nil. A stopped Group takes no more input.
func (g *Group) Stopped() error {
	if g.halted() {
		return nil
	}
	return g.stop
}

// Leader returns the leader as far as this node knows, 0 for none, and the Raft term.
func (g *Group) Leader() (raid.NodeID, uint64) {
	st := g.rn.BasicStatus()
	if g.halted() {
		st.Lead = raft.None
	}
	return raid.NodeID(st.Lead), st.HardState.GetTerm()
}

// IsLeader reports whether this node is the leader.
func (g *Group) IsLeader() bool {
	return g.rn.BasicStatus().RaftState == raft.StateLeader && !g.halted()
}

// LiveLeader is Leader for status. A non-voter never campaigns, so Raft lets it keep a leader that
// has long lost its quorum.
func (g *Group) LiveLeader(nowNs int64) raid.NodeID {
	const silentElections = 4
	silent := nowNs-g.ledNs > silentElections*int64(g.opt.ElectionTicks)*g.opt.TickNs
	if silent && slices.Contains(g.conf.GetLearners(), uint64(g.opt.Node)) {
		return 0
	}
	lead, _ := g.Leader()
	return lead
}

// Applied returns the index of the last applied entry.
func (g *Group) Applied() uint64 { return g.applied }

// Replaying reports whether the log with which the node started has entries that are not applied.
// The stored commit index may lag, so the state can be older than before the restart.
func (g *Group) Replaying() bool { return g.applied < min(g.lastAtStart, g.last) }

// Tick advances Raft's clock to nowNs. After a pause of this process, Raft sees at most one
// election timeout. A leader sees only a third of that: it has sent no heartbeats meanwhile, and
// would step down before the followers could answer the next one.
func (g *Group) Tick(nowNs int64) {
	if g.stop != nil {
		g.lastNs = nowNs
		return
	}
	ticks := (nowNs - g.lastNs) / g.opt.TickNs
	if ticks <= 0 {
		return
	}
	g.lastNs += ticks * g.opt.TickNs
	most := g.opt.ElectionTicks
	if g.IsLeader() {
		most = max(most/3, g.opt.HeartbeatTicks)
	}
	g.ticks(min(g.slowedTicks(ticks), int64(most)))
	g.resendSnapshots(nowNs)
	g.pump()
}

func (g *Group) ticks(n int64) {
	for range n {
		g.rn.Tick()
	}
	g.quiet += n
}

// catchUp delivers the ticks that RestNs has skipped, because Raft's reply to a message may depend
// on them.
func (g *Group) catchUp(nowNs int64) {
	if n := min((nowNs-g.lastNs)/g.opt.TickNs, g.idle); n > 0 {
		g.lastNs += n * g.opt.TickNs
		g.ticks(n)
	}
}

// heard is called after Raft has handled a message: one from the leader resets the election timer.
func (g *Group) heard(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgApp, raftpb.MsgSnap:
		if st := g.rn.BasicStatus(); st.RaftState == raft.StateFollower &&
			st.HardState.GetTerm() == m.GetTerm() && st.Lead == m.GetFrom() {
			g.quiet = 0
		}
	}
}

// countIdle counts the ticks that would change nothing: a follower does not campaign until
// ElectionTicks have passed without a message from its leader.
func (g *Group) countIdle(st *raft.BasicStatus) {
	g.idle = 0
	if st.RaftState == raft.StateFollower && st.Lead != raft.None {
		g.idle = max(0, int64(g.opt.ElectionTicks)-1-g.quiet)
	}
}

// NextTickNs returns when Tick has something to do.
func (g *Group) NextTickNs() int64 { return g.lastNs + g.opt.TickNs }

// RestNs is like NextTickNs, but skips ticks that only advance a counter. A follower that hears its
// leader has no other ticks.
func (g *Group) RestNs() int64 { return g.lastNs + (1+g.idle)*g.opt.TickNs }

// Step handles a message. from is its original sender, even if a third node relayed it (B: L2). No
// message can stop the node: one that would make Raft panic is dropped with an error, which the
// caller counts.
func (g *Group) Step(nowNs int64, from raid.NodeID, m *raftpb.Message) error {
	if g.stop != nil {
		return g.stop
	}
	if err := g.validate(from, m); err != nil {
		return fmt.Errorf("membership: %s from node %d: %w", m.GetType(), from, err)
	}
	g.noteUnelectable(m)
	if g.electsOutdated(m) {
		return nil
	}
	g.catchUp(nowNs)
	if m.GetType() == raftpb.MsgHeartbeat && m.GetCommit() > g.last {
		// this node has lost entries (see lostLog), so those that it has now may be invalid
		m = proto.Clone(m).(*raftpb.Message)
		m.Commit = nil
	}
	g.lostLog(from, m)
	g.noteLateVote(m)
	err := g.rn.Step(m)
	if t := m.GetType(); t == raftpb.MsgHeartbeat || t == raftpb.MsgApp || t == raftpb.MsgSnap {
		g.ledNs = nowNs
	}
	g.heard(m)
	g.pump()
	if errors.Is(err, raft.ErrProposalDropped) || errors.Is(err, raft.ErrStepPeerNotFound) {
		return err
	}
	return nil
}

// lostRefusals is the number of consecutive rejections that show that a follower has lost entries.
// A single rejection may just be late.
const lostRefusals = 3

// lostLog detects a follower that lacks entries that it had acknowledged: its directory was
// restored from a backup, or its disk ignored a sync. Raft treats such rejections as late, and
// would never resend the entries. A new leader does not know what was acknowledged, and sends them.
func (g *Group) lostLog(from raid.NodeID, m *raftpb.Message) {
	if m.GetType() != raftpb.MsgAppResp || !g.IsLeader() || m.GetTerm() != g.rn.BasicStatus().HardState.GetTerm() {
		return
	}
	if !m.GetReject() {
		delete(g.refused, from)
		return
	}
	v := g.View()
	if f := v.Member(from); f == nil || m.GetIndex() > f.Match || m.GetRejectHint() >= f.Match {
		return
	}
	if g.refused[from]++; g.refused[from] < lostRefusals {
		return
	}
	clear(g.refused)
	if !g.StepAside(from) {
		// no other node can lead: step down and be re-elected, which also forgets the
		// acknowledgements
		g.endTerm(from)
	}
}

// StepAside transfers leadership to the other voter with the longest log, excluding node not (0
// excludes none). It reports whether there is such a voter.
func (g *Group) StepAside(not raid.NodeID) bool {
	v := g.View()
	var next *Member
	for i := range v.Members {
		if x := &v.Members[i]; !x.Learner && x.Active && x.Node != not && x.Node != g.opt.Node &&
			(next == nil || x.Match > next.Match) {
			next = x
		}
	}
	if next != nil {
		g.TransferLeader(next.Node)
	}
	return next != nil
}

// Propose proposes a command. If it applies, every node's Take returns the Result. It may be lost,
// so the proposer repeats it after a while; the commands' guards make duplicates harmless.
func (g *Group) Propose(h membership.Header, b membership.Body) error {
	if g.stop != nil {
		return g.stop
	}
	if err := membership.FitsLevel(b, g.state.FeatureLevel); err != nil {
		return fmt.Errorf("membership: %w", err)
	}
	if err := g.state.CheckSnapshotSize(b); err != nil {
		return err
	}
	if g.opt.Observer != nil {
		h.WallMs = g.opt.Observer.WallMs(b)
	}
	data, err := membership.Encode(h, b)
	if err != nil {
		return err
	}
	err = g.rn.Propose(data)
	g.pump()
	return err
}

// ConfKind is a change of Raft's configuration, one node at a time.
type ConfKind uint8

// The kinds of change.
const (
	ConfAddLearner ConfKind = iota + 1
	ConfPromote
	ConfRemove
	ConfDemote // a voter becomes a learner: it stays informed, but does not vote
)

// ProposeConf proposes a configuration change. Like a command it may be lost or have no effect.
func (g *Group) ProposeConf(k ConfKind, n raid.NodeID) error {
	if g.stop != nil {
		return g.stop
	}
	cc := confChange(k, n)
	if cc == nil || !confChangeOK(g.conf, cc) {
		return fmt.Errorf("membership: configuration change %d of node %d: %w", k, n, membership.ErrInvalid)
	}
	err := g.rn.ProposeConfChange(cc)
	g.pump()
	return err
}

// Campaign starts an election now, unless the node is already a candidate that has won the
// pre-vote, or its slow log may be writing a vote.
func (g *Group) Campaign() {
	voting := g.election.doublings() > 0 && len(g.queue.writes) > 0
	if g.stop == nil && !voting && g.rn.BasicStatus().RaftState != raft.StateCandidate {
		_ = g.rn.Campaign() // the only error is that this node may not stand
		g.pump()
	}
}

// ForgetLeader says that the leader is probably dead, because its connections were reset. The node
// may vote for another node immediately, but follows the old leader if it hears from it again.
func (g *Group) ForgetLeader() {
	if g.stop == nil {
		_ = g.rn.ForgetLeader()
		g.pump()
	}
}

// TransferLeader asks Raft to make another node the leader.
func (g *Group) TransferLeader(to raid.NodeID) {
	if g.stop == nil && slices.Contains(g.conf.GetVoters(), uint64(to)) {
		g.rn.TransferLeader(uint64(to))
		g.pump()
	}
}

// Unreachable says that messages to a peer were lost because its connection broke.
func (g *Group) Unreachable(n raid.NodeID) {
	delete(g.votersApplied, n)
	if g.stop == nil && n != g.opt.Node {
		g.rn.ReportUnreachable(uint64(n))
		g.rn.ReportSnapshot(uint64(n), raft.SnapshotFailure)
		g.pump()
	}
}

// Stored says that all StorageWrites up to seq are durable.
func (g *Group) Stored(seq uint64) {
	begun := g.queue.writes[:g.queue.taken]
	awaited := len(begun) > 0 && begun[0].Seq <= seq && seq <= begun[len(begun)-1].Seq
	if !rule.Assert(awaited, "Raft's writes become durable in order") {
		return
	}
	if g.Replacing() && seq >= g.queue.replacedAt {
		g.stop = membership.ErrYielded
	}
	for g.stop == nil && g.queue.taken > 0 && g.queue.writes[0].Seq <= seq {
		w := g.queue.writes[0]
		g.queue.writes = g.queue.writes[1:]
		g.queue.taken--
		if s := w.Append.GetSnapshot(); !raft.IsEmptySnap(s) {
			g.restore(s)
		}
		g.respond(w.responses)
	}
	g.pump()
}

// respond delivers the messages that have waited for a MsgStorageAppend.
func (g *Group) respond(responses []*raftpb.Message) {
	for _, m := range responses {
		if m.GetTo() != uint64(g.opt.Node) {
			g.out.Messages = append(g.out.Messages, m)
		} else if err := g.rn.Step(m); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
			panic(fmt.Sprintf("membership: raft refuses its own %s: %v", m.GetType(), err))
		}
	}
}

// Take returns the effects since the last call.
func (g *Group) Take() *Effects {
	out := g.out
	out.Writes = slices.Clone(g.queue.writes[g.queue.taken:])
	g.queue.taken = len(g.queue.writes)
	out.Events = g.log.take()
	g.out = Effects{}
	return &out
}

// pump collects Raft's effects and applies committed entries until there are no more.
func (g *Group) pump() {
	for g.stop == nil && g.rn.HasReady() {
		rd := g.rn.Ready()
		for _, m := range rd.Messages {
			switch m.GetType() {
			case raftpb.MsgStorageAppend:
				if n := len(m.GetEntries()); n > 0 {
					g.last = m.GetEntries()[n-1].GetIndex()
				} else if !raft.IsEmptySnap(m.GetSnapshot()) {
					g.last = m.GetSnapshot().GetMetadata().GetIndex()
				}
				g.store(m, rd.MustSync)
			case raftpb.MsgStorageApply:
				for _, e := range m.GetEntries() {
					if g.apply(e); g.stop != nil {
						return
					}
				}
				for _, r := range m.GetResponses() {
					if err := g.rn.Step(r); err != nil {
						panic(fmt.Sprintf("membership: raft refuses its own %s: %v", r.GetType(), err))
					}
				}
			default:
				g.out.Messages = append(g.out.Messages, m)
			}
		}
		g.snapshotIfDue()
	}
	if g.stop == nil {
		g.storeCommitIfDue()
	}
	st := g.rn.BasicStatus()
	g.countIdle(&st)
	if st.Lead != raft.None {
		g.election.forPeers = 0
	}
}

func (g *Group) write(w StorageWrite) {
	g.queue.nextSeq++
	w.Seq = g.queue.nextSeq
	g.queue.writes = append(g.queue.writes, w)
}

// apply executes one committed entry.
func (g *Group) apply(e *raftpb.Entry) {
	if e.GetIndex() <= g.applied {
		return
	}
	g.queue.delayed.urgent = g.queue.delayed.urgent || !membership.IsRaiseFloors(e.GetData())
	switch e.GetType() {
	case raftpb.EntryNormal:
		if len(e.GetData()) > 0 {
			r := g.state.Apply(e.GetIndex(), e.GetData())
			if r.Stop != nil {
				g.stop = r.Stop
				return
			}
			g.out.Applied = append(g.out.Applied, r)
			if g.opt.Observer != nil {
				g.opt.Observer.Applied(g.state, &r, e.GetData())
			}
		}
	case raftpb.EntryConfChange, raftpb.EntryConfChangeV2:
		// A change that confChangeOK rejects has no effect on any node, because the check depends
		// only on the log.
		if cc := decodeConfChange(e); cc != nil && confChangeOK(g.conf, cc) {
			g.conf = nextConf(g.conf, cc) // Raft may now ask for a snapshot, which must name the new member
			g.applied, g.term = e.GetIndex(), e.GetTerm()
			g.conf = g.rn.ApplyConfChange(cc)
		}
	}
	g.applied, g.term = e.GetIndex(), e.GetTerm()
}

// snapshotIfDue bounds the log. The bounds grow with the number of volumes, as do the cost of a
// snapshot and the number of commands in a failover.
func (g *Group) snapshotIfDue() {
	scale := uint64(1 + len(g.state.Volumes)/1024)
	if g.applied-g.snap < scale*g.opt.SnapshotEntries {
		return
	}
	g.snap = g.applied
	compact := g.applied - min(scale*g.opt.KeepEntries, g.applied)
	g.write(StorageWrite{CompactTo: compact, state: g.state.Clone(), meta: g.snapshotMeta()})
}

// restore replaces State with a snapshot from the leader.
func (g *Group) restore(s *raftpb.Snapshot) {
	if s.GetMetadata().GetIndex() <= g.applied {
		return
	}
	st := g.decoded.take(s.GetData())
	if st == nil { // a newer one was decoded since
		var err error
		if st, err = membership.Restore(s.GetData()); err != nil {
			g.stop = fmt.Errorf("membership: snapshot at index %d from the leader: %w", s.GetMetadata().GetIndex(), err)
			return
		}
	}
	g.state, g.conf = st, proto.Clone(s.GetMetadata().GetConfState()).(*raftpb.ConfState)
	g.applied, g.term = s.GetMetadata().GetIndex(), s.GetMetadata().GetTerm()
	g.snap = g.applied
	g.out.Restored = true
	if g.opt.Observer != nil {
		g.opt.Observer.Restored(g.state)
	}
}

// Backup returns the currently applied state. Later commands do not change the result.
func (g *Group) Backup() *membership.Backup {
	return &membership.Backup{Index: g.applied, Term: g.term, Voted: g.rn.BasicStatus().HardState.GetTerm(),
		State:  g.state.Clone(),
		Voters: slices.Clone(g.conf.GetVoters()), Learners: slices.Clone(g.conf.GetLearners())}
}
