// Package notify sends the cluster's alerts: to a webhook, by mail, and through the command in the
// key notify of config.toml. Package alerts decides what is sent, and by which node. This package
// gives it a clock, files and connections.
//
// notify.go has the loop, peers.go the requests between nodes, and files.go what outlasts a
// restart. The other files each have one kind of target.
package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/alerts"
	"clade/cluster/core/report"
	"clade/cluster/local/clock"
	"clade/membership"
	"clade/raid"
)

const (
	stepEvery = time.Second
	// sendTimeout limits one attempt to call a webhook, or to connect to a mail server.
	sendTimeout = 20 * time.Second
	// mailTimeout lets a server scan a mail before it confirms; an earlier retry would be a copy.
	// It is shorter than the time after which another node takes over.
	mailTimeout = 80 * time.Second
)

// Look is what the node knows of its cluster.
type Look struct {
	Status  *report.Status
	Own     []report.Problem // problems and notices that only this node knows
	WallMs  int64            // the cluster's time
	Targets membership.AlertTargets
}

// Options connects a Notifier to its node.
type Options struct {
	Self    raid.NodeID
	Node    string // its name
	Cluster string
	Dir     string // its data directory
	Command string // for the shell; empty: none
	Log     *slog.Logger

	Look    func() *Look                                           // returns nil while the node starts
	Targets func(context.Context) (membership.AlertTargets, error) // more recent than those of Look
	Ask     func(ctx context.Context, to raid.NodeID, request json.RawMessage) (json.RawMessage, error)
	Record  func(api.Event)

	Announce func(sendsAlerts bool) // called when alerts.Machine.SendsAlerts changes
}

// Notifier sends a node's alerts. It is safe for concurrent use.
type Notifier struct {
	opt   Options
	files files // only Run uses them

	dialMail func(ctx context.Context, network, address string) (net.Conn, error)

	mu      sync.Mutex
	machine *alerts.Machine
	now     *alerts.Observation // nil before the first step
	targets membership.AlertTargets
	sending map[alerts.Channel]bool
	peers   map[raid.NodeID]*peer
}

// New returns a Notifier that continues where the node's previous process stopped.
func New(opt Options) *Notifier {
	n := &Notifier{opt: opt, files: files{dir: opt.Dir, log: opt.Log}, sending: map[alerts.Channel]bool{},
		peers: map[raid.NodeID]*peer{}, dialMail: (&net.Dialer{Timeout: sendTimeout}).DialContext}
	book, stamp := n.files.load()
	n.machine = alerts.New(opt.Self, book, stamp)
	return n
}

// Run sends alerts until stop is closed. It does not wait for a slow receiver.
func (n *Notifier) Run(stop <-chan struct{}) {
	var tasks sync.WaitGroup
	ctx, cancel := context.WithCancel(context.Background())
	tick := time.NewTicker(stepEvery)
	defer tick.Stop()
	announced := false
	for {
		select {
		case <-stop:
			cancel()
			tasks.Wait()
			n.store(true)
			return
		case <-tick.C:
		}
		if look := n.opt.Look(); look != nil {
			if sends := n.step(ctx, look, &tasks); sends != announced {
				announced = sends
				n.opt.Announce(sends)
			}
			n.store(false)
		}
	}
}

// step advances the machine, and starts the exchanges and deliveries that are due.
func (n *Notifier) step(ctx context.Context, look *Look, tasks *sync.WaitGroup) (sendsAlerts bool) {
	o := &alerts.Observation{NowNs: clock.BootNs(), WallMs: look.WallMs, Status: look.Status, Own: look.Own,
		Channels: n.channels(&look.Targets), TargetsVersion: look.Targets.Version}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.now, n.targets = o, look.Targets
	n.machine.Step(o)
	for _, id := range n.stalePeers() {
		tasks.Go(func() { n.refresh(ctx, id) })
	}
	for _, c := range o.Channels {
		if !n.sending[c] && n.machine.Next(c) != nil {
			n.sending[c] = true
			tasks.Go(func() { n.deliver(ctx, c) })
		}
	}
	return n.machine.SendsAlerts()
}

// channels returns those that this node can use.
func (n *Notifier) channels(t *membership.AlertTargets) (out []alerts.Channel) {
	exists := map[alerts.Channel]bool{alerts.Webhook: t.Secrets.Webhook != "",
		alerts.Command: n.opt.Command != "", alerts.Heartbeat: t.Secrets.Heartbeat != ""}
	for _, c := range alerts.Channels {
		if exists[c] {
			out = append(out, c)
		}
	}
	for _, address := range t.Mail.To {
		out = append(out, alerts.MailTo(address))
	}
	return slices.Compact(slices.Sorted(slices.Values(out)))
}

// deliver sends the next message of a channel. It consults the other nodes before, because one may
// have sent the message already, and informs them immediately afterwards.
func (n *Notifier) deliver(ctx context.Context, c alerts.Channel) {
	if c != alerts.Heartbeat {
		n.exchangeWithAll(ctx)
		defer n.exchangeWithAll(ctx)
	}
	n.mu.Lock()
	x, targets := n.machine.Next(c), n.targets
	n.mu.Unlock()
	failure := ""
	if x != nil {
		failure = n.send(ctx, c, &targets, x)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sending[c] = false
	aborted := failure != "" && (ctx.Err() != nil || targets.Version != n.targets.Version)
	if x == nil || aborted || !n.machine.Done(c, x, failure) {
		return
	}
	n.opt.Log.Error("an alert target fails; retrying", "target", c, "err", failure)
	n.opt.Record(api.Event{Severity: api.SeverityWarning, Kind: api.EventNode, By: api.ByClade,
		Outcome: api.OutcomeFailed, EventObjects: api.EventObjects{Node: n.opt.Node},
		Message: n.opt.Node + ": the alert target " + string(c) + " fails, and is retried: " + failure})
}

// send makes one attempt, and returns why it has failed, without secrets, or "".
func (n *Notifier) send(ctx context.Context, c alerts.Channel, t *membership.AlertTargets, x *alerts.Message) string {
	kind, address := c.Split()
	timeouts := map[alerts.Channel]time.Duration{alerts.Command: commandTimeout, alerts.Mail: mailTimeout}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(timeouts[kind], sendTimeout))
	defer cancel()
	var err error
	switch kind {
	case alerts.Webhook:
		err = postWebhook(ctx, t.Secrets.Webhook, x)
	case alerts.Heartbeat:
		err = callHeartbeat(ctx, t.Secrets.Heartbeat)
	case alerts.Mail:
		err = n.sendMail(ctx, t, address, x)
	case alerts.Command:
		err = n.runCommand(ctx, x)
	}
	if err == nil {
		return ""
	}
	failure := withoutSecrets(err.Error(), &t.Secrets)
	if ctx.Err() != nil {
		failure = "no answer in time"
	}
	if address != "" {
		return "to " + address + ": " + failure
	}
	return failure
}

// withoutSecrets cleans a text from a server, which may repeat what it was sent.
func withoutSecrets(text string, x *membership.AlertSecrets) string {
	for _, secret := range slices.Concat(urlSecrets(x.Webhook), urlSecrets(x.Heartbeat), []string{x.MailPassword}) {
		if len(secret) > 1 {
			text = strings.ReplaceAll(text, secret, "(secret)")
		}
	}
	return oneLine(text)
}

// store writes what has changed. stopped says that the process ends in an orderly way.
func (n *Notifier) store(stopped bool) {
	n.mu.Lock()
	changes, book, stamp := n.machine.Changes(), n.machine.Book(), n.machine.Stamp()
	started := n.now != nil
	inUse := started && n.now.Reachable()
	n.mu.Unlock()
	if !started {
		return
	}
	n.files.storeBook(&book, changes)
	stamp.Stopped = stamp.Stopped || stopped
	n.files.storeStamp(stamp, inUse)
}

// Delivery returns the state of a channel across all nodes.
func (n *Notifier) Delivery(c alerts.Channel) alerts.Delivery {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machine.Delivery(c)
}

// MutedUntilMs returns when the present mute ends, or 0 if there is none.
func (n *Notifier) MutedUntilMs() int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machine.MutedUntilMs()
}

// Book returns the recent alerts.
func (n *Notifier) Book() alerts.Book {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machine.Book()
}

// Failures returns what the status should say about a mute and about failing targets.
func (n *Notifier) Failures() (problems, notices []report.Problem) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machine.Failures()
}
