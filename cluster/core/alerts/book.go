package alerts

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/raid"
)

// Channel is a way to reach the operator.
type Channel string

// The channels. Heartbeat carries no alerts, but fails and moves between nodes as the others do.
const (
	Command   Channel = "notify" // in config.toml of some nodes
	Webhook   Channel = "webhook"
	Mail      Channel = "mail"
	Heartbeat Channel = "heartbeat"
)

// MailTo returns the channel to one recipient. Each has its own, so that a closed mailbox delays
// nobody else.
func MailTo(address string) Channel { return Mail + ":" + Channel(address) }

// Split returns one of Channels, and for mail the recipient.
func (c Channel) Split() (kind Channel, address string) {
	name, address, _ := strings.Cut(string(c), ":")
	return Channel(name), address
}

// Channels lists all kinds of channels.
var Channels = []Channel{Webhook, Mail, Command, Heartbeat}

// Event is the occasion of a message.
type Event string

// The events.
const (
	Begin    Event = "begin"
	Reminder Event = "reminder"
	End      Event = "end"
	Test     Event = "test"
)

// Change says why an open alert has another Begin. Receivers know no other event for that.
type Change string

// The changes.
const (
	Worse    Change = "worse"
	Improved Change = "improved"
	Changed  Change = "changed" // to another problem that is as bad
)

const (
	keepMs    = 7 * dayMs // how long an ended alert is remembered, and retried
	maxAlerts = 128       // a book has to fit into one message between nodes
)

// Alert is one cause with its effects, from its first message to its last.
type Alert struct {
	ID   string      `json:"id"`
	Key  string      `json:"key"`            // of its first main problem
	Node raid.NodeID `json:"node,omitempty"` // the only node that knows the problem; 0: all do
	What string      `json:"what"`
	Do   string      `json:"do"`
	// What in parts, in the order of a message. The previous release has none of them.
	Headline string `json:"headline,omitempty"`
	Risk     string `json:"risk,omitempty"`
	Details  string `json:"details,omitempty"`

	// How bad its latest message said things are.
	Ranks    map[string]report.Rank `json:"ranks,omitempty"`     // of its causes, by object
	RiskRank report.Rank            `json:"risk_rank,omitempty"` // of the volumes that they affect

	Causes []string `json:"causes"`           // keys of problems; their objects keep it open
	Urgent []string `json:"urgent,omitempty"` // keys of the problems that it has reported as urgent
	Notice bool     `json:"notice,omitempty"` // its cause leaves the cluster HEALTHY
	// Withdrawn says that it has ended as redundant, so only those who got it are told of its end.
	Withdrawn bool `json:"withdrawn,omitempty"`

	// Times on the cluster's wall clock.
	BeganMs  int64 `json:"began_ms"`
	RaisedMs int64 `json:"raised_ms"` // when its latest message became due

	Stage  int             `json:"stage"` // number of its latest message, from 1
	Event  Event           `json:"event"` // of that message
	Change Change          `json:"change,omitempty"`
	Sent   map[Channel]int `json:"sent"` // the stage that each of its channels has received
}

// Open reports whether the alert's cause still exists.
func (a *Alert) Open() bool { return a.Event != End }

// Owes reports whether a channel has yet to receive a message about the alert.
func (a *Alert) Owes(c Channel) bool {
	sent, subscribed := a.Sent[c]
	if a.Key == OutageKey && c != Command && sent > 0 && a.Event == End {
		return false // its first message has said that it is over; only scripts count on an end
	}
	return subscribed && sent < a.Stage && (sent > 0 || !a.Withdrawn)
}

// told reports whether any channel has received a message about the alert.
func (a *Alert) told() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(a.Sent)), func(stage int) bool { return stage > 0 })
}

// Attempts is what a node reports of its deliveries through one channel.
type Attempts struct {
	SentMs  int64  `json:"sent_ms,omitempty"` // its last success
	Failure string `json:"failure,omitempty"` // why it is failing, without secrets
}

// NodeReport is the part of the book that only one node writes.
type NodeReport struct {
	Version  uint64               `json:"version"`
	Channels map[Channel]Attempts `json:"channels,omitempty"`
}

// Book is what the nodes share. Copies converge in whichever order they are merged.
type Book struct {
	Alerts []*Alert                   `json:"alerts,omitempty"` // oldest first
	Nodes  map[raid.NodeID]NodeReport `json:"nodes,omitempty"`
	Mute   Mute                       `json:"mute,omitzero"`
}

// Clone returns a copy that later changes do not affect.
func (b *Book) Clone() Book {
	out := Book{Nodes: maps.Clone(b.Nodes), Mute: b.Mute}
	for _, a := range b.Alerts {
		c := *a
		c.Sent = maps.Clone(a.Sent)
		out.Alerts = append(out.Alerts, &c)
	}
	return out
}

func (b *Book) find(id string) *Alert {
	if i := slices.IndexFunc(b.Alerts, func(a *Alert) bool { return a.ID == id }); i >= 0 {
		return b.Alerts[i]
	}
	return nil
}

// mergeAlert adds what another copy knows of an alert, and reports whether that was new. An end is
// final.
func (b *Book) mergeAlert(theirs *Alert) (changed bool) {
	ours := b.find(theirs.ID)
	if ours == nil {
		ours = &Alert{Sent: map[Channel]int{}}
		b.Alerts = append(b.Alerts, ours)
	}
	endsNow := ours.Open() && !theirs.Open()
	later := ours.Open() == theirs.Open() && theirs.Stage > ours.Stage
	if endsNow || later {
		sent := ours.Sent
		*ours = *theirs
		ours.Sent, changed = sent, true
	}
	for c, stage := range theirs.Sent {
		if have, subscribed := ours.Sent[c]; !subscribed || stage > have {
			ours.Sent[c], changed = stage, true
		}
	}
	return changed
}

// prune sorts the alerts, and drops ended ones that are old or too many.
func (b *Book) prune(wallMs int64) {
	slices.SortFunc(b.Alerts, func(x, y *Alert) int {
		return cmp.Or(cmp.Compare(x.BeganMs, y.BeganMs), cmp.Compare(x.ID, y.ID))
	})
	surplus := len(b.Alerts) - maxAlerts
	b.Alerts = slices.DeleteFunc(b.Alerts, func(a *Alert) bool {
		drop := !a.Open() && (surplus > 0 || wallMs-a.RaisedMs > keepMs)
		if drop {
			surplus--
		}
		return drop
	})
}
