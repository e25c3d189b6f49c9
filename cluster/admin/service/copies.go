package service

import (
	"cmp"
	"context"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// stallLimit is how long a copy that runs elsewhere may show no progress before it counts as
// blocked. A copy retries each step for a minute, and the volume's owner resumes it sooner.
const stallLimit = 2 * time.Minute

// startCopy returns once the volume is protected against writes by hosts, or has the whole copy. If
// the copy is rejected, a volume that was created only for the copy is deleted again.
func (s *Service) startCopy(ctx context.Context, to, from raid.VolumeID, snapshot *wire.Snapshot, created bool) error {
	for {
		finished, failure := s.node.Copy(ctx, to, from, snapshot.Name)
		if finished && failure == nil {
			return nil
		}
		has, err := s.node.Snapshots(ctx, to)
		if err != nil {
			return cmp.Or(failure, err)
		}
		begun := has.Receiving != nil && !has.Receiving.Discarded
		switch {
		case failure != nil && created && AsError(failure).Refused:
			return s.discardCopy(ctx, to, failure)
		case failure != nil, begun && has.Receiving.ID == snapshot.ID:
			return failure
		}
	}
}

// discardCopy deletes the volume of a rejected copy, unless a host has begun to use the volume.
func (s *Service) discardCopy(ctx context.Context, vol raid.VolumeID, cause error) error {
	_, v, err := s.cluster.awaitVolume(ctx, vol, 0, func(*report.VolumeStatus) bool { return true })
	if err != nil {
		return cause
	}
	if first(v.Clients, func(c *report.ClientStatus) bool { return c.Writes > 0 }) == nil {
		if _, err = s.discard(ctx, v); err == nil {
			return cause
		}
	}
	return fail(api.CodeUnfinished, "", "%v; volume %s was created and still exists", cause, v.Name)
}

// copyOperation describes the copy into a volume. It returns nil if there has never been one.
func (g gateway) copyOperation(ctx context.Context, v *report.VolumeStatus) (*api.Operation, error) {
	op := volumeOperation(api.KindCopy, v, "Copy a snapshot into volume "+v.Name)
	op.TotalBytes = v.SizeBytes
	running, _, _ := g.node.ObserveCopy(v.ID, nil) // first: the copy may end at any moment
	has, err := g.node.Snapshots(ctx, v.ID)
	if err != nil {
		op.Message = "its progress is unknown: " + err.Error()
		return op, err
	}
	_, idle, failure := g.node.ObserveCopy(v.ID, has.Receiving)
	if has.Receiving != nil {
		op.DoneBytes = has.Receiving.AtBytes
	}
	const resume = "; repeat the request that started it, or delete the volume"
	switch {
	case has.Receiving == nil && has.ClonedFrom != "":
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	case running:
	case failure != nil:
		op.State, op.Message, op.Code = api.StateFailed, failure.Error()+resume, AsError(failure).Code
	case has.Receiving != nil && has.Receiving.Discarded:
		op.State, op.Message = api.StateFailed, "the copy has not begun, or was discarded"+resume
	case has.Receiving == nil && len(has.Snapshots) > 0: // a received stream ends as a snapshot
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	case has.Receiving == nil:
		return nil, nil
	case idle > stallLimit:
		op.State, op.Message = api.StateBlocked, "it has stopped making progress"+resume
	}
	return op, nil
}
