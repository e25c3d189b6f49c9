//go:build linux

package csi

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	resources "clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// deletionGuards returns the change that the parameters protected and trashPeriod ask for.
func (p *parameters) deletionGuards() (change resources.VolumeUpdate, wanted bool) {
	change.TrashPeriod = p.trashPeriod
	if p.protected != nil && *p.protected {
		change.Protected = p.protected
	}
	return change, change.TrashPeriod != "" || change.Protected != nil
}

// checkDeletionGuards refuses to create a volume that could not get the guards of its class.
func (p *parameters) checkDeletionGuards(s *report.LocalStatus) error {
	if _, wanted := p.deletionGuards(); !wanted || membership.CapTrash.At(s.FeatureLevel) {
		return nil
	}
	return status.Error(codes.FailedPrecondition, "the parameters protected and trashPeriod need a finished "+
		"upgrade; when all nodes run the new release: clade upgrade finish")
}

// guardDeletion gives a new volume the guards of its class. It follows the copy, because a failed
// copy deletes the volume.
func (a *api) guardDeletion(ctx context.Context, o *order, v *report.VolumeStatus) error {
	change, wanted := o.deletionGuards()
	if !wanted {
		return nil
	}
	return a.update(ctx, v, change)
}
