package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// signalGrace is how long further signals count as duplicates: timeout(1) sends its signal twice.
var signalGrace = time.Second

// interruptIgnored is true in the background jobs of a script.
var interruptIgnored = signal.Ignored(os.Interrupt)

const defaultAdvice = "Any change that was already requested may still take effect. See: clade events"

// reaction is what one step of a command wants a signal to do.
type reaction struct {
	cancel func() // ends the step's context; if nil, SIGINT prints advice and ends the process
	w      io.Writer
	advice string
}

// interruptHandler owns the signals for as long as any reaction is registered.
type interruptHandler struct {
	mu        sync.Mutex
	reactions []*reaction // the innermost step is last
	unwatch   func()
}

var interrupts = interruptHandler{unwatch: func() {}}

func (h *interruptHandler) add(r *reaction) (remove func()) {
	h.update(func() { h.reactions = append(h.reactions, r) })
	return func() {
		h.update(func() { h.reactions = slices.DeleteFunc(h.reactions, func(x *reaction) bool { return x == r }) })
	}
}

// update starts the next watcher before it stops the previous one, so that no signal is missed.
func (h *interruptHandler) update(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
	previous := h.unwatch
	h.unwatch = watch(h.reactions)
	previous()
}

func watch(reactions []*reaction) (unwatch func()) {
	var cancels []func()
	var w io.Writer
	advice := defaultAdvice
	for _, r := range reactions {
		if r.cancel != nil {
			cancels = append(cancels, r.cancel)
			continue
		}
		w = r.w
		advice = cmp.Or(r.advice, advice)
	}
	signals := make(chan os.Signal, 1)
	switch {
	case len(cancels) > 0:
		signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	case w != nil && !interruptIgnored:
		signal.Notify(signals, os.Interrupt)
	default:
		return func() {}
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for range signals {
			if len(cancels) == 0 {
				exiting.Do(func() { exitInterrupted(w, advice) })
			}
			for _, cancel := range cancels {
				cancel()
			}
		}
	})
	return func() {
		signal.Stop(signals)
		close(signals)
		watcher.Wait()
	}
}

// Interruptible returns a context that SIGINT or SIGTERM ends, so that a command can clean up and
// say what is incomplete. A later signal ends the process, which may be stuck on a file server.
func Interruptible(parent context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	var signalled atomic.Bool
	remove := interrupts.add(&reaction{cancel: func() {
		signalled.Store(true)
		cancel()
	}})
	context.AfterFunc(ctx, func() {
		if signalled.Load() {
			time.Sleep(signalGrace)
		}
		remove()
	})
	return ctx, cancel
}

// SayIfInterrupted prints advice if SIGINT arrives before done is called. Empty advice stands for
// that of the enclosing step, or else a general one. The signal still ends the process, so that a
// calling script stops too. It has no effect in an Interruptible command.
func SayIfInterrupted(w io.Writer, advice string) (done func()) {
	return interrupts.add(&reaction{w: w, advice: advice})
}

// exiting lets only one of two overlapping watchers report an interrupt.
var exiting sync.Once

func exitInterrupted(w io.Writer, advice string) {
	time.AfterFunc(signalGrace, func() { os.Exit(128 + int(syscall.SIGINT)) }) // w may block
	fmt.Fprintf(w, "\nclade: interrupted\n%s\n", Wrap(advice, "  ", Columns))
	signal.Reset(os.Interrupt)
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Signal(os.Interrupt) // on Windows this fails, and the timer ends the process
	}
	select {}
}
