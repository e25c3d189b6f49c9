package admin

import (
	"net/http"
	"strings"
	"testing"

	"clade/cluster/api"
)

// digestOf returns the digest of a dry run.
func (n *node) digestOf(request, body string) string {
	n.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, _ := http.NewRequest(method, "http://node"+path, strings.NewReader(body))
	resp, err := n.overSocket().Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.Header.Get(api.HeaderPlan)
}

func TestAChangeMustBeTheOneThatWasConfirmed(t *testing.T) {
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", `{"name": "db", "size_bytes": 1048576, "thin": true}`, 201)
	n.expect("POST /v1/volumes", `{"name": "log", "size_bytes": 1048576, "thin": true}`, 201)
	n.expect("POST /v1/groups", `{"name": "vm", "volumes": ["log"]}`, 201)
	send := func(request, body, digest string) (int, string) {
		method, path, _ := strings.Cut(request, " ")
		return ask(t, n.overSocket(), method, "http://node"+path, body, api.HeaderConfirm, digest)
	}
	for _, c := range []struct{ dryRun, change, body, otherBody string }{
		{"POST /v1/volumes/db/schedule/dry-run", "PUT /v1/volumes/db/schedule", `{"daily": 7}`, `{"daily": 1}`},
		{"POST /v1/groups/vm/schedule/dry-run", "PUT /v1/groups/vm/schedule", `{"daily": 7}`, `{"daily": 1}`},
		{"POST /v1/volumes/db/growth/dry-run", "PATCH /v1/volumes/db", `{"size_bytes": 2097152}`,
			`{"size_bytes": 4194304}`},
	} {
		digest := n.digestOf(c.dryRun, c.body)
		status, text := send(c.change, c.otherBody, digest)
		if status != 409 || !strings.Contains(text, api.CodeChanged) {
			t.Errorf("%s with another body: %d %s", c.change, status, text)
		}
		if status, text := send(c.change, c.body, digest); status >= 300 {
			t.Errorf("%s: %d %s", c.change, status, text)
		}
	}
	for request, want := range map[string]int{"DELETE /v1/volumes/db": 409, "POST /v1/volumes/db/scrub": 400} {
		if status, text := send(request, "", "nonsense"); status != want {
			t.Errorf("%s: %d %s", request, status, text)
		}
	}
	n.expect("GET /v1/volumes/db", "", 200)
}
