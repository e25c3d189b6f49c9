package nvmetcp_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/nvme/targettest"
)

func TestEachChoiceOfDigestsCarriesFullCommands(t *testing.T) {
	for _, digests := range []nvme.Digests{nvme.HeaderDigest, nvme.DataDigest, nvme.BothDigests} {
		s := newSite(t)
		s.opt.Digests = digests
		s.opt.ReconnectDelay = time.Hour // a lost connection fails the test
		h := s.connect()
		s.load(h, 8, nvme.DataBytesMax+512, func() { s.move(1) })
		must(t, h.Discard(t.Context(), 0, 4096))
		must(t, verify(t.Context(), h, 0, make([]byte, 4096)))
	}
}

// faultyConn flips a bit in the next occurrence of a pattern, in either direction.
type faultyConn struct {
	net.Conn

	pattern *atomic.Pointer[[]byte]
}

func (c faultyConn) damage(b []byte) []byte {
	if pattern := c.pattern.Load(); pattern != nil {
		if i := bytes.Index(b, *pattern); i >= 0 && c.pattern.CompareAndSwap(pattern, nil) {
			b[i] ^= 1
		}
	}
	return b
}

func (c faultyConn) Write(b []byte) (int, error) { return c.Conn.Write(c.damage(bytes.Clone(b))) }

func (c faultyConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.damage(b[:n])
	return n, err
}

func TestADamagedPDUNeverReachesADisk(t *testing.T) {
	const offset = 0x4321 * nvme.BlockBytes
	address := []byte{0x21, 0x43, 0, 0, 0, 0, 0, 0}
	content := []byte("contents")
	data := bytes.Repeat(content, 512)
	var pattern atomic.Pointer[[]byte]
	s := newSite(t)
	s.opt.Digests = nvme.BothDigests
	s.opt.ReconnectDelay = time.Millisecond
	s.opt.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		return faultyConn{socket, &pattern}, err
	}
	s.Do(func(c *targettest.Cluster) {
		c.OnWrite = func(r target.Request) {
			if r.Offset != offset || !bytes.Equal(r.Data, data) {
				t.Errorf("%.8q was written at %d", r.Data, r.Offset)
			}
		}
	})
	h := s.connect()
	write := func() error { return h.Write(t.Context(), offset, data) }
	read := func() error { return verify(t.Context(), h, offset, data) }
	for _, damaged := range [][]byte{content, address} {
		for _, request := range []func() error{write, read} {
			must(t, write()) // gets the grant
			retries := h.Retries()
			pattern.Store(&damaged)
			must(t, request())
			if pattern.Load() != nil || h.Retries() == retries {
				t.Fatalf("damage to %q has caused no retry", damaged)
			}
		}
	}
}
