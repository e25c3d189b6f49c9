package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/lease"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/owner"
	"clade/store/raftlog"
)

func TestANodeDoesNotStartFromDamagedRecords(t *testing.T) {
	r := following(t)
	opt := r.n.opt
	opt.Divergence = []byte("{")
	if _, err := New(r.now, opt); err == nil {
		t.Error("the node has started without knowing whether it had halted")
	}
	snapshot, log := raftSnapshot(r.n.State()), raftlog.NewMemory()
	snapshot.Data = []byte("{")
	if err := log.Write(raftlog.Batch{Snapshot: snapshot}); err != nil {
		t.Fatal(err)
	}
	if _, err := New(r.now, Options{ID: 1, Storage: log}); err == nil {
		t.Error("the node has started from a damaged Raft snapshot")
	}
}

// Otherwise two processes could hold one term.
func TestAProcessTakesOnlyTheTermThatItHasAskedFor(t *testing.T) {
	r := startRig(t, threeNodes(t))
	r.leader, r.stalled = 2, true
	r.n.PeerUp(r.now, 2)
	r.heartbeats()
	r.commit(1, &membership.NodeBoot{Node: 1, Term: 1, Proof: true, Info: r.n.opt.Info})
	r.expect("the term in the state", r.n.State().Node(1).Term, 2)
	r.expect("the term of the process", r.n.lease.Term(), 0)
}

func TestAProcessOwnsOnlyWhatWasGivenToItsOwnTerm(t *testing.T) {
	c := threeNodes(t)
	c.Must(1, statetest.Create(1, 2, 1, 8))
	c.Must(1, &membership.Takeover{Vol: 1, Next: 1, Node: 1, Term: 1})
	r := newRig(t, c)
	r.must(&membership.NodeBoot{Node: 3, Term: 1, Proof: true, Info: statetest.Info(3, membership.MaxFeatureLevel)})
	r.serveAt(r.create(), 3) // whose term has the same number
	r.expect("owners", len(r.n.Owners(r.now)), 0)
}

func TestAnOwnerEnds(t *testing.T) {
	died := &membership.NodeDead{Node: 1, Term: 2}
	for name, event := range map[string]func(*rig){
		"when it has released the volume":          func(r *rig) { r.release(1) },
		"when its term has ended":                  func(r *rig) { r.commit(2, died) },
		"when a snapshot says that its term ended": func(r *rig) { r.restore(died) },
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 1)
			r.stalled = true
			event(r)
			r.expect("owners", len(r.n.Owners(r.now)), 0)
		})
	}
}

func TestAVolumeIsServedOnlyWhileItIsActiveAndTheLeaseIsValid(t *testing.T) {
	r := servedBy(t, 1)
	r.deaf = raid.DiskSet{1, 2, 3}
	r.must(r.takeover(r.create(), 1))
	serving := func() []bool { o := r.n.Owners(r.now); return []bool{o[0].Serving, o[1].Serving} }
	r.expect("serving", serving(), "[true false]")
	r.expect("frames may leave", r.out.UntilNs > r.now, true)
	r.loseLease()
	r.settle()
	r.expect("serving without a lease", serving(), "[false false]")
	r.expect("the deadline of frames", r.out.UntilNs, 0)
	r.expect("events", r.logged("the lease is not valid"), 1)
}

func TestANodeWhoseTermAVoterHasRevokedBeginsAnother(t *testing.T) {
	r := following(t)
	nack := lease.HeartbeatAck{From: 2, Node: 1, Term: 2, Nack: true}
	r.from(3, wire.PeerMessage{HeartbeatAck: &nack})
	r.expect("the lease is valid after hearsay", r.n.leaseValidAt(r.now), true)
	r.from(2, wire.PeerMessage{HeartbeatAck: &nack})
	r.pass(second)
	r.expect("the term", r.n.lease.Term() > 2, true)
}

func TestAVoterAgreesToARevocationOnceItsPromiseHasRunOut(t *testing.T) {
	r := following(t)
	answers := func() (yes []bool) {
		r.forget()
		r.from(2, wire.PeerMessage{Revoke: &lease.RevokeRequest{Node: 3, Term: 1}})
		for _, p := range r.out.Peers {
			if reply := p.Msg.RevokeReply; reply != nil {
				yes = append(yes, reply.Yes)
			}
		}
		return yes
	}
	r.expect("answers during the promise", answers(), "[false]")
	r.silence(3)
	r.pass(second)
	r.expect("answers afterwards", answers(), "[true]")
}

func TestARefusedNodeIsToldWhatToDo(t *testing.T) {
	p := whyRefused(false, fmt.Errorf("too old: %w", membership.ErrFeature))
	if !strings.Contains(p.Do, "install the release") {
		t.Errorf("the advice for an old binary is %q", p.Do)
	}
}

func TestANodeRecordsItsSetupUntilTheClusterKnowsIt(t *testing.T) {
	for name, change := range map[string]func(*Node){
		"node_machine":   func(n *Node) { n.opt.Info.Machine = membership.Machine{Name: "m", Named: true} },
		"node_duties":    func(n *Node) { n.Machine().Duties = membership.DutyAlerts },
		"node_listeners": func(n *Node) { n.opt.NVMe.Listeners = "10.0.0.1:4420" },
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.pass(300 * ms)
			r.stalled = true
			change(r.n)
			r.pass(350 * ms)
			r.resume()
			r.pass(300 * ms)
			var got []string
			for _, c := range r.proposed {
				got = append(got, c.CommandType())
			}
			r.expect("proposals", got, []string{name, name})
		})
	}
}

func TestANodeAnnouncesItsStopOnce(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		want    int
	}{
		"a running node": {func(*rig) {}, 1},
		"without a term": {func(r *rig) { r.stalled = true; r.endTerms(1) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			c.prepare(r)
			for range 2 {
				r.n.AnnounceStop(r.now)
				r.settle()
			}
			r.expect("announcements", len(proposals[*membership.NodeStop](r)), c.want)
		})
	}
}

func TestWhichVolumesDelayAStop(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		want    string
	}{
		"an open volume": {func(*rig) {}, "map[3:true]"},
		"all ancestors of a clone": {func(r *rig) {
			r.edit(2, cloneOf(1))
			r.edit(3, cloneOf(2))
		}, "map[1:true 2:true 3:true]"},
		"no volume that is off":                        {func(r *rig) { r.switchOff(3) }, "map[]"},
		"no volume that is lost":                       {func(r *rig) { r.edit(3, loseData) }, "map[]"},
		"no idle AoE volume while reports are unknown": {func(r *rig) { r.say(2, missedChange) }, "map[3:true]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			for _, slot := range []membership.Slot{3, 2, 1} {
				r.create(func(c *membership.Create) { c.Slot = slot })
			}
			r.say(3, openedBy(wire.ClientUse{Vol: 3, Epoch: 1, Turn: 1, Driver: true}))
			c.prepare(r)
			r.expect("in use", r.n.StopView(r.now).InUse, c.want)
		})
	}
}

func TestOnlyNewNotesOfOtherNodesAreLogged(t *testing.T) {
	r := following(t)
	r.commit(2, &membership.Note{Text: "by another"})
	r.propose(&membership.Note{Text: "by this node"})
	r.expect("notes", r.logged("by "), 1)
	var err error
	if r.n, err = New(r.now, r.n.opt); err != nil {
		t.Fatal(err)
	}
	r.heartbeats()
	r.must(&membership.Barrier{})
	r.expect("notes after a restart", r.logged("by "), 1)
}

func TestWhichCommandsRequestMetadataBackups(t *testing.T) {
	disk := func(gen uint64) membership.Body { return &membership.DiskAttach{Disk: 3, Node: 3, Gen: gen} }
	for name, c := range map[string]struct {
		command membership.Body
		want    bool
	}{
		"a protection":     {&membership.SetProtected{Vol: 1, On: true}, true},
		"an attached disk": {disk(1), true},
		"a refused attach": {disk(9), false},
		"a barrier":        {&membership.Barrier{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 2)
			r.n.State().Disk(3).State = membership.DiskDetached
			r.commit(2, c.command)
			r.expect("backups are requested", r.out.Copy, c.want)
		})
	}
}

func TestPeersHearImmediatelyOfAnAwaitedBackup(t *testing.T) {
	r := following(t)
	told := func(index uint64) bool {
		r.forget()
		r.n.Copied(r.now, []uint64{index})
		r.settle()
		return len(r.receivers(isHeartbeat)) > 0
	}
	r.expect("a backup that nobody awaits", told(1), false)
	r.create()
	r.expect("an outdated backup", told(2), false)
	r.expect("the awaited backup", told(r.n.group.Applied()), true)
	r.expect("racks, of which none is named", len(r.n.front.Copies.Racks), 0)
	r.expect("the same again", told(r.n.group.Applied()), false)
}

func TestWhichMetadataBackupsCount(t *testing.T) {
	c := statetest.New(t, membership.MaxFeatureLevel, 4, 1)
	c.SetRacks("aabc")
	r := newRig(t, c)
	for id, copied := range map[raid.NodeID][]uint64{2: {7}, 3: {0}, 4: {}} {
		r.say(id, func(hb *wire.Heartbeat) { hb.Copied = copied })
	}
	all := &r.n.front.Copies
	r.pass(ms)
	r.expect("disks and racks, if this process writes none", []int{all.Disks, len(all.Racks)}, "[0 0]")
	r.n.Copied(r.now, []uint64{5})
	r.pass(50 * ms)
	r.expect("backups", all.UpTo, "[7 5]")
	r.expect("disks, with that of a node that has just started", all.Disks, 3)
	r.expect("racks", all.Racks, "map[1:7]")
	r.silence(2)
	r.leader = 3
	r.pass(report.NodeDownNs)
	r.expect("backups when node 2 is down", all.UpTo, "[5]")
}

// Frames that are still queued could otherwise follow the effect of a fence.
func TestQueuedFramesAreFlushedBeforeAccessCanChange(t *testing.T) {
	for name, c := range map[string]struct {
		event func(*rig)
		want  bool
	}{
		"heartbeats":             {(*rig).heartbeats, false},
		"a raised floor":         {func(r *rig) { r.commit(2, &membership.RaiseFloors{}) }, false},
		"a command applies":      {func(r *rig) { r.must(&membership.Barrier{}) }, true},
		"a proposal":             {func(r *rig) { r.stalled = true; r.propose(&membership.Barrier{}) }, true},
		"a reply to an operator": {func(r *rig) { r.ask(wire.AdminRequest{}) }, true},
		"a reply to a peer":      {func(r *rig) { r.from(2, wire.PeerMessage{Admin: &wire.AdminRequest{}}) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			c.event(r)
			r.expect("they are flushed", r.out.Flush, c.want)
		})
	}
}

func TestBlocksAreNotReusedWhileOldFramesAreUnsent(t *testing.T) {
	var s sentFrames
	s.endTurn(3)
	s.unsent = 3
	expectSame(t, "with frames from before the last reuse", s.mayReuse(), false)
	s.endTurn(2)
	s.unsent = 2
	expectSame(t, "with newer frames only", s.mayReuse(), true)
	s.endTurn(0)
	expectSame(t, "when these have become old", s.mayReuse(), false)
}

func TestTheDriverLearnsOfChangedAddresses(t *testing.T) {
	r := following(t)
	for _, step := range []struct {
		command func() membership.Body
		changes bool
	}{
		{func() membership.Body { return &membership.SetAutoDefragment{} }, false},
		{func() membership.Body { return &membership.ShelfSeek{Number: furtherShelf} }, true},
		{func() membership.Body { return &membership.ShelfClaim{Search: r.n.State().Applied} }, true},
	} {
		r.forget()
		c := step.command()
		r.must(c)
		r.expect("after "+c.CommandType(), r.out.Addresses != nil, step.changes)
	}
}

func TestAnOwnerKnowsHowFarItsDisksAre(t *testing.T) {
	c := statetest.New(t, membership.MaxFeatureLevel, 4, 1)
	c.SetMachines("mmno")
	c.SetRacks("aaab")
	var got []owner.Distance
	for d := range raid.DiskID(5) {
		got = append(got, distance(c.State, 1, d+1))
	}
	if want := []owner.Distance{owner.SameNode, owner.SameMachine, owner.SameRack, owner.Remote,
		owner.Remote}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// That node may soon own the slot's new volume, which the host's writes would corrupt.
func TestANewTermHearsImmediatelyOfAStaleMount(t *testing.T) {
	r := following(t)
	r.must(&membership.SkipVolumeID{ID: 1})
	r.create(func(c *membership.Create) { c.Slot = 1 })
	told := func(restarts bool) bool {
		r.pass(100 * ms)
		if restarts {
			r.restartPeer(3)
		}
		r.forget()
		r.heartbeats()
		return len(r.receivers(isHeartbeat)) > 0
	}
	r.expect("a new term without a stale mount", told(true), false)
	r.say(2, openedBy(wire.ClientUse{Vol: 1, Epoch: 1, Turn: 1, Driver: true}))
	r.expect("the same term", told(false), false)
	r.expect("a new term", told(true), true)
}

func TestANodeWhoseClockHasStoppedAsksTheVotersAgain(t *testing.T) {
	r := following(t)
	r.silence(3)
	r.pass(50 * ms)
	ack := lease.HeartbeatAck{From: 3, Node: 1, Term: 2, ID: r.lastHeartbeat(3).ID, PromiseNs: lease.DefaultPromiseNs,
		ClockNs: r.now + 60*second}
	r.forget()
	r.from(3, wire.PeerMessage{HeartbeatAck: &ack})
	r.expect("heartbeats", r.receivers(isHeartbeat), nodes{2, 3})
}

// After a crash, the next process could not prove the end of a term that is not in its state file.
func TestAProcessOwnsNothingUntilItsTermIsDurable(t *testing.T) {
	c := threeNodes(t)
	c.Must(1, statetest.Create(1, 2, 1, 8))
	r := startRig(t, c)
	r.leader, r.stalled = 2, true
	r.n.PeerUp(r.now, 2)
	r.heartbeats()
	r.replicate(r.pending[0])
	r.take(r.n.Turn(r.now))
	r.deliver()
	r.replicate(r.encode(2, &membership.Takeover{Vol: 1, Next: 1, Node: 1, Term: 2}))
	fx := r.n.Turn(r.now)
	term := fx.Meta[0]
	fx.Meta = nil // the write of the term is slow
	r.take(fx)
	r.settle()
	r.expect("the owner in the state", r.volume(1).Data.Owner, 1)
	r.expect("owners before the write", len(r.n.Owners(r.now)), 0)
	r.n.MetaStored(r.now, term.ID)
	r.expect("owners afterwards", len(r.n.Owners(r.now)), 1)
}

func TestAStarvedNodeIsToldFromOneWithRareHeartbeats(t *testing.T) {
	for name, c := range map[string]struct {
		settings *wire.Settings
		starved  bool
	}{
		"it does not report its settings": {nil, true},
		"it does not report its interval": {&wire.Settings{}, true},
		"its interval is a second":        {&wire.Settings{Heartbeat: second}, false},
	} {
		r := following(t)
		for i := range int64(3) { // it sends one heartbeat a second
			r.say(3, func(hb *wire.Heartbeat) {
				hb.ID, hb.Settings, hb.Load = uint64(100+i), c.settings, &wire.Load{AtNs: i * second}
			})
		}
		r.expect(name, r.n.View(r.now).Heard[2].Starved > 0, c.starved)
	}
}

// Its state may be outdated, so it could grant a lease for a term that has ended.
func TestAStartingNodeAnswersNoHeartbeat(t *testing.T) {
	r := startRig(t, threeNodes(t))
	r.leader, r.stalled = 2, true
	r.n.PeerUp(r.now, 2)
	isAck := func(m *wire.PeerMessage) bool { return m.HeartbeatAck != nil && m.Relay == nil }
	r.heartbeats()
	r.expect("answers before its boot has applied", r.receivers(isAck), nodes{})
	r.resume()
	r.heartbeats()
	r.expect("answers afterwards", r.receivers(isAck), nodes{2})
}

// Until then, a recovery could bring back the machine that was replaced.
func TestAReplacementOfANodeRequestsMetadataBackups(t *testing.T) {
	r := following(t)
	r.endTerms(3)
	join := membership.NodeJoin{Name: r.n.State().Node(3).Name, Key: membership.UUID{9},
		Public: membership.PublicKey{9}, Node: statetest.Info(3, membership.MaxFeatureLevel)}
	c, err := r.n.PlanReplacement(r.now, join, membership.NodeClaim{Confirmed: 3})
	if err != nil {
		t.Fatal(err)
	}
	r.forget()
	r.must(c)
	r.expect("backups are requested", r.out.Copy, true)
}

// Another owner would otherwise keep refusing the host.
func TestPeersHearImmediatelyOfTheEndOfAStaleMount(t *testing.T) {
	r := following(t)
	r.must(&membership.SkipVolumeID{ID: 1})
	r.serveAt(r.create(func(c *membership.Create) { c.Slot = 1 }), 1)
	r.say(2, openedBy(wire.ClientUse{Vol: 1, Epoch: 1, Turn: 1, Driver: true}))
	s := r.n.State()
	header := aoe.Header{Dst: aoe.ServingMAC(s.Cluster, s.Shelf, 1, 0, 0), Src: alienMAC, Shelf: s.Shelf, Slot: 1}
	r.receive(0, aoe.AppendATARequest(nil, header, aoe.ATA{Sectors: 1, Command: aoe.ATAIdentify}))
	r.expect("heartbeats", r.receivers(isHeartbeat), nodes{2, 3})
}
