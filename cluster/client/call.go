package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"clade/cluster/admin/service"
	"clade/cluster/api"
)

// request is a request of the resource API.
type request struct {
	method, path string
	options      any // a struct whose fields have query tags, or nil
	body         any
	device       *api.DiskSpec // set if the request formats a device
	copies       bool          // it may wait until data is copied, so it has no timeout
	once         bool          // a repetition would have another result
}

// inProcess is the request of calls that always run package resource in the calling process. An
// attach or detach then carries the log index that it was decided on. So a request that was
// abandoned in a paused node cannot undo a later change, even if the node never learns that its
// caller has gone.
var inProcess = request{}

func path(segments ...string) string {
	for i, s := range segments {
		// Dots are escaped because . and .. would name another resource.
		if segments[i] = url.PathEscape(s); strings.Trim(s, ".") == "" {
			segments[i] = strings.Repeat("%2E", len(s))
		}
	}
	return "/v1/" + strings.Join(segments, "/")
}

func (q *request) target() string {
	if q.options == nil {
		return q.path
	}
	query := url.Values{}
	for field, value := range reflect.ValueOf(q.options).Fields() {
		if !value.IsZero() {
			query.Set(field.Tag.Get("query"), fmt.Sprint(value.Interface()))
		}
	}
	return strings.TrimSuffix(q.path+"?"+query.Encode(), "?")
}

// call sends a request to the first node that answers. If that node lacks the route, call executes
// the same logic as a newer node would, through the node's older routes.
func call[T any](ctx context.Context, c *Client, q request,
	fallback func(context.Context, *service.Service) (T, error)) (out T, _ error) {
	switch {
	case strings.Contains(q.path+"/", "//"):
		return out, rejected("a name is empty")
	case q.device != nil && q.device.Node == "" && len(c.nodes) > 1:
		return out, rejected("name the node of the device: the same path is a different device on each node")
	}
	tryNext := func(err error) bool {
		return neverSent(err) || Temporary(err) && !q.once || api.HasCode(err, api.CodeWrongNode)
	}
	uncertain := false
	err := c.failover(ctx, tryNext, func(node *Client) (err error) {
		ctx := ctx
		if q.device == nil && !q.copies {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, c.timeout)
			defer cancel()
		}
		if q.path != "" {
			err = node.Do(ctx, q.method, q.target(), q.body, &out)
		}
		if q.path == "" || lacksRoute(err) {
			out, err = fallback(ctx, service.New(olderRoutes{node}, nil))
			err = fallbackError(node, err)
		}
		if uncertain && q.method == http.MethodDelete && api.HasCode(err, api.CodeNotFound) {
			return nil // the previous attempt has succeeded
		}
		uncertain = uncertain || Temporary(err) && !neverSent(err)
		return err
	})
	return out, err
}

// sender is call for the requests of a feature that older nodes do not have at all.
type sender func(ctx context.Context, q request, out any) error

func newSender(c *Client, feature string) sender {
	return func(ctx context.Context, q request, out any) error {
		raw, err := call(ctx, c, q, func(context.Context, *service.Service) (json.RawMessage, error) {
			return nil, needsUpgrade(feature)
		})
		if err != nil || raw == nil {
			return err
		}
		return json.Unmarshal(raw, out)
	}
}

// remove is call for a deletion, whose response has no body unless it is a dry run.
func remove(ctx context.Context, c *Client, q request,
	fallback func(context.Context, *service.Service) (*api.Result, error)) (*api.Result, error) {
	result, err := call(ctx, c, q, fallback)
	if result == nil && err == nil {
		result = &api.Result{}
	}
	return result, err
}

// perform is call for a request without a result.
func perform(ctx context.Context, c *Client, q request, fallback func(context.Context, *service.Service) error) error {
	_, err := call(ctx, c, q, func(ctx context.Context, s *service.Service) (struct{}, error) {
		return struct{}{}, fallback(ctx, s)
	})
	return err
}

// withoutFlag drops the flag that says whether a resource is new, which a repeated request loses.
func withoutFlag[T any](value T, _ bool, err error) (T, error) { return value, err }

func rejected(message string) error {
	return &api.Error{Status: http.StatusBadRequest, Message: message, Refused: true, Code: api.CodeInvalid}
}

// lacksRoute tells a missing route from a missing resource, whose error has a code.
func lacksRoute(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Code == "" && (e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed)
}

// fallbackError gives an error of package resource the form that it would have had over HTTP.
func fallbackError(node *Client, err error) error {
	_, unreachable := errors.AsType[*UnreachableError](err)
	_, noToken := errors.AsType[tokenError](err)
	switch {
	case err == nil, unreachable, noToken:
		return err
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return &UnreachableError{node.Address(), err}
	}
	return service.AsError(err)
}
