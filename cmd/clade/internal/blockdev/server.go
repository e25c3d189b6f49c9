//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"clade/aoe/initiator"
	"clade/aoe/initiator/nbd"
	"clade/cluster/local/guardian"
	"clade/cmd/clade/internal/machine"
)

var (
	errDisconnected = errors.New("the device was disconnected")
	errStopped      = errors.New("the server was told to stop")
)

// fatalError ends a server, and no later server may resume its device.
type fatalError struct{ error }

// server is the state of Serve.
type server struct {
	*Device
	log    *slog.Logger
	export *nbd.Export
	end    context.CancelCauseFunc
	closed chan struct{} // a client's connection has ended
}

// Serve is the main function of a server process, which must hold the lock. It calls ready, if not
// nil, when the block device exists. It changes to the device's directory, because the path of a
// socket must be short.
func (d *Device) Serve(ctx context.Context, log *slog.Logger, ready func(path string) error) error {
	runtime.LockOSThread() // nbdfuse is killed when the thread that started it exits
	// Otherwise ps calls the process exe.
	_ = os.WriteFile("/proc/self/comm", []byte("clade"), 0)
	guardian.StandShortMemory(log)
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := os.Chdir(d.Dir); err != nil {
		return err
	}
	if d.Standalone {
		if err := d.awaitVolume(ctx, log); errors.Is(err, errStopped) {
			return nil
		} else if err != nil {
			return err
		}
	}
	wire, err := openSAN(d.Interfaces, &d.Address)
	if err != nil {
		return err
	}
	defer wire.close()
	e := &nbd.Export{Name: d.Address.String(), Memory: memoryFile, Grows: true}
	if d.Transport == FUSE {
		e.AnnounceBytes = fuseBytes
	}
	if e.Client, err = wire.client(d.Address); err != nil {
		return err
	}
	if e.Aside, err = wire.client(d.Address); err != nil {
		return err
	}
	if !machine.Exists(memoryFile) { // with it, the export serves no other volume
		if err := os.WriteFile(memoryFile, []byte(d.Volume), 0o600); err != nil {
			return err
		}
	}
	return (&server{Device: d, log: log, export: e, closed: make(chan struct{}, 1)}).run(ctx, ready)
}

func (s *server) run(signaled context.Context, ready func(path string) error) error {
	_ = os.Remove(socketFile) // of a server that was killed
	l, err := net.Listen("unix", socketFile)
	if err != nil {
		return err
	}
	var ctx context.Context
	ctx, s.end = context.WithCancelCause(signaled)
	defer s.end(nil)
	// Requests are served beyond ctx, so that the device can be flushed and disconnected in order.
	serving, stopServing := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServing()
	listener := &countingListener{Listener: l, closed: s.connectionEnded}
	nbdServer := &nbd.Server{Exports: []*nbd.Export{s.export},
		Log: func(format string, args ...any) { s.log.Warn(fmt.Sprintf(format, args...)) }}
	served := make(chan struct{})
	go func() {
		defer close(served)
		s.end(nbdServer.Serve(serving, listener))
	}()
	go s.watch(ctx)
	if s.Standalone && s.Transport == NBD {
		// This idle connection keeps the volume open while the kernel is between two connections.
		var anchor *nbdClient
		if anchor, err = dialNBD(ctx); err == nil {
			defer anchor.Close() //nolint:errcheck // nothing was sent
		}
	}
	if err == nil {
		err = s.connect(ctx, ready)
	}
	for err == nil && ctx.Err() == nil {
		select {
		case <-s.closed:
			err = s.reconnect(ctx)
		case <-ctx.Done():
		}
	}
	if gone := s.export.Err(); gone != nil {
		err = fatalError{gone}
	}
	s.end(err)
	why := context.Cause(ctx)
	s.log.Info("the server exits", "why", why)
	if s.Standalone && errors.As(why, &fatalError{}) {
		s.fail(why, s.log)
	} else if s.Standalone && signaled.Err() != nil {
		s.leave(s.log)
	}
	stopServing()
	if !s.Standalone || s.Failure() != "" {
		_ = s.export.Client.Close() // immediately: no write is resent after this
	}
	<-served
	return nil
}

// connect creates the block device, or resumes that of the previous server.
func (s *server) connect(ctx context.Context, ready func(path string) error) error {
	id, err := s.export.Aside.Identify(ctx)
	if err != nil {
		return err
	}
	c := connected{Device: s.Path()}
	switch {
	case s.Transport == NBD:
		c, err = s.connectNBD(ctx, c.Device)
	case s.Transport == FUSE:
		c, err = s.connectFUSE(ctx, id.Bytes())
	case !aoeIsUp(s.Address) || aoeSerial(c.Device) != s.Volume:
		err = s.ConnectAoE(ctx, id.Bytes())
		c.Device = s.Path()
	}
	if err != nil {
		return err
	}
	if err := WriteJSON(deviceFile, c); err != nil || ready == nil {
		return err
	}
	s.log.Info("connected", "volume", s.Address, "device", c.Device, "transport", s.Transport)
	return ready(c.Device)
}

func (s *server) connectionEnded(open int32) {
	if s.Standalone && s.Transport == NBD {
		select {
		case s.closed <- struct{}{}:
		default:
		}
	} else if open == 0 {
		s.end(errDisconnected)
	}
}

// reconnect replaces a connection that the kernel has closed after a timeout.
func (s *server) reconnect(ctx context.Context) error {
	select {
	case <-time.After(time.Second): // for a device that is being disconnected to disappear
	case <-ctx.Done():
		return nil
	}
	path := s.Path()
	if path == "" {
		return errDisconnected
	}
	s.log.Warn("the kernel has closed its connection; reconnecting", "device", path)
	_, err := s.connectNBD(ctx, path)
	return err
}

// watch ends the server when it is told to stop, when the host is fenced, and when the volume is
// gone. It also grows the device.
func (s *server) watch(ctx context.Context) {
	for ctx.Err() == nil {
		size, err := s.check(ctx)
		if err != nil {
			s.end(fatalError{err})
			return
		}
		if !s.Standalone {
			size = 0
			_ = ReadJSON(sizeFile, &size) // it exists after the first Resize
		}
		if err := s.grow(size); err != nil {
			s.log.Warn("the device does not grow", "err", err)
		}
		if machine.Await(ctx, 500*time.Millisecond, func() bool { return machine.Exists(stopFile) }) {
			s.end(fatalError{errStopped})
		}
	}
}

// check returns the volume's size, 0 if it does not answer, or why it must not be used any more.
func (s *server) check(ctx context.Context) (int64, error) {
	if machine.Exists(stopFile) {
		return 0, errStopped
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	id, err := s.export.Aside.Identify(ctx)
	if err == nil && id.Serial != s.Volume {
		return 0, fmt.Errorf("%s is another volume now, with the serial number %q", s.Address, id.Serial)
	}
	err = s.export.Aside.ReadAt(ctx, make([]byte, initiator.SectorBytes), 0)
	if errors.Is(err, initiator.ErrReserved) {
		return 0, fmt.Errorf("this host was fenced: %w", err)
	}
	return id.Bytes(), s.export.Err()
}

// countingListener reports each connection that ends, with the number of those that are left.
type countingListener struct {
	net.Listener
	open   atomic.Int32
	closed func(open int32)
}

// Accept implements net.Listener.
func (l *countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	return &countedConn{UnixConn: c.(*net.UnixConn), listener: l}, nil
}

// countedConn embeds the Unix connection, so that a reply's header and data are sent in one call.
type countedConn struct {
	*net.UnixConn
	listener *countingListener
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	err := c.UnixConn.Close()
	if err == nil {
		c.listener.closed(c.listener.open.Add(-1))
	}
	return err
}
