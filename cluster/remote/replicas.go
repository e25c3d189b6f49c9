package remote

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"clade/cluster/core/replication"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/plan"
	"clade/raid"
)

const replicaUnitBytes = 64 << 10

// reconcile brings the table of links up to date with the reply to a poll: it creates the replicas
// that the peer offers, and forgets links that have ended on both sides.
func (p *session) reconcile(st *membership.State, theirs *poll) {
	ctx, cancel := context.WithTimeout(p.ctx, 2*stepTimeout)
	defer cancel()
	for _, row := range st.Replication.Links { // the next round repeats what fails
		switch far := theirs.link(row.ID); {
		case row.Peer != p.id:
		case row.Vol == 0 && far == nil:
			_ = p.s.local.edit(ctx, func(*membership.State) (*membership.ReplicationEdit, error) {
				return &membership.ReplicationEdit{DropLink: row.ID}, nil
			})
		case far != nil && far.Volume != "" && (row.PeerVolume == "" || row.Group.PeerName != peerGroup(&row, far)):
			_ = p.s.local.editLink(ctx, row.ID, func(l *membership.Link) {
				l.PeerVolume = far.Volume
				l.Group.PeerName = peerGroup(l, far)
			})
		case far != nil && far.Offer != nil && far.View != nil && far.View.Role == replication.Primary && row.Replica:
			if p.s.isConfirmedReplica(row.Vol) {
				p.followPrimary(ctx, st, &row, far.Offer)
			}
		case far != nil && far.View != nil && !row.Replica && far.OwnName != row.ReplicaName:
			p.followRename(ctx, st, &row, far)
		}
	}
	p.followGroups(ctx, st, theirs)
	declined := map[membership.UUID]error{}
	links := st.Replication.Index()
	// In the leader's periodic status, a replica that has just been deleted still takes its slot.
	fresh := sync.OnceValues(func() (*report.Status, error) { return p.s.local.statusOf(ctx, linkedVolumes(st)...) })
	for i := range theirs.Links {
		far := &theirs.Links[i]
		id := membership.UUID(far.ID)
		if far.Offer == nil || far.View == nil || far.View.Role != replication.Primary || far.View.Link != far.ID ||
			links.ByID[id] != nil || len(declined) == membership.MaxVolumes || ctx.Err() != nil {
			continue
		}
		status, err := fresh()
		if err == nil {
			err = p.createReplica(ctx, st, status, far)
		}
		if err != nil {
			declined[id] = fmt.Errorf("cannot create the replica: %w", err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.declined = declined
}

// peerGroup returns the name to store for the other side's group. A replica stores it before it can
// join that group, so that a failover in between can warn of the inconsistency.
func peerGroup(row *membership.Link, far *linkInfo) string {
	if far.Group != nil {
		return cmp.Or(row.Group.PeerName, far.Group.Name)
	}
	return row.Group.PeerName
}

// createReplica creates the volume and the link for an offer, in one command.
func (p *session) createReplica(ctx context.Context, st *membership.State, status *report.Status, far *linkInfo) error {
	edit := func(st *membership.State) (*membership.ReplicationEdit, error) { return p.planReplica(st, status, far) }
	if _, err := edit(st); err != nil { // so that a declined offer costs no write to the Raft log
		return err
	}
	if err := p.s.local.edit(ctx, edit); err != nil {
		return err
	}
	p.s.opt.Log.Info("created a replica for a peer", "name", far.Offer.Name, "primary", far.Volume)
	defer p.pollAgain()
	return p.s.settle(ctx, membership.UUID(far.ID))
}

func (p *session) planReplica(st *membership.State, status *report.Status, far *linkInfo) (
	*membership.ReplicationEdit, error) {
	peer, id := st.Replication.Peer(p.id), membership.UUID(far.ID)
	if err := mayTalk(peer); err != nil || st.Replication.LinkWithID(id) != nil {
		return nil, err
	}
	row := &membership.Link{ID: id, Peer: p.id, PeerVolume: far.Volume, Replica: true,
		IntervalSeconds: far.Offer.IntervalSeconds, AlertSeconds: far.Offer.AlertSeconds,
		Retention: membership.Retention(far.Offer.Keep)}
	if err := checkSettings(row); err != nil {
		return nil, err
	}
	if p.usedBytes(&st.Replication) >= peer.CapacityBytes {
		return nil, refusal.New("raise it with "+refusal.Command("peer", "set", peer.Name, "--capacity", "SIZE"),
			"cluster %s has no capacity left for replicas from %s", st.Name, peer.Name)
	}
	slot, err := freeSlot(st, status, peer)
	if err != nil {
		return nil, err
	}
	health := status.DiskHealth()
	offer, err := plan.NewVolume(st, health, membership.Create{Slot: slot,
		Name: replicaName(st, peer.Name, far.Offer.Name, 0), SizeBytes: far.View.SizeBytes,
		Layout: raid.Layout{UnitBytes: replicaUnitBytes}, Class: far.Offer.Class, Thin: true, Nobody: true, CopyOf: id,
		Strict: far.Offer.Strict, CreatedMs: p.s.nowMs()})
	if err != nil {
		return nil, refusal.OfLayout(err)
	}
	c := &offer.Create
	row.GivenName = c.Name
	c.Prefer(st, health.Working) // this replaces the primary's class if this cluster lacks it
	edit := &membership.ReplicationEdit{Version: st.Replication.Version, Link: row, Replica: c}
	if far.Group != nil && far.Group.Added {
		edit.Join, err = planAdded(st, status, row, far.Group)
	} else if far.Group != nil {
		edit.Join, err = planMember(st, peer, row, far.Group)
	}
	if err != nil {
		return nil, err
	}
	if _, result := st.DryRun(edit); result.Err != nil {
		return nil, refusal.New("see clade status", "%v", result.Err)
	}
	return edit, nil
}

// freeSlot chooses one of a peer's slots that nothing on the SAN uses.
func freeSlot(st *membership.State, status *report.Status, peer *membership.Peer) (membership.Slot, error) {
	current := *status // it knows the SAN, but only some of the volumes
	current.Volumes = nil
	for slot := range membership.UsedSlots(st.Volumes) {
		current.Volumes = append(current.Volumes, report.VolumeStatus{Slot: slot})
	}
	slots := report.SlotsOf(&current)
	first, last := int(peer.FirstSlot), int(peer.FirstSlot)+int(peer.Slots)-1
	slot, err := slots.Within(first, last)
	if err == nil {
		return membership.Slot(slot), nil
	}
	why, next := "", "allow more with "+refusal.Command("peer", "set", peer.Name, "--slots", "FIRST-LAST")
	switch {
	case slots.AtLimit():
		why, next = fmt.Sprintf(": it has reached the limit of %d volumes", membership.MaxVolumes), "delete a volume"
	case slots.Several():
		why = fmt.Sprintf(": slots %d-%d are used, or are not on an active shelf (clade shelf list)", first, last)
	}
	inTrash := func(v *membership.Volume) bool { return v.Trash != nil && first <= int(v.Slot) && int(v.Slot) <= last }
	if slices.ContainsFunc(st.Volumes, inTrash) {
		next = "empty its trash (see clade volume trash), or " + next
	}
	return 0, refusal.New(next, "cluster %s has no free slot for replicas from %s%s", st.Name, peer.Name, why)
}
