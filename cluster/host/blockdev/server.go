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
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"clade/aoe/initiator"
	"clade/aoe/initiator/nbd"
	"clade/cluster/host/machine"
	"clade/cluster/local/guardian"
	"clade/cluster/poll"
)

var (
	errDisconnected = errors.New("the device was disconnected")
	errStopped      = errors.New("the server was told to stop")
	errShutdown     = errors.New("the host is shutting down")
)

// fatalError ends a server, and no later server may resume its device.
type fatalError struct{ error }

func (e fatalError) Unwrap() error { return e.error }

// kernel is what a server needs of the block device. Device implements it; tests replace it.
type kernel interface {
	Path() string
	FailIO() error
	attach(ctx context.Context, size int64) (connected, error)
	grow(ctx context.Context, size int64, drain drainFunc) error
	busy() bool
}

// server is the state of Serve.
type server struct {
	*Device
	kernel kernel
	log    *slog.Logger
	export *nbd.Export
	end    context.CancelCauseFunc
	closed chan struct{} // a client's connection has ended
	wanted atomic.Int64  // the size that the block device should have

	// strandedUntil is when the kernel has resent all requests of its previous connection.
	strandedUntil time.Time
}

func newServer(d *Device, k kernel, e *nbd.Export, log *slog.Logger) *server {
	return &server{Device: d, kernel: k, log: log, export: e, closed: make(chan struct{}, 1)}
}

// Serve is the main function of a server process, which must hold the lock. It calls ready, if not
// nil, when the block device exists. It changes to the device's directory, because the path of a
// socket must be short. It returns nil only if the server was stopped or the device disconnected.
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
	e := &nbd.Export{Name: d.Address.String(), Memory: memoryFile, Grows: true, Monitor: true}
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
	return newServer(d, d, e, log).run(ctx, ready)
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
		Log: func(format string, args ...any) { s.log.Warn("NBD server", "detail", fmt.Sprintf(format, args...)) }}
	if s.Transport == NBD {
		nbdServer.Disconnected = func() { s.end(errDisconnected) }
	}
	var serve, manage sync.WaitGroup
	serve.Go(func() { s.end(nbdServer.Serve(serving, listener)) })
	go s.watch(ctx)
	if s.Standalone && s.Transport == NBD {
		// This idle connection keeps the volume open while the kernel is between two connections.
		var anchor *nbdClient
		if anchor, err = dialNBD(ctx, socketFile); err == nil {
			defer anchor.Close() //nolint:errcheck // nothing was sent
		}
	}
	if err == nil {
		err = s.connect(ctx, ready)
	}
	if err != nil {
		s.end(s.explain(err))
	}
	manage.Go(func() { s.end(s.explain(s.manage(ctx))) })
	<-ctx.Done()

	why := context.Cause(ctx)
	fatal := errors.As(why, &fatalError{})
	interrupted := signaled.Err() != nil && !fatal
	if s.Standalone && interrupted && s.leave(s.log) != nil {
		why, fatal = errShutdown, true
	}
	s.log.Info("the server exits", "why", why)
	var cleanup error
	if s.Standalone && fatal {
		cleanup = s.markFailed(why)
	}
	failsIO := fatal || !s.Standalone
	if failsIO {
		_ = s.export.Client.Close() // immediately: no write is resent after this
	}
	manage.Wait() // a resize waits in the kernel for requests, which must be answered until then
	stopServing()
	serve.Wait()
	if failsIO && !errors.Is(why, errDisconnected) {
		cleanup = errors.Join(cleanup, s.kernel.FailIO())
	}
	if interrupted || errors.Is(why, errStopped) || errors.Is(why, errDisconnected) {
		return cleanup
	}
	return errors.Join(why, cleanup)
}

// explain replaces an error by its cause if the volume is gone.
func (s *server) explain(err error) error {
	if gone := s.export.Err(); gone != nil {
		return fatalError{gone}
	}
	return err
}

// pollEvery is how often a server checks its volume and the size of its device.
const pollEvery = 500 * time.Millisecond

// manage reconnects and resizes a connected device. One goroutine does both, because a resize
// deadlocks the kernel unless the device has a connection.
func (s *server) manage(ctx context.Context) error {
	poll := time.NewTicker(pollEvery)
	defer poll.Stop()
	for ctx.Err() == nil {
		select {
		case <-s.closed:
			if err := s.reconnect(ctx); err != nil {
				return err
			}
		case <-poll.C:
			if err := s.kernel.grow(ctx, s.wanted.Load(), s.drain); err != nil && !errors.Is(err, errBusy) {
				s.log.Warn("the device does not grow", "err", err)
			}
		case <-ctx.Done():
		}
	}
	return nil
}

// connect creates the block device, or resumes that of the previous server.
func (s *server) connect(ctx context.Context, ready func(path string) error) error {
	id, err := s.export.Aside.Identify(ctx)
	if err != nil {
		return err
	}
	c, err := s.attach(ctx, id.Bytes())
	if err != nil {
		return err
	}
	if err := WriteJSON(deviceFile, c); err != nil || ready == nil {
		return err
	}
	s.log.Info("connected", "volume", s.Address, "device", c.Device, "transport", s.Transport)
	return ready(c.Device)
}

// attach gives the kernel a connection, and notes whether it replaces another one.
func (s *server) attach(ctx context.Context, size int64) (connected, error) {
	replaces := s.kernel.Path() != ""
	c, err := s.kernel.attach(ctx, size)
	if replaces {
		s.strandedUntil = time.Now().Add(resendEvery + drainMax)
	}
	return c, err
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

// reconnect replaces a connection that the kernel has closed without announcing a disconnect.
func (s *server) reconnect(ctx context.Context) error {
	path := s.kernel.Path()
	if path == "" || ctx.Err() != nil {
		return errDisconnected
	}
	s.log.Warn("the kernel has closed its connection; reconnecting", "device", path)
	_, err := s.attach(ctx, 0)
	return err
}

// drain is the server's drainFunc.
func (s *server) drain(ctx context.Context) error {
	if time.Now().Before(s.strandedUntil) && s.kernel.busy() {
		return errBusy // perhaps with requests that the export has not seen yet
	}
	s.strandedUntil = time.Time{}
	ctx, cancel := context.WithTimeout(ctx, drainMax)
	defer cancel()
	if s.export.Drain(ctx) != nil || ctx.Err() != nil || len(s.closed) > 0 {
		return errBusy
	}
	return nil
}

// watch ends the server when it is told to stop, when the host is fenced, and when the volume is
// gone. It never calls the kernel's block layer, so it cannot get stuck there.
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
		s.wanted.Store(size)
		poll.Until(ctx, pollEvery, func() bool { return machine.Exists(stopFile) })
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
	// A fenced host is refused a flush, too. For a read, the cluster would throttle its rebuilds.
	err = s.export.Aside.Flush(ctx)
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
