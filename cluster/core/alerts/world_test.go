package alerts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

const day = 24 * hour

// world is a cluster of machines, with the statuses that its nodes would see.
type world struct {
	t     *testing.T
	nowNs int64
	nodes []*node

	problems, notices []report.Problem // besides those that follow from the nodes
	broken            bool             // the receiver fails
	rejected          string           // it refuses messages with this key
	closed            Channel          // it alone fails
	received          []string         // "begin node-3"
	heartbeats        int
	siteOff           bool
}

type node struct {
	id       raid.NodeID
	machine  *Machine // nil: it is down
	channels []Channel
	own      []report.Problem
	draining bool
	offline  bool // it cannot reach the receiver
	cut      bool // it reaches nothing
	older    bool // it runs the previous release
	shared   uint64

	book  Book // as stored
	stamp Stamp
}

func newWorld(t *testing.T, nodes int, channels ...Channel) *world {
	w := &world{t: t, nowNs: hour}
	for i := range nodes {
		n := &node{id: raid.NodeID(i + 1), channels: channels}
		w.nodes = append(w.nodes, n)
		n.start()
	}
	w.run(minute)
	return w
}

func (n *node) start() { n.machine, n.shared = New(n.id, n.book, n.stamp), ^uint64(0) }

func (n *node) crash() { n.book, n.stamp, n.machine = n.machine.Book(), n.machine.Stamp(), nil }

func (n *node) stop() {
	n.crash()
	n.draining, n.stamp.Stopped = true, true
}

func (n *node) reaches(other *node) bool {
	return other.machine != nil && (other == n || (!n.cut && !other.cut))
}

func (w *world) status(self *node) *report.Status {
	s := &report.Status{Name: "lab", Self: self.id, Problems: slices.Clone(w.problems), Notices: w.notices}
	up := 0
	for _, n := range w.nodes {
		x := report.NodeStatus{ID: n.id, Name: "n" + string(rune('0'+n.id)), State: "up", Draining: n.draining,
			MaxFeature: int(membership.CapAlerts), NoAlerts: !slices.Contains(n.channels, Command)}
		if n.older {
			x.MaxFeature--
		}
		switch {
		case !self.reaches(n):
			x.State = "down"
			p := report.Problem{Key: report.NodeKey(n.id), What: x.Name + " is down"}
			if n.draining {
				p.Alerting = report.Alerting{Planned: true, PatienceNs: report.RebootNs}
			}
			s.Problems = append(s.Problems, p, report.Problem{Key: "volume-1", Cause: p.Key})
		case n.draining:
			s.Problems = append(s.Problems, report.Problem{Key: report.NodeKey(n.id) + "-drain",
				Alerting: report.Alerting{Quiet: report.QuietChoice}})
		}
		if self.reaches(n) {
			if up++; up == 1 {
				s.Leader = n.id
			}
		}
		s.Nodes = append(s.Nodes, x)
	}
	if s.LeaseValid = 2*up > len(w.nodes); !s.LeaseValid {
		s.Leader, s.Problems = 0, []report.Problem{{Key: report.QuorumKey, Urgent: true}}
	}
	if w.siteOff {
		s.Problems = []report.Problem{{Key: report.SiteOffKey, Urgent: true,
			Alerting: report.Alerting{PatienceNs: report.RebootNs}}}
	}
	return s
}

// run passes time in steps of a second. Long periods have the longest steps that are no gap.
func (w *world) run(ns int64) {
	stepNs := second
	if ns > hour {
		stepNs = settleNs - second
	}
	for end := w.nowNs + ns; w.nowNs < end; {
		w.nowNs += stepNs
		for _, n := range w.nodes {
			if n.machine != nil && !n.older {
				w.step(n)
			}
		}
	}
}

func (w *world) step(n *node) {
	m, s := n.machine, w.status(n)
	problems, notices := m.Failures()
	s.Problems, s.Notices = append(s.Problems, problems...), slices.Concat(s.Notices, notices)
	m.Step(&Observation{NowNs: w.nowNs, WallMs: 1e12 + w.nowNs/msNs, Status: s, Own: n.own, Channels: n.channels})
	for _, c := range n.channels {
		x := m.Next(c)
		if x != nil && c != Heartbeat { // as in package notify
			w.exchange(n)
			x = m.Next(c)
		}
		switch {
		case x == nil:
		case w.broken || c == w.closed || n.offline || n.cut || (x.Key != "" && x.Key == w.rejected):
			m.Done(c, x, "refused")
		case c == Heartbeat:
			w.heartbeats++
			m.Done(c, x, "")
		default:
			w.received = append(w.received, label(x))
			m.Done(c, x, "")
		}
	}
	if n.shared != m.Changes() {
		w.exchange(n)
	}
}

// label describes a message as in "begin node-3" or "worse disk-1".
func label(x *Message) string {
	return fmt.Sprint(cmp.Or(string(x.Change), string(x.Event)), " ", x.Key)
}

func (w *world) exchange(n *node) {
	m := n.machine
	n.shared = m.Changes()
	for _, other := range w.nodes {
		if other != n && n.reaches(other) && !other.older {
			other.machine.Receive(w.nowNs, w.overTheWire(m))
			m.Receive(w.nowNs, w.overTheWire(other.machine))
		}
	}
}

func (w *world) overTheWire(m *Machine) (x *Exchange) {
	raw, err := json.Marshal(m.Share(w.nowNs))
	if err != nil || json.Unmarshal(raw, &x) != nil {
		w.t.Fatal(err)
	}
	return x
}

// expect passes time, and compares the messages since its last call.
func (w *world) expect(ns int64, want ...string) {
	w.t.Helper()
	w.run(ns)
	if !slices.Equal(w.received, want) {
		w.t.Fatalf("received %q, not %q", w.received, want)
	}
	w.received = nil
}

// reboot stops a node on purpose. Its disks resync afterwards.
func (w *world) reboot(n *node, awayNs int64) {
	n.draining = true
	w.run(3 * second)
	n.stop()
	before := w.problems
	w.problems = append(slices.Clone(before), report.Problem{Key: "copies"}) // an effect without a stated cause
	w.run(awayNs)
	n.start()
	resync := report.Problem{Key: "volume-1", Alerting: report.Alerting{PatienceNs: hour}}
	w.problems = append(slices.Clone(before), resync, report.Problem{Key: report.PathKey(n.id, 0)})
	w.run(2 * second)
	w.problems = w.problems[:len(w.problems)-1] // its link has come up
	n.draining = false
	w.run(awayNs / 2)
	w.problems = before
}

func (w *world) failures() string {
	problems, notices := w.nodes[len(w.nodes)-1].machine.Failures()
	var texts []string
	for _, p := range problems {
		texts = append(texts, "problem "+p.Key)
	}
	for _, p := range notices {
		texts = append(texts, "note "+p.Key)
	}
	return strings.Join(texts, ", ")
}
