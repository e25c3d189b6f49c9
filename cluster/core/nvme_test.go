package core

import (
	"fmt"
	"net/netip"
	"testing"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func listening(o *Options) { o.NVMe.Listeners = "10.0.0.1:4420" }

func webLogin(key nvme.Key) *membership.HostAdd {
	return &membership.HostAdd{Name: "web", Replace: true, NVMe: membership.NVMeLogin{NQN: webNQN, Key: key.Reveal()}}
}

// withWeb adds the thin volume 1, and attaches host web to it.
func (r *rig) withWeb() *rig {
	r.t.Helper()
	r.create(thinly)
	r.must(webLogin(webKey))
	r.must(&membership.VolumeAttach{Vol: 1, Hosts: []string{"web"}, Seen: r.n.State().Applied})
	r.pass(50 * ms)
	r.forget()
	return r
}

// withSession returns heartbeats that report a session of host web.
func withSession(session nvme.Session) func(*wire.Heartbeat) {
	session.Host = "web"
	return func(hb *wire.Heartbeat) { hb.Sync.Sessions = wire.Sessions{1: {session}} }
}

func TestWhenOldKeysExpire(t *testing.T) {
	next := nvme.NewKey([32]byte{2})
	old := nvme.Session{OldKey: true, State: nvme.SessionLive}
	for name, c := range map[string]struct {
		event  func(*rig)
		expire bool
	}{
		"a path uses the new key": {func(r *rig) { r.say(3, withSession(nvme.Session{State: nvme.SessionLive})) },
			true},
		"a path uses an old key": {func(r *rig) { r.say(3, withSession(old)) }, false},
		"that path has ended": {func(r *rig) {
			r.say(3, withSession(nvme.Session{OldKey: true, State: nvme.SessionEnded}))
		}, true},
		"its node has long been down": {func(r *rig) {
			r.say(3, withSession(old))
			r.n.book.last(3).heard -= 2 * silentPeerNs
		}, true},
		"a report is unknown":        {func(r *rig) { r.say(3, missedChange) }, false},
		"the lease is not valid":     {(*rig).loseLease, false},
		"the key was replaced again": {func(r *rig) { r.must(webLogin(nvme.NewKey([32]byte{3}))) }, false},
		"the host was removed":       {func(r *rig) { r.n.State().Hosts = nil }, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, threeNodes(t), listening).withWeb()
			r.must(&membership.HostAdd{Name: "db", NVMe: membership.NVMeLogin{NQN: "nqn.db", Key: webKey.Reveal()}})
			r.must(webLogin(next))
			keys := &r.n.nvme.keys
			keys.follow(r.n.State().Hosts, map[string]nvme.Key{"web": next})
			c.event(r)
			for check := range 2 * quietKeyChecks {
				r.settle()
				r.expect(fmt.Sprint("expiries after ", check, " checks"), r.logged("old keys expire") == 1,
					c.expire && check >= quietKeyChecks)
				keys.dueNs = r.now
			}
		})
	}
}

// barrierPassed reports whether the target's barrier has ended.
func (r *rig) barrierPassed() bool {
	r.settle()
	return r.n.nvme.barrier.id == 0
}

func TestABarrierWaitsForACommandThatWasProposedAfterIt(t *testing.T) {
	r := newRig(t, threeNodes(t), listening).withWeb()
	r.stalled = true
	r.propose(&membership.SetAutoDefragment{})
	r.n.nvme.Barrier(7)
	r.settle()
	r.pass(nvmeRetryNs + 50*ms)
	r.expect("barriers proposed", len(proposals[*membership.Barrier](r)), 2)
	r.replicate(r.pending[0])
	r.expect("it has passed after an earlier proposal", r.barrierPassed(), false)
	r.serial = 1 << 60
	r.commit(1, &membership.Barrier{})
	r.expect("it has passed after a proposal of the previous process", r.barrierPassed(), false)
	r.resume()
	r.expect("it has passed", r.barrierPassed(), true)
}

func TestALoginWaitsUntilTheSessionsOfPeersAreKnown(t *testing.T) {
	for name, c := range map[string]struct {
		listeners membership.Listeners
		says      func(*wire.Heartbeat)
		waits     bool
	}{
		"they are known":           {"10.0.0.3:4420", nil, false},
		"a change was missed":      {"10.0.0.3:4420", missedChange, true},
		"the peer does not listen": {"", missedChange, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, threeNodes(t), listening)
			r.must(&membership.NodeListeners{Node: 3, Term: 1, NVMe: c.listeners})
			r.say(3, c.says)
			r.n.nvme.Barrier(7)
			r.expect("it waits", !r.barrierPassed(), c.waits)
			r.pass(wholeReportsEveryNs + report.NodeDownNs)
			r.expect("it has passed in the end", r.barrierPassed(), true)
			r.expect("barriers proposed", len(proposals[*membership.Barrier](r)), 1)
		})
	}
}

// Of two machines with one NQN, the one at the node that ranks first stays. This is node 3.
func TestHowTheSessionsOfPeersRank(t *testing.T) {
	for name, c := range map[string]struct {
		owner raid.NodeID
		event func(*rig)
		want  string // true: before this node
	}{
		"another node is the owner": {5, func(*rig) {}, "[5:true 1:true 2:true 4:false]"},
		"this node is the owner":    {3, func(*rig) {}, "[1:false 2:false 4:false 5:false]"},
		"the owner is down": {5, func(r *rig) {
			r.silence(5)
			r.pass(report.NodeDownNs)
		}, "[1:true 2:true 4:false 5:false]"},
		"a report is outdated": {5, func(r *rig) { r.say(1, missedChange) }, "[5:true 2:true 4:false 1:false]"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := withLearners(t, 1, 2, 3)
			cluster.Must(1, &membership.DiskAdd{Node: 1, UUID: membership.UUID{1}, CapacityMiB: 100})
			r := newRig(t, cluster, asNode(3))
			r.must(r.takeover(r.create(func(c *membership.Create) { c.Layout.K, c.Layout.M = 1, 0 }), c.owner))
			for _, id := range r.peers() {
				r.say(id, withSession(nvme.Session{From: fmt.Sprint(id)}))
			}
			c.event(r)
			var got []string
			for sessions, before := range r.n.nvme.PeerSessions(1) {
				got = append(got, fmt.Sprint(sessions[0].From, ":", before))
			}
			r.expect("the order", got, c.want)
		})
	}
}

func TestOnlyLiveSessionsArePaths(t *testing.T) {
	sessions := []nvme.Session{{Host: "b", State: nvme.SessionLive}, {Host: "a", State: nvme.SessionRefused}}
	expectSame(t, "hosts", liveHosts(sessions), "[b]")
}

func TestHostsAreLoggedWhenTheyComeAndGo(t *testing.T) {
	var e hostEvents
	out := &outlet{}
	for _, step := range []struct {
		afterNs int64
		hosts   []string
		events  int
	}{{0, []string{"a"}, 1}, {second, []string{"a", "b"}, 1}, {connectionEventsNs, []string{"a", "b"}, 2}} {
		out.now += step.afterNs
		e.changed = true
		e.connections(wire.Controllers{1: step.hosts}, out)
		expectSame(t, fmt.Sprint("events after ", out.now/second, " s"), len(out.Events), step.events)
	}
	r := newRig(t, threeNodes(t), listening)
	e.refusals(r.n.nvme.target, out)
	r.expect("events without a refused login", len(out.Events), 2)
}

func TestANodeOffersNVMeWhileAListenerIsOpen(t *testing.T) {
	r := newRig(t, threeNodes(t), func(o *Options) { o.NVMe.Later = true })
	first, next := netip.MustParseAddrPort("10.0.0.1:4420"), netip.MustParseAddrPort("10.0.1.1:4420")
	r.n.SetNVMeListeners([]NVMeListener{{Address: first}, {}, {Address: next, Open: true}})
	r.pass(nvmeRetryNs)
	r.expect("listeners", r.n.State().Node(1).NVMe, "10.0.0.1:4420,10.0.1.1:4420")
	r.n.SetNVMeListeners([]NVMeListener{{Address: first}})
	r.pass(nvmeRetryNs)
	r.expect("listeners when all are closed", r.n.State().Node(1).NVMe, "")
}

func TestWhenAPathIsAccessible(t *testing.T) {
	takeOver := func(r *rig) { r.must(r.takeover(1, 1)) }
	link := func(r *rig) { r.n.State().Replication.Links = []membership.Link{{Vol: 1}} }
	for name, c := range map[string]struct {
		event func(*rig)
		want  bool
	}{
		"this node takes the volume over": {takeOver, true},
		"another node does, in a term of the same number": {func(r *rig) {
			r.n.State().Node(3).Term = 2
			r.must(r.takeover(1, 3))
		}, false},
		"this node's term has ended":  {func(r *rig) { takeOver(r); r.endTerms(1) }, false},
		"the volume may be a replica": {func(r *rig) { link(r); takeOver(r) }, false},
		"the path was accessible before it had a link": {func(r *rig) {
			takeOver(r)
			link(r)
			r.must(&membership.SetProtected{Vol: 1, On: true})
		}, true},
		"the host is detached": {func(r *rig) {
			takeOver(r)
			r.must(&membership.VolumeDetach{Vol: 1, Everybody: true, Seen: r.n.State().Applied})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, threeNodes(t), listening).withWeb()
			r.deaf = raid.DiskSet{1, 2, 3} // so the block map's role stays unknown
			c.event(r)
			r.expect("accessible", r.n.vols.of(1).nvme.owner, c.want)
		})
	}
}

func TestWhomTheTargetAdmits(t *testing.T) {
	from := netip.MustParsePrefix("10.0.0.0/8")
	r := newRig(t, threeNodes(t), listening).withWeb().withHost()
	for name, c := range map[string]struct {
		host membership.Host
		want target.Attachment
	}{
		"a key and addresses": {membership.Host{NVMe: membership.NVMeLogin{Key: webKey.Reveal(), From: from}},
			target.Attachment{Key: webKey, From: from}},
		"only addresses": {membership.Host{NVMe: membership.NVMeLogin{From: from}}, target.Attachment{From: from}},
		"a damaged key":  {membership.Host{NVMe: membership.NVMeLogin{Key: "x", From: from}}, target.Attachment{}},
		"old keys": {membership.Host{OldKeys: []membership.OldKey{{Key: "x", Index: 99},
			{Key: webKey.Reveal(), Index: 99}}},
			target.Attachment{OldKeys: []nvme.Key{webKey}}},
	} {
		c.host.Name = "web"
		got := r.n.vols.of(1).nvme.describe(r.n.State(), membership.Hosts{{Name: "h"}, c.host}).Attachments
		if len(got) != 1 || !got[0].Key.Equal(c.want.Key) || got[0].From != c.want.From ||
			len(got[0].OldKeys) != len(c.want.OldKeys) {
			t.Errorf("%s: %+v", name, got)
		}
	}
	r.expect("attachments of unknown hosts", len(r.n.vols.of(1).nvme.describe(r.n.State(), nil).Attachments), 0)
}

func TestWhatAHostLearnsOfAVolumesUsage(t *testing.T) {
	const size = 8 << 20
	pool := reporting(wire.VolumeReport{Vol: 1, Pool: &wire.PoolReport{Bytes: 5, FreeBytes: 2}})
	unchanged := func(*membership.Volume) {}
	for name, c := range map[string]struct {
		change func(*membership.Volume)
		says   func(*wire.Heartbeat)
		want   nvme.Usage
	}{
		"a thin volume": {unchanged, pool, nvme.Usage{AllocatedBytes: 3}},
		"a thick volume": {func(v *membership.Volume) { v.Pool.Home = 1 }, pool,
			nvme.Usage{AllocatedBytes: size}},
		"no owner": {func(v *membership.Volume) { v.Data.Owner = 0 }, pool,
			nvme.Usage{AllocatedBytes: size}},
		"no report":                {unchanged, nil, nvme.Usage{AllocatedBytes: size}},
		"a map that is not loaded": {unchanged, reporting(wire.VolumeReport{Vol: 1}), nvme.Usage{AllocatedBytes: size}},
		"its age": {func(v *membership.Volume) { v.CreatedMs = wallMs - 2*hourMs }, pool,
			nvme.Usage{AllocatedBytes: 3, Hours: 2}},
		"lost rows": {func(v *membership.Volume) { v.Data.LostRows = 1 }, pool,
			nvme.Usage{AllocatedBytes: 3, DataLost: true}},
		"lost disks": {loseData, pool, nvme.Usage{AllocatedBytes: 3, DataLost: true}},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t)
			r.setWall()
			r.serveAt(r.create(thinly), 3)
			r.edit(1, c.change)
			r.say(3, c.says)
			r.expect("usage", r.n.nvme.Usage(1), c.want)
			r.expect("usage of a deleted volume", r.n.nvme.Usage(9), nvme.Usage{})
		})
	}
}

func TestAnNVMeHostDelaysAStopUntilItHasDisconnectedCleanly(t *testing.T) {
	web := wire.Controllers{1: {"web"}}
	for name, c := range map[string]struct {
		event func(*rig)
		inUse bool
	}{
		"it has disconnected": {func(r *rig) { r.say(3, func(hb *wire.Heartbeat) { hb.Sync.ShutDown = web }) }, false},
		"it has another path": {func(r *rig) {
			r.say(3, func(hb *wire.Heartbeat) { hb.Sync.ShutDown, hb.Sync.Controllers = web, web })
		}, true},
		"its node has restarted, and is down again": {func(r *rig) {
			r.restartPeer(3)
			r.say(3, missedChange)
			r.silence(3)
			r.pass(report.NodeDownNs)
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := following(t).withWeb()
			r.say(3, func(hb *wire.Heartbeat) { hb.Sync.Controllers = web })
			c.event(r)
			r.expect("in use", r.n.StopView(r.now).InUse[1], c.inUse)
		})
	}
}

// Such a command does not prove that the node knows of a detach that precedes the barrier.
func TestABarrierIgnoresACommandThatAppliesBeforeItsProposal(t *testing.T) {
	r := newRig(t, threeNodes(t), listening)
	r.stalled = true
	r.propose(&membership.SetAutoDefragment{})
	r.replicate(r.pending[0])
	r.take(r.n.Turn(r.now))
	r.n.nvme.Barrier(7)
	r.deliver()
	r.expect("it has passed", r.barrierPassed(), false)
}

func TestHostsThatDoNotReturnAreForgotten(t *testing.T) {
	var hosts recentHosts
	hosts.connected(second, 1, []string{"gone"})
	hosts.connected(second+hostReturnNs, 1, []string{"web"})
	expectSame(t, "hosts", len(hosts.uses), 1)
}
