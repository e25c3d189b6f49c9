package membership

import (
	"cmp"
	"fmt"
	"slices"

	"clade/raid"
)

// Recovery is the input of a cluster's recovery, besides its metadata.
type Recovery struct {
	Cluster UUID           // the new id
	Nodes   []RecoveryNode // the first one creates the cluster, and is the only voter at first
	Disks   []FoundDisk
}

// RecoveryNode is a node that takes part in a recovery.
type RecoveryNode struct {
	Name    string
	Key     UUID
	Witness bool
	Info    NodeInfo
	Public  PublicKey
}

// FoundDisk is what a disk that was found reports about itself.
type FoundDisk struct {
	UUID    UUID
	Cluster UUID   // the cluster that it claims to belong to
	Gen     uint64 // its attach generation in that cluster
	Node    int    // its location: an index into Recovery.Nodes
	Label   string // its path on that node, for display
	Volumes []FoundVolume
}

// FoundVolume is what a disk holds of a volume.
type FoundVolume struct {
	ID         raid.VolumeID
	Fence      raid.Epoch
	Damaged    bool // it may have lost acknowledged writes
	Shards     int
	Gen        uint64           // the highest generation of its shards
	InSyncList *raid.InSyncList `json:"Roster"`
	LastSeq    raid.Seq         // the newest batch that it holds, or knows to be committed
}

// started returns the last epoch that the disk has started, or 0 below feature level 7. Each Start
// brings an in-sync list. The fence may be higher.
func (x *FoundVolume) started() raid.Epoch {
	if x.InSyncList == nil {
		return 0
	}
	return x.InSyncList.Epoch
}

// observed combines what the disks report about a volume, and returns which of them are undamaged.
// Disks that the state does not know are ignored.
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
			if v.InSyncList.Compare(found.InSyncList) > 0 {
				found.InSyncList = v.InSyncList
			}
			if !v.Damaged {
				whole = whole.With(row.ID)
			}
		}
	}
	return found, whole
}

// ID returns the UUID by which nodes and disks know the cluster. State.Cluster is the original
// UUID, from which the serving MACs are derived: they never change.
func (s *State) ID() UUID {
	if n := len(s.Recoveries.Ancestors); n > 0 {
		return s.Recoveries.Ancestors[n-1]
	}
	return s.Cluster
}

// Was reports whether the cluster had the given UUID before a recovery.
func (s *State) Was(u UUID) bool {
	return u != s.ID() && (u == s.Cluster || slices.Contains(s.Recoveries.Ancestors, u))
}

// Recover returns the initial state of the recovered cluster. Initiators find the shelf, slots,
// serial numbers, MACs, reservations, masks and config strings unchanged. To the nodes of the old
// cluster it is a different cluster: neither their votes nor their leases count, and the disks that
// it has claimed reject them. The caller accepts the losses that Fates reports.
func (s *State) Recover(f *Recovery) (*State, error) {
	if !s.Initialised() || len(f.Nodes) == 0 || f.Cluster == s.ID() || f.Cluster == (UUID{}) {
		return nil, fmt.Errorf("membership: recover: %w", ErrInvalid)
	}
	f = f.withoutDiscarded(s)
	s, forced := f.catchUp(s)
	out := s.Clone()
	out.Recoveries.Ancestors = append(s.ancestorsWith(f), f.Cluster)
	out.FeatureLevel = max(s.FeatureLevel, int(CapRecovery)) // older binaries would serve from other MACs
	if out.Has(capRecoveryIndex) {
		out.Recoveries.LastApplied = s.Applied
	}
	out.Nodes = nil
	out.Recoveries.Floors = nil // Fates has reported the volumes that are below theirs
	for i, n := range f.Nodes { // with new ids, because terms and votes of the old ones may be in flight
		out.Nodes = append(out.Nodes, newNode(out.NextNode, n.Name, n.Key, n.Witness, n.Info))
		out.Nodes[i].Public, out.Nodes[i].Rack = n.Public, Racks(s.Nodes).recovered(&n, f.formerNodes(s, i))
		if was := s.NodeNamed(n.Name); was != nil { // its config.toml may be lost too
			out.Nodes[i].LostDuties = was.Duties | was.LostDuties
		}
		out.NextNode++
	}
	out.Credentials.Invites = nil // their tokens name nodes of the old cluster
	out.Replication = s.Replication.recovered()
	if out.Has(capGroups) {
		out.Groups = s.Groups.recovered(len(out.Recoveries.Ancestors))
		out.Groups.suspendBackups(s)
	}
	out.Voters = Voters{Cur: []raid.NodeID{out.Nodes[0].ID}, LV: s.Voters.LV + 1}
	out.recoverDisks(f, f.listedDisks(s))
	out.skipVolumes(s, f)
	for i, v := range out.Volumes {
		w := *v
		found, _ := f.observed(s, v.ID())
		found.Accepted = s.fate(v, f).Loss == LossNewer || slices.Contains(forced, v.ID()) ||
			(v.staysForced(found.InSyncList) && s.mayForce(v, f))
		found.Lost = len(out.Recoveries.Ancestors) - len(s.Recoveries.Ancestors) - 1
		w.Data = v.Data.Refound(found)
		w.skipGrowths(v.Data, found)
		w.Handoff, w.ownerChoice = 0, ownerChoice{}
		w.GrownFromBytes = 0 // hosts may know the new size, if its activation came after the backup
		w.Trash = v.Trash.restarted()
		w.sumUp()
		out.Volumes[i] = &w
	}
	f.recordMachines(out)
	out.separateFoundDisks(s)
	for i := range out.Nodes {
		out.Nodes[i].askForRack(out)
	}
	return out, out.check()
}

// recordMachines records on which machines the recovered nodes run. Otherwise each node would count
// as a machine of its own until it boots, and could meanwhile be chosen for a second shard.
func (f *Recovery) recordMachines(s *State) {
	for i := range s.Nodes {
		s.Nodes[i].runsOn(s, f.Nodes[i].Info.Machine)
		s.Nodes[i].Held = true // all machines of a recovery run simultaneously, which tells clones apart
	}
	for i := range s.Nodes {
		s.Nodes[i].Held = false
	}
}

// separateFoundDisks does what admitFoundDisk does, for disks that an earlier recovery has missed
// and this one has found. Their volumes keep the failure domain that they have in the backup,
// unless too few machines or racks are left for it.
func (s *State) separateFoundDisks(backup *State) {
	if !s.Has(capFoundDisks) {
		return
	}
	var found raid.DiskSet
	for i := range s.Disks {
		if was := backup.Disk(s.Disks[i].ID); was != nil && was.Node == 0 && s.Disks[i].Node != 0 {
			found = found.With(was.ID)
		}
	}
	for _, was := range backup.Volumes {
		v := *s.Volume(was.ID())
		if !was.Domain.SpansMachines() || !slices.ContainsFunc(found, v.Uses) {
			continue
		}
		fits := was.Domain.Count(s, nodesWith(s.Disks, nil)) >= v.Data.Layout.Width()
		if fits && v.Concentration(s, was.Domain).Shards > 1 {
			v.Domain, v.Separating = was.Domain, true
			v.Choice.HadRackDomain, v.Choice.PerRack = was.Choice.HadRackDomain, was.Choice.PerRack
			s.putVolume(&v)
		}
	}
}

// ancestorsWith returns the cluster's earlier ids, except the original one. They include recoveries
// whose state was lost again: their disks still claim to belong to them, with a later attach
// generation than the state knows, until they are relabelled.
func (s *State) ancestorsWith(f *Recovery) []UUID {
	out := slices.Clone(s.Recoveries.Ancestors)
	for _, d := range f.Disks {
		if s.DiskUUID(d.UUID) != nil && d.Cluster != (UUID{}) && d.Cluster != s.Cluster &&
			!slices.Contains(out, d.Cluster) {
			out = append(out, d.Cluster)
		}
	}
	return out
}

// recoverDisks records where the disks are now. Missing disks become detached, and can be attached
// when they are found; they may hold volumes that the state does not know. In-sync lists may also
// name disks that the state does not know, and their ids are not reused.
func (s *State) recoverDisks(f *Recovery, named raid.DiskSet) {
	for _, d := range named {
		s.NextDisk = max(s.NextDisk, d+1)
	}
	for i := range s.Disks {
		d := &s.Disks[i]
		x := f.disk(d.UUID)
		if x != nil {
			d.AttachGen = max(d.AttachGen, x.Gen)
		}
		d.AttachGen++
		if x != nil {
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

// Fate is the outcome of a recovery for one volume.
type Fate struct {
	ID      raid.VolumeID
	Volume  *Volume      // nil: only the disks know it
	Found   raid.DiskSet // its disks that were found and are not damaged
	Missing raid.DiskSet // its other disks that may have been in sync
	Exact   bool         // the disks know which were in sync; otherwise any may have been
	Loss    Loss
}

// Loss says what a volume would lose if nothing more were found.
type Loss string

// The losses.
const (
	LossNone   Loss = ""
	LossNewer  Loss = "newer" // the missing disks alone may have served the volume, and hold newer writes
	LossData   Loss = "data"  // too few disks were found
	LossGrowth Loss = "grown" // it grew after the state was written: the new extents cannot be located
	LossMoved  Loss = "moved" // it migrated after the state was written: its shards cannot be located
	LossPool   Loss = "pool"  // its pool is newer than the state: its newest data cannot be located
	LossVolume Loss = "made"  // it was created after the state was written: it cannot be located
)

// Fates returns the outcome for each volume, sorted by id.
func (s *State) Fates(f *Recovery) []Fate {
	f = f.withoutDiscarded(s)
	s, _ = f.catchUp(s)
	var out []Fate
	for _, v := range s.Volumes {
		out = append(out, s.fate(v, f))
	}
	for i := range f.Disks {
		for _, x := range f.Disks[i].Volumes {
			if x.ID >= s.NextVolume && s.DiskUUID(f.Disks[i].UUID) != nil && x.Shards > 0 &&
				!slices.ContainsFunc(out, func(o Fate) bool { return o.ID == x.ID }) {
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
	damaged, outdated := f.restoredDisks(s, d, found)
	whole = whole.Minus(damaged)
	may := d.Disks()
	in := d.InSync()
	if found.InSyncList != nil {
		may = mayBeInSync(d, found.InSyncList)
		if found.InSyncList.Places.Extents > 0 {
			may = may.And(d.Disks()) // the others are previous members
		}
		in = may
	}
	out := Fate{ID: v.ID(), Volume: v, Found: whole, Missing: may.Minus(whole), Exact: found.InSyncList != nil}
	switch {
	case len(d.Extents) == 0:
	case found.InSyncList != nil && found.InSyncList.Epoch > d.LastActive && d.LacksPool(found.InSyncList.Places):
		out.Loss = LossPool // whichever disks were found, as with LossMoved
	case found.InSyncList != nil && found.InSyncList.Epoch > d.LastActive && found.InSyncList.Places.Extents > 0 &&
		found.InSyncList.Places.Moved != d.Moved:
		out.Loss = LossMoved // whichever disks were found: a newer state is missing
	case !d.EveryExtentKeeps(in.And(whole).Minus(outdated)):
		out.Loss = LossData
		out.Found, out.Missing = whole.Minus(outdated), out.Missing.Union(outdated)
	case len(out.Missing) > 0 && d.MayGoOn(out.Missing):
		out.Loss = LossNewer
	case d.Forked() || s.Floor(d.ID).AboveList(found.InSyncList):
		out.Loss = LossNewer
	case found.InSyncList != nil && found.InSyncList.Epoch > d.LastActive && d.Elsewhere(found.InSyncList.Places):
		out.Loss = LossMoved
	case found.InSyncList != nil && found.InSyncList.Places.Extents > 0: // the list records the number of extents
		if n, told := v.extentsSince(found.InSyncList); told && n > len(d.Extents) && d.Pooled == 0 {
			// otherwise they are empty parts of its pool
			out.Loss = LossGrowth
		}
	case found.InSyncList != nil && len(found.InSyncList.In.Minus(d.Disks())) > 0:
		// it has grown onto those disks
		out.Loss = LossGrowth
	case found.Gen > d.Ver && (found.InSyncList == nil || found.InSyncList.Epoch > d.Epoch): // a growth begins an epoch
		out.Loss = LossGrowth
	}
	return out
}

// restoredDisks returns the disks that the first takeover will recognize as images: by a fence of
// an earlier epoch, which makes them damaged (B: C26), or by an outdated in-sync list.
func (f *Recovery) restoredDisks(s *State, v *raid.Volume, found raid.Found) (damaged, outdated raid.DiskSet) {
	v = v.Refound(found)
	for _, disk := range f.Disks {
		row := s.DiskUUID(disk.UUID)
		i := slices.IndexFunc(disk.Volumes, func(x FoundVolume) bool { return x.ID == v.ID })
		if i < 0 || row == nil || v.Member(row.ID) == nil {
			continue
		}
		switch x := &disk.Volumes[i]; {
		case x.Fence > 0 && x.Fence < v.Member(row.ID).Since:
			damaged = damaged.With(row.ID)
		case found.InSyncList.RevealsImage(row.ID, x.started(), x.InSyncList):
			outdated = outdated.With(row.ID)
		}
	}
	return damaged, outdated
}

// mayBeInSync returns the disks that may hold every acknowledged write: those in the newest on-disk
// in-sync list, and those that Raft has listed as in sync since then, because the on-disk list does
// not name the disks onto which a volume has just grown.
func mayBeInSync(v *raid.Volume, r *raid.InSyncList) raid.DiskSet {
	out := r.In
	for _, m := range v.Members {
		if m.InSync && v.LastActive >= r.Epoch && (m.Since == 0 || m.Since > r.Epoch) {
			out = out.With(m.Disk)
		}
	}
	return out
}
