package client

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"clade/cluster/api"
	"clade/cluster/poll"
)

// Hosts lists the registered hosts.
func (c *Client) Hosts(ctx context.Context) ([]api.Host, error) {
	return get[[]api.Host](ctx, c, "hosts")
}

// Host returns a host.
func (c *Client) Host(ctx context.Context, name string) (*api.Host, error) {
	return get[*api.Host](ctx, c, "hosts", name)
}

// CreateHost registers a host. It fails if the host is registered differently.
func (c *Client) CreateHost(ctx context.Context, spec api.HostSpec) (*api.Host, error) {
	return call[*api.Host](ctx, c, request{method: http.MethodPost, path: path("hosts"), body: spec})
}

// PutHost registers a host, or replaces its addresses, its NVMe login or both.
func (c *Client) PutHost(ctx context.Context, spec api.HostSpec) (*api.Host, error) {
	change := api.HostUpdate{MACs: spec.MACs, NVMe: spec.NVMe}
	return call[*api.Host](ctx, c, request{method: http.MethodPut, path: path("hosts", spec.Name), body: change})
}

// DeleteHost unregisters a host that is attached to no volume.
func (c *Client) DeleteHost(ctx context.Context, name string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("hosts", name)}, nil)
}

// Nodes lists the nodes.
func (c *Client) Nodes(ctx context.Context) ([]api.Node, error) {
	return get[[]api.Node](ctx, c, "nodes")
}

// Node returns a node.
func (c *Client) Node(ctx context.Context, name string) (*api.Node, error) {
	return get[*api.Node](ctx, c, "nodes", name)
}

// DeleteNode removes a node that holds no data.
func (c *Client) DeleteNode(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	return remove(ctx, c, request{method: http.MethodDelete, path: path("nodes", name), options: opt})
}

// Drain makes a node hand its volumes off to other nodes.
func (c *Client) Drain(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	return call[*api.Result](ctx, c, request{method: http.MethodPut, path: path("nodes", name, "drain"), options: opt})
}

// Undrain lets a node serve volumes again.
func (c *Client) Undrain(ctx context.Context, name string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("nodes", name, "drain")}, nil)
}

type machineOptions struct {
	Machine bool `query:"machine"`
	DryRun  bool `query:"dry_run"`
	Force   bool `query:"force"`
}

// DrainWith is Drain, or DrainMachine if machine is set, with all options.
func (c *Client) DrainWith(ctx context.Context, node string, machine bool, opt api.DrainOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("nodes", node, "drain"),
		options: machineOptions{machine, opt.DryRun, opt.Force}}
	return call[*api.Result](ctx, c, q)
}

// DrainMachine drains all nodes on the machine of a node.
func (c *Client) DrainMachine(ctx context.Context, node string, opt api.ActionOptions) (*api.Result, error) {
	return c.DrainWith(ctx, node, true, api.DrainOptions{DryRun: opt.DryRun})
}

// UndrainMachine lets all nodes on the machine of a node serve volumes again.
func (c *Client) UndrainMachine(ctx context.Context, node string) error {
	q := request{method: http.MethodDelete, path: path("nodes", node, "drain"), options: machineOptions{Machine: true}}
	return c.send(ctx, q, nil)
}

// Retire migrates a node's data to the other nodes, and then removes the node.
func (c *Client) Retire(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("nodes", name, "retirement"), options: opt}
	return call[*api.Result](ctx, c, q)
}

// CancelRetirement keeps a node in the cluster.
func (c *Client) CancelRetirement(ctx context.Context, name string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("nodes", name, "retirement")}, nil)
}

// Sync returns when the node that answers knows of every change that was committed before the call.
// Use it inside Failover, before requests that must not see an outdated state.
func (c *Client) Sync(ctx context.Context) error {
	return c.send(ctx, request{method: http.MethodGet, path: path("sync")}, nil)
}

// Capacity returns the space of the whole cluster.
func (c *Client) Capacity(ctx context.Context) (*api.Capacity, error) {
	return get[*api.Capacity](ctx, c, "capacity")
}

// CapacityFor returns the capacity for new volumes with a layout, a class and a failure domain.
func (c *Client) CapacityFor(ctx context.Context, opt api.CapacityOptions) (*api.Capacity, error) {
	return call[*api.Capacity](ctx, c, request{method: http.MethodGet, path: path("capacity"), options: opt})
}

// Disks lists the disks of all nodes.
func (c *Client) Disks(ctx context.Context) ([]api.Disk, error) {
	return get[[]api.Disk](ctx, c, "disks")
}

// DiskCandidates lists the blank devices of all nodes.
func (c *Client) DiskCandidates(ctx context.Context) (*api.DiskCandidates, error) {
	return get[*api.DiskCandidates](ctx, c, "disks", "candidates")
}

// Disk returns a disk, by id or UUID.
func (c *Client) Disk(ctx context.Context, id string) (*api.Disk, error) {
	return get[*api.Disk](ctx, c, "disks", id)
}

// AddDisk formats a device as a disk. A client with several addresses needs spec.Node.
func (c *Client) AddDisk(ctx context.Context, spec api.DiskSpec) (*api.Disk, error) {
	q := request{method: http.MethodPost, path: path("disks"), body: spec, device: &spec, once: spec.Exclusive}
	return call[*api.Disk](ctx, c, q)
}

// ReplaceDisk replaces a lost or working disk with a device. spec.Node is as for AddDisk.
func (c *Client) ReplaceDisk(ctx context.Context, id string, spec api.ReplacementSpec, opt api.ActionOptions) (
	*api.Result, error) {
	q := request{method: http.MethodPost, path: path("disks", id, "replace"), options: opt, body: &spec,
		device: &spec.DiskSpec, once: spec.Exclusive}
	spec.GiveUp = slices.Clone(spec.GiveUp)
	for i := range spec.GiveUp {
		q.refs = append(q.refs, reference{volume: &spec.GiveUp[i]})
	}
	return call[*api.Result](ctx, c, q)
}

// Evacuate migrates a disk's data to the other disks.
func (c *Client) Evacuate(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("disks", id, "evacuation"), options: opt}
	return call[*api.Result](ctx, c, q)
}

// CancelEvacuation keeps a disk in use.
func (c *Client) CancelEvacuation(ctx context.Context, id string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("disks", id, "evacuation")}, nil)
}

// DeleteDisk removes a disk that holds no data.
func (c *Client) DeleteDisk(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	return remove(ctx, c, request{method: http.MethodDelete, path: path("disks", id), options: opt})
}

// Tokens lists the tokens, without their secrets.
func (c *Client) Tokens(ctx context.Context) ([]api.Token, error) {
	return get[[]api.Token](ctx, c, "tokens")
}

// CreateToken creates a token. If the response is lost, revoke the token and create it again.
func (c *Client) CreateToken(ctx context.Context, spec api.TokenSpec) (*api.NewToken, error) {
	return call[*api.NewToken](ctx, c, request{method: http.MethodPost, path: path("tokens"), body: spec, once: true})
}

// DeleteToken revokes a token.
func (c *Client) DeleteToken(ctx context.Context, name string) error {
	return c.send(ctx, request{method: http.MethodDelete, path: path("tokens", name)}, nil)
}

// Operations lists the operations that have not finished.
func (c *Client) Operations(ctx context.Context) ([]api.Operation, error) {
	return get[[]api.Operation](ctx, c, "operations")
}

// Operation returns an operation, which may have finished.
func (c *Client) Operation(ctx context.Context, id string) (*api.Operation, error) {
	return get[*api.Operation](ctx, c, "operations", id)
}

// Wait waits until an operation has ended, and returns an error unless it is done. It continues to
// wait while the operation is blocked or the cluster does not answer.
func (c *Client) Wait(ctx context.Context, id string) error {
	var op *api.Operation
	var err error
	if !poll.Until(ctx, poll.Forever, func() bool {
		op, err = c.Operation(ctx, id)
		return (err == nil && op.Ended()) || (err != nil && !Temporary(err))
	}) {
		return ctx.Err()
	}
	if err == nil && op.State != api.StateDone {
		return fmt.Errorf("%s: %s", op.Description, strings.TrimSuffix(op.State+": "+op.Message, ": "))
	}
	return err
}
