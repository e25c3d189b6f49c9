package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/membership"
	"clade/raid"
)

// Past tells what has happened in the cluster as people would: "30 volumes created", not the decisions that led there. It compares the replicated
// state with the former one, so every node tells the same.
type Past struct {
	nodes   map[raid.NodeID]pastNode // nil: nothing is known yet
	volumes map[raid.VolumeID]*pastVolume
	spares  map[raid.DiskID]raid.DiskID // numbers that disks had as spares
	gaps    map[raid.NodeID]*gap
	stories []*story // the oldest first
}

type pastNode struct {
	name string
	term raid.Term
	held bool // it is up
}

type pastVolume struct {
	was     *membership.Volume // at the last step
	address string
	server  raid.NodeID  // that has served it last; 0: none yet
	waits   *story       // of the node that went down with it; nil: it is served
	behind  raid.DiskSet // disks that lack some of its data
}

// gap is the time in which volumes lack the newest data on disks of one node.
type gap struct {
	sinceMs int64
	disks   raid.DiskSet // all that lacked some
	open    int          // how many disks of volumes lack some now
	told    *story       // nil: the node was down
}

// Story is one thing that has happened.
type Story struct {
	TimeMs int64  `json:"time_ms"` // when it began, CLOCK_REALTIME
	Text   string `json:"text"`
	ByHand bool   `json:"by_hand,omitempty"` // an operator did it

	Failure bool `json:"failure,omitempty"` // a node, a disk or the leader was lost
}

// Step compares the state with that of the last step. heardMs returns when a node was heard last, 0 if that is not known: its volumes have not been
// served since then.
func (p *Past) Step(nowMs int64, s *membership.State, heardMs func(raid.NodeID) int64) {
	first := p.nodes == nil
	if first {
		p.nodes, p.volumes = map[raid.NodeID]pastNode{}, map[raid.VolumeID]*pastVolume{}
		p.spares, p.gaps = map[raid.DiskID]raid.DiskID{}, map[raid.NodeID]*gap{}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if was, known := p.nodes[n.ID]; !first && (!known || was.term != n.Term || was.held != n.Held) {
			p.nodeChanged(nowMs, n, was, known, heardMs)
		}
		p.nodes[n.ID] = pastNode{n.Name, n.Term, n.Held}
	}
	for id, n := range p.nodes {
		if s.Node(id) == nil {
			delete(p.nodes, id)
			p.add(&story{kind: storySaid, atMs: nowMs, text: n.name + " has left the cluster"})
		}
	}
	for _, mv := range s.Volumes {
		v := p.volumes[mv.ID()]
		if v == nil {
			v = &pastVolume{address: fmt.Sprintf("e%d.%d", s.Shelf, mv.Slot)}
			if p.volumes[mv.ID()] = v; !first {
				p.join(storyCreated, "", nowMs).about(v.address)
			}
		}
		if v.was != mv {
			v.was = mv
			p.volumeChanged(nowMs, s, v, first)
		}
	}
	if len(p.volumes) > len(s.Volumes) {
		p.volumesDeleted(nowMs, s)
	}
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Former != 0 && p.spares[d.ID] != d.Former {
			if p.spares[d.ID] = d.Former; !first {
				p.add(&story{kind: storySaid, atMs: nowMs,
					text: fmt.Sprintf("disk %d did not return: the spare disk %d took its place", d.ID, d.Former)})
			}
		}
	}
}

func (p *Past) nodeChanged(nowMs int64, n *membership.Node, was pastNode, known bool, heardMs func(raid.NodeID) int64) {
	if !known {
		p.add(&story{kind: storySaid, atMs: nowMs, text: n.Name + " has joined the cluster"})
		return
	}
	if was.held { // if it is up now, too, that is another process
		t := &story{kind: storyDown, atMs: nowMs, name: n.Name, node: n.ID}
		if at := heardMs(n.ID); at != 0 && nowMs-at < togetherMs {
			t.atMs = min(at, nowMs)
		}
		p.add(t)
		for _, v := range p.volumes {
			if v.server == n.ID && v.waits == nil {
				v.waits = t
				t.about(v.address)
				t.waiting++
			}
		}
		if g := p.gaps[n.ID]; g != nil && g.told != nil && nowMs-g.told.atMs < briefMs { // the node explains it
			p.forget(g.told)
			g.told = nil
		}
	}
	if !n.Held || was.term == 0 {
		return
	}
	i := p.last(func(t *story) bool { return t.kind == storyDown && t.node == n.ID && t.backMs == 0 })
	if i < 0 {
		p.add(&story{kind: storySaid, atMs: nowMs, text: n.Name + " is up again"})
		return
	}
	t := p.stories[i]
	if t.backMs = nowMs; !t.brief() {
		p.add(&story{kind: storySaid, atMs: nowMs, text: fmt.Sprintf("%s is up again, after %s", n.Name, tookText(nowMs-t.atMs))})
	}
}

// volumeChanged follows who serves a volume, and which disks lack some of its data.
func (p *Past) volumeChanged(nowMs int64, s *membership.State, v *pastVolume, first bool) {
	d := v.was.Data
	if d.Active && s.OwnerLives(d) {
		switch owner := s.Node(d.Owner); {
		case v.waits != nil:
			v.waits.served(nowMs, owner.Name)
			v.waits = nil
		case v.server != 0 && v.server != d.Owner:
			p.join(storyMoved, owner.Name, nowMs).about(v.address)
		}
		v.server = d.Owner
	}
	behind := d.Disks().Minus(d.InSync())
	for _, x := range behind.Minus(v.behind) {
		p.fellBehind(nowMs, s, v, x, first)
	}
	for _, x := range v.behind.Minus(behind) {
		p.caughtUp(nowMs, s, x)
	}
	v.behind = behind
}

func (p *Past) fellBehind(nowMs int64, s *membership.State, v *pastVolume, x raid.DiskID, first bool) {
	disk := s.Disk(x)
	if disk == nil {
		return
	}
	g := p.gaps[disk.Node]
	if g == nil {
		g = &gap{sinceMs: nowMs}
		if first {
			g.sinceMs = 0
		}
		p.gaps[disk.Node] = g
		if n := s.Node(disk.Node); n != nil && n.Held && !first {
			g.told = &story{kind: storyWithout, atMs: nowMs, name: n.Name}
			p.add(g.told)
		}
	}
	g.disks = g.disks.With(x)
	g.open++
	if g.told != nil {
		g.told.about(v.address)
		g.told.disks = g.disks
	}
}

func (p *Past) caughtUp(nowMs int64, s *membership.State, x raid.DiskID) {
	for id, g := range p.gaps {
		if !g.disks.Has(x) {
			continue
		}
		if g.open--; g.open > 0 {
			return
		}
		delete(p.gaps, id)
		n := s.Node(id)
		switch {
		case nowMs-g.sinceMs < momentMs && g.told != nil:
			p.forget(g.told)
		case nowMs-g.sinceMs >= momentMs && n != nil:
			p.add(&story{kind: storySaid, atMs: nowMs, text: areOf(g.disks, n.Name) + " in sync again"})
		}
		return
	}
}

// areOf begins a statement about disks of a node: "disk 3 of n2 is".
func areOf(disks raid.DiskSet, node string) string {
	if len(disks) == 1 {
		return disks.Text() + " of " + node + " is"
	}
	return disks.Text() + " of " + node + " are"
}

func (p *Past) volumesDeleted(nowMs int64, s *membership.State) {
	for id, v := range p.volumes {
		if s.Volume(id) != nil {
			continue
		}
		delete(p.volumes, id)
		p.join(storyDeleted, "", nowMs).about(v.address)
		if v.waits != nil {
			v.waits.drop(v.address)
		}
		for _, x := range v.behind {
			p.caughtUp(nowMs, s, x)
		}
	}
}

// Leader says whether the cluster has a leader.
func (p *Past) Leader(nowMs int64, there bool) {
	i := p.last(func(t *story) bool { return t.kind == storyNoLeader && t.backMs == 0 })
	switch {
	case there && i >= 0:
		p.stories[i].backMs = nowMs
	case !there && i < 0:
		p.add(&story{kind: storyNoLeader, atMs: nowMs})
	}
}

// Said adds what is no change of the state. volume is the address that it is about, or empty.
func (p *Past) Said(atMs int64, volume, text string) {
	t := p.join(storySaid, text, atMs)
	if t.text = text; volume != "" {
		t.about(volume)
	}
}

// Did adds what an operator did, in the words of the log. Volumes that were created and deleted have their own story, which then names the operator.
func (p *Past) Did(atMs int64, text string) {
	kind := storyDid
	if done := strings.HasSuffix(text, ": done"); done && strings.HasPrefix(text, "volume create ") {
		kind = storyCreated
	} else if done && strings.HasPrefix(text, "volume delete ") {
		kind = storyDeleted
	}
	if i := strings.LastIndex(text, "; by "); i >= 0 && kind != storyDid {
		t := p.join(kind, "", atMs)
		t.text = text
		if by, _, _ := strings.Cut(text[i+len("; by "):], ", through node "); !slices.Contains(t.by, by) {
			t.by = append(slices.Clip(t.by), by)
		}
		return
	}
	p.add(&story{kind: storyDid, atMs: atMs, text: text})
}

// Clone returns a copy for Stories alone. It takes much less time than these do.
func (p *Past) Clone() *Past {
	c := &Past{stories: make([]*story, len(p.stories))}
	all := make([]story, len(p.stories))
	for i, t := range p.stories {
		all[i] = *t
		c.stories[i] = &all[i]
	}
	return c
}

// Stories returns all that there is to tell, the oldest first.
func (p *Past) Stories(nowMs int64) []Story {
	out := []Story{}
	for _, t := range p.stories {
		if text := t.tell(nowMs); text != "" {
			out = append(out, Story{TimeMs: t.atMs, Text: text,
				ByHand:  t.kind == storyDid || len(t.by) > 0 && t.kind != storyDown,
				Failure: t.kind == storyDown || t.kind == storyWithout || t.kind == storyNoLeader})
		}
	}
	slices.SortStableFunc(out, func(a, b Story) int { return cmp.Compare(a.TimeMs, b.TimeMs) })
	return out
}
