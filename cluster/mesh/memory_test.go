package mesh

import (
	"context"
	"log/slog"
	"net"
	"testing"
)

// pipes is an in-memory listener. Its connections come from dial.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (p *pipes) dial(ctx context.Context, _ string) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case p.conns <- there:
		return here, nil
	case <-p.closed:
	case <-ctx.Done():
	}
	return nil, net.ErrClosed
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Addr() net.Addr { return (&net.TCPAddr{}) }

func (p *pipes) Close() error {
	close(p.closed)
	return nil
}

func TestAMeshWorksWithoutSockets(t *testing.T) {
	one, two := Self{Cluster: newUUID(), Node: 1}, Self{Node: 2}
	two.Cluster = one.Cluster
	ca, cb := newCollected(), newCollected()
	far := &pipes{make(chan net.Conn), make(chan struct{})}
	log := slog.New(slog.DiscardHandler)
	a := New(Options{Self: one, Keys: newKeys(t), Put: ca.put, Log: log, Transport: Transport{Dial: far.dial}, Listener: &pipes{make(chan net.Conn), make(chan struct{})}, Direct: true})
	b := New(Options{Self: two, Keys: newKeys(t), Put: cb.put, Log: log, Listener: far, Direct: true})
	b.Start(nil, nil)
	a.Start([]Peer{{2, "anywhere"}}, nil)
	defer b.Close()
	defer a.Close()
	conn := ca.firstConn(t)
	for i := range 100 {
		if !conn.Add(request(i + 1)) {
			t.Fatal("queue full")
		}
		conn.Flush(new(TurnReplyBytes))
	}
	cb.until(t, "all messages", func(x []any) bool { return len(messages(x)) == 100 })
}
