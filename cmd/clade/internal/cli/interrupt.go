package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// signalGrace is how long further signals count as duplicates: timeout(1) sends its signal twice.
var signalGrace = time.Second

var (
	// interruptibles counts the callers of Interruptible, which report an interrupt themselves.
	interruptibles atomic.Int32
	// interruptIgnored is true in the background jobs of a script.
	interruptIgnored = signal.Ignored(os.Interrupt)
	// exiting lets only one of several concurrent waits report an interrupt.
	exiting sync.Once
)

// Interruptible returns a context that SIGINT or SIGTERM ends, so that a command can clean up and
// say what is incomplete. A later signal ends the process, which may be stuck on a file server.
func Interruptible(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 1)
	interruptibles.Add(1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		defer interruptibles.Add(-1)
		defer signal.Stop(signals)
		select {
		case <-signals:
			cancel()
			time.Sleep(signalGrace)
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// SayIfInterrupted prints advice if SIGINT arrives before done is called. The signal still ends the
// process, so that a calling script stops too. It has no effect in an Interruptible command.
func SayIfInterrupted(w io.Writer, advice string) (done func()) {
	if interruptIgnored {
		return func() {}
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for range signals {
			if interruptibles.Load() == 0 {
				exiting.Do(func() { exitInterrupted(w, advice) })
			}
		}
	})
	return func() {
		signal.Stop(signals)
		close(signals)
		watcher.Wait()
	}
}

func exitInterrupted(w io.Writer, advice string) {
	time.AfterFunc(signalGrace, func() { os.Exit(128 + int(syscall.SIGINT)) }) // w may block
	fmt.Fprintf(w, "\nclade: interrupted\n%s\n", Wrap(advice, "  ", Columns))
	signal.Reset(os.Interrupt)
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Signal(os.Interrupt) // on Windows this fails, and the timer ends the process
	}
	select {}
}
