package ctl

import (
	"context"
	"fmt"
	"sync"
	"time"

	"clade/cluster/poll"
	"clade/cmd/clade/internal/cli"
)

const (
	waitingText = "waiting for the cluster"
	// waitingSayEvery is the time between two lines about the progress of a request.
	waitingSayEvery = 5 * time.Second
)

// onInterrupt sets the advice that Ctrl-C prints until done is called.
func (t *Target) onInterrupt(advice string) (done func()) {
	if t.cmd == nil {
		return func() {}
	}
	return cli.SayIfInterrupted(t.cmd.ErrOrStderr(), advice)
}

// sayIfInterrupted is onInterrupt for a step that has no advice of its own.
func (t *Target) sayIfInterrupted() (done func()) { return t.onInterrupt("") }

// sayIfSlow reports a slow request, with its progress if that is known, until done is called.
func (t *Target) sayIfSlow() (done func()) {
	if t.progress == nil {
		return cli.SayIfSlow(t.cmd.ErrOrStderr(), waitingText)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var printer sync.WaitGroup
	printer.Go(func() {
		printed := ""
		for pause := progressInterval; poll.Sleep(ctx, pause); pause = waitingSayEvery {
			if line := t.progress(ctx); line != printed && ctx.Err() == nil {
				fmt.Fprintf(t.cmd.ErrOrStderr(), "%s: %s\n", waitingText, line)
				printed = line
			}
		}
	})
	return func() {
		cancel()
		printer.Wait()
	}
}
