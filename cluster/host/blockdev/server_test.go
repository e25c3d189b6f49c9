//go:build linux

package blockdev

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/initiator/initiatortest"
	"clade/aoe/initiator/nbd"
	"clade/aoe/link"
	"clade/cluster/host/machine"
	"clade/cluster/poll"
)

// fakeKernel stands for the NBD driver. Like the real one, it cannot resize without a connection.
type fakeKernel struct {
	t       *testing.T
	refusal error // of attach
	conn    atomic.Pointer[nbdClient]

	exists, stranded, failed atomic.Bool
	attached, drains, size   atomic.Int64
}

func (k *fakeKernel) Path() string {
	if k.exists.Load() {
		return "/dev/nbd0"
	}
	return ""
}

func (k *fakeKernel) FailIO() error { k.failed.Store(true); return nil }
func (k *fakeKernel) busy() bool    { return k.stranded.Load() }

func (k *fakeKernel) attach(ctx context.Context, _ int64) (connected, error) {
	if k.refusal != nil {
		return connected{}, k.refusal
	}
	c, err := dialNBD(ctx, socketFile)
	if err == nil {
		k.t.Cleanup(func() { _ = c.Close() })
		k.conn.Store(c)
		k.exists.Store(true)
		k.attached.Add(1)
	}
	return connected{Device: k.Path()}, err
}

func (k *fakeKernel) grow(ctx context.Context, size int64, drain drainFunc) error {
	if k.attached.Load() == 0 {
		k.t.Error("a resize before the kernel has a connection")
	}
	defer k.drains.Add(1)
	err := drain(ctx)
	if err == nil {
		k.size.Store(size)
	}
	return err
}

// send sends an NBD request without payload.
func (k *fakeKernel) send(command uint16, length uint32) {
	request := struct {
		Magic          uint32
		Flags, Command uint16
		Cookie, Offset uint64
		Length         uint32
	}{Magic: 0x25609513, Command: command, Length: length}
	must(k.t, binary.Write(k.conn.Load(), binary.BigEndian, request))
}

// rig is a standalone server between a fake kernel and a volume in memory.
type rig struct {
	*fakeKernel
	device *Device
	target *initiatortest.Target
	other  *initiator.Client // another host
	reads  atomic.Int64      // that the volume has received
	signal context.CancelFunc
	exited chan error
}

const rigBytes = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newRig(t *testing.T, prepare func(*fakeKernel)) *rig {
	r := &rig{fakeKernel: &fakeKernel{t: t}, exited: make(chan error, 1),
		device: &Device{Dir: t.TempDir(), Volume: "first", Transport: NBD, Standalone: true}}
	t.Chdir(r.device.Dir)
	prepare(r.fakeKernel)
	sw := link.NewSwitch(link.SwitchConfig{MTU: 1500})
	port := func(last byte) link.Port {
		p, err := sw.NewPort(link.SwitchPortConfig{MAC: aoe.MAC{2, 2, 0, 0, 0, last}})
		must(t, err)
		return p
	}
	r.target = &initiatortest.Target{Port: port(1), MAC: aoe.MAC{2, 0xae}, Shelf: 7, Slot: 1, Serial: "first",
		Sectors: rigBytes / 512, BufferCount: 32, SectorCount: 2, Real: true}
	r.target.Fault = func(frame []byte, answer bool) int {
		a, ok := aoe.ParseATA(frame)
		if ok && !answer && frame[19] == aoe.CommandATA && a.Command == aoe.ATAReadExt {
			r.reads.Add(1)
		}
		return 1
	}
	must(t, r.target.Start())
	t.Cleanup(r.target.Stop)
	host, err := initiator.NewHost(initiator.HostConfig{Ports: []link.Port{port(2)}})
	must(t, err)
	t.Cleanup(host.Close)
	client := func(last byte) *initiator.Client {
		c, err := host.NewClient(initiator.Config{MAC: aoe.MAC{2, 1, 0, 0, 0, last}, Shelf: 7, Slot: 1})
		must(t, err)
		return c
	}
	r.other = client(2)
	export := &nbd.Export{Name: "e7.1", Client: client(1), Aside: client(1), Memory: memoryFile, Monitor: true}
	var ctx context.Context
	ctx, r.signal = context.WithCancel(t.Context())
	go func() {
		r.exited <- newServer(r.device, r.fakeKernel, export, slog.New(slog.DiscardHandler)).run(ctx, nil)
		close(r.exited)
	}()
	t.Cleanup(func() { <-r.exited })
	return r
}

func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	if !poll.Until(r.t.Context(), time.Minute, done) {
		r.t.Fatal("timed out until " + what)
	}
}

func connectedRig(t *testing.T) *rig {
	r := newRig(t, func(*fakeKernel) {})
	r.await("it is connected", func() bool { return machine.Exists(deviceFile) })
	return r
}

func TestHowAServerEnds(t *testing.T) {
	const read, disconnect = 0, 2
	for name, c := range map[string]struct {
		cause         func(*rig)
		exit, failure string // empty: none
	}{
		"signal":     {cause: func(r *rig) { r.signal() }},
		"disconnect": {cause: func(r *rig) { r.send(disconnect, 0) }},
		"stop":       {func(r *rig) { must(r.t, os.WriteFile(stopFile, nil, 0o600)) }, "", "told to stop"},
		"fence": {func(r *rig) {
			_, err := r.other.Reserve(r.t.Context(), initiator.ReserveSet, r.other.MAC())
			must(r.t, err)
		}, "fenced", "fenced"},
		"deletion": {func(r *rig) {
			r.target.Delete()
			r.send(read, 512)
			var reply [16]byte
			_, err := io.ReadFull(r.conn.Load(), reply[:])
			must(r.t, err)
			if code := binary.BigEndian.Uint32(reply[4:]); code != 5 {
				r.t.Errorf("a read of the deleted volume ends with error %d", code)
			}
		}, "deleted", "deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			r := connectedRig(t)
			c.cause(r)
			err := <-r.exited
			if (err != nil) != (c.exit != "") || (err != nil && !strings.Contains(err.Error(), c.exit)) {
				t.Errorf("the server returns %v, want %q", err, c.exit)
			}
			failure, fails := r.device.Failure(), c.failure != ""
			if !strings.Contains(failure, c.failure) || (failure != "") != fails || r.failed.Load() != fails {
				t.Errorf("failure %q, want %q; I/O fails: %v", failure, c.failure, r.failed.Load())
			}
			if n := r.attached.Load(); n != 1 {
				t.Errorf("%d connections", n)
			}
		})
	}
}

func TestAFailedConnectIsAnError(t *testing.T) {
	refusal := errors.New("no free device")
	r := newRig(t, func(k *fakeKernel) { k.refusal = refusal })
	if err := <-r.exited; !errors.Is(err, refusal) {
		t.Errorf("the server returns %v", err)
	}
}

func TestAClosedConnectionIsReplaced(t *testing.T) {
	r := connectedRig(t)
	must(t, r.conn.Load().Close())
	r.await("it has reconnected", func() bool { return r.attached.Load() == 2 })
}

func TestAResumedDeviceGrowsAfterItsStrandedRequests(t *testing.T) {
	r := newRig(t, func(k *fakeKernel) { k.exists.Store(true); k.stranded.Store(true) })
	r.await("a resize was considered", func() bool { return r.drains.Load() > 0 })
	if r.size.Load() != 0 {
		t.Fatal("a resize while the kernel holds requests of the previous server")
	}
	r.stranded.Store(false)
	r.await("it has grown", func() bool { return r.size.Load() == rigBytes })
}

// The cluster throttles its rebuilds while hosts read.
func TestAnIdleDeviceDoesNotRead(t *testing.T) {
	r := connectedRig(t)
	awaitPolls := func(n int) {
		r.t.Helper()
		until := r.target.Requests() + 2*n
		r.await("the volume was polled", func() bool { return r.target.Requests() >= until })
	}
	r.await("a period without reads has passed", func() bool {
		reads := r.reads.Load()
		awaitPolls(4)
		return r.reads.Load() == reads
	})
}
