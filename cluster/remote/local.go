package remote

import (
	"context"
	"fmt"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	polling "clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/snapcopy"
	"clade/membership"
	"clade/raid"
)

// localCluster is this side of replication: it reads and changes the cluster metadata, asks the
// owners of volumes, and watches the status. It never talks to a peer.
type localCluster struct {
	Node

	control *snapcopy.Runner
}

func (l *localCluster) propose(ctx context.Context, c membership.Body) error {
	_, err := l.control.Ask(ctx, wire.AdminRequest{Kind: "propose", Type: c.CommandType(), Command: c})
	return err
}

// latest returns a state that includes everything that was committed before the call.
func (l *localCluster) latest(ctx context.Context) (*membership.State, error) {
	reply, err := l.Admin(ctx, wire.AdminRequest{Kind: "propose", Command: &membership.Barrier{}})
	if err == nil {
		err = reply.Failure()
	}
	if err != nil {
		return nil, err
	}
	return l.State(ctx)
}

// edit commits the change that plan derives from the latest state; nil is no change. If another
// change commits first, plan is called again, possibly after its own change has taken effect.
func (l *localCluster) edit(ctx context.Context,
	plan func(*membership.State) (*membership.ReplicationEdit, error)) error {
	for {
		st, err := l.latest(ctx)
		if err != nil {
			return err
		}
		c, err := plan(st)
		if err != nil || c == nil {
			return err
		}
		c.Version = st.Replication.Version
		if err := l.propose(ctx, c); refusal.CodeOf(err) != refusal.Changed {
			return err
		}
	}
}

// editLink changes a link's row, if that still exists.
func (l *localCluster) editLink(ctx context.Context, id membership.UUID, change func(*membership.Link)) error {
	return l.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		old := st.Replication.LinkWithID(id)
		if old == nil {
			return nil, nil
		}
		row := *old
		if change(&row); row == *old {
			return nil, nil
		}
		return &membership.ReplicationEdit{Link: &row}, nil
	})
}

func (l *localCluster) editPeer(ctx context.Context, id membership.UUID, change func(*membership.Peer) error) error {
	return l.edit(ctx, func(st *membership.State) (*membership.ReplicationEdit, error) {
		old := st.Replication.Peer(id)
		if old == nil {
			return nil, errPeerGone
		}
		p := *old
		return &membership.ReplicationEdit{Peer: &p}, change(&p)
	})
}

func (l *localCluster) peerNamed(ctx context.Context, name string) (*membership.Peer, error) {
	st, err := l.latest(ctx)
	if err != nil {
		return nil, err
	}
	if p := st.Replication.PeerNamed(name); p != nil {
		return p, nil
	}
	return nil, refusal.WithCode(refusal.NotFound, refusal.New("see clade peer list", "there is no peer %.80q", name))
}

// owner returns the way to a volume's owner.
func (l *localCluster) owner(ctx context.Context, vol raid.VolumeID) replication.Owner {
	return func(q replication.Request) (replication.Reply, error) { return l.control.Replicate(ctx, vol, q) }
}

func (l *localCluster) view(ctx context.Context, vol raid.VolumeID) (*replication.View, error) {
	reply, err := l.owner(ctx, vol)(replication.Request{Op: replication.OpView})
	return &reply.View, err
}

// command has a volume's owner execute an operator's request.
func (l *localCluster) command(ctx context.Context, vol raid.VolumeID,
	q replication.Request) (replication.Reply, error) {
	if _, err := l.latest(ctx); err != nil {
		return replication.Reply{}, err
	}
	q.Nonce = newNonce()
	return replication.Command(l.owner(ctx, vol), q)
}

// grow enlarges a replica to the size of a point, and waits until its owner knows that.
func (l *localCluster) grow(ctx context.Context, vol raid.VolumeID, bytes uint64) error {
	err := l.propose(ctx, &membership.Grow{Vol: vol, SizeBytes: bytes})
	for began := time.Now(); err == nil; err = polling.Pause(ctx, lookEvery) {
		view, err := l.view(ctx, vol)
		if err != nil || view.SizeBytes >= bytes {
			return err
		}
		if time.Since(began) > growthWait {
			return errNotGrown
		}
	}
	return fmt.Errorf("the volume has to grow to the size of its recovery point: %w", err)
}

// awaitStatus waits briefly until this node's status shows a change that has been made, so that the
// operator's next command sees it. The status follows with the next heartbeats.
func (l *localCluster) awaitStatus(ctx context.Context, shows func(*report.Status) bool,
	volumes ...raid.VolumeID) error {
	for began := time.Now(); time.Since(began) < pollEvery; {
		if status, err := l.statusOf(ctx, volumes...); err != nil || shows(status) {
			break
		}
		if err := polling.Pause(ctx, retryEvery/4); err != nil {
			return err
		}
	}
	return nil
}

// statusOf returns a status in which only some volumes are judged, or none.
func (l *localCluster) statusOf(ctx context.Context, volumes ...raid.VolumeID) (*report.Status, error) {
	if len(volumes) == 0 {
		volumes = []raid.VolumeID{0} // no volume has this id, and no key would select all
	}
	return l.Status(ctx, report.Keys(volumes)...)
}

// volumeStatus returns the present status of a volume, or nil if it is not known.
func (l *localCluster) volumeStatus(ctx context.Context, vol raid.VolumeID) *report.VolumeStatus {
	status, err := l.statusOf(ctx, vol)
	if err != nil {
		return nil
	}
	return status.Volume(vol)
}

// linkStatus returns the present status of a volume's link.
func (l *localCluster) linkStatus(ctx context.Context, vol raid.VolumeID) (*api.Replication, error) {
	status, err := l.statusOf(ctx, vol)
	if err != nil {
		return nil, err
	}
	if r := replicationOf(status, vol); r != nil {
		return r, nil
	}
	return nil, errNotReplicated
}

// awaitLink is awaitStatus for a volume's link, which may end meanwhile.
func (l *localCluster) awaitLink(ctx context.Context, vol raid.VolumeID, shows func(*api.Replication) bool) error {
	return l.awaitStatus(ctx, func(status *report.Status) bool {
		r := replicationOf(status, vol)
		return r == nil || shows(r)
	}, vol)
}

func (l *localCluster) awaitRole(ctx context.Context, vol raid.VolumeID, role string) error {
	return l.awaitLink(ctx, vol, func(r *api.Replication) bool { return r.Role == role })
}

func (l *localCluster) scrubFoundLoss(ctx context.Context, vol raid.VolumeID) bool {
	v := l.volumeStatus(ctx, vol)
	return v != nil && v.HasLostData()
}
