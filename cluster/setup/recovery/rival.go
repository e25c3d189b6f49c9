package recovery

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

// An operator may type clade recover on two machines without --with, so that both would found the cluster. So each clade recover first listens at its cluster
// address, and then asks at the addresses of all nodes whether another one is running. The one that is asked decides, so both reach the same result: if it
// has finished its own questions, it goes on and the other one stops; otherwise the one with the smaller random id goes on. If the two cannot reach each
// other, each disk is still taken by only one of them, and belongs to that cluster.

// rivalProtocol is the ALPN name of this question in TLS. It needs no token, because a second clade recover has chosen its own.
const rivalProtocol = "clade-recover-rival"

// rivalTime bounds the question, because another machine may have the address of an old node now.
const rivalTime = 2 * time.Second

// claimMax bounds the length of a claim, which any machine may send.
const claimMax = 4096

// claim says that a clade recover is running that wants to found the cluster.
type claim struct {
	ID      [16]byte        `json:"id"`
	Cluster membership.UUID `json:"cluster"` // of its first founding, which never changes
	Addr    string          `json:"addr"`
}

// verdict answers a claim.
type verdict struct {
	Stop bool `json:"stop"` // the other one founds the cluster
	claim
}

// claims decides between this clade recover and others.
type claims struct {
	mine claim

	mu      sync.Mutex
	settled bool   // it has asked all others
	first   *claim // one that goes before
}

func (r *Recovery) newClaims() *claims {
	c := claim{Addr: r.machines[0].Info.Addr}
	_, _ = rand.Read(c.ID[:]) // never fails
	if r.Plan != nil {
		c.Cluster = r.Plan.state.Cluster
	} else if f := datadir.LoadFounded(r.opt.Dir); len(f.Ancestors) > 0 { // it was founded before, and others are yet to be told
		c.Cluster = f.Ancestors[0]
	}
	return &claims{mine: c, settled: r.Plan == nil}
}

// judge decides between this clade recover and another one that asks.
func (c *claims) judge(other *claim) verdict {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := verdict{claim: c.mine}
	switch {
	case other.ID == c.mine.ID: // it asks itself: the old state has another name or address of this machine
	case other.Cluster != c.mine.Cluster || c.first != nil:
	case c.settled || bytes.Compare(c.mine.ID[:], other.ID[:]) < 0:
		v.Stop = true
	default:
		c.first = other
	}
	return v
}

// settle ends the decision. found is another clade recover that was found and has precedence, or nil. It returns the one that has precedence, or nil.
func (c *claims) settle(found *claim) *claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	if found != nil {
		c.first = found
	}
	c.settled = c.first == nil
	return c.first
}

// answer takes the question of another clade recover.
func (c *claims) answer(conn *recoverConn) {
	defer conn.Close() //nolint:errcheck // one question, one answer
	_ = conn.SetDeadline(time.Now().Add(rivalTime))
	var other claim
	if conn.receiveUpTo(claimMax, &other) == nil && !strings.ContainsFunc(other.Addr, func(c rune) bool { return c <= ' ' || c > '~' }) {
		_ = conn.send(c.judge(&other)) // if it does not arrive, the other one asks again before it founds anything
	}
}

// ask returns the clade recover that listens at an address and goes before this one, or nil.
func (c *claims) ask(ctx context.Context, t mesh.Transport, addr string) *claim {
	ctx, cancel := context.WithTimeout(ctx, rivalTime)
	defer cancel()
	raw, err := t.Connect(ctx, addr, false)
	if err != nil {
		return nil
	}
	conn := &recoverConn{tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: []string{rivalProtocol}, InsecureSkipVerify: true})} //nolint:gosec // nothing secret is said
	defer conn.Close()                                                                                                                              //nolint:errcheck // as above
	_ = conn.SetDeadline(time.Now().Add(rivalTime))
	if conn.HandshakeContext(ctx) != nil || conn.ConnectionState().NegotiatedProtocol != rivalProtocol {
		return nil
	}
	var v verdict
	if conn.send(c.mine) != nil || conn.receiveUpTo(claimMax, &v) != nil || !v.Stop {
		return nil
	}
	v.Addr = addr // nobody has proven anything
	return &v.claim
}

// rival returns a clade recover on another node's machine that goes before this one, or nil.
func (r *Recovery) rival(ctx context.Context) *claim {
	c := r.others.claims
	found := make(chan *claim)
	n := 0
	for addr := range r.elsewhere() {
		n++
		go func() { found <- c.ask(ctx, r.opt.Transport, addr) }()
	}
	var first *claim
	for range n {
		if x := <-found; x != nil {
			first = x
		}
	}
	return c.settle(first)
}

// elsewhere returns the addresses of the cluster's nodes, with their names, that are on none of the machines that take part.
func (r *Recovery) elsewhere() map[string]string {
	out := map[string]string{}
	for i := range r.Plan.state.Nodes {
		n := &r.Plan.state.Nodes[i]
		if !slices.ContainsFunc(r.machines, func(m *remains) bool { return m.Info.Addr == n.Addr }) {
			out[n.Addr] = n.Name
		}
	}
	return out
}

// err tells the operator to use the other one.
func (c *claim) err() error {
	return refusal.New("take part in that one: "+refusal.Command("recover", "--with", c.Addr, "--token", "TOKEN")+
		", with the token that was given or printed there",
		"another clade recover, at %s, is recovering the cluster already", c.Addr)
}

// heldDisk is a disk of this machine while it changes its cluster.
type heldDisk struct {
	dev  device.Device
	path string
	id   store.Identity // what it becomes
}

// hold opens the disks that the new cluster takes here. It fails if another clade recover has taken one since this one has looked at it.
func (m *remains) hold(disks map[string]store.Identity) (out []heldDisk, err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, letGo(out))
			out = nil
		}
	}()
	until := time.Now().Add(guardian.LockWait)
	for _, d := range m.Disks {
		id, ok := disks[d.Path]
		if !ok {
			continue
		}
		dev, err := openSoon(d.Path, until)
		if err != nil {
			return out, fmt.Errorf("disk %s: %w", d.Path, err)
		}
		out = append(out, heldDisk{dev, d.Path, id})
		now, err := store.ReadIdentity(dev)
		if err != nil {
			return out, fmt.Errorf("disk %s: %w", d.Path, err)
		}
		if now.UUID != d.Ident.UUID {
			return out, refusal.New("run clade recover again", "another disk has the name %s now", d.Path)
		}
		if now != d.Ident && now != id {
			return out, refusal.New("see what is left: clade recover --dry-run. "+
				"To take part in the other recovery: clade recover --with HOST:PORT of its machine",
				"another clade recover has taken disk %s in the meantime", d.Path)
		}
	}
	return out, nil
}

// letGo closes disks.
func letGo(disks []heldDisk) (err error) {
	for _, d := range disks {
		err = errors.Join(err, d.dev.Close())
	}
	return err
}
