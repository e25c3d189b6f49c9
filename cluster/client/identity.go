package client

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"clade/cluster/api"
)

// A name is not an identity: between two attempts of a request, the volume e7.1 may be deleted and
// another one created at that address. So before the first attempt of a change that might be
// repeated, the client replaces each name with an id. A change is never repeated if it changes
// something that has no id, such as a host, a token, a peer, or a resource unknown to pin. A host
// that a change only names, as an attach does, is identified by its MACs and its NQN.

// reference points to the name of a group, or to that of a volume and perhaps one of its snapshots.
type reference struct{ group, volume, snapshot *string }

// pin makes a change safe to repeat, or sets q.once. It fails only if the node cannot answer, so it
// also moves the client to a node with quorum before anything is at stake.
func (q *request) pin(ctx context.Context, node *Client) error {
	if err := node.Sync(ctx); Temporary(err) { // a lagging node may know a previous bearer of the name
		return err
	}
	err := q.pinPath(ctx, node)
	for _, r := range q.refs {
		if err == nil {
			err = r.pin(ctx, node)
		}
	}
	if err == nil && len(q.hosts) > 0 {
		q.hostAddresses, err = q.addresses(ctx, node)
	}
	if Temporary(err) {
		return err
	}
	q.once = q.once || err != nil // the request itself gets the error that says what is wrong
	return nil
}

func (q *request) pinPath(ctx context.Context, node *Client) error {
	if len(q.path) == 1 { // it creates something
		return nil
	}
	switch name := &q.path[1]; q.path[0] {
	case "volumes":
		r := reference{volume: name}
		if len(q.path) > 3 && q.path[2] == "snapshots" {
			r.snapshot = &q.path[3]
		}
		return r.pin(ctx, node)
	case "groups":
		return reference{group: name}.pin(ctx, node)
	case "group-snapshots":
		x, err := node.Groups().Snapshot(ctx, *name)
		if err == nil {
			*name = x.ID
		}
		return err
	case "disks": // the replacement of a lost disk takes over its number
		d, err := node.Disk(ctx, *name)
		if err == nil {
			*name = d.UUID
		}
		return err
	case "nodes":
		n, err := node.Node(ctx, *name)
		if err == nil {
			q.nodeID = n.ID
		}
		return err
	}
	q.once = true
	return nil
}

func (r reference) pin(ctx context.Context, node *Client) error {
	if r.group != nil {
		g, err := node.Groups().Get(ctx, *r.group)
		if err == nil {
			*r.group = api.GroupByID(g.ID)
		}
		return err
	}
	v, err := node.Volume(ctx, *r.volume)
	if err != nil {
		return err
	}
	*r.volume = api.VolumeByID(v.ID)
	if r.snapshot == nil || *r.snapshot == "" {
		return nil
	}
	x, err := node.Snapshot(ctx, *r.volume, *r.snapshot)
	if err == nil {
		*r.snapshot = x.ID
	}
	return err
}

// addresses returns the present MACs and NQNs of the hosts that the request names.
func (q *request) addresses(ctx context.Context, node *Client) (map[string][]string, error) {
	hosts, err := node.Hosts(ctx)
	out := map[string][]string{}
	for _, h := range hosts {
		if slices.Contains(q.hosts, h.Name) {
			out[h.Name] = append(h.MACs, h.NQN)
		}
	}
	return out, err
}

// deliver sends the request to a node. It does not repeat the request if one of its hosts is no
// longer the one that pin found.
func (q *request) deliver(ctx context.Context, node *Client, out any) error {
	if q.delivered && q.hostAddresses != nil {
		if err := node.Sync(ctx); err != nil {
			return err
		}
		now, err := q.addresses(ctx, node)
		if err != nil {
			return err
		}
		if !maps.EqualFunc(now, q.hostAddresses, slices.Equal) {
			return &api.Error{Status: http.StatusConflict, Refused: true, Code: api.CodeConflict,
				Message: "a host of this request has been removed or has got other addresses meanwhile"}
		}
	}
	q.delivered = true
	return node.Do(ctx, q.method, q.target(), q.body, out)
}

// isGone reports whether the resource certainly does not exist. That is how the outcome of a
// deletion that must not be repeated can still become known.
func (q *request) isGone(ctx context.Context, c *Client) bool {
	return len(c.nodes) > 1 && api.HasCode(c.Failover(ctx, func(node *Client) error {
		err := node.Sync(ctx)
		if err == nil {
			_, err = get[any](ctx, node, q.path...)
		}
		return err
	}), api.CodeNotFound)
}
