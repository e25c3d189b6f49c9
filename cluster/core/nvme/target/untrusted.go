package target

import (
	"net/netip"
	"slices"
)

// UntrustedMax bounds the connections that have not logged in to a subsystem (N11).
const UntrustedMax = 512

type untrustedPool struct {
	conns  []*conn // oldest first
	counts map[netip.Addr]int
}

// add returns the connection to close if the pool overflows. It is from the address with the most
// connections, so that a flood does not lock other hosts out. An address never displaces its own
// connections: if a host opens thousands simultaneously, some of its logins must finish.
func (p *untrustedPool) add(q *conn) (evicted *conn) {
	if p.counts == nil {
		p.counts = map[netip.Addr]int{}
	}
	if len(p.conns) >= UntrustedMax {
		evicted = slices.MaxFunc(p.conns, func(a, b *conn) int { return p.counts[a.from] - p.counts[b.from] })
		if p.counts[q.from] == p.counts[evicted.from] {
			return q
		}
	}
	p.conns = append(p.conns, q)
	p.counts[q.from]++
	return evicted
}

func (p *untrustedPool) remove(q *conn) {
	if !slices.Contains(p.conns, q) {
		return
	}
	p.conns = without(p.conns, q)
	p.counts[q.from]--
	if p.counts[q.from] == 0 {
		delete(p.counts, q.from)
	}
}
