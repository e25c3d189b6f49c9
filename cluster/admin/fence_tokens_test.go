package admin

import (
	"crypto/tls"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/local/config"
)

func TestAFenceTokenOnlyFencesTheHostsOfItsVolumes(t *testing.T) {
	t.Parallel()
	n := newStorageNode(t, func(c *config.Config) { c.Admin.HTTPS = freeAddr(t) })
	n.expect("POST /v1/hosts", `{"name":"db1","macs":["02:00:00:00:00:01"]}`, 201)
	n.expect("POST /v1/hosts", `{"name":"web","macs":["02:00:00:00:00:02"]}`, 201)
	for _, name := range []string{"shared", "other"} {
		n.expect("POST /v1/volumes", `{"name":"`+name+`","size_bytes":1048576}`, 201)
		n.expect("PUT /v1/volumes/"+name+"/attachments/db1", "", 201)
	}
	n.expect("POST /v1/tokens", `{"name":"f","role":"fence"}`, 400)
	n.expect("POST /v1/tokens", `{"name":"f","role":"admin","scope":{"volumes":["shared"]}}`, 400)
	var token api.NewToken
	text := n.expect("POST /v1/tokens", `{"name":"f","role":"fence","scope":{"volumes":["shared"]}}`, 201)
	if err := json.Unmarshal([]byte(text), &token); err != nil {
		t.Fatal(err)
	}
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	expect := func(request string, want int) {
		t.Helper()
		method, path, _ := strings.Cut(request, " ")
		code, body := ask(t, c, method, "https://"+n.cfg.Admin.HTTPS+path, "", "Authorization", "Bearer "+token.Secret)
		if code != want {
			t.Errorf("%s: %d, want %d: %s", request, code, want, body)
		}
	}
	expect("GET /v1/status", 200)
	expect("DELETE /v1/volumes/shared/attachments/db1", 204)
	expect("PUT /v1/volumes/shared/attachments/db1", 201)
	expect("DELETE /v1/volumes/shared/attachments/web", 204)
	expect("PUT /v1/volumes/shared/attachments/web", 403)
	expect("DELETE /v1/volumes/other/attachments/db1", 403)
	expect("PUT /v1/volumes/other/attachments/db1", 403)
	expect("POST /v1/request", 403)
	for _, r := range allRoutes() {
		if !slices.Contains(fenceRoutes, r.Pattern) {
			expect(regexp.MustCompile(`\{\w+\}`).ReplaceAllString(r.Pattern, "shared"), 403)
		}
	}
}
