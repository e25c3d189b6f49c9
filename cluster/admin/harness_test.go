package admin

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cluster/setup"
	"clade/integration/inprocess"
	"clade/integration/need"
	"clade/integration/wait"
)

// node is an in-process single-node cluster with its admin API.
type node struct {
	t       *testing.T
	cluster *inprocess.Cluster
	dir     string
	cfg     config.Config
	socket  string
	r       *daemon.Runtime
	log     bytes.Buffer // to be read when the node has stopped
}

// newNode creates a cluster and starts its node. edit configures the admin API.
func newNode(t *testing.T, edit func(*config.Config)) *node {
	t.Helper()
	n := &node{t: t, cluster: inprocess.New("lab", 9000), dir: t.TempDir()}
	n.cfg = config.Config{Node: "n1", Listen: "127.0.0.1:7770", Admin: config.Admin{Socket: filepath.Join(t.TempDir(), "s")}}
	if edit != nil {
		edit(&n.cfg)
	}
	if err := n.cluster.Prepare(t.Context(), setup.JoinOptions{Dir: n.dir, Config: n.cfg}); err != nil {
		t.Fatal(err)
	}
	if err := n.start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n.cluster.Stop()
		if t.Failed() {
			t.Logf("the node's log:\n%s", n.log.String())
		}
	})
	return n
}

func (n *node) start() error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	n.r, err = n.cluster.Start(n.dir, func(opt *daemon.Options) {
		inprocess.RelaxTiming(&opt.Config)
		n.cfg, n.socket = opt.Config, config.SocketPath(n.dir, opt.Config)
		opt.Listener, opt.Log, opt.FaultSocket = listener, slog.New(slog.NewTextHandler(&n.log, nil)), true
		opt.Admin = Serve(Options{Dir: n.dir, Config: n.cfg, Log: opt.Log, Faults: true})
	})
	return err
}

// diskBytes is small, because formatting writes the whole journal and opening a disk reads it.
const diskBytes = 256 << 20

// patience is the timeout for expected events. It is generous, because only failing tests reach it.
const patience = 2 * time.Minute

// freeAddr returns a loopback address that is reserved for the test.
func freeAddr(t *testing.T) string { return need.Port(t, "127.0.0.1") }

// overSocket is a client of the unix socket.
func (n *node) overSocket() *http.Client {
	return &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", n.socket)
	}}}
}

// ask sends a request, and returns the status code and body. headers alternates names and values,
// and may include Host.
func ask(t *testing.T, c *http.Client, method, url, body string, headers ...string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		if headers[i] == "Host" {
			req.Host = headers[i+1]
		}
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// ready waits until the node's health check passes.
func (n *node) ready() {
	n.t.Helper()
	wait.Until(n.t, "the node is ready", func() bool {
		code, _ := ask(n.t, n.overSocket(), "GET", "http://node"+pathHealth, "")
		return code == http.StatusOK
	})
}
