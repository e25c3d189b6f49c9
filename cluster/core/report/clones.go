package report

import (
	"encoding/hex"
	"fmt"
	"sort"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// The values of OriginStatus.State.
const (
	OriginLinked      = string(membership.Linked)
	OriginFlattening  = string(membership.Flattening)
	OriginCancelling  = "cancelling" // linked, but the blocks of a cancelled flatten are still there
	OriginIndependent = string(membership.Independent)
)

// OriginStatus is the snapshot that a clone was created from.
type OriginStatus struct {
	Parent     string        `json:"parent"`         // its name; empty: it was deleted
	Address    string        `json:"parent_address"` // likewise
	ParentID   raid.VolumeID `json:"parent_id"`
	Snapshot   string        `json:"snapshot"`
	SnapshotID string        `json:"snapshot_id"`
	SizeBytes  uint64        `json:"size_bytes"` // of the snapshot
	State      string        `json:"state"`
	Ancestors  int           `json:"ancestors"` // how many volumes the clone depends on

	DoneBytes  uint64 `json:"flattened_bytes"` // of SizeBytes
	Percent    int    `json:"flattened_percent"`
	Waiting    string `json:"waiting,omitempty"`      // why the flatten, or its cancellation, is paused
	OutOfSpace bool   `json:"out_of_space,omitempty"` // full disks cancelled the last flatten

	Unavailable string `json:"unavailable,omitempty"` // why inherited blocks cannot be read now
	Degraded    string `json:"degraded,omitempty"`    // which ancestor lacks a disk
	Weakness    string `json:"weakness,omitempty"`    // which ancestor has less parity than the clone

	culprit *VolumeStatus // the ancestor that Unavailable is about; nil: the origin is missing
	fault   string        // what is wrong with that ancestor
}

// origins adds how each volume was created, and each parent's clones.
func (w *View) origins(out *Status) {
	clones := membership.IndexClones(matching(w.wholeState().Volumes, func(v *membership.Volume) bool {
		return v.Origin != nil && w.State.Volume(v.Origin.Parent) != nil
	}))
	for i, v := range w.State.Volumes {
		live, trashed := clones[v.ID()].SplitTrashed()
		out.Volumes[i].Clones, out.Volumes[i].TrashedClones = live.Names(), trashed.Names()
		out.Volumes[i].Strict = v.Strict
		if v.Pool != nil && v.Pool.CopyOf != (membership.UUID{}) {
			out.Volumes[i].CopyOf = hex.EncodeToString(v.Pool.CopyOf[:])
		}
		if v.Origin == nil {
			continue
		}
		out.Volumes[i].Origin = out.origin(w.State.Volumes, v, cloneReport(w, i))
	}
}

// cloneReport returns what the owner of volume i says about its origin. The pool of a flatten grows
// often, and each time the epoch changes, so the previous report fills the gap.
func cloneReport(w *View, i int) *wire.CloneReport {
	d, r := w.State.Volumes[i].Data, w.ownerReport(i)
	if h := w.heard(d.Owner); r == nil && h != nil {
		r = h.Said.Volume(d.ID)
	}
	if r == nil || r.Pool == nil || r.Pool.Clone == nil {
		return &wire.CloneReport{}
	}
	return r.Pool.Clone
}

// Volume returns the status of a volume, or nil. It relies on the order by id.
func (s *Status) Volume(id raid.VolumeID) *VolumeStatus {
	i := sort.Search(len(s.Volumes), func(i int) bool { return s.Volumes[i].ID >= id })
	if i < len(s.Volumes) && s.Volumes[i].ID == id {
		return &s.Volumes[i]
	}
	return nil
}

func (s *Status) origin(volumes []*membership.Volume, v *membership.Volume, said *wire.CloneReport) *OriginStatus {
	o, ancestors := v.Origin, membership.Ancestors(volumes, v)
	x := &OriginStatus{ParentID: o.Parent, Snapshot: o.Name, SnapshotID: hex.EncodeToString(o.Snapshot[:]),
		SizeBytes: o.SizeBytes, State: string(o.State), Ancestors: len(ancestors), OutOfSpace: o.OutOfSpace,
		DoneBytes: min(said.CopiedBytes, o.SizeBytes)}
	parent := s.Volume(o.Parent)
	if parent != nil {
		x.Parent, x.Address = parent.Name, parent.Address
	}
	if !o.Pins() {
		x.DoneBytes = o.SizeBytes
	}
	x.Percent = int(100 * x.DoneBytes / max(o.SizeBytes, 1))
	if said.Complete {
		return x
	}
	parity := v.Data.Layout.M
	for _, a := range ancestors {
		p := s.Volume(a.ID())
		if x.culprit == nil && faultOf(p) != "" && !a.Resting() {
			x.culprit, x.fault = p, faultOf(p)
		}
		if p.Health == "degraded" && x.Degraded == "" {
			x.Degraded = fmt.Sprintf("volume %s (%s), which it depends on, is degraded", p.Address, p.Name)
		}
		if m := a.Data.Layout.M; m < parity {
			parity, x.Weakness = m, fmt.Sprintf("clone %s (%s) has the layout %s, but depends on volume %s with the "+
				"layout %s, so it tolerates %s, not %d", s.Volume(v.ID()).Address, v.Name, v.Data.Layout.Shards(),
				p.Title(),
				a.Data.Layout.Shards(), count(uint64(m), "failure"), v.Data.Layout.M)
		}
	}
	switch {
	case said.Missing:
		x.culprit, x.Unavailable = nil, fmt.Sprintf("the snapshot %q of its parent does not exist any more", o.Name)
	case x.culprit != nil || parent == nil:
	case said.Silent:
		x.culprit, x.fault = parent, "does not answer"
	case said.Unreadable:
		x.culprit, x.fault = parent, "has unreadable blocks"
	}
	if p := x.culprit; p != nil {
		x.Unavailable = fmt.Sprintf("volume %s (%s) %s", p.Address, p.Name, x.fault)
	}
	switch {
	case o.State == membership.Linked && x.DoneBytes > 0:
		x.State, x.Waiting = OriginCancelling, "the copied blocks are kept until all ancestors are healthy"
	case o.State == membership.Flattening && said.NoSpace:
		x.Waiting = "the disks are short of space"
	case o.State == membership.Flattening:
		x.Waiting = x.Unavailable
	}
	return x
}

// faultOf says why a volume may fail its clones, or returns "". A degraded volume serves them.
func faultOf(v *VolumeStatus) string {
	switch {
	case v.Health == "lost":
		return "has lost its data"
	case v.Health == "down" && !v.Unreached:
		return "is not served"
	case v.Health == "suspended": // it still serves the blocks that its remaining disks can supply
		return "is suspended"
	case v.HasLostData() || v.Awaited != nil:
		return "has unreadable blocks"
	}
	return ""
}

// cloneProblems reports clones that cannot read their inherited blocks, with one problem for each
// ancestor at fault, and flattens that full disks have cancelled.
func (s *Status) cloneProblems(state *membership.State) {
	affected := map[*VolumeStatus][]string{}
	clones := membership.IndexClones(state.Volumes)
	var causes []*OriginStatus
	var weak []*VolumeStatus
	for i := range s.Volumes {
		v := &s.Volumes[i]
		o := v.Origin
		if o == nil {
			continue
		}
		if o.Weakness != "" && o.State != OriginFlattening {
			weak = append(weak, v)
		}
		if o.OutOfSpace {
			s.add(volumeKey(v.ID)+"-flatten", "add disks or free space, then: "+
				refusal.Command("volume", "flatten", v.Address)+". To leave it linked: "+
				refusal.Command("volume", "flatten", v.Address, "--cancel"),
				"the flatten of volume %s (%s) was cancelled because the disks ran out of space; "+
					"it still depends on %s", v.Address, v.Name, o.Parent).
				among("flattens were cancelled because the disks ran out of space", v.Address)
		}
		switch {
		case o.Unavailable == "":
		case o.culprit == nil:
			s.add(volumeKey(v.ID)+"-origin", "copy what can be read, or restore the volume from a backup; then: "+
				v.DeleteCommand(),
				"clone %s (%s) has LOST the blocks that it never wrote%s: %s", v.Address, v.Name,
				alsoClones(clones.Descendants(v.ID)), o.Unavailable).urgent()
		case !v.Served(): // none of its blocks can be read, which is its own problem
		default:
			if affected[o.culprit] == nil {
				causes = append(causes, o)
			}
			affected[o.culprit] = append(affected[o.culprit], v.Address+" ("+v.Name+")")
		}
	}
	for _, o := range causes {
		p := s.add(volumeKey(o.culprit.ID)+"-clones", "resolve the problem of "+o.culprit.Address+
			". Until then, reads of inherited blocks wait or fail; blocks that a clone has written are not affected",
			"%s, which affects its clones: %s", o.Unavailable, membership.ShortList(affected[o.culprit])).urgent()
		if !o.culprit.Served() {
			p.Cause = volumeKey(o.culprit.ID)
		}
	}
	s.restoreSpaceNotice()
	if len(weak) > 0 {
		var likewise []string
		for _, v := range weak[1:] {
			likewise = append(likewise, v.Name)
		}
		what := weak[0].Origin.Weakness
		if len(likewise) > 0 {
			what += "; likewise " + membership.ShortList(likewise)
		}
		s.choice("clone-parity", "flatten the clone ("+refusal.Command("volume", "flatten", weak[0].Address)+
			"), or add parity to the parent (clade volume migrate --layout)", "%s", what)
	}
}

func alsoClones(clones membership.Clones) string {
	if len(clones) == 0 {
		return ""
	}
	return ", and so have its clones " + membership.ShortList(clones.Names())
}

// inheritHealth makes each clone look no healthier than the volumes that it depends on. It runs
// after the problems are listed, because those of a volume are about its own disks.
func (s *Status) inheritHealth(state *membership.State) {
	for i := range s.Volumes { // a parent has a lower id than its clones
		v := &s.Volumes[i]
		if v.Origin == nil {
			continue
		}
		unhealthy := v.Origin.Unavailable != "" || v.Origin.Degraded != ""
		if parent := s.Volume(v.Origin.ParentID); parent != nil && state.Volumes[i].Origin.Pins() {
			v.Tolerates = min(v.Tolerates, parent.Tolerates)
			off := parent.Health == "down" && !parent.Unreached // on purpose, it is not a fault
			unhealthy = unhealthy || off || (parent.Origin != nil && parent.Origin.Unavailable != "")
		}
		if unhealthy && v.Health == "healthy" {
			v.Health = "degraded"
		}
	}
}
