package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"clade/cluster/api"
)

// request is a request of the resource API.
type request struct {
	method  string
	path    []string // the segments after /v1, not escaped
	options any      // a struct whose fields have query tags, a pointer to one, or nil
	body    any

	device *api.DiskSpec // set if the request formats a device
	copies bool          // it may wait until data is copied, so it has no timeout
	once   bool          // a repetition would have another result
	refs   []reference   // names in the body or the options, which pin resolves as well
	nodeID uint64        // set by pin, if the path names a node

	hosts         []string            // the hosts that it attaches, detaches or depends on
	hostAddresses map[string][]string // set by pin
	delivered     bool                // an attempt has been sent

	// seen points into the options or the body of an attach or a detach, which then carries the log
	// index that it was decided on. So a request that was abandoned in a paused node cannot undo a
	// later change, even if the node never learns that its caller has gone.
	seen *uint64
}

func path(segments ...string) []string { return segments }

func (q *request) query() url.Values {
	query := url.Values{}
	if q.nodeID != 0 {
		query.Set("id", fmt.Sprint(q.nodeID))
	}
	if q.options == nil {
		return query
	}
	for field, value := range reflect.Indirect(reflect.ValueOf(q.options)).Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("query"), ",")
		if list, ok := value.Interface().([]string); ok {
			query[name] = list
		} else if !value.IsZero() {
			query.Set(name, fmt.Sprint(value.Interface()))
		}
	}
	return query
}

func (q *request) target() string {
	target := "/v1"
	for _, s := range q.path {
		if strings.Trim(s, ".") == "" { // . and .. would name another resource
			target += "/" + strings.Repeat("%2E", len(s))
		} else {
			target += "/" + url.PathEscape(s)
		}
	}
	return strings.TrimSuffix(target+"?"+q.query().Encode(), "?")
}

func (q *request) changes() bool { return q.method != http.MethodGet && !q.query().Has("dry_run") }

// sender is all that a group of calls, such as Replication, needs of its Client.
type sender interface {
	send(ctx context.Context, q request, out any) error
}

// get reads a resource or a list.
func get[T any](ctx context.Context, c sender, segments ...string) (T, error) {
	return call[T](ctx, c, request{method: http.MethodGet, path: segments})
}

// call sends a request and returns its response.
func call[T any](ctx context.Context, c sender, q request) (out T, _ error) {
	err := c.send(ctx, q, &out)
	return out, err
}

// remove is call for a change whose response may have no body, as that of a deletion.
func remove(ctx context.Context, c sender, q request) (*api.Result, error) {
	result := &api.Result{}
	if err := c.send(ctx, q, result); err != nil {
		return nil, err
	}
	return result, nil
}

// Run sends an operation about the named objects. The operation says which options and which body
// it takes; otherwise they are nil.
func (c *Client) Run(ctx context.Context, op api.Op, options, body any, names ...string) (*api.Result, error) {
	method, route, _ := strings.Cut(op.Route, " /v1/")
	if strings.Count(route, "{") != len(names) {
		return nil, rejected("wrong number of names for " + op.Route)
	}
	q := request{method: method, path: strings.Split(route, "/"), options: options, body: body,
		once: method == http.MethodPost}
	for i, segment := range q.path {
		if strings.HasPrefix(segment, "{") {
			q.path[i], names = names[0], names[1:]
		}
	}
	return remove(ctx, c, q)
}

// send sends a request to the first node that answers, and decodes the response into out, which
// may be nil.
func (c *Client) send(ctx context.Context, q request, out any) error {
	ctx = planned(ctx, &q)
	switch {
	case slices.Contains(q.path, ""):
		return rejected("a name is empty")
	case q.device != nil && q.device.Node == "" && len(c.nodes) > 1:
		return rejected("name the node of the device: the same path is a different device on each node")
	case q.changes() && len(c.nodes) > 1:
		if err := c.Failover(ctx, func(node *Client) error { return q.pin(ctx, node) }); err != nil {
			return err
		}
	}
	tryNext := func(err error) bool {
		return neverSent(err) || (Temporary(err) && !q.once) || api.HasCode(err, api.CodeWrongNode)
	}
	var unknown, last error // the first attempt that may have changed something, and the last one
	err := failover(ctx, c, tryNext, func(node *Client) error {
		last = supported(q.attempt(ctx, node, out), q.target())
		if unknown == nil && q.changes() && Temporary(last) && !neverSent(last) {
			unknown = last
		}
		return last
	})
	switch {
	case err == nil || unknown == nil:
		return err
	case q.method == http.MethodDelete && (api.HasCode(last, api.CodeNotFound) || (q.once && q.isGone(ctx, c))):
		return nil // the attempt whose response was lost has succeeded
	case last == unknown: //nolint:errorlint // the same attempt, not the same kind of error
		return fmt.Errorf("outcome unknown: %w", unknown)
	}
	// A later rejection says nothing about the earlier attempt, so it is only quoted.
	return fmt.Errorf("outcome unknown: %w; the last repetition failed: %s", unknown, last.Error())
}

// attempt sends the request to one node.
func (q *request) attempt(ctx context.Context, node *Client, out any) error {
	if q.device == nil && !q.copies {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, node.timeout)
		defer cancel()
	}
	if q.seen == nil || *q.seen != 0 { // the caller may have decided on an index of its own
		return q.deliver(ctx, node, out)
	}
	defer func() { *q.seen = 0 }()
	for {
		now, err := get[api.Synced](ctx, node, "sync")
		if err != nil {
			return err
		}
		*q.seen = now.Applied
		if err := q.deliver(ctx, node, out); !api.HasCode(err, api.CodeChanged) {
			return err
		}
	}
}

// supported turns the error for a route that the node lacks into advice to upgrade.
func supported(err error, target string) error {
	if !api.HasCode(err, api.CodeNoRoute) {
		return err
	}
	const next = "upgrade all nodes, then run: clade upgrade finish"
	route, _, _ := strings.Cut(target, "?")
	return &api.Error{Status: http.StatusConflict, Refused: true, Code: api.CodeNeedsUpgrade, Next: next,
		Message: fmt.Sprintf("the node runs an older release, which lacks %s; %s", route, next)}
}

func rejected(message string) error {
	return &api.Error{Status: http.StatusBadRequest, Message: message, Refused: true, Code: api.CodeInvalid}
}
