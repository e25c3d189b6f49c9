package service

import (
	"context"
	"fmt"
	"strings"

	"clade/cluster/api"
	"clade/membership"
)

// ClearReservation removes a volume's NVMe reservation and all registrations.
// It also ends an AoE reservation, but only if that excludes NVMe hosts.
func (s *Service) ClearReservation(ctx context.Context, volume string, opt api.ClearReservationOptions) (
	*api.Result, error) {
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, err
	}
	c := &membership.ClearReservation{Vol: v.ID}
	result := newResult(opt.DryRun, "Volume "+v.Title()+" is left without an NVMe reservation and registrants.")
	if r := v.Reservation; r != nil && len(r.Fenced) > 0 {
		result.Effects = append(result.Effects, "These fenced hosts can write again: "+strings.Join(r.Fenced, ", ")+".")
	}
	if len(v.NVMe) > 0 && len(v.Reserved) > 0 {
		c.AoE = v.Reserved
		result.Effects = append(result.Effects, fmt.Sprintf("The AoE reservation for %v ends.", c.AoE))
	}
	switch {
	case !opt.Force && (v.Reservation != nil || len(c.AoE) > 0):
		return nil, fail(api.CodeInUse, "power off or detach the hosts that must not write, then repeat with --force",
			"hosts use reservations on volume %s, and clearing them lets every attached host write", v.Name)
	case !opt.Force:
		return result, nil
	case opt.DryRun:
		return result, s.cluster.apply(ctx, c, result)
	}
	return result, s.cluster.changeAccess(ctx, st, opt.Seen, c)
}
