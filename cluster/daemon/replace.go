package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"clade/cluster/core"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/mesh"
	"clade/membership"
)

// callBackTimeout is shorter than the time for which a joining machine awaits an answer.
const callBackTimeout = 2 * time.Second

// predecessor describes the node that a machine of that name would replace, or returns nil.
func predecessor(s *membership.State, name string) *mesh.Predecessor {
	n := s.NodeNamed(name)
	if n == nil || !s.Has(membership.CapReplace) {
		return nil
	}
	out := &mesh.Predecessor{NVMe: n.NVMe, Duties: n.Duties | n.LostDuties}
	for _, id := range s.DisksOf(n.ID) {
		d := s.Disk(id)
		out.Disks = append(out.Disks, mesh.KnownDisk{ID: id, UUID: d.UUID, Path: membership.LabelText(d.Label),
			Serial: d.Hardware.Serial})
	}
	return out
}

// replaceNode makes the sender of a hello the successor of the node with its name.
func (r *Runtime) replaceNode(ctx context.Context, h *mesh.Hello, w *mesh.Welcome) (reply wire.AdminReply, _ error) {
	var c *membership.NodeReplace
	refused, err := inbox.Ask(ctx, &r.inbox, func() (err error) {
		c, err = r.node.PlanReplacement(clock.BootNs(), *h.Join, h.Replace.NodeClaim)
		return err
	})
	if err = cmp.Or(err, refused); err != nil {
		w.Soon = errors.Is(err, core.ErrRecentlyHeard)
		w.Temporary = w.Soon || errors.Is(err, core.ErrNoQuorum) || errors.Is(err, membership.ErrHeld) ||
			errors.Is(err, membership.ErrUnconfirmed)
		return reply, err
	}
	if h.Replace.DryRun {
		return reply, nil
	}
	w.Temporary = true // whatever fails from here on, the next attempt is judged again
	if err := r.callBack(ctx, h.Join.Node.Addr, h.From); err != nil {
		return reply, fmt.Errorf("this machine does not answer at %s: %w", h.Join.Node.Addr, err)
	}
	return r.proposeCommand(ctx, c)
}

// callBack verifies that an address leads to the machine with a key, and not to the node that the
// machine was copied from.
func (r *Runtime) callBack(ctx context.Context, addr string, key membership.PublicKey) error {
	ctx, cancel := context.WithTimeout(ctx, callBackTimeout)
	defer cancel()
	caller := mesh.Caller{Transport: r.opt.Transport, Key: r.keys.Own(), Want: func(has membership.PublicKey) error {
		if has != key {
			return errors.New("another machine answers there")
		}
		return nil
	}}
	_, err := caller.Call(ctx, addr, mesh.Hello{Hello: mesh.NewHello(mesh.ForJoin, mesh.Self{}), Survey: true})
	return err
}
