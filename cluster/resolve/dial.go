package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"
)

// stagger is how long an address may stay silent before the next one is tried as well.
const stagger = 300 * time.Millisecond

// DialFunc connects to one IP address. It may also authenticate the server there.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

type attempt struct {
	conn net.Conn
	err  error
}

// Dial connects to host:port over TCP, at the first of the host's addresses where dial succeeds.
func Dial(ctx context.Context, address string, dial DialFunc) (net.Conn, error) {
	host, port, named := splitName(address)
	if !named {
		return dial(ctx, "tcp", address)
	}
	untried, err := Lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	untried = sinkholesLast(untried)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attempt, len(untried))
	for running := 0; running+len(untried) > 0; {
		if len(untried) > 0 {
			next := net.JoinHostPort(untried[0].String(), port)
			untried = untried[1:]
			running++
			go func() {
				conn, err := dial(ctx, "tcp", next)
				results <- attempt{conn, err}
			}()
		}
		select {
		case <-time.After(stagger):
		case a := <-results:
			running--
			if a.err == nil {
				go discard(results, running)
				return a.conn, nil
			}
			if err == nil || !errors.As(a.err, new(*net.OpError)) { // a server's answer says more than silence
				err = a.err
			}
		}
	}
	return nil, err
}

// sinkholesLast keeps a server on this machine from answering in place of the host.
func sinkholesLast(addresses []netip.Addr) []netip.Addr {
	var others, sinkholes []netip.Addr
	for _, ip := range addresses {
		if isSinkhole(ip) {
			sinkholes = append(sinkholes, ip)
		} else {
			others = append(others, ip)
		}
	}
	return append(others, sinkholes...)
}

// discard closes the connections of the attempts that have lost the race.
func discard(results <-chan attempt, count int) {
	for range count {
		if a := <-results; a.err == nil {
			_ = a.conn.Close() // it was never used
		}
	}
}
