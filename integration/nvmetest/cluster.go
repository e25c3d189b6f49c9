// Package nvmetest serves the in-memory cluster of package targettest on real sockets, and checks
// captured traffic with Wireshark.
package nvmetest

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/targettest"
	"clade/cluster/daemon/nvmetcp"
)

const tick = 10 * time.Millisecond

// Cluster runs until its test ends. Its clock counts ticks, so that the targets see no pause on a
// busy machine.
type Cluster struct {
	Addresses []netip.AddrPort // of each node

	nowNs   atomic.Int64
	mu      sync.Mutex
	state   *targettest.Cluster
	servers []*nvmetcp.Server // nil: killed
}

// Start gives each node a port on the loopback interface of the calling thread's network namespace.
func Start(t testing.TB, state *targettest.Cluster) *Cluster {
	t.Helper()
	c := &Cluster{state: state}
	var woken []chan struct{}
	for node := range state.Nodes {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		opt := nvmetcp.Options{Listeners: []*net.TCPListener{l}, NowNs: c.nowNs.Load, StallTimeout: time.Hour}
		signal := make(chan struct{}, 1)
		woken = append(woken, signal)
		opt.Wake = func() {
			select {
			case signal <- struct{}{}:
			default:
			}
		}
		c.servers = append(c.servers, nvmetcp.Serve(opt))
		c.Addresses = append(c.Addresses, netip.MustParseAddrPort(l.Addr().String()))
		t.Cleanup(func() { c.Kill(node) })
	}
	c.advertise()
	var workers sync.WaitGroup
	t.Cleanup(workers.Wait)
	for node := range c.servers {
		workers.Go(func() { onEach(t.Context(), c, woken[node], func() { c.turn(node) }) })
	}
	workers.Go(func() { onEach(t.Context(), c, time.NewTicker(tick).C, c.tick) })
	return c
}

func onEach[T any](ctx context.Context, c *Cluster, signals <-chan T, do func()) {
	for {
		select {
		case <-signals:
			c.Do(func(*targettest.Cluster) { do() })
		case <-ctx.Done():
			return
		}
	}
}

func (c *Cluster) tick() {
	c.state.NowNs = c.nowNs.Add(int64(tick))
	for node := range c.servers {
		c.turn(node)
	}
}

func (c *Cluster) turn(node int) {
	if s, n := c.servers[node], c.state.Nodes[node]; s != nil {
		s.Deliver(n.Target)
		s.Send(n.Step())
	}
}

// Do stops all nodes while a function reads or changes the cluster.
func (c *Cluster) Do(f func(*targettest.Cluster)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(c.state)
}

func (c *Cluster) advertise() {
	var ports []nvme.Port
	for node, address := range c.Addresses {
		ports = append(ports, nvme.Port{ID: uint16(node), Address: address})
	}
	for _, n := range c.state.Nodes {
		n.SetPorts(ports)
	}
}

// Kill stops a node permanently, and closes its sockets.
func (c *Cluster) Kill(node int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.servers[node]; s != nil {
		s.Close()
		c.servers[node] = nil
	}
}

// Skip advances the clock, as if all nodes had been paused.
func (c *Cluster) Skip(d time.Duration) {
	c.Do(func(state *targettest.Cluster) { state.NowNs = c.nowNs.Add(int64(d)) })
}
