package membership

import (
	"fmt"
	"slices"

	"clade/raid"
)

// Delete deletes a volume, or moves it to the trash. It has Takeover's guard, so that no former
// owner can still serve the volume from its cache (B: C29).
type Delete struct {
	Vol   raid.VolumeID `json:"vol"`
	Epoch raid.Epoch    `json:"epoch"`
	Ver   uint64        `json:"ver"`

	Mode   DeleteMode `json:"mode,omitempty"`    // this and the following: feature level 16
	TimeMs int64      `json:"time_ms,omitempty"` // the cluster's time, if the volume goes to the trash
}

// CommandType returns the tag on the wire.
func (*Delete) CommandType() string { return "delete" }

func (c *Delete) needs() Capability {
	if c.Mode != DeleteNormally || c.TimeMs != 0 {
		return CapTrash
	}
	return capBase
}

func (c *Delete) apply(s *State, h Header) Result {
	v, err := s.volumeAt(c.Vol, c.Epoch)
	if err != nil {
		return Result{Err: err}
	}
	if c.Ver != v.Data.Ver {
		return void("volume %q is at version %d, not %d: %w", v.Name, v.Data.Ver, c.Ver, raid.ErrVersion)
	}
	if s.OwnerLives(v.Data) {
		return void("volume %q is served by node %d: %w; release it first", v.Name, v.Data.Owner, ErrOwned)
	}
	if err := c.CheckMode(s); err != nil {
		return Result{Err: err}
	}
	if err := c.CheckProtection(s); err != nil {
		return Result{Err: err}
	}
	if err := c.CheckClones(s); err != nil {
		return Result{Err: err}
	}
	if err := c.CheckGroups(s); err != nil {
		return Result{Err: err}
	}
	if c.Trashes(s) {
		s.moveToTrash(v, c.TimeMs)
		return Result{Volume: c.Vol}
	}
	s.retireSubject(Subject{Vol: c.Vol})
	s.Groups.dropVolume(c.Vol)
	s.Recoveries.Floors = s.Recoveries.Floors.without(c.Vol)
	i, _ := s.volumeIndex(c.Vol)
	s.Volumes = slices.Delete(s.Volumes, i, i+1)
	s.Dedupe = slices.DeleteFunc(s.Dedupe, func(d Dedupe) bool { return d.Vol == c.Vol })
	return Result{Volume: c.Vol}
}

// Takeover gives a volume without a living owner to a node with a certain term (A.1). Next is normally Epoch+1, or more if a disk is fenced for a
// higher epoch (B: L7).
type Takeover struct {
	Vol   raid.VolumeID `json:"vol"`
	Epoch raid.Epoch    `json:"epoch"`
	Next  raid.Epoch    `json:"next"`
	Node  raid.NodeID   `json:"node"`
	Term  raid.Term     `json:"term"`
}

// CommandType returns the tag on the wire.
func (*Takeover) CommandType() string { return "takeover" }

// maxEpoch leaves room above any epoch that a broken disk may report.
const maxEpoch = 1 << 62

func (c *Takeover) apply(s *State, h Header) Result {
	v, err := s.volumeAt(c.Vol, c.Epoch)
	if err != nil {
		return Result{Err: err}
	}
	n := s.Node(c.Node)
	switch {
	case c.Next <= c.Epoch || c.Next > maxEpoch:
		return void("volume %q: epoch %d after %d: %w", v.Name, c.Next, c.Epoch, ErrInvalid)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case n.Witness:
		return void("node %q is a witness: %w", n.Name, ErrInvalid)
	case n.Term != c.Term || !n.Held:
		return void("node %q is at term %d (held: %t), not %d: %w", n.Name, n.Term, n.Held, c.Term, ErrTerm)
	case v.Resting():
		return void("volume %q is switched off: %w", v.Name, ErrInUse)
	case s.OwnerLives(v.Data):
		return void("volume %q is served by node %d: %w", v.Name, v.Data.Owner, ErrOwned)
	}
	w := *v
	d := s.nextEpoch(&w, c.Next, false)
	d.Owner, d.OwnerTerm = c.Node, c.Term
	w.Data, w.Handoff = d, 0
	s.putVolume(&w)
	return Result{Volume: c.Vol, Node: c.Node, Term: c.Term}
}

// VolumeCommand is a command of a volume's owner. Package raid has the guards and effects.
type VolumeCommand struct {
	raid.VolumeCommand
}

// CommandType returns the tag on the wire.
func (*VolumeCommand) CommandType() string { return "volume" }

func (c *VolumeCommand) needs() Capability {
	switch {
	case c.Filled != raid.Watermark{}:
		return CapFilled
	case c.Kind == raid.CmdSalvaged || c.ParityFrom != 0 || c.Contradicted:
		return CapSalvage
	case c.Floor != raid.Floor{} || len(c.RewindTo) > 0:
		return capCommitFloors
	case c.Rewind:
		return capRewind
	case c.Kind == raid.CmdLost || c.LostRows > 0:
		return capLostRows
	case len(c.Watermarks) > 0:
		return capWatermarks
	case c.Kind >= raid.CmdCopied || c.Copied > 0 || c.Places != raid.Places{}:
		return capMigration
	case c.Kind >= raid.CmdHistTrim || len(c.Begun) > 0:
		return CapRecovery
	}
	return capBase
}

func (c *VolumeCommand) apply(s *State, h Header) Result {
	v := s.Volume(c.Vol)
	if v == nil {
		return void("volume %d: %w", c.Vol, ErrNotFound)
	}
	if h.By != v.Data.Owner {
		return void("volume %q: %s by node %d: %w", v.Name, c.Kind, h.By, ErrNotOwner)
	}
	if !s.Has(c.needs()) {
		return void("volume %q: %s: %w", v.Name, c.Kind, ErrFeature)
	}
	d, err := v.Data.Apply(c.VolumeCommand)
	if err != nil {
		return Result{Volume: c.Vol, Err: fmt.Errorf("volume %q, epoch %d: %s: %w", v.Name, c.Epoch, c.Kind, err)}
	}
	w := *v
	w.Data = d
	switch c.Kind {
	case raid.CmdRelease:
		if c.Floor != (raid.Floor{}) {
			s.raiseFloors(h.By, 0, VolumeFloor{Vol: c.Vol, Floor: c.Floor})
		}
		s.passOn(&w)
	case raid.CmdActivate: // the other disks suffice
		if s.Has(capCommitFloors) {
			s.Floor(c.Vol).MarkAbsent(v.Data, d)
			d.Protect(v.Data)
		}
		w.GrownFromBytes = 0
		if c.Rewind {
			s.Groups.noteFenced(c.Vol)
			w.Origin = s.originForRewind(v, d.Salvages != v.Data.Salvages)
		}
		if d.Salvages != v.Data.Salvages && s.Has(CapOriginSalvages) {
			s.countOriginSalvage(c.Vol)
		}
		if w.GivenUp = nil; v.Data.Swapped {
			w.Retries = 0
			w.forgetAllocations(v.Data.Disks().Minus(d.Disks()))
		}
	case raid.CmdUnsure:
		w.adoptPlaces(c.Places)
	case raid.CmdWhole, raid.CmdHistTrim, raid.CmdCopied, raid.CmdLost, raid.CmdSalvaged:
		// These do not bring back what was given up.
	default: // the disk is out, or was refilled
		w.GivenUp = v.GivenUp.Without(c.Disk)
	}
	s.putVolume(&w)
	if c.Kind == raid.CmdRelease {
		s.undoOrphanedCutovers()
	}
	return Result{Volume: c.Vol}
}

// passOn gives a released volume to the node in its Handoff in the same step. A Takeover would follow anyway, and its guard holds here (released =
// epoch, the target's term is living), so this saves a round of Raft. A volume that was released in order to grow stays with its owner.
func (s *State) passOn(w *Volume) {
	to := w.Handoff
	if to == 0 && w.staysWithOwner(s) {
		to = w.Data.Owner
	}
	n := s.Node(to)
	if n == nil || !n.Held || n.Witness || n.Leaving || w.Data.Released != w.Data.Epoch || w.Data.Epoch >= maxEpoch {
		return
	}
	d := s.nextEpoch(w, w.Data.Epoch+1, w.Data.Active && n.ID == w.Data.Owner)
	d.Owner, d.OwnerTerm = n.ID, n.Term
	w.Data, w.Handoff = d, 0
}

// staysWithOwner reports whether a volume that is released goes on with its owner, who knows most of what other disks have missed. One that was never active may
// be cut off, and must not get it again and again; but after a failed exchange it has yet to try the former places.
func (v *Volume) staysWithOwner(s *State) bool {
	if !s.Has(capMigration) { // as former releases decide
		return v.Grows() || len(v.Data.GoneForGood) > 0
	}
	return v.Data.Swapped ||
		v.Data.Active && (v.Grows() || v.ShrinkStage() == ShrinkKnown || len(v.Data.GoneForGood) > 0 ||
			v.NeedsNewEpoch(s))
}

// Handoff asks the owner of (Vol, Epoch) to release the volume so that Target takes over; Target 0 cancels that.
type Handoff struct {
	Vol    raid.VolumeID `json:"vol"`
	Epoch  raid.Epoch    `json:"epoch"`
	Target raid.NodeID   `json:"target"`
	Auto   bool          `json:"auto,omitempty"` // proposed by the leader itself; a handoff by an operator is not undone to spread volumes
	Rest   bool          `json:"rest,omitempty"` // switch the volume off: see resting. Another Handoff, to 0, ends that

	// Temporary records the present owner in Volume.Home, until a Handoff without it.
	Temporary bool `json:"temporary,omitempty"`
}

// CommandType returns the tag on the wire.
func (*Handoff) CommandType() string { return "handoff" }

func (c *Handoff) needs() Capability {
	switch {
	case c.Temporary:
		return CapTemporaryOwner
	case c.Rest:
		return capSiteOff
	}
	return capBase
}

func (c *Handoff) apply(s *State, h Header) Result {
	v, err := s.volumeAt(c.Vol, c.Epoch)
	if err != nil {
		return Result{Err: err}
	}
	if (c.Auto || c.Temporary) && v.Resting() && s.Has(CapTemporaryOwner) { // only an operator switches it on
		return void("volume %q is switched off: %w", v.Name, ErrInUse)
	}
	if c.Rest || v.Resting() && c.Target == 0 {
		return s.rest(v, c.Rest)
	}
	if c.Target != 0 {
		n := s.Node(c.Target)
		switch {
		case n == nil:
			return void("node %d: %w", c.Target, ErrNotFound)
		case n.Witness || n.Leaving:
			return void("node %q cannot own a volume: %w", n.Name, ErrInvalid)
		case !n.Held:
			return void("node %q is down: %w", n.Name, ErrTerm)
		case c.Target == v.Data.Owner && s.OwnerLives(v.Data):
			return void("node %q owns volume %q already: %w", n.Name, v.Name, ErrExists)
		}
	}
	w := *v
	w.Handoff, w.ownerChoice = c.Target, ownerChoice{Placed: c.Target}
	if c.Auto {
		w.Placed = 0
	} else if c.Temporary && s.Has(CapTemporaryOwner) {
		w.Home = v.BalancedAs()
	}
	s.putVolume(&w)
	return Result{Volume: c.Vol, Node: c.Target}
}

// volumeAt returns the volume if it has that epoch.
func (s *State) volumeAt(id raid.VolumeID, e raid.Epoch) (*Volume, error) {
	v := s.Volume(id)
	if v == nil {
		return nil, fmt.Errorf("volume %d: %w", id, ErrNotFound)
	}
	if v.Data.Epoch != e {
		return nil, fmt.Errorf("volume %q is at epoch %d, not %d: %w", v.Name, v.Data.Epoch, e, raid.ErrEpoch)
	}
	return v, nil
}
