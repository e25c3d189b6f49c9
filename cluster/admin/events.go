package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/events"
	"clade/cluster/core/volref"
	"clade/cluster/daemon/eventlog"
	"clade/cluster/timetext"
	"clade/membership"
)

const defaultEventLimit = 1000

// listEvents needs no leader: the history matters most when the cluster is down.
func (s *Server) listEvents(ctx context.Context, q *api.EventQuery) (*api.EventList, error) {
	filter, err := parseEventFilter(q, time.Now())
	if err != nil {
		return nil, err
	}
	log := s.node.Events()
	limit := cmp.Or(q.Limit, defaultEventLimit)
	ready, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := log.Ready(ready); err != nil {
		return nil, err
	}
	state, err := s.node.State(ready)
	if err != nil {
		return nil, err
	}
	current := volref.Find(volref.Parse(q.Volume, volref.VolumeRoutes), volref.InState(state))
	if v := cmp.Or(current...); v != nil {
		filter.Current = events.About(state, v.ID(), 0)
	}
	if q.After == "" {
		if err := checkEventObjects(log, state, &filter); err != nil {
			return nil, err
		}
		if q.Volume != "" {
			records, _ := log.Records()
			filter.Deleted = records.DeletedAs(q.Volume)
		}
		return log.Newest(filter, limit), nil
	}
	after, valid := eventlog.ParseCursor(q.After)
	if !valid {
		return nil, invalidEventQuery("after must be the cursor of an earlier response")
	}
	wait, cancel := context.WithTimeout(ctx, time.Duration(q.Wait)*time.Second)
	defer cancel()
	return log.Next(wait, filter, after, limit), nil
}

func invalidEventQuery(format string, args ...any) error {
	return &api.Error{Status: http.StatusBadRequest, Code: api.CodeInvalid, Refused: true,
		Message: fmt.Sprintf(format, args...)}
}

func parseEventFilter(q *api.EventQuery, now time.Time) (events.Filter, error) {
	f := events.Filter{Volume: q.Volume, Node: q.Node, Severity: q.Severity}
	if q.Kind != "" {
		f.Kinds = strings.Split(q.Kind, ",")
	}
	for _, kind := range f.Kinds {
		if !slices.Contains(events.Kinds, kind) {
			return f, invalidEventQuery("there is no kind %.40q; the kinds are: %s",
				kind, strings.Join(events.Kinds, ", "))
		}
	}
	if q.Since == "" {
		return f, nil
	}
	since, err := timetext.Parse(q.Since, now)
	if err != nil {
		return f, invalidEventQuery("since: %v", err)
	}
	f.SinceMs = since.First.UnixMilli()
	return f, nil
}

// checkEventObjects rejects a volume or node that neither exists nor has events. An empty list for
// a misspelled name would suggest that nothing has happened.
func checkEventObjects(log *eventlog.Log, s *membership.State, f *events.Filter) error {
	missing := func(what, name string) error {
		return &api.Error{Status: http.StatusNotFound, Code: api.CodeNotFound, Refused: true,
			Message: fmt.Sprintf("there is no %s %.80q, and no event names one; see: clade %s list", what, name, what)}
	}
	hasEvents := func(f events.Filter) bool { return len(log.Newest(f, 1).Events) > 0 }
	switch {
	case f.Volume != "" && f.Current.VolumeID == 0 && !hasEvents(events.Filter{Volume: f.Volume}):
		return missing("volume", f.Volume)
	case f.Node != "" && s.NodeNamed(f.Node) == nil && !hasEvents(events.Filter{Node: f.Node}):
		return missing("node", f.Node)
	}
	return nil
}
