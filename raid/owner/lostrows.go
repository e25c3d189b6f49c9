package owner

import (
	"clade/raid"
	"clade/raid/rule"
)

// The owner records in Raft how many rows scrubbing has found lost. Otherwise a damaged volume
// would look healthy after a power failure, until the next pass reached those rows.

// RecordLostRows tells the owner that all nodes understand raid.CmdLost. mapped says that the
// volume has a block map.
func (o *Owner) RecordLostRows(mapped bool) {
	o.forming.encoder.mapped = mapped
	if o.scrub.records {
		return
	}
	o.scrub.records = true
	if o.v.Holes && o.v.LostRows == 0 && o.cfg.Scrub.Total == 0 { // a restart has interrupted the count
		o.scrub.Total = o.geo.Regions()
		o.scrub.request()
	}
}

// unrecorded reports whether the count of lost rows has to be proposed. A requested pass proposes
// only its first finding and its result.
func (s *scrubber) unrecorded(v *raid.Volume) bool {
	return s.records && s.Lost != v.LostRows && (s.Left == 0 || v.LostRows == 0) && !rule.Off("LOST_RECORDED")
}

// recordLostStep proposes the count while no command about a disk can be waiting for its turn.
func (o *Owner) recordLostStep() {
	if o.scrub.unrecorded(o.v) && o.disks.chained() && len(o.joins) == 0 && o.suspendedNs == 0 && o.mayPropose() {
		o.propose(raid.VolumeCommand{Kind: raid.CmdLost, LostRows: o.scrub.Lost})
	}
}

// writesBesideHoles reports whether a write may discard the parities of a row that has lost too
// many blocks. Hosts rarely write two blocks of a row simultaneously, so they could not restore
// such a row otherwise. A block map avoids the row instead, because its own blocks need redundancy.
func (e *encoder) writesBesideHoles(v *raid.Volume) bool {
	if v.Holes || v.LostRows == 0 {
		return v.Holes
	}
	// During a rebuild, a single passing read error would make an intact row look lost.
	steady := len(v.Dests) == 0 && len(v.InSync()) == len(v.Members)
	return steady && !e.mapped && !rule.Off("LOST_WRITABLE")
}
