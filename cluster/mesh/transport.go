package mesh

import (
	"context"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/resolve"
)

const (
	dialTimeout = time.Second
	// userTimeout is how long sent bytes may stay unacknowledged before the kernel breaks a connection.
	userTimeout = 2 * time.Second
	// rtoMin is the least retransmission time-out. The kernel's default is 200 ms: if a heartbeat is lost and its repetition too, that takes most of a lease.
	// rtoMin also bounds how long the peer delays its acknowledgements. It needs Linux 6.11.
	rtoMin = 40 * time.Millisecond
	// unsentMax bounds the unsent data in the kernel's queue, because no heartbeat can overtake them there.
	unsentMax = 256 << 10
	// smallSegment fits an MTU of 1280, the least that IPv6 allows, so it passes on practically every path.
	smallSegment = 1220
)

// Transport makes all connections between nodes. The zero value uses TCP; tests set functions for a network in memory.
type Transport struct {
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Listen func(addr string) (net.Listener, error)
}

// Connect dials. With small, both sides send only small segments, which pass on any path.
func (t Transport) Connect(ctx context.Context, addr string, small bool) (net.Conn, error) {
	if t.Dial != nil {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return t.Dial(ctx, addr)
	}
	d := net.Dialer{Timeout: dialTimeout}
	if small {
		d.Control = func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegment) })
		}
	}
	c, err := resolve.Dial(ctx, addr, d.DialContext)
	if err != nil {
		return nil, err
	}
	tune(c)
	return c, nil
}

// tune sets options of a peer's connection: no delay, early detection of a dead peer, and a short queue in the kernel. These are optimisations, so it is no
// error if the kernel refuses one.
func tune(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetNoDelay(true)
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3})
	raw, err := tcp.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { tuneSocket(int(fd)) })
}
