package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/alerts"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

const slowWriteUs = 50_000

// alertLab runs an alert machine on each node of a lab. The machines have a clock of their own,
// which can skip ahead while the cluster does not change.
type alertLab struct {
	*lab
	machines []*alerts.Machine
	clockNs  int64
	slowDisk raid.DiskID
	wasSlow  bool
	sent     []alerts.Message
}

func newAlertLab(l *lab) *alertLab {
	a := &alertLab{lab: l}
	for _, b := range l.boxes {
		a.machines = append(a.machines, alerts.New(b.id, alerts.Book{}, alerts.Stamp{}))
	}
	a.step(1, second)
	return a
}

// step lets each machine see its node's present status several times.
func (a *alertLab) step(times int, stepNs int64) {
	statuses := map[int]*report.Status{}
	for i, b := range a.boxes {
		if b.node != nil {
			statuses[i] = b.status()
		}
	}
	for range times {
		a.clockNs += stepNs
		for i, m := range a.machines {
			if statuses[i] == nil {
				continue
			}
			m.Step(&alerts.Observation{NowNs: a.clockNs, WallMs: 1e12 + a.clockNs/ms, Status: statuses[i],
				Channels: []alerts.Channel{alerts.Webhook}})
			connected := len(a.boxes[i].conns) > 0 // the receiver is on the cluster network too
			a.exchange(i)
			if x := m.Next(alerts.Webhook); x != nil && connected {
				a.sent = append(a.sent, *x)
				m.Done(alerts.Webhook, x, "")
				a.exchange(i)
			}
		}
	}
}

func (a *alertLab) exchange(i int) {
	for _, id := range a.boxes[i].conns {
		a.machines[id-1].Receive(a.clockNs, a.machines[i].Share(a.clockNs))
	}
}

// watch runs the cluster and the machines together.
func (a *alertLab) watch(seconds int) {
	for range seconds {
		if a.slowDisk != 0 {
			a.measure(1, a.slowDisk, slowWriteUs)
		} else {
			a.pass(second)
		}
		a.air = nil
		a.step(1, second)
	}
}

// replaceSender restarts the leader, which is the node that sends.
func (a *alertLab) replaceSender() {
	b := a.box(a.box(1).status().Leader)
	m := a.machines[b.id-1]
	b.kill()
	a.pass(2 * second)
	a.step(2, second)
	b.start(true)
	a.machines[b.id-1] = alerts.New(b.id, m.Book(), m.Stamp())
	a.watch(4)
}

// alertStage is a state of an object. The last message must then contain says; "" stands for well.
type alertStage struct {
	says  string
	enter func(*alertLab)
}

// walk enters some stages in turn, with a failover of the sender after each.
func (a *alertLab) walk(object string, stages []alertStage) {
	for _, stage := range stages {
		before := len(a.sent)
		stage.enter(a)
		a.watch(5)
		a.step(80, 9*second)
		a.replaceSender()
		a.step(20, 9*second)
		var last *alerts.Message
		news := 0
		for i := range a.sent {
			if x := &a.sent[i]; report.ObjectOf(x.Key) == object {
				if last = x; i >= before {
					news++
				}
			}
		}
		resolved := last == nil || last.Event == alerts.End
		if news > 1 || resolved != (stage.says == "") || (!resolved && !strings.Contains(last.Summary, stage.says)) {
			a.t.Fatalf("stage %q: %d messages, the last is %+v\nnew: %+v", stage.says, news, last, a.sent[before:])
		}
		if !resolved && len(last.Summary) > 140 {
			a.t.Errorf("a phone would not show the advice after %q", last.Summary)
		}
	}
}

// everyOrder returns the permutations of three stages.
func everyOrder(s [3]alertStage) (orders [][]alertStage) {
	for i := range s {
		a, b, c := s[i], s[(i+1)%3], s[(i+2)%3]
		orders = append(orders, []alertStage{a, b, c}, []alertStage{a, c, b})
	}
	return orders
}

func TestAlertsFollowEveryOrderOfStages(t *testing.T) {
	t.Parallel()
	disk := func(slow raid.DiskID, pulled bool) func(*alertLab) {
		return func(a *alertLab) {
			a.wasSlow = a.wasSlow || slow != 0
			if a.slowDisk = slow; a.box(3).pulled != pulled {
				a.box(3).pull(pulled)
			}
			if slow == 0 && !pulled && a.wasSlow {
				a.measure(63, 0, 0) // it has to prove that it is fast again
			} else if slow != 0 {
				a.measure(33, slow, slowWriteUs)
			}
		}
	}
	node := func(cut, killed bool) func(*alertLab) {
		return func(a *alertLab) {
			b := a.box(3)
			if b.node == nil { // a node sends no beacons until it is admitted
				a.isolate(b, false)
				b.start(true)
				a.until("it is up", func() bool { return a.box(1).status().Node(3).State == "up" })
				a.watch(1)
			}
			if a.isolate(b, cut); killed {
				b.kill()
			}
		}
	}
	san := func(mute, plugged bool) func(*alertLab) {
		return func(a *alertLab) {
			a.box(3).mute = mute
			a.box(3).plug(plugged)
		}
	}
	for object, stages := range map[string][3]alertStage{
		"disk-3": {{"", disk(0, false)}, {"is slow", disk(3, false)},
			{"is missing; volume e7.1 (v1) has no redundancy left", disk(0, true)}},
		"node-3": {{"", node(false, false)}, {"cut off from the cluster network", node(true, false)},
			{"is down", node(false, true)}},
		"node-3-san": {{"", san(false, true)}, {"no other node receives frames", san(true, true)},
			{"no carrier", san(false, false)}},
	} {
		for i, order := range everyOrder(stages) {
			t.Run(fmt.Sprint(object, "/", i), func(t *testing.T) {
				t.Parallel()
				l := runningLab(t, 3)
				l.create(1, 2, 1)
				newAlertLab(l).walk(object, order)
			})
		}
	}
}

// Hosts fill a thin volume, and other volumes are deleted to make space.
func TestAlertsFollowTheSpaceOfAVolume(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.diskMiB = 64
	l.found()
	other := func(slot membership.Slot, mib uint64) func(*alertLab) {
		id := l.must(1, &membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), SizeBytes: mib << 20,
			Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}, Identity: membership.Identity{MACs: 1}}).Volume
		return func(*alertLab) { l.operate(1, wire.AdminRequest{Kind: "delete", Vol: id}) }
	}
	vol, host, blocks := l.createThin(1, 1<<30), l.station(1), uint64(0)
	deleteSmall, deleteLarge := other(2, 6), other(3, 72)
	fillTo := func(percent int) func(*alertLab) {
		return func(*alertLab) {
			for ; l.space().Percent < percent; blocks += 256 {
				host.fillFast(1, blocks, blocks+256, 1)
			}
		}
	}
	overfill := func(a *alertLab) {
		for ; !l.space().Full; a.air = nil {
			for range 64 {
				l.transmit(nil, host.write(1, 8*blocks, 1)) // the last ones get no answer
				l.pass(2 * ms)
				blocks++
			}
		}
	}
	newAlertLab(l).walk(fmt.Sprintf("volume-%d-room", vol), []alertStage{{"has used 8", fillTo(80)},
		{"has used 9", fillTo(93)}, {"has used 8", deleteSmall}, {"out of space", overfill}, {"", deleteLarge}})
}

func TestADiskIsNotResolvedByTheLossOfItsNode(t *testing.T) {
	t.Parallel()
	l := runningLab(t, 3)
	a := newAlertLab(l)
	l.box(3).pull(true)
	a.watch(20)
	l.box(3).kill()
	a.watch(2)
	a.step(500, 9*second)
	if len(a.sent) != 2 || slices.ContainsFunc(a.sent, func(x alerts.Message) bool { return x.Event == alerts.End }) {
		t.Errorf("sent %+v", a.sent)
	}
}

func TestTheQuorumProblemNamesTheNetworkOnlyIfNodesRun(t *testing.T) {
	for _, running := range []bool{true, false} {
		l := runningLab(t, 3)
		for _, b := range l.boxes[1:] {
			if l.isolate(b, true); !running {
				b.kill()
			}
		}
		l.pass(5 * second)
		f := report.Findings(l.box(1).status().Problems)[0]
		what, do := f.Text()
		if strings.Contains(f.Headline(), "network") != running || strings.Contains(do, "clade recover") == running {
			t.Errorf("the other nodes run: %t: %s. %s", running, what, do)
		}
	}
}
