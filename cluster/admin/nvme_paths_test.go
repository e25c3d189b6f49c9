package admin

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/nvme"
	"clade/cluster/daemon"
	"clade/cluster/host/nvmehost"
	"clade/cluster/local/config"
	"clade/cluster/setup"
	"clade/integration/inprocess"
	"clade/integration/wait"
)

var reconnectDelay = flag.Duration("admin.reconnect", time.Second, "of the NVMe host; Linux's default is 10s")

// routedCluster is three nodes without a SAN.
type routedCluster struct {
	*client.Client

	t         *testing.T
	cluster   *inprocess.Cluster
	dirs      [3]string
	nodes     [3]*daemon.Runtime
	listeners []netip.AddrPort
}

func newRoutedCluster(t *testing.T) *routedCluster {
	c := &routedCluster{t: t, cluster: inprocess.New("lab", 9000)}
	c.cluster.Ports, c.cluster.SectorCount = nil, 0
	root := t.TempDir()
	t.Cleanup(c.cluster.Stop)
	var sockets []string
	for i := range c.nodes {
		cfg := config.Config{Node: fmt.Sprint("n", i+1), Listen: freeAddr(t)}
		cfg.Advertise = cfg.Listen
		cfg.NVMe.Listen = []string{freeAddr(t)}
		c.listeners = append(c.listeners, netip.MustParseAddrPort(cfg.NVMe.Listen[0]))
		c.dirs[i] = filepath.Join(root, cfg.Node)
		opt := setup.JoinOptions{Dir: c.dirs[i], Config: cfg, Disks: []string{c.dirs[i] + ".img"}, DiskBytes: 64 << 20}
		if i > 0 {
			opt.Addr = c.cluster.Token()
		}
		c.check(c.cluster.Prepare(t.Context(), opt))
		c.start(i)
		sockets = append(sockets, "unix:"+config.SocketPath(c.dirs[i], cfg))
	}
	c.Client = must(client.New(client.Config{Addresses: sockets, Timeout: patience}))
	return c
}

func (c *routedCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *routedCluster) start(i int) {
	c.nodes[i] = must(c.cluster.Start(c.dirs[i], func(opt *daemon.Options) {
		inprocess.RelaxTiming(&opt.Config)
		opt.Admin = Serve(Options{Dir: opt.Dir, Config: opt.Config, Log: opt.Log})
	}))
}

// restart does what systemctl restart does, and waits for the resync but not for the host.
func (c *routedCluster) restart(ctx context.Context, i int) {
	wait.NoError(c.t, func() error { return c.nodes[i].Drain(ctx) })
	c.nodes[i].Stop()
	c.start(i)
	wait.Until(c.t, "the node is back and in sync", func() bool {
		n := must(c.Node(ctx, fmt.Sprint("n", i+1)))
		return n.State == "up" && !n.Draining && must(c.Volume(ctx, "db")).Health == "healthy"
	})
}

// keepWriting returns a function that ends the writes, and logs their longest stall.
func keepWriting(ctx context.Context, t *testing.T, host *nvmehost.Host) (stop func()) {
	var stopped atomic.Bool
	longest := make(chan time.Duration)
	go func() {
		var stall time.Duration
		for i := byte(0); !stopped.Load() && !t.Failed(); i++ {
			data, got := bytes.Repeat([]byte{i}, 4096), make([]byte, 4096)
			began := time.Now()
			err := errors.Join(host.Write(ctx, 0, data), host.Read(ctx, 0, got))
			if err != nil || !bytes.Equal(got, data) {
				t.Errorf("wrote %d, read %d: %v", i, got[0], err)
			}
			stall = max(stall, time.Since(began))
			time.Sleep(20 * time.Millisecond)
		}
		longest <- stall
	}()
	return func() {
		stopped.Store(true)
		t.Log("the longest stall:", <-longest)
	}
}

func TestADrainWaitsForAnNVMeHost(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	c := newRoutedCluster(t)
	wait.NoError(t, func() error {
		_, err := c.CreateVolume(ctx, api.VolumeSpec{Name: "db", SizeBytes: 4 << 20, Layout: "2+1"})
		return err
	})
	opt := nvmehost.Options{NQN: "nqn.2026-01.test:web", ReconnectDelay: *reconnectDelay}
	web := must(c.CreateHost(ctx, api.HostSpec{Name: "web", NVMe: &api.HostLogin{NQN: opt.NQN}}))
	opt.Key = must(nvme.ParseKey(web.Key))
	var routed atomic.Bool // until then, the host reaches only n3
	opt.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if !routed.Load() && address != c.listeners[2].String() {
			return nil, errors.New("no route")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	subsystem := must(c.Attach(ctx, "db", "web", api.AttachOptions{})).NQN
	host := must(nvmehost.Connect(ctx, opt, subsystem, c.listeners)) // the volume has to move to n3
	defer host.Close()
	defer keepWriting(ctx, t, host)()

	drain := must(c.Drain(ctx, "n3", api.ActionOptions{})).Operation.ID
	progress := func() api.Operation { return *must(c.Operation(ctx, drain)) }
	wait.For(t, "the reason", progress, func(op api.Operation) bool {
		return op.State == api.StateRunning && strings.Contains(op.Message, "waits for host web to connect to node")
	})
	routed.Store(true)
	c.check(c.Wait(ctx, drain))
	c.check(c.Undrain(ctx, "n3"))
	for i := range c.nodes {
		c.restart(ctx, i)
	}
	first := &node{t: t, socket: config.SocketPath(c.dirs[0], c.nodes[0].Options().Config)}
	first.eventually("/v1/status", `"problems":[]`)
	first.eventually("/v1/events", "n3: host web has connected")
	first.eventually("/metrics", `clade_host_nvme_paths{host="web"} 3`)
}
