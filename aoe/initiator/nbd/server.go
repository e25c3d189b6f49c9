package nbd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// Server serves volumes to any number of connections.
type Server struct {
	// Exports are the volumes. A client that asks for no name gets the only one.
	Exports []*Export
	// Log is called for failed connections and requests; nil: they are not logged.
	Log func(format string, args ...any)
	// Disconnected, if not nil, is called when a client announces that it disconnects.
	Disconnected func()
}

// aheadBytes bounds the data of one connection's requests in progress. It is more than clients have, because a connection that is not being read does
// not show that its client is gone. Linux sends up to 128 requests of 1280 KiB.
const aheadBytes = 192 << 20

// requestWeight is what a request counts besides its data, so that their number is bounded, too.
const requestWeight = 64 << 10

// weight returns what a request counts towards aheadBytes.
func (r *request) weight() int64 {
	if r.kind == cmdRead || r.kind == cmdWrite {
		return requestWeight + int64(r.length)
	}
	return requestWeight
}

// stopWait is how long requests may take to finish when the server ends.
const stopWait = 2 * time.Second

// Serve takes connections until the context ends, and then lets their requests finish for a moment. A request that does not is not
// answered: a client that connects again sends it again.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	var running sync.WaitGroup
	defer running.Wait()
	for _, e := range s.Exports {
		if e.Image == nil {
			e.succeed()
			go s.watch(ctx, e)
		}
	}
	for {
		conn, err := l.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("nbd: %w", err)
		}
		if err != nil { // such as too many open files
			s.log("cannot accept a connection: %v", err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		running.Go(func() {
			if err := s.serveConn(ctx, conn); err != nil && ctx.Err() == nil && !errors.Is(err, io.EOF) {
				s.log("connection ended: %v", err)
			}
		})
	}
}

// silentAfter is when a volume that does not answer is worth a line in the log: clients only see that requests wait.
const silentAfter = 5 * time.Second

func (s *Server) watch(ctx context.Context, e *Export) {
	look := time.NewTicker(time.Second)
	defer look.Stop()
	defer context.AfterFunc(e.volume.life(), func() { s.log("%v", e.volume.gone()) })()
	var o outage
	for {
		select {
		case <-look.C:
		case <-ctx.Done():
			return
		}
		if e.Monitor || e.users.Load() > 0 || e.order.oldest() > 0 {
			e.look(ctx)
		}
		s.report(ctx, e, &o, e.order.oldest())
	}
}

// outage is a period in which a volume does not answer.
type outage struct {
	since time.Time // zero: the volume answers
}

// report logs the start and the end of an outage. oldest is the age of the oldest open request.
// Requests also end when their client leaves, so only a reply from the volume ends the outage.
func (s *Server) report(ctx context.Context, e *Export, o *outage, oldest time.Duration) {
	switch {
	case o.since.IsZero() && oldest > silentAfter:
		o.since = time.Now().Add(-oldest)
		s.log("%s has not answered for %s; requests wait for it", e.Name, oldest.Round(time.Second))
	case !o.since.IsZero() && oldest < silentAfter:
		ctx, cancel := context.WithTimeout(ctx, lookMax)
		defer cancel()
		if _, err := e.ask(ctx); err == nil {
			s.log("%s answers again, after %s", e.Name, time.Since(o.since).Round(time.Second))
			o.since = time.Time{}
		}
	}
}

func (s *Server) log(format string, args ...any) {
	if s.Log != nil {
		s.Log(format, args...)
	}
}

// find returns an export by name.
func (s *Server) find(name string) (*Export, string) {
	if name == "" && len(s.Exports) == 1 {
		return s.Exports[0], ""
	}
	for _, e := range s.Exports {
		if e.Name == name {
			return e, ""
		}
	}
	return nil, "there are: " + strings.Join(s.names(), ", ")
}

func (s *Server) names() []string {
	var names []string
	for _, e := range s.Exports {
		names = append(names, e.Name)
	}
	return names
}

// link is one client's connection in the transmission phase.
type link struct {
	server     *Server
	conn       net.Conn
	in         *bufio.Reader
	export     *Export
	traits     traits
	structured bool
	ahead      *semaphore.Weighted
	out        sync.Mutex   // one answer at a time
	open       atomic.Int32 // requests that have yet to be carried out
}

func (s *Server) serveConn(ctx context.Context, conn net.Conn) error {
	defer conn.Close() //nolint:errcheck // nothing is left to be said
	connected, gone := context.WithCancel(context.WithoutCancel(ctx))
	defer gone()
	l := &link{server: s, conn: conn, in: bufio.NewReaderSize(conn, 64<<10), ahead: semaphore.NewWeighted(aheadBytes)}
	// The server ends: nothing is read any more.
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	if err := l.shakeHands(ctx); err != nil || l.export == nil {
		return err
	}
	done := l.export.open(connected)
	var running sync.WaitGroup
	err := l.requests(connected, &running)
	// Some clients, such as nbdfuse, leave without a word. One that gives up on the server and connects again has requests open.
	left := err == nil || (errors.Is(err, io.EOF) && l.open.Load() == 0)
	defer func() { done(ctx.Err() != nil, left, err == nil) }()
	if err != nil && ctx.Err() == nil {
		gone()
	}
	// What a client has sent before it took its leave is carried out, however long that takes, unless the server ends.
	abort := func() {
		gone()
		_ = conn.Close() // ends a write to a client that does not read
	}
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopWait, abort) })()
	running.Wait()
	return err
}

// shakeHands lets the client choose an export; it may leave without one.
func (l *link) shakeHands(ctx context.Context) error {
	h := handshake{names: l.server.names()}
	h.find = func(name string) (*offer, string) {
		e, why := l.server.find(name)
		if e == nil {
			return nil, why
		}
		var t traits
		err := l.whileConnected(ctx, func(ctx context.Context) (err error) {
			t, err = e.identify(ctx)
			return err
		})
		if err != nil {
			return nil, err.Error()
		}
		l.export, l.traits = e, t
		if e.Grows {
			l.traits.size = math.MaxInt64
		}
		return &offer{name: e.Name, describe: "AoE volume " + e.Name, size: cmp.Or(e.AnnounceBytes, t.size), flags: t.flags()}, ""
	}
	if _, err := l.conn.Write(appendGreeting(nil)); err != nil {
		return err
	}
	var head [16]byte
	if _, err := io.ReadFull(l.in, head[:4]); err != nil {
		return err
	}
	if !h.clientFlags(binary.BigEndian.Uint32(head[:])) {
		return errors.New("the client requested an unsupported handshake")
	}
	for next := afterMore; next == afterMore; {
		if _, err := io.ReadFull(l.in, head[:]); err != nil {
			return err
		}
		option, length := binary.BigEndian.Uint32(head[8:]), binary.BigEndian.Uint32(head[12:])
		if binary.BigEndian.Uint64(head[:]) != magicOption {
			return errors.New("the client does not speak NBD")
		}
		var answer []byte
		if length > optionMax {
			if _, err := io.CopyN(io.Discard, l.in, int64(length)); err != nil {
				return err
			}
			answer = appendOption(nil, option, repTooBig)
		} else {
			data := make([]byte, length)
			if _, err := io.ReadFull(l.in, data); err != nil {
				return err
			}
			answer, next = h.option(nil, option, data)
		}
		if ctx.Err() != nil { // the answer may say that there is no such volume, after which a client does not come back
			return ctx.Err()
		}
		if _, err := l.conn.Write(answer); err != nil && next != afterHangUp { // a client that leaves may not wait for it
			return err
		}
	}
	if h.chosen == nil {
		l.export = nil
	}
	l.structured = h.structured
	l.traits.mapped = h.chosen != nil && h.mapped == h.chosen.name
	return nil
}

// whileConnected does what may take long while the client waits and sends nothing, and gives it up when the client is gone.
func (l *link) whileConnected(ctx context.Context, work func(context.Context) error) error {
	waiting, gone := context.WithCancel(ctx)
	defer gone()
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		if _, err := l.in.Peek(1); err != nil {
			gone()
		}
	}()
	err := work(waiting)
	_ = l.conn.SetReadDeadline(time.Now()) // ends the Peek
	<-watched
	_ = l.conn.SetReadDeadline(time.Time{})
	return errors.Join(err, ctx.Err())
}

// requests reads requests until the client leaves, and has them carried out by other goroutines.
func (l *link) requests(connected context.Context, running *sync.WaitGroup) error {
	var head [requestBytes]byte
	reads := newSmallReads(connected, l, running)
	defer reads.submit()
	for {
		if l.in.Buffered() < requestBytes {
			reads.submit()
		}
		if _, err := io.ReadFull(l.in, head[:]); err != nil {
			return err
		}
		r, ok := parseRequest(&head)
		if !ok {
			return errors.New("the client sent an invalid request")
		}
		if r.kind == cmdDisconnect {
			if l.server.Disconnected != nil {
				l.server.Disconnected()
			}
			return nil
		}
		code, why := r.check(&l.traits, l.structured)
		if code == 0 && reads.gather(r) {
			continue
		}
		if reads.submit(); code != 0 {
			if _, err := io.CopyN(io.Discard, l.in, r.payload()); err != nil {
				return err
			}
			if err := l.answer(&r, code, why, nil); err != nil {
				return err
			}
			continue
		}
		l.open.Add(1)
		var data []byte
		weight := r.weight()
		if err := l.ahead.Acquire(connected, weight); err != nil {
			return err
		}
		if r.kind == cmdRead || r.kind == cmdWrite {
			data = make([]byte, r.length)
		}
		if _, err := io.ReadFull(l.in, data[:r.payload()]); err != nil {
			return err
		}
		running.Go(func() {
			defer l.ahead.Release(weight)
			l.carryOut(connected, &r, data)
		})
	}
}

func (l *link) carryOut(connected context.Context, r *request, data []byte) {
	var err error
	if r.kind == cmdBlockStatus {
		data, err = l.export.blockStatus(connected, r, l.traits.Thin)
	} else {
		err = l.export.do(connected, r, data, &l.traits)
	}
	if l.open.Add(-1); connected.Err() != nil {
		return
	}
	code, why := l.outcome(err)
	if r.kind == cmdWrite || err != nil {
		data = nil
	}
	if l.answer(r, code, why, data) != nil {
		_ = l.conn.Close() // the goroutine that reads sees it
	}
}

// outcome logs a request's error, and returns it as NBD tells it.
func (l *link) outcome(err error) (errno, string) {
	if err != nil && !errors.Is(err, errReplaced) && !errors.Is(err, errDeleted) { // that was logged once
		l.server.log("%v", err)
	}
	return errorOf(err)
}

func (l *link) answer(r *request, code errno, why string, data []byte) error {
	head := appendAnswer(nil, r, l.structured, code, why)
	if r.kind == cmdBlockStatus && code == 0 {
		head = appendStatusHead(nil, r, len(data))
	}
	return l.send(net.Buffers{head, data})
}

func (l *link) send(buffers net.Buffers) error {
	l.out.Lock()
	defer l.out.Unlock()
	_, err := buffers.WriteTo(l.conn)
	return err
}
