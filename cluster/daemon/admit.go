package daemon

import (
	"cmp"
	"context"
	"crypto/hmac"
	"errors"
	"fmt"
	"net"

	"clade/aoe/link"
	"clade/cluster/core/events"
	"clade/cluster/core/wire"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/local/diskformat"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// admit is the member's side of Join. A hello without a join or a disk only asks about the cluster.
func (r *Runtime) admit(ctx context.Context, h *mesh.Hello, w *mesh.Welcome) error {
	if len(h.Proof) > 0 {
		return r.proveJoinSecret(ctx, h, w)
	}
	reply := wire.AdminReply{}
	err := r.mayEnter(ctx, h)
	switch {
	case err != nil:
	case h.Join != nil && h.Replace != nil:
		reply, err = r.replaceNode(ctx, h, w)
	case h.Join != nil:
		reply, err = r.addNode(ctx, h)
	case h.DiskAdd != nil:
		reply, err = r.addForeignDisk(ctx, h)
		w.Disk = &reply
	}
	if err != nil {
		w.Temporary = w.Temporary || ctx.Err() != nil || errors.Is(err, inbox.ErrStopped) ||
			refusal.CodeOf(err) == refusal.NoAnswer
		return err
	}
	r.recordAdmission(h)
	var out mesh.Welcome
	err = r.inbox.Do(ctx, func() {
		s := r.node.State()
		out.Joined = &mesh.Joined{Node: reply.Node, Name: s.Name, Shelf: s.Shelf, SectorCount: s.SectorCount,
			Keys: s.Keys(), FeatureLevel: s.FeatureLevel, Further: s.Addresses().Numbers()[1:],
			NoSAN: true, NVMe: len(r.cfg.NVMe.Listen) > 0, Members: members(s), Predecessor: predecessor(s, h.Succeeds)}
		out.Joined.Speeds = r.node.FastestLinks(clock.NearBootNs())
		for i := range s.Nodes {
			out.Joined.NoSAN = out.Joined.NoSAN && s.Nodes[i].SANPaths == 0
			out.Joined.NVMe = out.Joined.NVMe || len(s.Nodes[i].NVMe.List()) > 0
		}
		if h.Formats != nil {
			use := diskformat.UseOf(s, *h.Formats, h.Has)
			out.Use = &use
		}
		if removed := r.node.Removed(); removed != nil {
			out.Err = removed.Error()
		} else if s.Node(r.id.Node) == nil {
			out.Err, out.Temporary = errStarting.Error(), true
		}
	})
	if err == nil { // after an error the core may still write to it
		w.Joined, w.Use, w.Err = out.Joined, out.Use, out.Err
		w.Temporary = out.Temporary
	}
	return err
}

var errStarting = errors.New("this node does not know its cluster yet: try again, or another member")

// proveJoinSecret answers a machine's proof that it knows the join secret with this node's proof.
func (r *Runtime) proveJoinSecret(ctx context.Context, h *mesh.Hello, w *mesh.Welcome) error {
	invite, err := inbox.Ask(ctx, &r.inbox, func() *membership.Invite {
		if s := r.node.State(); s.NextNode > r.id.Node {
			return new(s.Credentials.JoinSecret())
		}
		return nil
	})
	const advice = "to set one, on any of its nodes: clade node invite --secret-file FILE"
	switch {
	case err != nil || invite == nil:
		w.Temporary = true
		return cmp.Or(err, errStarting)
	case invite.UntilMs == 0:
		return errors.New("it has no join secret, or the secret was revoked; " + advice)
	case !hmac.Equal(h.Proof, secure.JoinerProof(invite.Secret, h.From)):
		return errors.New("it has another join secret; " + advice)
	}
	w.Proof = secure.MemberProof(invite.Secret, r.keys.Own().Public, h.From)
	return nil
}

// addNode makes the sender of a hello a member.
func (r *Runtime) addNode(ctx context.Context, h *mesh.Hello) (wire.AdminReply, error) {
	full, err := inbox.Ask(ctx, &r.inbox, func() error { return h.Join.CheckLimit(r.node.State().Nodes) })
	if err = cmp.Or(err, full); err != nil {
		return wire.AdminReply{}, err
	}
	reply, err := r.proposeCommand(ctx, h.Join)
	if err != nil {
		return reply, err
	}
	return reply, r.completeKey(ctx, reply.Node, h.From)
}

// completeKey gives a new member the key that it has proven, if it has none although the cluster goes by keys: an upgrade has ended after it was
// let in, and before it became a member. No node would speak to it otherwise.
func (r *Runtime) completeKey(ctx context.Context, id raid.NodeID, key membership.PublicKey) error {
	lacks, err := inbox.Ask(ctx, &r.inbox, func() bool {
		row := r.node.State().Node(id)
		return r.node.State().Has(membership.CapKeys) && row != nil && row.Public == membership.PublicKey{}
	})
	if err != nil || !lacks {
		return err
	}
	_, err = r.proposeCommand(ctx, &membership.NodeKey{Node: id, Public: key})
	return err
}

// recordAdmission has the log of every node say who joined, and with which disks, as the admin API does of commands.
func (r *Runtime) recordAdmission(h *mesh.Hello) {
	what := ""
	switch {
	case h.Replace != nil && h.Replace.DryRun:
		return
	case h.Join != nil && h.Replace != nil:
		what = "join " + h.Join.Name + " --replace"
	case h.Join != nil && h.Join.Witness:
		what = "join " + h.Join.Name + " --witness"
	case h.Join != nil:
		what = "join " + h.Join.Name
	case h.DiskAdd != nil:
		what = fmt.Sprintf("join --disk %s of node %d", h.DiskAdd.Label, h.DiskAdd.Node)
	default: // it has only asked
		return
	}
	by := h.Addr
	if host, _, err := net.SplitHostPort(h.Addr); err == nil {
		by = host
	}
	if h.Secret != (secure.Secret{}) {
		by += " with an invitation"
	}
	e := events.Command(link.RealtimeNs()/1e6, what, "the machine at "+by, r.id.Name, nil)
	if h.Join != nil {
		e.Node = h.Join.Name
	}
	r.Said(e)
	r.wg.Go(func() { r.Tell(e.TimeMs, e.Message) })
}

// addForeignDisk adds a disk of a node that is joining and cannot propose by itself yet. The node's key authorises it.
func (r *Runtime) addForeignDisk(ctx context.Context, h *mesh.Hello) (wire.AdminReply, error) {
	known, err := inbox.Ask(ctx, &r.inbox, func() bool {
		row := r.node.State().Node(h.DiskAdd.Node)
		return row != nil && row.Key == h.Key && !row.Held &&
			(!r.node.State().Has(membership.CapKeys) || row.Public == h.From)
	})
	if err != nil {
		return wire.AdminReply{}, err
	}
	if !known {
		return wire.AdminReply{}, fmt.Errorf("node %d is not joining: add disks with 'clade disk add'", h.DiskAdd.Node)
	}
	return r.proposeCommand(ctx, h.DiskAdd)
}

// proposeCommand commits a command through this node.
func (r *Runtime) proposeCommand(ctx context.Context, b membership.Body) (wire.AdminReply, error) {
	reply, err := r.Admin(ctx, wire.AdminRequest{Kind: "propose", Type: b.CommandType(), Command: b})
	if err == nil {
		err = reply.Failure()
	}
	return reply, err
}

// mayEnter is the member's side: it returns an error unless who says h is a member, or may become one. What the cluster has to know of it is taken
// from the connection, not from what it says.
func (r *Runtime) mayEnter(ctx context.Context, h *mesh.Hello) error {
	refused, err := inbox.Ask(ctx, &r.inbox, func() error {
		s := r.node.State()
		if h.Join != nil {
			h.Join.Public, h.Join.Secret, h.Join.NowMs = membership.PublicKey{}, membership.Hash{}, 0
			h.Join.Node = h.Join.Node.At(s.FeatureLevel)
		}
		if !s.Has(membership.CapKeys) {
			return nil
		}
		secret, now := membership.Hash{}, link.RealtimeNs()/1e6
		if h.Secret != (secure.Secret{}) {
			secret = h.Secret.Hash()
		}
		if h.Join != nil {
			h.Join.Public, h.Join.Secret, h.Join.NowMs = h.From, secret, now
		}
		if s.KeyOwner(h.From) == 0 {
			return s.Invited(secret, now)
		}
		return nil
	})
	return cmp.Or(err, refused)
}

// addKeys completes a command about keys with what only this process knows.
func (r *Runtime) addKeys(ctx context.Context, q *wire.AdminRequest) error {
	if err := q.Parse(); err != nil {
		return err
	}
	switch c := q.Command.(type) {
	case *membership.SetFeatureLevel:
		keys, err := inbox.Ask(ctx, &r.inbox, func() []membership.KeyOf { return r.provenKeys(c.Level) })
		if err != nil {
			return err
		}
		withKeys := *c
		withKeys.Keys = keys
		q.Command = &withKeys
	case *membership.NodeKey:
		switch {
		case c.Node == r.id.Node:
			next, err := r.keys.Renew()
			if err != nil {
				return err
			}
			q.Command = &membership.NodeKey{Node: c.Node, Public: next.Public}
		case c.Public == membership.PublicKey{}: // otherwise no private key belongs to it, and the node is blocked
			return fmt.Errorf("only node %d itself can make its new key; on that node: clade node rekey", c.Node)
		}
	}
	return nil
}

// provenKeys returns the keys that the nodes prove now, when the cluster is to go by them from that feature level on. In the core's goroutine.
func (r *Runtime) provenKeys(level int) []membership.KeyOf {
	if s := r.node.State(); s.Has(membership.CapKeys) || !membership.CapKeys.At(level) {
		return nil
	}
	out := []membership.KeyOf{{Node: r.id.Node, Public: r.keys.Own().Public}}
	for id, c := range r.peers.conns {
		if c.Key != (membership.PublicKey{}) {
			out = append(out, membership.KeyOf{Node: id, Public: c.Key})
		}
	}
	return out
}
