package nvmetcp_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/core/nvme/targettest"
	"clade/cluster/host/nvmehost"
	"clade/integration/nvmetest"
	"clade/integration/wait"
)

const volumeBytes = 16 << 20

var (
	web1 = target.Attachment{Index: 1, Host: 1, HostNQN: "nqn.2026-01.example:web1", Key: nvme.NewKey([32]byte{1})}
	web2 = target.Attachment{Index: 2, Host: 2, HostNQN: "nqn.2026-01.example:web2", Key: nvme.NewKey([32]byte{2})}
)

func must(t testing.TB, err error) {
	t.Helper()
	expect(t, err, nil)
}

func expect(t testing.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

type site struct {
	*nvmetest.Cluster

	t   testing.TB
	opt nvmehost.Options // of web1
}

func newSite(t testing.TB) *site {
	opt := nvmehost.Options{NQN: web1.HostNQN, Key: web1.Key, KeepAlive: time.Hour, Timeout: 5 * time.Minute}
	return &site{nvmetest.Start(t, targettest.New(3, volumeBytes, web1, web2)), t, opt}
}

func (s *site) nqn(a target.Attachment) (nqn string) {
	s.Do(func(c *targettest.Cluster) { nqn = c.NQN(a) })
	return nqn
}

func (s *site) connect() *nvmehost.Host {
	s.t.Helper()
	found, err := nvmehost.Discover(s.t.Context(), s.opt, s.Addresses[1])
	must(s.t, err)
	nqn := s.nqn(web1)
	if len(found) != 1 || found[0].NQN != nqn {
		s.t.Fatalf("discovered %v, want %s", found, nqn)
	}
	h, err := nvmehost.Connect(s.t.Context(), s.opt, nqn, found[0].Ports)
	must(s.t, err)
	s.t.Cleanup(h.Close)
	return h
}

func verify(ctx context.Context, h *nvmehost.Host, offset uint64, want []byte) error {
	got := make([]byte, len(want))
	err := h.Read(ctx, offset, got)
	if err == nil && !bytes.Equal(got, want) {
		return errors.New("wrong data")
	}
	return err
}

func writeAndVerify(ctx context.Context, h *nvmehost.Host, offset uint64, length int, version byte) error {
	data := bytes.Repeat([]byte{version, byte(offset >> 16), 0xFF}, length/3+1)[:length]
	if err := h.Write(ctx, offset, data); err != nil {
		return err
	}
	return verify(ctx, h, offset, data)
}

func TestLifeOfAnAttachment(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	h := s.connect()
	must(t, writeAndVerify(ctx, h, 512, 200<<10, 1))
	must(t, h.Discard(ctx, 0, 256<<10))
	must(t, verify(ctx, h, 0, make([]byte, 256<<10)))
	expect(t, writeAndVerify(ctx, h, 1, 512, 2), nvmehost.ErrUnaligned)
	expect(t, writeAndVerify(ctx, h, volumeBytes, 512, 2), nvme.OutOfRange)

	s.Do(func(c *targettest.Cluster) { c.Grow(4096) })
	wait.Until(t, "the host sees the new size", func() bool { return h.Bytes() == volumeBytes+4096 })
	must(t, writeAndVerify(ctx, h, volumeBytes, 512, 2))

	s.Do(func(c *targettest.Cluster) {
		c.Volume.Attachments = nil
		c.Publish()
	})
	expect(t, writeAndVerify(ctx, h, 0, 512, 3), nvme.AccessDenied)
	_, err := nvmehost.Connect(ctx, s.opt, s.nqn(web1), s.Addresses)
	expect(t, err, nvme.ConnectInvalidHost)
}

func TestAWrongOrMissingKeyIsRefused(t *testing.T) {
	s := newSite(t)
	for _, s.opt.Key = range []nvme.Key{web2.Key, {}} {
		_, err := nvmehost.Connect(t.Context(), s.opt, s.nqn(web1), s.Addresses)
		expect(t, err, nvme.ErrAuthentication)
	}
}

// load runs writers during some events, and lets them make progress before and after each.
func (s *site) load(h *nvmehost.Host, writers, length int, events ...func()) {
	var workers sync.WaitGroup
	var stop atomic.Bool
	var rounds atomic.Int64
	for i := range writers {
		workers.Go(func() {
			for version := byte(0); !stop.Load(); version++ {
				if err := writeAndVerify(s.t.Context(), h, uint64(i*length), length, version); err != nil {
					s.t.Error(err)
					return
				}
				rounds.Add(1)
			}
		})
	}
	s.t.Cleanup(workers.Wait)
	for _, event := range append(events, func() { stop.Store(true) }) {
		goal := rounds.Load() + int64(2*writers)
		wait.Until(s.t, "progress", func() bool { return rounds.Load() >= goal || s.t.Failed() })
		event()
	}
	workers.Wait()
}

func (s *site) move(owner int) { s.Do(func(c *targettest.Cluster) { c.Move(owner) }) }

func TestFailoversUnderLoad(t *testing.T) {
	s := newSite(t)
	var sockets sync.Map
	s.opt.ReconnectDelay = 50 * time.Millisecond
	var killed atomic.Bool
	s.opt.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if killed.Load() && address == s.Addresses[0].String() { // another test may get its port
			return nil, net.ErrClosed
		}
		socket, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			sockets.Store(socket, nil)
		}
		return socket, err
	}
	disconnect := func() {
		for socket := range sockets.Range {
			socket.(net.Conn).Close()
		}
	}
	kill := func() {
		killed.Store(true)
		s.Kill(0)
		s.move(2)
	}
	s.load(s.connect(), 16, 4096, func() { s.move(1) }, func() { s.move(0) }, disconnect, kill)
}

func TestAFullQueueFitsTheBuffers(t *testing.T) {
	s := newSite(t)
	s.opt.ReconnectDelay = time.Hour // a lost connection fails the test
	s.load(s.connect(), nvme.QueueDepth+8, nvme.DataBytesMax)
}
