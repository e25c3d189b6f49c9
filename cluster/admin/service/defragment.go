package service

import (
	"context"
	"fmt"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
)

// Defragment starts to defragment a volume, or returns the operation that is in progress.
func (s *Service) Defragment(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	_, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
	if err != nil {
		return nil, err
	}
	effect := "Volume %s moves its scattered data together. Hosts can use it meanwhile."
	if v.Space == nil {
		effect = "Volume %s is thick-provisioned and has never had a snapshot, so it is not fragmented."
	}
	result := newResult(opt.DryRun, fmt.Sprintf(effect, v.Name))
	if v.Space != nil && v.Health == "degraded" {
		result.Warnings = append(result.Warnings,
			fmt.Sprintf("Volume %s is degraded, so defragmenting waits until it is healthy.", v.Name))
	}
	q := wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotDefragment}}
	reply, err := s.cluster.act(ctx, q, result)
	if err == nil && !opt.DryRun {
		result.Operation = defragmentOperation(v, reply.Snapshots.Defragment)
	}
	return result, err
}

// CancelDefragment ends a requested run. It succeeds if there is none.
func (s *Service) CancelDefragment(ctx context.Context, name string) error {
	_, v, err := lookUp(ctx, s.cluster.about(name).latest, findVolume, name)
	if err == nil {
		_, err = s.cluster.askOwner(ctx, v, wire.SnapshotRequest{Op: wire.SnapshotDefragment, Cancel: true})
	}
	if err == nil {
		_, _, err = s.cluster.awaitVolume(ctx, v.ID, cancelWait, func(v *report.VolumeStatus) bool {
			return requestedDefragment(v) == nil
		})
	}
	return err
}

// requestedDefragment returns the requested run that is in progress, or nil.
func requestedDefragment(v *report.VolumeStatus) *api.Operation {
	if f := v.Fragmentation(); f != nil && f.Requested {
		return defragmentOperation(v, f.Requests)
	}
	return nil
}

// defragmentOperation describes a volume's requested run. The number tells it from the previous
// one, whose end this node may still be reporting. Number 0 is the run of a volume without a map.
func defragmentOperation(v *report.VolumeStatus, number uint32) *api.Operation {
	op := volumeOperation(api.KindDefragment, v, "Defragment volume "+v.Name)
	op.ID, op.TotalBytes = fmt.Sprintf("%s-%d", op.ID, number), v.SizeBytes
	switch f := v.Fragmentation(); {
	case number == 0:
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	case f == nil || f.Requests < number:
		op.Message = "waiting for the volume's owner to report"
	case f.Requested && f.Requests == number:
		op.DoneBytes = f.DoneBytes
		if f.Waiting != "" {
			op.State, op.Message = api.StateBlocked, f.Waiting
		} else if f.Compacting {
			op.Message = "compacting free space"
		}
	case f.Outcome == wire.DefragmentCancelled:
		op.State = api.StateCancelled
	case f.Outcome == wire.DefragmentOutOfSpace:
		op.State, op.Code, op.Message = api.StateFailed, api.CodeNoRoom, "it has too little free space"
	case f.Outcome != "":
		op.State, op.Code, op.Message = api.StateFailed, api.CodeConflict, "some blocks cannot be read or written"
	default:
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	}
	return op
}
