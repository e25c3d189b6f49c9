package events

import (
	"strings"

	"clade/cluster/api"
	"clade/membership"
)

// reservation adds an event if hosts lose their NVMe registrations, or a reservation begins or
// ends. Hosts register at every boot, which is no event.
func (d *diff) reservation(was, v *membership.Volume) {
	before, now := &was.Access.Reservation, &v.Access.Reservation
	if now.Generation == before.Generation && now.Type == before.Type {
		return
	}
	var removed []string
	for _, x := range before.Registrants {
		if now.Registrant(x.Host) == nil {
			removed = append(removed, x.Host)
		}
	}
	add := func(format string, args ...any) *api.Event { return d.addVolume(api.EventVolume, v, format, args...) }
	switch last := v.Access.Decision; {
	case last == was.Access.Decision: // a forced clear, or a demotion
		add("had its NVMe reservation cleared").By = api.ByOperator
	case last.Action == membership.ReservationClear:
		add("had its NVMe reservation cleared by host %s", last.Host).Severity = api.SeverityWarning
	case (last.Action == membership.ReservationPreempt || last.Action == membership.ReservationFence) &&
		len(removed) > 0:
		e := add("had the NVMe reservation key of %s preempted by host %s", strings.Join(removed, ", "), last.Host)
		e.Severity = api.SeverityWarning
	case now.Type == before.Type:
	case now.Type == membership.NotReserved:
		add("had its NVMe reservation released by host %s", last.Host)
	default:
		add("got an NVMe reservation of type %d from host %s", now.Type, last.Host)
	}
}

// refusedRegistration explains a conflict whose cause the host cannot see. Repeats add no event.
func (d *diff) refusedRegistration(was, v *membership.Volume) {
	last := &v.Access.Decision
	if last.Outcome != membership.ReservationMixed || was.Access.Decision.Outcome == last.Outcome {
		return
	}
	e := d.addVolume(api.EventVolume, v, "refused the NVMe reservation key of host %s: first detach its AoE hosts, "+
		"and remove any AoE mask or reservation", last.Host)
	e.Severity, e.Outcome = api.SeverityWarning, api.OutcomeFailed
}
