package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// Recovery is what a cluster is founded anew from, besides its control state.
type Recovery struct {
	Cluster UUID           // the new one
	Nodes   []RecoveryNode // that take part; the first founds the cluster, and is the only one that votes at first
	Disks   []FoundDisk
}

// RecoveryNode is a machine that takes part.
type RecoveryNode struct {
	Name    string
	Key     UUID
	Witness bool
	Info    NodeInfo
	Public  PublicKey
}

// FoundDisk is what a disk that is there says of itself.
type FoundDisk struct {
	UUID    UUID
	Cluster UUID   // that it says it is of
	Gen     uint64 // its attach generation there
	Node    int    // where it is: index into Founding.Nodes
	Label   string // for people: the path that it has there
	Volumes []FoundVolume
}

// FoundVolume is what a disk has of a volume.
type FoundVolume struct {
	ID      raid.VolumeID
	Fence   raid.Epoch
	Damaged bool // it may lack what it has acknowledged
	Shards  int
	Gen     uint64 // the highest generation of its shards
	Roster  *raid.Roster
}

// observed returns what the disks say of a volume, together, and which of them are whole. Disks that the state does not know count for nothing.
func (f *Recovery) observed(s *State, id raid.VolumeID) (found raid.Found, whole raid.DiskSet) {
	for i := range f.Disks {
		row := s.DiskUUID(f.Disks[i].UUID)
		for _, v := range f.Disks[i].Volumes {
			if v.ID != id || row == nil {
				continue
			}
			found.Fence, found.Gen = max(found.Fence, v.Fence), max(found.Gen, v.Gen)
			if s.strayed(row.ID, &v) {
				continue
			}
			if v.Roster.Compare(found.Roster) > 0 {
				found.Roster = v.Roster
			}
			if !v.Damaged {
				whole = whole.With(row.ID)
			}
		}
	}
	return found, whole
}

// ID returns the UUID that nodes and disks know the cluster by. Cluster is that of its first founding, of which serving MACs are made: they never
// change.
func (s *State) ID() UUID {
	if n := len(s.Ancestors); n > 0 {
		return s.Ancestors[n-1]
	}
	return s.Cluster
}

// Was reports whether the cluster had that UUID before it was founded anew.
func (s *State) Was(u UUID) bool {
	return u != s.ID() && (u == s.Cluster || slices.Contains(s.Ancestors, u))
}

// Recover returns the state with which a cluster begins anew. Initiators find the shelf, slots, serial numbers, MACs, reservations, masks and config
// strings as they were. To nodes of the former cluster it is another one: neither their votes nor their leases count, and the disks that it has taken
// refuse them. Who calls it accepts what Fates says is lost.
func (s *State) Recover(f *Recovery) (*State, error) {
	if !s.Initialised() || len(f.Nodes) == 0 || f.Cluster == s.ID() || f.Cluster == (UUID{}) {
		return nil, fmt.Errorf("membership: found anew: %w", ErrInvalid)
	}
	s = f.catchUp(s)
	out := s.Clone()
	out.Ancestors = append(s.ancestorsWith(f), f.Cluster)
	out.FeatureLevel = max(s.FeatureLevel, int(CapRecovery)) // older binaries would serve from other MACs
	if out.Has(CapRecoveryIndex) {
		out.Founded = s.Applied
	}
	if out.Nodes = nil; mutated("REFOUND_NODES") {
		out.NextNode = 1
	}
	for _, n := range f.Nodes { // under new ids, as terms and votes of the old ones may be under way
		out.Nodes = append(out.Nodes, newNode(out.NextNode, n.Name, n.Key, n.Witness, n.Info))
		out.Nodes[len(out.Nodes)-1].Public = n.Public
		out.NextNode++
	}
	out.Invites = nil // their tokens name nodes of the former cluster
	out.Voters = Voters{Cur: []raid.NodeID{out.Nodes[0].ID}, LV: s.Voters.LV + 1}
	out.recoverDisks(f, f.listedDisks(s))
	if !mutated("REFOUND_VOLUMES") {
		out.skipVolumes(s, f)
	}
	for i, v := range out.Volumes {
		w := *v
		found, _ := f.observed(s, v.ID())
		found.Accepted = s.fate(v, f).Loss == LossNewer
		found.Lost = len(out.Ancestors) - len(s.Ancestors) - 1
		w.Data = v.Data.Refound(found)
		w.skipGrowths(v.Data, found)
		w.Handoff, w.Placed = 0, 0
		w.sumUp()
		out.Volumes[i] = &w
	}
	return out, out.check()
}

// ancestorsWith returns the clusters that a new one was before, but for the very first. One may have been founded anew whose state is lost again: its disks
// say that they are of that, in a later generation than the state knows, until they are told.
func (s *State) ancestorsWith(f *Recovery) []UUID {
	out := slices.Clone(s.Ancestors)
	for _, d := range f.Disks {
		if s.DiskUUID(d.UUID) != nil && d.Cluster != (UUID{}) && d.Cluster != s.Cluster && !slices.Contains(out, d.Cluster) && !mutated("RECOVER_LABELS") {
			out = append(out, d.Cluster)
		}
	}
	return out
}

// recoverDisks says where the disks are now. Those that are missing are as if detached: they can be attached when they are found. They may have
// volumes that the state does not know. Rosters name disks that it does not know, either: their numbers are not given again.
func (s *State) recoverDisks(f *Recovery, named raid.DiskSet) {
	for _, d := range named {
		s.NextDisk = max(s.NextDisk, d+1)
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		x := f.disk(d.UUID)
		if x != nil && !mutated("RECOVER_LABELS") {
			d.AttachGen = max(d.AttachGen, x.Gen)
		}
		if d.AttachGen++; x != nil {
			d.Node, d.State, d.Label = s.Nodes[x.Node].ID, DiskOK, cmp.Or(x.Label, d.Label)
		} else {
			d.Node, d.State = 0, DiskDetached
		}
	}
}

func (f *Recovery) disk(uuid UUID) *FoundDisk {
	for i := range f.Disks {
		if f.Disks[i].UUID == uuid {
			return &f.Disks[i]
		}
	}
	return nil
}

// Fate is what happens to a volume when its cluster is founded anew.
type Fate struct {
	ID      raid.VolumeID
	Volume  *Volume      // nil: only disks know it
	Found   raid.DiskSet // its disks that were found and are not damaged
	Missing raid.DiskSet // its other disks that may have been in sync
	Exact   bool         // the disks say which of them were in sync; otherwise any of them may have been
	Loss    Loss
}

// Loss says what would be lost of a volume if nothing more were found.
type Loss string

// The losses.
const (
	LossNone   Loss = ""
	LossNewer  Loss = "newer" // the volume may have been served from the missing disks alone, so these may have writes that the others lack
	LossData   Loss = "data"  // too few disks were found
	LossGrowth Loss = "grown" // the volume has grown since the state was written, so it is unknown where its new part is on the disks
	LossMoved  Loss = "moved" // its data have moved since the state was written, so it is unknown where they are on the disks
	LossPool   Loss = "pool"  // its pool was made or has grown since the state was written, so it is unknown where its newest data are
	LossVolume Loss = "made"  // the volume was created since the state was written, so it is unknown where its data are on the disks
)

// Fates returns what happens to each volume, sorted by id.
func (s *State) Fates(f *Recovery) []Fate {
	s = f.catchUp(s)
	var out []Fate
	for _, v := range s.Volumes {
		out = append(out, s.fate(v, f))
	}
	for i := range f.Disks {
		for _, x := range f.Disks[i].Volumes {
			if x.ID >= s.NextVolume && s.DiskUUID(f.Disks[i].UUID) != nil && x.Shards > 0 && !slices.ContainsFunc(out, func(o Fate) bool { return o.ID == x.ID }) {
				out = append(out, Fate{ID: x.ID, Loss: LossVolume})
			}
		}
	}
	slices.SortFunc(out, func(a, b Fate) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

func (s *State) fate(v *Volume, f *Recovery) Fate {
	found, whole := f.observed(s, v.ID())
	d := v.Data
	may, in := d.Disks(), d.InSync()
	if found.Roster != nil {
		if may = mayBeInSync(d, found.Roster); found.Roster.Places.Extents > 0 {
			may = may.And(d.Disks()) // others have been the volume's before
		}
		in = may
	}
	out := Fate{ID: v.ID(), Volume: v, Found: whole, Missing: may.Minus(whole), Exact: found.Roster != nil}
	switch {
	case len(d.Extents) == 0:
	case found.Roster != nil && found.Roster.Epoch > d.LastActive && d.LacksPool(found.Roster.Places):
		out.Loss = LossPool // whatever was found, as with LossMoved
	case found.Roster != nil && found.Roster.Epoch > d.LastActive && found.Roster.Places.Extents > 0 && found.Roster.Places.Moved != d.Moved:
		out.Loss = LossMoved // whatever was found: what is missing is a newer state
	case !d.EveryExtentKeeps(in.And(whole)):
		out.Loss = LossData
	case len(out.Missing) > 0 && d.MayGoOn(out.Missing) && !mutated("RECOVER_ALONE"):
		out.Loss = LossNewer
	case found.Roster != nil && found.Roster.Epoch > d.LastActive && d.Elsewhere(found.Roster.Places):
		out.Loss = LossMoved
	case found.Roster != nil && found.Roster.Places.Extents > 0: // it says how many there are
		if n, told := v.extentsSince(found.Roster); told && n > len(d.Extents) && d.Pooled == 0 { // else they are empty parts of its pool
			out.Loss = LossGrowth
		}
	case found.Roster != nil && len(found.Roster.In.Minus(d.Disks())) > 0 && !mutated("RECOVER_GROWN"): // it has grown onto those
		out.Loss = LossGrowth
	case found.Gen > d.Ver && (found.Roster == nil || found.Roster.Epoch > d.Epoch): // a growth begins an epoch
		out.Loss = LossGrowth
	}
	return out
}

// mayBeInSync returns the disks that may hold every acknowledged write: those in the newest roster, and those that Raft lists as in sync since then,
// because rosters do not name the disks onto which a volume has just grown.
func mayBeInSync(v *raid.Volume, r *raid.Roster) raid.DiskSet {
	out := r.In
	for _, m := range v.Members {
		if m.InSync && v.LastActive >= r.Epoch && (m.Since == 0 || m.Since > r.Epoch) {
			out = out.With(m.Disk)
		}
	}
	return out
}
