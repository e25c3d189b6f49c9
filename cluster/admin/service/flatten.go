package service

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/raid"
)

// cancelWait is how long a request waits to learn whether its cancellation has come too late.
const cancelWait = 3 * time.Second

// Flatten starts to make a clone independent. It succeeds if the clone is independent already.
func (s *Clones) Flatten(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	v, err := s.findClone(ctx, name)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("Volume %s is independent already.", v.Name))
	if o := v.Origin; o.State != report.OriginIndependent {
		result.Effects = []string{
			fmt.Sprintf("Volume %s copies the data that it inherits from %s@%s, at most %s.",
				v.Name, o.Parent, o.Snapshot, humanize.IBytes(o.SizeBytes)),
			"Hosts can use it meanwhile. Afterwards it no longer depends on its parent."}
		if o.Unavailable != "" {
			result.Warnings = append(result.Warnings, "The flatten may not complete while "+o.Unavailable+".")
		}
	}
	q := wire.AdminRequest{Kind: "snapshot", Vol: v.ID, Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotFlatten}}
	if _, err = s.cluster.act(ctx, q, result); err != nil || opt.DryRun {
		return result, err
	}
	if v, err = s.findClone(ctx, api.VolumeByID(uint64(v.ID))); err == nil { // the owner may be ahead of this node
		result.Operation = flattenOperation(v)
	}
	return result, err
}

// checkThickFlatten refuses a new clone whose flatten would not fit, if it inherits from a thick
// volume. The parent's owner counts the data of thin volumes exactly. Of a thick one, only the
// disks know what was written, and some of that may be zeros, which a flatten does not store.
func checkThickFlatten(st *Status, parent *report.VolumeStatus, layout raid.Layout) error {
	base, written := parent, parent.WrittenBytes
	for base != nil && base.Origin != nil && base.Origin.State != report.OriginIndependent {
		if base = st.volumeByID(base.Origin.ParentID); base != nil {
			written += base.WrittenBytes
		}
	}
	capacity := st.Cluster.Capacity
	if base == nil || base.Thin || capacity == nil {
		return nil
	}
	free := capacity.FreeBytes
	if usual, ok := raid.ParseLayout(capacity.Layout); ok {
		free = free * uint64(usual.Width()*layout.K) / uint64(usual.K*layout.Width())
	}
	if written = min(written, parent.SizeBytes); written <= free {
		return nil
	}
	return noRoom("add disks, delete snapshots or volumes, or clone without flattening. "+
		"If much of that data is zeros, flatten the clone afterwards",
		"a flatten would copy the %s that were written to volume %s, and only %s is free",
		humanize.IBytes(written), parent.Title(), humanize.IBytes(free))
}

// CancelFlatten discards the blocks that a flatten has copied. It succeeds if none is in progress,
// unless the clone is independent. While an ancestor is unhealthy, the cancellation stays pending.
func (s *Clones) CancelFlatten(ctx context.Context, name string) error {
	v, err := s.findClone(ctx, name)
	if err == nil && v.Origin.State != report.OriginIndependent {
		cancel := wire.SnapshotRequest{Op: wire.SnapshotFlatten, Cancel: true}
		if _, err = s.cluster.askOwner(ctx, v, cancel); err == nil {
			_, v, err = s.cluster.awaitVolume(ctx, v.ID, cancelWait, func(v *report.VolumeStatus) bool {
				return v.Origin.State == report.OriginLinked || v.Origin.State == report.OriginIndependent
			})
		}
	}
	if err == nil && v.Origin.State == report.OriginIndependent {
		return fail(api.CodeConflict, "", "the flatten of volume %s has completed, and cannot be undone", v.Name)
	}
	return err
}

func (s *Clones) findClone(ctx context.Context, name string) (*report.VolumeStatus, error) {
	v, err := s.findVolume(ctx, name)
	if err == nil && v.Origin == nil {
		return nil, fail(api.CodeConflict, "", "volume %s is not a clone, so there is nothing to flatten", v.Name)
	}
	return v, err
}

// flattenOperation describes the last flatten of a volume. It returns nil unless that is a clone.
func flattenOperation(v *report.VolumeStatus) *api.Operation {
	o := v.Origin
	if o == nil {
		return nil
	}
	op := volumeOperation(api.KindFlatten, v, "Flatten volume "+v.Name)
	op.DoneBytes, op.TotalBytes, op.Message = o.DoneBytes, o.SizeBytes, cmp.Or(o.Waiting, o.Unavailable)
	switch {
	case o.State == report.OriginIndependent:
		op.State, op.DoneBytes = api.StateDone, op.TotalBytes
	case o.State != report.OriginFlattening && o.OutOfSpace:
		op.State, op.Message = api.StateFailed, "the disks ran out of space; free some, then flatten the volume again"
		op.Code = api.CodeNoRoom
	case o.State != report.OriginFlattening:
		op.State = api.StateCancelled
	case o.Unavailable != "":
		op.State = api.StateBlocked
	}
	return op
}
