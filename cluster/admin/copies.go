package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid"
)

// copyCheckInterval is how often a node looks for interrupted copies. A running copy records its
// progress at least every five seconds, so one that has not moved between two checks has probably
// lost its node. A wrong guess only costs work: two nodes may write the same data into a volume.
var copyCheckInterval = 8 * time.Second

// copyStartWait is how long the owner leaves the start of a copy to the node that has created the
// volume. It matters only if copyCheckInterval is shorter, as in tests.
const copyStartWait = 7 * time.Second

// detach runs a job that outlives its request, and ends with the node.
func (s *Server) detach(request context.Context, job func(context.Context)) {
	s.wg.Go(func() { job(context.WithValue(s.running, callerKey{}, callerOf(request))) })
}

// copySnapshot copies a snapshot into a volume, or joins the same copy if this node is running it.
// The copy continues when ctx ends.
func (t *transferRoutes) copySnapshot(ctx context.Context, q lowlevel.CopyRequest) (snapcopy.Received, error) {
	var got any
	done := make(chan error, 1)
	t.detach(ctx, func(ctx context.Context) {
		var err error
		got, err, _ = t.copies.Do(fmt.Sprint(q), func() (any, error) {
			what := fmt.Sprintf("snapshot %q of volume %s is copied into volume %s",
				q.Name, t.volume(ctx, q.FromVol), t.volume(ctx, q.Vol))
			got, err := t.run.Clone(ctx, q.Vol, q.FromVol, q.Name)
			t.audit(ctx, what, err)
			return got, err
		})
		done <- err
	})
	select {
	case err := <-done:
		return got.(snapcopy.Received), err
	case <-ctx.Done():
		return snapcopy.Received{}, ctx.Err()
	}
}

// copyWatcher resumes interrupted copies into the volumes that this node owns. Every served volume
// has one owner, so a copy survives the failure of any node.
type copyWatcher struct {
	*Server
	complete map[raid.VolumeID]bool
	progress map[raid.VolumeID]copyProgress // at the previous check
}

type copyProgress struct {
	wire.Receiving
	since time.Time
}

// watchCopies checks for interrupted copies until ctx ends.
func (s *Server) watchCopies(ctx context.Context) {
	w := copyWatcher{s, map[raid.VolumeID]bool{}, map[raid.VolumeID]copyProgress{}}
	ctx = context.WithValue(ctx, callerKey{}, caller{name: "the volume's owner"})
	for {
		select {
		case <-time.After(copyCheckInterval):
		case <-ctx.Done():
			return
		}
		state, err := s.node.State(ctx)
		if err != nil {
			continue
		}
		for _, v := range state.Volumes {
			owner := state.Node(v.Data.Owner)
			if owner != nil && owner.Name == s.opt.Config.Node && v.Pool != nil && v.Pool.CopyFrom != 0 {
				w.check(ctx, v.Data.ID, *v.Pool)
			}
		}
	}
}

// check starts or resumes the copy into a volume if it has not advanced since the previous check. A
// copy that was discarded stays so: the disks were full, or an operator has aborted it.
func (w copyWatcher) check(ctx context.Context, vol raid.VolumeID, pool membership.Pool) {
	if w.complete[vol] {
		return
	}
	has, err := backend{w.Server}.Snapshots(ctx, vol)
	if err != nil {
		return
	}
	previous, now := w.progress[vol], has.Receiving
	delete(w.progress, vol)
	switch {
	case now == nil:
		w.complete[vol] = true
	case now.Discarded && !now.Pending || now.ID != fmt.Sprintf("%x", pool.CopyOf[:]):
	case *now != previous.Receiving:
		w.progress[vol] = copyProgress{*now, time.Now()}
	case now.Pending && time.Since(previous.since) < copyStartWait:
		w.progress[vol] = previous
	default:
		w.detach(ctx, func(ctx context.Context) { w.resume(ctx, vol, pool.CopyFrom, now.ID) })
	}
}

// resume continues a copy, or discards it if its source was deleted. The audit log has the outcome,
// and a later check tries again.
func (w copyWatcher) resume(ctx context.Context, vol, from raid.VolumeID, snapshot string) {
	source, err := backend{w.Server}.Snapshots(ctx, from)
	if refusal.CodeOf(err) == refusal.NotFound {
		source = &wire.SnapshotReply{}
	} else if err != nil {
		return
	}
	if i := slices.IndexFunc(source.Snapshots, func(x wire.Snapshot) bool { return x.ID == snapshot }); i >= 0 {
		q := lowlevel.CopyRequest{Vol: vol, FromVol: from, Name: source.Snapshots[i].Name}
		_, _ = w.transfers.copySnapshot(ctx, q)
		return
	}
	abort := &wire.SnapshotRequest{Op: wire.SnapshotAbort, ID: snapshot}
	_, _ = w.execute(ctx, &wire.AdminRequest{Kind: "snapshot", Vol: vol, Snapshot: abort})
}
