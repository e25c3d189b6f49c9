package core

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

// twoRooms returns node 1, which shares room a with node 2. Nodes 3 and 4 are in room b, and node 5
// is in neither. Volume 1 has a shard on each of the first four, and needs two.
func twoRooms(t *testing.T) *rig {
	c := withLearners(t, 1, 2, 3, 4, 5)
	for id := range raid.NodeID(4) {
		c.Must(1, &membership.DiskAdd{Node: id + 1, UUID: membership.UUID{byte(id + 1)}, CapacityMiB: 100})
	}
	c.SetRacks("aabbw")
	r := newRig(t, c)
	r.create(func(c *membership.Create) { c.Layout.M = 2 })
	r.pass(50 * ms)
	return r
}

func apart(hb *wire.Heartbeat) { hb.Apart = true }

// cutRooms silences the other room for both nodes of this one.
func cutRooms(r *rig) {
	r.silence(3, 4)
	r.says[2] = apart
	r.pass(100 * ms)
}

// ownerProposes passes on an owner's commands, and reports whether any command was proposed.
func (r *rig) ownerProposes(commands ...raid.VolumeCommand) bool {
	r.forget()
	for i := range commands {
		commands[i].Vol, commands[i].Ver = 1, r.volume(1).Data.Ver
	}
	r.n.peers.proposeFor(r.n.State(), r.n.vols.of(1), commands)
	return len(r.proposed) > 0
}

func dropping(d raid.DiskID) raid.VolumeCommand {
	return raid.VolumeCommand{Kind: raid.CmdStale, Disk: d}
}

func TestWhichCommandsWaitForTheWinnerOfACut(t *testing.T) {
	for name, c := range map[string]struct {
		command raid.VolumeCommand
		waits   bool
	}{
		"dropping a disk of the other room": {raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3}, true},
		"dropping a disk of this room":      {raid.VolumeCommand{Kind: raid.CmdStale, Disk: 2}, false},
		"starting without the other room":   {raid.VolumeCommand{Kind: raid.CmdActivate, F: raid.DiskSet{1, 2}}, true},
		"starting with the other room": {raid.VolumeCommand{Kind: raid.CmdActivate, F: raid.DiskSet{1, 3, 4}},
			false},
		"ending a resync": {raid.VolumeCommand{Kind: raid.CmdInSync, Disk: 3}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoRooms(t)
			cutRooms(r)
			r.expect("it waits", !r.ownerProposes(c.command), c.waits)
		})
	}
}

func TestWhenARoomMayDropTheOther(t *testing.T) {
	wins := func(room string) func(*rig) {
		return func(r *rig) { cutRooms(r); r.must(&membership.SetWinner{Rack: room}) }
	}
	winsWithoutADisk := func(r *rig) {
		r.close(1)
		r.pass(plan.WinnerPatienceNs)
		wins("a")(r)
		r.pass(plan.SuspectNs) // so the other room cannot serve either
		r.say(2, func(hb *wire.Heartbeat) { hb.Reach = nil })
	}
	for name, c := range map[string]struct {
		prepare func(*rig)
		drops   bool
	}{
		"only one of its nodes is silent": {func(r *rig) { r.silence(3); r.pass(100 * ms) }, true},
		"its heartbeats are rare": {func(r *rig) {
			r.say(4, func(hb *wire.Heartbeat) { hb.Settings = &wire.Settings{Heartbeat: second} })
			cutRooms(r)
		}, true},
		"its connections have just broken": {func(r *rig) { r.disconnect(3, false); r.disconnect(4, false) }, false},
		"its processes have ended":         {func(r *rig) { r.disconnect(3, true); r.disconnect(4, true) }, true},
		"its terms have ended":             {func(r *rig) { cutRooms(r); r.endTerms(3, 4) }, true},
		"it could not continue alone": {func(r *rig) {
			cutRooms(r)
			r.edit(1, func(v *membership.Volume) { v.Data.Member(4).InSync = false })
		}, true},
		"the cut lasts":                       {func(r *rig) { cutRooms(r); r.pass(cutSpreadNs) }, false},
		"a neighbour has yet to notice":       {func(r *rig) { r.silence(3, 4); r.pass(100 * ms) }, false},
		"a neighbour still hears the other":   {func(r *rig) { r.silence(3, 4); r.pass(100*ms + cutSpreadNs) }, true},
		"this room has won":                   {wins("a"), true},
		"the other room has won":              {wins("b"), false},
		"this room has won, but lacks a disk": {winsWithoutADisk, false},
		"that disk has returned": {func(r *rig) {
			winsWithoutADisk(r)
			r.ownerProposes(dropping(3))
			r.open(1)
			r.pass(50 * ms)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoRooms(t)
			c.prepare(r)
			r.expect("the disk is dropped", r.ownerProposes(dropping(3)), c.drops)
		})
	}
}

func TestAWithheldCommandIsProposedOnlyWhileItIsCurrent(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(*rig)
		proposed  bool
	}{
		"the winner cannot serve": {func(*rig) {}, true},
		"the owner repeats it":    {func(r *rig) { r.ownerProposes(dropping(3)) }, true},
		"the volume has changed":  {func(r *rig) { r.edit(1, func(v *membership.Volume) { v.Data.Ver++ }) }, false},
		"the cut has ended": {func(r *rig) {
			r.silent[4] = false
			r.says[4] = func(hb *wire.Heartbeat) { hb.Reach = nil }
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoRooms(t)
			cutRooms(r)
			r.must(&membership.SetWinner{Rack: "b"})
			r.ownerProposes(dropping(3)) // the other room can still serve, by its last heartbeats
			r.pass(plan.WinnerPatienceNs - 100*ms)
			c.meanwhile(r)
			r.pass(100 * ms)
			r.expect("it is proposed", r.ownerProposes(), c.proposed)
		})
	}
}

func TestMessagesReachASilentRoomThroughTheWitness(t *testing.T) {
	request, beat := wire.PeerMessage{Admin: &wire.AdminRequest{}}, wire.PeerMessage{Heartbeat: &wire.Heartbeat{}}
	for name, c := range map[string]struct {
		prepare func(*rig)
		to      raid.NodeID
		message wire.PeerMessage
		want    string
	}{
		"without a cut":            {func(*rig) {}, 3, request, "[to 3]"},
		"during a cut":             {cutRooms, 3, request, "[via 5]"},
		"heartbeats try both ways": {cutRooms, 3, beat, "[to 3 via 5]"},
		"to a silent neighbour":    {func(r *rig) { r.silence(2); r.pass(100 * ms) }, 2, request, "[to 2]"},
		"the witness is silent too": {func(r *rig) {
			r.silence(5)
			cutRooms(r)
			r.pass(plan.SuspectNs)
		}, 3, request, "[to 3]"},
		"the witness has no way": {func(r *rig) {
			r.says[5] = func(hb *wire.Heartbeat) { hb.Peers = nil }
			cutRooms(r)
		}, 3, request, "[to 3]"},
	} {
		t.Run(name, func(t *testing.T) {
			r := twoRooms(t)
			c.prepare(r)
			r.expect("routes", r.routes(c.to, c.message), c.want)
		})
	}
}

func TestAHeartbeatThatTakesBothWaysIsAnsweredOnce(t *testing.T) {
	r := twoRooms(t)
	r.forget()
	hb := *r.n.book.last(3).hb
	r.from(5, wire.PeerMessage{Heartbeat: new(hb), Relay: &wire.Relay{From: 3, To: 1}})
	acks := func(m *wire.PeerMessage) bool { return m.HeartbeatAck != nil }
	r.expect("answers to the copy", r.receivers(acks), nodes{})
	hb.Term, hb.ID = 2, 1
	r.from(3, wire.PeerMessage{Heartbeat: &hb})
	r.expect("answers to the first heartbeat of the next term", r.receivers(acks), nodes{3})
}
