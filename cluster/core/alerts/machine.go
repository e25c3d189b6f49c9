package alerts

import (
	"cmp"
	"slices"

	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

const (
	second = int64(1e9)
	minute = 60 * second
	hour   = 60 * minute
	dayMs  = int64(24 * 3600_000)
	msNs   = int64(1e6)
)

// Observation is what a node knows at one time.
type Observation struct {
	NowNs  int64 // monotonic
	WallMs int64 // the cluster's Unix time
	Status *report.Status
	Own    []report.Problem // problems and notices that only this node knows

	Channels       []Channel // that this node can use
	TargetsVersion uint64    // changes with the settings of the channels
}

// serving reports whether the node is a working member of a quorum.
func (o *Observation) serving() bool { return o.Status.Leader != 0 && o.Status.LeaseValid }

// runsMachine is false for a node of an earlier release, which only runs its notify command.
func runsMachine(n *report.NodeStatus) bool { return membership.CapAlerts.At(n.MaxFeature) }

// running returns the leader, and then by id this node and those that are up. A node that lacks
// CPU time may miss the leader's heartbeats, and must not decide in its place.
func (o *Observation) running() (out []*report.NodeStatus) {
	s := o.Status
	for i := range s.Nodes {
		switch n := &s.Nodes[i]; {
		case n.ID == s.Leader:
			out = slices.Insert(out, 0, n)
		case n.State == "up" || n.ID == s.Self:
			out = append(out, n)
		}
	}
	return out
}

// Peers returns the other nodes with which the book is exchanged.
func (o *Observation) Peers() (out []raid.NodeID) {
	for _, n := range o.running() {
		if n.ID != o.Status.Self && runsMachine(n) {
			out = append(out, n.ID)
		}
	}
	return out
}

// channelsOf returns this node's channels that are c, or are of the kind c.
func (o *Observation) channelsOf(c Channel) []Channel {
	return slices.DeleteFunc(slices.Clone(o.Channels), func(x Channel) bool {
		kind, _ := x.Split()
		return x != c && kind != c
	})
}

// Senders returns the nodes that can use a channel, in the order in which they try.
func (o *Observation) Senders(c Channel) (out []raid.NodeID) {
	for _, n := range o.running() {
		can := len(o.channelsOf(c)) > 0
		if n.ID != o.Status.Self {
			can = runsMachine(n) && can
			if c == Command {
				can = runsMachine(n) && !n.NoAlerts
			}
		}
		if can {
			out = append(out, n.ID)
		}
	}
	return out
}

// decider returns the node that raises and ends the cluster's alerts; 0: no channel exists.
func (o *Observation) decider() raid.NodeID {
	return cmp.Or(slices.Concat(o.Senders(Webhook), o.Senders(Mail), o.Senders(Command))...)
}

// Reachable reports whether a running node has a channel for alerts.
func (o *Observation) Reachable() bool { return o.decider() != 0 }

// olderNodeNotifies reports whether a node of an earlier release runs the notify command for the
// cluster. It does so if it is the first that has one.
func (o *Observation) olderNodeNotifies() bool {
	for _, n := range o.running() {
		if !n.NoAlerts {
			return n.ID != o.Status.Self && !runsMachine(n)
		}
	}
	return false
}

// NodeName returns the name of a member, or "".
func (o *Observation) NodeName(id raid.NodeID) string {
	for i := range o.Status.Nodes {
		if n := &o.Status.Nodes[i]; n.ID == id {
			return n.Name
		}
	}
	return ""
}

// Machine is one node's part in alerting.
type Machine struct {
	self    raid.NodeID
	book    Book
	changes uint64
	now     *Observation // nil before the first step

	cluster, own tracker
	service      service
	outboxes     map[Channel]*outbox
}

// New returns the machine of a node, with what its previous process has stored.
func New(self raid.NodeID, book Book, stamp Stamp) *Machine {
	m := &Machine{self: self, book: Book{Nodes: map[raid.NodeID]NodeReport{}}, outboxes: map[Channel]*outbox{}}
	m.cluster, m.own = newTracker(0), newTracker(self)
	m.service = service{stamp: stamp, peers: map[raid.NodeID]peerService{}}
	m.merge(&book)
	return m
}

// Step takes the present state of the cluster, about once a second.
func (m *Machine) Step(o *Observation) {
	m.now = o
	if m.service.step(o) {
		m.changes++
	}
	s := o.Status
	own := slices.Clone(o.Own)
	for i := range own {
		if slices.ContainsFunc(s.Problems, func(c report.Problem) bool { return c.Key == own[i].Cause }) {
			own[i].Quiet = report.QuietInfo // the cluster reports it
		}
	}
	calm := m.calm()
	// A node that has just started may briefly lack its disks and links.
	steady := !calm && !m.muted() && o.serving() && o.NowNs-max(m.service.sinceNs, m.service.plannedNs) >= settleNs
	m.cluster.observe(o, s.Alerts(), calm, steady, &m.book)
	m.own.observe(o, own, calm, steady, &m.book)
	m.withdrawQuorumAlerts()
	if m.muted() {
		m.service.compared = true // an outage that is over by now was expected
	} else if o.decider() == m.self {
		m.raiseOutage()
		m.decide(&m.cluster)
	}
	if o.Reachable() && !m.muted() {
		m.decide(&m.own)
	}
	m.book.prune(o.WallMs)
	m.tendAll()
}

// Changes counts the changes that should be stored, and passed on to the other nodes.
func (m *Machine) Changes() uint64 { return m.changes }

// Book returns a copy of the book.
func (m *Machine) Book() Book { return m.book.Clone() }

// Exchange is what one node tells another.
type Exchange struct {
	From    raid.NodeID `json:"from"`
	Book    Book        `json:"book"`
	Service ServiceAges `json:"service"`
}

// Share returns what this node knows.
func (m *Machine) Share(nowNs int64) *Exchange {
	return &Exchange{From: m.self, Book: m.Book(), Service: m.service.ages(nowNs)}
}

// Receive takes what another node knows.
func (m *Machine) Receive(nowNs int64, x *Exchange) {
	m.service.hear(nowNs, x.From, x.Service)
	m.merge(&x.Book)
	if m.now != nil && nowNs-m.now.NowNs < settleNs { // the other node may be about to deliver
		m.withdrawQuorumAlerts()
	}
}

func (m *Machine) merge(theirs *Book) {
	var wallMs int64
	if m.now != nil {
		wallMs = m.now.WallMs
	}
	changed := map[string]bool{}
	for _, a := range theirs.Alerts {
		if a != nil && a.ID != "" && a.Stage > 0 && m.book.mergeAlert(a) {
			changed[a.ID] = true
		}
	}
	m.book.prune(wallMs)
	for _, a := range m.book.Alerts { // an alert that was pruned again is no news
		if changed[a.ID] {
			m.changes++
		}
	}
	if theirs.Mute.Version > m.book.Mute.Version {
		m.book.Mute = theirs.Mute
		m.changes++
	}
	for id, r := range theirs.Nodes {
		if r.Version > m.book.Nodes[id].Version {
			m.book.Nodes[id] = r
			m.changes++
		}
	}
}
