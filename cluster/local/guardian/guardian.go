// Package guardian proves that a node is dead, so that other nodes can take its volumes over
// immediately.
//
// `clade serve` is two processes. The guardian starts the worker, which runs the node, and waits
// for it to exit. That releases the worker's lock on the state file (StateFile). A process that
// gets the lock and finds the worker's term in the file has proof of death (A.2 Proof of death).
// The guardian tells all other nodes, which end the term with membership.NodeDead.
//
// If a whole machine dies, there is no such proof. The lease voters then end its term when their
// promises have expired: see package lease.
//
// Start with guardian.go, then statefile.go.
package guardian

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/local/datadir"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/raid"
	"clade/raid/backoff"
)

// Exit codes of a guardian whose worker ended without having been told to.
const (
	ExitWorkerDied = 10
	// ExitRefused is the worker's own as well: it did not begin to serve, for a reason that another start does not take away.
	ExitRefused = 4
	// ExitRestart is the worker's alone: it asks to be started again, even without Options.Restart.
	ExitRestart = 11
)

const (
	lockWaitMax    = 2 * time.Second // from the worker's death to its lock being free: the kernel's own cleaning up
	restartMin     = 100 * time.Millisecond
	restartMax     = 5 * time.Second
	restartForgets = 10 * time.Second // a worker that lived so long is restarted at once
)

// announceMax is how long a guardian tries to tell all peers of a death. By then they have found it out themselves. Tests wait longer.
var announceMax = 500 * time.Millisecond

// Options configures Guard.
type Options struct {
	Dir     string
	Command []string // the worker's command line
	Restart bool     // start the worker again when it dies, instead of exiting
	First   bool     // the guardian and its worker go before what else runs on the host, if the system allows it
	Log     *slog.Logger
	// Signals are passed on. The first ends the worker gracefully. The second becomes SIGINT, which
	// then ends it immediately. The guardian exits as the worker did.
	Signals <-chan os.Signal

	Unprivileged bool // the node is meant to run without capabilities, so First may fail
}

// Guard runs a worker until it ends and returns the code to exit with. Whenever the worker has ended, the guardian proves the
// end of its term (A.2 Proof of death) and tells all peers, so that they need not wait for its lease to run out, nor for its
// disks' connections. A guardian that dies leaves its worker running; the next death then costs time and nothing else.
func Guard(opt Options) (int, error) {
	if opt.First {
		goFirst(opt.Log, opt.Unprivileged)
	}
	pause := restartMin
	for first := true; ; first = false {
		began := time.Now()
		end, err := guardOnce(&opt)
		code, asked, told := end.code, end.asked || end.code == 0, end.told
		if err != nil && first {
			return code, err
		}
		if code == ExitRefused {
			return code, nil // nothing has died, and the worker has said all there is to say
		}
		switch {
		case err != nil: // there may be no memory for it just now, or its binary is being replaced
			opt.Log.Error("the worker could not be restarted", "err", err)
		case !asked && code != ExitRestart:
			opt.Log.Error("the worker has ended unexpectedly", "code", code)
		}
		// The proof is taken before a new worker may take the lock; telling it takes longer and goes on beside the restart.
		if told == nil {
			told = tellDeath(&opt)
		}
		switch {
		case asked:
			<-told
			return code, nil
		case !opt.Restart && code != ExitRestart:
			<-told
			return ExitWorkerDied, nil
		}
		if time.Since(began) > restartForgets {
			pause = restartMin
		}
		opt.Log.Info("restarting the worker", "pause", pause)
		select {
		case <-time.After(pause):
		case <-opt.Signals:
			<-told
			return 0, nil
		}
		pause = backoff.New(restartMin, restartMax).Next(pause)
	}
}

// tellDeath takes the proof of the worker's death and tells the peers; the channel is closed when that is done.
func tellDeath(opt *Options) <-chan struct{} {
	d, err := proveDeath(opt.Dir, lockWaitMax)
	if err != nil {
		opt.Log.Warn("the worker's death cannot be proven, so the other nodes wait until its lease has run out", "err", err)
		told := make(chan struct{})
		close(told)
		return told
	}
	return announce(d, opt.Log)
}

// announce runs announceDeath in the background, and closes the channel when that is done.
func announce(d death, log *slog.Logger) <-chan struct{} {
	told := make(chan struct{})
	go func() {
		defer close(told)
		announceDeath(d, log)
	}()
	return told
}

// workerEnd is how a worker has ended.
type workerEnd struct {
	code  int
	asked bool            // a signal to the guardian ended it
	told  <-chan struct{} // see tellDeath; nil: its death is not proven yet
}

// guardOnce starts a worker and waits for its end.
func guardOnce(opt *Options) (end workerEnd, err error) {
	exitPipe, workersEnd, err := os.Pipe()
	if err != nil {
		return workerEnd{code: 1}, fmt.Errorf("start the worker: %w", err)
	}
	defer exitPipe.Close() //nolint:errcheck // nothing was written
	pidfd, started := -1, time.Now()
	cmd := exec.Command(opt.Command[0], opt.Command[1:]...) //nolint:gosec // our own binary
	cmd.Stdin, cmd.Stdout, cmd.Stderr = nil, os.Stdout, os.Stderr
	cmd.SysProcAttr, cmd.ExtraFiles = workerAttributes(&pidfd), withExitPipe(workersEnd)
	err = cmd.Start()
	_ = workersEnd.Close() // the worker has its own copy
	if err != nil {
		return workerEnd{code: 1}, fmt.Errorf("start the worker: %w", err)
	}
	ending, ended := make(chan struct{}), make(chan struct{})
	go func(ending chan<- struct{}) {
		defer close(ending)
		_, _ = io.Copy(io.Discard, exitPipe) // until either end is closed
	}(ending)
	go func() {
		defer close(ended)
		if pidfd >= 0 {
			waitPidFD(pidfd)
		}
		err = cmd.Wait()
	}()
	for signals := 0; ; {
		select {
		case <-ending:
			ending, end.told = nil, tellDeathEarly(opt, started)
		case <-ended:
			if pidfd >= 0 {
				_ = unix.Close(pidfd)
			}
			end.code, end.asked = exitCode(cmd, err), signals > 0
			return end, nil
		case sig, ok := <-opt.Signals:
			if !ok {
				opt.Signals = nil
				continue
			}
			signals++
			opt.Log.Info("stopping the worker", "signal", sig.String(), "graceful", signals == 1)
			switch signals { // the worker may have ended by itself meanwhile
			case 1:
				_ = cmd.Process.Signal(sig)
			case 2:
				_ = cmd.Process.Signal(unix.SIGINT)
			default:
				_ = cmd.Process.Kill()
			}
		}
	}
}

// exitCode returns a worker's exit code as a shell would show it.
func exitCode(cmd *exec.Cmd, err error) int {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case !errors.As(err, &exit):
		return 1
	}
	if ws, ok := exit.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
		return 128 + int(ws.Signal())
	}
	return cmd.ProcessState.ExitCode()
}

// waitPidFD returns when the process has ended.
func waitPidFD(fd int) {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
	for {
		if n, err := unix.Poll(p, -1); n > 0 || err != nil && !errors.Is(err, unix.EINTR) {
			return // an error leaves the waiting to cmd.Wait
		}
	}
}

// death is what the guardian can prove.
type death struct {
	id    datadir.Identity
	term  raid.Term
	peers []mesh.Peer
	keys  *keyring.Keyring
}

// proveDeath waits for the dead worker's lock and checks what it wrote.
func proveDeath(dir string, wait time.Duration) (death, error) {
	var d death
	var err error
	if d.id, err = datadir.LoadIdentity(dir); err != nil {
		return d, err
	}
	if d.keys, err = keyring.Open(dir); err != nil {
		return d, err
	}
	s, err := awaitState(dir, time.Now().Add(wait))
	if err != nil {
		return d, err
	}
	defer s.Close() //nolint:errcheck // nothing was written
	if d.term = s.Proof(d.id.Cluster, d.id.Node); d.term == 0 {
		return d, errors.New("the state file proves nothing: the worker had no term, " +
			"or the file is a copy or not on a local file system")
	}
	datadir.RestoreNames(dir)
	d.peers = d.id.Seeds
	var known []mesh.Peer
	if err := datadir.ReadJSON(filepath.Join(dir, datadir.PeersFile), &known); err == nil && len(known) > 0 {
		d.peers = known
	}
	return d, nil
}

// announceDeath tells all peers that the worker's term is over.
func announceDeath(d death, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), announceMax)
	defer cancel()
	var wg sync.WaitGroup
	told := make([]bool, len(d.peers))
	for i, p := range d.peers {
		if p.Node == d.id.Node {
			continue
		}
		wg.Go(func() {
			x := d.keys.Caller(mesh.Transport{}, p.Node)
			if _, err := x.Call(ctx, p.Addr, mesh.Hello{Hello: mesh.NewHello(mesh.ForDeath, d.id.Self()), To: p.Node, Term: d.term}); err != nil {
				log.Debug("could not tell a peer of the worker's death", "node", p.Node, "err", err)
				return
			}
			told[i] = true
		})
	}
	wg.Wait()
	n := 0
	for _, ok := range told {
		if ok {
			n++
		}
	}
	log.Info("peers notified of the worker's exit", "term", d.term, "peers", n)
}
