package client

import (
	"context"
	"net/http"
	"time"

	"clade/cluster/api"
	"clade/cluster/poll"
)

const (
	// followWait is how long a node holds a request open when there is no new event.
	followWait = 10 * time.Second
	// followRetry is the pause after no node has answered.
	followRetry = time.Second
	// followMemory is how many events Follow recognizes at least, when another node repeats them.
	followMemory = 20_000
)

// Events has a Client's calls about the cluster's history. Nodes of releases without events reject
// them with api.CodeNeedsUpgrade.
type Events struct {
	client      *Client
	waitSeconds int // for Follow: well within the client's timeout
}

// Events returns the calls about the cluster's history.
func (c *Client) Events() Events { return Events{c, int(min(followWait, c.timeout/2) / time.Second)} }

// List returns the events that q selects, the oldest first.
func (e Events) List(ctx context.Context, q api.EventQuery) (*api.EventList, error) {
	return call[*api.EventList](ctx, e.client, request{method: http.MethodGet, path: path("events"), options: q})
}

// Follow calls each for the events that q selects, and then for new ones, until ctx ends or each
// returns an error. After the first response it survives the loss of nodes: it continues on another
// node, or waits for one. interrupted, which may be nil, is called when such a wait begins.
func (e Events) Follow(ctx context.Context, q api.EventQuery, each func(api.Event) error,
	interrupted func(error)) error {
	list, err := e.List(ctx, q)
	if err != nil {
		return err
	}
	// Since applies only to the first list: an age would move on during an interruption.
	q.Since, q.Limit, q.Wait = "", 0, e.waitSeconds
	seen, seenBefore := map[string]bool{}, map[string]bool{}
	for {
		if len(seen) >= followMemory {
			seen, seenBefore = map[string]bool{}, seen
		}
		for _, event := range list.Events {
			if seen[event.ID] || seenBefore[event.ID] {
				continue
			}
			seen[event.ID] = true
			if err := each(event); err != nil {
				return err
			}
		}
		q.After = list.Cursor
		if list, err = e.next(ctx, q, interrupted); err != nil {
			return err
		}
	}
}

// next repeats a query until it has an answer that is worth returning.
func (e Events) next(ctx context.Context, q api.EventQuery, interrupted func(error)) (*api.EventList, error) {
	for waiting := false; ; waiting = true {
		list, err := e.List(ctx, q)
		switch {
		case err == nil && (q.Wait > 0 || len(list.Events) > 0):
			return list, nil
		case err != nil && (ctx.Err() != nil || !Temporary(err)):
			return nil, err
		case err != nil && !waiting && interrupted != nil:
			interrupted(err)
		}
		if !poll.Sleep(ctx, followRetry) {
			return nil, ctx.Err()
		}
	}
}
