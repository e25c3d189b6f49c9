package report

import (
	"fmt"
	"slices"

	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// forcings sets, for each volume that is not served, what would happen if it continued without the
// missing disks.
func (s *Status) forcings(state *membership.State) {
	var works raid.DiskSet
	for i := range s.Disks {
		if s.Disks[i].State == "ok" {
			works = append(works, s.Disks[i].ID) // sorted, because the state is
		}
	}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		mv := state.Volume(v.ID)
		if mv == nil {
			continue
		}
		v.Rewinds = mv.Data.Rewinds
		if v.Health == "down" || v.Health == "suspended" || v.Health == "lost" {
			f := mv.Forcing(works)
			v.Forcing = &f
		}
	}
}

// mayForce reports whether an operator can make a volume continue without the missing disks. One
// with a pool can use old data only by a rewind.
func (s *Status) mayForce(v *VolumeStatus) bool {
	f := v.Forcing
	if f == nil || f.Needless {
		return false
	}
	return !f.OldDataOnly || len(f.Behind) > 0
}

// forceHint returns the advice to force a volume whose disks are dead. It is silent while they are
// only on a node that is down, because they may be intact, unless a whole rack may be destroyed.
// The text is for Problem.OrIf.
func (s *Status) forceHint(v *VolumeStatus) string {
	dead := func(d DiskStatus) bool {
		rack := s.Racks.Of(d.Node)
		rackDown := rack != nil && !rack.Unnamed && rack.State == "down" && s.Leader != 0
		return (d.State == "missing" || d.State == "failed" || rackDown) && v.Forcing.Gone.Has(d.ID)
	}
	if !s.mayForce(v) || !slices.ContainsFunc(s.Disks, dead) {
		return ""
	}
	return fmt.Sprintf("%s lost permanently, to continue with what is left: %s", areText(v.Forcing.Gone),
		v.forceCommand())
}

// forceCommand returns the command to continue without the missing disks.
func (v *VolumeStatus) forceCommand() string {
	// A volume with a block map may lose everything otherwise, and uses old data only for a rewind.
	if f := v.Forcing; f.OldDataOnly || (v.Space != nil && len(f.Behind) > 0 && !f.Unsure) {
		return refusal.Command("volume", "force", v.Address, "--old-data")
	}
	return refusal.Command("volume", "force", v.Address)
}

// rowBytes returns the number of the volume's bytes in one row.
func (v *VolumeStatus) rowBytes() uint64 {
	l, _ := raid.ParseLayout(v.Layout)
	return uint64(max(l.K, 1)) * raid.BlockBytes
}
