package client

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"

	"clade/cluster/api"
)

// plans has the digests of dry runs, by the path of their change.
type plans struct {
	mu               sync.Mutex
	shown, confirmed map[string]string
}

type plansKey struct{}

// WithPlans returns a context that remembers the dry runs that are made with it. See Confirm.
func WithPlans(ctx context.Context) context.Context {
	return context.WithValue(ctx, plansKey{}, &plans{shown: map[string]string{}})
}

// Confirm says that the user has agreed to the dry runs so far, in a context from WithPlans. Each
// of their changes then fails with api.CodeChanged if its effect has changed since its dry run.
func Confirm(ctx context.Context) {
	if p, ok := ctx.Value(plansKey{}).(*plans); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.confirmed = maps.Clone(p.shown)
	}
}

// plannedRequest connects a change or its dry run with the digests. The zero value has none.
type plannedRequest struct {
	plans *plans
	path  string
}

type plannedKey struct{}

// AsChange gives a name to the requests that Do sends with the context. A dry run and its change
// must have the same name for Confirm to connect them. Other calls need no name.
func AsChange(ctx context.Context, name string) context.Context {
	p, _ := ctx.Value(plansKey{}).(*plans)
	return context.WithValue(ctx, plannedKey{}, plannedRequest{p, name})
}

// planned returns the context in which to send a request, before its names are resolved.
func planned(ctx context.Context, q *request) context.Context {
	if q.method == http.MethodGet {
		return context.WithValue(ctx, plannedKey{}, plannedRequest{})
	}
	path := strings.Join(q.path, "/")
	if change, isPreview := strings.CutSuffix(path, "/dry-run"); isPreview {
		path = strings.TrimSuffix(change, "/growth") // a growth is an update of the volume
	}
	return AsChange(ctx, path)
}

// doPlanned sends a request with its confirmation, and remembers the digest of a dry run.
func doPlanned(c *http.Client, req *http.Request) (*http.Response, error) {
	x, _ := req.Context().Value(plannedKey{}).(plannedRequest)
	if x.plans == nil {
		return c.Do(req)
	}
	x.plans.mu.Lock()
	digest := x.plans.confirmed[x.path]
	x.plans.mu.Unlock()
	if digest != "" {
		req.Header.Set(api.HeaderConfirm, digest)
	}
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	x.plans.mu.Lock()
	defer x.plans.mu.Unlock()
	if digest := resp.Header.Get(api.HeaderPlan); digest != "" {
		x.plans.shown[x.path] += digest + "." // one question may cover several changes to a path
	} else if resp.StatusCode < http.StatusMultipleChoices {
		delete(x.plans.confirmed, x.path) // the change is made
	}
	return resp, nil
}
