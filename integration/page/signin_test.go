package page

import (
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"clade/cluster/admin"
	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cluster/setup"
	"clade/integration/inprocess"
	"clade/integration/need"
)

// testSignIn: a token opens the web UI over HTTPS until it is revoked, and goes only to the node.
func testSignIn(t *testing.T, b *browser) {
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	cluster, dir := inprocess.New("prod", 9000), t.TempDir()
	cfg := config.Config{Node: "n1", Listen: need.Port(t, "127.0.0.1")}
	cfg.Admin.Page, cfg.Admin.HTTPS = need.Port(t, "127.0.0.1"), need.Port(t, "127.0.0.1")
	check(cluster.Prepare(t.Context(), setup.JoinOptions{Dir: dir, Config: cfg}))
	_, err := cluster.Start(dir, func(opt *daemon.Options) {
		inprocess.RelaxTiming(&opt.Config)
		opt.Admin = admin.Serve(admin.Options{Dir: dir, Config: opt.Config, Log: opt.Log})
	})
	check(err)
	t.Cleanup(cluster.Stop)
	c := &console{browser: b, node: "--dir=" + dir}
	signIn := func(name string) {
		var token []byte
		eventually(t, func() (err error) {
			token, err = exec.Command(program, "token", "create", name, "--role=admin", c.node).Output()
			return err
		})
		c.holds(t, `document.querySelector("#key:not([hidden])")`)
		c.click(t, "#key")
		c.fill(t, "#dialog [name=token]", strings.TrimSpace(string(token)))
		c.submit(t)
		c.holds(t, `document.querySelector("nav [href='#/tokens']")`)
	}
	locked := func() {
		c.shows(t, "#silent h2", "This page needs a token")
		c.counts(t, "nav a, .page", 0)
	}

	check(b.call("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)) // it is self-signed
	c.open(t, "https://"+cfg.Admin.HTTPS)
	locked()
	signIn("remote")
	c.clade(t, "token revoke remote")
	locked()

	c.open(t, "http://"+cfg.Admin.Page)
	c.counts(t, "#health", 1)
	signIn("local")
	cluster.Stop()
	c.shows(t, "#silent h2", "This node does not answer")
	var tokens atomic.Int32
	l, err := net.Listen("tcp", cfg.Admin.Page)
	check(err)
	other := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Authorization") != "" {
			tokens.Add(1)
		}
		w.Write([]byte("{}"))
	})}
	go other.Serve(l)
	defer other.Close()
	if locked(); tokens.Load() > 0 {
		t.Error("the program that has taken the port has received the token")
	}
}
