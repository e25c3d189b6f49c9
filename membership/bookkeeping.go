package membership

import (
	"errors"
	"slices"

	"clade/raid"
)

// In a power cut, the system disks of a majority may lose their last Raft entries. If these nodes
// start first, they commit other entries, and the cluster has two histories. Mostly the lost
// entries were only bookkeeping. The nodes that still have them then yield: they drop their log,
// and continue from the other side's state. The result is the same as if their system disks had
// lost these entries too, which no node could have noticed.

// ErrYielded says that a node has replaced its log with a peer's state, and has to start again.
var ErrYielded = errors.New("it has taken the cluster metadata of the other nodes, and starts again")

// IsBookkeeping reports whether a command may be forgotten after it was committed. No operator has
// asked for such a command, and nodes propose it again if it is still needed. A forgotten change of
// an in-sync set is found again in the on-disk in-sync lists, or stops its volume as a fork.
//
// An Activate is no bookkeeping. Both histories would use the number of its epoch, so the disks
// could not tell the hosts' writes in one history from those in the other.
//
// Apply records the result, so it must not change for a command of a released feature level.
func IsBookkeeping(b Body) bool {
	switch c := b.(type) {
	case *RaiseFloors, *RecordFork, *Barrier, *Note, *SignLedger, *HostKeysExpire, *BackupProgress, *FirstUse,
		*NodeBoot, *NodeStop, *NodeDead, *NodeRevoke, *NodeMachine, *NodeListeners, *NodeDuties,
		*VotersBegin, *VotersEnd, *DiskIdentify, *DiskRepaired, *DiskOrphans, *Takeover, *StartTrashPeriod:
		return true
	case *GrowPool, *Grown: // the new shards stay empty until an Activate
		return true
	case *VolumeCommand:
		return c.Kind != raid.CmdActivate
	case *Handoff:
		return c.Auto
	case *DiskSetState:
		return c.State != DiskDetached
	}
	return false
}

// ExpendableBeside reports whether o is proven to contain all commands of h, except bookkeeping.
// The proof is that o had the same last decision at some point. Indexes would not do, because a
// fork may precede the first mark that shows it.
func (h History) ExpendableBeside(o History) bool {
	had := func(m Mark) bool { return m.Decided == h.Decided }
	return h.Decided != 0 && (o.Decided == h.Decided || slices.ContainsFunc(o.Marks, had))
}

// YieldsTo reports whether the nodes with history h give it up for o, from which it has diverged.
// It is never true in both directions. If either history could be dropped, the one that went back
// stays: it has had a majority more recently, which may be activating volumes right now.
func (h History) YieldsTo(o History) bool {
	return h.ExpendableBeside(o) && (!o.ExpendableBeside(h) || !h.WentBack(o))
}

// ProvesLossIn reports whether a floor of s shows that the other state has continued a volume
// without some acknowledged writes. Floors are older than what a cache loses, so data disks were
// restored too. If all disks of the volume were, these floors are the only evidence.
func (s *State) ProvesLossIn(other *State) bool {
	return slices.ContainsFunc(s.Recoveries.Floors, func(f VolumeFloor) bool {
		v := other.Volume(f.Vol)
		if v == nil || v.Data.ProtectedFrom > f.Epoch { // an operator has accepted the loss
			return false
		}
		end, closed := raid.EndOf(v.Data.Hist, f.Epoch)
		return closed && end < f.Seq
	})
}

// Then returns h as Apply would extend it with one more command.
func (h History) Then(index uint64, data []byte) History {
	header, b, _ := Decode(data) // Apply also counts a command that it cannot decode
	return h.extend(index, data, header, b, h.Decided != 0)
}
