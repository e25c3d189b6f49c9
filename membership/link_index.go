package membership

import "clade/raid"

// LinkIndex replaces Replication.Link and Replication.LinkWithID, which search the whole table, in
// loops over all volumes or links. Its values point into the table.
type LinkIndex struct {
	ByVolume map[raid.VolumeID]*Link
	ByID     map[UUID]*Link
}

// Index returns an index of the present links.
func (r *Replication) Index() LinkIndex {
	x := LinkIndex{make(map[raid.VolumeID]*Link, len(r.Links)), make(map[UUID]*Link, len(r.Links))}
	for i := range r.Links {
		l := &r.Links[i]
		x.ByID[l.ID] = l
		if l.Vol != 0 {
			x.ByVolume[l.Vol] = l
		}
	}
	return x
}
