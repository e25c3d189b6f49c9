package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// Hosts lists the registered hosts.
func (c *Client) Hosts(ctx context.Context) ([]api.Host, error) {
	q := request{method: http.MethodGet, path: path("hosts")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Host, error) {
		return s.Hosts(ctx)
	})
}

// Host returns a host.
func (c *Client) Host(ctx context.Context, name string) (*api.Host, error) {
	q := request{method: http.MethodGet, path: path("hosts", name)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Host, error) {
		return s.Host(ctx, name)
	})
}

// CreateHost registers a host. It fails if the host is registered with other addresses.
func (c *Client) CreateHost(ctx context.Context, spec api.HostSpec) (*api.Host, error) {
	q := request{method: http.MethodPost, path: path("hosts"), body: spec}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Host, error) {
		return withoutFlag(s.PutHost(ctx, spec, false))
	})
}

// PutHost registers a host, or replaces its addresses.
func (c *Client) PutHost(ctx context.Context, spec api.HostSpec) (*api.Host, error) {
	q := request{method: http.MethodPut, path: path("hosts", spec.Name), body: api.HostUpdate{MACs: spec.MACs}}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Host, error) {
		return withoutFlag(s.PutHost(ctx, spec, true))
	})
}

// DeleteHost unregisters a host that is attached to no volume.
func (c *Client) DeleteHost(ctx context.Context, name string) error {
	q := request{method: http.MethodDelete, path: path("hosts", name)}
	return perform(ctx, c, q, func(ctx context.Context, s *service.Service) error {
		return s.DeleteHost(ctx, name)
	})
}

// Nodes lists the nodes.
func (c *Client) Nodes(ctx context.Context) ([]api.Node, error) {
	q := request{method: http.MethodGet, path: path("nodes")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Node, error) {
		return s.Nodes(ctx)
	})
}

// Node returns a node.
func (c *Client) Node(ctx context.Context, name string) (*api.Node, error) {
	q := request{method: http.MethodGet, path: path("nodes", name)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Node, error) {
		return s.Node(ctx, name)
	})
}

// DeleteNode removes a node that holds no data.
func (c *Client) DeleteNode(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("nodes", name), options: opt}
	return remove(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.DeleteNode(ctx, name, opt)
	})
}

// Drain makes a node hand its volumes off to other nodes.
func (c *Client) Drain(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("nodes", name, "drain"), options: opt}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.Drain(ctx, name, opt)
	})
}

// Undrain lets a node serve volumes again.
func (c *Client) Undrain(ctx context.Context, name string) error {
	q := request{method: http.MethodDelete, path: path("nodes", name, "drain")}
	return perform(ctx, c, q, func(ctx context.Context, s *service.Service) error {
		return s.Undrain(ctx, name)
	})
}

// Retire migrates a node's data to the other nodes, and then removes the node.
func (c *Client) Retire(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("nodes", name, "retirement"), options: opt}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.Retire(ctx, name, opt)
	})
}

// CancelRetirement keeps a node in the cluster.
func (c *Client) CancelRetirement(ctx context.Context, name string) error {
	q := request{method: http.MethodDelete, path: path("nodes", name, "retirement")}
	return perform(ctx, c, q, func(ctx context.Context, s *service.Service) error {
		return s.CancelRetirement(ctx, name)
	})
}

// Sync returns when the node that answers knows of every change that was committed before the call.
// Use it inside Failover, before requests that must not see an outdated state.
func (c *Client) Sync(ctx context.Context) error {
	return perform(ctx, c, inProcess, func(ctx context.Context, s *service.Service) error { return s.Sync(ctx) })
}

// Capacity returns the space of the whole cluster.
func (c *Client) Capacity(ctx context.Context) (*api.Capacity, error) {
	q := request{method: http.MethodGet, path: path("capacity")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Capacity, error) {
		return s.Capacity(ctx)
	})
}

// Disks lists the disks of all nodes.
func (c *Client) Disks(ctx context.Context) ([]api.Disk, error) {
	q := request{method: http.MethodGet, path: path("disks")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Disk, error) {
		return s.Disks(ctx)
	})
}

// Disk returns a disk, by id or UUID.
func (c *Client) Disk(ctx context.Context, id string) (*api.Disk, error) {
	q := request{method: http.MethodGet, path: path("disks", id)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Disk, error) {
		return s.Disk(ctx, id)
	})
}

// AddDisk formats a device as a disk. A client with several addresses needs spec.Node.
func (c *Client) AddDisk(ctx context.Context, spec api.DiskSpec) (*api.Disk, error) {
	q := request{method: http.MethodPost, path: path("disks"), body: spec, device: &spec, once: spec.Exclusive}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Disk, error) {
		return withoutFlag(s.AddDisk(ctx, spec))
	})
}

// ReplaceDisk replaces a lost or working disk with a device. spec.Node is as for AddDisk.
func (c *Client) ReplaceDisk(ctx context.Context, id string, spec api.ReplacementSpec, opt api.ActionOptions) (
	*api.Result, error) {
	q := request{method: http.MethodPost, path: path("disks", id, "replace"), options: opt, body: spec,
		device: &spec.DiskSpec, once: spec.Exclusive}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.ReplaceDisk(ctx, id, spec, opt)
	})
}

// Evacuate migrates a disk's data to the other disks.
func (c *Client) Evacuate(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodPut, path: path("disks", id, "evacuation"), options: opt}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.Evacuate(ctx, id, opt)
	})
}

// CancelEvacuation keeps a disk in use.
func (c *Client) CancelEvacuation(ctx context.Context, id string) error {
	q := request{method: http.MethodDelete, path: path("disks", id, "evacuation")}
	return perform(ctx, c, q, func(ctx context.Context, s *service.Service) error {
		return s.CancelEvacuation(ctx, id)
	})
}

// DeleteDisk removes a disk that holds no data.
func (c *Client) DeleteDisk(ctx context.Context, id string, opt api.ActionOptions) (*api.Result, error) {
	q := request{method: http.MethodDelete, path: path("disks", id), options: opt}
	return remove(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Result, error) {
		return s.DeleteDisk(ctx, id, opt)
	})
}

// Tokens lists the tokens, without their secrets.
func (c *Client) Tokens(ctx context.Context) ([]api.Token, error) {
	q := request{method: http.MethodGet, path: path("tokens")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Token, error) {
		return s.Tokens(ctx)
	})
}

// CreateToken creates a token. If the response is lost, revoke the token and create it again.
func (c *Client) CreateToken(ctx context.Context, spec api.TokenSpec) (*api.NewToken, error) {
	q := request{method: http.MethodPost, path: path("tokens"), body: spec, once: true}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.NewToken, error) {
		return s.CreateToken(ctx, spec)
	})
}

// DeleteToken revokes a token.
func (c *Client) DeleteToken(ctx context.Context, name string) error {
	q := request{method: http.MethodDelete, path: path("tokens", name)}
	return perform(ctx, c, q, func(ctx context.Context, s *service.Service) error {
		return s.DeleteToken(ctx, name)
	})
}

// Operations lists the operations that have not finished.
func (c *Client) Operations(ctx context.Context) ([]api.Operation, error) {
	q := request{method: http.MethodGet, path: path("operations")}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) ([]api.Operation, error) {
		return s.Operations(ctx)
	})
}

// Operation returns an operation, which may have finished.
func (c *Client) Operation(ctx context.Context, id string) (*api.Operation, error) {
	q := request{method: http.MethodGet, path: path("operations", id)}
	return call(ctx, c, q, func(ctx context.Context, s *service.Service) (*api.Operation, error) {
		return s.Operation(ctx, id)
	})
}

const waitInterval = 200 * time.Millisecond

// Wait waits until an operation has ended, and returns an error unless it is done. It continues to
// wait while the operation is blocked or the cluster does not answer.
func (c *Client) Wait(ctx context.Context, id string) error {
	for {
		op, err := c.Operation(ctx, id)
		switch {
		case err != nil && !Temporary(err):
			return err
		case err == nil && op.State == api.StateDone:
			return nil
		case err == nil && op.Ended():
			return fmt.Errorf("%s: %s", op.Description, strings.TrimSuffix(op.State+": "+op.Message, ": "))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(waitInterval):
		}
	}
}
