package admin

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"clade/cluster/api"
)

func TestEventsAreSelected(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":1048576}`, 201)
	n.expect("POST /v1/volumes", `{"name":"tmp","size_bytes":1048576}`, 201)
	n.expect("PATCH /v1/volumes/db", `{"name":"shop"}`, 200)
	n.expect("DELETE /v1/volumes/tmp", "", 204)
	n.expect("POST /v1/request", `{"kind":"scrub","vol":9}`, 409)
	events := newClient(t, "", "unix:"+n.socket).Events()
	for q, want := range map[api.EventQuery][]string{
		{Volume: "shop", Kind: "volume_created,volume_deleted"}: {"volume_created done"},
		{Volume: "tmp", Kind: "volume_created,volume_deleted"}:  {"volume_created done", "volume_deleted done"},
		{Volume: "tmp", Kind: "command"}:                        {"command done", "command done"},
		{Severity: "warning", Kind: "command", Since: "1h"}:     {"command failed"},
		{Kind: "command", Limit: 1}:                             {"command failed"},
		{Node: "n1", Kind: "disk"}:                              {"disk done"},
		{Node: "n1", Kind: "command"}:                           {"command done"}, // disk add
		{Since: "2999-01-01T00:00:00Z"}:                         nil,
	} {
		var have []string
		for _, e := range must(events.List(t.Context(), q)).Events {
			have = append(have, e.Kind+" "+e.Outcome)
		}
		if !slices.Equal(have, want) {
			t.Errorf("%+v selects %q, not %q", q, have, want)
		}
	}
	for _, query := range []string{"since=5", "severity=loud", "kind=failovers", "after=7", "limit=-1", "wait=61"} {
		n.expect("GET /v1/events?"+query, "", 400, api.CodeInvalid)
	}
	n.expect("GET /v1/events?volume=typo", "", 404, "clade volume list")
	n.expect("GET /v1/events?node=n9", "", 404, "clade node list")
}

func TestFollowingEventsSurvivesALostResponse(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name":"a","size_bytes":1048576}`, 201)
	var requests atomic.Int32
	flaky := n.proxy(func(w http.ResponseWriter, req *http.Request, node http.Handler) {
		if requests.Add(1) != 2 {
			node.ServeHTTP(w, req)
			return
		}
		node.ServeHTTP(httptest.NewRecorder(), req)
		w.WriteHeader(http.StatusBadGateway)
	})
	var names []string
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	each := func(e api.Event) error {
		if names = append(names, e.Volume); len(names) == 3 {
			cancel()
		} else {
			n.expect("POST /v1/volumes", `{"name":"`+e.Volume+`a","size_bytes":1048576}`, 201)
		}
		return nil
	}
	interruptions := 0
	err := newClient(t, "", flaky).Events().Follow(ctx, api.EventQuery{Kind: api.EventVolumeCreated}, each,
		func(error) { interruptions++ })
	if !errors.Is(err, context.Canceled) || !slices.Equal(names, []string{"a", "aa", "aaa"}) || interruptions != 1 {
		t.Errorf("%v, with %q and %d interruptions", err, names, interruptions)
	}
}
