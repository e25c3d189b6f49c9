package admin

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/admin/rest"
	"clade/cluster/api"
	"clade/cluster/local/config"
	"clade/cluster/local/diskformat"
	"clade/integration/wait"
	"clade/membership"
)

// newStorageNode returns a one-node cluster with one disk.
func newStorageNode(t *testing.T, edit func(*config.Config)) *node {
	t.Helper()
	n := newNode(t, edit)
	n.ready()
	n.expect("POST /v1/disks", fmt.Sprintf(`{"path":%q,"size_bytes":%d}`, n.dir+"/d1.img", diskBytes), 201, `"id":1`)
	return n
}

// expect sends a request through the unix socket as curl -d would, and checks the response.
func (n *node) expect(request, body string, status int, contains ...string) string {
	n.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, text := ask(n.t, n.overSocket(), method, "http://node"+path, body,
		"Content-Type", "application/x-www-form-urlencoded")
	if got != status {
		n.t.Fatalf("%s %.100s: status %d, want %d: %.600s", request, body, got, status, text)
	}
	for _, want := range contains {
		if !strings.Contains(text, want) {
			n.t.Errorf("%s %.100s: the response lacks %s: %.600s", request, body, want, text)
		}
	}
	var e api.Error
	if status >= 400 && (json.Unmarshal([]byte(text), &e) != nil || e.Message == "" || e.Code == "" ||
		!e.Refused || len(text) > 2000) {
		n.t.Errorf("%s: malformed error: %.600s", request, text)
	}
	return text
}

// eventually repeats a GET until its response contains a text.
func (n *node) eventually(path, want string) {
	n.t.Helper()
	wait.For(n.t, path+" contains "+want, func() string {
		_, text := ask(n.t, n.overSocket(), "GET", "http://node"+path, "")
		return text
	}, func(text string) bool { return strings.Contains(text, want) })
}

const (
	dbSpec  = `{"name":"db","size_bytes":67108864}`
	webSpec = `{"name":"web","macs":["02:00:00:00:00:11"]}`
)

func TestVolumeLifecycleWithEveryRequestRepeated(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("GET /v1/volumes", "", 200, "[]")
	n.expect("POST /v1/volumes", dbSpec, 201, `"address":"e7.1"`, `"layout":"1+0"`, `"health":"healthy"`, `"hosts":[]`)
	n.expect("POST /v1/volumes", dbSpec, 200, `"id":1,`)
	n.expect("POST /v1/volumes", `{"name":"db","size_bytes":4096}`, 409, `"code":"exists"`)
	n.expect("POST /v1/volumes", `{"name":"other","size_bytes":4096,"slot":1}`, 409, `"code":"exists"`)
	n.expect("POST /v1/volumes", `{"name":"huge","size_bytes":1099511627776}`, 409, `"code":"no_room"`)
	n.expect("POST /v1/volumes", `{"name":"odd","size_bytes":5000,"thin":true,"access":"nobody"}`, 201,
		`"size_bytes":8192`, `"slot":2`, `"access":"nobody"`)
	n.expect("GET /v1/volumes/e7.1", "", 200, `"name":"db"`)

	n.expect("POST /v1/hosts", webSpec, 201)
	n.expect("POST /v1/hosts", webSpec, 200)
	n.expect("POST /v1/hosts", `{"name":"web","macs":["02:00:00:00:00:12"]}`, 409, `"code":"exists"`)
	n.expect("PUT /v1/hosts/web", `{"macs":["02:00:00:00:00:12"]}`, 200, "00:12")
	n.expect("DELETE /v1/volumes/db/attachments/web", "", 409, `"code":"open_to_all"`)
	n.expect("PUT /v1/volumes/db/attachments/web", "", 201, `"host":"web"`)
	n.expect("PUT /v1/volumes/db/attachments/web", "", 200)
	n.expect("GET /v1/volumes/db/attachments", "", 200, `"host":"web"`)
	n.expect("GET /v1/hosts/web", "", 200, `"volumes":["db"]`)
	n.expect("DELETE /v1/hosts/web", "", 409, `"code":"in_use"`)
	for range 2 {
		n.expect("DELETE /v1/volumes/db/attachments/web", "", 204)
	}
	n.expect("GET /v1/volumes/db", "", 200, `"access":"nobody"`)
	n.expect("DELETE /v1/hosts/web", "", 204)
	n.expect("DELETE /v1/hosts/web", "", 404, `"code":"not_found"`)

	n.expect("PATCH /v1/volumes/db", `{"limit":{"iops":500,"mbps":20},"access":"open","node":"n1"}`, 200, `"open"`)
	n.expect("PATCH /v1/volumes/db", `{"limit":{"iops":0}}`, 200, `"iops":0,"mbps":20`)
	n.expect("PATCH /v1/volumes/db", `{"limit":{"mbps":0},"size_bytes":4096}`, 400, "cannot shrink")
	n.expect("GET /v1/volumes/db", "", 200, `"mbps":20`)
	status, text := ask(t, n.overSocket(), "PATCH", "http://node/v1/volumes/db", `{"size_bytes":134217728}`)
	if status != 200 && status != 202 {
		t.Fatalf("grow: %d %s", status, text)
	}
	n.eventually("/v1/operations/grow-1-134217728", `"state":"done"`)
	n.expect("PATCH /v1/volumes/db", `{"size_bytes":134217728}`, 200, `"size_bytes":134217728`)

	n.expect("PATCH /v1/volumes/odd", `{"name":"db"}`, 409, `"code":"exists"`)
	n.expect("PATCH /v1/volumes/odd", `{"name":"even"}`, 200, `"name":"even"`)
	n.expect("GET /v1/capacity", "", 200, `"provisioned_bytes":134225920`)

	n.expect("DELETE /v1/volumes/db?dry_run=true", "", 200, `"dry_run":true`, "permanently deleted")
	n.expect("DELETE /v1/volumes/db?id=0", "", 400, "id 0")
	n.expect("PUT /v1/volumes/db/attachments/web?seen=0", "", 400, "/v1/sync")
	n.expect("DELETE /v1/volumes/db/attachments/web?seen=0", "", 400, "/v1/sync")
	n.expect("DELETE /v1/volumes/db?id=9", "", 404)
	n.expect("DELETE /v1/volumes/db?id=1", "", 204)
	n.expect("DELETE /v1/volumes/db", "", 404, `"code":"not_found"`)

	n.r.Stop()
	log := n.log.String()
	for _, want := range []string{"disk add", "volume create", "host add web", "volume attach", "volume detach",
		"host remove web", "volume limit", "volume grow"} {
		if !regexp.MustCompile(want + ".*; by the unix socket").MatchString(log) {
			t.Errorf("the audit log lacks %q", want)
		}
	}
	if got := strings.Count(log, `detail="volume delete`); got != 1 {
		t.Errorf("the audit log has %d deletions, want 1:\n%s", got, log)
	}
}

func TestSnapshotsAndCopies(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", dbSpec, 201)
	const name = `<b>"Mö" 100% ?#`
	spec, _ := json.Marshal(api.SnapshotSpec{Name: name})
	path := "/v1/volumes/db/snapshots/" + url.PathEscape(name)
	var s api.Snapshot
	if err := json.Unmarshal([]byte(n.expect("POST /v1/volumes/db/snapshots", string(spec), 201)), &s); err != nil ||
		s.Name != name {
		t.Fatalf("%+v, %v", s, err)
	}
	n.expect("POST /v1/volumes/db/snapshots", string(spec), 200, s.ID)
	n.expect("GET "+path, "", 200, s.ID)
	for range 2 {
		n.expect("PUT "+path+"/export", "", 200, `"address":"e7.2"`)
	}
	n.expect("DELETE "+path+"?dry_run=true", "", 409, `"code":"in_use"`)
	for range 2 {
		n.expect("DELETE "+path+"/export", "", 204)
	}
	n.expect("PUT /v1/volumes/db/schedule", `{"daily":7}`, 200, `"daily":7`)
	n.expect("PUT /v1/volumes/db/schedule", `{}`, 200, `"daily":0`)

	copySpec := fmt.Sprintf(`{"name":"copy","from_snapshot":{"volume":"db","snapshot":%q}}`, s.ID)
	for range 2 {
		if status, text := ask(t, n.overSocket(), "POST", "http://node/v1/volumes", copySpec); status > 202 {
			t.Fatalf("copy: %d %s", status, text)
		}
		var v api.Volume
		if err := json.Unmarshal([]byte(n.expect("GET /v1/volumes/copy", "", 200, `"thin":true`)), &v); err != nil {
			t.Fatal(err)
		}
		n.eventually(fmt.Sprintf("/v1/operations/copy-%d", v.ID), `"state":"done"`)
	}
	n.eventually("/v1/operations", "[]")
	n.expect("POST /v1/volumes", strings.Replace(copySpec, `"copy"`, `"db"`, 1), 409, `"code":"exists"`)

	n.expect("POST "+path+"/rollback?dry_run=true", "", 200, `"dry_run":true`)
	if text := n.expect("GET /v1/volumes/db/snapshots", "", 200); strings.Contains(text, "before-rollback") {
		t.Errorf("the dry run has rolled back: %s", text)
	}
	n.expect("POST "+path+"/rollback", "", 200, `"undo_snapshot":"before-rollback`)
	n.expect("DELETE "+path+"?dry_run=true", "", 200)
	n.expect("DELETE "+path, "", 204)
	n.expect("DELETE "+path, "", 404)
}

func TestDisksAndNodes(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	device := func(name string) string { return fmt.Sprintf(`{"path":%q,"size_bytes":%d}`, n.dir+"/"+name, diskBytes) }
	n.expect("POST /v1/disks", device("d1.img"), 200, `"id":1`)
	n.expect("POST /v1/volumes", dbSpec, 201)
	n.expect("GET /v1/nodes/n1", "", 200, `"leader":true`, `"volumes":["db"]`, `"disks":[1]`, `"may_stop":false`)
	n.expect("DELETE /v1/disks/1?dry_run=true", "", 409, `"code":"in_use"`)
	n.expect("DELETE /v1/nodes/n1?dry_run=true", "", 409, `"code":"in_use"`)
	n.expect("PUT /v1/nodes/n1/retirement?dry_run=true", "", 409)
	n.expect("PUT /v1/disks/1/evacuation?dry_run=true", "", 409)

	n.expect("POST /v1/disks/1/replace?dry_run=true", device("d2.img"), 200, "migrate to it")
	n.expect("GET /v1/disks/2", "", 404)
	n.propose(&membership.SetMoving{Stopped: new(true)})
	for range 2 {
		n.expect("POST /v1/disks/1/replace", device("d2.img"), 202, `"id":"replace-1"`, `"disk":{"id":2`)
	}
	n.expect("GET /v1/operations", "", 200, `"kind":"replace"`, `"total_bytes":67108864`)
	n.propose(&membership.SetMoving{Stopped: new(false)})
	n.eventually("/v1/operations/replace-1", `"state":"done"`)

	n.expect("POST /v1/disks", device("d3.img"), 201, `"id":3`)
	n.expect("PUT /v1/disks/3/evacuation", "", 200, `"state":"done"`)
	for range 2 {
		n.expect("DELETE /v1/disks/3/evacuation", "", 204)
	}
	n.expect("GET /v1/operations/evacuate-3", "", 200, `"state":"cancelled"`)
	n.expect("DELETE /v1/disks/3?dry_run=true", "", 200)
	n.expect("DELETE /v1/disks/3", "", 204)
	if _, _, err := diskformat.ReadState(n.dir + "/d3.img"); err == nil {
		t.Error("the removed disk still has its keys")
	}
	n.expect("POST /v1/disks", device("d4.img"), 201, `"id":4`)
	if err := os.Rename(n.dir+"/d4.img", n.dir+"/unerasable.img"); err != nil {
		t.Fatal(err)
	}
	_, err := newClient(t, "", "unix:"+n.socket).DeleteDisk(t.Context(), "4", api.ActionOptions{})
	if !api.HasCode(err, api.CodeUnfinished) {
		t.Errorf("the removal of a disk that keeps its keys: %v", err)
	}

	n.expect("PUT /v1/nodes/n1/drain?dry_run=true", "", 200, "No other node")
	n.expect("GET /v1/nodes", "", 200, `"draining":false`)
	n.expect("PUT /v1/nodes/n1/drain", "", 202, `"state":"blocked"`)
	n.expect("DELETE /v1/nodes/n1/drain", "", 204)
	n.expect("GET /v1/operations/drain-1", "", 200, `"state":"cancelled"`)
}

func TestBadRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	n.expect("POST /v1/volumes", dbSpec, 201)
	long := strings.Repeat("x", 100_000)
	for _, body := range []string{
		``, `null`, `[]`, `{`, `{"name":"a"}`, `{"size_bytes":4096}`, `{"name":"a","size_bytes":-1}`,
		`{"name":"a","size_bytes":"1GiB"}`, `{"name":"a","size_bytes":18446744073709551615}`,
		`{"name":"a","size_bytes":4096} {}`, `{"name":"a","size_bytes":4096}x`,
		`{"name":"a","size_bytes":4096,"sparse":1}`, `{"name":"a","size_bytes":4096,"Size_Bytes":8192}`,
		`{"name":"e7.3","size_bytes":4096}`, `{"name":"3","size_bytes":4096}`, `{"name":"a b","size_bytes":4096}`,
		`{"name":"a","size_bytes":4096,"slot":256}`, `{"name":"a","size_bytes":4096,"layout":"2"}`,
		`{"name":"` + long + `","size_bytes":4096}`, `{"name":"a","size_bytes":4096,"` + long + `":1}`,
	} {
		n.expect("POST /v1/volumes", body, 400, `"code":"invalid"`)
	}
	n.expect("POST /v1/volumes", strings.Repeat(" ", rest.BodyMax+1), 413, `"code":"too_large"`)
	for _, query := range []string{"dry_run=", "dry_run", "dryrun=true", "dry_run=yes", "dry_run=true;force=true",
		"dry_run=false&dry_run=true"} {
		n.expect("DELETE /v1/volumes/db?"+query, "", 400)
	}
	for _, path := range []string{"db/snapshots/..", "db/.", "/db", "db/snapshots/x/../.."} {
		n.expect("DELETE /v1/volumes/"+path, "", 400, `"code":"invalid"`)
	}
	status, text := ask(t, n.overSocket(), "DELETE", "http://node/v1/volumes/db", "", "If-Match", "7")
	if status != 400 {
		t.Errorf("a deletion with If-Match: %d %s", status, text)
	}
	n.expect("POST "+lowlevel.PathRequest+"?dry_run=true", `{"kind":"delete","vol":1}`, 400, "unknown query parameter")
	n.expect("POST "+lowlevel.PathRequest, `{"kind":"scrub","vol":1,"Kind":"delete"}`, 400, "twice")
	n.expect("GET "+lowlevel.PathSnapshots+"?volume=1&usage=yes", "", 400)
	for _, target := range []string{"/v1/volumes?title=db", lowlevel.PathStatus + "?title=db"} {
		req := must(http.NewRequestWithContext(t.Context(), "GET", "http://node"+target, nil))
		req.Header.Set("If-None-Match", "7")
		resp := must(n.overSocket().Do(req))
		if warnings := resp.Header.Values("Warning"); resp.Body.Close() != nil || len(warnings) != 2 {
			t.Errorf("GET %s: %s with the warnings %q", target, resp.Status, warnings)
		}
	}
	n.expect("DELETE /v1/volumes/db", `{"dry_run":true}`, 400)
	n.expect("PATCH /v1/volumes/db?dry_run=true", `{"size_bytes":134217728}`, 400)
	n.expect("PATCH /v1/volumes/db", `{"limit":{"mbps":-1}}`, 400)
	n.expect("POST /v1/volumes/db/snapshots", `{"name":"a/b"}`, 400)
	n.expect("POST /v1/hosts", `{"name":"h","macs":["nonsense"]}`, 400)
	n.expect("POST /v1/tokens", `{"name":"a b","role":"read"}`, 400)
	n.expect("POST /v1/disks", `{"path":"relative"}`, 400)
	n.expect("POST /v1/volumes", `{"name":"a","size_bytes":4096,"layout":"2+1"}`, 409, `"code":"too_few_nodes"`)
	n.expect("GET /v1/volumes/E7.1", "", 200, `"name":"db"`)
	for _, id := range []string{"drain-x", "evacuate-999", "evacuate-0", "replace-99", "rebuild-99", "retire-9"} {
		n.expect("GET /v1/operations/"+id, "", 404)
	}
	n.expect("GET /v1/nothing", "", 404, `"code":"no_route"`)
	n.expect("PUT /v1/volumes", "", 405)

	const remove = `{"kind":"delete","vol":1}`
	n.expect("POST "+lowlevel.PathRequest, remove+remove, 400, "after the JSON value")
	n.expect("POST "+lowlevel.PathPlan, remove+"]", 400, "after the JSON value")
	n.expect("POST "+lowlevel.PathRequest, `{"kind":"propose","type":"set_draining","body":"eyJub2RlIjoxfXt9"}`, 400,
		"after the JSON value") // {"node":1}{}
	n.expect("POST "+lowlevel.PathRequest, `{"kind":"propose","type":"host_remove","body":{"name":"`+long+`"}}`, 409)
	if text := n.expect("GET /v1/volumes", "", 200, `"size_bytes":67108864`); strings.Count(text, `"serial"`) != 1 {
		t.Errorf("the volumes have changed: %s", text)
	}
}

// The test takes the routes from the router, so it covers every route that is added later.
func TestEveryResourceRouteChecksRoleAndOrigin(t *testing.T) {
	t.Parallel()
	page, https, metrics, open := freeAddr(t), freeAddr(t), freeAddr(t), freeAddr(t)
	n := newNode(t, func(c *config.Config) {
		c.Admin.Page, c.Admin.HTTPS, c.Admin.Metrics, c.Admin.TCP = page, https, metrics, open
	})
	n.ready()
	bearer := map[string]string{}
	for _, role := range membership.Roles {
		var token api.NewToken
		text := n.expect("POST /v1/tokens", fmt.Sprintf(`{"name":%[1]q,"role":%[1]q}`, role), 201)
		if err := json.Unmarshal([]byte(text), &token); err != nil {
			t.Fatal(err)
		}
		bearer[string(role)] = "Bearer " + token.Secret
	}
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	const allowed = 0
	for _, r := range allRoutes() {
		method, path, _ := strings.Cut(r.Pattern, " ")
		path = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(path, "none")
		reader := http.StatusForbidden
		if method == http.MethodGet && !strings.Contains(path, "tokens") {
			reader = allowed
		}
		const auth = "Authorization"
		for _, x := range []struct {
			base    string
			want    int
			headers []string
		}{
			{"https://" + https, 401, nil},
			{"https://" + https, 403, []string{auth, bearer["metrics"]}},
			{"https://" + https, reader, []string{auth, bearer["read"]}},
			{"https://" + https, allowed, []string{auth, bearer["admin"]}},
			{"http://" + page, reader, nil},
			{"http://" + page, allowed, []string{auth, bearer["admin"], "Origin", "http://" + page}},
			{"http://" + page, 403, []string{auth, bearer["admin"], "Origin", "http://other.invalid"}},
			{"https://" + https, 403, []string{auth, bearer["admin"], "Sec-Fetch-Site", "cross-site"}},
			{"http://" + open, reader, nil},
			{"http://" + open, 403, []string{"Origin", "http://other.invalid"}},
			{"http://" + open, 403, []string{"Accept-Language", "en", "Host", "other.invalid"}},
			{"http://" + metrics, 404, nil},
		} {
			got, text := ask(t, c, method, x.base+path, "", x.headers...)
			var e api.Error
			_ = json.Unmarshal([]byte(text), &e) // a response that is no error has no code
			code, denied := map[int]string{401: "unauthorized", 403: "forbidden", 404: "no_route"}[got]
			denied = denied && e.Code == code
			if denied != (x.want != allowed) || (denied && got != x.want) {
				t.Errorf("%s %s with %q: status %d, want %d: %s", method, x.base+path, x.headers, got, x.want, text)
			}
		}
	}
	for request, body := range map[string]string{
		"POST /v1/tokens": `{"name":"mine","role":"admin"}`, "DELETE /v1/tokens/admin": ""} {
		method, path, _ := strings.Cut(request, " ")
		if got, text := ask(t, c, method, "http://"+open+path, body); got != http.StatusForbidden {
			t.Errorf("%s without authentication: %d %s", request, got, text)
		}
	}
	n.expect("POST /v1/tokens", `{"name":"read","role":"read"}`, 409, `"code":"exists"`)
	n.expect("GET /v1/tokens/read", "", 200, `{"name":"read","role":"read","created_ms":`)
	n.expect("DELETE /v1/tokens/read", "", 204)
	n.expect("DELETE /v1/tokens/read", "", 404)
}

func TestVolumesAreFilteredSortedAndPaged(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, nil)
	const spec = `{"name":%[1]q,"slot":%[2]d,"size_bytes":4096,"labels":{"app":"%.2[1]s",%[1]q:"a,b"}}`
	for name, slot := range map[string]int{"db": 10, "db2": 9, "web": 0} {
		n.expect("POST /v1/volumes", fmt.Sprintf(spec, name, slot), 201)
	}
	for query, want := range map[string]string{
		"": "web db2 db", "name=db": "db", "name=db*": "db2 db", "name=d": "", "label=app=db": "db2 db",
		"label=app&label=db=a,b": "db", "label=app=x": "", "limit=2": "web db2", "limit=2&after=e7.9": "db",
	} {
		var list []api.Volume
		var got []string
		err := json.Unmarshal([]byte(n.expect("GET /v1/volumes?"+query, "", 200, "[")), &list)
		for _, v := range list {
			got = append(got, v.Name)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %q: %v", query, got, want, err)
		}
	}
	for _, query := range []string{"name=", "name=[", "label=", "label=app=", "limit=0", "after=db"} {
		n.expect("GET /v1/volumes?"+query, "", 400)
	}
}
