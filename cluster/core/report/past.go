package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/raid"
)

// Past summarizes events for people: "30 volumes created", in place of 60 commands and results.
type Past struct {
	down    map[string]*story // by node: it is down
	waits   map[string]*story // by address: the volume's owner went down, and it is not served yet
	gaps    map[string]*gap   // by node
	stories []*story          // the oldest first
}

// gap is the time in which volumes lack the newest data on disks of one node.
type gap struct {
	sinceMs int64
	disks   raid.DiskSet            // all that lacked some
	behind  map[string]raid.DiskSet // by address: those that lack some now
	told    *story                  // nil: the node was down
}

// Story is one thing that has happened.
type Story struct {
	TimeMs int64  `json:"time_ms"` // when it began, CLOCK_REALTIME
	Text   string `json:"text"`
	ByHand bool   `json:"by_hand,omitempty"` // an operator did it

	Failure bool `json:"failure,omitempty"` // a node, a disk or the leader was lost
	Warning bool `json:"warning,omitempty"` // something else went wrong, such as a command
}

// Summarize returns the summary of events that are sorted by time.
func Summarize(events []api.Event) *Past {
	p := &Past{down: map[string]*story{}, waits: map[string]*story{}, gaps: map[string]*gap{}}
	for i := range events {
		p.take(&events[i])
	}
	return p
}

func (p *Past) take(e *api.Event) {
	switch e.Kind {
	case api.EventCommand:
		p.did(e)
	case api.EventNodeDown:
		p.nodeDown(e)
	case api.EventNodeUp:
		p.nodeUp(e)
	case api.EventServing:
		if t := p.waits[e.Address]; t != nil {
			t.served(e.TimeMs, e.Node)
			delete(p.waits, e.Address)
		} else {
			p.join(storyMoved, e.Node, e.TimeMs).about(e.Address)
		}
	case api.EventVolumeCreated:
		p.join(storyCreated, "", e.TimeMs).about(e.Address)
	case api.EventVolumeDeleted:
		p.volumeDeleted(e)
	case api.EventDegraded:
		p.fellBehind(e)
	case api.EventInSync:
		p.caughtUp(e)
	case api.EventMigration:
		if e.Outcome == api.OutcomeDone { // it may have replaced disks that were behind
			p.forgetGaps(e.Address)
		}
	case api.EventProblem: // status shows the others
		if strings.HasPrefix(e.Problem, "quorum") {
			p.leader(e.TimeMs, e.Node, e.Outcome == api.OutcomeEnded)
		}
	case api.EventVolume, api.EventDeletion:
		if e.Severity != api.SeverityInfo {
			p.said(e, e.Address, strings.TrimPrefix(e.Message, fmt.Sprintf("%s (%s): ", e.Address, e.Volume)))
		}
	case api.EventDisk:
		if e.Severity != api.SeverityInfo {
			p.said(e, "", e.Message)
		}
	case api.EventNode, api.EventNodeJoined, api.EventNodeRemoved:
		p.said(e, "", e.Message)
	}
}

func (p *Past) nodeDown(e *api.Event) {
	t := &story{kind: storyDown, atMs: e.TimeMs, name: e.Node}
	p.add(t)
	p.down[e.Node] = t
	for _, address := range e.Addresses {
		if p.waits[address] == nil {
			p.waits[address] = t
			t.about(address)
			t.waiting++
		}
	}
	if g := p.gaps[e.Node]; g != nil && g.told != nil && e.TimeMs-g.told.atMs < briefMs { // the node explains it
		p.forget(g.told)
		g.told = nil
	}
}

func (p *Past) nodeUp(e *api.Event) {
	t := p.down[e.Node]
	if t == nil {
		p.add(&story{kind: storySaid, atMs: e.TimeMs, text: e.Message})
		return
	}
	delete(p.down, e.Node)
	t.backMs = e.TimeMs
	if !t.brief() {
		p.add(&story{kind: storySaid, atMs: e.TimeMs, text: e.Message + ", after " + tookText(e.TimeMs-t.atMs)})
	}
}

func (p *Past) volumeDeleted(e *api.Event) {
	p.join(storyDeleted, "", e.TimeMs).about(e.Address)
	if t := p.waits[e.Address]; t != nil {
		t.drop(e.Address)
		delete(p.waits, e.Address)
	}
	p.forgetGaps(e.Address)
}

func disksOf(e *api.Event) (disks raid.DiskSet) {
	for _, d := range e.Disks {
		disks = disks.With(raid.DiskID(d))
	}
	return disks
}

func (p *Past) fellBehind(e *api.Event) {
	g := p.gaps[e.Node]
	if g == nil {
		g = &gap{sinceMs: e.TimeMs, behind: map[string]raid.DiskSet{}}
		p.gaps[e.Node] = g
		if p.down[e.Node] == nil {
			g.told = &story{kind: storyWithout, atMs: e.TimeMs, name: e.Node}
			p.add(g.told)
		}
	}
	for _, d := range disksOf(e) {
		g.disks, g.behind[e.Address] = g.disks.With(d), g.behind[e.Address].With(d)
	}
	if g.told != nil {
		g.told.about(e.Address)
		g.told.disks = g.disks
	}
}

func (p *Past) caughtUp(e *api.Event) {
	g := p.gaps[e.Node]
	if g == nil {
		return
	}
	g.behind[e.Address] = g.behind[e.Address].Minus(disksOf(e))
	if len(g.behind[e.Address]) == 0 {
		delete(g.behind, e.Address)
	}
	if len(g.behind) > 0 {
		return
	}
	delete(p.gaps, e.Node)
	if e.TimeMs-g.sinceMs >= momentMs {
		p.add(&story{kind: storySaid, atMs: e.TimeMs, text: areOf(g.disks, e.Node) + " in sync again"})
	} else if g.told != nil {
		p.forget(g.told)
	}
}

// forgetGaps stops waiting for the disks of a volume to catch up.
func (p *Past) forgetGaps(address string) {
	maps.DeleteFunc(p.gaps, func(_ string, g *gap) bool {
		delete(g.behind, address)
		return len(g.behind) == 0
	})
}

// areOf begins a statement about disks of a node: "disk 3 of n2 is".
func areOf(disks raid.DiskSet, node string) string {
	if len(disks) == 1 {
		return disks.Text() + " of " + node + " is"
	}
	return disks.Text() + " of " + node + " are"
}

// leader notes whether a node has a leader. One that is cut off has none, though the others do.
func (p *Past) leader(nowMs int64, node string, there bool) {
	i := p.last(func(t *story) bool { return t.kind == storyNoLeader && t.name == node && t.backMs == 0 })
	switch {
	case there && i >= 0:
		p.stories[i].backMs = nowMs
	case !there && i < 0:
		p.add(&story{kind: storyNoLeader, atMs: nowMs, name: node})
	}
}

// said adds a text, or counts it if it was added recently. volume is an address, or empty.
func (p *Past) said(e *api.Event, volume, text string) {
	t := p.join(storySaid, text, e.TimeMs)
	t.text = text
	t.warning = e.Severity != api.SeverityInfo
	if volume != "" {
		t.about(volume)
	}
}

// did adds a command. One that creates or deletes a volume only adds its caller to that story.
func (p *Past) did(e *api.Event) {
	text := e.Message
	kind := storyDid
	// The message begins with the command line, whose words never change.
	if strings.HasPrefix(text, "volume create ") {
		kind = storyCreated
	} else if strings.HasPrefix(text, "volume delete ") {
		kind = storyDeleted
	}
	if kind != storyDid && e.Outcome == api.OutcomeDone {
		t := p.join(kind, "", e.TimeMs)
		t.text = text
		if !slices.Contains(t.by, e.By) {
			t.by = append(t.by, e.By)
		}
		return
	}
	p.add(&story{kind: storyDid, atMs: e.TimeMs, text: text, warning: e.Outcome == api.OutcomeFailed})
}

// Stories returns all stories, the oldest first.
func (p *Past) Stories(nowMs int64) []Story {
	out := []Story{}
	for _, t := range p.stories {
		if text := t.tell(nowMs); text != "" {
			out = append(out, Story{TimeMs: t.atMs, Text: text, Warning: t.warning,
				ByHand:  t.kind == storyDid || (len(t.by) > 0 && t.kind != storyDown),
				Failure: t.kind == storyDown || t.kind == storyWithout || t.kind == storyNoLeader})
		}
	}
	slices.SortStableFunc(out, func(a, b Story) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return out
}
