package core

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// An attach or detach takes three steps at the node that was asked. Raft decides it, whether or not
// the volume is served. Then the change is written to the metadata backups, so that it survives the
// loss of all logs. Finally the node makes sure that no write of a detached host can still take
// effect: see fenced. If another node owns the volume, a request of kindFence asks that node.

const kindFence = "fence"

const (
	closeWaitNs  = second // until all nodes know that a host has closed a volume
	backupWaitNs = second // disks that write no backups must not stop a fence
)

// fenceWait is the progress of an attach or detach.
type fenceWait struct {
	retries   bool // this node sets the command's basis, since the operator has not
	appliedNs int64
	asked     raid.Epoch // whose owner was asked last
}

// accessApplied takes the result of a proposal of an attach or detach, and reports whether the
// request continues.
func (a *adminOpen) accessApplied(r *membership.Result) bool {
	c, ok := a.req.Command.(membership.AccessChange)
	switch {
	case !ok:
		return false
	case a.req.Index != 0: // another copy of the proposal
	case a.fence.retries && errors.Is(r.Err, membership.ErrOvertaken):
		a.sent = 0
	case r.OK():
		a.req.Vol, a.req.Index = c.Volume(), r.Index
	default:
		return false
	}
	return true
}

// accessStep does what is due for an attach, a detach, or another node's question about one. It
// reports whether the command is to be proposed. Other requests are left alone.
func accessStep(n *Node, r *wire.AdminRequest) (propose bool) {
	c, ok := r.Command.(membership.AccessChange)
	if !ok && r.Kind != kindFence {
		return true
	}
	i := slices.IndexFunc(n.admin.open, func(a adminOpen) bool { return a.is(r) })
	if i < 0 {
		return false
	}
	a, s := &n.admin.open[i], n.group.State()
	if !ok || a.req.Index != 0 {
		fenceStep(n, a)
		return false
	}
	if c.Basis() > s.Applied { // it is from the status of a node that is ahead
		return false
	}
	if err := CheckOpenElsewhere(n, c); err != nil {
		if a.sent == 0 && n.now-a.atNs >= closeWaitNs {
			// A proposal that is on its way may still apply, so it cannot be refused then.
			n.adminEnd(a.req, wire.Failed(err))
		}
		return false
	}
	a.fence.retries = a.fence.retries || c.Basis() == 0
	if a.fence.retries {
		c.After(s.Applied)
	}
	return true
}

// CheckOpenElsewhere returns an error if a change would restrict a volume that is open to all,
// while hosts that would lose their access have it open.
func CheckOpenElsewhere(n *Node, c membership.AccessChange) error {
	s := n.group.State()
	spared, first := c.Spares(s)
	if !first {
		return nil
	}
	var others []report.ClientStatus
	v := n.vols.of(c.Volume()).Volume
	for _, slot := range append(slices.Clone(v.Snapshots()), v) { // exported snapshots admit the same hosts
		others = append(others,
			slices.DeleteFunc(n.front.Clients.Of(n.now, slot), func(x report.ClientStatus) bool {
				return !x.Open || x.Former || spared.At(x.MAC) != nil
			})...)
	}
	if len(others) == 0 {
		return nil
	}
	return openElsewhere(s.VolumeName(c.Volume()), s.Hosts, others)
}

func openElsewhere(volume string, known membership.Hosts, others []report.ClientStatus) error {
	var names []string
	for _, x := range others {
		if h := known.At(x.MAC); h != nil {
			names = append(names, fmt.Sprintf("%s (%s)", h.Name, x.MAC))
		} else {
			names = append(names, x.MAC.String())
		}
	}
	return refusal.WithCode(refusal.InUse, refusal.New("close it there, attach these hosts in the same command, "+
		"or revoke their access with --force",
		"volume %s is open on hosts that would lose it: %s", volume,
		strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")))
}

// fenceStep ends a request whose command has applied, or asks the volume's owner whether it may
// end.
func fenceStep(n *Node, a *adminOpen) {
	r := a.req
	s := n.group.State()
	if n.group.Applied() < r.Index {
		return
	}
	v := n.vols.of(r.Vol)
	mine := r.From == n.opt.ID
	if a.fence.appliedNs == 0 {
		a.fence.appliedNs = n.now
	}
	switch {
	case v == nil: // it was deleted
		n.adminEnd(r, wire.AdminReply{Volume: r.Vol})
	case mine && !n.front.Copies.Know(r.Index, v.Conf.Data.Layout.M) && n.now-a.fence.appliedNs < backupWaitNs:
	case fencedByState(s, v.Conf) || v.Fenced(n.front):
		n.adminEnd(r, wire.AdminReply{Volume: r.Vol})
	case v.Conf.Data.Owner == n.opt.ID || !s.OwnerLives(v.Conf.Data):
	case !mine: // the node that has asked will ask the new owner
		n.admin.open = slices.DeleteFunc(n.admin.open, func(a adminOpen) bool { return a.is(&r) })
	case a.fence.asked != v.Conf.Data.Epoch || n.now-a.sent >= adminRetryNs:
		a.fence.asked, a.sent = v.Conf.Data.Epoch, n.now
		ask := wire.AdminRequest{ID: r.ID, From: r.From, Kind: kindFence, Vol: r.Vol, Index: r.Index}
		n.peers.control(s, v.Conf.Data.Owner, &wire.PeerMessage{Admin: &ask})
	}
}

// fencedByState reports whether the state alone shows that a volume's access is in force: no owner
// serves the volume, and each later one applies the change before its own Activate. Writes that a
// previous owner has left unfinished take effect in the takeover or never, and so before any host
// can read.
//
// A strict volume does not trust leases. Its previous owner may continue writing until a takeover
// has fenced the disks, unless it has released the volume.
func fencedByState(s *membership.State, v *membership.Volume) bool {
	d := v.Data
	if v.Strict {
		return d.LastActive == 0 || (d.Active && d.Released == d.Epoch)
	}
	return !s.OwnerLives(d) || !d.Active
}

// unfenced is the reply to an attach or detach that has applied, and could not be confirmed.
func unfenced(s *membership.State, r *wire.AdminRequest) wire.AdminReply {
	return wire.AdminReply{Code: refusal.NoAnswer,
		Err: fmt.Sprintf("the change is recorded, but the owner of volume %s has not confirmed it, so writes "+
			"of detached hosts may still be in flight; see clade status, then repeat the command",
			s.VolumeName(r.Vol))}
}
