// Package report computes the cluster's status as one node sees it. Judge turns a View, which is
// what the node knows, into a Status with problems and advice. That is slow with large volumes, so
// the core's goroutine must not call it.
//
// Start with view.go, status.go and judge.go. problems.go lists the checks, which are in
// problems_*.go by topic, and findings.go groups problems by their cause.
// problems_capacity.go warns of a full cluster or class, and pool.go of a volume that lacks space.
// If a disk's node reports an error, the advice comes from cluster/daemon/disks/remedy.go.
package report

import (
	"slices"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

// Judge says how the cluster is, what is wrong, and what to do about it. With large volumes it
// takes some milliseconds.
func Judge(w *View) *Status {
	status, _ := JudgeAfter(w, nil)
	return status
}

// JudgeAfter is Judge for a caller that passes on the deadlines from one whole view to the next. It
// does not report the missing paths of an NVMe host that may be connecting or disconnecting.
func JudgeAfter(w *View, due PathDeadlines) (*Status, PathDeadlines) {
	s := w.State
	out := &Status{Name: s.Name, Cluster: UUIDText(s.Cluster), Shelf: s.Shelf, FeatureLevel: s.FeatureLevel,
		SectorCount: s.SectorCount,
		Self:        w.Self, Leader: w.Leader, LeaderName: nodeName(s, w.Leader), LeaseValid: w.LeaseValid,
		LeaseLeastNs: w.LeaseLeastNs, Stats: w.Stats,
		Problems: []Problem{}, Notices: []Problem{}}
	w.Conflicts.addShelves(w.wholeState(), out)
	w.nodes(out)
	w.disks(out)
	working := w.Working()
	for i, v := range s.Volumes {
		x := w.volume(i)
		x.IO = volumeIO(w.Heard, w.NowNs, x.ID, w.Volumes[i].IO)
		x.Tolerates = max(tolerates(v.Data, v.Whole().And(working)), 0)
		out.Volumes = append(out.Volumes, x)
	}
	out.addSpace(w)
	w.addTrash(out)
	addGroups(w, out)
	w.addReplication(out)
	addBackups(w, out)
	w.addVolumeUsage(out)
	out.addHosts(s)
	w.addPaths(out)
	w.addSessions(out)
	out.Applied, out.DefaultAccess = s.Applied, accessText(&membership.Access{Restricted: s.Defaults.Closed})
	out.DefaultClass, out.DefaultStrict = s.Defaults.Class, s.Defaults.Strict
	out.machines(s)
	rackReport{out, s}.list()
	out.forcings(s)
	w.unreachable(out)
	w.origins(out)
	if w.Partial() {
		out.TakenSlots = slices.Grow(out.TakenSlots, len(w.whole.Volumes))
		for slot := range membership.UsedSlots(w.whole.Volumes) {
			out.TakenSlots = append(out.TakenSlots, int(slot))
		}
	} else {
		addCapacity(w, out)
		due = due.next(w, out)
		w.problems(out, due)
		w.adviseOnKeys(out)
	}
	out.inheritHealth(s)
	markReceiving(out.Volumes)
	markConditions(out.Volumes)
	judgeGroups(out)
	if !w.halted() && !w.Log.Outdated { // a halted node's history may predate the other nodes' upgrades
		out.upgradeNotice()
	}
	return out, due
}

func nodeName(s *membership.State, id raid.NodeID) string {
	if row := s.Node(id); row != nil {
		return row.Name
	}
	return ""
}

func (w *View) nodes(out *Status) {
	owns := map[raid.NodeID]int{}
	for _, v := range w.State.Volumes {
		if w.State.OwnerLives(v.Data) {
			owns[v.Data.Owner]++
		}
	}
	for i := range w.State.Nodes {
		row := &w.State.Nodes[i]
		x := NodeStatus{ID: row.ID, Name: row.Name, Addr: row.Addr, Witness: row.Witness, Draining: row.Draining,
			Leaving: row.Leaving, Term: row.Term,
			HeardNs: -1, State: w.nodeState(row), Owns: owns[row.ID], MaxFeature: row.MaxFeature, PublicKey: row.Public,
			Retiring: row.Retires,
			Machine:  row.MachineID(), Rack: row.Rack}
		x.addListeners(row)
		if h := w.heard(row.ID); h != nil {
			x.HeardNs, x.Release, x.Physical = w.NowNs-h.AtNs, h.Said.Release, h.Said.Physical
			x.NoAlerts = h.Said.Duties&membership.DutyAlerts == 0
			if x.State != "down" { // otherwise its last report says nothing about its paths now
				x.Paths = h.Said.Paths
			}
		}
		out.Nodes = append(out.Nodes, x)
	}
}

func (w *View) nodeState(row *membership.Node) string {
	h := w.heard(row.ID)
	switch {
	case h != nil && row.Held && h.Term == row.Term && w.NowNs-h.AtNs < NodeDownNs:
		return "up"
	case row.ID == w.Self:
		return "booting"
	}
	return "down"
}

func (w *View) disks(out *Status) {
	s := w.State
	used := w.wholeState().UsedByDisk()
	needed := neededBy(s, w.Working())
	for i := range s.Disks {
		d := &s.Disks[i]
		x := DiskStatus{ID: d.ID, UUID: UUIDText(d.UUID), Node: d.Node, NodeName: nodeName(s, d.Node),
			Label: membership.LabelText(d.Label),
			State: w.DiskState(d), CapacityMiB: d.CapacityMiB, KeepsMiB: d.OrphanedMiB,
			UsedMiB: used[d.ID] + d.OrphanedMiB, NeededBy: needed[d.ID],
			BadBlocks: d.Repairs.Blocks, BadPlaces: d.Repairs.Places, Emptying: d.Leaving(s)}
		x.Opening = x.State == "missing" && w.opening(d)
		x.FreeMiB = x.CapacityMiB - min(x.UsedMiB, x.CapacityMiB)
		x.Class, x.UnlikeClass = d.Class, d.Unlike
		x.DetectedClass, x.ClassGuessed = d.Hardware.Detected.Class, d.Hardware.Detected.Guessed
		x.NeedsRack = s.Node(d.Node) != nil && s.Node(d.Node).NeedsRack
		if note := w.Note(d); note != nil && note.Space != nil {
			written := min(note.Space.WrittenMiB, x.UsedMiB)
			x.WrittenMiB, x.Twice = &written, note.Space.Twice
		}
		out.Disks = append(out.Disks, x)
	}
}

// neededBy returns, for each working disk, the addresses of the volumes that could not continue
// without it: some extent has no more in-sync shards on working disks than it needs.
func neededBy(s *membership.State, working raid.DiskSet) map[raid.DiskID][]string {
	out := map[raid.DiskID][]string{}
	needs := map[raid.VolumeID]raid.DiskSet{}
	for _, v := range s.Volumes { // a parent comes before its clones
		disks := Needed(v.Data, v.Whole().And(working))
		if v.Origin.Pins() {
			disks = disks.Union(needs[v.Origin.Parent])
		}
		needs[v.ID()] = disks
		for _, id := range disks {
			out[id] = append(out[id], s.Address(v.Slot))
		}
	}
	return out
}

// Needed returns those disks of in without which a volume could not continue, if in are all it has.
func Needed(d *raid.Volume, in raid.DiskSet) (out raid.DiskSet) {
	if len(in) == 0 || (len(in) == len(d.Members) && d.Layout.M > 0) {
		return nil // each extent has a shard to spare
	}
	has := in.Table()
	needs := make(raid.DiskTable, len(has))
	for i := range d.Extents {
		n := 0
		for _, p := range d.Extents[i].Shards {
			if has.Has(p.Disk) {
				n++
			}
		}
		for _, p := range d.Extents[i].Shards {
			if n <= d.Layout.K && has.Has(p.Disk) {
				needs[p.Disk] = true
			}
		}
	}
	for _, id := range in {
		if needs[id] {
			out = append(out, id)
		}
	}
	return out
}

// volume returns the status of volume i of the state.
func (w *View) volume(i int) VolumeStatus {
	s, v := w.State, w.State.Volumes[i]
	d := v.Data
	out := VolumeStatus{Slot: v.Slot, SizeBytes: v.SizeBytes(),
		DisksBytes: v.TakesMiB() << 20, Layout: d.Layout.Shards(), UnitBytes: d.Layout.UnitBytes, Epoch: d.Epoch,
		ServingMACs: servingMACs(s, v, w.SAN.Paths), MACsPerPath: v.Identity.MACsPerPath(),
		InSync: d.InSync(), Serial: v.Identity.Serial,
		Config: Printable(v.Control.Config), Reserved: v.Control.Reserved, Mask: v.Control.Mask, GivenUp: v.GivenUp,
		Clients: w.Volumes[i].Clients}
	w.outlineVolume(i, &out)
	out.Domain, out.Parting = v.Domain, v.Separating
	if len(d.Extents) > 0 {
		out.ExtentBytes = uint64(d.Extents[0].Regions) * uint64(d.Layout.K) * raid.RegionBytes
	}
	out.ChosenDisks, out.NextLayout = v.Choice.Pinned(), nextLayout(v)
	out.Class, out.ClassNamed, out.OutsideClass = v.Choice.Class.Name, v.Choice.Class.Named, v.Choice.Outside(s, v)
	out.Shown = w.Volumes[i].shown(s.Addresses(), v.Exports)
	r := w.ownerReport(i)
	out.Limit, out.Labels = limitStatus(v.Limit, r), v.Labels
	if r != nil {
		out.Resync, out.Scrub, out.Commit = r.Resync, r.Scrub, r.Commit
		if r.Awaited.Blocks > 0 {
			out.Awaited = &r.Awaited
		}
	}
	if g := v.Growth; v.Enlarges() {
		out.Growing, out.GrowthHeld = w.growing(v, r)
		out.GrowsToBytes = g.SizeBytes
	}
	return out
}

// servingMACs returns a volume's serving MACs, those of the first path first.
func servingMACs(s *membership.State, v *membership.Volume, paths int) (out []aoe.MAC) {
	for path := range paths {
		for i := range v.Identity.MACsPerPath() {
			out = append(out, s.Addresses().MAC(v.Slot, path, i))
		}
	}
	return out
}

// Printable shows a config string, which may hold any bytes.
func Printable(b []byte) string {
	out := make([]byte, 0, len(b))
	for _, c := range b {
		if c < ' ' || c > '~' {
			c = '.'
		}
		out = append(out, c)
	}
	return string(out)
}
