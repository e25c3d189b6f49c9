package core

import (
	"crypto/ed25519"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/raid"
	"clade/raid/raidtest"
)

// takeImage returns a function that stops the machine, and restores its present log and disks.
func (b *box) takeImage() (restore func()) {
	log, revoked, volumes := b.log.Clone(), slices.Clone(b.revoked), map[volumeAt]*raidtest.Disk{}
	for at, d := range b.volumes {
		volumes[at] = d.Copy()
	}
	return func() {
		b.kill()
		b.log, b.revoked, b.volumes = log, revoked, volumes
	}
}

// restoredMajority returns a cluster with a three-way mirror. n1 has the newest data, 2. The other
// nodes are off, and were restored to the data 1.
func restoredMajority(t *testing.T) (*lab, *station) {
	t.Helper()
	l := newLab(t, 3)
	l.group = consensus.Options{SnapshotEntries: 8, KeepEntries: 2}
	l.found()
	l.create(1, 1, 2)
	host := l.station(1)
	host.put(1, 0, 1)
	l.pass(second)
	restore2, restore3 := l.box(2).takeImage(), l.box(3).takeImage()
	host.put(1, 0, 2)
	l.must(1, &membership.SetAutoDefragment{})
	l.commitBarriers(1, 20)
	restore2()
	restore3()
	l.pass(3 * second)
	return l, host
}

func (l *lab) commitBarriers(at raid.NodeID, count int) {
	for range count {
		l.must(at, &membership.Barrier{})
	}
}

// forkedLab is restoredMajority after n2 and n3 have continued without n1, which is cut off.
func forkedLab(t *testing.T, commands int) *lab {
	t.Helper()
	l, host := restoredMajority(t)
	l.isolate(l.box(1), true)
	l.box(2).start(false)
	l.box(3).start(false)
	host.put(1, 0, 3)
	l.commitBarriers(2, commands)
	return l
}

func (l *lab) expectHalted() {
	l.t.Helper()
	l.pass(5 * second)
	for _, b := range l.boxes {
		s := b.status()
		if len(s.Problems) != 1 || s.Problems[0].Key != report.HistoriesKey || s.Volumes[0].Health != "down" ||
			!strings.Contains(s.Problems[0].What, "n2, n3 went back") || l.server(1) != nil {
			l.t.Fatalf("node %d: %+v", b.id, s.Problems)
		}
	}
}

func TestTwoHistoriesHaltAllNodes(t *testing.T) {
	for _, commands := range []int{0, 100} { // the restored log is shorter, or longer and compacted
		l := forkedLab(t, commands)
		n1 := l.box(1)
		disk := n1.volumes[volumeAt{1, 1}]
		history, data := n1.node.State().History().Last, disk.String()
		l.setCut(1, 2, false) // n3 only hears of it
		l.box(2).send(n1, &wire.PeerMessage{History: l.box(2).node.History()})
		fence := &raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 1, Epoch: 99}}
		l.box(2).send(n1, &wire.PeerMessage{Request: fence})
		l.expectHalted()
		if s := n1.status(); s.Nodes[1].State == "down" {
			t.Error("a connected node is reported as down")
		}
		if n1.node.State().History().Last != history || disk.String() != data || disk.Fence() == fence.Epoch {
			t.Fatal("the other history has changed n1")
		}
		if r := l.command(2, &membership.Barrier{}); !strings.Contains(r.Err, "two histories") {
			t.Errorf("a command gets %q", r.Err)
		}

		l.isolate(n1, true)
		for _, b := range l.boxes {
			b.kill()
		}
		for _, b := range l.boxes {
			b.start(true)
		}
		l.expectHalted()
	}
}

// The restored nodes are merely old when they connect, and cannot elect n1.
func TestAForkAfterTheHandshakeIsNoticed(t *testing.T) {
	l, _ := restoredMajority(t)
	l.box(1).loses = func(m *wire.PeerMessage) bool {
		if m.History != nil {
			m.History.Voter = false
		}
		return m.Raft != nil
	}
	l.box(2).start(false)
	l.box(3).start(false)
	l.until("n1 halts", func() bool { return l.box(1).node.Divergence() != nil })
}

func TestRestoredNodesElectTheCurrentOne(t *testing.T) {
	l, _ := restoredMajority(t)
	n1 := l.box(1)
	n1.loses = func(m *wire.PeerMessage) bool { return m.Raft != nil } // it is slow to stand
	l.box(2).start(false)
	l.box(3).start(false)
	l.pass(3 * second)
	n1.loses = nil
	l.until("all nodes have leases", func() bool {
		return !slices.ContainsFunc(l.boxes, func(b *box) bool { return !b.node.leaseValidAt(l.now) })
	})
}

func TestRestoredNodesWaitForARunningVoter(t *testing.T) {
	l, host := restoredMajority(t)
	l.isolate(l.box(1), true)
	l.box(2).start(false)
	l.box(3).start(false)
	l.pass(200 * ms)
	l.isolate(l.box(1), false)
	l.until("the cluster is healthy", func() bool { return l.box(1).status().Health == "healthy" })
	host.expectSector(1, 0, 2)
}

func TestMerelyOldNodesStopNothing(t *testing.T) {
	for restored, want := range map[int]byte{1: 2, 3: 1} {
		l := runningLab(t, 3)
		l.create(1, 1, 2)
		host := l.station(1)
		host.put(1, 0, 1)
		var restores []func()
		for _, b := range l.boxes[:restored] {
			restores = append(restores, b.takeImage())
		}
		host.put(1, 0, 2)
		l.commitBarriers(1, 5)
		for _, restore := range restores {
			restore()
		}
		l.pass(3 * second)
		for _, b := range l.boxes[:restored] {
			b.start(false)
		}
		l.until("the cluster is healthy", func() bool { return l.box(1).status().Health == "healthy" })
		host.expectSector(1, 0, want)
	}
}

func TestARelayedSnapshotOfAnotherHistoryIsRejected(t *testing.T) {
	l := forkedLab(t, 100)
	snapshot, err := l.box(2).log.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	n1 := l.box(1)
	before := n1.node.State().History().Last
	m := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), From: new(uint64(2)), To: new(uint64(1)),
		Term: new(uint64(99)), Snapshot: snapshot}
	n1.input(func(now int64) { n1.node.Peer(now, 3, &wire.PeerMessage{Raft: m, Relay: &wire.Relay{From: 2, To: 1}}) })
	l.pass(second)
	if n1.node.State().History().Last != before {
		t.Fatal("the snapshot has replaced the state")
	}
}

func TestARemovedNodeHaltsNoMember(t *testing.T) {
	l := runningLab(t, 4)
	key := membership.PublicKey{4}
	l.must(4, &membership.NodeKey{Node: 4, Public: key})
	l.must(1, &membership.NodeLeave{Node: 4})
	n1 := l.box(1).node
	l.until("n4 is removed", func() bool { return n1.State().Former(4) })
	claim := n1.History()
	claim.Own.History.Last.Digest++
	claim.Own.Witness = key
	n1.Peer(l.now, 4, &wire.PeerMessage{History: claim})
	hearsay := n1.History() // from a member that does not know of the removal yet
	for _, d := range []membership.Divergence{{Restored: claim.Own}, {Original: claim.Own}} {
		hearsay.Divergence = &d
		n1.Peer(l.now, 2, &wire.PeerMessage{History: hearsay})
	}
	if n1.Divergence() != nil {
		t.Fatal("n1 has halted")
	}
}

func TestADiskDeletesADiscardedHistoryFirst(t *testing.T) {
	l := runningLab(t, 1)
	vol := l.create(1, 1, 0)
	n := l.box(1).node
	n.State().Recoveries.Discards = []membership.Discard{
		{Disks: raid.DiskSet{1}, Volumes: []raid.VolumeID{vol}, Below: 5}}
	for start, want := range map[raid.Epoch]bool{4: true, 5: false} {
		n.DiskState(l.now, 1, false, nil, "closed")
		n.DiskState(l.now, 1, true, []raid.Holding{{Vol: vol, Start: start}}, "opened")
		if _, deletes := n.Turn(l.now).Disk[0].(*raid.ReqDelete); deletes != want {
			t.Errorf("started in epoch %d: deleted: %t", start, deletes)
		}
	}
}

func TestADiskThatMissedTheChoiceOfAHistoryKeepsItsData(t *testing.T) {
	l := runningLab(t, 1)
	vol := l.create(1, 1, 0)
	b, at := l.box(1), volumeAt{1, vol}
	disk := b.volumes[at]
	b.node.State().Recoveries.Discards = []membership.Discard{
		{Disks: raid.DiskSet{1}, Absent: raid.DiskSet{1}, Volumes: []raid.VolumeID{vol}, Below: 5}}
	b.input(func(now int64) {
		b.node.DiskState(now, 1, false, nil, "closed")
		b.node.DiskState(now, 1, true, []raid.Holding{{Vol: vol, Start: 4}}, "opened")
	})
	l.commitBarriers(1, 1)
	l.pass(2 * second)
	if b.volumes[at] != disk || len(b.node.UnknownOn(1)) != 1 {
		t.Fatalf("the disk has lost its data, or does not report it: %v", b.node.UnknownOn(1))
	}
	l.must(1, &membership.DiskForget{Disk: 1, Gen: b.node.State().Disk(1).AttachGen})
	l.pass(second)
	if now := b.volumes[at]; now == disk || now == nil || len(b.node.UnknownOn(1)) > 0 {
		t.Error("the disk has not replaced its data with empty shards")
	}
}

func TestNodesRevertedToBeforeTheUpgradeAreNoticed(t *testing.T) {
	for _, commands := range []int{0, 60} { // their log ends before the upgrade's index, or after it
		l := newLab(t, 3)
		l.level = int(membership.CapHistories) - 1
		l.found()
		l.create(1, 1, 2)
		restore2, restore3 := l.box(2).takeImage(), l.box(3).takeImage()
		l.isolate(l.box(3), true)
		l.commitBarriers(1, 30)
		l.must(1, &membership.SetFeatureLevel{Level: membership.MaxFeatureLevel})
		l.isolate(l.box(3), false)
		l.until("a lagging node catches up", func() bool { return l.box(3).node.State().Has(membership.CapHistories) })
		l.until("its disk is resynced", func() bool { return l.box(1).status().Health == "healthy" })
		restore2()
		restore3()
		l.isolate(l.box(1), true)
		l.pass(3 * second)
		l.box(2).start(false)
		l.box(3).start(false)
		l.station(1).put(1, 0, 3)
		l.commitBarriers(2, commands)
		l.isolate(l.box(1), false)
		fence := &raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 2, Epoch: 99}}
		l.box(1).send(l.box(2), &wire.PeerMessage{History: l.box(1).node.History()})
		l.box(1).send(l.box(2), &wire.PeerMessage{Request: fence})
		l.expectHalted()
		if l.box(2).volumes[volumeAt{2, 1}].Fence() == fence.Epoch {
			t.Error("the other history has used a disk of n2")
		}
	}
}

func TestOnlyAVoterThatIsAheadEndsTheLeadersTerm(t *testing.T) {
	l := runningLab(t, 3)
	leader, _ := l.box(1).node.group.Leader()
	n, peer := l.box(leader).node, leader%3+1
	for _, voter := range []bool{false, true} {
		h := l.box(peer).node.History()
		h.Own.History.Last.Index += 9
		h.Voter = h.Voter && voter
		if n.Peer(l.now, peer, &wire.PeerMessage{History: h}); n.group.IsLeader() == voter {
			t.Errorf("it votes: %v, and the leader stays: %v", voter, !voter)
		}
	}
}

func TestAReplacedNodeHaltsNoMember(t *testing.T) {
	l := runningLab(t, 2)
	n1 := l.box(1).node
	n1.State().Node(2).Successor = 3
	claim := n1.History()
	claim.Own.History.Last.Digest++
	if n1.Peer(l.now, 2, &wire.PeerMessage{History: claim}); n1.Divergence() != nil {
		t.Fatal("n1 has halted")
	}
	if n1.MeetHistory(l.now, claim); n1.Divergence() == nil || n1.leaseValidAt(l.now) {
		t.Fatal("n1 ignores the evidence of its own disk, or keeps its lease")
	}
}

func TestANodeAnnouncesItsHistoryOnlyWhenItGetsAMark(t *testing.T) {
	l := runningLab(t, 3)
	leader, _ := l.box(1).node.group.Leader()
	follower, announcements := l.box(leader%3+1), 0
	l.pass(second)
	follower.loses = func(m *wire.PeerMessage) bool {
		if m.History != nil {
			announcements++
		}
		return false
	}
	l.commitBarriers(leader, 3)
	if announcements > 0 {
		t.Fatalf("%d announcements without an election", announcements)
	}
	l.box(leader).kill()
	l.until("the new leader's mark is announced", func() bool { return announcements > 0 })
}

func TestAPeerThatIsAheadIsComparedAgain(t *testing.T) {
	l := runningLab(t, 3)
	n1, h := l.box(1).node, l.box(2).node.History()
	h.Voter = false
	h.Own.History.Last.Index = n1.State().Applied + 1 // with a digest that n1 will not reach
	n1.Peer(l.now, 2, &wire.PeerMessage{History: h})
	if n1.Divergence() != nil {
		t.Fatal("n1 has halted before it could compare")
	}
	n1.ready.proposeRepeated(&membership.Barrier{})
	l.until("n1 halts", func() bool { return n1.Divergence() != nil })
}

func TestALogEntryProvesARevertOnlyToAnUpgradedNodeThatHasIt(t *testing.T) {
	for name, c := range map[string]struct {
		level    membership.Capability
		ahead    uint64
		reverted bool
	}{
		"another entry":      {membership.CapHistories, 0, true},
		"an unknown entry":   {membership.CapHistories, 9, false},
		"before the upgrade": {membership.CapHistories - 1, 0, false},
	} {
		l := newLab(t, 1)
		l.level = int(c.level)
		l.found()
		n, h := l.box(1).node, &wire.History{LastEntry: 1}
		h.Own.History.Last.Index = n.State().Applied + c.ahead
		if n.isReverted(h) != c.reverted {
			t.Errorf("%s: reverted: %v", name, !c.reverted)
		}
	}
}

func TestOnlyVotersClaimAVoteInTheirHistory(t *testing.T) {
	l := runningLab(t, plan.DefaultMaxVoters+1)
	l.pass(second)
	for _, b := range l.boxes {
		if claims := b.node.History().Voter; claims != slices.Contains(b.node.State().Voters.Cur, b.id) {
			t.Errorf("node %d claims a vote: %t", b.id, claims)
		}
	}
}

// Peers would take the checksum of a log entry for a sign that the node has missed the upgrade.
func TestOnlyAHistoryWithoutMarksNamesALogEntry(t *testing.T) {
	for _, level := range []membership.Capability{membership.CapHistories - 1, membership.CapHistories} {
		l := newLab(t, 1)
		l.level = int(level)
		l.found()
		if names := l.box(1).node.History().LastEntry != 0; names != (level < membership.CapHistories) {
			t.Errorf("level %d: it names an entry: %t", level, names)
		}
	}
}

// The state of a node without a term may be outdated.
func TestANodeSignsTheLedgerOnlyDuringATerm(t *testing.T) {
	l := runningLab(t, 1)
	n, key := l.box(1).node, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	public := membership.PublicKey(key.Public().(ed25519.PublicKey))
	l.must(1, &membership.NodeKey{Node: 1, Public: public})
	signed := membership.LedgerKey{Public: public, Signed: 1,
		Signature: ed25519.Sign(key, n.State().Credentials.Ledger.Statement())}
	n.termEnded()
	for want := range 2 {
		n.SignLedger(signed)
		l.pass(3 * second) // the next term begins
		if got := n.State().Credentials.Ledger[0].Signed; got != want {
			t.Fatalf("%d keys are signed, want %d", got, want)
		}
	}
}

// A halted node never stands for election, so its longer log is no reason to step down.
func TestAHaltedVoterDoesNotEndTheLeadersTerm(t *testing.T) {
	l := runningLab(t, 4)
	key := membership.PublicKey{4}
	l.must(4, &membership.NodeKey{Node: 4, Public: key})
	l.must(1, &membership.NodeLeave{Node: 4})
	l.until("n4 is removed", func() bool { return l.box(1).node.State().Former(4) })
	l.pass(3 * second)
	leader, _ := l.box(1).node.group.Leader()
	n, peer := l.box(leader).node, leader%3+1
	h := l.box(peer).node.History()
	h.Own.History.Last.Index += 9
	h.Divergence = &membership.Divergence{} // with the removed node, so the leader does not halt
	h.Divergence.Restored.Witness = key
	if n.Peer(l.now, peer, &wire.PeerMessage{History: h}); !n.group.IsLeader() {
		t.Error("the leader has stepped down")
	}
}
