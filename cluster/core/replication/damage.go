package replication

import (
	"errors"

	"clade/raid/blockmap"
)

// unreadableRetryMs is how long an unreadable point stays, unless the interval is shorter or an
// operator takes a point. Its successor has the same lost blocks until a host has rewritten them.
const unreadableRetryMs = 30_000

func offersUnreadable(l *blockmap.Link) bool {
	return l.Offered != none && l.Offered == l.Hints.Unreadable
}

// unreadable notes that the offered point cannot be sent, or that the changes since the base cannot
// be found (R23).
func (c *Call) unreadable() error {
	l := &c.edit.Link
	offered := c.Point == l.Offered
	base := c.Point == l.Base
	if l.ID == c.Link && (offered || base) {
		l.Hints.Unreadable = c.Point
	}
	return nil
}

// replacesUnreadable reports whether it is time to discard an unreadable point for a newer one.
func (c *Call) replacesUnreadable() bool {
	l := &c.edit.Link
	return offersUnreadable(l) && (l.Next != none || !c.within(l.LastMs, min(c.IntervalMs, unreadableRetryMs)))
}

// verdict records the outcome of a check of a replica's contents (R24).
func (c *Call) verdict() error {
	l := &c.edit.Link
	if l.Role != Replica || l.ID != c.Link {
		return nil
	}
	if mine := c.view(); c.Point != none && !mine.names(c.Point) {
		return nil // a resync may have repaired the replica since that point
	}
	l.Damaged = c.Damaged && l.Current != none
	if needsRepair(l) && State(l.State) == Running {
		c.setState(ReplicaDamaged)
	} else if !l.Damaged && State(l.State) == ReplicaDamaged {
		c.setState(Running)
	}
	return nil
}

func needsRepair(l *blockmap.Link) bool { return l.Damaged && !l.Resync }

// NeedsRepair reports whether the view is of a damaged replica whose resync has not been requested.
func (v *View) NeedsRepair() bool { return v.Damaged && !v.Resync }

// ErrNoCommonPoint says that the two sides have nothing to compare at present.
var ErrNoCommonPoint = errors.New("the two sides have no recovery point in common")

// CommonPoint returns the newest point that both sides of a link hold.
func CommonPoint(a, b *View) (Point, error) {
	for _, pair := range [][2]*View{{a, b}, {b, a}} {
		source, replica := pair[0], pair[1]
		for _, p := range []Point{source.Next, source.Offered, source.Base} {
			if p.exists() && p.ID == replica.Current && replica.shares(source.Link) {
				return p, nil
			}
		}
	}
	return Point{}, ErrNoCommonPoint
}

// Shows reports whether the other side of a link may learn the hashes of a snapshot: only of the
// link's own points (R1).
func (v *View) Shows(link, point ID) bool {
	return v.shares(link) && v.names(point) && !v.Resync
}
