package service

import (
	"context"
	"encoding/json"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// gateway reads and changes the cluster's state through one node, which may lag behind the others.
type gateway struct {
	node    Backend
	volumes []string // the only ones that its statuses must describe; empty: all
}

// noVolume names no volume, because ids start at 1.
const noVolume = "id:0"

// about returns a gateway that reads only the named volumes, with their origins and groups. Its
// statuses have no problems and no capacity, and their cost hardly depends on the cluster's size.
func (g gateway) about(volumes ...string) gateway { return gateway{g.node, volumes} }

// whole returns a gateway that reads everything.
func (g gateway) whole() gateway { return g.about() }

// withoutVolumes returns a gateway that reads only the nodes, disks and settings.
func (g gateway) withoutVolumes() gateway { return g.about(noVolume) }

const (
	electionWait = 3 * time.Second
	// visibleWait is how long this node may take to learn of a change that another node has made.
	visibleWait = 10 * time.Second
	removalWait = 30 * time.Second
)

// status returns the node's status, unless the node has no quorum and so may be far behind.
func (g gateway) status(ctx context.Context) (*Status, error) {
	st, ok, err := g.await(ctx, electionWait, func(st *Status) bool { return st.Cluster.Leader != 0 })
	if err == nil && !ok {
		return nil, fail(api.CodeNoAnswer, "ask another node, or see clade status",
			"this node knows no leader: it lacks a quorum, or an election is in progress")
	}
	return st, err
}

// outline is status for requests that only read nodes and disks: see report.Outline.
func (g gateway) outline(ctx context.Context) (*Status, error) {
	st, err := g.node.Outline(ctx)
	if err != nil {
		return nil, err
	}
	if st.Leader != 0 {
		return &Status{Cluster: *st}, nil
	}
	return g.status(ctx) // it waits for an election
}

// latest returns a status that includes every change committed before the call. Changes are based
// on it, so that a lagging node cannot report an existing volume as deleted.
func (g gateway) latest(ctx context.Context) (*Status, error) {
	if err := g.node.Barrier(ctx); err != nil {
		return nil, err
	}
	return g.status(ctx)
}

// catchUp is a barrier for requests that clients poll. It writes only if the node may lag.
func (g gateway) catchUp(ctx context.Context) error {
	if g.node.UpToDate(ctx) {
		return nil
	}
	return g.node.Barrier(ctx)
}

// await follows the status until done accepts it or the time is up, and returns the last status.
func (g gateway) await(ctx context.Context, limit time.Duration, done func(*Status) bool) (*Status, bool, error) {
	for deadline, seen := time.Now().Add(limit), (*Status)(nil); ; {
		st, err := g.node.Status(ctx, seen, g.volumes...)
		if err != nil {
			return nil, false, err
		}
		if ok := done(st); ok || time.Now().After(deadline) {
			return st, ok, nil
		}
		seen = st
	}
}

// awaitVolume is await for one volume. It fails if the volume is deleted meanwhile.
func (g gateway) awaitVolume(ctx context.Context, id raid.VolumeID, limit time.Duration,
	done func(*report.VolumeStatus) bool) (*Status, *report.VolumeStatus, error) {
	st, _, err := g.about(api.VolumeByID(uint64(id))).await(ctx, limit, func(st *Status) bool {
		v := st.volumeByID(id)
		return v == nil || done(v)
	})
	if err != nil {
		return nil, nil, err
	}
	v := st.volumeByID(id)
	if v == nil {
		return nil, nil, fail(api.CodeNotFound, "", "the volume has just been deleted")
	}
	return st, v, nil
}

// Proposal returns the request that proposes a command.
func Proposal(c membership.Body) (wire.AdminRequest, error) {
	body, err := json.Marshal(c)
	return wire.AdminRequest{Kind: "propose", Type: c.CommandType(), Body: body}, err
}

func (g gateway) propose(ctx context.Context, c membership.Body) (*wire.AdminReply, error) {
	q, err := Proposal(c)
	if err != nil {
		return nil, err
	}
	return g.execute(ctx, q)
}

// execute never starts a change for a caller that has given up. Such a request may have waited in
// the socket of a paused node while the caller made later changes through another node.
func (g gateway) execute(ctx context.Context, q wire.AdminRequest) (*wire.AdminReply, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return g.node.Execute(ctx, q)
}
