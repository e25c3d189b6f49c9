package front

import (
	"slices"

	"clade/aoe"
	"clade/membership"
)

// access is a volume's membership.Access in the form that each request is checked against.
type access struct {
	macs     []aoe.MAC     // of the attached hosts
	admitted map[Host]bool // these hosts, by MAC or by name; nil: the volume is open to all
	changed  uint64        // index of Raft's log at which it last changed
}

// follow takes the volume's new state, and reports whether its access has changed.
func (a *access) follow(now *membership.Access) bool {
	changed := max(now.LetIn, now.ShutOut)
	if changed == a.changed && now.Restricted == a.restricted() {
		return false
	}
	*a = access{changed: changed}
	if now.Restricted {
		a.admitted = map[Host]bool{}
	}
	for _, h := range now.Hosts {
		a.admitted[HostNamed(h.Name)] = h.OverNVMe()
		for _, m := range h.MACs {
			a.macs = append(a.macs, m)
			a.admitted[HostAt(m)] = true
		}
	}
	return true
}

func (a *access) restricted() bool { return a.admitted != nil }

func (a *access) admits(h Host) bool { return a.admitted == nil || a.admitted[h] }

// attached reports whether operators let a host use the volume. A replica has no hosts.
func (v *Volume) attached(h Host) bool {
	replica := v.Map.Replica()
	return v.access.admits(h) && !replica
}

// unmasked reports whether the AoE mask and reservation allow a host. Both list MACs, so they
// exclude every named host.
func (v *Volume) unmasked(h Host) bool {
	c := &v.target.Control
	if h&hostIsNamed != 0 {
		return len(c.Mask) == 0 && len(c.Reserved) == 0
	}
	return c.Allows(h.mac()) && c.MayUse(h.mac())
}

// writers is a volume's NVMe reservation in the form that each request is checked against.
type writers struct {
	hosts         map[Host]bool // nil: there is no reservation
	excludesReads bool
}

func writersOf(r *membership.Reservation) writers {
	if r.Type == membership.NotReserved {
		return writers{}
	}
	w := writers{hosts: map[Host]bool{}, excludesReads: r.Type.ExcludesReads()}
	for _, x := range r.Registrants {
		w.hosts[HostNamed(x.Host)] = r.MayWrite(x.Host)
	}
	return w
}

// conflicts reports whether the reservation excludes a request. A flush counts as a write. So does
// a search for data, with which a discard begins.
func (w *writers) conflicts(r *Request) bool {
	return w.hosts != nil && !w.hosts[r.Host] && (r.Op != OpRead || w.excludesReads)
}

// audience returns the addresses to which the volume is announced. all says that it may be
// broadcast instead.
func (v *Volume) audience() (macs []aoe.MAC, all bool) {
	c := &v.target.Control
	switch {
	case v.Map.Replica():
		return nil, false
	case !v.access.restricted():
		return c.Mask, len(c.Mask) == 0
	case len(c.Mask) == 0:
		return v.access.macs, false
	}
	return slices.DeleteFunc(slices.Clone(c.Mask), func(m aoe.MAC) bool { return !v.access.admits(HostAt(m)) }), false
}

// decide returns what to do about a request. A host that is not attached does not find the volume
// by a search for all targets: Linux would make a device of it, and hang in the search for
// partitions. A host that knows the address still gets the answers by which it closes the volume,
// and an error for all that reads, writes or changes a setting, so that it fails immediately.
func (v *Volume) decide(r *aoe.Request, self aoe.MAC, buf []byte) aoe.Action {
	act := v.target.Handle(r, self, buf)
	switch {
	case v.attached(HostAt(r.Src)) || act.Kind == aoe.ActionDrop:
		return act
	case r.Wildcard():
		return aoe.Action{Kind: aoe.ActionDrop}
	case act.Kind == aoe.ActionReply:
		return act
	}
	return v.target.Refuse(r, self, buf)
}

// Fenced reports whether the owner here has ended all writes of the hosts that it does not admit
// any more. Writes of other hosts do not count, so a volume that waits for a disk is fenced too,
// unless one of those writes waits with it.
func (v *Volume) Fenced(fr *Front) bool {
	if !v.Serving() {
		return false // an owner that ends abandons writes that the next one may still commit
	}
	if t := &v.announcements; len(fr.Known.Addresses.Shelves.Further) > 0 && t.nextNs != 0 && t.times == 0 {
		return false // the volume may have been silent: a new host must be able to find it
	}
	for i := range fr.tokens.rows {
		t := &fr.tokens.rows[i]
		if t.v == v && t.Op == OpWrite && !v.access.admits(t.Host) {
			return false
		}
	}
	return true
}
