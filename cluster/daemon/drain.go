package daemon

// This file drains a node that is about to stop. The leader decides where the volumes go, and how
// many are handed off simultaneously: see membership/plan/waves.go.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/local/datadir"
	"clade/membership"
	"clade/raid"
)

// drainedFileName says that this node drained itself before it stopped, so that its next process takes that back. A drain
// that an operator asked for stays.
const drainedFileName = "drained"

// standstillSettles is how long a drain waits for volumes that are suspended: if another node could
// serve them, they would have moved by then.
const standstillSettles = 2 * time.Second

// Drain hands all volumes and the leadership of this node to others, until ctx ends. The node goes on running, but takes nothing new before its next
// start.
func (r *Runtime) Drain(ctx context.Context) error {
	var draining, others, off bool
	var row raid.NodeID
	p, err := r.look(ctx, func() {
		if n := r.node.State().Node(r.id.Node); n != nil {
			row, draining = n.ID, n.Draining
		}
		r.node.AnnounceStop(clock.BootNs())
		others = r.peers.hasSuccessor(r.node.State())
		off = r.node.State().SiteOff()
	})
	if err != nil || row == 0 || off { // of a site that is switched off no node has anything to hand over
		return err
	}
	if warning := stopWarning(p.status); warning != "" {
		r.log.Warn("this node is being stopped although the cluster needs it", "why", warning)
	}
	if others {
		if err := r.handOver(ctx, p.state, draining); err != nil {
			return err
		}
	}
	return r.handLeaderOver(ctx)
}

// stopWarning says which volumes stop while this node is stopped, "" for none.
func stopWarning(s *report.Status) string {
	i := slices.IndexFunc(s.Nodes, func(n report.NodeStatus) bool { return n.ID == s.Self })
	if i < 0 || len(s.Nodes) == 1 { // stopping the only node obviously stops everything
		return ""
	}
	return s.StopWarning(&s.Nodes[i])
}

// hasSuccessor reports whether a connected node could take over this node's volumes. Call it in the
// core's goroutine.
func (p *peers) hasSuccessor(s *membership.State) bool {
	return slices.ContainsFunc(s.Nodes, func(n membership.Node) bool {
		return !n.Witness && n.Held && !n.Draining && p.conns[n.ID] != nil
	})
}

// handOver drains this node and waits until it owns no volume, or no other node can take them.
func (r *Runtime) handOver(ctx context.Context, state *membership.State, draining bool) error {
	if !draining {
		if err := datadir.WriteDurably(filepath.Join(r.opt.Dir, drainedFileName), []byte("this node drained itself before it stopped; its next start undoes that\n")); err != nil {
			return err
		}
		drain := &membership.SetDraining{Node: r.id.Node, On: true, Stopping: state.Has(membership.CapReplace)}
		if _, err := r.proposeCommand(ctx, drain); err != nil {
			return fmt.Errorf("drain: %w", err)
		}
	}
	owned := 0
	still := 0
	alone := false
	began := time.Now()
	err := r.inbox.Until(ctx, func() bool {
		owned, still = 0, 0
		s := r.node.State()
		for _, v := range s.Volumes {
			if v.Data.Owner == r.id.Node && s.OwnerLives(v.Data) {
				owned++
			}
		}
		for _, o := range r.node.Owners(clock.BootNs()) {
			if o.Status.Suspended != "" {
				still++
			}
		}
		alone = !r.peers.hasSuccessor(r.node.State())
		return owned == 0 || alone || (owned <= still && time.Since(began) > standstillSettles)
	})
	if err != nil {
		return fmt.Errorf("drain: volumes are still served here: %w", err) // the core may still write the counts
	}
	if owned > still {
		return fmt.Errorf("drain: %d volumes are still served here and no other node can take them", owned)
	}
	r.log.Info("handoff of all movable volumes complete", "standing_still", still)
	return nil
}

// handLeaderOver asks Raft for another leader, which is faster than an election after the stop.
func (r *Runtime) handLeaderOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	asked := false
	err := r.inbox.Until(ctx, func() bool {
		if !r.node.Group().IsLeader() {
			return true
		}
		view := r.node.Group().View()
		s := r.node.State()
		for _, beside := range []bool{false, true} { // the nodes of this machine may be stopping, too
			for _, m := range view.Members {
				if !asked && !m.Learner && m.Node != r.id.Node && r.peers.conns[m.Node] != nil && s.Node(m.Node).Beside(s.Node(r.id.Node)) == beside {
					asked = true
					r.node.Group().TransferLeader(m.Node)
				}
			}
		}
		return !asked // no other node can lead
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return nil // the other nodes elect one
	}
	return err
}

// undrainAgain is the time between attempts to undo the drain.
const undrainAgain = time.Second

// undrain undoes the drain that the previous process made in order to stop, as soon as the cluster
// agrees. It is called when this process gets its first lease term.
func (r *Runtime) undrain() {
	path := filepath.Join(r.opt.Dir, drainedFileName)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return
	}
	r.wg.Go(func() {
		for failed := false; ; failed = true {
			err := r.tryUndrain(path)
			if err == nil {
				return
			}
			if !failed {
				r.log.Warn("cannot end the drain of this node; retrying", "err", err)
			}
			select {
			case <-time.After(undrainAgain):
			case <-r.quit:
				return
			}
		}
	})
}

// tryUndrain returns nil when the drain is undone and the file that notes it is gone.
func (r *Runtime) tryUndrain(path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), adminTimeout)
	defer cancel()
	leaving, err := inbox.Ask(ctx, &r.inbox, func() bool {
		n := r.node.State().Node(r.id.Node)
		return n == nil || n.Leaving || n.Retires // such a node cannot be called back by ending its drain
	})
	if err == nil && !leaving {
		_, err = r.proposeCommand(ctx, &membership.SetDraining{Node: r.id.Node})
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(path) // a file that someone has deleted is no reason to end the drain again
}
