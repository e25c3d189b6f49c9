package front

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// KnownClients is what a node keeps on disk about the hosts that use volumes. Without it, nodes
// that are all restarted would forget who has a volume mounted: it could be deleted under an idle
// host, which would later write into the next volume of that slot.
type KnownClients struct {
	Cluster membership.UUID `json:"cluster"`
	Clients []KnownClient   `json:"clients"`
	// FurtherShelves lets a node that has yet to start recognize its own volumes on its host.
	FurtherShelves []uint16 `json:"further_shelves,omitempty"`
}

// KnownClient is the last that was heard of a host and a slot. Hosts that have closed their volume
// are kept too: another node may have been away when they did, and still have them as open.
type KnownClient struct {
	Slot membership.Slot `json:"slot"`
	MAC  aoe.MAC         `json:"mac"`
	Use  wire.ClientUse  `json:"use"`
}

// Changes counts the changes of KnownClients in this process.
func (t *Clients) Changes() uint64 {
	return t.changes
}

// Known returns what Load should get when this node starts again.
func (t *Clients) Known(cluster membership.UUID) KnownClients {
	out := KnownClients{Cluster: cluster, Clients: []KnownClient{}}
	for slot := range t.slots {
		for i := range t.slots[slot].rows {
			if c := &t.slots[slot].rows[i]; c.use.Vol != 0 {
				out.Clients = append(out.Clients, KnownClient{membership.Slot(slot), c.mac, c.use})
			}
		}
	}
	return out
}

// Load takes over what a previous process of this node has kept. next is the number of the volume
// that the cluster creates next. That was written after the end of the upgrade, so it counts
// immediately.
//
// A cluster that was recovered may have forgotten its newest volumes, and gives their numbers to
// others: what was known of them is discarded.
func (t *Clients) Load(known *KnownClients, next raid.VolumeID, cluster membership.UUID) {
	for _, k := range known.Clients {
		if k.Use.Vol == 0 || (known.Cluster != cluster && k.Use.Vol >= next) {
			continue
		}
		if c := t.slots.at(k.Slot).row(k.MAC); k.Use.Compare(c.use) > 0 {
			c.use = k.Use
		}
	}
}

// InUse reports whether some host has a volume, or one of its exported snapshots, open.
func (fr *Front) InUse(id raid.VolumeID) bool {
	open := func(v *Volume) bool {
		rows := fr.Clients.slots.get(v.Conf.Slot).rows
		return slices.ContainsFunc(rows, func(c client) bool { return c.use.Open() && v.is(c.use) })
	}
	i, ok := fr.index(id)
	return ok && (open(fr.vols[i]) || slices.ContainsFunc(fr.vols[i].shown.slots, open))
}
