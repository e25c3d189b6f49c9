package mesh

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/core/lease"
	"clade/integration/need"
	"clade/raid"
)

// retransmitMin returns the least retransmission time-out of a connection in µs.
func retransmitMin(t *testing.T, c net.Conn) int {
	t.Helper()
	us, err := tcpOption(t, c, unix.TCP_RTO_MIN_US)
	if errors.Is(err, unix.ENOPROTOOPT) {
		need.Missing(t, "a kernel with TCP_RTO_MIN_US (Linux 6.11)")
	}
	if err != nil {
		t.Fatal(err)
	}
	return us
}

func tcpOption(t *testing.T, c net.Conn, option int) (value int, err error) {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	get := func(fd uintptr) { value, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, option) }
	if cerr := raw.Control(get); cerr != nil {
		t.Fatal(cerr)
	}
	return value, err
}

func TestALostHeartbeatIsRepeatedBeforeTheNextOne(t *testing.T) {
	id := Self{Node: 1, Cluster: newUUID()}
	conns := make(chan *Conn, 1)
	m := newTestMesh(t, id, func(x any) bool {
		if up, ok := x.(Up); ok {
			conns <- up.Conn
		}
		return true
	})
	dialled, err := Transport{}.Connect(context.Background(), m.Addr(), false)
	if err != nil {
		t.Fatal(err)
	}
	defer dialled.Close()
	if _, err := greet(dialled, Hello{Hello: NewHello(ForPeer, Self{Node: 2, Cluster: id.Cluster}), To: 1}); err != nil {
		t.Fatal(err)
	}
	accepted := <-conns
	for side, c := range map[string]net.Conn{"dialled": dialled, "accepted": accepted.c} {
		if us := retransmitMin(t, c); int64(us)*1000 >= lease.DefaultHeartbeatNs || us == 0 {
			t.Errorf("%s: a lost segment is repeated after %d µs at the earliest", side, us)
		}
	}
}

// segmentMax returns how much one segment of a peer's connection carries.
func segmentMax(t *testing.T, c *Conn) int {
	t.Helper()
	n, err := tcpOption(t, c.c, unix.TCP_MAXSEG)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestSmallSegmentsFollowABriefConnection: where large ones vanish each connection would end at the first of them. One that the peer has
// closed says nothing of the kind.
func TestSmallSegmentsFollowABriefConnection(t *testing.T) {
	a, b, ca, cb := pair(t)
	a.SetPeers([]Peer{{2, b.Addr()}})
	for i, reset := range []bool{true, false, true} {
		up := func(items []any) bool { return len(ups(items)) > i }
		ca.until(t, "connection at n1", up)
		c := ups(cb.until(t, "connection at n2", up))[i]
		if reset {
			if err := c.c.(*net.TCPConn).SetLinger(0); err != nil {
				t.Fatal(err)
			}
		}
		c.Kill()
		next := func(items []any) bool { return len(ups(items)) > i+1 }
		for side, c := range map[string]*Conn{"dialled": ups(ca.until(t, "next one at n1", next))[i+1], "accepted": ups(cb.until(t, "next one at n2", next))[i+1]} {
			if n := segmentMax(t, c); (n <= smallSegment) != reset {
				t.Errorf("%s after a connection that was reset (%v): segments of %d bytes", side, reset, n)
			}
		}
	}
}

func TestWhichConnectionsAreFollowedBySmallSegments(t *testing.T) {
	a, b, _, _ := pair(t)
	a.SetPeers([]Peer{{2, b.Addr()}})
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range []struct {
		ageNs int64
		err   error
		small bool
	}{{1, syscall.ETIMEDOUT, true}, {briefNs, syscall.ETIMEDOUT, false}, {1, syscall.ECONNRESET, true}, {1, io.EOF, false}, {1, net.ErrClosed, false}} {
		if a.broke(2, x.ageNs, x.err); a.peers[2].small != x.small {
			t.Errorf("after %d ns and %v: small %v", x.ageNs, x.err, a.peers[2].small)
		}
	}
	a.broke(3, 1, syscall.ETIMEDOUT) // removed meanwhile
}

func TestAPeersConnectionIsNotPaced(t *testing.T) {
	l := listen(t)
	c := connect(t, l.Addr().String())
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var set, got error
	var name string
	if err := raw.Control(func(fd uintptr) {
		set = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr")
	}); err != nil {
		t.Fatal(err)
	}
	if set != nil {
		need.Missing(t, "permission to use the congestion control BBR")
	}
	tune(c)
	if err := raw.Control(func(fd uintptr) {
		name, got = unix.GetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION)
	}); err != nil || got != nil {
		t.Fatal(err, got)
	}
	if name == "bbr" {
		t.Error("the connection is paced by BBR")
	}
}

func TestTheMTUIsNotBlamedForADeadPeer(t *testing.T) {
	for _, c := range []struct {
		err  error
		away time.Duration
		hint bool
	}{{syscall.ETIMEDOUT, 0, true}, {syscall.ETIMEDOUT, time.Minute, false}, {syscall.ECONNRESET, 0, false}} {
		var log strings.Builder
		m := &Mesh{peers: map[raid.NodeID]*member{2: {}}}
		m.opt.Log = slog.New(slog.NewTextHandler(&log, nil))
		m.broke(2, 1, c.err)
		m.peers[2].timedOut = m.peers[2].timedOut.Add(-c.away)
		if m.suspectMTU(2); strings.Contains(log.String(), "MTU") != c.hint {
			t.Errorf("%v, back after %s: %q", c.err, c.away, log.String())
		}
	}
}
