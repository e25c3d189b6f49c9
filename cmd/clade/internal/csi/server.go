//go:build linux

package csi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"clade/aoe/initiator"
	"clade/aoe/initiator/nbd"
	"clade/cluster/guardian"
	"clade/cmd/clade/internal/cli"
)

// startServer starts the process that serves a session's volume over NBD and connects a device to it. That process finishes the job also if the
// plugin dies, and outlives it.
func (n *node) startServer(ctx context.Context, s *session) error {
	lock, err := os.Create(s.path(lockFile))
	if err != nil {
		return err
	}
	log, err := os.Create(s.path(logFile))
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CLADE_TOKEN") })
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{"clade", "csi", "server", s.dir, n.cgroup}, Dir: s.dir, Stdout: log, Stderr: log,
		Env: env, ExtraFiles: []*os.File{lock}, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX); err == nil { // the server inherits the lock
		err = cmd.Start()
	}
	if err = errors.Join(err, lock.Close(), log.Close()); err != nil {
		return fmt.Errorf("start the server of %s: %w", s.Address, err)
	}
	go func() { _ = cmd.Wait() }() // its log says why it ended
	if await(ctx, 3*answerMax, func() bool { return s.device() != "" || !s.serverRuns() }); !s.serverRuns() || s.device() == "" {
		said := text(s.path(logFile))
		return fmt.Errorf("the server of %s has connected no device: %s", s.Address, said[max(0, len(said)-1000):])
	}
	return nil
}

// serverRuns needs no process id, which means nothing in another container.
func (s *session) serverRuns() bool {
	f, err := os.Open(s.path(lockFile))
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	defer f.Close() //nolint:errcheck // only its lock matters
	return unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
}

// stopServer returns when the session's server has ended. What still has its device open gets I/O errors from then on.
func (s *session) stopServer(ctx context.Context) error {
	if !s.serverRuns() {
		return nil
	}
	if err := os.WriteFile(s.path(stopFile), nil, 0o600); err != nil {
		return err
	}
	if !await(ctx, answerMax, func() bool { return !s.serverRuns() }) {
		return fmt.Errorf("the server of %s does not end: see %s", s.Address, s.path(logFile))
	}
	return nil
}

// newServerCommand returns what startServer runs.
func newServerCommand() *cobra.Command {
	return &cobra.Command{
		Use: "server DIR CGROUP", Short: "Serve one volume for the CSI plugin, which runs this", Hidden: true, Args: cli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := loadSession(args[0])
			if err != nil {
				return err
			}
			const lock = 3
			syscall.CloseOnExec(lock)
			runtime.LockOSThread()                                  // nbdfuse is killed when the thread that started it ends
			_ = os.WriteFile("/proc/self/comm", []byte("clade"), 0) // otherwise ps calls it exe
			if args[1] != "" {
				if err := os.WriteFile(filepath.Join(args[1], "cgroup.procs"), []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
					return err
				}
			}
			log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
			guardian.StandShortMemory(log)
			ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return s.serve(ctx, log)
		},
	}
}

var (
	errDisconnected = errors.New("the device was disconnected")
	errStopped      = errors.New("the plugin has stopped this server")
)

// serve is the life of a server. It runs in the session's directory, since the path of a socket must be short.
func (s *session) serve(ctx context.Context, log *slog.Logger) error {
	wire, err := openSAN(s.Interfaces)
	if err != nil {
		return err
	}
	defer wire.close()
	e := &nbd.Export{Name: s.Address.String(), Memory: "serial", Grows: true}
	if s.Transport == overFUSE {
		e.AnnounceBytes = fuseBytes
	}
	if e.Client, err = wire.client(s.Address); err != nil {
		return err
	}
	if e.Aside, err = wire.client(s.Address); err != nil {
		return err
	}
	if err := os.WriteFile(e.Memory, []byte(s.Volume), 0o600); err != nil { // the export then serves no other volume
		return err
	}
	l, err := net.Listen("unix", socketFile)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	go s.watch(ctx, e.Aside, end, log)
	server := &nbd.Server{Exports: []*nbd.Export{e}, Log: func(format string, args ...any) { log.Warn(fmt.Sprintf(format, args...)) }}
	served := make(chan struct{})
	go func() {
		defer close(served)
		end(server.Serve(ctx, &countingListener{Listener: l, idle: func() { end(errDisconnected) }}))
	}()
	id, err := e.Aside.Identify(ctx)
	if err == nil {
		err = s.connect(ctx, id.Bytes())
	}
	if err != nil {
		end(err)
	}
	<-ctx.Done()
	log.Info("the server ends", "why", context.Cause(ctx), "err", err)
	_ = e.Client.Close() // at once: no write is sent again after this
	<-served
	return nil
}

// watch ends the server when the plugin says so, when the host is fenced, and when the volume is gone. It also lets a loop device grow.
func (s *session) watch(ctx context.Context, c *initiator.Client, end context.CancelCauseFunc, log *slog.Logger) {
	const each = 250 * time.Millisecond
	sector := make([]byte, initiator.SectorBytes)
	for ctx.Err() == nil {
		if _, err := os.Stat(stopFile); err == nil {
			end(errStopped)
			return
		}
		if err := s.growLoop(); err != nil {
			log.Warn("the loop device does not grow", "err", err)
		}
		look, cancel := context.WithTimeout(ctx, 8*each)
		if id, err := c.Identify(look); err == nil && id.Serial != s.Volume {
			end(fmt.Errorf("%s is another volume now, with the serial number %q", s.Address, id.Serial))
		} else if err := c.ReadAt(look, sector, 0); errors.Is(err, initiator.ErrReserved) {
			end(fmt.Errorf("this host was fenced: %w", err))
		}
		cancel()
		await(ctx, 2*each, func() bool { _, err := os.Stat(stopFile); return err == nil })
	}
}

// countingListener calls idle when its last connection has ended.
type countingListener struct {
	net.Listener
	open atomic.Int32
	idle func()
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

// countedConn keeps the methods of a Unix connection, with which header and data of an answer leave in one call.
type countedConn struct {
	*net.UnixConn
	listener *countingListener
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	err := c.UnixConn.Close()
	if err == nil && c.listener.open.Add(-1) == 0 {
		c.listener.idle()
	}
	return err
}

// run runs a program to its end, also if the caller has lost patience: half a mkfs helps nobody. The error has what the program said, but not
// its arguments, since mount options may be secret.
func run(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	raw, err := cmd.CombinedOutput()
	out := strings.TrimSpace(string(raw))
	if err != nil {
		return out, fmt.Errorf("%s: %w: %s", name, err, strings.Join(strings.Fields(out), " "))
	}
	return out, nil
}
