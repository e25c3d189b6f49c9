package target

// Moving the grant costs a round trip. So only one controller of an attachment is "optimized",
// which every I/O policy of Linux then uses alone. This is only for speed: all of them can write.

// preferenceMinNs gives a host time to follow one change of the preferred controller.
const preferenceMinNs = second

// isPreferred also holds for a host's first controller, before its I/O queue connects.
func (c *controller) isPreferred() bool {
	return c.subsystem.preferred == c || c.subsystem.preferred == nil
}

func (t *Target) prefer(s *subsystem, c *controller) {
	s.preferred = c
	s.preferredNs = t.now
	t.updateANA(s)
}

// outranks favors a node's first listener, and a reconnect over the controller that it replaces.
func (c *controller) outranks(older *controller) bool {
	return older == nil || c.admin.listener < older.admin.listener || c.admin.sameRoute(older.admin)
}

func (q *conn) sameRoute(other *conn) bool {
	return q.listener == other.listener && q.from == other.from
}

// preferAnother is called when the preferred controller has lost its I/O queue.
func (t *Target) preferAnother(s *subsystem) {
	var best *controller
	for _, c := range s.controllers {
		if c.live() && c.outranks(best) {
			best = c
		}
	}
	t.prefer(s, best)
}

// followGrant prefers the controller that the host writes to. The host has probably lost the other.
func (t *Target) followGrant(c *controller) {
	if s := c.subsystem; s.preferred != c && t.now-s.preferredNs >= preferenceMinNs {
		t.prefer(s, c)
	}
}
