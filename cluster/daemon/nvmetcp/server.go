// Package nvmetcp connects an NVMe target to TCP sockets.
//
// The goroutine that owns the target calls Deliver when it is woken, and passes its outputs
// to Send. Neither call waits for a host, and no reader waits for the target. A connection that
// exceeds its own buffers is closed instead (N1, N7 and N11 of docs/dev/nvme.md).
// That goroutine, the loop, serves the sockets of a few busy hosts itself (inline.go).
package nvmetcp

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"clade/aoe/link"
	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/raid"
)

const (
	// unannouncedMax bounds the connections that the target has not seen yet. It bounds the others.
	unannouncedMax = 64
	acceptPause    = 100 * time.Millisecond
)

// Options configure a server.
type Options struct {
	Listeners []*net.TCPListener // the server closes them
	NowNs     func() int64       // the target's clock; any goroutine may call it
	Wake      func()             // says that Deliver has work; it must not block
	Log       *slog.Logger       // may be nil

	// Poller returns what the loop sleeps on. If it is nil, goroutines serve all sockets.
	Poller func() *link.Poller

	// StallTimeout is how long a host may leave its answers unread. The default is 30 s,
	// after which Linux has given up on them.
	StallTimeout time.Duration
}

type eventKind uint8

const (
	opened eventKind = iota
	received
	rejected
	closed
	offered // the reader has ended, so that the loop can serve the connection inline
)

type event struct {
	kind   eventKind
	conn   *conn
	pdu    raid.Loan
	readNs int64
	fault  *nvme.Fault // of a rejected header
}

// Server has the sockets of one target. Its methods are for that target's goroutine.
type Server struct {
	opt         Options
	conns       map[target.ConnID]*conn
	unannounced chan struct{}
	life        context.Context
	stop        context.CancelFunc
	acceptors   sync.WaitGroup
	workers     sync.WaitGroup
	lastID      target.ConnID
	inline      inlineSet
	woke        bool // see Woke

	mu     sync.Mutex
	events []event // of all connections, so that no host's commands overtake another's
}

// Serve starts to accept connections.
func Serve(opt Options) *Server {
	opt.StallTimeout = cmp.Or(opt.StallTimeout, 30*time.Second)
	opt.Log = cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	s := &Server{
		opt:         opt,
		conns:       map[target.ConnID]*conn{},
		unannounced: make(chan struct{}, unannouncedMax),
	}
	s.life, s.stop = context.WithCancel(context.Background())
	s.Offload(false)
	for i, l := range opt.Listeners {
		s.Accept(l, i)
	}
	return s
}

// Accept adds a listener, by its index among the node's. The server closes it.
func (s *Server) Accept(l *net.TCPListener, index int) {
	s.acceptors.Go(func() { s.accept(l, index) })
}

func (s *Server) accept(l *net.TCPListener, listener int) {
	s.workers.Go(func() {
		<-s.life.Done()
		_ = l.Close() // a listener has nothing to lose
	})
	for {
		socket, err := l.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // such as a lack of file descriptors, which passes
			time.Sleep(acceptPause)
			continue
		}
		from, _ := socket.RemoteAddr().(*net.TCPAddr) // nil matches no host's prefix
		c := &conn{server: s, socket: socket, from: from.AddrPort(), listener: listener}
		c.in.In = bufio.NewReaderSize(c, readAheadBytes)
		select {
		case s.unannounced <- struct{}{}:
			c.post(event{kind: opened})
			s.workers.Go(c.read)
		case <-s.life.Done():
			c.abort()
		}
	}
}

func (s *Server) queue(e event) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, e)
	return len(s.events) == 1
}

func (s *Server) takeEvents() []event {
	s.mu.Lock()
	defer s.mu.Unlock()
	events := s.events
	s.events = nil
	return events
}

// Deliver passes all that has arrived to the target.
func (s *Server) Deliver(t target.Inputs) {
	s.readInline()
	for _, e := range s.takeEvents() {
		nowNs := max(s.opt.NowNs(), e.readNs) // each time, so that the target notices a pause in this loop
		switch c := e.conn; e.kind {
		case opened:
			<-s.unannounced
			s.lastID++
			c.id = s.lastID
			s.conns[c.id] = c
			t.Open(nowNs, c.id, c.listener, c.from.Addr())
		case received:
			c.undelivered.Add(-1)
			t.Receive(nowNs, c.id, e.readNs, e.pdu.Bytes)
		case rejected:
			c.undelivered.Add(-1)
			t.Reject(nowNs, c.id, e.pdu.Bytes, e.fault)
		case closed:
			t.Closed(nowNs, c.id)
		case offered:
			s.adopt(c)
		}
		if e.pdu.Done != nil {
			e.pdu.Done()
		}
	}
}

// Send executes the target's outputs.
func (s *Server) Send(outputs []target.Output) {
	var idle []*conn // their writers start last, so that a turn's answers share a system call
	for _, out := range outputs {
		switch c := s.conns[out.Conn]; out.Action {
		case target.Send:
			if c.enqueueOutput(&out) {
				idle = append(idle, c)
			}
		case target.Trust:
			c.trusted.Store(true)
		case target.Close:
			delete(s.conns, c.id)
			s.release(c)
			c.finish()
			s.woke = true
		}
	}
	budget := inlineWriteBytes
	for _, c := range idle {
		if c.inline != nil && c.pendingBytes > budget {
			s.release(c)
		}
		if c.inline != nil {
			budget -= c.pendingBytes
			s.writeInline(c)
		} else {
			s.start(c.write)
		}
	}
}

func (s *Server) start(worker func()) {
	s.woke = true
	s.workers.Go(worker)
}

// Woke reports whether the server has made a goroutine runnable since the last call.
func (s *Server) Woke() bool {
	woke := s.woke
	s.woke = false
	return woke
}

// Close closes all sockets, and waits for the server's goroutines. No other call may follow.
func (s *Server) Close() {
	s.stop()
	s.acceptors.Wait()
	s.Offload(true)
	for _, e := range s.takeEvents() {
		e.conn.abort()
	}
	for _, c := range s.conns {
		c.abort()
	}
	s.workers.Wait()
}
