package transport

import (
	"context"
	"crypto/hmac"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"clade/cluster/poll"
	"clade/cluster/resolve"
	"clade/membership"
)

// stagger is how long an address has to itself before the next one is tried too.
const stagger = 400 * time.Millisecond

// Why a cluster that can be reached takes no request.
var (
	ErrUnknown  = errors.New("it does not know this cluster's key")
	ErrProof    = errors.New("it could not prove that it is the peer")
	ErrVersion  = errors.New("its release has no replication protocol in common with this one")
	ErrNoLeader = errors.New("the peer cluster has no reachable leader")
	ErrBusy     = errors.New("it has too many connections from this cluster")
)

// Target says how to reach a cluster.
type Target struct {
	Credential
	Secret    membership.Secret
	Addresses []string
	Fixed     bool // addresses that the cluster names are not tried
}

// Dialer connects to the leader of one cluster, and remembers where that was.
type Dialer struct{ last atomic.Pointer[string] }

type attempt struct {
	addr string
	conn *Conn
	err  error
}

// Dial returns a connection to the cluster's leader, which is closed when ctx ends. While the
// leader has too many connections from this cluster, Dial waits.
func (d *Dialer) Dial(ctx context.Context, t Target) (*Conn, error) {
	conn, err := d.dialAny(ctx, t)
	for errors.Is(err, ErrBusy) {
		if !poll.Sleep(ctx, stagger/4+rand.N(stagger)) {
			return nil, err
		}
		if conn, err = d.dialAny(ctx, t); err != nil && ctx.Err() != nil {
			return nil, ErrBusy
		}
	}
	return conn, err
}

func (d *Dialer) dialAny(ctx context.Context, t Target) (*Conn, error) {
	addresses := slices.Clone(t.Addresses)
	if last := d.last.Load(); last != nil {
		if i := slices.Index(addresses, *last); i >= 0 {
			addresses[0], addresses[i] = addresses[i], addresses[0]
		}
	}
	dialing, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attempt)
	failure := errors.New("no address of it is known")
	for started, running := 0, 0; started < len(addresses) || running > 0; {
		if started < len(addresses) {
			go try(dialing, addresses[started], &t, results)
			started, running = started+1, running+1
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(stagger):
		case a := <-results:
			running--
			if a.err == nil && a.conn.Leader && a.conn.release() {
				d.last.Store(&a.addr)
				a.conn.release = context.AfterFunc(ctx, func() { _ = a.conn.raw.Close() })
				return a.conn, nil
			}
			if a.err == nil {
				a.conn.Close()
				a.err = ErrNoLeader
				addresses = t.with(addresses, a.conn.Addresses)
			}
			if weight(a.err) >= weight(failure) {
				failure = a.err
			}
		}
	}
	return nil, failure
}

// with adds the addresses that a node has named to those that are being tried.
func (t *Target) with(addresses, named []string) []string {
	for _, addr := range named {
		if !t.Fixed && !slices.Contains(addresses, addr) && len(addresses) < 2*membership.MaxPeerAddresses {
			addresses = append(addresses, addr)
		}
	}
	return addresses
}

// weight ranks errors by how much they tell an operator.
func weight(err error) int {
	return slices.IndexFunc([]error{ErrProof, ErrNoLeader, ErrVersion, ErrUnknown, ErrBusy},
		func(kind error) bool { return errors.Is(err, kind) })
}

func try(ctx context.Context, addr string, t *Target, results chan<- attempt) {
	conn, err := dial(ctx, addr, t)
	select {
	case results <- attempt{addr, conn, err}:
	case <-ctx.Done(): // this closes the connection
	}
}

// dial connects to one node.
func dial(ctx context.Context, addr string, t *Target) (*Conn, error) {
	raw, err := resolve.Dial(ctx, addr, (&net.Dialer{Timeout: handshakeTimeout}).DialContext)
	if err != nil {
		return nil, err
	}
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout)) // if it is closed, the handshake fails
	// The proofs take the place of certificates.
	config := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}
	c := &Conn{Credential: t.Credential, raw: raw, tls: tls.Client(raw, config),
		release: context.AfterFunc(ctx, func() { _ = raw.Close() })}
	if err := c.introduce(t.Secret); err != nil {
		c.Close()
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

// introduce is the client's half of the handshake.
func (c *Conn) introduce(secret membership.Secret) error {
	if err := c.tls.Handshake(); err != nil {
		return err
	}
	h := hello{Credential: c.Credential, Oldest: oldestVersion, Newest: newestVersion,
		Proof: c.proof(secret, fromClient)}
	if err := c.write(h); err != nil {
		return err
	}
	var g greeting
	switch err := c.read(&g, greetingBytesMax); {
	case err != nil:
		return err
	case g.Proof == nil && g.Leader:
		return ErrUnknown
	case g.Proof == nil: // a follower may not have heard of the secret yet
		return ErrNoLeader
	case !hmac.Equal(g.Proof, c.proof(secret, fromServer)):
		return ErrProof
	case g.Version < oldestVersion || g.Version > newestVersion:
		return ErrVersion
	case g.Busy:
		return ErrBusy
	}
	c.Greeting = g.Greeting
	return CheckAddresses(c.Addresses)
}
