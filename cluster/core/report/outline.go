package report

// Outline is Judge for questions about nodes and disks, which it reports exactly while the node has
// a leader. Whether a node may stop depends on every volume, and must not be out of date, so the
// result says of each volume who serves it. It has no further details, and no problems.
func Outline(w *View) *Status {
	s := w.State
	out := &Status{Self: w.Self, Leader: w.Leader, Applied: s.Applied, Volumes: make([]VolumeStatus, len(s.Volumes))}
	w.nodes(out)
	w.disks(out)
	w.diskPlaces(out)
	for i := range out.Volumes {
		w.outlineVolume(i, &out.Volumes[i])
	}
	w.unreachable(out)
	if !s.Former(w.Self) && !s.SiteOff() {
		w.standing(out).judgeNodes(out)
	}
	return out
}

// outlineVolume fills in the name, the owner and the health of volume i of the state.
func (w *View) outlineVolume(i int, out *VolumeStatus) {
	s, v := w.State, w.State.Volumes[i]
	d := v.Data
	out.ID, out.Name, out.Address = d.ID, v.Name, s.Address(v.Slot)
	out.Active = d.Active
	out.PossibleOwners = w.possibleOwners(v)
	r := w.ownerReport(i)
	if r != nil {
		out.Suspended, out.Halted = r.Suspended, r.Halted
	}
	inCutover := w.Volumes[i].InCutover && w.Up(d.Owner) && d.EveryExtentKeeps(v.Whole().And(w.Working()))
	if s.OwnerLives(d) || inCutover {
		out.Owner, out.OwnerName = d.Owner, nodeName(s, d.Owner)
	}
	for _, m := range d.Members {
		if !m.InSync && (!d.Recodes() || v.UsedMiB(m.Disk) > 0) {
			// The volume does not depend on the shards of another layout.
			out.Stale = append(out.Stale, m.Disk)
		}
	}
	switch {
	case v.Lost():
		out.Health = "lost"
	case out.Owner == 0 || (!d.Active && !inCutover) || !w.alive(out.Owner) || d.Forked():
		out.Health, out.Behind = "down", w.behind(d.ID)
	case out.Suspended != "", d.Short(): // the owner reports that only with its next heartbeat
		out.Health, out.Behind = "suspended", w.behind(d.ID)
	case len(out.Stale) > 0:
		out.Health = "degraded"
	default:
		out.Health = "healthy"
	}
	out.WentBack = w.wentBack(d, out.Behind, r)
}
