package alerts

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/raid"
)

const (
	// takeOverNs is how long a node waits for each node before it that neither delivers nor fails.
	// It is longer than any attempt may take.
	takeOverNs = 90 * second
	// A failed attempt is repeated soon, and less often after slowAfterNs of failure.
	retryNs, slowRetryNs, slowAfterNs = 10 * second, 5 * minute, 10 * minute
	// heartbeatNs is half of the deadline that Uptime Kuma has by default.
	heartbeatNs  = 30 * second
	failureBytes = 300
)

// Message is one message to send. That for the channel Heartbeat is empty.
type Message struct {
	Event     Event
	Change    Change
	Key       string
	Summary   string // what has happened and what is at risk, in a few words
	What, Do  string
	Details   string // what What adds to Summary
	Unhealthy int    // at an end: the volumes that are still degraded or not served
	Urgent    bool
	Cluster   string
	Origin    string // the node that alone knows the problem; empty: all do
	BeganMs   int64
	LastedSec int64

	id    string
	stage int
}

// outbox is this node's progress on one channel.
type outbox struct {
	targetsVersion uint64
	owedNs         map[string]int64 // by alert id: since when a message is owed
	failures       map[string]int   // by alert id
	failingNs      int64            // since when; 0: the last attempt succeeded
	nextNs         int64            // no attempt before
}

// failureKey is the key of the problem that a channel fails.
func failureKey(c Channel) string { return "alerts-" + string(c) }

// tendAll gives each usable channel an outbox, and forgets the failures of the others.
func (m *Machine) tendAll() {
	o := m.now
	maps.DeleteFunc(m.outboxes, func(c Channel, box *outbox) bool {
		return !slices.Contains(o.Channels, c) || box.targetsVersion != o.TargetsVersion
	})
	for c := range m.book.Nodes[m.self].Channels {
		if m.outboxes[c] == nil {
			m.setFailure(c, "")
		}
	}
	for _, c := range o.Channels {
		if m.outboxes[c] == nil {
			m.outboxes[c] = &outbox{targetsVersion: o.TargetsVersion}
		}
		if c != Heartbeat {
			m.tend(c)
		}
	}
}

// tend subscribes a channel to the open alerts, and notes which messages it is owed.
func (m *Machine) tend(c Channel) {
	o, box := m.now, m.outboxes[c]
	kind, _ := c.Split()
	owed := map[string]int64{}
	for _, a := range m.book.Alerts {
		stage, subscribed := a.Sent[c]
		joint, jointly := a.Sent[kind] // the previous release mails all recipients together
		wanted := (a.Open() || jointly) && !slices.Contains(a.Causes, failureKey(c))
		if (wanted && !subscribed) || (subscribed && joint > stage) {
			a.Sent[c] = joint
			m.changes++
		}
		if a.Owes(c) && c == Command && a.Node == 0 && o.olderNodeNotifies() {
			a.Sent[c] = a.Stage
			m.changes++
		}
		if since, known := box.owedNs[a.ID]; a.Owes(c) && known && !m.muted() {
			owed[a.ID] = since
		} else if a.Owes(c) {
			owed[a.ID] = o.NowNs
		}
	}
	box.owedNs = owed
	if len(owed) == 0 { // another node may have delivered what this one could not
		*box = outbox{targetsVersion: o.TargetsVersion}
		m.setFailure(c, "")
	}
}

// ahead counts the nodes that come before this one on a channel, and are not known to fail.
// first, if it can, comes before all others.
func (m *Machine) ahead(c Channel, first raid.NodeID) (count int64) {
	order := m.now.Senders(c)
	if slices.Contains(order, first) {
		order = slices.Insert(slices.DeleteFunc(order, func(id raid.NodeID) bool { return id == first }), 0, first)
	}
	for _, id := range order[:max(slices.Index(order, m.self), 0)] {
		if m.book.Nodes[id].Channels[c].Failure == "" {
			count++
		}
	}
	return count
}

// Next returns the message that this node should send through a channel now, or nil. The caller
// reports the outcome with Done before it asks again.
func (m *Machine) Next(c Channel) *Message {
	o, box := m.now, m.outboxes[c]
	if box == nil || o.NowNs < box.nextNs {
		return nil
	}
	if c == Heartbeat {
		if !serves(o) || m.ahead(c, 0) > 0 {
			return nil
		}
		return &Message{}
	}
	if m.muted() {
		return nil
	}
	if m.service.sinceNs == 0 && o.NowNs-m.service.startedNs < settleNs {
		return nil // the others may have sent what its stored book still owes
	}
	var next *Alert
	blocked := map[string]bool{} // messages about one object keep their order
	for _, a := range m.book.Alerts {
		sinceNs, owed := box.owedNs[a.ID]
		if !owed || !a.Owes(c) || blocked[report.ObjectOf(a.Key)] {
			continue
		}
		blocked[report.ObjectOf(a.Key)] = true
		mine := o.NowNs-sinceNs >= m.ahead(c, a.Node)*takeOverNs
		// A message that the receiver rejects must not hold up the others.
		if mine && (next == nil || box.failures[a.ID] < box.failures[next.ID]) {
			next = a
		}
	}
	if next == nil {
		return nil
	}
	return m.message(next, c)
}

func (m *Machine) message(a *Alert, c Channel) *Message {
	o := m.now
	x := &Message{Event: a.Event, Key: a.Key, What: a.What, Do: a.Do, Urgent: len(a.Urgent) > 0,
		Cluster: o.Status.Name, Origin: o.NodeName(a.Node), BeganMs: a.BeganMs,
		LastedSec: max(o.WallMs-a.BeganMs, 0) / 1000, id: a.ID, stage: a.Stage}
	x.Summary, x.Details = cmp.Or(a.Headline, a.What), a.Details
	if a.Risk != "" && (a.Open() || a.Sent[c] == 0) {
		x.Summary += "; " + a.Risk
	}
	switch {
	case a.Sent[c] == 0 && a.Open():
		x.Event = Begin
	case a.Sent[c] > 0 && a.Open():
		x.Change = a.Change
	case a.Sent[c] == 0: // it has ended before it could be delivered, so its end follows
		x.Event, x.stage = Begin, a.Stage-1
	case !a.Open():
		x.LastedSec = max(a.RaisedMs-a.BeganMs, 0) / 1000
		for name := range m.cluster.objects { // they may still resync when the cause is gone
			if a.RiskRank > 0 && report.IsVolumeHealth(name) {
				x.Unhealthy++
			}
		}
	}
	return x
}

// SendsAlerts reports whether this node has channels for alerts, and none of them is failing. Nodes
// without a quorum then leave the alert to this one.
func (m *Machine) SendsAlerts() (sends bool) {
	for c := range m.outboxes {
		if c != Heartbeat && m.book.Nodes[m.self].Channels[c].Failure != "" {
			return false
		}
		sends = sends || c != Heartbeat
	}
	return sends
}

// serves reports whether the cluster serves volumes, or could if it had any.
func serves(o *Observation) bool {
	served := func(v report.VolumeStatus) bool {
		return (v.Health == "healthy" || v.Health == "degraded") && v.Condition != report.Unreachable
	}
	return o.serving() && (len(o.Status.Volumes) == 0 || slices.ContainsFunc(o.Status.Volumes, served))
}

// Done takes the outcome of an attempt: failure is empty after a success. It reports whether the
// channel has just begun to fail.
func (m *Machine) Done(c Channel, x *Message, failure string) (beganToFail bool) {
	o, box := m.now, cmp.Or(m.outboxes[c], &outbox{}) // the target may have been removed meanwhile
	m.setFailure(c, clip(failure, failureBytes))
	if failure != "" {
		if beganToFail = box.failingNs == 0; beganToFail {
			box.failingNs, box.failures = o.NowNs, map[string]int{}
		}
		box.failures[x.id]++
		box.nextNs = o.NowNs + retryNs
		if o.NowNs-box.failingNs >= slowAfterNs {
			box.nextNs = o.NowNs + slowRetryNs
		}
		if c == Heartbeat {
			box.nextNs = min(box.nextNs, o.NowNs+heartbeatNs)
		}
		return beganToFail
	}
	box.failingNs, box.failures = 0, nil
	if c == Heartbeat { // its successes are not shared: that would be a write every minute
		box.nextNs = o.NowNs + heartbeatNs
		return false
	}
	if a := m.book.find(x.id); a != nil {
		a.Sent[c] = max(a.Sent[c], x.stage)
	}
	m.report(c, Attempts{SentMs: o.WallMs})
	m.changes++
	return false
}

// RetryNow ends the pause after a failure, because a test of the channel has succeeded.
func (m *Machine) RetryNow(c Channel) {
	if box := m.outboxes[c]; box != nil && box.failingNs != 0 {
		box.nextNs = 0
	}
}

func (m *Machine) setFailure(c Channel, failure string) {
	m.report(c, Attempts{SentMs: m.book.Nodes[m.self].Channels[c].SentMs, Failure: failure})
}

// report replaces this node's report, of which copies of the book share the map.
func (m *Machine) report(c Channel, x Attempts) {
	r := m.book.Nodes[m.self]
	if r.Channels[c] == x {
		return
	}
	channels := map[Channel]Attempts{}
	maps.Copy(channels, r.Channels)
	channels[c] = x
	m.book.Nodes[m.self] = NodeReport{Version: r.Version + 1, Channels: channels}
	m.changes++
}

// Delivery describes a channel across all nodes.
type Delivery struct {
	Nodes   []string // the running nodes that can use it
	Pending int      // alerts about which it is owed a message
	SentMs  int64    // the last success; 0: none is known
	Failure string   // why it fails; empty: it does not
}

// Delivery returns the state of a channel, or of all channels of a kind together.
func (m *Machine) Delivery(kind Channel) (d Delivery) {
	if m.now == nil {
		return d
	}
	channels := m.now.channelsOf(kind)
	if len(channels) == 0 { // other nodes may have a command
		channels = []Channel{kind}
	}
	for _, c := range channels {
		x := m.delivery(c)
		d = Delivery{Nodes: x.Nodes, Pending: max(d.Pending, x.Pending), SentMs: max(d.SentMs, x.SentMs),
			Failure: cmp.Or(d.Failure, x.Failure)}
	}
	return d
}

func (m *Machine) delivery(c Channel) (d Delivery) {
	for _, a := range m.book.Alerts {
		if a.Owes(c) {
			d.Pending++
		}
	}
	for _, r := range m.book.Nodes {
		d.SentMs = max(d.SentMs, r.Channels[c].SentMs)
	}
	failing := 0
	for _, id := range m.now.Senders(c) {
		d.Nodes = append(d.Nodes, m.now.NodeName(id))
		if failure := m.book.Nodes[id].Channels[c].Failure; failure != "" {
			failing++
			if d.Failure == "" {
				d.Failure = fmt.Sprintf("on %s: %s", m.now.NodeName(id), failure)
			}
		}
	}
	if (c == Heartbeat && failing < len(d.Nodes)) || (c != Heartbeat && d.Pending == 0) {
		d.Failure = "" // another node has succeeded
	}
	return d
}

// Failures returns what the status should say about a mute and about failing channels. The notify
// command and the heartbeat cause only notices: scripts expect the cluster to stay HEALTHY.
func (m *Machine) Failures() (problems, notices []report.Problem) {
	if m.now == nil {
		return nil, nil
	}
	if m.muted() {
		notices = append(notices, m.muteNotice())
	}
	for _, c := range slices.Compact(slices.Sorted(slices.Values(append([]Channel{Command}, m.now.Channels...)))) {
		d := m.delivery(c)
		_, address := c.Split()
		if d.Failure == "" {
			continue
		}
		p := report.Problem{Key: failureKey(c), Alerting: report.Alerting{PatienceNs: slowAfterNs},
			What: fmt.Sprintf("alerts cannot be delivered by %s (%d waiting), %s",
				strings.Replace(string(c), ":", " to ", 1), d.Pending, d.Failure),
			Do: "they are retried. Repair the receiver, or correct it with clade alert set; then: clade alert test"}
		if address != "" {
			p.Kind, p.Of = "recipients get no alerts by mail", address
		}
		switch c {
		case Heartbeat:
			p.What = "the heartbeat URL cannot be called, " + d.Failure
			notices = append(notices, p)
		case Command:
			p.Do = "they are retried. The node's log has the output of the command in config.toml; " +
				"to try it: clade alert test"
			notices = append(notices, p)
		default:
			problems = append(problems, p)
		}
	}
	return problems, notices
}
