package admin

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/local/config"
	"clade/membership"
)

// The requests of programs are accepted. All have a token, so that it is not the reason to refuse.
func TestCrossSiteRequestsAreRefused(t *testing.T) {
	at := freeAddr(t)
	n := newNode(t, func(c *config.Config) { c.Admin.TCP = at; c.Advertise = "store-1.example.org:7770" })
	n.ready()
	bearer := []string{"Authorization", "Bearer " + n.token("ops", membership.RoleAdmin, time.Time{})}
	handoff := `{"kind":"scrub","vol":9}`                                 // of a volume that does not exist: refused by the cluster, with code 409
	old := []string{"User-Agent", "Mozilla/5.0", "Accept-Language", "en"} // a browser that adds no Origin
	for _, c := range []struct {
		name, method, path string
		code               int
		headers            []string
	}{
		{"a program", "GET", lowlevel.PathStatus, 200, nil},
		{"a program's command", "POST", lowlevel.PathRequest, 409, nil},
		{"a program's command as JSON", "POST", lowlevel.PathRequest, 409, []string{"Content-Type", "application/json; charset=utf-8"}},
		{"by the advertised name", "GET", lowlevel.PathStatus, 200, []string{"Host", "store-1.example.org:7771"}},
		{"by the node's name in a domain", "GET", lowlevel.PathStatus, 200, []string{"Host", "n1.example.net", "User-Agent", "curl/8"}},
		{"by a name without a domain", "GET", lowlevel.PathStatus, 200, []string{"Host", "storage:7771", "User-Agent", "curl/8"}},
		{"clade by any name", "GET", lowlevel.PathStatus, 200, []string{"Host", "alias.example.net"}},
		{"Prometheus by any name", "GET", pathMetrics, 200, []string{"Host", "alias.example.net", "User-Agent", "Prometheus/3"}},
		{"an Origin", "POST", lowlevel.PathRequest, 403, []string{"Origin", "http://evil.example"}},
		{"an Origin of its own", "POST", lowlevel.PathRequest, 403, []string{"Origin", "http://" + at}},
		{"a hidden Origin", "GET", lowlevel.PathStatus, 403, []string{"Origin", "null"}},
		{"another Host", "GET", lowlevel.PathStatus, 403, []string{"Host", "evil.example:7771", "User-Agent", "Mozilla/5.0"}},
		{"a name that was pointed here", "GET", lowlevel.PathStatus, 403, []string{"Host", "evil.example", "User-Agent", "Mozilla/5.0", "Accept-Language", "en"}},
		{"the same in curl's name", "GET", lowlevel.PathStatus, 403, []string{"Host", "evil.example", "User-Agent", "curl/8", "Accept-Language", ""}},
		{"the same over a trusted connection", "GET", lowlevel.PathStatus, 403, []string{"Host", "evil.example", "Sec-Fetch-Site", "same-origin", "Sec-Fetch-Mode", "cors"}},
		{"a form", "POST", lowlevel.PathRequest, 403, append([]string{"Content-Type", "application/x-www-form-urlencoded"}, old...)},
		{"a form with files", "POST", lowlevel.PathRequest, 403, append([]string{"Content-Type", "multipart/form-data; boundary=x"}, old...)},
		{"a form as text", "POST", lowlevel.PathRequest, 403, append([]string{"Content-Type", "text/plain;charset=UTF-8"}, old...)},
		{"curl", "POST", lowlevel.PathRequest, 409, []string{"Host", "alias.example.net", "User-Agent", "curl/8", "Accept", "*/*", "Content-Type", "application/x-www-form-urlencoded"}},
		{"Node.js", "POST", lowlevel.PathRequest, 409, []string{"Host", "alias.example.net", "User-Agent", "node", "Accept-Language", "*", "Sec-Fetch-Mode", "cors", "Content-Type", "text/plain;charset=UTF-8"}},
		{"PowerShell", "POST", lowlevel.PathRequest, 409, []string{"Host", "alias.example.net", "User-Agent", "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1.19041.1",
			"Content-Type", "application/x-www-form-urlencoded"}},
		{"a picture", "GET", lowlevel.PathStatus, 403, []string{"Sec-Fetch-Site", "cross-site"}},
		{"faults", "POST", lowlevel.PathFault, 404, nil},
	} {
		code, text := ask(t, http.DefaultClient, c.method, "http://"+at+c.path, handoff,
			append(c.headers, bearer...)...)
		if code != c.code || (code == 403 && !strings.Contains(text, `"refused":true`)) {
			t.Errorf("%s: %d, not %d: %.200s", c.name, code, c.code, text)
		}
	}
	if code, _ := ask(t, n.overSocket(), "POST", "http://node"+lowlevel.PathFault, `{"path":"/none"}`); code != http.StatusConflict {
		t.Errorf("the Unix socket rejects fault injection: %d", code)
	}
}

// An operator installs a certificate for a name that the machine does not know, and opens the web
// UI under that name.
func TestTheWebUIAcceptsTheNamesInItsCertificate(t *testing.T) {
	at, dir := freeAddr(t), t.TempDir()
	cert, key := filepath.Join(dir, "crt"), filepath.Join(dir, "key")
	if err := makeCertificate(cert, key, []string{"storage.example.org", "*.san.example.org"}); err != nil {
		t.Fatal(err)
	}
	newNode(t, func(c *config.Config) { c.Admin.HTTPS, c.Admin.Cert, c.Admin.Key = at, cert, key })
	for host, want := range map[string]int{"storage.example.org": 200, "a.san.example.org:7772": 200, "evil.example": 403, "a.b.san.example.org": 403} {
		code, text := ask(t, insecure, "GET", "https://"+at+"/", "",
			"Host", host, "User-Agent", "Mozilla/5.0", "Accept-Language", "en")
		if code != want {
			t.Errorf("%s: %d, not %d: %.200s", host, code, want, text)
		}
	}
}
