package service

import (
	"context"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/raid"
)

// rackWait is how long an update waits until the status shows the node's new rack.
const rackWait = 5 * time.Second

// Racks executes the requests about racks.
type Racks struct{ cluster gateway }

func findRack(st *Status, name string) (*report.RackStatus, error) {
	return st.Cluster.Racks.Find(name)
}

func rackOf(st *Status, r *report.RackStatus) api.Rack {
	out := api.Rack{Name: r.Name, State: r.State, Votes: r.Votes, Draining: true,
		Preferred: r.Preferred, Winner: r.Winner}
	for _, id := range r.Nodes {
		n := st.Cluster.Node(id)
		out.Nodes, out.Draining = append(out.Nodes, n.Name), out.Draining && n.Draining
	}
	if r.Stop != nil {
		out.MayFail, out.Warning = r.Stop.May, r.Stop.Warning
	}
	return out
}

// List lists the named racks.
func (r Racks) List(ctx context.Context) ([]api.Rack, error) {
	st, err := r.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	out := []api.Rack{}
	for i := range st.Cluster.Racks {
		if x := &st.Cluster.Racks[i]; !x.Unnamed {
			out = append(out, rackOf(st, x))
		}
	}
	return out, nil
}

// Get returns one rack.
func (r Racks) Get(ctx context.Context, name string) (*api.Rack, error) {
	st, x, err := lookUp(ctx, r.cluster.status, findRack, name)
	if err != nil {
		return nil, err
	}
	return new(rackOf(st, x)), nil
}

// UpdateNode puts a node's machine into a rack. No data is migrated.
func (r Racks) UpdateNode(ctx context.Context, node NodeRef, change api.NodeUpdate) (*api.Node, error) {
	st, n, err := lookUp(ctx, r.cluster.latest, node.find, node.Name)
	if err != nil {
		return nil, err
	}
	if change.Rack == nil {
		return new(st.nodeOf(n)), nil
	}
	if err := membership.CheckRackName(*change.Rack); err != nil {
		return nil, invalid("%v", err)
	}
	if _, err := r.cluster.propose(ctx, &membership.SetRack{Node: n.ID, Rack: *change.Rack}); err != nil {
		return nil, err
	}
	st, _, err = r.cluster.await(ctx, rackWait, func(st *Status) bool {
		now := st.Cluster.Node(n.ID)
		return now == nil || now.Rack == *change.Rack
	})
	if err != nil {
		return nil, err
	}
	if n, err = (NodeRef{ID: uint64(n.ID)}).find(st, n.Name); err != nil {
		return nil, err
	}
	return new(st.nodeOf(n)), nil
}

// Drain makes all nodes of a rack hand their volumes off to other racks.
func (r Racks) Drain(ctx context.Context, name string, opt api.DrainOptions) (*api.Result, error) {
	st, x, err := lookUp(ctx, r.cluster.latest, findRack, name)
	if err != nil {
		return nil, err
	}
	if err := st.checkDrain(x.Nodes, x.Stop, rackOf(st, x).Warning, opt); err != nil {
		return nil, err
	}
	c := &membership.SetDraining{Node: x.Nodes[0], On: true, Rack: true}
	return r.cluster.drain(ctx, st, c, x.Nodes, rackOf(st, x).Warning, opt)
}

// Undrain lets the nodes of a rack serve volumes again.
func (r Racks) Undrain(ctx context.Context, name string) error {
	_, x, err := lookUp(ctx, r.cluster.latest, findRack, name)
	if err == nil {
		_, err = r.cluster.propose(ctx, &membership.SetDraining{Node: x.Nodes[0], Rack: true})
	}
	return err
}

// Prefer makes a rack the one that continues if the network between two racks is cut, or ends that.
func (r Racks) Prefer(ctx context.Context, name string, preferred bool) error {
	st, err := r.cluster.latest(ctx)
	if err != nil {
		return err
	}
	if x, err := findRack(st, name); err != nil || x.Preferred == preferred {
		return err
	}
	c := &membership.PreferRack{}
	if preferred {
		c.Rack = name
	}
	_, err = r.cluster.propose(ctx, c)
	return err
}

// racksWithDisks counts the racks that have disks. Without named racks, each node is one.
func racksWithDisks(s *report.Status) int {
	racks := map[raid.NodeID]bool{}
	for i := range s.Disks {
		first := s.Disks[i].Node
		if r := s.Racks.Of(first); r != nil {
			first = r.Nodes[0]
		}
		racks[first] = true
	}
	return len(racks)
}
