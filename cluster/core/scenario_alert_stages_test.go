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

	secondCut      bool // node 3's second SAN path, in a lab with two
	separateUplink bool // otherwise the receiver is on the cluster network

	offline []raid.NodeID // they cannot reach the receiver
}

func newAlertLab(l *lab) *alertLab {
	a := &alertLab{lab: l}
	for _, b := range l.boxes {
		a.machines = append(a.machines, alerts.New(b.id, alerts.Book{}, alerts.Stamp{}))
	}
	a.step(1, second)
	return a
}

// isRestarts matches the report that a node has restarted often in the last ten minutes. These
// minutes do not pass for the cluster when the machines' clock skips ahead.
func isRestarts(p report.Problem) bool { return strings.HasSuffix(p.Key, "-restarts") }

// step lets each machine see its node's present status several times.
func (a *alertLab) step(times int, stepNs int64) {
	statuses := map[int]*report.Status{}
	for i, b := range a.boxes {
		if b.node != nil {
			s := b.status()
			s.Problems, s.Notices = slices.DeleteFunc(s.Problems, isRestarts), slices.DeleteFunc(s.Notices, isRestarts)
			statuses[i] = s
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
			b := a.boxes[i]
			connected := (len(b.conns) > 0 || a.separateUplink) && !slices.Contains(a.offline, b.id)
			b.node.Machine().SendsAlerts = m.SendsAlerts()
			a.exchange(i)
			if x := m.Next(alerts.Webhook); x != nil && connected {
				a.sent = append(a.sent, *x)
				m.Done(alerts.Webhook, x, "")
				a.exchange(i)
			} else if x != nil {
				m.Done(alerts.Webhook, x, "no route")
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
		for _, b := range a.boxes {
			if a.paths == 2 { // the lab only knows the first
				b.input(func(now int64) { b.node.PathState(now, 1, b.id != 3 || !a.secondCut, true) })
			}
		}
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
func everyOrder[T any](s [3]T) (orders [][]T) {
	for i := range s {
		a, b, c := s[i], s[(i+1)%3], s[(i+2)%3]
		orders = append(orders, []T{a, b, c}, []T{a, c, b})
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
	cut := func(first, second bool) func(*alertLab) {
		return func(a *alertLab) {
			a.box(3).plug(!first)
			a.secondCut = second
		}
	}
	for _, c := range []struct {
		object string
		paths  int
		stages [3]alertStage
	}{
		{"disk-3", 1, [3]alertStage{{"", disk(0, false)}, {"is slow", disk(3, false)},
			{"is missing; volume e7.1 (v1) has no redundancy left", disk(0, true)}}},
		{"node-3", 1, [3]alertStage{{"", node(false, false)}, {"cut off from the cluster network", node(true, false)},
			{"is down", node(false, true)}}},
		{"node-3-san", 1, [3]alertStage{{"", san(false, true)}, {"no other node receives frames", san(true, true)},
			{"no carrier", san(false, false)}}},
		{"node-3-san", 2, [3]alertStage{{"SAN path 0", cut(true, false)}, {"SAN path 1", cut(false, true)},
			{"no working SAN path", cut(true, true)}}},
	} {
		for i, order := range everyOrder(c.stages) {
			t.Run(fmt.Sprintf("%s/paths=%d/%d", c.object, c.paths, i), func(t *testing.T) {
				t.Parallel()
				l := newLab(t, 3)
				l.paths = c.paths
				l.found()
				l.create(1, 2, 1)
				newAlertLab(l).walk(c.object, order)
			})
		}
	}
}

// Hosts fill a thin volume, and other volumes are deleted to make space.
func TestAlertsFollowTheSpaceOfAVolume(t *testing.T) {
	t.Parallel()
	for _, order := range everyOrder([3]int{80, 93, 100}) {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.diskMiB = 48
			l.found()
			vol, host, blocks := l.createThin(1, 1<<30), l.station(1), uint64(0)
			var others []raid.VolumeID
			for i, mib := range []uint64{6, 6, 60} {
				others = append(others, l.must(1, &membership.Create{Slot: membership.Slot(i + 2),
					Name: fmt.Sprint("other", i), SizeBytes: mib << 20, Identity: membership.Identity{MACs: 1},
					Layout: raid.Layout{K: 2, M: 1, UnitBytes: 4096}}).Volume)
			}
			reach := func(percent int) func(*alertLab) {
				return func(*alertLab) {
					for l.space().Percent > percent+3 && len(others) > 0 {
						l.operate(1, wire.AdminRequest{Kind: "delete", Vol: others[0]})
						others = others[1:]
					}
					for ; l.space().Percent < min(percent, 93); blocks += 128 {
						host.fillFast(1, blocks, blocks+128, 1)
					}
					for ; percent == 100 && !l.space().Full; l.air = nil {
						for range 64 {
							l.transmit(nil, host.write(1, 8*blocks, 1)) // the last ones get no answer
							l.pass(2 * ms)
							blocks++
						}
					}
				}
			}
			says := map[int]string{80: "has used 8", 93: "has used 9", 100: "out of space"}
			var stages []alertStage
			for _, percent := range append(order, 0) {
				stages = append(stages, alertStage{says[percent], reach(percent)})
			}
			newAlertLab(l).walk(fmt.Sprintf("volume-%d-room", vol), stages)
		})
	}
}

func TestAlertsFollowTheBackupsOfAGroup(t *testing.T) {
	t.Parallel()
	for _, order := range everyOrder([3]string{"", "is failing", "overdue"}) {
		t.Run(fmt.Sprintf("%q", order), func(t *testing.T) {
			t.Parallel()
			l, wallMs := newBackupLab(t), int64(1e12)
			backUp := func(failure string) {
				x := l.groups().Backups.Series[0]
				run := membership.RunRef{Series: x.ID, Number: x.Number + 1, Stamp: membership.Stamp{TimeMs: wallMs}}
				l.must(1, &membership.BackupBegin{RunRef: run, Committed: x.Committed, Kind: membership.RunScheduled})
				if failure == "" {
					l.must(1, &membership.BackupCommit{RunRef: run, Run: fmt.Sprint("run", run.Number), Backups: 1,
						Backup: &membership.LastBackup{TimeMs: wallMs}})
				}
				l.must(1, &membership.BackupEnd{RunRef: run, Error: failure})
			}
			var stages []alertStage
			for _, says := range order {
				stages = append(stages, alertStage{says, func(*alertLab) {
					l.setWall(wallMs)
					switch backUp(""); says {
					case "is failing":
						backUp("connection refused")
					case "overdue":
						wallMs += 37 * 3600_000
						l.setWall(wallMs)
					}
				}})
			}
			newAlertLab(l.lab).walk("backup-group-1-nas", stages)
		})
	}
}

// The nodes may still reach the receiver, through a third network.
func TestAFailureOfTheClusterNetworkSendsOneAlert(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cut, offline []raid.NodeID
		noSAN        bool
		says         []string
	}{
		"a cable": {cut: []raid.NodeID{1}, says: []string{"n1 is cut off from the cluster network; volume"}},
		"a cable, and the others cannot send": {cut: []raid.NodeID{3}, offline: []raid.NodeID{1, 2},
			says: []string{"the other nodes have a quorum"}},
		"the switch": {cut: []raid.NodeID{1, 2}, says: []string{"has failed; volume e7.1 (v1) is not served"}},
		"the switch, and the first cannot send": {cut: []raid.NodeID{1, 2}, offline: []raid.NodeID{1},
			says: []string{"has failed"}},
		// Nothing can tell node 3 that the others have sent an alert, or that they serve.
		"both cables": {cut: []raid.NodeID{3}, noSAN: true, says: []string{"n3 is down", "node n3 has no carrier"}},
	} {
		l := runningLab(t, 3)
		l.create(1, 2, 1)
		a := newAlertLab(l)
		a.separateUplink, a.offline = true, c.offline
		for _, id := range c.cut {
			l.box(id).plug(!c.noSAN)
			l.isolate(l.box(id), true)
		}
		a.watch(35)
		a.step(100, 9*second)
		sent := fmt.Sprint(a.sent)
		lacks := func(text string) bool { return !strings.Contains(sent, text) }
		served := len(c.cut) == 1
		if len(a.sent) != len(c.says) || slices.ContainsFunc(c.says, lacks) || lacks("not served") != served {
			t.Errorf("%s: sent %+v", name, a.sent)
		}
	}
}

func TestADeadSANSendsOneAlertWhicheverLinksHadFailedBefore(t *testing.T) {
	t.Parallel()
	for _, before := range [][]raid.NodeID{nil, {1}, {2, 3}} {
		l := runningLab(t, 3)
		l.create(1, 2, 1)
		a := newAlertLab(l)
		plug := func(in bool, nodes ...raid.NodeID) (sent []alerts.Message) {
			a.sent = nil
			for _, id := range nodes {
				l.box(id).plug(in)
			}
			a.watch(5)
			a.step(10, 9*second)
			return a.sent
		}
		for _, id := range before {
			plug(false, id)
		}
		if sent := plug(false, 1, 2, 3); len(sent) != 1 || !sent[0].Urgent || !strings.Contains(sent[0].Do, "switch") {
			t.Errorf("after the links of %v, the switch sends %+v", before, sent)
		}
		others := slices.DeleteFunc([]raid.NodeID{1, 2, 3}, func(id raid.NodeID) bool {
			return slices.Contains(before, id)
		})
		if sent := plug(true, others...); len(sent) != 1 || sent[0].Event != alerts.End {
			t.Errorf("without the links of %v, its repair sends %+v", before, sent)
		}
	}
}

func TestAVolumeThatADeadSANHasStoppedIsNotBlamedOnItsDisk(t *testing.T) {
	l := runningLab(t, 3)
	l.create(1, 2, 1)
	owner := l.server(1)
	l.other(owner).pull(true)
	l.pass(2 * second)
	for _, b := range l.boxes {
		b.plug(false)
	}
	owner.kill()
	owner.start(true)
	l.pass(5 * second)
	s := l.box(1).status()
	for _, f := range report.Findings(s.Problems) {
		if aboutSAN := strings.Contains(f.What, "SAN"); f.Urgent != aboutSAN || s.Volumes[0].Health != "down" {
			t.Errorf("the volume is %s: %+v", s.Volumes[0].Health, f)
		}
	}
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
