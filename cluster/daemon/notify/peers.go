package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/alerts"
	"clade/cluster/local/clock"
	"clade/cluster/poll"
	"clade/raid"
)

const (
	exchangeTimeout = 3 * time.Second
	// testTimeout is below the time that clients wait for an answer.
	testTimeout = 25 * time.Second
)

// request is what one node asks of another. Requests of other packages have other keys.
type request struct {
	Exchange []byte           `json:"alert_exchange,omitempty"` // JSON of an alerts.Exchange
	Test     []alerts.Channel `json:"alert_test,omitempty"`
	Version  uint64           `json:"alert_version,omitempty"` // of the targets to test
}

// peer is what another node is known to have.
type peer struct {
	term    raid.Term // a new process may have lost the book
	changes uint64    // alerts.Machine.Changes at the last exchange
	known   bool      // there was one in this term
	busy    bool
}

// stalePeers returns the nodes that lack some changes, and marks them busy. The caller holds mu.
func (n *Notifier) stalePeers() (out []raid.NodeID) {
	if !n.now.Reachable() && len(n.now.Channels) == 0 && n.machine.MutedUntilMs() == 0 {
		return nil
	}
	for _, id := range n.now.Peers() {
		p := n.peers[id]
		if term := n.now.Status.Node(id).Term; p == nil || p.term != term {
			p = &peer{term: term}
			n.peers[id] = p
		}
		if !p.busy && (!p.known || p.changes != n.machine.Changes()) {
			p.busy = true
			out = append(out, id)
		}
	}
	return out
}

// refresh brings a stale peer up to date.
func (n *Notifier) refresh(ctx context.Context, id raid.NodeID) {
	n.mu.Lock()
	p, changes := n.peers[id], n.machine.Changes()
	n.mu.Unlock()
	err := n.exchange(ctx, id)
	n.mu.Lock()
	defer n.mu.Unlock()
	p.busy = false
	if err == nil {
		p.known, p.changes = true, changes
	}
}

func (n *Notifier) exchangeWithAll(ctx context.Context) {
	n.mu.Lock()
	ids := n.now.Peers()
	n.mu.Unlock()
	var all sync.WaitGroup
	for _, id := range ids {
		all.Go(func() { _ = n.exchange(ctx, id) }) // a duplicate is better than no alert
	}
	all.Wait()
}

// exchange merges the books of this node and another.
func (n *Notifier) exchange(ctx context.Context, id raid.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	ours, err := n.share()
	if err != nil {
		return err
	}
	var theirs []byte
	if err := n.ask(ctx, id, request{Exchange: ours}, &theirs); err != nil {
		return err
	}
	return n.receive(theirs)
}

func (n *Notifier) share() ([]byte, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return json.Marshal(n.machine.Share(clock.BootNs()))
}

func (n *Notifier) receive(raw []byte) error {
	var x alerts.Exchange
	if err := json.Unmarshal(raw, &x); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.machine.Receive(clock.BootNs(), &x)
	return nil
}

func (n *Notifier) ask(ctx context.Context, id raid.NodeID, q request, reply any) error {
	raw, err := json.Marshal(q)
	if err == nil {
		raw, err = n.opt.Ask(ctx, id, raw)
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(raw, reply)
}

// Answer answers another node's request, if that is about alerts.
func (n *Notifier) Answer(ctx context.Context, text json.RawMessage) (reply json.RawMessage, isOurs bool, err error) {
	var q request
	_ = json.Unmarshal(text, &q) // what is malformed is for someone else to judge
	var answer any
	switch {
	case q.Exchange != nil:
		if err = n.receive(q.Exchange); err == nil {
			answer, err = n.share()
		}
	case q.Test != nil:
		answer = n.testHere(ctx, q)
	default:
		return nil, false, nil
	}
	if err == nil {
		reply, err = json.Marshal(answer)
	}
	return reply, true, err
}

// Mute silences alerts for a time, or ends a mute if that is 0. It returns when the running nodes
// know, or have failed to answer; the others learn it when they are back.
func (n *Notifier) Mute(ctx context.Context, length time.Duration) error {
	for !n.started() {
		if !poll.Sleep(ctx, stepEvery/10) {
			return ctx.Err()
		}
	}
	n.exchangeWithAll(ctx) // the new mute must supersede one that only another node knows
	n.mu.Lock()
	n.machine.Mute(length.Milliseconds())
	n.mu.Unlock()
	n.exchangeWithAll(ctx)
	return nil
}

func (n *Notifier) started() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.now != nil
}

// Test sends a test message through each channel: from the node that would send an alert, or from
// all nodes.
func (n *Notifier) Test(ctx context.Context, allNodes bool) ([]api.AlertTest, error) {
	look := n.opt.Look()
	for look == nil && poll.Sleep(ctx, stepEvery/10) { // the node has just started
		look = n.opt.Look()
	}
	targets, err := n.opt.Targets(ctx)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, err
	}
	o := &alerts.Observation{Status: look.Status, Channels: n.channels(&targets)}
	tests := map[raid.NodeID][]alerts.Channel{}
	for _, c := range alerts.Channels {
		for i, id := range o.Senders(c) {
			if i == 0 || allNodes {
				tests[id] = append(tests[id], c)
			}
		}
	}
	results := make([][]api.AlertTest, len(look.Status.Nodes))
	var all sync.WaitGroup
	for i := range look.Status.Nodes {
		if node := &look.Status.Nodes[i]; tests[node.ID] != nil {
			q := request{Test: tests[node.ID], Version: targets.Version}
			all.Go(func() { results[i] = n.testOn(ctx, node.ID, node.Name, q) })
		}
	}
	all.Wait()
	return slices.Concat(results...), nil
}

func (n *Notifier) testOn(ctx context.Context, id raid.NodeID, name string, q request) (out []api.AlertTest) {
	if id == n.opt.Self {
		return n.testHere(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout+exchangeTimeout)
	defer cancel()
	if err := n.ask(ctx, id, q, &out); err != nil {
		for _, c := range q.Test {
			out = append(out, api.AlertTest{Kind: string(c), Node: name, Error: "no answer: " + err.Error()})
		}
	}
	return out
}

// testHere uses the same code as a real alert.
func (n *Notifier) testHere(ctx context.Context, q request) []api.AlertTest {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	targets, err := n.opt.Targets(ctx)
	for err == nil && targets.Version < q.Version && poll.Sleep(ctx, stepEvery/10) { // this node lags
		targets, err = n.opt.Targets(ctx)
	}
	usable := n.channels(&targets)
	var channels []alerts.Channel
	for _, kind := range q.Test {
		before := len(channels)
		for _, c := range usable {
			if of, _ := c.Split(); of == kind {
				channels = append(channels, c)
			}
		}
		if len(channels) == before {
			channels = append(channels, kind)
		}
	}
	out := make([]api.AlertTest, len(channels))
	var all sync.WaitGroup
	for i, c := range channels {
		kind, address := c.Split()
		out[i] = api.AlertTest{Kind: string(kind), To: address, Node: n.opt.Node}
		if err != nil || targets.Version < q.Version || !slices.Contains(usable, c) {
			out[i].Error = "the node does not know this target yet: try again"
			continue
		}
		all.Go(func() {
			x := &alerts.Message{Event: alerts.Test, Key: "test", Cluster: n.opt.Cluster, Do: "nothing",
				What: "this is a test from node " + n.opt.Node + ", and alerts reach you this way"}
			if out[i].Error = n.send(ctx, c, &targets, x); out[i].Error == "" {
				n.mu.Lock()
				defer n.mu.Unlock()
				n.machine.RetryNow(c)
			}
		})
	}
	all.Wait()
	return out
}
