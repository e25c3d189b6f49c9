package service

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
)

// The slots that an invitation suggests start here, clear of the other cluster's first volumes.
const suggestedFirstSlot, suggestedSlots = 20, 20

// Peers lists the peers.
func (r *Replication) Peers(ctx context.Context) ([]api.Peer, error) {
	st, err := r.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	return append([]api.Peer{}, st.Cluster.Peers...), nil
}

// Peer returns one peer.
func (r *Replication) Peer(ctx context.Context, name string) (*api.Peer, error) {
	_, st, err := r.cluster.readPeer(ctx, name)
	if err != nil {
		return nil, err
	}
	return findPeer(st, name)
}

// readPeer returns the metadata, and the status of what is or was replicated with a peer.
func (g gateway) readPeer(ctx context.Context, peer string) (*membership.State, *Status, error) {
	state, err := g.node.State(ctx)
	if err != nil {
		return nil, nil, err
	}
	st, err := g.about(append(report.Keys(state.Replication.VolumesOf(peer)), noVolume)...).status(ctx)
	return state, st, err
}

// latestPeer is Peer for a change.
func (r *Replication) latestPeer(ctx context.Context, name string) (*api.Peer, error) {
	if _, err := r.ready(ctx); err != nil {
		return nil, err
	}
	return r.Peer(ctx, name)
}

func findPeer(st *Status, name string) (*api.Peer, error) {
	if p := st.Cluster.Peer(name); p != nil {
		return p, nil
	}
	next := "pair this cluster with another one first: clade peer invite"
	if len(st.Cluster.Peers) > 0 {
		names := collect(st.Cluster.Peers, func(p *api.Peer) string { return p.Name })
		next = "the peers are: " + strings.Join(names, ", ")
	}
	return nil, fail(api.CodeNotFound, next, "there is no peer %.300q", name)
}

// Invite creates an invitation, and the command that redeems it in the other cluster.
func (r *Replication) Invite(ctx context.Context, spec api.InvitationSpec) (*api.Invitation, error) {
	if err := checkPeer(spec.Name, spec.Slots); err != nil {
		return nil, err
	}
	if _, err := r.ready(ctx); err != nil {
		return nil, err
	}
	state, err := r.cluster.node.State(ctx)
	if err != nil {
		return nil, err
	}
	token, expiresMs, err := r.links.Invite(ctx, spec.Name, spec.Addresses)
	if r.audit(ctx, 0, "peer invite", err); err != nil {
		return nil, err
	}
	capacity, slots := suggestLimits(state)
	capacity, slots = cmp.Or(spec.CapacityBytes, capacity), cmp.Or(spec.Slots, slots)
	return &api.Invitation{Token: token, ExpiresMs: expiresMs, Command: refusal.Command("peer", "add", token,
		"--capacity", exactSize(capacity), "--slots", fmt.Sprintf("%d-%d", slots.First, slots.Last))}, nil
}

// suggestLimits leaves space and slots for twice the cluster's present volumes.
func suggestLimits(s *membership.State) (capacity uint64, slots *api.SlotRange) {
	for i := range s.Volumes {
		capacity += 2 * s.Volumes[i].SizeBytes()
	}
	last := min(suggestedFirstSlot+max(suggestedSlots, 2*len(s.Volumes))-1, membership.MaxMinor)
	return (capacity/humanize.TiByte + 1) * humanize.TiByte, &api.SlotRange{First: suggestedFirstSlot, Last: last}
}

// exactSize writes a size as a flag value, in the largest unit that does not round it.
func exactSize(bytes uint64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	for len(units) > 1 && bytes%1024 == 0 {
		bytes, units = bytes/1024, units[1:]
	}
	return fmt.Sprint(bytes, units[0])
}

func checkPeer(name string, slots *api.SlotRange) error {
	if len(name) > membership.MaxNameBytes {
		return invalid("a peer's name has at most %d characters", membership.MaxNameBytes)
	}
	switch {
	case slots == nil:
	case slots.First > slots.Last:
		return invalid("slots %d-%d: the first slot is above the last", slots.First, slots.Last)
	case membership.CheckSlot(slots.Last) != nil:
		return invalid("slots %d-%d: no cluster has a slot %d", slots.First, slots.Last, slots.Last)
	}
	return nil
}

// checkGrant refuses slots of further shelves in a cluster that has none and expects none. In other
// clusters, a range may include shelves that are added later.
func checkGrant(st *Status, slots *api.SlotRange) error {
	x := report.SlotsOf(&st.Cluster)
	if slots == nil || x.Has(slots.Last) || x.Several() || x.Coming() {
		return nil
	}
	return invalid("slots %d-%d: this cluster has only the slots 0-%d; for more: clade shelf add",
		slots.First, slots.Last, membership.MaxMinor)
}

// AddPeer redeems another cluster's invitation. It may be repeated with the same token.
func (r *Replication) AddPeer(ctx context.Context, spec api.PeerSpec) (*api.Peer, error) {
	if err := checkPeer(spec.Name, spec.Slots); err != nil {
		return nil, err
	}
	st, err := r.ready(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkGrant(st, spec.Slots); err != nil {
		return nil, err
	}
	name, err := r.links.AddPeer(ctx, spec)
	r.audit(ctx, 0, strings.TrimSpace("peer add "+cmp.Or(name, spec.Name)), err)
	return r.changedPeer(ctx, name, err)
}

// UpdatePeer changes a peer's limits or addresses.
func (r *Replication) UpdatePeer(ctx context.Context, name string, change api.PeerUpdate) (*api.Peer, error) {
	if err := checkPeer("", change.Slots); err != nil {
		return nil, err
	}
	st, _, err := lookUp(ctx, r.ready, findPeer, name)
	if err != nil {
		return nil, err
	}
	if err := checkGrant(st, change.Slots); err != nil {
		return nil, err
	}
	err = r.links.UpdatePeer(ctx, name, change)
	r.audit(ctx, 0, "peer set "+name+" "+asJSON(change), err)
	return r.changedPeer(ctx, name, err)
}

// ResumePeer ends the suspension that follows the recovery of this cluster.
func (r *Replication) ResumePeer(ctx context.Context, name string) (*api.Peer, error) {
	p, err := r.latestPeer(ctx, name)
	if err != nil || p.State != api.PeerSuspended {
		return p, err
	}
	err = r.links.ResumePeer(ctx, name)
	r.audit(ctx, 0, "peer resume "+name, err)
	return r.changedPeer(ctx, name, err)
}

// changedPeer returns a peer after a change, unless the change has failed.
func (r *Replication) changedPeer(ctx context.Context, name string, failure error) (*api.Peer, error) {
	if failure != nil {
		return nil, failure
	}
	return r.latestPeer(ctx, name)
}

// RemovePeer revokes a peer's key, and ends all replication with it. No data is deleted.
func (r *Replication) RemovePeer(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	p, err := r.latestPeer(ctx, name)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("Peer %s loses its access to this cluster.", name))
	if len(p.Volumes) > 0 {
		result.Warnings = append(result.Warnings, fmt.Sprintf("The replication of %s ends permanently. "+
			"All volumes and recovery points remain on both sides.", refusal.Names(p.Volumes)))
	}
	if !opt.DryRun {
		err = r.links.RemovePeer(ctx, name)
		r.audit(ctx, 0, "peer remove "+name, err)
	}
	return result, err
}
