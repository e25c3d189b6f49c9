package front

import (
	"slices"

	"clade/membership"
)

// quietNs is how long after a host's last request a volume is still announced.
const quietNs = 60 * second

// silent reports whether a volume is not announced now. A host that was detached while it had the
// volume open must still reach the owner: it needs the errors to fail, and answers to close it.
//
// The owner continues to receive frames to the MACs, which switches flood once they have forgotten
// them.
func (v *Volume) silent(at *membership.Addresses, clients *Clients, nowNs int64) bool {
	if !at.MayBeSilent(v.Conf) {
		return false
	}
	recent := func(ns int64) bool { return ns != 0 && nowNs-ns < quietNs }
	mayUse := func(c client) bool { return c.use.Open() || recent(c.ioNs) }
	return !recent(v.announcements.wantedNs) && !slices.ContainsFunc(clients.slots.get(v.Conf.Slot).rows, mayUse)
}

// breakSilence lets a volume be announced for quietNs, because switches may still send its frames
// to a previous owner. They remember a MAC for minutes, and a detached host that opens its old
// device would hang. This node cannot know when previous owners last sent from the MACs, so only
// a volume from which no host was ever detached stays silent: no host has a device for it.
func (t *announced) breakSilence(access *membership.Access, nowNs int64) {
	if access.ShutOut != 0 {
		t.wantedNs = nowNs
	}
}
