package daemon

import (
	"context"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/poll"
	"clade/raid/backoff"
)

// AwaitStop returns when the hosts can do without this node, which keeps serving meanwhile. It
// returns an error if ctx or the node ends first. shutdown is report.StopWait.Shutdown.
func (r *Runtime) AwaitStop(ctx context.Context, shutdown func() bool) error {
	var wait report.StopWait
	logged := ""
	pauses := backoff.New(5*time.Millisecond, 200*time.Millisecond)
	for attempt := 0; ; attempt++ {
		input, err := inbox.Ask(ctx, &r.inbox, func() *report.StopView { return r.node.StopView(clock.BootNs()) })
		if err != nil {
			return err
		}
		input.View.News = r.looks.decode(input.View.News)
		wait.Shutdown = shutdown()
		step := wait.Step(input)
		if step.Done {
			return nil
		}
		if step.Waits != "" && step.Waits != logged {
			logged = step.Waits
			r.log.Warn("this node is needed, and waits before it stops", "waits", step.Waits,
				"hint", "SIGINT stops it immediately")
		}
		if step.Propose != nil {
			if err := r.inbox.Do(ctx, func() { r.node.ProposeStop(clock.BootNs(), step.Propose) }); err != nil {
				return err
			}
		}
		took := time.Duration(clock.BootNs() - input.View.NowNs) // long with thousands of volumes
		if !poll.Sleep(ctx, max(pauses.After(attempt), 2*took)) {
			return ctx.Err()
		}
	}
}
