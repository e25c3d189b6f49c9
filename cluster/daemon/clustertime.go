package daemon

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/local/datadir"
	"clade/cluster/timetext"
	"clade/raid/clustertime"
)

// Clock returns the time on which the nodes agree. If the node cannot tell, it returns this
// machine's time, and doubts all of it, so that nothing expires.
func (r *Runtime) Clock(ctx context.Context) clustertime.Clock {
	agreed, _ := inbox.Ask(ctx, &r.inbox, func() clustertime.Clock { return r.node.Clock(clock.NearBootNs()) })
	if agreed.NowMs != 0 {
		return agreed
	}
	ownMs := clock.Wall().UnixMilli()
	return clustertime.Clock{NowMs: ownMs, DoubtMs: ownMs, Zones: timetext.OffsetMs}
}

// ClusterTimeMs returns the Unix time on which the nodes agree, or else that of this node.
func (r *Runtime) ClusterTimeMs(ctx context.Context) int64 { return r.Clock(ctx).NowMs }

// clockFile keeps the jumps of the cluster's time across restarts, and the last time that the node
// has seen. With that, the next process notices a clock that was changed while the node was off.
type clockFile struct {
	changed chan clustertime.Record // capacity 1; the core sends
	sent    clustertime.Record      // the core's goroutine owns it
}

func (r *Runtime) clockPath() string { return filepath.Join(r.opt.Dir, datadir.ClockFile) }

// keepTime starts to watch the cluster's time. It has to precede the core loop.
func (r *Runtime) keepTime() {
	var last clustertime.Record
	if err := datadir.ReadJSON(r.clockPath(), &last); err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("cannot load the record of clock jumps; retention trusts the present time", "err", err)
		last = clustertime.Record{}
	}
	r.node.KeepTime(timetext.OffsetMs, last)
	r.clock.file.changed = make(chan clustertime.Record, 1)
	r.wg.Go(r.storeClockRecords)
}

// follow hands a record over if it has to be stored. The core calls it several times a second.
func (f *clockFile) follow(now clustertime.Record) {
	due := now.SeenMs-f.sent.SeenMs >= clustertime.SaveEveryMs || !slices.Equal(now.Jumps, f.sent.Jumps)
	if due && len(f.changed) == 0 {
		f.changed <- now // nobody else sends, so this does not block
		f.sent = now
	}
}

func (r *Runtime) storeClockRecords() {
	for {
		select {
		case <-r.quit:
			return
		case record := <-r.clock.file.changed:
			// An outdated file only makes the next process keep more.
			if err := datadir.WriteJSON(r.clockPath(), record); err != nil {
				r.log.Warn("cannot store the record of clock jumps", "err", err)
			}
		}
	}
}
