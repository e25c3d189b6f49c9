package plan

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	. "clade/membership"
	"clade/membership/consensus"
	"clade/membership/statetest"
	"clade/raid"
)

// world is a state with a health in which everything is in order.
type world struct {
	*machine
	h   Health
	v   consensus.View
	now int64
	p   *Planner
}

// newWorld returns a cluster of n nodes with a disk each and some volumes (2+1), all owned by node 1.
func newWorld(t *testing.T, n, volumes int) *world {
	t.Helper()
	w := &world{machine: newCluster(t, n, 1), now: 1e12, p: New(Config{MaxVoters: 9})}
	for i := range volumes {
		w.Must(1, statetest.Create(Slot(i), 2, 1, 64))
		w.own(raid.VolumeID(i+1), 1)
	}
	w.h = Health{Self: 1, LeadNs: w.now - 60e9}
	w.v = consensus.View{Leader: 1, Lead: true, Last: 100, Applied: 100}
	for i := 1; i <= n; i++ {
		id := raid.NodeID(i)
		w.v.Members = append(w.v.Members, consensus.Member{Node: id, Match: 100, Active: true})
		w.h.Nodes = append(w.h.Nodes,
			NodeHealth{Node: id, Term: 1, HeartbeatNs: w.now - 40*ms, LV: w.State.Voters.LV, ReachAll: true,
				Paths: []PathHealth{{Carrier: true, MTUOK: true, BeaconNs: w.now - 100*ms}}})
	}
	return w
}

// own makes a node the active owner of a volume.
func (w *world) own(v raid.VolumeID, n raid.NodeID) {
	w.T.Helper()
	d := w.State.Volume(v).Data
	if w.State.OwnerLives(d) {
		w.Must(d.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: v, Epoch: d.Epoch}))
	}
	w.Must(1, &Takeover{Vol: v, Epoch: d.Epoch, Next: d.Epoch + 1, Node: n, Term: w.State.Node(n).Term})
	d = w.State.Volume(v).Data
	w.Must(n, volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: v, Epoch: d.Epoch,
		Ver: d.Ver, F: d.InSync(), C0: 0, End: 0}))
}

func (w *world) node(n int) *NodeHealth { return &w.h.Nodes[n-1] }

// tell moves time and lets the nodes be heard.
func (w *world) tell(ns int64, who ...int) {
	w.now += ns
	for _, n := range who {
		w.node(n).HeartbeatNs = w.now
		for i := range w.node(n).Paths {
			if w.node(n).Paths[i].BeaconNs != 0 {
				w.node(n).Paths[i].BeaconNs = w.now
			}
		}
	}
}

// plan describes the decisions in one line.
func (w *world) plan() string {
	var out []string
	for _, d := range w.p.Plan(w.State, &w.h, &w.v, w.now) {
		switch b := d.Propose.(type) {
		case *Takeover:
			out = append(out, fmt.Sprintf("takeover v%d %d->%d n%d", b.Vol, b.Epoch, b.Next, b.Node))
		case *Handoff:
			out = append(out, fmt.Sprintf("handoff v%d n%d", b.Vol, b.Target))
		case *VotersBegin:
			out = append(out, fmt.Sprintf("begin %v", b.New))
		case *VotersEnd:
			out = append(out, fmt.Sprintf("end %d", b.LV))
		case *NodeRemove:
			out = append(out, fmt.Sprintf("remove n%d", b.Node))
		case *SetWinner:
			out = append(out, fmt.Sprintf("winner %q", b.Rack))
		case nil:
			if d.Revoke != nil {
				out = append(out, fmt.Sprintf("revoke n%d.%d", d.Revoke.Node, d.Revoke.Term))
			} else {
				out = append(out, fmt.Sprintf("conf %d n%d", d.Conf.Kind, d.Conf.Node))
			}
		default:
			out = append(out, b.CommandType())
		}
		if d.Why == "" {
			w.T.Error("a decision without a reason")
		}
	}
	return strings.Join(out, ", ")
}

func (w *world) want(what, plan string) {
	w.T.Helper()
	if got := w.plan(); got != plan {
		w.T.Errorf("%s: %q, want %q", what, got, plan)
	}
}

func TestPlanDoesNothingWhenAllIsWell(t *testing.T) {
	w := newWorld(t, 3, 1)
	for range 100 {
		w.tell(100*ms, 1, 2, 3)
		w.want("quiet", "")
	}
}

func TestPlanSuspectsWhoIsNotHeard(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*world)
		want string
	}{
		"silent for 199 ms": {func(w *world) { w.node(2).HeartbeatNs = w.now - 199*ms }, ""},
		"silent for 200 ms": {func(w *world) { w.node(2).HeartbeatNs = w.now - 200*ms }, "revoke n2.1"},
		"resets":            {func(w *world) { w.node(2).Resets = true }, "revoke n2.1"},
		"the leader itself": {func(w *world) { w.node(1).HeartbeatNs = 0 }, ""},
		"heard only in its former term": {func(w *world) {
			w.Must(2, &NodeBoot{Node: 2, Term: 1, Proof: true, Info: testInfo(2)})
		}, "revoke n2.2"},
		"its term is over": {func(w *world) {
			w.Must(1, &NodeDead{Node: 2, Term: 1})
			w.node(2).HeartbeatNs = 0
		}, ""},
		"a new leader has not heard anybody yet": {func(w *world) { w.h.LeadNs, w.node(2).HeartbeatNs = w.now-250*ms, 0 }, ""},
		"a new leader has waited":                {func(w *world) { w.h.LeadNs, w.node(2).HeartbeatNs = w.now-310*ms, 0 }, "revoke n2.1"},
	} {
		w := newWorld(t, 3, 0)
		c.do(w)
		w.want(name, c.want)
		w.want(name+", at once again", "")
	}
}

// TestPlanWaitsForDisksThatAreBeingOpened: after a power cut of all nodes the first two have k disks, and the third one opens its own.
func TestPlanWaitsForDisksThatAreBeingOpened(t *testing.T) {
	begin := func(termAge int64, disks ...raid.DiskID) *world {
		w := newWorld(t, 3, 1)
		w.Must(1, &NodeDead{Node: 1, Term: 1})
		w.Must(1, &NodeBoot{Node: 1, Term: 2, Info: testInfo(1)})
		w.node(1).Term = 3
		for n := 1; n <= 3; n++ {
			w.node(n).TermNs, w.node(n).ReachAll, w.node(n).Reach = w.now-termAge, false, raid.NewDiskSet(disks...)
		}
		return w
	}
	w := begin(100*ms, 1, 2)
	w.want("disk 3 is missing", "")
	w.node(3).Reach = raid.NewDiskSet(3)
	w.want("it is there", "takeover v1 1->2 n1")
	w = begin(100*ms, 1, 2)
	w.tell(450*ms, 1, 2, 3)
	w.want("it does not come", "takeover v1 1->2 n1")
	w = begin(100*ms, 1, 2)
	w.node(2).TermNs = 0
	w.want("one node has been there all the time", "takeover v1 1->2 n1")
}

func TestPlanGivesOrphansToTheBestCandidate(t *testing.T) {
	orphan := func(w *world) { w.Must(1, &NodeDead{Node: 1, Term: 1}) }
	for name, c := range map[string]struct {
		do   func(*world)
		want string
	}{
		"owner lives":          {func(w *world) {}, ""},
		"owner's term is over": {orphan, "takeover v1 1->2 n2"},
		"released": {func(w *world) {
			w.Must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: 1}))
		}, "takeover v1 1->2 n1"},
		"no heartbeat":           {func(w *world) { orphan(w); w.node(2).HeartbeatNs -= 170 * ms }, "revoke n2.1, takeover v1 1->2 n3"},
		"no carrier":             {func(w *world) { orphan(w); w.node(2).Paths[0].Carrier = false }, "takeover v1 1->2 n3"},
		"MTU too small":          {func(w *world) { orphan(w); w.node(2).Paths[0].MTUOK = false }, "takeover v1 1->2 n3"},
		"one of two paths works": {func(w *world) { orphan(w); w.node(2).Paths = append([]PathHealth{{}}, w.node(2).Paths...) }, "takeover v1 1->2 n2"},
		"reaches k disks":        {func(w *world) { orphan(w); w.node(2).ReachAll = false; w.node(2).Reach = raid.NewDiskSet(1, 2) }, "takeover v1 1->2 n2"},
		"reaches fewer than k":   {func(w *world) { orphan(w); w.node(2).ReachAll = false; w.node(2).Reach = raid.NewDiskSet(2) }, "takeover v1 1->2 n3"},
		"a disk that is stale": {func(w *world) {
			staleDisk1(w)
			orphan(w)
			w.node(2).ReachAll = false
			w.node(2).Reach = raid.NewDiskSet(1, 2)
		}, "takeover v1 1->2 n3"},
		"draining": {func(w *world) { orphan(w); w.Must(1, &SetDraining{Node: 2, On: true}) }, "takeover v1 1->2 n3"},
		"all are draining": {func(w *world) {
			orphan(w)
			w.Must(1, &SetDraining{Node: 2, On: true})
			w.Must(1, &SetDraining{Node: 3, On: true})
		}, "takeover v1 1->2 n2"},
		"the target of the handoff": {func(w *world) {
			w.Must(1, &Handoff{Vol: 1, Epoch: 1, Target: 3})
			orphan(w)
		}, "takeover v1 1->2 n3"},
		"a disk has seen epoch 8": {func(w *world) { orphan(w); w.h.Volumes = []VolumeHealth{{Vol: 1, FenceSeen: 8}} },
			"takeover v1 1->10 n2"},
		"another disk has seen epoch 8": {func(w *world) {
			orphan(w)
			w.h.Volumes = []VolumeHealth{{Vol: 1, FenceSeen: 2}, {Vol: 1, FenceSeen: 8}, {Vol: 1}}
		}, "takeover v1 1->10 n2"},
		"the log came from a backup": {func(w *world) { orphan(w); w.p.opt.Restored = true }, "takeover v1 1->1027 n2"},
		"nobody":                     {func(w *world) { orphan(w); w.node(2).Paths, w.node(3).Paths = nil, nil }, ""},
	} {
		w := newWorld(t, 3, 1)
		c.do(w)
		w.want(name, c.want)
	}
	w := newWorld(t, 3, 4) // several orphans are spread at once
	w.own(1, 2)
	orphan(w)
	w.want("fewest volumes first", "takeover v2 1->2 n3, takeover v3 1->2 n2, takeover v4 1->2 n3")
}

func staleDisk1(w *world) {
	d := w.State.Volume(1).Data
	w.Must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: 1, Epoch: d.Epoch, Ver: d.Ver, Disk: 1}))
}

func TestPlanTriesTheNextCandidateAndTheSameOneLater(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.Must(1, &NodeDead{Node: 1, Term: 1})
	w.node(1).HeartbeatNs = 0
	takeover := func(n raid.NodeID) {
		d := w.State.Volume(1).Data
		w.Must(1, &Takeover{Vol: 1, Epoch: d.Epoch, Next: d.Epoch + 1, Node: n, Term: 1})
		w.want("while it tries", "")
		w.Must(n, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 1, Epoch: d.Epoch + 1}))
		w.tell(10*ms, 2, 3)
	}
	w.want("first", "takeover v1 1->2 n2")
	takeover(2)
	w.want("n2 has given up", "takeover v1 2->3 n3")
	takeover(3)
	w.want("both have given up", "")
	w.tell(970*ms, 2, 3)
	w.want("990 ms later", "")
	w.tell(20*ms, 2, 3)
	w.want("a second later", "takeover v1 3->4 n2")
	takeover(2)
	w.want("n3's turn", "takeover v1 4->5 n3")
	takeover(3)
	w.want("both have given up twice", "")
	w.tell(1900*ms, 2, 3)
	w.want("the second wait is longer", "")
	w.tell(100*ms, 2, 3)
	w.want("n2 after two seconds", "takeover v1 5->6 n2")
}

func TestPlanHandsOffForTheSANOnlyToWhoShowsMore(t *testing.T) {
	path := func(carrier bool, ageMs int64) PathHealth {
		p := PathHealth{Carrier: carrier, MTUOK: true}
		if ageMs >= 0 {
			p.BeaconNs = 1e12 - ageMs*ms
		}
		return p
	}
	for name, c := range map[string]struct {
		owner, other []PathHealth
		want         string
	}{
		"equal":                                {[]PathHealth{path(true, 100)}, []PathHealth{path(true, 100)}, ""},
		"no carrier":                           {[]PathHealth{path(false, 100)}, []PathHealth{path(true, 100)}, "handoff v1 n2"},
		"nobody has carrier":                   {[]PathHealth{path(false, -1)}, []PathHealth{path(false, -1)}, ""},
		"both see nobody":                      {[]PathHealth{path(true, -1)}, []PathHealth{path(true, -1)}, ""},
		"nobody for 0.4 s against now":         {[]PathHealth{path(true, 400)}, []PathHealth{path(true, 100)}, ""},
		"nobody for 0.6 s against now":         {[]PathHealth{path(true, 600)}, []PathHealth{path(true, 100)}, "handoff v1 n2"},
		"nobody for 4 s against 2 s":           {[]PathHealth{path(true, 4000)}, []PathHealth{path(true, 2000)}, ""},
		"one of two paths is dead":             {[]PathHealth{path(true, 100), path(false, -1)}, []PathHealth{path(true, 100), path(true, 100)}, "handoff v1 n2"},
		"as many, but others":                  {[]PathHealth{path(true, 100), path(false, -1)}, []PathHealth{path(false, -1), path(true, 100)}, ""},
		"more carrier, but nobody heard there": {[]PathHealth{path(true, 100)}, []PathHealth{path(true, -1), path(true, -1)}, ""},
	} {
		w := newWorld(t, 3, 1)
		w.node(1).Paths, w.node(2).Paths, w.node(3).Paths = c.owner, c.other, nil
		w.want(name+", at first", "")
		w.now += 20 * ms
		w.node(1).HeartbeatNs = w.now
		w.want(name, c.want)
	}
}

// A switch comes back, and node 2 is the first to say so.
func TestPlanWaitsForTheOwnersWord(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.node(1).Paths[0].BeaconNs = w.now - 4000*ms
	w.want("at first", "")
	for range 3 {
		w.now += 20 * ms
		w.node(2).HeartbeatNs, w.node(2).Paths[0].BeaconNs = w.now, w.now
		w.want("the owner has not spoken since", "")
	}
	w.node(1).HeartbeatNs, w.node(1).Paths[0].BeaconNs = w.now, w.now
	w.want("it has heard it, too", "")
	w.tell(300*ms, 1, 2, 3)
	w.node(1).Paths[0].BeaconNs = w.now - 4000*ms
	w.want("another time", "")
	w.now += 20 * ms
	w.node(1).HeartbeatNs = w.now
	w.want("it has not", "handoff v1 n2")
}

// An owner that hears the others' beacons while none of those who hear anything has heard its own cannot be heard by initiators
// either.
func TestPlanTakesAVolumeFromWhoCannotBeHeard(t *testing.T) {
	heard := func(node, path int, ageMs int64) HeardBeacon {
		return HeardBeacon{Node: raid.NodeID(node), Path: path, AtNs: 1e12 - ageMs*ms}
	}
	for name, c := range map[string]struct {
		hurt func(w *world)
		want string
	}{
		"nobody says": {func(*world) {}, ""},
		"both are silent for 4 s": {func(w *world) {
			w.node(2).Heard, w.node(3).Heard = []HeardBeacon{heard(1, 0, 4000)}, []HeardBeacon{heard(1, 0, 4000)}
		}, "handoff v1 n2"},
		"one version does not say": {func(w *world) { w.node(2).Heard = []HeardBeacon{heard(1, 0, 4000)} }, "handoff v1 n2"},
		"for 0.4 s":                {func(w *world) { w.node(2).Heard = []HeardBeacon{heard(1, 0, 400)} }, ""},
		"one has heard it": {func(w *world) {
			w.node(2).Heard, w.node(3).Heard = []HeardBeacon{heard(1, 0, 4000)}, []HeardBeacon{heard(1, 0, 100)}
		}, ""},
		"on another path":           {func(w *world) { w.node(2).Heard = []HeardBeacon{heard(1, 0, 100), heard(1, 1, 4000)} }, ""},
		"the witness hears nothing": {func(w *world) { w.node(2).Heard, w.node(2).Paths[0].BeaconNs = []HeardBeacon{heard(1, 0, 4000)}, 1 }, ""},
		"the witness is not heard from": {func(w *world) {
			w.node(2).Heard, w.node(2).HeartbeatNs = []HeardBeacon{heard(1, 0, 4000)}, w.now-1100*ms
		}, ""},
		"the owner hears initiators only": {func(w *world) {
			w.node(2).Heard, w.node(1).Paths[0] = []HeardBeacon{heard(1, 0, 4000)}, PathHealth{Carrier: true, MTUOK: true, InitiatorNs: w.now}
		}, ""},
	} {
		w := newWorld(t, 3, 1)
		c.hurt(w)
		w.plan()
		w.now += 20 * ms
		w.node(1).HeartbeatNs = w.now
		got := w.plan()
		if strings.Contains(got, "handoff") != (c.want != "") || c.want != "" && !strings.Contains(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestPlanHoldsOffAfterAHandoff(t *testing.T) {
	for _, c := range []struct {
		paths int // of each node; of whoever owns the volume one seems dead
		forNs int64
		want  []int64
	}{{2, 700e9, []int64{0, 2, 6, 14, 180, 212, 276, 404, 660}}, {1, 11e9, []int64{0, 0, 0, 1, 3, 5, 7, 9}}} {
		w := newWorld(t, 3, 1)
		at := []int64{}
		start := w.now
		for n := 1; n <= 3; n++ {
			w.node(n).Paths = slices.Repeat(w.node(n).Paths, c.paths)
		}
		for w.now-start < c.forNs {
			w.tell(50*ms, 1, 2, 3)
			o := w.State.Volume(1).Data.Owner
			for n := 1; n <= 3; n++ {
				w.node(n).Paths[0].Carrier = raid.NodeID(n) != o
			}
			if p := w.plan(); strings.HasPrefix(p, "handoff v1") {
				at = append(at, (w.now-start)/1e9)
				w.own(1, 1+o%3)
			}
		}
		if !slices.Equal(at[:min(len(at), len(c.want))], c.want) {
			t.Errorf("with one of %d paths dead: handoffs after %v s, want %v: 2 s doubling to 5 min, and at most "+
				"four in 180 s; 0.2 s doubling to 2 s for a dead owner", c.paths, at, c.want)
		}
		w.h.Volumes = []VolumeHealth{{Vol: 1, FenceSeen: 2}, {Vol: 1, CalmNs: 60e9}} // a former owner has a say, too
		w.tell(300e9, 1, 2, 3)
		w.plan()
		w.tell(20*ms, 1, 2, 3)
		p := w.plan()
		if !strings.HasPrefix(p, "handoff v1") || len(w.p.holds) != 1 || w.p.holds[1].forNs != handoffHoldMinNs {
			t.Errorf("after a minute of initiator frames: %q, %+v; want a hold-off of 2 s again", p, w.p.holds)
		}
	}
}

// What was moved to even the numbers out is not held when its new owner's SAN side fails a moment later.
func TestPlanTakesAVolumeAtOnceFromWhoGotItToEvenNumbersOut(t *testing.T) {
	w := newWorld(t, 3, 2)
	w.want("2/0/0", "handoff v1 n2")
	w.own(1, 2)
	w.node(2).Paths[0].Carrier = false
	for range 3 {
		w.tell(20*ms, 1, 2, 3)
		if w.plan() == "handoff v1 n3" {
			return
		}
	}
	t.Errorf("n2 keeps it without a SAN: %+v", w.p.holds)
}

func TestPlanSpreadsAndDrains(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.want("3/0/0", "handoff v1 n2, handoff v2 n3")
	w.Must(1, &Handoff{Vol: 1, Epoch: 1, Target: 2})
	w.tell(300*ms, 1, 2, 3)
	w.want("one wave at a time", "")
	w.node(2).Paths[0].Carrier = false
	w.want("the target cannot take it any more", "handoff v1 n0")
	w.Must(1, &Handoff{Vol: 1, Epoch: 1})
	w.node(2).Paths[0].Carrier = true
	w.own(1, 2)
	w.tell(2000*ms, 1, 2, 3)
	w.want("2/1/0: the second proposal was lost", "handoff v2 n3")
	w.own(2, 3)
	w.tell(300e9, 1, 2, 3)
	w.want("1/1/1", "")
	w.Must(1, &SetDraining{Node: 2, On: true})
	w.want("draining", "handoff v1 n1")
	w.own(1, 1)
	w.tell(300e9, 1, 2, 3)
	w.want("2/-/1: never to a draining node", "")
	w.Must(1, &SetDraining{Node: 2, On: false})
	w.want("2/0/1: the difference is two", "handoff v1 n2")
	w.own(1, 2)
	w.own(2, 1)
	w.tell(600e9, 1, 2, 3)
	w.want("2/1/0 again", "handoff v2 n3")
	w.own(2, 3)
	e := w.State.Volume(2).Data.Epoch
	w.Must(1, &Handoff{Vol: 2, Epoch: e, Target: 1})
	w.Must(3, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 2, Epoch: e}))
	d := w.State.Volume(2).Data
	w.Must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: 2, Epoch: d.Epoch, Ver: d.Ver, F: d.InSync()}))
	w.tell(600e9, 1, 2, 3)
	w.want("2/1/0: the operator's stays, another one goes", "handoff v3 n3")
}

// Who has just come back gets nothing to even out the numbers until it has stayed for a while.
// A volume that nobody can serve, for want of its only disk, keeps the others from nothing.
func TestPlanMovesVolumesBesideOneThatIsLost(t *testing.T) {
	for name, owned := range map[string]bool{"nobody owns it": false, "its owner waits for the disk": true} {
		w := newWorld(t, 3, 1)
		w.Must(1, statetest.Create(2, 1, 0, 64))
		d := w.State.Volume(2).Data
		if owned {
			w.Must(1, &Takeover{Vol: 2, Epoch: d.Epoch, Next: d.Epoch + 1, Node: 3, Term: w.State.Node(3).Term})
		}
		var rest raid.DiskSet
		for _, m := range w.State.Volume(1).Data.Members {
			if m.Disk != d.Members[0].Disk {
				rest = rest.With(m.Disk)
			}
		}
		for n := 1; n <= 3; n++ {
			w.node(n).ReachAll, w.node(n).Reach = false, rest
		}
		w.Must(1, &SetDraining{Node: 1, On: true})
		w.want(name, "handoff v1 n2")
	}
}

// TestPlanMovesVolumesBesideOneThatIsTriedInVain: all its disks can be reached and too few can be trusted, so each node in turn takes it over and
// gives up after five seconds. With many nodes somebody is always at it.
func TestPlanMovesVolumesBesideOneThatIsTriedInVain(t *testing.T) {
	w := newWorld(t, 16, 1)
	w.Must(1, statetest.Create(2, 1, 0, 64))
	w.Must(1, &SetDraining{Node: 1, On: true})
	all := make([]int, 16)
	for i := range all {
		all[i] = i + 1
	}
	since, moves := w.now, 0
	for end := w.now + 600e9; w.now < end; w.tell(100*ms, all...) {
		for _, d := range w.p.Plan(w.State, &w.h, &w.v, w.now) {
			switch c := d.Propose.(type) {
			case *Takeover:
				w.Must(1, c)
				since = w.now
			case *Handoff:
				moves++
			}
		}
		if d := w.State.Volume(2).Data; w.State.OwnerLives(d) && w.now-since >= 5e9 {
			w.Must(d.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 2, Epoch: d.Epoch}))
		}
	}
	if moves == 0 {
		t.Error("the draining node keeps its volume for ten minutes")
	}
}

// TestPlanEvensOutOnlyWhatIsServed: a volume that all nodes try to serve in vain, one after the other, must not make the others move each time.
func TestPlanEvensOutOnlyWhatIsServed(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.own(2, 2)
	w.Must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 3, Epoch: w.State.Volume(3).Data.Epoch}))
	since, tries := w.now, 0
	for end := w.now + 300e9; w.now < end; w.tell(100*ms, 1, 2, 3) {
		for _, d := range w.p.Plan(w.State, &w.h, &w.v, w.now) {
			switch c := d.Propose.(type) {
			case *Takeover:
				w.Must(1, c)
				since = w.now
				tries++
			case *Handoff:
				t.Fatalf("after %d tries: %s", tries, d.Why)
			}
		}
		if d := w.State.Volume(3).Data; w.State.OwnerLives(d) && w.now-since >= 5e9 {
			w.Must(d.Owner, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 3, Epoch: d.Epoch}))
		}
	}
	if tries < 4 {
		t.Errorf("%d tries", tries)
	}
}

func TestPlanLeavesWhoCameBackAlone(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.own(2, 3)
	w.node(2).TermNs = w.now
	w.want("2/0/1, n2 is new", "")
	w.tell(4900*ms, 1, 2, 3)
	w.want("2/0/1, n2 is still new", "")
	w.tell(100*ms, 1, 2, 3)
	w.want("2/0/1", "handoff v1 n2")
}

func TestPlanNeverHandsAnythingToAWitness(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.State.Node(2).Witness = true
	w.want("spread", "handoff v1 n3")
	w.Must(1, &NodeDead{Node: 1, Term: 1})
	w.want("takeover", "takeover v1 1->2 n3, takeover v2 1->2 n3, takeover v3 1->2 n3")
}

func TestPlanLeadsANodeInAndOut(t *testing.T) {
	w := newWorld(t, 3, 0)
	r := w.Must(1, &NodeJoin{Name: "n4", Node: testInfo(4)})
	w.want("joined", "conf 1 n4")
	w.v.Members = append(w.v.Members, consensus.Member{Node: 4, Learner: true, Active: true})
	w.tell(300*ms, 1, 2, 3)
	w.want("far behind", "")
	w.v.Members[3].Match = 90
	w.want("caught up, never booted", "")
	w.Must(4, &NodeBoot{Node: r.Node, Info: testInfo(4)})
	w.h.Nodes = append(w.h.Nodes, NodeHealth{Node: 4, Term: 1, HeartbeatNs: w.now, LV: 2, ReachAll: true})
	w.want("caught up and alive", "begin [1 2 3 4]")
	w.Must(1, &VotersBegin{New: []raid.NodeID{1, 2, 3, 4}, LV: 2})
	w.want("begun", "conf 2 n4")
	w.v.Members[3].Learner = false
	w.want("promoted, nobody has reported", "")
	for n := 1; n <= 3; n++ {
		w.node(n).LV = 3
	}
	w.want("one has not reported", "")
	w.node(4).LV = 3
	w.want("all have", "end 3")
	w.Must(1, &VotersEnd{LV: 3, Reported: firstTerms(4)})
	w.tell(300*ms, 1, 2, 3, 4)
	w.want("done", "")

	w.Must(1, &NodeLeave{Node: 4})
	w.want("leaving", "begin [1 2 3]")
	w.Must(1, &VotersBegin{New: []raid.NodeID{1, 2, 3}, LV: 3})
	w.want("no voter in Raft either, but told what happens: it has to report", "conf 4 n4")
	w.v.Members[3].Learner = true
	w.Must(1, &NodeDead{Node: 4, Term: 1})
	for n := 1; n <= 3; n++ {
		w.node(n).LV = 4
	}
	w.want("a node whose term is over need not report", "end 4")
	w.Must(1, &VotersEnd{LV: 4, Reported: firstTerms(3)})
	w.want("gone from the state", "remove n4")
	w.Must(1, &NodeRemove{Node: 4})
	w.want("last", "conf 3 n4")
	w.v.Members = w.v.Members[:3]
	w.want("nothing is left of it", "")
}

// TestPlanKeepsAVoterThatTheQuorumNeeds: without it the others that are up could not even take it back.
func TestPlanKeepsAVoterThatTheQuorumNeeds(t *testing.T) {
	w := newWorld(t, 3, 0)
	w.Must(1, &NodeDead{Node: 3, Term: 1})
	w.Must(1, &NodeLeave{Node: 2})
	w.want("another one is down", "")
	w.Must(1, &NodeLeave{Node: 3})
	w.want("that one may go", "begin [1 2]")
}

// TestPlanLetsANewNodeVoteForALostOne: beside it, the cluster would stand still with the loss of the new one, too.
func TestPlanLetsANewNodeVoteForALostOne(t *testing.T) {
	w := newWorld(t, 4, 0)
	w.State.Voters.Cur = []raid.NodeID{1, 2, 3}
	w.v.Members[3].Learner = true
	w.Must(1, &NodeDead{Node: 3, Term: 1})
	w.tell(61e9, 1, 2, 4)
	w.want("lost for a minute", "begin [1 2 4]")
}

// The leader plans fifty times a second, whatever the volumes' size: it has a lease to renew meanwhile.
func TestPlanDoesNotLookAtEveryShard(t *testing.T) {
	w := newWorld(t, 6, 0)
	for i := range w.State.Disks {
		w.State.Disks[i].CapacityMiB = 100 << 20
	}
	w.Must(1, statetest.Create(1, 4, 2, 100<<20))
	w.own(1, 1)
	for i := range w.h.Nodes {
		w.h.Nodes[i].ReachAll, w.h.Nodes[i].Reach = false, w.State.Volume(1).Data.Disks()
	}
	shortest := time.Hour // the others may have been paused
	for range 100 {
		start := time.Now()
		w.tell(20*ms, 1, 2, 3, 4, 5, 6)
		w.want("quiet", "")
		shortest = min(shortest, time.Since(start))
	}
	if shortest > 10*time.Millisecond {
		t.Errorf("each plan with a volume of 100 TiB takes %v", shortest)
	}
}

// TestAnUnsureVolumeGetsAnOwner: the disks say who is in sync when they are fenced. What an old state says of that keeps no node from asking them.
func TestAnUnsureVolumeGetsAnOwner(t *testing.T) {
	w := newWorld(t, 3, 1)
	v := w.State.Volumes[0]
	d := v.Data.Clone()
	d.Members[2].InSync, d.Owner, d.Active = false, 0, false
	v.Data = d
	for i := range w.h.Nodes {
		w.node(i+1).ReachAll, w.node(i+1).Reach = false, raid.DiskSet{d.Members[0].Disk, d.Members[2].Disk}
	}
	w.want("too few in-sync disks are there", "")
	d.Unsure = true
	w.want("the disks are asked", "takeover v1 1->2 n1")
}

const ms = int64(1e6)

// TestASiteThatIsOffRests: whatever its nodes do, as one after another is switched off, votes and volumes stay where they are.
func TestASiteThatIsOffRests(t *testing.T) {
	w := newWorld(t, 3, 2)
	off := func(v raid.VolumeID, rest bool) {
		t.Helper()
		w.Must(1, &Handoff{Vol: v, Epoch: w.State.Volume(v).Data.Epoch, Rest: rest})
	}
	release := func(v raid.VolumeID) {
		t.Helper()
		w.Must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: v, Epoch: w.State.Volume(v).Data.Epoch}))
	}
	w.Must(1, &Handoff{Vol: 2, Epoch: 1, Target: 2})
	release(2) // to where an operator has put it
	off(1, true)
	release(1)
	w.tell(50*ms, 1, 2, 3)
	if got := w.plan(); got != "" || w.State.SiteOff() {
		t.Errorf("one volume is off: %q", got)
	}
	off(2, true)
	w.Must(2, volCmd(raid.VolumeCommand{Kind: raid.CmdRelease, Vol: 2, Epoch: w.State.Volume(2).Data.Epoch}))
	if r := w.Apply(1, &Takeover{Vol: 1, Epoch: 1, Next: 2, Node: 2, Term: w.State.Node(2).Term}); r.OK() {
		t.Error("a takeover that was under way gives it an owner")
	}
	w.tell(1000*ms, 1, 2)
	if got := w.plan(); got != "revoke n3.1" || !w.State.SiteOff() {
		t.Errorf("a node is switched off: %q", got)
	}
	if s, err := Restore(w.State.Snapshot()); err != nil || !s.SiteOff() {
		t.Errorf("a snapshot forgets it: %v", err)
	}
	off(1, false)
	w.tell(1000*ms, 1, 2, 3)
	if got := w.plan(); got != "takeover v1 1->2 n1" {
		t.Errorf("a volume is switched on: %q", got)
	}
	if off(2, false); w.State.Volume(2).Placed != 2 {
		t.Errorf("it is forgotten where an operator has put it: %d", w.State.Volume(2).Placed)
	}
	if LevelOf(&Handoff{Rest: true}) != int(capSiteOff) || LevelOf(&Handoff{}) > MinFeatureLevel {
		t.Error("the former release would stop at it")
	}
}

// firstTerms lists nodes 1 to n, each in its first term.
func firstTerms(n int) (out []NodeTerm) {
	for i := range raid.NodeID(n) {
		out = append(out, NodeTerm{Node: i + 1, Term: 1})
	}
	return out
}

func TestAForcedVolumeIsNotHandedOffForBalance(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.State.FeatureLevel = MaxFeatureLevel
	d := w.State.Volume(1).Data
	w.Must(1, &Force{Vol: 1, Epoch: d.Epoch, Ver: d.Ver, Gone: d.Disks()[1:]})
	w.want("3/0/0", "handoff v2 n2, handoff v3 n3")
}

func TestBalancingWaitsAnHourForAStaleDisk(t *testing.T) {
	w := newWorld(t, 3, 2)
	for _, v := range w.State.Volumes {
		d := v.Data
		w.Must(1, volCmd(raid.VolumeCommand{Kind: raid.CmdStale, Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver, Disk: 3, S: 5}))
	}
	w.want("a disk is stale", "")
	w.tell(resyncWaitNs-1, 1, 2, 3)
	w.want("within the hour", "")
	w.tell(1, 1, 2, 3)
	w.want("after an hour", "handoff v1 n2")
}
