package membership

import (
	"fmt"

	"clade/raid"
)

// Force declares disks of a volume permanently lost, so that the volume continues without them
// although too few are left. Only an operator can decide that. Epoch and Ver are the values that
// the operator saw. If one of the disks returns before the next owner has fenced the others, the
// command has no effect; if it returns later, it counts as empty.
type Force struct {
	Vol   raid.VolumeID `json:"vol"`
	Epoch raid.Epoch    `json:"epoch"`
	Ver   uint64        `json:"ver"`
	Gone  raid.DiskSet  `json:"gone"`
	// OldData lets stale disks return their old data, instead of errors, where newer data is lost.
	OldData bool `json:"old_data,omitempty"`
	// Rewind names disks that hold one consistent older state. The whole volume returns to it, or
	// nothing changes. Feature level 12.
	Rewind raid.DiskSet `json:"rewind,omitempty"`
}

// CommandType returns the tag on the wire.
func (*Force) CommandType() string { return "force" }

func (c *Force) needs() Capability {
	if len(c.Rewind) > 0 {
		return capRewind
	}
	return CapRecovery
}

func (c *Force) apply(s *State, h Header) Result {
	if !s.Has(c.needs()) { // the same error as from binaries that do not know the command
		return void("force: %w", ErrNotRelease)
	}
	v, err := s.volumeAt(c.Vol, c.Epoch)
	switch {
	case err != nil:
		return Result{Err: err}
	case c.Ver != v.Data.Ver:
		return void("volume %q is at version %d, not %d: %w", v.Name, v.Data.Ver, c.Ver, raid.ErrVersion)
	case c.OldData && len(c.Rewind) == 0 && v.Pool != nil:
		// an old map block may point to blocks that now hold other data
		return void("volume %q is thin, or has had snapshots, so it cannot continue with old data; "+
			"leave out --old-data: %w", v.Name, ErrInvalid)
	case v.Resting():
		return void("volume %q is switched off: %w", v.Name, ErrInUse)
	}
	if w := v.rescued(s.Working().Minus(c.Gone)); w != nil {
		if s.OwnerLives(v.Data) {
			return void("volume %q: its owner is about to switch to the migrated shards: %w", v.Name, ErrOwned)
		}
		w.Data.Ver++
		s.putVolume(w)
		return Result{Volume: c.Vol}
	}
	d, err := v.Data.Force(raid.NewDiskSet(c.Gone...), c.OldData)
	if len(c.Rewind) > 0 {
		d, err = v.Data.RequestRewind(raid.NewDiskSet(c.Gone...), raid.NewDiskSet(c.Rewind...))
	}
	if err != nil {
		return Result{Volume: c.Vol, Err: fmt.Errorf("volume %q: %w", v.Name, err)}
	}
	w := *v
	w.Data = d
	if len(c.Rewind) > 0 {
		w.Origin = s.originForRewind(v, false)
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// rescued returns the volume after a cutover, if its destination shards are complete and make up
// for lost disks; otherwise nil. A normal cutover needs an owner that hands the volume off. Without
// the lost disks there may be no owner, and an operator has declared them gone.
func (v *Volume) rescued(works raid.DiskSet) *Volume {
	d := v.Data
	if !d.Full() || v.Frozen() || d.EveryExtentKeeps(v.Whole().And(works)) {
		return nil
	}
	w := *v
	w.Data = d.Clone()
	w.commitCutover()
	if !w.Data.EveryExtentKeeps(v.Whole().And(works)) {
		return nil
	}
	w.updateMembers(w.Data, 0)
	w.forgetAllocations(d.Disks().Minus(w.Data.Disks()))
	w.Retries = 0
	return &w
}

// Forcing describes the consequences of forcing a volume to continue without its missing disks.
type Forcing struct {
	Epoch   raid.Epoch   `json:"epoch"`
	Ver     uint64       `json:"ver"`
	Whole   raid.DiskSet `json:"whole"`             // hold every write
	Behind  raid.DiskSet `json:"behind,omitempty"`  // hold the writes up to some point in time
	Gone    raid.DiskSet `json:"gone,omitempty"`    // missing or replaced, and the volume needs them
	Missing raid.DiskSet `json:"missing,omitempty"` // also missing, but were stale already

	SafeBytes   uint64 `json:"safe_bytes"`              // certainly readable
	DoubtBytes  uint64 `json:"doubt_bytes"`             // the rest: lost blocks return errors until rewritten
	OldBytes    uint64 `json:"old_bytes,omitempty"`     // the part of DoubtBytes that old data keeps readable
	Empty       int    `json:"disks_to_fill,omitempty"` // disks to add before the volume accepts writes
	Needless    bool   `json:"needless,omitempty"`      // enough disks are present
	Resyncing   bool   `json:"refilling,omitempty"`     // forced already; too few disks are resynced
	Rewinding   bool   `json:"rewinding,omitempty"`     // a rewind was requested, and has yet to happen
	OldDataOnly bool   `json:"old_data_only,omitempty"` // no disk holds every write
	// Unsure says that the cluster metadata was lost, so only the disks know which are in sync.
	Unsure bool `json:"unsure,omitempty"`
}

// Forcing returns the consequences of continuing with only the disks in works.
func (v *Volume) Forcing(works raid.DiskSet) Forcing {
	if w := v.rescued(works); w != nil {
		out := w.Forcing(works)
		out.Epoch, out.Ver, out.Needless, out.Gone = v.Data.Epoch, v.Data.Ver, false, v.Data.InSync().Minus(works)
		return out
	}
	d := v.Data
	out := Forcing{Epoch: d.Epoch, Ver: d.Ver, Whole: v.Whole().And(works), Unsure: d.Unsure}
	out.Gone = d.InSync().Minus(out.Whole)
	if !d.Unsure {
		out.Whole = out.Whole.Minus(raid.DestOnlyDisks(d.Dests, d.Extents))
	}
	if d.Unsure { // only the disks know which of them are in sync
		out.Gone = d.Disks().Minus(works).Union(v.GivenUp)
	}
	var there raid.DiskSet
	for _, m := range d.Members {
		switch {
		case m.InSync:
		case !works.Has(m.Disk):
			out.Missing = append(out.Missing, m.Disk)
		default:
			there = append(there, m.Disk)
			if m.Stale > 0 {
				out.Behind = append(out.Behind, m.Disk)
			}
		}
	}
	out.Needless = len(out.Gone) == 0 || (!d.Unsure && d.EveryExtentKeeps(out.Whole))
	out.Rewinding = len(d.RewindTo) > 0
	out.OldDataOnly = len(out.Whole) == 0
	out.Resyncing = out.Needless && d.Active && d.Short()
	there = there.Union(out.Whole).Union(out.Gone.And(works)) // the last are replacements for lost disks
	isThere := there.Table()
	for i := range d.Extents {
		lacking := d.Layout.K
		for _, p := range d.Extents[i].Shards {
			if isThere.Has(p.Disk) {
				lacking--
			}
		}
		out.Empty = max(out.Empty, lacking)
	}
	out.DoubtBytes = d.AtRisk(out.Whole, nil)
	if v.Pool != nil && out.DoubtBytes > 0 { // any block may depend on a lost part of the map
		out.DoubtBytes = v.SizeBytes()
	} else if len(out.Behind) > 0 {
		out.OldBytes = out.DoubtBytes - d.AtRisk(out.Whole, out.Behind)
	}
	out.SafeBytes = v.SizeBytes() - out.DoubtBytes
	return out
}
