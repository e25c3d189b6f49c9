package core

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/membership/statetest"
	"clade/raid"
)

// candidacies counts how often the node has asked a peer for its vote.
func (r *rig) candidacies(peer raid.NodeID) (count int) {
	for _, p := range r.out.Peers {
		if p.To == peer && p.Msg.Relay == nil && p.Msg.Raft.GetType() == raftpb.MsgPreVote {
			count++
		}
	}
	return count
}

func asNode(id raid.NodeID) func(*Options) {
	return func(o *Options) { o.ID, o.Info = id, statetest.Info(int(id), membership.MaxFeatureLevel) }
}

// withLearners returns a cluster of five nodes, of which only some vote.
func withLearners(t *testing.T, voters ...raid.NodeID) *statetest.Cluster {
	c := statetest.New(t, membership.MaxFeatureLevel, 5, 0)
	c.State.Voters.Cur = voters
	return c
}

func (r *rig) proveDeath(id raid.NodeID, term raid.Term) {
	r.from(id, wire.PeerMessage{Dead: &membership.NodeTerm{Node: id, Term: term}})
}

// Raft's own timeout is 300 ms at least, so these tests end before it.
func TestWhenAFollowerAbandonsItsLeader(t *testing.T) {
	fallsSilent := func(r *rig, edit func(*wire.Heartbeat)) {
		r.say(2, func(hb *wire.Heartbeat) { hb.NeedNs = 150 * ms; edit(hb) })
		r.silence(2)
		r.pass(200 * ms)
	}
	for name, c := range map[string]struct {
		event  func(*rig)
		stands bool
	}{
		"its connection is reset":          {func(r *rig) { r.disconnect(2, true) }, true},
		"its connection times out":         {func(r *rig) { r.disconnect(2, false) }, false},
		"a follower's connection is reset": {func(r *rig) { r.disconnect(4, true) }, false},
		"its death is proven":              {func(r *rig) { r.proveDeath(2, 1) }, true},
		"its promises run out":             {func(r *rig) { fallsSilent(r, func(*wire.Heartbeat) {}) }, true},
		"it has restarted, and has yet to send a heartbeat": {func(r *rig) {
			r.must(&membership.NodeBoot{Node: 2, Term: 1, Proof: true,
				Info: statetest.Info(2, membership.MaxFeatureLevel)})
			fallsSilent(r, func(hb *wire.Heartbeat) { hb.Term = 1 })
		}, false},
		"it has no term": {func(r *rig) {
			r.commit(2, &membership.NodeDead{Node: 2, Term: 1})
			fallsSilent(r, func(*wire.Heartbeat) {})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withLearners(t, 1, 2, 3))
			c.event(r)
			r.expect("the node stands", r.candidacies(3) > 0, c.stands)
		})
	}
}

func TestAFollowerReturnsToALeaderWhoseLeaseAloneIsSilent(t *testing.T) {
	r := following(t)
	r.say(2, func(hb *wire.Heartbeat) { hb.NeedNs = 100 * ms })
	r.says[2] = func(hb *wire.Heartbeat) { hb.Term = 0 } // outdated, so they do not count
	r.pass(50 * ms)
	r.expect("the node stands", r.candidacies(3) > 0, true)
	r.pass(50 * ms)
	lead, _ := r.n.group.Leader()
	r.expect("the leader", lead, 2)
}

// Node 3 decides whether to stand when the death of node 2, the leader, is proven.
func TestOnlyOneNodeStandsForElection(t *testing.T) {
	for name, c := range map[string]struct {
		voters, down nodes
		machines     string
		stands       bool
	}{
		"a lower voter is connected":                  {nodes{1, 2, 3, 4, 5}, nil, "", false},
		"the lower voter is down":                     {nodes{1, 2, 3, 4, 5}, nodes{1}, "", true},
		"the lower node does not vote":                {nodes{2, 3, 4}, nil, "", true},
		"too few voters are connected":                {nodes{1, 2, 3, 4, 5}, nodes{1, 5}, "", false},
		"the lower voter shares the leader's machine": {nodes{1, 2, 3, 4, 5}, nil, "aabcd", true},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := withLearners(t, c.voters...)
			cluster.SetMachines(c.machines)
			r := newRig(t, cluster, asNode(3))
			for _, id := range c.down {
				r.disconnect(id, false)
			}
			r.proveDeath(2, 1)
			r.expect("the node stands", r.candidacies(4) > 0, c.stands)
		})
	}
}

func TestAStartedNodeWaitsBrieflyForAllVoters(t *testing.T) {
	for name, c := range map[string]struct {
		connected nodes
		waits     bool
	}{
		"all voters are connected": {nodes{2, 3}, false},
		"a voter is missing":       {nodes{2, 4, 5}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := startRig(t, withLearners(t, 1, 2, 3))
			r.silence(2, 3, 4, 5)
			for _, id := range c.connected {
				r.n.PeerUp(r.now, id)
			}
			r.pass(ms)
			r.expect("it waits", r.candidacies(2) == 0, c.waits)
			for range awaitVotersNs / (10 * ms) {
				r.pass(10 * ms)
			}
			if count := r.candidacies(2); count == 0 || count > 5 {
				t.Errorf("it has stood %d times in a quarter of a second", count)
			}
		})
	}
}

func TestAProofOfDeathEndsOnlyTheTermThatItNames(t *testing.T) {
	r := following(t)
	r.proveDeath(3, 2)
	r.proveDeath(9, 1)
	r.expect("proofs that count", r.logged("its guardian proves"), 0)
	r.stalled = true
	r.proveDeath(3, 1)
	r.proveDeath(3, 1)
	r.pass(150 * ms)
	r.expect("proposals while the first is on its way", len(proposals[*membership.NodeDead](r)), 2)
	r.resume()
	r.forget()
	r.proveDeath(3, 2)
	r.expect("proofs for a node without a process", r.logged("its guardian proves"), 0)
	r.must(&membership.NodeBoot{Node: 3, Term: 2, Info: statetest.Info(3, membership.MaxFeatureLevel)})
	r.pass(200 * ms)
	r.expect("later proposals", r.proposed, "[]")
}

func isRevoke(m *wire.PeerMessage) bool { return m.Revoke != nil }

func (r *rig) agreeToRevoke(voter, node raid.NodeID) {
	r.from(voter, wire.PeerMessage{RevokeReply: &lease.RevokeReply{From: voter, Node: node, Term: 1, Yes: true}})
}

func TestTheLeaderRevokesTheTermOfASilentNode(t *testing.T) {
	r := leading(t, 0)
	r.silence(3)
	r.pass(second)
	r.expect("decisions", r.logged("its lease is being revoked"), 1)
	r.expect("the term is held with one vote", r.n.State().Node(3).Held, true)
	r.agreeToRevoke(2, 3)
	r.expect("the term is held with two votes", r.n.State().Node(3).Held, false)
}

// What its own voter has revoked would end those terms when the connections return.
func TestALeaderThatHearsNoMajorityRevokesNothing(t *testing.T) {
	r := newRig(t, withLearners(t, 1, 2, 3, 4, 5))
	r.elect()
	for _, id := range r.peers() {
		r.says[id] = func(hb *wire.Heartbeat) { hb.Term = 0 } // Raft works, but these do not count
	}
	r.pass(second)
	r.agreeToRevoke(2, 5)
	r.pass(plan.SuspectNs)
	r.expect("durable revocations with two voters", len(r.out.Meta), 0)
	r.agreeToRevoke(3, 5)
	r.expect("durable revocations with three voters", len(r.out.Meta), 1)
	r.pass(ms)
	r.expect("the term is held", r.n.State().Node(5).Held, false)
}

func TestTheLeaderAsksTheVotersImmediatelyAfterAReset(t *testing.T) {
	r := leading(t, 0)
	r.now += ms // a heartbeat at the same time would outweigh the reset
	r.disconnect(3, true)
	r.expect("node 2 is asked", slices.Contains(r.receivers(isRevoke), 2), true)
}

func TestARevocationEndsWhenItsNodeIsHeardAgain(t *testing.T) {
	r := leading(t, 0)
	r.silence(3)
	r.pass(plan.SuspectNs + 50*ms)
	r.silent[3] = false
	r.pass(50 * ms)
	r.forget()
	r.pass(200 * ms)
	r.expect("requests", r.receivers(isRevoke), nodes{})
}

func TestANewLeaderDoesNotWaitForItsSilentPredecessor(t *testing.T) {
	for name, c := range map[string]struct {
		silentNs int64
		then     func(*rig)
		suspect  raid.NodeID
	}{
		"it was heard until the election": {0, func(*rig) {}, 0},
		"it has been silent":              {250 * ms, func(*rig) {}, 2},
		"it is heard again":               {250 * ms, func(r *rig) { r.silent[2] = false; r.heartbeats() }, 0},
		"it has connected again":          {250 * ms, func(r *rig) { r.disconnect(2, false); r.n.PeerUp(r.now, 2) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.silence(2)
			r.pass(c.silentNs)
			r.elect()
			c.then(r)
			r.expect("the suspect", r.n.leader.health(r.n.State()).Silent, c.suspect)
		})
	}
}

func TestADeposedLeaderDecidesNothing(t *testing.T) {
	r := leading(t, 0)
	r.leader = 2
	r.heartbeats()
	r.create()
	r.ask(wire.AdminRequest{Kind: wire.KindGroup, Group: new(taking("s"))})
	r.pass(100 * ms)
	r.expect("proposals", r.proposed, "[]")
	r.expect("requests", r.receivers(isRequest), nodes{2})
}

func TestAnElectionKeepsForwardedRequests(t *testing.T) {
	r := servedBy(t, 3)
	r.from(3, wire.PeerMessage{Admin: &wire.AdminRequest{ID: 7, Kind: "scrub", Vol: 1}})
	r.leader = 3
	r.heartbeats()
	r.release(1)
	r.serveAt(1, 1)
	r.pass(adminRetryNs)
	r.expect("replies", r.receivers(isReply), nodes{3})
}

func TestANodeWhoseLogHangsStandsAsideOnlyIfOthersCanWork(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		aside   bool
	}{
		"the other logs work":   {func(*rig) {}, true},
		"another log hangs too": {func(r *rig) { r.says[3] = func(hb *wire.Heartbeat) { hb.LogHung = true } }, false},
		"another node is down":  {func(r *rig) { r.silence(3) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := leading(t, 0)
			r.hung = true
			r.commit(2, &membership.Barrier{})
			r.pass(4500 * ms)
			r.expect("it has tried the other logs", len(proposals[*membership.NodeDead](r)) > 0, true)
			c.prepare(r)
			r.pass(500 * ms)
			transfers := func(m *wire.PeerMessage) bool { return m.Raft.GetType() == raftpb.MsgTimeoutNow }
			r.expect("it passes leadership on", len(r.receivers(transfers)) > 0, c.aside)
		})
	}
}

func TestThePlannerGetsWhatHeartbeatsReport(t *testing.T) {
	r := servedBy(t, 3)
	r.create()
	r.say(2,
		reporting(wire.VolumeReport{Vol: 1, Epoch: 0, Suspended: "long ago"}, wire.VolumeReport{Vol: 2, FenceSeen: 4}))
	r.say(3, func(hb *wire.Heartbeat) {
		hb.Volumes = []wire.VolumeReport{{Vol: 1, Epoch: 1, Suspended: "now"}, {Vol: 9, Epoch: 1}}
		hb.Paths[0].BeaconAge, hb.Paths[0].InitiatorAge = -1, ms
		hb.Silent = []wire.SilenceReport{{Node: 1, Counts: true, Missed: 3}, {Node: 2}}
		hb.Load = &wire.Load{Log: lease.LogTimes{LeastNs: second}}
	})
	r.n.book.last(1).load.Log.LeastNs = ms
	h := r.n.leader.health(r.n.State())
	r.expect("volumes", h.Volumes, []plan.VolumeHealth{{Vol: 1}, {Vol: 2, FenceSeen: 4}, {Vol: 1, Suspended: true}})
	r.expect("the path", h.Nodes[2].Paths, []plan.PathHealth{{Carrier: true, MTUOK: true, InitiatorNs: r.now - ms}})
	r.expect("missed beacons", []int{h.Nodes[2].Heard[0].Missed, h.Nodes[2].Heard[1].Missed}, "[3 -1]")
	r.expect("the own log's speed", h.LogWriteNs, ms)
}

func TestTheDriverIsToldWhenTheNextTickIsDue(t *testing.T) {
	const raftTickNs = 10 * ms
	for name, c := range map[string]struct {
		prepare func(*rig)
		rests   bool
	}{
		"an idle follower":          {func(*rig) {}, true},
		"a leader":                  {(*rig).elect, false},
		"a node without a leader":   {func(r *rig) { r.disconnect(2, true) }, false},
		"a request is open":         {func(r *rig) { r.propose(&membership.Barrier{}) }, false},
		"a proof has yet to apply":  {func(r *rig) { r.proveDeath(3, 1) }, false},
		"the node waits for a term": {func(r *rig) { r.commit(2, &membership.NodeDead{Node: 1, Term: 2}) }, false},
		"the leader's promises are about to end": {func(r *rig) {
			r.say(2, func(hb *wire.Heartbeat) { hb.NeedNs = electionNs + 5*ms })
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.pass(50 * ms)
			r.stalled = name != "a leader"
			c.prepare(r)
			r.expect("it may rest", r.out.NextNs > r.now+raftTickNs, c.rests)
		})
	}
}

func TestANodeStandsImmediatelyWhenTheCandidateBeforeItDies(t *testing.T) {
	r := newRig(t, withLearners(t, 1, 2, 3, 4, 5), asNode(3))
	r.disconnect(2, true)
	r.expect("candidacies while node 1 runs", r.candidacies(4), 0)
	r.disconnect(1, true)
	r.expect("candidacies afterwards", r.candidacies(4), 1)
}

func TestTwoRevocationsAreIndependent(t *testing.T) {
	r := newRig(t, withLearners(t, 1, 2, 3, 4, 5))
	r.elect()
	r.silence(4, 5)
	r.pass(second)
	for _, voter := range (nodes{2, 3}) {
		r.agreeToRevoke(voter, 4)
		r.agreeToRevoke(voter, 5)
	}
	r.expect("a term is held", r.n.State().Node(4).Held || r.n.State().Node(5).Held, false)
}

// Voters without a term send no heartbeats, as after a restart of the whole cluster.
func TestAVotersRefusalIsASignOfLife(t *testing.T) {
	r := leading(t, 0)
	r.silence(3)
	r.says[2] = func(hb *wire.Heartbeat) { hb.Term = 0 }
	r.pass(second)
	r.expect("durable revocations while no voter is heard", len(r.out.Meta), 0)
	r.from(2, wire.PeerMessage{RevokeReply: &lease.RevokeReply{From: 2, Node: 3, Term: 1, RemainingNs: ms}})
	r.expect("durable revocations afterwards", len(r.out.Meta), 1)
}

func TestANewLeaderContinuesTheLinkHoldsOfItsPredecessor(t *testing.T) {
	r := following(t)
	r.say(2, func(hb *wire.Heartbeat) { hb.LinkHolds = []plan.LinkHold{{Node: 3, Failures: 2, LeftNs: second}} })
	r.elect()
	r.pass(50 * ms)
	r.expect("holds", r.lastHeartbeat(2).LinkHolds, []plan.LinkHold{{Node: 3, Failures: 2, LeftNs: 950 * ms}})
}

func TestANodeIgnoresAProofOfItsOwnDeath(t *testing.T) {
	r := following(t)
	r.proveDeath(1, 2)
	r.expect("proposals", r.proposed, "[]")
}

func TestThePlannerLearnsOfAGapInAPeersHeartbeats(t *testing.T) {
	r := following(t)
	stall := func() plan.Stall { return r.n.leader.health(r.n.State()).Nodes[2].Stall }
	steady := stall()
	r.silence(3)
	r.pass(400 * ms)
	r.silent[3] = false
	r.heartbeats()
	r.expect("the gap is noted", stall() != steady, true)
}
