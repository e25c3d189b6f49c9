package mesh

import (
	"cmp"
	"slices"

	"clade/cluster/core/wire"
	"clade/raid"
)

// tcpCounts is what a kernel has counted on a connection, or counts between two looks.
type tcpCounts struct {
	segments uint64 // with data, that were sent
	again    uint64 // of these, sent again
	needless uint64 // sent again although the peer had them: it was only slow to say so
	bytes    uint64 // that the peer has acknowledged
	busyUs   uint64 // time in which something was under way, and neither the peer's process nor this one's buffers held it up
	full     uint64 // looks at which more waited than the connection could take
}

func (c tcpCounts) since(was tcpCounts) tcpCounts {
	less := func(a, b uint64) uint64 { return a - min(a, b) }
	return tcpCounts{segments: less(c.segments, was.segments), again: less(c.again, was.again), needless: less(c.needless, was.needless),
		bytes: less(c.bytes, was.bytes), busyUs: less(c.busyUs, was.busyUs), full: c.full}
}

func (c tcpCounts) plus(o tcpCounts) tcpCounts {
	return tcpCounts{c.segments + o.segments, c.again + o.again, c.needless + o.needless, c.bytes + o.bytes, c.busyUs + o.busyUs, c.full + o.full}
}

// lost returns how many segments did not arrive.
func (c tcpCounts) lost() uint64 { return c.again - min(c.again, c.needless) }

const (
	linkSpanNs    = int64(2e9)
	linkSpans     = 15  // that are kept
	lossySpans    = 4   // with losses, before a link counts as lossy: a takeover or a paused host costs some packets in one
	lossyPercent  = 1   // of the segments
	leastSegments = 300 // to tell
	slowTimes     = 5   // times as slow as the others is slow
	slowBytes     = 8 << 20
	slowSpans     = 5 // in which it held up what was to be sent: others only look slow, as the peer answers late
)

// Links judges the connections to other nodes by what the kernel counts on them: how many packets are lost, and how fast they are compared with each
// other. Only the core's goroutine uses it.
type Links struct {
	rows     map[raid.NodeID]*linkPast
	lookedNs int64
}

type linkPast struct {
	conn  *Conn
	last  tcpCounts
	spans []tcpCounts // the newest last
}

// Look reads the counters of the present connections every two seconds. Then it returns true, and the links that are bad.
func (l *Links) Look(nowNs int64, conns map[raid.NodeID]*Conn) (bad []wire.LinkReport, looked bool) {
	if nowNs-l.lookedNs < linkSpanNs {
		return nil, false
	}
	l.lookedNs = nowNs
	if l.rows == nil {
		l.rows = map[raid.NodeID]*linkPast{}
	}
	for id := range l.rows {
		if conns[id] == nil {
			delete(l.rows, id)
		}
	}
	for id, c := range conns {
		if c.sock == nil || c.over {
			continue
		}
		if now, ok := c.sock.counted(); ok {
			l.note(id, c, now)
		}
	}
	return l.bad(), true
}

// note takes the counters of a peer's connection. Those of a new connection begin anew.
func (l *Links) note(id raid.NodeID, c *Conn, now tcpCounts) {
	p := l.rows[id]
	if p == nil || p.conn != c {
		was := p
		p = &linkPast{conn: c, last: now}
		if was != nil { // a bad link may break again and again
			p.spans = was.spans
		}
		l.rows[id] = p
		return
	}
	p.spans = append(p.spans, now.since(p.last))
	p.spans = p.spans[max(0, len(p.spans)-linkSpans):]
	p.last = now
}

// Saturated returns the peers whose connections had a queue, and were busy for nearly all of the
// last span. It also returns what these connections have carried together.
func (l *Links) Saturated() (peers []raid.NodeID, bytesPerSecond uint64) {
	const busyUs = uint64(linkSpanNs) / 1000 * 8 / 10
	for id, p := range l.rows {
		if len(p.spans) == 0 {
			continue
		}
		if last := p.spans[len(p.spans)-1]; last.full > 0 && last.busyUs >= busyUs && last.bytes >= batchBytes {
			peers = append(peers, id)
			bytesPerSecond += last.bytes / uint64(linkSpanNs/1e9)
		}
	}
	slices.Sort(peers)
	return peers, bytesPerSecond
}

func (l *Links) bad() (out []wire.LinkReport) {
	sums, rates := map[raid.NodeID]tcpCounts{}, map[raid.NodeID]uint64{}
	for id, p := range l.rows {
		var all tcpCounts
		for _, s := range p.spans {
			all = all.plus(s)
		}
		sums[id] = all
		if all.bytes >= slowBytes {
			rates[id] = all.bytes / max(all.busyUs, 1) // bytes a µs are MB a second
		}
	}
	for id, p := range l.rows {
		r, all := wire.LinkReport{Node: id}, sums[id]
		lossy := 0
		for _, s := range p.spans {
			if s.lost() > 0 {
				lossy++
			}
		}
		if percent := all.lost() * 100 / max(all.segments, 1); lossy >= lossySpans && all.segments >= leastSegments && percent >= lossyPercent {
			r.Lost = uint8(min(percent, 100))
		}
		var others []uint64
		for other, rate := range rates {
			if other != id {
				others = append(others, rate)
			}
		}
		slices.Sort(others)
		own, saturated := max(rates[id], 1), all.bytes >= slowBytes && all.full >= slowSpans
		if len(others) > 0 && saturated && own*slowTimes <= others[len(others)/2] {
			r.MBs, r.Others = uint32(own), uint32(others[len(others)/2]) //nolint:gosec // no network carries as much
		}
		if r.Lost > 0 || r.MBs > 0 {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b wire.LinkReport) int { return cmp.Compare(a.Node, b.Node) })
	return out
}
