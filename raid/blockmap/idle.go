package blockmap

// Idle reports whether Take has nothing to do until a map gets an input.
func (m *Map) Idle() bool {
	k, fx := &m.Snapshots, m.fx
	fetching := m.head.clone.dependent() && len(m.Clone.fetches.recent) > 0
	return m.known && !m.needsMend() && !fetching && !k.Deleting() && !k.advanced && !k.Sets.holding &&
		len(m.cache.ring) <= m.cache.limit && !k.Sweep.waits() &&
		len(m.ops.unused) == len(m.ops.list) && len(m.waiting)+len(k.jobs)+len(m.space.rest.blocks) == 0 &&
		len(fx.Requests)+len(fx.Done)+len(fx.Results)+len(fx.Fetches) == 0
}

// Resume tells the time to a map that got no Take while it was idle. It has to precede the next
// input, or the request would seem to have waited since the last Take.
func (m *Map) Resume(nowNs int64) { m.now = nowNs }
