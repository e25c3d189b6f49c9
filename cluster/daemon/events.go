package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"clade/cluster/api"
	"clade/cluster/core"
	"clade/cluster/core/events"
	"clade/cluster/daemon/disks"
	"clade/cluster/daemon/eventlog"
	"clade/cluster/local/clock"
	"clade/membership"
	"clade/raid"
)

// repeatAfter is how long an event is left out if it repeats the last one about its object.
const repeatAfter = time.Minute

// recorder passes what the core does to the event log. The core's goroutine owns all but the Log.
type recorder struct {
	*eventlog.Log
	r       *Runtime
	changes events.Changes
	booted  bool                    // the node has caught up with the Raft log once
	last    map[eventObject]repeats // see repeatAfter

	history atomic.Pointer[Answerer] // see AnswerPeers
}

type eventObject struct {
	slot   membership.Slot
	disk   raid.DiskID
	blocks string // what has happened to blocks, if the event is about some: see blockEvents
}

type repeats struct {
	message string
	since   time.Time
	omitted int
}

func newRecorder(r *Runtime) *recorder {
	ask := func(ctx context.Context, to raid.NodeID, q json.RawMessage) (json.RawMessage, error) {
		return r.mesh.Ask(ctx, to, q)
	}
	members := func() (ids []raid.NodeID) {
		if all := r.peers.members.Load(); all != nil {
			for _, p := range *all {
				ids = append(ids, p.Node)
			}
		}
		return ids
	}
	log := eventlog.New(eventlog.Options{Dir: r.opt.Dir, Node: r.id.Name, Log: r.log, Ask: ask, Members: members})
	return &recorder{Log: log, r: r, last: map[eventObject]repeats{}}
}

// Events returns the cluster's events.
func (r *Runtime) Events() *eventlog.Log { return r.events.Log }

// Answerer answers the requests of other nodes that it knows, and returns false for the others.
type Answerer func(json.RawMessage) (reply json.RawMessage, known bool, _ error)

// AnswerPeers lets the keeper of the node's history answer AskPeer.
func (r *Runtime) AnswerPeers(answer Answerer) { r.events.history.Store(&answer) }

// AskPeer sends a request to another node, outside the core loop.
func (r *Runtime) AskPeer(ctx context.Context, to raid.NodeID, q json.RawMessage) (json.RawMessage, error) {
	return r.mesh.Ask(ctx, to, q)
}

// answerPeer answers mesh.Mesh.Ask.
func (x *recorder) answerPeer(ctx context.Context, q json.RawMessage) (json.RawMessage, error) {
	if reply, isExchange, err := x.Answer(ctx, q); isExchange {
		return reply, err
	}
	if reply, isAlerts, err := x.r.looks.notifier.Answer(ctx, q); isAlerts {
		return reply, err
	}
	if answer := x.history.Load(); answer != nil {
		if reply, isHistory, err := (*answer)(q); isHistory {
			return reply, err
		}
	}
	return disks.AnswerPeer(ctx, x.r.disks, q)
}

// WallMs implements consensus.Observer. A node's failure is dated to its last heartbeat, because
// that is when hosts began to wait for its volumes.
func (x *recorder) WallMs(command membership.Body) int64 {
	var failed raid.NodeID
	switch c := command.(type) {
	case *membership.NodeDead:
		failed = c.Node
	case *membership.NodeRevoke:
		failed = c.Node
	}
	now := time.Now()
	if failed == 0 || x.r.peers == nil || x.r.peers.turnover[failed] == nil {
		return now.UnixMilli()
	}
	if beatNs := x.r.peers.turnover[failed].beatNs; beatNs != 0 {
		now = now.Add(-time.Duration(clock.NearBootNs() - beatNs))
	}
	return now.UnixMilli()
}

// Restored implements consensus.Observer.
func (x *recorder) Restored(s *membership.State) { x.changes.Reset(s) }

// Applied implements consensus.Observer.
func (x *recorder) Applied(s *membership.State, result *membership.Result, data []byte) {
	list := x.changes.Applied(s, result)
	if len(list) == 0 {
		return
	}
	timeMs := membership.WallMs(data)
	if timeMs == 0 { // an earlier release has proposed the command
		if !x.booted {
			return // it may be months old
		}
		timeMs = time.Now().UnixMilli()
	}
	for _, e := range list {
		e.TimeMs = timeMs
		x.Record(e)
	}
}

// observed records an event of the core, unless the replicated state tells the same.
func (x *recorder) observed(c *core.Event) {
	s := x.r.node.State()
	self := x.r.id
	e := api.Event{Severity: api.SeverityInfo, By: api.ByClade, Outcome: api.OutcomeDone}
	if c.Bad {
		e.Severity = api.SeverityWarning
	}
	switch {
	case c.Kind == core.EventBooted:
		x.booted = true
		return
	case c.Kind == core.EventLeader && c.Node == self.Node:
		e.Kind, e.Node, e.Message = api.EventLeader, self.Name, self.Name+" was elected leader"
	case c.Kind == core.EventRefused, c.Kind == core.EventRival:
		e.Kind, e.Node, e.Message = api.EventNode, self.Name, self.Name+": "+c.Text
		e.Severity, e.Outcome = api.SeverityError, api.OutcomeFailed
	case c.Kind == core.EventYielded:
		e.Kind, e.Node, e.Message = api.EventNode, self.Name, self.Name+": "+c.Text
	case c.Kind == core.EventHost:
		e.Kind, e.Node, e.Message = api.EventNode, self.Name, self.Name+": "+c.Text
		if c.Bad {
			e.Outcome = api.OutcomeFailed
		}
	case c.Kind == core.EventDisk && c.Bad && s.DisksOf(self.Node).Has(c.Disk): // otherwise it was removed
		e.Kind, e.EventObjects = api.EventDisk, events.About(s, 0, 0, c.Disk)
		e.Node, e.Outcome, e.Message = self.Name, api.OutcomeFailed, fmt.Sprintf("disk %d: %s", c.Disk, c.Text)
	case c.Owner == raid.EventSuspended && !x.r.node.Hears(self.Node, clock.BootNs()):
		return // this node is cut off, and another one may be serving the volume
	case c.Kind == core.EventVolume && classifyVolumeEvent(c, &e):
		e.EventObjects = events.About(s, c.Volume, 0, c.Disk)
		e.Message = s.VolumeName(c.Volume) + ": " + c.Text
	default:
		return
	}
	if x.isRepeat(c, &e, time.Now()) {
		return
	}
	x.Record(e)
}

// noteProblems records the problems that have begun or ended. Any goroutine may call it.
func (x *recorder) noteProblems(p *picture) {
	x.Observe(&events.Observation{NowMs: time.Now().UnixMilli(), State: p.state, Status: p.status,
		Own: p.ownAlerts()})
}

// blockEvents names the kinds of events of which a bad disk causes one for each block.
var blockEvents = map[raid.OwnerEventKind]string{raid.EventRepaired: "repairs", raid.EventOdd: "repairs",
	raid.EventUnreadable: "reports of unreadable blocks"}

// isRepeat keeps a fault that is reported many times a second from displacing the history.
// Events about blocks count as repeats of each other, and the next that is recorded sums them up.
func (x *recorder) isRepeat(c *core.Event, e *api.Event, now time.Time) bool {
	if c.Kind == core.EventLeader {
		return false
	}
	object := eventObject{c.Slot, c.Disk, blockEvents[c.Owner]}
	last := x.last[object]
	if (object.blocks != "" || last.message == e.Message) && now.Sub(last.since) < repeatAfter {
		last.omitted++
		x.last[object] = last
		return true
	}
	x.last[object] = repeats{message: e.Message, since: now}
	if object.blocks != "" && last.omitted > 0 {
		e.Message += fmt.Sprintf("; and %d more %s since the previous event", last.omitted, object.blocks)
	}
	return false
}

// classifyVolumeEvent sets the kind, severity and outcome for an event of a volume's owner, and
// reports whether it belongs in the event log.
func classifyVolumeEvent(c *core.Event, e *api.Event) bool {
	e.Kind = api.EventVolume
	switch c.Owner {
	case raid.EventSuspended, raid.EventUnreadable, raid.EventBehind:
		e.Severity, e.Outcome = api.SeverityError, api.OutcomeFailed
	case raid.EventResumed, raid.EventScrubbed, raid.EventRepaired, raid.EventOdd, raid.EventLostWrites:
	case 0:
		switch {
		case c.Deletes && c.Bad: // announced in advance, so that no crash can hide it
			e.Kind, e.Outcome = api.EventDeletion, api.OutcomeStarted
		case c.Deletes:
			e.Kind = api.EventDeletion
		case c.Bad:
			e.Outcome = api.OutcomeFailed
		}
	default:
		return false
	}
	return true
}
