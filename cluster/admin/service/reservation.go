package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
)

// ClearReservation removes a volume's NVMe reservation and all registrations.
func (s *Service) ClearReservation(ctx context.Context, volume string, opt api.ClearReservationOptions) error {
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return err
	}
	if !opt.Force {
		return CheckUnreserved(v)
	}
	return s.cluster.changeAccess(ctx, st, opt.Seen, ClearCommand(v))
}

// ClearCommand returns the command that lets all NVMe hosts of a volume write. It also ends an AoE
// reservation, but only if that excludes such hosts.
func ClearCommand(v *report.VolumeStatus) *membership.ClearReservation {
	c := &membership.ClearReservation{Vol: v.ID}
	if len(v.NVMe) > 0 {
		c.AoE = v.Reserved
	}
	return c
}

// CheckUnreserved returns an error if clearing a volume's reservation has to be forced.
func CheckUnreserved(v *report.VolumeStatus) error {
	if v.Reservation == nil && len(ClearCommand(v).AoE) == 0 {
		return nil
	}
	return fail(api.CodeInUse, "power off or detach the hosts that must not write, then repeat with --force",
		"hosts use reservations on volume %s, and clearing them lets every attached host write", v.Name)
}
