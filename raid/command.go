package raid

import (
	"errors"
	"fmt"
	"slices"
)

// CommandKind names the commands that a volume's owner proposes (A.1).
type CommandKind uint8

// The owner's commands.
const (
	CmdActivate CommandKind = iota + 1
	CmdStale
	CmdInSync
	CmdDamaged
	CmdRelease
	CmdHistTrim // this and the following: feature level 7
	CmdUnsure
	CmdWhole
	CmdCopied   // feature level 9
	CmdLost     // feature level 12
	CmdSalvaged // feature level 16
)

// String returns the command's name in A.1.
func (k CommandKind) String() string {
	switch k {
	case CmdActivate:
		return "Activate"
	case CmdStale:
		return "Stale"
	case CmdInSync:
		return "InSync"
	case CmdDamaged:
		return "Damaged"
	case CmdRelease:
		return "Release"
	case CmdUnsure:
		return "Unsure"
	case CmdHistTrim:
		return "HistTrim"
	case CmdWhole:
		return "Whole"
	case CmdCopied:
		return "Copied"
	case CmdLost:
		return "Lost"
	case CmdSalvaged:
		return "Salvaged"
	}
	return fmt.Sprintf("CommandKind(%d)", uint8(k))
}

// VolumeCommand is a compare-and-set on one volume's state. It applies only if epoch and, except for Release, version are the volume's (B: C7). The
// proposer acts on the result of apply, never on having proposed.
type VolumeCommand struct {
	Kind  CommandKind `json:"kind"`
	Vol   VolumeID    `json:"vol"`
	Epoch Epoch       `json:"epoch"`
	Ver   uint64      `json:"ver"`
	Disk  DiskID      `json:"disk,omitempty"`
	S     Seq         `json:"s,omitempty"`     // Stale
	F     DiskSet     `json:"f,omitempty"`     // Activate: the new in-sync set
	Z     DiskSet     `json:"z,omitempty"`     // Activate: the liars
	C0    Seq         `json:"c0,omitempty"`    // Activate
	End   Seq         `json:"end,omitempty"`   // Activate
	Upto  Epoch       `json:"upto,omitempty"`  // HistTrim
	Begun []Epoch     `json:"begun,omitempty"` // Activate, from feature level 7 on: the epochs that disks of F have started last

	Places Places `json:"places,omitzero"` // Unsure: from the newest in-sync list; feature level 9

	Copied uint32 `json:"copied,omitempty"` // Copied: regions of the destination shards that are full
	// Filled is for a Copied that completes the copy: see Member.Filled. Level 17.
	Filled Watermark `json:"filled,omitzero"`

	// Rewind makes an Activate carry out the requested rewind, and a Release cancel it. Level 12.
	Rewind bool `json:"rewind,omitempty"`

	ParityFrom Seq `json:"parity_from,omitempty"` // with Rewind: as in Volume; level 16

	Contradicted bool `json:"contradicted,omitempty"` // Unsure: as in Volume; level 16

	LostRows uint64 `json:"lost_rows,omitempty"` // Lost

	// Watermarks are those of the disks that an Activate or a Stale leaves out. Level 12.
	Watermarks map[DiskID]Watermark `json:"watermarks,omitempty"`

	// A Release may record a floor, or request the rewind that resolves a fork. Level 15.
	Floor    Floor   `json:"floor,omitzero"`
	RewindTo DiskSet `json:"rewind_to,omitempty"`
}

// The reasons why a command has no effect.
var (
	ErrEpoch     = errors.New("epoch has moved on")
	ErrVersion   = errors.New("version has moved on")
	ErrNotActive = errors.New("volume is not active")
	ErrActive    = errors.New("volume is active already")
	ErrTooFew    = errors.New("an extent would keep fewer than k in-sync disks")
	ErrSet       = errors.New("disk set does not fit the volume")

	ErrEnough      = errors.New("the volume has enough disks without those")
	ErrNothingLeft = errors.New("no disk is left that has all that was written")
)

// Apply returns the volume after c, or why c has no effect; v itself never changes. It implements the guards and effects of A.1 for the commands of
// an owner. It is total: every c gets a result, however malformed.
func (v *Volume) Apply(c VolumeCommand) (*Volume, error) {
	if c.Epoch != v.Epoch {
		return nil, ErrEpoch
	}
	if c.Kind == CmdRelease {
		n := v.Clone()
		n.Released = c.Epoch
		if c.Rewind {
			n.RewindTo, n.Salvage = nil, false
		}
		if len(c.RewindTo) > 0 && c.Ver == v.Ver && v.Forked() {
			n.RewindTo = NewDiskSet(c.RewindTo...)
		}
		return n, nil
	}
	if c.Ver != v.Ver {
		return nil, ErrVersion
	}
	switch c.Kind {
	case CmdActivate:
		return v.activate(c)
	case CmdUnsure:
		return v.doubt(c.Contradicted)
	}
	if !v.Active {
		return nil, ErrNotActive
	}
	switch c.Kind {
	case CmdHistTrim:
		return v.trim(c.Upto)
	case CmdCopied:
		return v.copied(c.Copied, c.Filled)
	}
	n := v.Clone()
	n.Ver++
	if c.Kind == CmdLost {
		n.LostRows = c.LostRows
		return n, nil
	}
	if c.Kind == CmdSalvaged {
		n.ParityFrom = 0
		return n, nil
	}
	if c.Kind == CmdWhole {
		n.Holes, n.ForcedIn = false, 0
		return n, nil
	}
	if v.Member(c.Disk) == nil {
		return nil, ErrSet
	}
	m := n.Member(c.Disk)
	switch c.Kind {
	case CmdStale, CmdDamaged:
		if !v.Suffices(v.InSync().Without(c.Disk)) {
			return nil, ErrTooFew
		}
		if c.Kind == CmdDamaged || v.ParityFrom != 0 { // its parity may not match
			m.Stale = 0
		} else if m.InSync {
			m.Stale = c.S
			m.Watermark = c.Watermarks[m.Disk]
		}
		m.InSync = false
	case CmdInSync:
		if m.InSync {
			return nil, ErrSet
		}
		n.rewind(c.Disk, m.Stale)
		m.InSync, m.Since, m.Stale = true, v.Epoch, 0
		m.Watermark, m.FloorMs = Watermark{}, 0
		n.OldData = n.OldData && n.Short()
	default:
		return nil, fmt.Errorf("unknown volume command %d", c.Kind)
	}
	return n, nil
}

func (v *Volume) activate(c VolumeCommand) (*Volume, error) {
	if v.Active {
		return nil, ErrActive
	}
	if c.Rewind {
		return v.activateRewound(c)
	}
	if v.Forked() {
		return nil, ErrForked
	}
	f, z, may := NewDiskSet(c.F...), NewDiskSet(c.Z...), v.InSync()
	if v.Unsure {
		may = v.Disks()
	}
	if !f.SubsetOf(may) || len(f.And(z)) != 0 || c.C0 > c.End {
		return nil, ErrSet
	}
	if !v.CutoverDisks().SubsetOf(f) {
		return nil, ErrTooFew
	}
	if !v.Suffices(f) && !(v.Unsure && len(v.GoneForGood) > 0) { // then only the disks know who is left
		return nil, ErrTooFew
	}
	n := v.Clone()
	for i := range n.Members {
		m := &n.Members[i]
		switch {
		case f.Has(m.Disk):
			m.InSync, m.Since, m.Stale = true, v.Epoch, 0
			m.Watermark, m.FloorMs = Watermark{}, 0
		case m.InSync || v.Unsure:
			if m.InSync || m.Stale == 0 {
				m.Stale = c.C0
				m.Watermark = c.Watermarks[m.Disk]
			}
			if m.InSync = false; z.Has(m.Disk) || v.GoneForGood.Has(m.Disk) { // a liar may lack data below C0 (B: C32)
				m.Stale = 0
			}
		}
	}
	n.distrustParity()
	begun := slices.Compact(slices.Sorted(slices.Values(c.Begun)))
	switch {
	case !v.Unsure:
		n.voidSkipped(begun, c.Epoch, c.End)
		n.closeEpochs(c.Epoch, c.End)
	default:
		n.forgetEpochs(begun, c.Epoch, c.End)
	}
	n.Active, n.LastActive, n.Forced, n.Unsure, n.GoneForGood = true, v.Epoch, false, false, nil
	n.RewindTo, n.Salvage = nil, false // the lost disks are back
	n.Contradicted = false
	if n.Swapped {
		n.moved()
	}
	if n.Recodes() && (v.Unsure || v.Forced || n.Short()) { // Raft may have forgotten what disks have missed
		n.Copied, n.Recoding.Had = 0, 0
	}
	if n.Short() {
		n.Holes, n.ForcedIn = true, v.Epoch
		n.Copied = 0 // a destination disk may have missed what only lost disks had
	} else {
		n.OldData = false
	}
	n.Ver++
	return n, nil
}

// doubt marks the volume as unsure: the on-disk list of an in-sync disk contradicts Members, so
// Raft has forgotten something.
func (v *Volume) doubt(record bool) (*Volume, error) {
	if v.Active {
		return nil, ErrActive
	}
	n := v.Clone()
	n.Unsure = true
	if !v.Unsure {
		n.Contradicted = record
	}
	n.Ver++
	return n, nil
}

// closeEpochs records the end of every epoch below e that has none yet. Closed epochs have no gaps, so one range suffices.
func (v *Volume) closeEpochs(e Epoch, end Seq) {
	first := Epoch(1)
	if len(v.Hist) > 0 {
		last := &v.Hist[len(v.Hist)-1]
		first = last.To + 1
		if first >= e {
			return
		}
		if last.End == end { // merge equal neighbours: failed candidates close many epochs at one seq
			last.To = e - 1
			return
		}
	}
	if first < e {
		v.Hist = append(v.Hist, HistRange{From: first, To: e - 1, End: end})
	}
}
