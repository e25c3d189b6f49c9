//go:build linux

package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cmd/clade/internal/node"
	"clade/integration/inprocess"
)

// printingCommands must not ask for a barrier, which needs a quorum.
var printingCommands = []string{
	"status", "df", "events", "upgrade status", "migration list", "migration priority", "rack list", "shelf list",
	"node list", "node show n1", "disk list", "disk show 1", "host list", "host show web", "token list", "peer list",
	"volume list", "volume show db", "volume clients db", "volume label db", "volume limit db", "volume strict db",
	"volume default-class", "group list", "group show vm", "group snapshots", "group schedule vm",
	"replication status db", "replication manifests db", "backup repository list", "backup schedule db", "backup list",
	"alert show",
}

// staleCommands change or copy what only the lagging node still knows by that name, label or
// address, or what does not exist. They must fail.
var staleCommands = []string{
	"volume delete db --yes --force", "volume delete db --dry-run", "volume delete --label env=test --yes --force",
	"volume rename db x", "volume label db a=b", "volume limit db --iops 500", "volume strict db on",
	"volume grow db --size 8MiB", "volume attach db web", "volume detach db --everybody", "volume domain db disk",
	"volume clone db x", "volume clone db@a x", "volume create x --from db@a", "volume flatten db",
	"volume defragment db", "volume migrate db --disks 1,2", "volume scrub db", "volume widen db",
	"volume force db --confirm db", "volume import $WORK/image keep", "handoff db n2",
	"volume clear-reservation db --force", "volume protect db", "volume trash 1h --volume db",
	"volume undelete db", "volume delete db --purge --yes",

	"snapshot create db b", "snapshot delete db@a --yes", "snapshot rollback db@a --yes", "snapshot keep db@a",
	"snapshot export db@a", "snapshot unexport db@a", "snapshot schedule db --daily 1", "snapshot send db@a",
	"snapshot receive db", "snapshot receive db --abort",

	"group create x db", "group add vm db", "group remove vm os", "group delete vm --yes", "group snapshot vm b",
	"group schedule vm --off", "group rollback vm@a --yes", "group clone vm@a x", "group delete-snapshot vm@a --yes",

	"replication start db --to dr", "replication start --group vm --to dr", "replication set db --every 1h",
	"replication stop db", "replication sync db", "replication verify db", "replication demote db",
	"replication promote db", "replication resync db", "replication promote --group vm",
	"replication promote --peer dr", "replication verify --peer dr", "replication verify --group vm",
	"peer set dr --mbps 1", "peer resume dr", "peer remove dr --yes",

	"backup create db", "backup create db --to nas", "backup schedule db --daily 1",
	"backup schedule --all --to nas --daily 1", "backup delete db --all --from nas --yes", "backup prune --yes",
	"backup restore db x", "backup extract db $WORK/out", "backup verify", "backup acknowledge 0123456789abcdef",
	"backup repository set nas --mbps 1", "backup repository set nas --region x", "backup repository resume nas",
	"backup repository check nas", "backup repository check nas --adopt", "backup repository remove nas --yes",

	"host remove web", "host remove web --dry-run", "host revoke-key web", "token revoke ops",
	"token revoke ops --dry-run", "invitation revoke 1234", "shelf retire 9",

	"disk attach 9 $WORK/x", "disk detach 9 --yes", "disk dismiss 9", "disk evacuate 9", "disk forget 9 --yes",
	"disk remove 9 --yes", "disk replace 9 $WORK/x", "disk set 9 --class hdd", "drain n9", "drain --rack r9",
	"node block n9 --yes", "node remove n9 --yes", "node retire n9", "node set n9 --rack r9", "rack prefer r9",
}

// otherChanges name no existing object, but still must not be decided on stale state.
var otherChanges = []string{
	"volume create x --size 1MiB --thin --layout 1+0 --dry-run", "volume auto-defragment off",
	"volume default-access open", "volume default-class auto", "volume default-strict off", "shelf add 8 --no-wait",
	"shelf auto off", "jumbo-frames off", "migration pause", "migration resume", "migration fast",
	"volume trash off",
	"migration priority hosts", "rebalance on", "rebalance off", "token create x --role read", "peer invite",
	"node invite", "host add x --nqn nqn.x --replace", "host add y --mac 02:00:00:00:00:02 --dry-run",
	"disk add $WORK/x --size 64MiB --dry-run", "site off --dry-run", "alert set --webhook off",
	"backup repository add x $WORK/x.repo --key-file $WORK/x.key",
}

// notRunOnLaggingNode lists the remaining commands that talk to a node, by the reason.
var notRunOnLaggingNode = map[string][]string{
	"it only prints, but waits for other nodes": {"top", "support", "snapshot list", "disk candidates",
		"invitation list", "alert test"},
	"it looks nothing up, and Raft checks its command":     {"upgrade finish", "node rekey", "peer add"},
	"it must start without a quorum":                       {"site on", "disk repair", "disk wipe", "alert mute"},
	"it needs root, and shares its lookup with the others": {"host connect", "host disconnect", "backup connect"},
	"it is a service that refers to volumes by id":         {"csi", "backup agent"},
}

// A command that changes or copies something must not get a single answer from a node before that
// node has caught up.
func TestCommandsOnALaggingNode(t *testing.T) {
	t.Parallel()
	s := threeNodes(t)
	s.check(os.WriteFile(s.work+"/image", make([]byte, 1<<20), 0o600))
	const small = " --size 4MiB --thin --layout 1+1 --disks 1,2"
	running("n1", "drain n3", "volume create db --label env=test"+small, "volume create os"+small,
		"volume create old"+small, "volume create new"+small, "snapshot create db a", "snapshot export db@a",
		"group create vm os", "group snapshot vm a", "host add web --nqn nqn.web", "token create ops --role read",
		"backup repository add nas $WORK/nas --key-file $WORK/nas.key")(s)
	n := restartLagging(s, "n3")
	release := n.hold()
	defer release()
	running("n1", "volume rename db keep", "volume label keep env=production", "group delete vm --yes",
		"volume rename old archive", "volume rename new old", "host remove web", "token revoke ops",
		"backup repository remove nas --yes")(s)

	const deleteOld = "volume delete old --yes"
	results := map[string]<-chan laggingResult{}
	for _, line := range slices.Concat(printingCommands, staleCommands, otherChanges, []string{deleteOld}) {
		results[line] = n.start(line)
	}
	fenced := n.start("fence -o status -n web --volumes db")
	s.expect("n3", "volume list", "db") // the node still lags, and has had time to answer
	release()
	for line, result := range results {
		r := <-result
		prints := slices.Contains(printingCommands, line)
		if prints && r.synced {
			t.Errorf("clade %s needs a quorum:\n%s", line, r.output)
		}
		if !prints && len(r.early) > 0 {
			t.Errorf("clade %s has used stale answers to %v:\n%s", line, r.early, r.output)
		}
		if slices.Contains(staleCommands, line) && !exitCode.MatchString(r.output) {
			t.Errorf("clade %s has succeeded:\n%s", line, r.output)
		}
	}
	if r := <-fenced; strings.Contains(r.output, "Status:") {
		t.Errorf("the fence agent reports on a volume that has another name now:\n%s", r.output)
	}
	s.expect("n1", "volume show archive")
	s.expect("n1", "volume show keep")
	s.expect("n1", "volume show old", "there is no volume", "[exit")
}

func TestEveryCommandIsClassifiedForALaggingNode(t *testing.T) {
	root := newRootCommand()
	lines := slices.Concat(printingCommands, staleCommands, otherChanges, []string{"fence"})
	for _, names := range notRunOnLaggingNode {
		lines = append(lines, names...)
	}
	classified := map[*cobra.Command]bool{}
	for _, line := range lines {
		cmd, _, err := root.Find(strings.Fields(line))
		if err != nil || cmd.Flag("api") == nil {
			t.Errorf("clade %s does not exist", line)
		}
		classified[cmd] = true
	}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		if cmd.Flag("api") != nil && !cmd.HasSubCommands() && !classified[cmd] {
			t.Errorf("%s: add it to one of the lists in this file", cmd.CommandPath())
		}
		for _, c := range cmd.Commands() {
			visit(c)
		}
	}
	visit(root)
}

// laggingNode is a node whose messages from other nodes can be delayed.
type laggingNode struct {
	sites
	dir  string
	gate sync.RWMutex
	held atomic.Bool
}

func restartLagging(s sites, name string) *laggingNode {
	n := &laggingNode{sites: s, dir: filepath.Join(s.work, name)}
	s.stop(name)
	_, err := s.cluster.Start(n.dir, func(opt *daemon.Options) {
		inprocess.RelaxTiming(&opt.Config)
		opt.Config.Timing.Election = config.Duration(time.Minute) // it keeps believing in its leader
		opt.Admin = node.OpenAdmin
		opt.Transport.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return gatedConn{c, &n.gate}, err
		}
		opt.Transport.Listen = func(addr string) (net.Listener, error) {
			l, err := net.Listen("tcp", addr)
			return gatedListener{l, &n.gate}, err
		}
	})
	s.check(err)
	s.expect(name, "drain "+name) // it catches up
	return n
}

func (n *laggingNode) hold() (release func()) {
	n.gate.Lock()
	n.held.Store(true)
	return sync.OnceFunc(func() {
		n.held.Store(false)
		n.gate.Unlock()
	})
}

type laggingResult struct {
	output string
	synced bool     // it has asked for a barrier
	early  []string // the requests that the node has answered while it was held behind
}

// start runs a command through a proxy of its own, and returns when it has sent its first request.
func (n *laggingNode) start(line string) <-chan laggingResult {
	var mu sync.Mutex
	var synced atomic.Bool
	var early []string
	began := time.Now()
	asked := make(chan struct{})
	noteRequest := sync.OnceFunc(func() { close(asked) })
	dir := n.serve(&httputil.ReverseProxy{
		Rewrite: func(q *httputil.ProxyRequest) {
			q.Out.URL.Scheme, q.Out.URL.Host = "http", "localhost"
			synced.CompareAndSwap(false, q.In.URL.Path == "/v1/sync")
			noteRequest()
		},
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: n.dial},
		ModifyResponse: func(resp *http.Response) error {
			mu.Lock()
			defer mu.Unlock()
			if n.held.Load() && time.Since(began) < 9*time.Second { // later answers are timeouts
				early = append(early, resp.Request.Method+" "+resp.Request.URL.Path)
			}
			return nil
		},
	})
	result := make(chan laggingResult, 1)
	go func() {
		output := n.run(append(strings.Fields(line), "--dir", dir))
		mu.Lock()
		defer mu.Unlock()
		select {
		case <-asked:
		default:
			n.t.Errorf("clade %s has not asked the node:\n%s", line, output)
			noteRequest()
		}
		result <- laggingResult{output, synced.Load(), early}
	}()
	<-asked
	return result
}

func (n *laggingNode) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(n.dir, datadir.SocketFile))
}

// serve returns a directory whose admin socket leads to a handler.
func (n *laggingNode) serve(h http.Handler) string {
	dir, err := os.MkdirTemp(n.work, "")
	n.check(err)
	l, err := net.Listen("unix", filepath.Join(dir, datadir.SocketFile))
	n.check(err)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: h}}
	server.Start()
	n.t.Cleanup(server.Close)
	return dir
}

type gatedConn struct {
	net.Conn
	gate *sync.RWMutex
}

func (c gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gate.RLock()
	defer c.gate.RUnlock()
	return n, err
}

type gatedListener struct {
	net.Listener
	gate *sync.RWMutex
}

func (l gatedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return gatedConn{c, l.gate}, err
}
