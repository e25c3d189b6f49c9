// Package background runs what a node does beside its core, whether or not anybody asks:
// replication to other clusters, and copies of snapshots.
package background

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"clade/cluster/core/events"
	"clade/cluster/core/report"
	"clade/cluster/daemon"
	"clade/cluster/local/clock"
	"clade/cluster/remote"
	"clade/cluster/snapcopy"
)

// Work is the background work of one node.
type Work struct {
	Replicator *remote.Service
	Copies     *snapcopy.Supervisor
	Status     *daemon.Statuses

	door    io.Closer
	stop    context.CancelFunc
	running sync.WaitGroup
}

var peerPort = daemon.Optional{Key: "admin-peer", What: "the port for replication peers is closed", Note: true}

// With returns what daemon.Options.Admin takes. It opens the node's admin API, and runs the
// background work until the node stops.
func With(log *slog.Logger, open func(*daemon.Runtime, *Work) (io.Closer, error)) func(*daemon.Runtime) (
	io.Closer, error) {
	return func(r *daemon.Runtime) (io.Closer, error) {
		life, stop := context.WithCancel(context.Background())
		w, id, config := &Work{Status: &daemon.Statuses{Node: r}, stop: stop}, r.Identity().Node, r.Options().Config
		w.Replicator = remote.New(remote.Node{ID: id, Admin: r.Admin, State: r.State, Status: w.clusterStatus},
			remote.Options{Listen: config.Admin.Peer, ClusterAddr: r.Addr(), Wall: clock.Wall, Log: log,
				Withheld: config.Withheld("admin.peer", config.Admin.Peer), Report: r.Reporter(peerPort)})
		record := func(what string, err error) {
			e := events.Command(time.Now().UnixMilli(), what, "the volume's owner", config.Node, err)
			r.Said(e)
			r.Tell(e.TimeMs, e.Message)
		}
		w.Copies = snapcopy.NewSupervisor(life, snapcopy.New(r.Command),
			snapcopy.Node{ID: id, State: r.State, Record: record})
		var err error
		if w.door, err = open(r, w); err != nil {
			stop()
			return nil, err
		}
		w.running.Go(w.Copies.Run)
		w.running.Go(func() { w.Replicator.Run(life) })
		return w, nil
	}
}

func (w *Work) clusterStatus(ctx context.Context, volumes ...string) (*report.Status, error) {
	st, err := w.Status.Now(ctx, volumes...)
	if err != nil {
		return nil, err
	}
	return st.Status, nil
}

// Close ends the work, and then closes the admin API, which records the outcome of copies.
func (w *Work) Close() error {
	w.stop()
	w.running.Wait()
	return w.door.Close()
}
