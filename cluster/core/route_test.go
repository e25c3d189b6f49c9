package core

import (
	"bytes"
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/front"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// routes sends a control message, and returns the peers that get it.
func (r *rig) routes(to raid.NodeID, m wire.PeerMessage) (out []string) {
	r.n.peers.control(r.n.State(), to, &m)
	for _, p := range r.n.Turn(r.now).Peers {
		if p.Msg.Relay != nil {
			out = append(out, fmt.Sprint("via ", p.To))
		} else {
			out = append(out, fmt.Sprint("to ", p.To))
		}
	}
	return out
}

// withFormerNode returns three nodes. Node 4 has left them, and node 5 is unknown.
func withFormerNode(t *testing.T) *rig {
	c := threeNodes(t)
	c.State.NextNode = 5
	return newRig(t, c)
}

func TestHowAControlMessageTravels(t *testing.T) {
	request, beat := wire.PeerMessage{Admin: &wire.AdminRequest{}}, wire.PeerMessage{Heartbeat: &wire.Heartbeat{}}
	raft := wire.PeerMessage{Raft: &raftpb.Message{}}
	apart := func(r *rig) { r.disconnect(3, false) }
	dead := func(r *rig) { apart(r); r.endTerms(3) }
	knowsOnly := func(r *rig) { r.say(2, func(hb *wire.Heartbeat) { hb.Peers = nil }) }
	for name, c := range map[string]struct {
		prepare func(*rig)
		to      raid.NodeID
		message wire.PeerMessage
		want    string
	}{
		"to a connected peer":                 {knowsOnly, 3, request, "[to 3]"},
		"around a broken connection":          {apart, 3, beat, "[via 2]"},
		"through any peer, if none has a way": {func(r *rig) { knowsOnly(r); apart(r) }, 3, request, "[via 2]"},
		"through the peer that has a way": {func(r *rig) {
			knowsOnly(r)
			r.say(3, func(hb *wire.Heartbeat) { hb.Peers = nodes{5} })
		}, 5, raft, "[via 3]"},
		"no heartbeat to a node without a term": {dead, 3, beat, "[]"},
		"Raft to a node without a term":         {dead, 3, raft, "[via 2]"},
		"no request to an unknown node":         {knowsOnly, 5, request, "[]"},
		"nothing to a removed node":             {knowsOnly, 4, raft, "[]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := withFormerNode(t)
			c.prepare(r)
			r.expect("routes", r.routes(c.to, c.message), c.want)
		})
	}
}

func TestWhichMessagesAreRejected(t *testing.T) {
	raft := func(kind raftpb.MessageType, from uint64) wire.PeerMessage {
		return wire.PeerMessage{Raft: &raftpb.Message{Type: kind.Enum(), From: &from, To: new(uint64(1)),
			Term: new(uint64(1))}}
	}
	request := wire.PeerMessage{Admin: &wire.AdminRequest{}}
	const stranger = "not a member"
	for name, c := range map[string]struct {
		from    raid.NodeID
		message wire.PeerMessage
		want    string
	}{
		"a new node's request":          {5, request, ""},
		"a new node's Raft message":     {5, raft(raftpb.MsgHeartbeat, 5), ""},
		"a new node's death":            {5, wire.PeerMessage{Dead: &membership.NodeTerm{Node: 5}}, ""},
		"a new node's revocation":       {5, wire.PeerMessage{Revoke: &lease.RevokeRequest{}}, stranger},
		"a removed node's request":      {4, request, stranger},
		"a removed node's proposal":     {4, raft(raftpb.MsgProp, 4), stranger},
		"a removed node's Raft message": {4, raft(raftpb.MsgHeartbeat, 4), ""},
		"Raft in another's name":        {3, raft(raftpb.MsgHeartbeat, 2), "sender 2"},
		"a heartbeat in another's name": {3,
			wire.PeerMessage{Heartbeat: &wire.Heartbeat{Heartbeat: lease.Heartbeat{Node: 2}}}, "heartbeat of node 2"},
		"a reply of another node's disk": {3, wire.PeerMessage{Reply: &raid.DiskReply{Disk: 2}}, "does not have it"},
		"a relayed reply of a disk": {3,
			wire.PeerMessage{Reply: &raid.DiskReply{Disk: 2}, Relay: &wire.Relay{From: 2, To: 1}}, "relays a disk"},
	} {
		t.Run(name, func(t *testing.T) {
			r := withFormerNode(t)
			r.from(c.from, c.message)
			r.expect("it is rejected", r.n.Stats().BadPeer > 0, c.want != "")
			if c.want != "" {
				r.expect("events with the reason", r.logged(c.want), 1)
			}
		})
	}
}

func TestAMessageIsRelayedOnlyOnce(t *testing.T) {
	r := newRig(t, withLearners(t, 1, 2, 3))
	relay := func(peer, from, to raid.NodeID) {
		r.from(peer, wire.PeerMessage{Admin: &wire.AdminRequest{}, Relay: &wire.Relay{From: from, To: to}})
	}
	relay(2, 2, 3)
	relay(2, 4, 5)
	relay(2, 5, 1)
	r.expect("relayed to", r.receivers(isRequest), nodes{3})
	r.expect("replies", r.receivers(isReply), nodes{5})
}

func TestTheMemoryOfAReplyIsReturned(t *testing.T) {
	r, returned := following(t), false
	r.from(2, wire.PeerMessage{Reply: &raid.DiskReply{Disk: 2}, Taken: func() { returned = true }})
	r.expect("it is returned", returned, true)
}

// The driver reuses the memory of its batch.
func TestAQueuedReplyOutlivesItsBatch(t *testing.T) {
	r := following(t)
	batch := []raid.DiskReply{{Kind: raid.RepAck, Disk: 1, To: 2, Seq: 5}, {Kind: raid.RepShards, Disk: 1, To: 2}}
	r.n.DiskReplies(r.now, batch)
	clear(batch)
	r.settle()
	if sent := r.out.Peers; len(sent) != 1 || sent[0].Msg.Reply.Seq != 5 {
		t.Errorf("the node has sent %+v", sent)
	}
}

// The next owner answers a write only if it can tell how old the write is.
func TestOnlyAPromptPrepareGetsAReceipt(t *testing.T) {
	steady := func(r *rig) { r.pass(2 * front.IntakeAgeNs) }
	gap := func(r *rig) { steady(r); r.silence(3); steady(r) }
	for name, c := range map[string]struct {
		prepare    func(*rig)
		late, want bool
	}{
		"heartbeats arrive steadily":   {steady, false, true},
		"the owner has sent it late":   {steady, true, false},
		"heartbeats have stopped":      {gap, false, false},
		"heartbeats have just resumed": {func(r *rig) { gap(r); r.silent[3] = false; r.heartbeats() }, false, false},
		"only relayed heartbeats arrive": {func(r *rig) {
			steady(r)
			r.silence(3)
			for range 4 {
				r.pass(50 * ms)
				hb := &wire.Heartbeat{Heartbeat: lease.Heartbeat{Node: 3, Term: 1}}
				r.from(2, wire.PeerMessage{Heartbeat: hb, Relay: &wire.Relay{From: 3, To: 1}})
			}
		}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.create()
			r.deaf = raid.DiskSet{1}
			c.prepare(r)
			r.from(3, wire.PeerMessage{Passed: &wire.PassedFrame{Vol: 1}}) // counted as too late, if it is looked at
			r.expect("a forwarded frame is considered", r.n.Stats().DropClosed > 0, c.want || c.late)
			r.from(3, wire.PeerMessage{Request: &raid.ReqPrepare{Envelope: raid.Envelope{Vol: 1, Disk: 1}, Late: c.late,
				Rec: &raid.Record{Epoch: 2, Seq: 3, BID: 4}}})
			has := func(vol raid.VolumeID, epoch raid.Epoch, seq raid.Seq, bid uint64) bool {
				_, ok := r.n.peers.receipts.at(vol, raid.RecordID{Epoch: epoch, Seq: seq, BID: bid})
				return ok
			}
			r.expect("it has a receipt", has(1, 2, 3, 4), c.want)
			r.expect("another batch has one", has(9, 2, 3, 4) || has(1, 9, 3, 4) || has(1, 2, 9, 4) || has(1, 2, 3, 9),
				false)
		})
	}
}

func TestWhichDisksANodeCountsOn(t *testing.T) {
	for name, c := range map[string]struct {
		event           func(*rig)
		usable, awaited string
	}{
		"all is well":         {func(*rig) {}, "[1 2 3]", "[1 2 3]"},
		"a connection breaks": {func(r *rig) { r.disconnect(3, false) }, "[1 2]", "[1 2]"},
		"a term has ended": {func(r *rig) {
			r.commit(2, &membership.NodeDead{Node: 3, Term: 1})
			r.heartbeats()
		}, "[1 2]", "[1 2]"},
		"a restarted node has yet to report": {func(r *rig) {
			r.must(&membership.NodeBoot{Node: 3, Term: 1, Proof: true,
				Info: statetest.Info(3, membership.MaxFeatureLevel)})
		}, "[1 2]", "[1 2 3]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.must(&membership.NodeListeners{Node: 3, Term: 1, NVMe: "10.0.0.3:4420"}) // this node has no target
			c.event(r)
			r.expect("usable disks", []raid.DiskID(r.n.reach()), c.usable)
			r.expect("disks that a takeover awaits", []raid.DiskID(r.n.peers.alive(r.n.disks.open, r.n.State())),
				c.awaited)
		})
	}
}

func TestAnOwnerDropsADiskImmediatelyWhenItIsKnownToBeGone(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*rig)
		want  raid.DiskSet
	}{
		"a local disk is closed":    {func(r *rig) { r.close(1) }, raid.DiskSet{2, 3}},
		"its node's term has ended": {func(r *rig) { r.endTerms(3) }, raid.DiskSet{1, 2}},
		"a snapshot says that it has ended": {func(r *rig) {
			r.silence(3)
			r.restore(&membership.NodeDead{Node: 3, Term: 1})
		}, raid.DiskSet{1, 2}},
		"a snapshot moves no disk":         {func(r *rig) { r.restore(&membership.Barrier{}) }, raid.DiskSet{1, 2, 3}},
		"a local disk only had its number": {func(r *rig) { r.close(2) }, raid.DiskSet{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 1)
			c.event(r)
			r.write()
			r.pass(200 * ms)
			r.expect("in sync", r.volume(1).Data.InSync(), c.want)
		})
	}
}

func TestANodeSaysWhomItHears(t *testing.T) {
	r := following(t)
	heard := func() []bool { return []bool{r.n.Hears(1, r.now), r.n.Hears(2, r.now), r.n.Hears(9, r.now)} }
	r.expect("heard", heard(), "[true true false]")
	r.silence(2, 3)
	r.pass(600 * ms)
	r.expect("heard when it is alone", heard(), "[false false false]")
}

// forgotten returns the history of a peer that lacks this node's last command, and has another one.
func forgotten(r *rig) *wire.History {
	h := r.n.History()
	h.Own.History.Last.Digest++
	h.Own.History.Decided++
	return h
}

func TestAHaltedNodeTakesPartInNothing(t *testing.T) {
	r := following(t)
	r.must(&membership.SetAutoDefragment{})
	other := forgotten(r)
	r.from(3, wire.PeerMessage{History: other, Relay: &wire.Relay{From: 2, To: 1}})
	r.expect("a relayed history halts it", r.n.Divergence() != nil, false)
	r.from(2, wire.PeerMessage{History: other})
	r.expect("durable records of the divergence", len(r.out.Meta), 1)
	r.forget()
	other.WantsState = true
	r.from(2, wire.PeerMessage{History: other})
	r.from(3, wire.PeerMessage{Request: &raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 1}}})
	r.expect("further records, messages and disk requests", len(r.out.Meta)+len(r.out.Peers)+len(r.out.Disk), 0)
}

func TestOnlyAMemberGetsTheState(t *testing.T) {
	r := withFormerNode(t)
	r.disconnect(3, false)
	for _, id := range (nodes{3, 4, 5}) {
		r.n.PeerUp(r.now, id)
		h := r.n.History()
		h.WantsState = true
		r.silence(id)
		r.from(id, wire.PeerMessage{History: h})
	}
	offers := func(m *wire.PeerMessage) bool { return m.Raft.GetType() == raftpb.MsgSnap }
	r.expect("receivers", r.receivers(offers), nodes{3})
}

// Node 2 has made a decision where node 1 has only a barrier, so node 1 asks for its state.
func TestANodeReplacesItsLogOnlyWithTheStateThatItHasAskedFor(t *testing.T) {
	offer := func(s *membership.State) wire.PeerMessage {
		return wire.PeerMessage{Raft: &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Term: new(uint64(1)),
			Snapshot: raftSnapshot(s)}}
	}
	for name, c := range map[string]struct {
		send     func(r *rig, theirs *membership.State)
		yields   bool
		rejected int
	}{
		"the peer's state": {func(r *rig, s *membership.State) { r.from(2, offer(s)) }, true, 0},
		"the state twice":  {func(r *rig, s *membership.State) { r.from(2, offer(s)); r.from(2, offer(s)) }, true, 0},
		"a relayed state": {func(r *rig, s *membership.State) {
			m := offer(s)
			m.Relay = &wire.Relay{From: 3, To: 1}
			r.from(2, m)
		}, false, 0},
		"a state after the node has halted": {func(r *rig, s *membership.State) {
			r.n.MeetHistory(r.now, &wire.History{Own: sideOf(s, 3)})
			r.from(2, offer(s))
		}, false, 0},
		"the state of a peer that yields itself": {func(r *rig, s *membership.State) {
			r.n.histories.estranged[2] = false
			r.from(2, offer(s))
		}, false, 0},
		"a state that lacks acknowledged writes": {func(r *rig, s *membership.State) {
			floor := membership.VolumeFloor{Vol: 1, Floor: raid.Floor{Epoch: 1, Seq: 9, Steps: 1}}
			r.n.State().Recoveries.Floors = []membership.VolumeFloor{floor}
			r.from(2, offer(s))
		}, false, 0},
		"other messages": {func(r *rig, _ *membership.State) { r.heartbeats() }, false, 0},
		"a damaged state": {func(r *rig, s *membership.State) {
			m := offer(s)
			m.Raft.Snapshot.Data = []byte("{")
			r.from(2, m)
		}, false, 1},
		"a state that agrees after all": {func(r *rig, _ *membership.State) { r.from(2, offer(r.n.State())) }, false,
			0},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3)
			r.release(1)
			r.serveAt(1, 2) // epoch 1 has ended without a write
			theirs := r.n.State().Clone()
			theirs.Apply(theirs.Applied+2, r.encode(2, &membership.SetAutoDefragment{}))
			r.must(&membership.Barrier{})
			r.from(2, wire.PeerMessage{History: &wire.History{Own: sideOf(theirs, 2)}})
			r.hung = true
			c.send(r, theirs)
			r.expect("it yields", r.logged(yieldedText) == 1, c.yields)
			r.expect("rejected messages", r.n.Stats().BadPeer, c.rejected)
			r.from(3, wire.PeerMessage{Request: &raid.ReqFence{Envelope: raid.Envelope{Vol: 1, Disk: 1}}})
			r.expect("a third node may use its disk", len(r.out.Disk) > 0, !c.yields && r.n.Divergence() == nil)
			if c.yields {
				r.n.MeetHistory(r.now, forgotten(r))
				r.expect("its abandoned state halts it", r.n.Divergence() != nil, false)
			}
		})
	}
}

func TestAPeerThatIsAheadIsComparedWhenThisNodeCatchesUp(t *testing.T) {
	for name, catchUp := range map[string]func(*rig){
		"by its log":    func(r *rig) { r.must(&membership.SetAutoDefragment{}) },
		"by a snapshot": func(r *rig) { r.restore(&membership.SetAutoDefragment{}) },
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			theirs := r.n.State().Clone()
			theirs.Apply(theirs.Applied+1, r.encode(3, &membership.SetAutoDefragment{On: true}))
			r.from(3, wire.PeerMessage{History: &wire.History{Own: sideOf(theirs, 3)}})
			catchUp(r)
			if d := r.n.Divergence(); d == nil || len(d.Restored.Nodes) != 1 || len(d.Original.Nodes) != 1 {
				t.Errorf("the divergence is %+v, want one node on each side", d)
			}
		})
	}
}

func TestPeersAreToldOfAMarkHoweverItArrives(t *testing.T) {
	revoke := &membership.NodeRevoke{Node: 3, Term: 1, Yes: nodes{1, 2}}
	for name, arrive := range map[string]func(*rig){
		"in the log":    func(r *rig) { r.must(revoke) },
		"in a snapshot": func(r *rig) { r.restore(revoke) },
	} {
		r := following(t)
		arrive(r)
		r.expect(name, r.receivers(isHistory), nodes{2, 3})
		r.must(&membership.Barrier{})
		r.expect(name+", after another command", r.receivers(isHistory), nodes{2, 3})
	}
}

func isHistory(m *wire.PeerMessage) bool { return m.History != nil }

func TestALeaderStepsDownOnlyForAVoterThatIsAhead(t *testing.T) {
	for id, stays := range map[raid.NodeID]bool{3: false, 4: true} {
		ahead := newRig(t, withLearners(t, 1, 2, 3), asNode(id)).n.History()
		r := newRig(t, withLearners(t, 1, 2, 3))
		r.elect()
		ahead.Own.History = r.n.State().History()
		ahead.Own.History.Last.Index += 9
		r.n.Peer(r.now, id, &wire.PeerMessage{History: ahead})
		r.expect(fmt.Sprint("it leads after the history of node ", id), r.n.group.IsLeader(), stays)
	}
}

// The state of a halted node is evidence, and an operator chooses between the histories.
func TestANodeDoesNotYieldToAHaltedPeer(t *testing.T) {
	r := following(t)
	theirs := r.n.State().Clone()
	theirs.Apply(theirs.Applied+2, r.encode(2, &membership.SetAutoDefragment{}))
	r.must(&membership.Barrier{})
	h := &wire.History{Own: sideOf(theirs, 2)}
	h.Divergence = membership.NewDivergence(h.Own, r.n.History().Own)
	r.from(2, wire.PeerMessage{History: h})
	r.expect("it halts", r.n.Divergence() != nil, true)
	r.forget()
	r.from(3, wire.PeerMessage{History: &wire.History{Own: h.Own}})
	r.expect("peers that it asks for their state afterwards", r.receivers(asksForState), nodes{})
}

// Its state lacks the command that has stopped it, so it says nothing about any history.
func TestANodeThatMustStopNeitherOffersItsStateNorHalts(t *testing.T) {
	r := following(t)
	r.must(&membership.SetAutoDefragment{})
	r.replicate(bytes.Replace(r.encode(2, &membership.Barrier{}), []byte("barrier"), []byte("unknown"), 1))
	r.settle()
	r.forget()
	other := forgotten(r)
	other.WantsState = true
	r.from(2, wire.PeerMessage{History: other})
	r.expect("messages", len(r.out.Peers), 0)
	r.expect("it halts", r.n.Divergence() != nil, false)
}

func TestANodeAsksForAPeersStateWhenTheVerdictTurns(t *testing.T) {
	r := following(t)
	theirs := r.n.State().Clone()
	theirs.Apply(theirs.Applied+2, r.encode(2, &membership.SetAutoDefragment{}))
	r.must(&membership.Barrier{})
	r.n.histories.estranged[2] = false // the peer was to yield, but has made a decision since
	for range 2 {
		r.from(2, wire.PeerMessage{History: &wire.History{Own: sideOf(theirs, 2)}})
	}
	r.expect("peers that it asks", r.receivers(asksForState), nodes{2})
}

func asksForState(m *wire.PeerMessage) bool { return m.History != nil && m.History.WantsState }

// The next owner may be on this node too.
func TestAPrepareOfALocalOwnerGetsAReceipt(t *testing.T) {
	r := servedBy(t, 1)
	r.deaf = raid.DiskSet{1} // an acknowledged Prepare is reused
	r.write()
	receipts := 0
	for _, q := range r.out.Disk {
		if p, ok := q.(*raid.ReqPrepare); ok {
			id := raid.RecordID{Epoch: p.Rec.Epoch, Seq: p.Rec.Seq, BID: p.Rec.BID}
			if _, ok := r.n.peers.receipts.at(1, id); ok {
				receipts++
			}
		}
	}
	r.expect("receipts", receipts, 1)
}
