// Package inprocess runs a cluster's nodes in the calling process, without privileges. Its SAN is a
// switch in memory, and its nodes connect over loopback TCP. All tests that need real nodes but no
// processes use it, and so does lab.Memory. With CLADE_TEST_LOG=1, the nodes log to standard error.
package inprocess

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cluster/setup"
)

// Cluster is a SAN and the nodes on it. Change its fields only before the first node is prepared.
type Cluster struct {
	*link.Switch
	Name        string
	Shelf       uint16
	SectorCount uint8
	Ports       []link.SwitchPortConfig // of each node, one per SAN path; Start sets their MACs

	mtu   int
	token string
	mu    sync.Mutex
	dirs  []string          // the position of a data directory determines the node's MACs
	nodes []*daemon.Runtime // the latest one that was started from each directory
}

// New returns an empty cluster on shelf 7, with one SAN path.
func New(name string, mtu int) *Cluster {
	return &Cluster{Switch: link.NewSwitch(link.SwitchConfig{MTU: mtu}), Name: name, Shelf: 7, SectorCount: 16,
		Ports: []link.SwitchPortConfig{{Beacons: true}}, mtu: mtu}
}

// Prepare sets up a node's data directory and disks. Without an address, it creates the cluster.
func (c *Cluster) Prepare(ctx context.Context, node setup.JoinOptions) error {
	node.MTUs = slices.Repeat([]int{c.mtu}, len(c.Ports))
	if node.Addr != "" {
		_, err := setup.Join(ctx, node)
		return err
	}
	out, err := setup.Init(setup.InitOptions{OpenVolumes: true,
		Dir: node.Dir, Cluster: c.Name, Shelf: c.Shelf,
		SectorCount: c.SectorCount, Witness: node.Witness, Config: node.Config, Disks: node.Disks,
		DiskBytes: node.DiskBytes, MTUs: node.MTUs})
	if err == nil {
		c.token = out.Token
	}
	return err
}

// Token returns what admits the first nodes, or "" before the cluster is created.
func (c *Cluster) Token() string { return c.token }

// Start starts or restarts the node of a data directory, after edit has changed its options.
func (c *Cluster) Start(dir string, edit func(*daemon.Options)) (*daemon.Runtime, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cfg, err := config.Load(dir)
	if err != nil {
		return nil, err
	}
	opt := daemon.Options{Dir: dir, Config: cfg, Log: slog.New(slog.DiscardHandler)}
	opt.DurableAfter = 10 * time.Millisecond
	opt.Physical = true // the nodes share a process, so none is paused alone
	if os.Getenv("CLADE_TEST_LOG") != "" {
		opt.Log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("cluster", c.Name)
	}
	if !slices.Contains(c.dirs, dir) {
		c.dirs, c.nodes = append(c.dirs, dir), append(c.nodes, nil)
	}
	index := slices.Index(c.dirs, dir)
	for path, portConfig := range c.Ports {
		portConfig.MAC = aoe.MAC{2, 0, 0, byte(path), 0, byte(index + 1)}
		port, err := c.NewPort(portConfig)
		if err != nil {
			return nil, err
		}
		opt.Ports = append(opt.Ports, port)
	}
	edit(&opt)
	node, err := daemon.Start(opt)
	if err == nil {
		c.nodes[index] = node
	}
	return node, err
}

// RelaxTiming is for nodes that have no priority over other tests. Those can delay a node for
// longer than the default timeouts, which would cause failovers that its test does not expect.
func RelaxTiming(cfg *config.Config) {
	cfg.Timing.Lease = config.Duration(time.Second)
	cfg.Timing.Election = config.Duration(time.Second)
}

// Stop stops the nodes that still run.
func (c *Cluster) Stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, node := range c.nodes {
		if node != nil {
			node.Stop()
		}
	}
}

// NewHost connects a host with one port to the SAN. The caller closes it.
func (c *Cluster) NewHost(mac aoe.MAC) (*initiator.Host, error) {
	port, err := c.NewPort(link.SwitchPortConfig{MAC: mac})
	if err != nil {
		return nil, err
	}
	return initiator.NewHost(initiator.HostConfig{Ports: []link.Port{port}})
}
