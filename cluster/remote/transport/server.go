package transport

import (
	"context"
	"crypto/hmac"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"clade/cluster/tlsauth"
	"clade/membership"
)

const (
	// strangersMax limits the connections that have not proved a secret yet. A further one
	// replaces the oldest, so idle strangers cannot lock a peer out.
	strangersMax = 64
	// connectionsMax limits the connections of one peer.
	connectionsMax = 16
)

// Handler is the cluster behind a port.
type Handler interface {
	// Greet returns the secret with the given name, which is zero if there is none.
	Greet(ctx context.Context, name Credential) (membership.Secret, Greeting)
	// Serve answers the request of a connection. It is called only if the greeting said Leader.
	Serve(ctx context.Context, c *Conn)
}

type server struct {
	handler Handler
	config  *tls.Config

	mu        sync.Mutex
	strangers []net.Conn
	open      map[membership.UUID]int
}

// Serve accepts connections until ctx ends. It then closes the listener and the connections, and
// returns when their handlers have.
func Serve(ctx context.Context, l net.Listener, h Handler) error {
	context.AfterFunc(ctx, func() { _ = l.Close() })
	config, err := serverConfig()
	if err != nil {
		return err
	}
	s := &server{handler: h, config: config, open: map[membership.UUID]int{}}
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for {
		switch raw, err := l.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return nil
		case err != nil: // such as a lack of file descriptors
			time.Sleep(100 * time.Millisecond)
		default:
			s.addStranger(raw)
			handlers.Go(func() { s.serve(ctx, raw) })
		}
	}
}

// serverConfig returns a configuration with a throwaway certificate, which no client examines.
func serverConfig() (*tls.Config, error) {
	cert, err := tlsauth.Throwaway()
	return &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true,
		Certificates: []tls.Certificate{cert}}, err
}

func (s *server) serve(ctx context.Context, raw net.Conn) {
	c := &Conn{raw: raw, tls: tls.Server(raw, s.config), release: context.AfterFunc(ctx, func() { _ = raw.Close() })}
	defer c.Close()
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout)) // if it is closed, the handshake fails
	g := s.examine(ctx, c)
	s.dropStranger(raw)
	if g == nil {
		return
	}
	defer s.count(c.ID, -1)
	g.Busy = s.count(c.ID, 1) > connectionsMax
	if c.write(g) == nil && g.Version != 0 && g.Leader && !g.Busy {
		s.handler.Serve(ctx, c)
	}
}

// examine reads the client's half of the handshake, and returns the greeting that answers it. It
// turns away a client that does not prove a secret, and returns nil.
func (s *server) examine(ctx context.Context, c *Conn) *greeting {
	var h hello
	if c.read(&h, helloBytesMax) != nil {
		return nil
	}
	secret, about := s.handler.Greet(ctx, h.Credential)
	if secret == (membership.Secret{}) ||
		!hmac.Equal(h.Proof, c.proof(secret, fromClient)) {
		_ = c.write(greeting{Greeting: Greeting{Leader: about.Leader}}) // the connection ends either way
		return nil
	}
	g := &greeting{Greeting: about, Proof: c.proof(secret, fromServer)}
	if version := min(h.Newest, newestVersion); version >= max(h.Oldest, oldestVersion) {
		g.Version = version
	}
	c.Credential, c.Greeting = h.Credential, about
	return g
}

func (s *server) addStranger(raw net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.strangers = append(s.strangers, raw); len(s.strangers) > strangersMax {
		_ = s.strangers[0].Close() // its handler then ends
		s.strangers = s.strangers[1:]
	}
}

func (s *server) dropStranger(raw net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.strangers = slices.DeleteFunc(s.strangers, func(other net.Conn) bool { return other == raw })
}

// count changes the number of a peer's connections, and returns it.
func (s *server) count(id membership.UUID, change int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := s.open[id] + change
	s.open[id] = n
	if n == 0 {
		delete(s.open, id)
	}
	return n
}
