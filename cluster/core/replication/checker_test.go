package replication

import (
	"fmt"
	"slices"

	"clade/raid"
	"clade/raid/blockmap"
)

// failure is what a check panics with.
type failure string

func failf(format string, args ...any) { panic(failure(fmt.Sprintf(format, args...))) }

// point is what the checks know of a recovery point, on whichever side.
type point struct {
	contents contents
	known    bool
	parent   *point // the previous point of the primary that took it
	madeUp   bool   // by a lying primary
	salvaged bool   // on some side, so its copies may differ
}

func (p *point) descendsFrom(ancestor *point) bool {
	for p != nil && p != ancestor {
		p = p.parent
	}
	return p == ancestor
}

// checker looks at each committed state of both sides.
type checker struct {
	points map[ID]*point
	pruned map[ID]bool // chosen by a replica's retention

	// diverged says that a forced promotion, a resync, a restored backup or a lie has happened.
	// Without one there is a single history, of which no write may be lost.
	diverged  bool
	lastFinal *point // of the last demotion
	// released records that a primary has discarded its recovery points. It may then replace the
	// offered point based on a stale view, which costs a resync.
	released bool

	covered tally
}

func (c *checker) diverge() { c.diverged = true }

// inspect checks the state that a side has just committed.
func (c *checker) inspect(s *side) {
	disk := s.offline()
	was, now := s.seen, disk.list()
	s.seen = now
	c.checkPoints(s, disk, &was)
	c.checkSurvivors(s, &was)
	c.covered.note(&was, &now)
	switch from, to := was.Link.Role, now.Link.Role; {
	case from == Primary && to == Replica:
		c.checkDemotion(s, disk)
	case from == Replica && to != Replica:
		c.checkPromotion(s, disk, &was)
	case to == Replica && was.Link.Current != now.Link.Current:
		c.checkProgress(s, &was)
	}
	if current := find(&now, now.Link.Current); now.Link.Role == Replica && now.Link.Current != none &&
		(current == nil || (!current.Same && !now.Copying.Unfinished())) {
		failf("the replica on %s differs from its current point", s.name)
	}
	if final := s.final; final != nil && !c.holds(s, disk, final.contents) {
		failf("the last writes on %s have vanished before they were replicated", s.name)
	}
}

// checkPoints compares the points that are new on a side with their originals.
func (c *checker) checkPoints(s *side, disk *machine, was *blockmap.Result) {
	for _, x := range s.seen.Snapshots {
		if !isPoint(&s.seen, &x) || (find(was, x.ID) != nil && isPoint(was, &x)) {
			continue
		}
		if c.points[x.ID] == nil {
			c.points[x.ID] = &point{parent: s.tip}
			s.tip = c.points[x.ID]
		}
		c.compare(s, disk, &x)
		if final := s.peer.final; final == c.points[x.ID] {
			s.peer.final = nil
		}
	}
}

func isPoint(has *blockmap.Result, s *blockmap.Snapshot) bool {
	return has.Link.Names(s.ID) || s.ArrivedS != 0
}

func (c *checker) compare(s *side, disk *machine, x *blockmap.Snapshot) {
	p := c.points[x.ID]
	got, ok := disk.read(x.ID)
	if !ok || (p.known && !p.salvaged && got != p.contents) {
		failf("point %.2x on %s has %v, its original %v", x.ID[:], s.name, got, p.contents)
	}
	if x.Size > s.blocks*raid.BlockBytes {
		failf("point %.2x is larger than the volume on %s", x.ID[:], s.name)
	}
	p.contents, p.known = got, true
}

// compareAll compares all points of a side with their originals.
func (c *checker) compareAll(s *side) {
	disk := s.offline()
	for _, x := range s.seen.Snapshots {
		if c.points[x.ID] != nil {
			c.compare(s, disk, &x)
		}
	}
}

// checkSurvivors: manual and cloned snapshots stay, and received ones until they expire.
func (c *checker) checkSurvivors(s *side, was *blockmap.Result) {
	for _, x := range was.Snapshots {
		kept := x.Flags&blockmap.Temporary == 0 || (was.Link.Resync && x.ID == was.Link.Current)
		expired := x.Flags&blockmap.Received != 0 && c.pruned[x.ID]
		if ((kept && !expired) || x.ID == s.cloned) && find(&s.seen, x.ID) == nil {
			failf("snapshot %s on %s has vanished", x.Name, s.name)
		}
	}
	const harmless = blockmap.Pinned | blockmap.Marked | blockmap.Salvaged
	if l := &s.seen.Link; l.Resync && find(&s.seen, l.Current).Flags&^harmless != 0 {
		failf("the resync on %s has not kept the contents permanently", s.name)
	}
}

// checkDemotion: a primary that becomes a replica keeps all that hosts have written.
func (c *checker) checkDemotion(s *side, disk *machine) {
	if got, _ := disk.read(s.seen.Link.Current); got != s.present {
		failf("%s becomes a replica with %v, and hosts have written %v", s.name, got, s.present)
	}
	s.final = c.points[s.seen.Link.Current]
	c.lastFinal = s.final
}

// checkPromotion: a replica is promoted with a complete state. Unless the sides have diverged, it
// is the only primary and has all writes.
func (c *checker) checkPromotion(s *side, disk *machine, was *blockmap.Result) {
	got, ok := disk.read(none)
	if !ok || !slices.ContainsFunc(was.Snapshots, func(x blockmap.Snapshot) bool {
		complete, _ := disk.read(x.ID)
		return complete == got
	}) {
		failf("%s is promoted with the torn state %v", s.name, got)
	}
	switch {
	case c.diverged:
	case s.peer.seen.Link.Role != Replica:
		failf("both sides are primaries, and nobody has used force")
	case got != c.lastFinal.contents:
		failf("%s is promoted with %v, and the last primary had %v", s.name, got, c.lastFinal.contents)
	}
	if s.present = got; s.final != nil && s.final.contents == got {
		s.final = nil // hosts may overwrite it
	}
}

// checkProgress: without a resync, a replica only moves forward in one history.
func (c *checker) checkProgress(s *side, was *blockmap.Result) {
	from, to := c.points[was.Link.Current], c.points[s.seen.Link.Current]
	if s.seen.Link.Resync {
		return
	}
	rejoined := s.rewinds+s.peer.rewinds > 0 // the stories check what that keeps
	if s.tip = to; was.Link.Resync || from == nil || rejoined {
		return
	}
	if find(was, s.seen.Link.Current) != nil || (!to.madeUp && !to.descendsFrom(from)) {
		failf("the replica on %s has left its history without a resync", s.name)
	}
}

// holds reports whether a side has a snapshot with the given contents.
func (c *checker) holds(s *side, disk *machine, want contents) bool {
	return slices.ContainsFunc(s.seen.Snapshots, func(x blockmap.Snapshot) bool {
		got, _ := disk.read(x.ID)
		return got == want
	})
}
