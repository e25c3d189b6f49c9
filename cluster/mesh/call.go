package mesh

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"clade/cluster/mesh/secure"
	"clade/membership"
)

// Caller makes connections, and judges who answers.
type Caller struct {
	Transport
	Key   *secure.Key                      // nil: the connection is plain, as the former release makes them
	Plain bool                             // accept a plain connection if the other side supports nothing else
	Want  func(membership.PublicKey) error // judges the other side's key before anything is sent; nil: accept any key
}

// connection is a connection after the exchange of hellos.
type connection struct {
	net.Conn
	session *secure.Session // nil: a plain one
	welcome Welcome
}

// reach connects and exchanges hellos.
func (x Caller) reach(ctx context.Context, addr string, small bool, h Hello) (*connection, error) {
	c, err := x.Connect(ctx, addr, small)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Close() }) // a node that stops does not wait for a peer that says nothing
	defer stop()
	out, said := &connection{Conn: c}, c
	if x.Key != nil {
		_ = c.SetDeadline(time.Now().Add(helloTimeout)) // greet sets and ends its own
		if out.session, err = secure.Client(ctx, c, x.Key); err != nil {
			_ = c.Close() // the first error says more
			if hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET); !x.Plain || !hungUp {
				return nil, err
			}
			out, err = Caller{Transport: x.Transport}.reach(ctx, addr, small, h)
			if err == nil && h.Purpose == ForPeer && membership.CapKeys.At(out.welcome.Feature) {
				_ = out.Close() // nothing was said on it
				x.Plain = false // it has a key, and had hung up for another reason, as a node does that is being restarted
				return x.reach(ctx, addr, small, h)
			}
			return out, err
		}
		said = out.session
		if x.Want != nil {
			err = x.Want(out.session.Peer)
		}
	}
	if err == nil {
		out.welcome, err = greet(said, h)
	}
	if err != nil {
		_ = c.Close() // as above
		return nil, err
	}
	return out, nil
}

// Call makes a connection for one question and its answer.
func (x Caller) Call(ctx context.Context, addr string, h Hello) (Welcome, error) {
	c, err := x.reach(ctx, addr, true, h)
	if err != nil {
		return Welcome{}, err
	}
	_ = c.Close() // one question, one answer, and both are over
	return c.welcome, nil
}
