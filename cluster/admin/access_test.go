package admin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/token"
	"clade/integration/wait"
	"clade/membership"
)

// insecure is a client that accepts any certificate.
var insecure = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// propose commits a command through the unix socket.
func (n *node) propose(b membership.Body) {
	n.t.Helper()
	n.post(lowlevel.PathRequest, proposal(b))
}

// proposal returns the body of a request that proposes a command.
func proposal(b membership.Body) string {
	q := wire.AdminRequest{Kind: "propose", Type: b.CommandType(), Body: must(json.Marshal(b))}
	return string(must(json.Marshal(q)))
}

// post sends a request that must succeed through the unix socket.
func (n *node) post(path, body string) {
	n.t.Helper()
	if code, text := ask(n.t, n.overSocket(), "POST", "http://node"+path, body); code != http.StatusOK {
		n.t.Fatalf("%s %s: %d %s", path, body, code, text)
	}
}

// token creates a token, and returns its secret.
func (n *node) token(name string, role membership.Role, expires time.Time) string {
	n.t.Helper()
	secret, hash := token.New()
	t := membership.Token{Name: name, Role: role, Hash: hash}
	if !expires.IsZero() {
		t.ExpiresMs = expires.UnixMilli()
	}
	n.propose(&membership.TokenCreate{Token: t})
	return secret
}

func TestPermissionsByListenerAndRole(t *testing.T) {
	page, https, metrics, open := freeAddr(t), freeAddr(t), freeAddr(t), freeAddr(t)
	n := newNode(t, func(c *config.Config) {
		c.Admin.Page, c.Admin.HTTPS, c.Admin.Metrics, c.Admin.TCP = page, https, metrics, open
	})
	n.ready()
	admin, read, scrape := n.token("ops", membership.RoleAdmin, time.Time{}), n.token("wall", membership.RoleRead, time.Time{}), n.token("prom", membership.RoleMetrics, time.Time{})
	old, gone := n.token("old", membership.RoleAdmin, time.Now().Add(-time.Minute)), n.token("gone", membership.RoleAdmin, time.Time{})
	n.propose(&membership.TokenRevoke{Name: "gone"})
	const scrub = `{"kind":"scrub","vol":9}` // no such volume: 409 proves that it was authorized
	for _, c := range []struct {
		who, base, token                             string
		health, metrics, status, tokens, act, faults int
	}{
		{"anybody at the page", "http://" + page, "", 200, 200, 200, 403, 403, 404},
		{"an admin at the page", "http://" + page, admin, 200, 200, 200, 200, 409, 404},
		{"anybody over https", "https://" + https, "", 200, 401, 401, 401, 401, 404},
		{"a scraper over https", "https://" + https, scrape, 200, 200, 403, 403, 403, 404},
		{"a reader over https", "https://" + https, read, 200, 200, 200, 403, 403, 404},
		{"an admin over https", "https://" + https, admin, 200, 200, 200, 200, 409, 404},
		{"an expired token", "https://" + https, old, 401, 401, 401, 401, 401, 401},
		{"a revoked token", "https://" + https, gone, 401, 401, 401, 401, 401, 401},
		{"a wrong token at the page", "http://" + page, "clade_X", 401, 401, 401, 401, 401, 401},
		{"anybody at the metrics", "http://" + metrics, "", 200, 200, 404, 404, 404, 404},
		{"anybody at admin.tcp", "http://" + open, "", 200, 200, 200, 403, 403, 404},
		{"an admin at admin.tcp", "http://" + open, admin, 200, 200, 200, 200, 409, 404},
	} {
		var headers []string
		if c.token != "" {
			headers = []string{"Authorization", "Bearer " + c.token}
		}
		for _, x := range []struct {
			method, path, body string
			want               int
		}{{"GET", pathHealth, "", c.health}, {"GET", pathMetrics, "", c.metrics}, {"GET", lowlevel.PathStatus, "", c.status}, {"GET", lowlevel.PathTokens, "", c.tokens},
			{"POST", lowlevel.PathRequest, scrub, c.act}, {"POST", lowlevel.PathFault, `{"path":"x"}`, c.faults}} {
			code, text := 0, ""
			wait.Until(t, c.who+" gets an answer at "+x.path, func() bool {
				code, text = ask(t, insecure, x.method, c.base+x.path, x.body, headers...)
				return code != http.StatusServiceUnavailable // the lease may expire if the machine stalls
			})
			if code != x.want {
				t.Errorf("%s: %s %s: %d, not %d: %.200s", c.who, x.method, x.path, code, x.want, text)
			}
			for _, secret := range []string{admin, read, scrape} {
				if strings.Contains(text, secret) {
					t.Errorf("%s: %s leaks a token", c.who, x.path)
				}
			}
		}
	}
}

// Even without a certificate, a client reveals its token only to a node that already knows the
// token.
func TestATokenIsSentOnlyToNodes(t *testing.T) {
	at := freeAddr(t)
	n := newNode(t, func(c *config.Config) { c.Admin.HTTPS = at })
	n.ready()
	secret := n.token("ops", membership.RoleAdmin, time.Time{})
	status := func(address, secret string) error {
		return newClient(t, secret, address).Do(t.Context(), "GET", lowlevel.PathStatus, nil, nil)
	}
	if err := status("https://"+at, secret); err != nil {
		t.Errorf("the node: %v", err)
	}
	if err := status("https://"+at, "clade_OTHER"); !errors.Is(err, client.ErrNoProof) {
		t.Errorf("a token of another cluster: %v", err)
	}
	// A man in the middle forwards all requests to the node, over its own connection.
	heard := ""
	between := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		heard += req.Header.Get("Authorization")
		resp, err := insecure.Get("https://" + at + req.URL.String())
		if err != nil {
			t.Error(err)
			return
		}
		defer resp.Body.Close()
		w.WriteHeader(resp.StatusCode)
		io.Copy(w, resp.Body)
	}))
	defer between.Close()
	if err := status(between.URL, secret); !errors.Is(err, client.ErrNoProof) {
		t.Errorf("the man in the middle is trusted: %v", err)
	}
	if heard != "" {
		t.Errorf("the man in the middle received %q", heard)
	}
	plain := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		heard += req.Header.Get("Authorization")
	}))
	defer plain.Close()
	if err := status(plain.URL, secret); err != nil || heard != "" {
		t.Errorf("the token goes over plain HTTP: %q, %v", heard, err)
	}
}

// curl and Prometheus need a CA. The certificate does not change across restarts.
func TestTheNodesCertificateServesAsCA(t *testing.T) {
	at := freeAddr(t)
	n := newNode(t, func(c *config.Config) { c.Admin.HTTPS = at })
	before, err := os.ReadFile(filepath.Join(n.dir, certFile))
	if err != nil {
		t.Fatal(err)
	}
	if key, err := os.Stat(filepath.Join(n.dir, keyFile)); err != nil || key.Mode().Perm() != 0o600 {
		t.Errorf("the key is open to others: %v, %v", key, err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(before)
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: pool}}}
	if code, text := ask(t, c, "GET", "https://"+at+pathHealth, ""); code == http.StatusUnauthorized {
		t.Errorf("%d %s", code, text)
	}
	_, port, _ := net.SplitHostPort(at)
	if code, text := ask(t, c, "GET", "https://localhost:"+port+pathHealth, ""); code == http.StatusUnauthorized {
		t.Errorf("%d %s", code, text)
	}
	n.r.Stop()
	if err := n.start(); err != nil {
		t.Fatal(err)
	}
	defer n.r.Stop()
	if after, err := os.ReadFile(filepath.Join(n.dir, certFile)); err != nil || string(after) != string(before) {
		t.Error("the certificate changed across a restart")
	}
}

// A power failure may leave an empty file. A certificate that the operator has configured is never
// replaced: the node reports an error instead.
func TestADamagedCertificateIsRegenerated(t *testing.T) {
	s := &Server{opt: Options{Dir: t.TempDir()}, log: slog.New(slog.DiscardHandler)}
	for _, name := range []string{certFile, keyFile, certFile} {
		if _, err := s.newCertificate(); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(s.opt.Dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.newCertificate(); err != nil {
		t.Fatal(err)
	}
	s.opt.Config.Admin.Cert, s.opt.Config.Admin.Key = filepath.Join(t.TempDir(), "own.crt"), filepath.Join(s.opt.Dir, keyFile)
	if err := os.WriteFile(s.opt.Config.Admin.Cert, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var refused *refusal.Error
	if _, err := s.newCertificate(); !errors.As(err, &refused) || !strings.Contains(refused.Next, "admin.cert") {
		t.Errorf("the operator's certificate: %v", err)
	}
	if raw, err := os.ReadFile(s.opt.Config.Admin.Cert); err != nil || len(raw) != 0 {
		t.Errorf("the operator's file was changed: %v", err)
	}
}

func TestHealthzReportsAReadyNode(t *testing.T) {
	n := newNode(t, nil)
	n.ready()
	if code, text := ask(t, n.overSocket(), "GET", "http://node"+pathHealth, ""); code != http.StatusOK || text != "ok\n" {
		t.Errorf("%d %q", code, text)
	}
}

// The log records the command, its origin and its result on one line, without secrets.
func TestCommandsAreAudited(t *testing.T) {
	at := freeAddr(t)
	n := newNode(t, func(c *config.Config) { c.Admin.HTTPS = at })
	n.ready()
	token := n.token("ops", membership.RoleAdmin, time.Time{})
	create := proposal(&membership.Create{Name: "a\nb\x1b[31m", Slot: 1})
	code, text := ask(t, insecure, "POST", "https://"+at+lowlevel.PathRequest, create, "Authorization", "Bearer "+token)
	if code != http.StatusConflict {
		t.Errorf("a volume with such a name: %d %s", code, text)
	}
	n.propose(&membership.SetDraining{Node: 1, On: true})
	n.r.Stop() // flushes the log
	log := n.log.String()
	for _, want := range []string{"token create ops --role admin; by the unix socket, user ", "volume create a\\\\nb", "by token ops, from 127.0.0.1, through node n1: failed: ",
		"drain n1; by the unix socket, user ", "through node n1: done"} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
	if strings.Contains(log, token) || strings.Contains(log, "\x1b") {
		t.Error("the log contains a secret or a terminal escape sequence")
	}
}

func TestUnsafeAddressesAreRefused(t *testing.T) {
	for _, c := range []config.Admin{{Page: "10.0.0.1:8770"}, {Page: ":8770"}, {Page: "0.0.0.0:8770"}, {Cert: "x"}} {
		var refused *refusal.Error
		if err := check(&c); !errors.As(err, &refused) || refused.Next == "" {
			t.Errorf("%+v: %v", c, err)
		}
	}
	for _, at := range []string{"", "none", "localhost:1", "127.0.0.2:1", "[::1]:1"} {
		if err := check(&config.Admin{Page: at}); err != nil {
			t.Errorf("%q: %v", at, err)
		}
	}
}

func TestOnlyAWrongTokenIsUnauthorized(t *testing.T) {
	t.Parallel()
	at := freeAddr(t)
	n := newNode(t, func(c *config.Config) { c.Admin.HTTPS = at })
	n.ready()
	local := newClient(t, "", "unix:"+n.socket)
	secret := must(local.CreateToken(t.Context(), api.TokenSpec{Name: "a", Role: "read"})).Secret
	must(newClient(t, secret, at).Nodes(t.Context())) // an address without a scheme
	for scheme, want := range map[string]int{"bearer ": 200, "Bearer x": 401, "Basic ": 401} {
		got, text := ask(t, insecure, "GET", "https://"+at+"/v1/nodes", "", "Authorization", scheme+secret)
		if got != want {
			t.Errorf("%q: %d %s", scheme, got, text)
		}
	}
	busy, stop := context.WithCancel(t.Context()) // as if the core did not answer in time
	stop()
	_, denied := new(knownTokens).find(busy, backend{&Server{node: n.r}}, func(membership.Token) bool { return false })
	if denied.Status != http.StatusServiceUnavailable || denied.Refused {
		t.Errorf("a node that cannot check the token: %+v", denied)
	}
}
