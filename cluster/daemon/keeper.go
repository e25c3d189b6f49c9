package daemon

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// Only a node's identity, its Raft log and its cluster port may keep it from starting. The keeper
// runs everything else that can fail: it reports a failure in the status of all nodes, and retries.

const (
	keepEvery = 2 * time.Second
	// failureBytesMax bounds a text that every heartbeat carries.
	failureBytesMax = 400
)

// Optional is something that a node can run without, such as a listener.
type Optional struct {
	Key  string // of its problem; unique on the node
	What string // begins the text of a failure, as in "admin.https is closed"
	Note bool   // a failure leaves the cluster HEALTHY
}

// Keep calls try now, and then regularly in a goroutine of wg, until ctx ends. Its last error is
// the failure that status shows.
func (r *Runtime) Keep(ctx context.Context, wg *sync.WaitGroup, o Optional, try func() error) {
	report := r.Reporter(o)
	report(try())
	wg.Go(func() {
		for poll.Sleep(ctx, keepEvery) {
			if err := try(); ctx.Err() == nil {
				report(err)
			}
		}
	})
}

// Once returns a function for Keep that calls open until it has succeeded.
func Once(open func() error) func() error {
	done := false
	return func() (err error) {
		if !done {
			err = open()
			done = err == nil
		}
		return err
	}
}

// Reporter is for a service that retries on its own. One goroutine passes the result of each
// attempt to the returned function.
func (r *Runtime) Reporter(o Optional) func(error) {
	reported := wire.Notice{Key: o.Key}
	return func(err error) {
		notice := o.notice(err)
		switch {
		case notice == reported:
			return
		case err == nil:
			r.log.Info("a failure has ended", "was", reported.What)
		case reported.What == "": // later texts may differ only in a source port
			r.log.Error("the node runs with a failure", "what", o.What, "err", err)
		}
		reported = notice
		r.setNotice(notice)
	}
}

func (o Optional) notice(err error) wire.Notice {
	if err == nil {
		return wire.Notice{Key: o.Key}
	}
	why, do := err.Error(), "the node keeps retrying; on its machine, see: clade config check"
	if refused, ok := errors.AsType[*refusal.Error](err); ok && refused.Next != "" {
		why, do = refused.What, refused.Next
	}
	what := o.What + ": " + why
	what = strings.ToValidUTF8(what[:min(len(what), failureBytesMax)], "")
	return wire.Notice{Key: o.Key, What: what, Do: do, Problem: !o.Note}
}

// untilQuit returns a context that ends when the node begins to stop.
func (r *Runtime) untilQuit() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	r.wg.Go(func() {
		<-r.quit
		cancel()
	})
	return ctx
}
