package report

import (
	"fmt"
	"strings"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
)

var reservationTypes = [...]string{
	membership.NotReserved:                    "none",
	membership.WriteExclusive:                 "write exclusive",
	membership.ExclusiveAccess:                "exclusive access",
	membership.WriteExclusiveRegistrantsOnly:  "write exclusive, registrants only",
	membership.ExclusiveAccessRegistrantsOnly: "exclusive access, registrants only",
	membership.WriteExclusiveAllRegistrants:   "write exclusive, all registrants",
	membership.ExclusiveAccessAllRegistrants:  "exclusive access, all registrants",
}

// reservationOf describes a volume's NVMe reservation. It returns nil if no host is registered.
func reservationOf(a *membership.Access) *api.Reservation {
	r := &a.Reservation
	if len(r.Registrants) == 0 {
		return nil
	}
	out := &api.Reservation{Type: int(r.Type), TypeName: reservationTypes[r.Type], Generation: r.Generation}
	for _, x := range r.Registrants {
		out.Registrants = append(out.Registrants, api.Registrant{Host: x.Host, Key: fmt.Sprintf("%#x", x.Key),
			Holder: x.Holder, Detached: a.Hosts.Named(x.Host) == nil})
	}
	for _, h := range a.Hosts {
		if !r.MayWrite(h.Name) {
			out.Fenced = append(out.Fenced, h.Name)
		}
	}
	return out
}

// reservationNotice reports a reservation that only detached hosts may use, as after moving a
// volume to a new host. Fencing some of the attached hosts is what reservations are for.
func (s *Status) reservationNotice(v *VolumeStatus) {
	r := v.Reservation
	if r == nil || len(r.Fenced) < len(v.Attached) {
		return
	}
	s.notice(fmt.Sprintf("volume-%d-reservation", v.ID),
		"preempt the reservation from a host, or let all attached hosts write: "+
			refusal.Command("volume", "clear-reservation", v.Address, "--force"),
		"no host can write to %s: the NVMe reservation of a detached host excludes %s",
		v.Address, strings.Join(r.Fenced, ", "))
}

func excludedNVMeAdvice(v *VolumeStatus) string {
	if len(v.Mask) > 0 {
		return "remove the mask from an AoE host, or detach the NVMe/TCP hosts"
	}
	return "release the reservation on the AoE host; if that host is dead: " +
		refusal.Command("volume", "clear-reservation", v.Address, "--force")
}
