package core

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/consensus"
	"clade/membership/plan"
	"clade/raid"
	"clade/store/raftlog"
)

// TestAnOwnerThatIsCutOffFallsSilent: its lease runs out, it answers nothing and leaves the serving MAC; the others revoke its
// term and take over; when it is back it has a new term and what it did not commit is not seen.
func TestAnOwnerThatIsCutOffFallsSilent(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	old := l.server(1)
	cutNs := l.now
	l.isolate(old, true)
	l.transmit(nil, s.write(1, 8, 2))
	l.until("its lease is over", func() bool { return !old.node.leaseValidAt(l.now) })
	overNs := l.now
	if overNs-cutNs > lease.DefaultPromiseNs+50*ms {
		t.Errorf("the lease lasted for %d ms", (overNs-cutNs)/ms)
	}
	l.pass(20 * ms)
	if slices.Contains(old.joined, l.servingMAC(1)) {
		t.Error("it still listens on the serving MAC")
	}
	l.until("another node serves", func() bool { b := l.server(1); return b != nil && b != old })
	if took := l.now - cutNs; took > 1200*ms {
		t.Errorf("the takeover took %d ms", took/ms)
	}
	s.expectSector(1, 0, 1)
	s.put(1, 8, 3)
	l.isolate(old, false)
	l.until("it has a lease again", func() bool { return old.node.leaseValidAt(l.now) })
	if ids := l.answersSince(overNs, 1); slices.Contains(ids, old.id) {
		t.Errorf("answers from %v after node %d had lost its lease", ids, old.id)
	}
	s.expectSector(1, 8, 3)
}

// TestALeaderThatIsCutOffEndsNobodysTerm: it hears none of the others and suspects them all. What its own voter revokes then stays revoked,
// and would end their terms as soon as it is back.
func TestALeaderThatIsCutOffEndsNobodysTerm(t *testing.T) {
	l := runningLab(t, 5)
	for i := range int64(10) {
		lead, _ := l.box(1).node.group.Leader()
		old := l.box(lead)
		before := map[raid.NodeID]raid.Term{}
		for _, b := range l.boxes {
			before[b.id] = b.node.lease.Term()
		}
		l.isolate(old, true)
		l.pass(2*second + 7*ms*i)
		l.isolate(old, false)
		l.until("it has a lease again", func() bool { return old.node.leaseValidAt(l.now) })
		l.pass(500 * ms)
		for _, b := range l.boxes {
			if b != old && b.node.lease.Term() != before[b.id] {
				t.Fatalf("round %d: term %d of node %d became %d when node %d was back", i, before[b.id], b.id, b.node.lease.Term(), old.id)
			}
		}
	}
}

// TestNodesBeatTogether: whatever their phases were, after a while all ask for their leases within a moment of each other.
func TestNodesBeatTogether(t *testing.T) {
	l := runningLab(t, 5)
	l.pass(500 * ms)
	for range 20 {
		l.pass(37 * ms)
		var beats []int64
		for _, b := range l.boxes {
			if age := l.now - b.node.lease.NextNs(0); age > 5*ms { // not the one that is under way
				beats = append(beats, b.node.lease.NextNs(0))
			}
		}
		if len(beats) == len(l.boxes) && slices.Max(beats)-slices.Min(beats) > 5*ms {
			t.Fatalf("the last heartbeats of 5 nodes lie %d ms apart", (slices.Max(beats)-slices.Min(beats))/ms)
		}
	}
}

// TestAStoppedOwnerAnswersNothingAfterItsLease stops the owner between a frame's arrival and Turn, where a read from its cache
// would be complete: what it then finds to be over its lease must not leave.
func TestAStoppedOwnerAnswersNothingAfterItsLease(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	if s.read(1, 0) != 1 {
		t.Fatal("the write is not there")
	}
	old := l.server(1)
	old.stallNs = 3 * second
	l.transmit(nil, s.readRequest(1, 0))
	stopNs := l.now
	l.until("another node serves", func() bool { b := l.server2(1, old); return b != nil })
	s.put(1, 0, 2)
	l.pass(3 * second)
	if old.paused {
		t.Fatal("the owner has not been woken")
	}
	if ids := l.answersSince(stopNs, 1); slices.Contains(ids, old.id) {
		t.Errorf("answers from %v, node %d was stopped beyond its lease", ids, old.id)
	}
	s.expectSector(1, 0, 2)
	l.until("the woken node has a new lease", func() bool { return old.node.leaseValidAt(l.now) })
}

// server2 is server, but for a box that is stopped and so believes what it likes.
func (l *lab) server2(slot membership.Slot, stopped *box) *box {
	for _, b := range l.boxes {
		if b == stopped || b.node == nil {
			continue
		}
		for _, o := range b.node.Owners(l.now) {
			if mv := b.node.State().Volume(o.Vol); mv != nil && mv.Slot == slot && o.Serving && b.node.vols.of(o.Vol).Owner.Admitting() {
				return b
			}
		}
	}
	return nil
}

// TestFramesMayLeaveUntilTheLeaseEnds: without a lease there are beacons only, which may leave at any time.
func TestFramesMayLeaveUntilTheLeaseEnds(t *testing.T) {
	l := runningLab(t, 3)
	l.pass(second)
	b := l.boxes[0]
	if left := b.untilNs - l.now; left <= 0 || !b.node.leaseValidAt(b.untilNs-1) || b.node.leaseValidAt(b.untilNs) {
		t.Errorf("frames may leave for %d ms, not as long as the lease lasts", left/ms)
	}
	l.isolate(b, true)
	l.pass(second)
	if b.untilNs != 0 {
		t.Errorf("frames may leave for %d ms without a lease, not at any time", (b.untilNs-l.now)/ms)
	}
}

func TestWithoutQuorumThereIsSilenceAndStatusSaysWhy(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	s := l.station(1)
	owner := l.server(1)
	l.pass(2 * second) // what was wrong before there was a leader is over, and that was seen
	for _, b := range l.boxes {
		if b != owner {
			b.kill()
		}
	}
	l.pass(second)
	at := l.now
	for range 5 {
		l.transmit(nil, s.readRequest(1, 0))
		l.pass(100 * ms)
	}
	if ids := l.answersSince(at, 1); len(ids) != 0 {
		t.Errorf("answers from %v without a quorum", ids)
	}
	l.pass(second)
	st := owner.status()
	i := slices.IndexFunc(st.Problems, func(p report.Problem) bool { return p.Key == "quorum" })
	if st.Health != "down" || st.Volumes[0].Health != "down" || i < 0 {
		t.Fatalf("health %q, volume %q, problems %+v", st.Health, st.Volumes[0].Health, st.Problems)
	}
	if p := st.Problems[i]; p.Do == "" {
		t.Errorf("without a quorum: %+v", p)
	}
	for _, b := range l.boxes {
		if b != owner {
			b.start(true)
		}
	}
	l.until("it serves again", func() bool { return l.server(1) != nil })
}

// TestTheEndOfATermIsNoticedInASnapshot: the node that was cut off gets the end of its term not as a command but in a snapshot.
// It must give up the old term and boot into a new one all the same.
func TestTheEndOfATermIsNoticedInASnapshot(t *testing.T) {
	l := newLab(t, 3)
	l.group = consensus.Options{SnapshotEntries: 10, KeepEntries: 1}
	l.found()
	l.create(1, 2, 1)
	old := l.server(1)
	before := old.node.lease.Term()
	l.isolate(old, true)
	l.until("another node serves", func() bool { b := l.server(1); return b != nil && b != old })
	s := l.station(1)
	for i := range 30 { // so many commands that the log is cut
		s.ask(aoe.AppendConfigRequest(nil, s.header(1), aoe.ConfigForceSet, []byte{byte(i + 1)}))
	}
	l.isolate(old, false)
	l.until("it has a new term and a lease", func() bool { return old.node.lease.Term() > before && old.node.leaseValidAt(l.now) })
}

// TestANodeIsForgottenThoughASnapshotSaysThatItLeft: there is room for as many nodes as a cluster has, and one that finds none is never heard.
func TestANodeIsForgottenThoughASnapshotSaysThatItLeft(t *testing.T) {
	l := newLab(t, 4, 4)
	l.group = consensus.Options{SnapshotEntries: 10, KeepEntries: 1}
	l.found()
	l.isolate(l.box(3), true)
	l.pass(second)
	l.must(2, &membership.NodeLeave{Node: 4})
	l.until("it is out", func() bool { return l.box(1).node.State().Node(4) == nil })
	for i := range 30 { // so many commands that the log is cut
		l.must(1, &membership.SetDraining{Node: 3, On: i%2 == 0})
	}
	l.isolate(l.box(3), false)
	l.until("node 3 knows", func() bool { return l.box(3).node.State().Node(4) == nil })
	l.pass(second)
	if l.box(3).node.book.last(4) != nil {
		t.Error("node 3 remembers its health")
	}
}

// TestAProofOfDeathComesFromItsOwnGuardian: nobody else's word ends a term.
func TestAProofOfDeathComesFromItsOwnGuardian(t *testing.T) {
	l := runningLab(t, 3)
	victim := l.box(2)
	at := victim.node.lease.Term()
	for _, to := range l.boxes {
		to.input(func(now int64) {
			to.node.Peer(now, 3, &wire.PeerMessage{Dead: &membership.NodeTerm{Node: 2, Term: at}})
		})
	}
	l.pass(second)
	if got := victim.node.State().Node(2).Term; got != at {
		t.Errorf("term %d became %d on the word of node 3", at, got)
	}
}

// TestARestartedNodeUsesItsProof: with the lock of its state file in hand it needs not wait for a revocation.
func TestARestartedNodeUsesItsProof(t *testing.T) {
	for _, proof := range []bool{true, false} {
		l := runningLab(t, 3)
		l.create(1, 2, 1)
		b := l.box(2)
		before := b.node.lease.Term()
		b.kill()
		l.pass(5 * ms)
		at := l.now
		b.start(proof)
		l.until("it has a lease", func() bool { return b.node.leaseValidAt(l.now) })
		took := l.now - at
		if proof && took > 400*ms || !proof && took < 100*ms {
			t.Errorf("proof %v: the new term took %d ms", proof, took/ms)
		}
		if b.node.lease.Term() <= before {
			t.Errorf("term %d after %d", b.node.lease.Term(), before)
		}
	}
}

// TestAClusterThatHasStartedServesSoon: nobody waits for an election time-out, which is 300 to 600 ms, nor to ask for a term again; and the
// owner has all disks, though some are open later than others.
func TestAClusterThatHasStartedServesSoon(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	for range 5 {
		for _, b := range l.boxes {
			b.kill()
		}
		l.pass(second)
		at := l.now
		for i, b := range l.boxes {
			l.after(int64(i)*20*ms, func() { b.start(true) })
		}
		l.until("it is served", func() bool { return l.server(1) != nil })
		if took := l.now - at; took > 250*ms {
			t.Errorf("it took %d ms", took/ms)
		}
		if in := l.server(1).node.State().Volume(vol).Data.InSync(); len(in) != 3 {
			t.Errorf("served with disks %v", in)
		}
	}
}

// TestASingleNodeComesBackWithoutProof: it revokes its former term itself, which takes the longest promise there may be.
func TestASingleNodeComesBackWithoutProof(t *testing.T) {
	l := runningLab(t, 1)
	l.create(1, 1, 0)
	s := l.station(1)
	s.put(1, 0, 3)
	b := l.box(1)
	b.kill()
	b.start(false)
	at := l.now
	l.until("it serves again", func() bool { return l.server(1) == b })
	if took := l.now - at; took < lease.MaxPromiseNs || took > lease.MaxPromiseNs+second {
		t.Errorf("it took %d ms", took/ms)
	}
	s.expectSector(1, 0, 3)
}

// TestAVolumeThatLacksDisksIsServedAsSoonAsOneIsBack: nobody is made its owner in vain meanwhile, to be waited for then.
func TestAVolumeThatLacksDisksIsServedAsSoonAsOneIsBack(t *testing.T) {
	l := runningLab(t, 3)
	vol := l.create(1, 2, 1)
	owner := l.server(1)
	other, third := l.box(owner.id%3+1), l.box((owner.id+1)%3+1)
	other.pull(true)
	owner.kill()
	owner.proveDeath()
	l.pass(15 * second)
	if l.server(1) != nil {
		t.Fatal("it is served with one of two disks")
	}
	if e := third.node.State().Volume(vol).Data.Epoch; e > 4 {
		t.Errorf("epoch %d: takeovers in vain", e)
	}
	other.pull(false)
	at := l.now
	l.until("it is served", func() bool { return l.server(1) != nil })
	if took := l.now - at; took > 300*ms {
		t.Errorf("it took %d ms", took/ms)
	}
}

// TestAVoterFromABackupRenewsNoTermThatIsOver: it has forgotten what it has revoked since, and the former owner hears nobody but it.
func TestAVoterFromABackupRenewsNoTermThatIsOver(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	old := l.server(1)
	term := old.node.lease.Term()
	logs, revoked := map[raid.NodeID]*raftlog.Memory{}, map[raid.NodeID][]lease.Revoked{}
	for _, b := range l.boxes {
		logs[b.id], revoked[b.id] = b.log.Crash(0), slices.Clone(b.revoked)
	}
	l.isolate(old, true)
	l.until("another node serves", func() bool { b := l.server(1); return b != nil && b != old })
	back := l.box(6 - old.id - l.server(1).id)
	back.kill()
	back.log, back.revoked = logs[back.id], revoked[back.id]
	l.setCut(back.id, old.id, false)
	back.start(false)
	if l.run(second, func() bool { return old.node.leaseValidAt(l.now) && old.node.lease.Term() == term }) {
		t.Error("the former owner has a lease again, of a term that is over")
	}
	l.until("it has a new term", func() bool { return old.node.leaseValidAt(l.now) })
}

// TestADiskThatOpensDuringATakeoverIsAskedAgain: it was not open when it was fenced, and the new owner cannot do without it.
func TestADiskThatOpensDuringATakeoverIsAskedAgain(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	owner := l.server(1)
	first, second := l.box(min(owner.id%3+1, (owner.id+1)%3+1)), l.box(max(owner.id%3+1, (owner.id+1)%3+1)) // the first takes over
	second.pull(true)
	owner.kill()
	owner.proveDeath()
	l.pass(500 * ms)
	if first.node.vols.of(1).Owner == nil || l.server(1) != nil {
		t.Fatal("no takeover waits for the disk")
	}
	second.pull(false)
	at := l.now
	l.until("it is served", func() bool { return l.server(1) != nil })
	if took := l.now - at; took > 300*ms {
		t.Errorf("it took %d ms", took/ms)
	}
}

// TestADiskThatOpensBeforeItsNodeSpeaksIsAskedAgain: the first heartbeat of a process that was started anew names the disk, as the last one of the
// former process did. In between it was not open, and the new owner was told so.
func TestADiskThatOpensBeforeItsNodeSpeaksIsAskedAgain(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	owner := l.server(1)
	first, second := l.box(min(owner.id%3+1, (owner.id+1)%3+1)), l.box(max(owner.id%3+1, (owner.id+1)%3+1)) // the first takes over
	owner.kill()
	owner.proveDeath()
	l.until("the takeover begins", func() bool { return first.node.vols.of(1).Owner != nil })
	second.kill()
	second.pulled = true
	second.start(true)
	l.pass(ms)
	if second.node.lease.Begun() {
		t.Fatal("it has spoken")
	}
	second.pull(false)
	at := l.now
	l.until("it is served", func() bool { return l.server(1) != nil })
	if took := l.now - at; took > 150*ms {
		t.Errorf("it took %d ms", took/ms)
	}
}

// TestALinkThatIsDownToTheLeaderIsGoneRound: nodes 2 and 3 have lost the leader but reach node 4, which reaches it and passes Raft
// and lease messages on (B: L2). Nobody loses a lease, and a disk that fails meanwhile is marked stale.
func TestALinkThatIsDownToTheLeaderIsGoneRound(t *testing.T) {
	l := runningLab(t, 4, 1)
	vol := l.create(1, 2, 1)
	l.moveTo(vol, 1, 2)
	if lead, _ := l.box(2).node.group.Leader(); lead != 1 {
		t.Fatalf("node %d leads: the scenario tests nothing", lead)
	}
	before := l.box(2).node.State().Volume(vol).Data.Epoch
	l.setCut(1, 2, true)
	l.setCut(1, 3, true)
	l.pass(3 * second)
	if v := l.box(2).node.State().Volume(vol).Data; v.Epoch != before || l.server(1) != l.box(2) {
		t.Fatalf("epoch %d became %d", before, v.Epoch)
	}
	if lead, _ := l.box(2).node.group.Leader(); lead != 1 {
		t.Errorf("node %d leads now", lead)
	}
	l.box(3).pull(true)
	s := l.station(1)
	s.put(1, 0, 9)
	s.expectSector(1, 0, 9)
	if r := l.operate(2, wire.AdminRequest{Kind: "delete", Vol: vol}); r.Err != "" {
		t.Errorf("a request at a node without a link to the leader: %s", r.Err)
	}
}

// TestAWriteThatOutlivesALongLossOfTheLeaseIsNotAnswered: a write is on its way to the disks when everybody is cut off from everybody.
// The same term is valid again afterwards and the write is committed: answered if that took a moment, and not answered after more
// than a second, when the initiator has long repeated it and its tag may name another request (A.4.1).
func TestAWriteThatOutlivesALongLossOfTheLeaseIsNotAnswered(t *testing.T) {
	for _, c := range []struct {
		ns       int64
		answered bool
	}{{600 * ms, true}, {2500 * ms, false}} {
		l := runningLab(t, 3)
		l.create(1, 2, 1)
		s := l.station(1)
		s.put(1, 0, 1)
		owner := l.server(1)
		epoch := owner.node.Owners(l.now)[0].Epoch
		cut := func(yes bool) {
			for _, b := range l.boxes {
				l.isolate(b, yes)
			}
		}
		w := s.write(1, 0, 2)
		l.transmit(nil, w)
		cut(true)
		l.until("its lease is over", func() bool { return !owner.node.leaseValidAt(l.now) })
		l.pass(c.ns)
		cut(false)
		l.until("it serves again", func() bool { return l.server(1) == owner })
		l.pass(second)
		if got := owner.node.Owners(l.now)[0].Epoch; got != epoch {
			t.Fatalf("epoch %d after %d: the scenario tests nothing", got, epoch)
		}
		if got := s.read(1, 0); got != 2 {
			t.Errorf("read %#x: the write was lost, it tests nothing", got)
		}
		if yes := s.answer(w) != nil; yes != c.answered {
			t.Errorf("without a lease for %d ms: the write was answered: %v", c.ns/ms, yes)
		}
	}
}

// TestLostVotersAreReplaced: there are at most five, but the loss of three machines, one after the other, leaves a majority of seven.
func TestLostVotersAreReplaced(t *testing.T) {
	l := runningLab(t, 7)
	l.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096},
		Disks: raid.NewDiskSet(l.box(5).disks[0], l.box(6).disks[0], l.box(7).disks[0])})
	for _, b := range l.boxes[:3] {
		b.kill()
		l.pass(65 * second)
	}
	l.until("it is served", func() bool { return l.server(1) != nil })
	for _, b := range l.boxes[:3] {
		b.start(true)
	}
	l.until("those that come back are members", func() bool {
		return !slices.ContainsFunc(l.boxes, func(b *box) bool { return !b.node.leaseValidAt(l.now) })
	})
	if v := l.box(7).node.State().Voters; len(v.Cur) != 5 || v.Joint() {
		t.Errorf("voters %+v", v)
	}
}

// TestALostVoterDoesNotCountForEver: of four or five voters three have to be up. So nodes may be lost one after the other until two are left only if
// those before have no vote by then.
func TestALostVoterDoesNotCountForEver(t *testing.T) {
	if testing.Short() {
		t.Skip("takes many seconds")
	}
	for n := 4; n <= 5; n++ {
		l := runningLab(t, n)
		last := l.boxes[n-3:]
		l.must(1, &membership.Create{Slot: 1, Name: "v1", SizeBytes: 8 << 20, Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096},
			Disks: raid.NewDiskSet(last[0].disks[0], last[1].disks[0], last[2].disks[0])})
		for _, b := range l.boxes[:n-2] {
			l.pass(65 * second)
			b.kill()
		}
		l.pass(second)
		l.until("it is served", func() bool { return l.server(1) != nil })
		for _, b := range l.boxes[:n-2] {
			b.start(true)
		}
		l.until("all vote again", func() bool {
			v := last[2].node.State().Voters
			return len(v.Cur) == n && !v.Joint()
		})
	}
}

// TestWhatAMajorityHasForgottenIsNotLost: one node was away and another one comes from a backup, so both have not heard of the third one's epoch,
// which is down now. Its writes are on disks that tell of that epoch.
func TestWhatAMajorityHasForgottenIsNotLost(t *testing.T) {
	forgetfulMajority(t, int(membership.CapHistories)-1).expectSector(1, 0, 2)

	forgetfulMajority(t, membership.MaxFeatureLevel).expectSector(1, 0, 2) // the majority yields

	l := forgetfulMajority(t, int(membership.CapYield)-1).lab
	l.until("all nodes have noticed the two histories", func() bool {
		return !slices.ContainsFunc(l.boxes, func(b *box) bool { return b.node.Divergence() == nil })
	})
}

func forgetfulMajority(t *testing.T, level int) *station {
	t.Helper()
	l := newLab(t, 3)
	l.level = level
	l.found()
	l.create(1, 2, 1)
	s := l.station(1)
	s.put(1, 0, 1)
	old := l.server(1)
	logs, revoked := map[raid.NodeID]*raftlog.Memory{}, map[raid.NodeID][]lease.Revoked{}
	for _, b := range l.boxes {
		logs[b.id], revoked[b.id] = b.log.Crash(0), slices.Clone(b.revoked)
	}
	l.isolate(old, true)
	l.until("another node serves", func() bool { b := l.server(1); return b != nil && b != old })
	s.put(1, 0, 2)
	l.pass(second)
	now := l.server(1)
	back := l.box(6 - old.id - now.id)
	back.kill()
	now.kill()
	back.log, back.revoked = logs[back.id], revoked[back.id]
	l.setCut(back.id, old.id, false)
	back.start(false)
	if l.run(10*second, func() bool { return l.server(1) != nil }) {
		t.Fatalf("it is served without the disk that has the last write, and reads %d", s.read(1, 0))
	}
	now.start(false)
	l.isolate(now, false)
	return s
}

func TestANonVoterReportsALostQuorum(t *testing.T) {
	l := runningLab(t, plan.DefaultMaxVoters+1)
	l.pass(2 * second)
	voters := l.box(1).node.State().Voters.Cur
	asked := l.boxes[slices.IndexFunc(l.boxes, func(b *box) bool { return !slices.Contains(voters, b.id) })]
	leader := asked.status().Leader
	if leader == 0 {
		t.Fatal("a healthy cluster has no leader")
	}
	for _, id := range voters {
		if id != leader {
			l.box(id).kill()
		}
	}
	l.pass(3 * second)
	if s := asked.status(); s.Leader != 0 {
		t.Errorf("node %d still leads, and the cluster is %s", s.Leader, s.Health)
	}
}
