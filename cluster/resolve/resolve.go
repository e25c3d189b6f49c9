// Package resolve looks up host names for every connection and listener, so that a machine may
// change its address. While the name server is slow or down, it uses the previous answer.
//
// resolve.go looks names up, dial.go connects to them, and listen.go finds this machine's address.
package resolve

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// freshWait is how long a lookup may take before the previous answer is used instead.
	freshWait     = 200 * time.Millisecond
	lookupTimeout = 30 * time.Second
	answersMax    = 1024
)

// Answers holds the addresses of host names. The lists are never modified.
type Answers map[string][]netip.Addr

type resolver struct {
	query func(ctx context.Context, network, host string) ([]netip.Addr, error)
	own   func() ([]net.Addr, error)

	mu      sync.Mutex
	answers Answers
	running map[string]*lookup
}

// lookup is one query. It outlives its callers, so that a late answer serves the next ones.
type lookup struct {
	began time.Time
	done  chan struct{}
	found []netip.Addr
	err   error
}

var system = newResolver()

func newResolver() *resolver {
	return &resolver{query: net.DefaultResolver.LookupNetIP, own: net.InterfaceAddrs,
		answers: Answers{}, running: map[string]*lookup{}}
}

// Known returns the latest answers, for Restore in a later process.
func Known() Answers {
	system.mu.Lock()
	defer system.mu.Unlock()
	return maps.Clone(system.answers)
}

// Restore adds the answers of another process.
func Restore(answers Answers) {
	for host, addresses := range answers {
		system.remember(host, addresses)
	}
}

func (r *resolver) previous(host string) []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.answers[host]
}

// remember forgets the host if it has no addresses.
func (r *resolver) remember(host string, addresses []netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.answers, host)
	for other := range r.answers { // deleted names must not keep new ones out
		if len(r.answers) < answersMax {
			break
		}
		delete(r.answers, other)
	}
	if len(addresses) > 0 {
		r.answers[host] = addresses
	}
}

// Lookup returns at least one address of a host, which may be an IP address itself. The caller must
// not modify the result.
func Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	previous := system.previous(host)
	l := system.start(host)
	var slow <-chan time.Time
	if previous != nil {
		slow = time.After(freshWait - time.Since(l.began))
	}
	select {
	case <-l.done:
		if l.err == nil || previous == nil {
			return l.found, l.err
		}
	case <-slow:
	case <-ctx.Done():
		return nil, &net.DNSError{Name: host, Err: "the name server does not answer", UnwrapErr: ctx.Err()}
	}
	return previous, nil
}

// start returns the query for a host that is in progress, or a new one.
func (r *resolver) start(host string) *lookup {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running[host] == nil {
		r.running[host] = &lookup{began: time.Now(), done: make(chan struct{})}
		go r.run(host, r.running[host])
	}
	return r.running[host]
}

func (r *resolver) run(host string, l *lookup) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	l.found, l.err = r.query(ctx, "ip", host)
	for i := range l.found {
		l.found[i] = l.found[i].Unmap()
	}
	// Not even "no such host" erases an answer: with a search domain, an outage looks like that.
	if l.err == nil {
		l.found = withFallback(l.found, r.previous(host))
		r.remember(host, l.found)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.running, host)
}

// isSinkhole reports whether an address is one that filtering or misconfigured name servers return
// for every name.
func isSinkhole(ip netip.Addr) bool {
	return ip != placeholder && (ip.IsLoopback() || ip.IsUnspecified())
}

// withFallback appends the previous addresses to an answer that has only sinkholes. The answer may
// be right, as for a tunnel, so it is kept too.
func withFallback(found, previous []netip.Addr) []netip.Addr {
	if slices.ContainsFunc(found, func(ip netip.Addr) bool { return !isSinkhole(ip) }) {
		return found
	}
	return append(found, slices.DeleteFunc(slices.Clone(previous), isSinkhole)...)
}

// Plausible omits the sinkholes from the result of Lookup, unless it has nothing else.
func Plausible(addresses []netip.Addr) []netip.Addr {
	return prefer(addresses, func(ip netip.Addr) bool { return !isSinkhole(ip) })
}

// splitName splits host:port, and reports whether the host is a name.
func splitName(address string) (host, port string, named bool) {
	host, port, _ = net.SplitHostPort(address) // package net reports a malformed address later
	_, err := netip.ParseAddr(host)
	return host, port, host != "" && err != nil
}
