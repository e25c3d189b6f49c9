package service

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// NodeRef names a node. A later node may get the same name, but never the same id.
type NodeRef struct {
	Name string
	ID   uint64 // 0: any
}

func (ref NodeRef) find(st *Status, name string) (*report.NodeStatus, error) {
	n, err := findNode(st, name)
	if err == nil && ref.ID != 0 && ref.ID != uint64(n.ID) {
		return nil, fail(api.CodeNotFound, "", "node %s has id %d, not %d", n.Name, n.ID, ref.ID)
	}
	return n, err
}

func (st *Status) nodeOf(n *report.NodeStatus) api.Node {
	out := api.Node{
		ID: uint64(n.ID), Name: n.Name, Address: n.Addr, State: n.State, Machine: n.Machine, Release: n.Release,
		Witness: n.Witness, Leader: n.ID == st.Cluster.Leader, Draining: n.Draining, Retiring: n.Retiring, Rack: n.Rack,
		Volumes: st.namesOfVolumes(func(v *report.VolumeStatus) bool { return v.Owner == n.ID }),
		Disks:   []uint32{}, MayStop: n.Stop != nil && n.Stop.May, StopWarning: st.Cluster.StopWarning(n), NVMe: n.NVMe,
	}
	for i := range st.Cluster.Disks {
		if d := &st.Cluster.Disks[i]; d.Node == n.ID {
			out.Disks = append(out.Disks, uint32(d.ID))
		}
	}
	return out
}

// Nodes lists the nodes.
func (s *Service) Nodes(ctx context.Context) ([]api.Node, error) {
	st, err := s.cluster.outline(ctx)
	if err != nil {
		return nil, err
	}
	return collect(st.Cluster.Nodes, st.nodeOf), nil
}

// Node returns one node.
func (s *Service) Node(ctx context.Context, node NodeRef) (*api.Node, error) {
	st, n, err := lookUp(ctx, s.cluster.outline, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	return new(st.nodeOf(n)), nil
}

// stuckWait is how long a drain waits for suspended volumes. If another node could serve them, they
// would have moved by then.
const stuckWait = 2 * time.Second

// Drain makes a node hand its volumes off to other nodes. With machine, so do all nodes of its
// machine. The operation of a dry run is the one that would begin.
func (s *Service) Drain(ctx context.Context, node NodeRef, machine bool, opt api.DrainOptions) (*api.Result, error) {
	st, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	c := &membership.SetDraining{Node: n.ID, On: true, Machine: machine}
	ids, stop, warning := []raid.NodeID{n.ID}, n.Stop, st.Cluster.StopWarning(n)
	if m := st.Cluster.MachineOf(n.ID); machine && m != nil {
		ids, stop, warning = m.Nodes, m.Stop, st.Cluster.MachineWarning(m)
	}
	if err := st.checkDrain(ids, stop, warning, opt); err != nil {
		return nil, err
	}
	return s.cluster.drain(ctx, st, c, ids, warning, opt)
}

// checkDrain refuses a second drain if volumes would stop once all drained nodes are switched off.
func (st *Status) checkDrain(ids []raid.NodeID, stop *report.StopStatus, warning string, opt api.DrainOptions) error {
	isNew := slices.ContainsFunc(ids, func(id raid.NodeID) bool { return !st.Cluster.Node(id).Draining })
	if opt.Force || !isNew || stop == nil || len(stop.Drained) == 0 {
		return nil
	}
	return fail(api.CodeConflict, "Finish that maintenance and end its drain with --undo, or drain anyway with --force",
		"already drained: %s; %s", strings.Join(stop.Drained, ", "), warning)
}

// yieldToOtherDrain undoes a drain that checkDrain would have refused, had it known of another one
// that began simultaneously. Both may yield, but at least one does.
func (g gateway) yieldToOtherDrain(ctx context.Context, before *Status, c membership.SetDraining,
	ids []raid.NodeID) error {
	st, err := g.latest(ctx)
	if err != nil {
		return err
	}
	n := st.Cluster.Node(c.Node)
	if n == nil {
		return nil
	}
	stop, warning := n.Stop, st.Cluster.StopWarning(n)
	if m := st.Cluster.MachineOf(n.ID); c.Machine && m != nil {
		stop, warning = m.Stop, st.Cluster.MachineWarning(m)
	} else if x, err := findRack(st, n.Rack); c.Rack && err == nil {
		stop, warning = x.Stop, rackOf(st, x).Warning
	}
	raced := func(x report.NodeStatus) bool { return !x.Draining && slices.Contains(stop.Drained, x.Name) }
	refused := before.checkDrain(ids, stop, warning, api.DrainOptions{})
	if refused == nil || !slices.ContainsFunc(before.Cluster.Nodes, raced) {
		return nil
	}
	c.On = false
	return cmp.Or(g.apply(ctx, &c, newResult(false)), refused)
}

// drain executes a command that drains the nodes ids. warning says why they must not be stopped.
func (g gateway) drain(ctx context.Context, st *Status, c *membership.SetDraining, ids []raid.NodeID, warning string,
	opt api.DrainOptions) (_ *api.Result, err error) {
	result := newResult(opt.DryRun)
	after := *st
	after.Cluster.Nodes = slices.Clone(st.Cluster.Nodes)
	for _, id := range ids {
		x := after.Cluster.Node(id)
		x.Draining = true
		result.Effects = append(result.Effects,
			fmt.Sprintf("Node %s serves no volumes until the drain is ended.", x.Name))
		if serves := st.nodeOf(x).Volumes; len(serves) > 0 {
			result.Effects = append(result.Effects, "These volumes are handed off: "+membership.ShortList(serves)+".")
		}
	}
	if err := g.apply(ctx, c, result); err != nil {
		return nil, err
	}
	if !opt.DryRun && !opt.Force {
		if err := g.yieldToOtherDrain(ctx, st, *c, ids); err != nil {
			return nil, err
		}
	}
	st = &after
	if !opt.DryRun {
		st, _, err = g.await(ctx, stuckWait, func(st *Status) bool {
			return !slices.ContainsFunc(ids, func(id raid.NodeID) bool {
				return len(st.stuckVolumes(after.Cluster.Node(id))) > 0
			})
		})
		if err != nil {
			return nil, err
		}
	}
	for _, id := range ids { // the result has the first one that has not ended
		if result.Operation == nil || result.Operation.Ended() {
			result.Operation = st.drainOperation(id)
		}
	}
	if result.Operation != nil && result.Operation.State == api.StateBlocked {
		result.Warnings = append(result.Warnings, "No other node can serve them now, so they stay until one can.")
	}
	if warning != "" {
		result.Warnings = append(result.Warnings, sentence(warning))
	}
	return result, nil
}

// withoutSuccessor returns those of a node's volumes that no other node could take over.
func (st *Status) withoutSuccessor(n *report.NodeStatus) (volumes []*report.VolumeStatus) {
	for i := range st.Cluster.Volumes {
		v := &st.Cluster.Volumes[i]
		succeeds := func(x report.NodeStatus) bool { return x.ID != n.ID && !x.Draining && v.MayBeOwnedBy(&x) }
		if v.Owner == n.ID && !isStuck(v) && !slices.ContainsFunc(st.Cluster.Nodes, succeeds) {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// awaitedPath names a missing NVMe path that keeps one of some volumes on a draining node, or "".
func (st *Status) awaitedPath(volumes []*report.VolumeStatus) string {
	for _, v := range volumes {
		for i := range st.Cluster.Nodes {
			n := &st.Cluster.Nodes[i]
			if n.State != "up" || n.Draining || n.Witness || len(n.NVMe) == 0 {
				continue
			}
			for _, a := range v.NVMe {
				if len(a.Paths) > 0 && !slices.Contains(a.Paths, n.Name) {
					return fmt.Sprintf("%s waits for host %s to connect to node %s", v.Title(), a.Host, n.Name)
				}
			}
		}
	}
	return ""
}

// Undrain lets a node serve volumes again.
func (s *Service) Undrain(ctx context.Context, node NodeRef, machine bool) error {
	_, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err == nil {
		_, err = s.cluster.propose(ctx, &membership.SetDraining{Node: n.ID, Machine: machine})
	}
	return err
}

// Retire migrates a node's data to the other nodes, and then removes the node.
func (s *Service) Retire(ctx context.Context, node NodeRef, opt api.ActionOptions) (*api.Result, error) {
	st, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	c := &membership.NodeRetire{Node: n.ID}
	result := newResult(opt.DryRun,
		fmt.Sprintf("Node %s is evacuated and then permanently removed from the cluster.", n.Name))
	result.Warnings = st.quorumWarnings(n)
	err = s.planMigration(ctx, c, result, func(m *report.Move) bool { return m.Node == n.Name })
	if err != nil || opt.DryRun {
		return result, err
	}
	return s.begin(ctx, c, result, api.KindRetire, uint64(n.ID))
}

// CancelRetirement keeps a node in the cluster. Data that has been migrated stays where it is.
func (s *Service) CancelRetirement(ctx context.Context, node NodeRef) error {
	_, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err == nil && n.Retiring {
		_, err = s.cluster.propose(ctx, &membership.NodeRetire{Node: n.ID, Undo: true})
	}
	return err
}

// quorumWarnings warns if the cluster would no longer tolerate a failure without the node.
func (st *Status) quorumWarnings(leaving *report.NodeStatus) []string {
	remaining := slices.DeleteFunc(slices.Clone(st.Cluster.Nodes), func(n report.NodeStatus) bool {
		return n.ID == leaving.ID || n.Retiring || n.Leaving
	})
	if len(remaining) == 2 {
		return []string{"Both remaining nodes must then be up. To tolerate a failure, add a node or a witness."}
	}
	return []string{}
}

// DeleteNode removes a node whose disks hold no shards.
func (s *Service) DeleteNode(ctx context.Context, node NodeRef, opt api.ActionOptions) (*api.Result, error) {
	st, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	result := newResult(opt.DryRun, fmt.Sprintf("Node %s and its disks permanently leave the cluster.", n.Name))
	result.Warnings = st.quorumWarnings(n)
	disks := slices.DeleteFunc(slices.Clone(st.Cluster.Disks), func(d report.DiskStatus) bool { return d.Node != n.ID })
	return result, s.removeDisks(ctx, result, disks, func() error {
		err := s.cluster.apply(ctx, &membership.NodeLeave{Node: n.ID}, result)
		if err != nil || opt.DryRun || n.ID == st.Cluster.Self {
			return err // a node cannot see its own removal
		}
		_, gone, err := s.cluster.await(ctx, removalWait, func(st *Status) bool { return st.Cluster.Node(n.ID) == nil })
		if err == nil && !gone {
			return fail(api.CodeUnfinished, "the removal continues automatically", "node %s is still a member", n.Name)
		}
		return err
	})
}

// BlockNode replaces a node's key with one to which no private key belongs.
func (s *Service) BlockNode(ctx context.Context, node NodeRef, opt api.ActionOptions) (*api.Result, error) {
	st, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	if n.ID == st.Cluster.Self {
		return nil, fail(api.CodeWrongNode, "ask another node: --dir, --api", "node %s is the one that answers", n.Name)
	}
	key := &membership.NodeKey{Node: n.ID}
	_, _ = rand.Read(key.Public[:]) // never fails
	return s.cluster.perform(ctx, key, opt, fmt.Sprintf(
		"The machine of node %s and its disks are locked out of cluster %s permanently.", n.Name, st.Cluster.Name))
}

// RekeyNode rotates the key of this node. The daemon makes the key, and refuses another node.
func (s *Service) RekeyNode(ctx context.Context, node NodeRef) (*api.Result, error) {
	_, n, err := lookUp(ctx, s.cluster.latest, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	return s.cluster.perform(ctx, &membership.NodeKey{Node: n.ID}, api.ActionOptions{},
		"Node "+n.Name+" has a new key.")
}

// sentence capitalizes a message, which must begin with an ASCII word, and ends it with a period.
func sentence(message string) string { return strings.ToUpper(message[:1]) + message[1:] + "." }
