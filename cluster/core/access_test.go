package core

import (
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// withHost adds host h, and attaches it to volume 1.
func (r *rig) withHost() *rig {
	r.t.Helper()
	r.must(&membership.HostAdd{Name: "h", MACs: []aoe.MAC{{2, 1}}})
	r.must(&membership.VolumeAttach{Vol: 1, Hosts: []string{"h"}, Seen: r.n.State().Applied})
	r.forget()
	return r
}

// answerLast replies to the request that the node has forwarded last.
func (r *rig) answerLast(from raid.NodeID, reply wire.AdminReply) {
	for _, p := range r.out.Peers {
		if isRequest(p.Msg) {
			reply.ID = p.Msg.Admin.ID
		}
	}
	r.from(from, wire.PeerMessage{AdminReply: &reply})
}

func TestADetachSucceedsOnlyIfNoWriteCanFollow(t *testing.T) {
	served := func(r *rig) { r.serveAt(1, 3) }
	released := func(r *rig) { served(r); r.release(1) }
	takenOver := func(r *rig) { released(r); r.must(r.takeover(1, 2)) }
	ownerDead := func(r *rig) { served(r); r.endTerms(3) }
	for name, c := range map[string]struct {
		strict  bool
		prepare func(*rig)
		want    string
		asks    nodes
	}{
		"another node serves":           {false, served, waits, nodes{3}},
		"the owner is dead":             {false, ownerDead, succeeds, nil},
		"a takeover is in progress":     {false, takenOver, succeeds, nil},
		"strict, never served":          {true, func(*rig) {}, succeeds, nil},
		"strict, released":              {true, released, succeeds, nil},
		"strict, the owner is dead":     {true, ownerDead, waits, nil},
		"strict, during a takeover":     {true, takenOver, waits, nodes{2}},
		"strict, a takeover has failed": {true, func(r *rig) { takenOver(r); r.release(1) }, waits, nil},
		"strict, this node has yet to fence the disks": {true, func(r *rig) {
			ownerDead(r)
			r.deaf = raid.DiskSet{1, 2, 3}
			r.must(r.takeover(1, 1))
		}, waits, nil},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.must(&membership.SetStrict{Vol: r.create(), On: c.strict})
			c.prepare(r)
			call := r.withHost().propose(detach(1, "h"))
			r.pass(100 * ms)
			r.expectReply(call, c.want)
			r.expect("the nodes that were asked", r.receivers(isRequest), c.asks)
		})
	}
}

func TestADetachThatWaitsForTheOwner(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*rig)
		want string
	}{
		"the owner confirms": {func(r *rig) { r.answerLast(3, wire.AdminReply{}) }, succeeds},
		"the owner fails":    {func(r *rig) { r.answerLast(3, wire.AdminReply{Err: "no"}) }, "the change is recorded"},
		"the question is lost": {func(r *rig) {
			r.pass(adminRetryNs)
			r.expect("the nodes that were asked", r.receivers(isRequest), nodes{3, 3})
		}, waits},
		"the volume is deleted": {func(r *rig) {
			r.release(1)
			r.must(&membership.Delete{Vol: 1, Epoch: 1, Ver: r.volume(1).Data.Ver})
			r.pass(ms)
		}, succeeds},
	} {
		t.Run(name, func(t *testing.T) {
			r := servedBy(t, 3).withHost()
			call := r.propose(detach(1, "h"))
			r.pass(ms)
			c.then(r)
			r.expectReply(call, c.want)
		})
	}
}

func TestADetachWaitsASecondForMetadataBackups(t *testing.T) {
	r := following(t)
	r.create()
	r.withHost().n.Copied(r.now, []uint64{1})
	call := r.propose(detach(1, "h"))
	r.pass(backupWaitNs - 100*ms)
	r.expectReply(call, waits)
	r.pass(200 * ms)
	r.expectReply(call, succeeds)
}

func TestAnotherNodeAsksForAFence(t *testing.T) {
	ask := func(r *rig) {
		r.n.Copied(r.now, []uint64{1}) // the asking node has waited for the backups
		q := &wire.AdminRequest{ID: 7, Kind: kindFence, Vol: 1, Index: r.n.group.Applied() + 1}
		r.from(2, wire.PeerMessage{Admin: q})
		r.pass(100 * ms)
		r.expect("replies before the change has applied", r.receivers(isReply), nodes{})
		r.must(&membership.Barrier{})
		r.pass(ms)
	}
	t.Run("the owner confirms it", func(t *testing.T) {
		r := servedBy(t, 1)
		ask(r)
		r.expect("replies", r.receivers(isReply), nodes{2})
	})
	t.Run("a previous owner neither confirms nor forwards it", func(t *testing.T) {
		r := servedBy(t, 3)
		ask(r)
		r.expect("replies", r.receivers(isReply), nodes{})
		r.expect("requests", r.receivers(isRequest), nodes{})
	})
}

func TestARefusedDetachIsNotReportedAsRecorded(t *testing.T) {
	r := servedBy(t, 3).withHost()
	r.expectReply(r.propose(detach(1, "stranger")), "stranger")
}

func TestAChangeWaitsForTheStateThatTheOperatorHasSeen(t *testing.T) {
	r := servedBy(t, 3).withHost()
	r.propose(&membership.VolumeDetach{Vol: 1, Hosts: []string{"h"}, Seen: r.n.State().Applied + 1})
	r.expect("attached while the node lags", r.volume(1).Access.Hosts.Names(), "[h]")
	r.must(&membership.Barrier{})
	r.pass(ms)
	r.expect("attached afterwards", r.volume(1).Access.Hosts.Names(), "[]")
}

func TestAVoidDuplicateDoesNotFailADetach(t *testing.T) {
	r := servedBy(t, 3).withHost()
	r.stalled = true
	call := r.propose(&membership.VolumeDetach{Vol: 1, Hosts: []string{"h"}, Seen: r.n.State().Applied})
	proposal := r.pending[0]
	r.pass(adminRetryNs)
	r.replicate(proposal)
	r.settle()
	r.must(&membership.VolumeAttach{Vol: 1, Hosts: []string{"h"}, Seen: r.n.State().Applied})
	r.resume()
	r.expectReply(call, waits)
}

func TestTheFirstAttachProtectsHostsThatHaveTheVolumeOpen(t *testing.T) {
	open := wire.ClientUse{Vol: 2, Epoch: 1, Turn: 1, Driver: true}
	for name, c := range map[string]struct {
		use            wire.ClientUse
		force, tooLate bool
		want           string
	}{
		"it is open":             {use: open, want: "is open on hosts"},
		"the operator forces it": {use: open, force: true, want: succeeds},
		"it was closed":          {use: wire.ClientUse{Vol: 2, Epoch: 1, Turn: 2}, want: succeeds},
		"a deleted volume is open": {use: wire.ClientUse{Vol: 1, Epoch: 1, Turn: 1, Driver: true},
			want: succeeds},
		"the proposal is already on its way": {use: open, tooLate: true, want: succeeds},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.must(&membership.SkipVolumeID{ID: 1})
			vol := r.create(func(c *membership.Create) { c.Slot = 1 })
			r.must(&membership.HostAdd{Name: "h", MACs: []aoe.MAC{{2, 1}}})
			r.says[3], r.stalled = openedBy(c.use), true
			if !c.tooLate {
				r.heartbeats()
			}
			call := r.propose(&membership.VolumeAttach{Vol: vol, Hosts: []string{"h"}, Force: c.force})
			r.pass(closeWaitNs + 100*ms)
			r.resume()
			r.pass(ms)
			r.expectReply(call, c.want)
		})
	}
}
