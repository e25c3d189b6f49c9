package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/admin"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cluster/setup"
	"clade/integration/inprocess"
)

// Memory is a cluster in this very process: nodes as goroutines, the SAN as a switch in memory, the cluster network as TCP on
// the loopback address. It needs no privileges. Its faults are weaker than a lab's: a killed node is one whose goroutines
// end at once, without a word and without proof; a stopped one is a node whose core stands still.
type Memory struct {
	spec    Spec
	cluster *inprocess.Cluster
	log     io.WriteCloser
	nodes   []*memoryNode
	mu      sync.Mutex // guards the nodes' fields
	macs    byte
}

// queueFrames is how many received frames each port holds.
const queueFrames = 4096

type memoryNode struct {
	name, dir, addr string
	cfg             config.Config
	running         *daemon.Runtime
	gate            *gate
	pause           atomic.Int64 // of each write to its disks; see Slow
}

// gate lets a node's core through, or not.
type gate struct {
	mu   sync.Mutex
	open *sync.Cond
	shut bool
}

func newGate() *gate {
	g := &gate{}
	g.open = sync.NewCond(&g.mu)
	return g
}

func (g *gate) set(shut bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = shut
	g.open.Broadcast()
}

func (g *gate) pass() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.shut {
		g.open.Wait()
	}
}

// gatedPort is a port at which its owner can be held up: the core of a node asks its ports in every turn.
type gatedPort struct {
	link.Port
	gate *gate
}

func (p *gatedPort) Receive(frames []link.RxFrame) (int, error) {
	p.gate.pass()
	return p.Port.Receive(frames)
}

// NewMemory builds a cluster in this process and returns it when all its volumes are healthy. Spec.Dir is made; its files are
// removed by Down.
func NewMemory(ctx context.Context, spec Spec) (*Memory, error) {
	spec = spec.WithDefaults()
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(spec.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("lab: %w", err)
	}
	m := &Memory{spec: spec, cluster: inprocess.New(spec.Name, spec.MTU)}
	m.cluster.Shelf, m.cluster.SectorCount, m.cluster.Ports = spec.Shelf, 0, nil
	for p := range spec.SANPaths {
		m.cluster.Ports = append(m.cluster.Ports, link.SwitchPortConfig{Name: sanNIC(p), Beacons: true,
			QueueFrames: queueFrames, Filter: &link.Filter{Shelf: spec.Shelf, Announcements: true}})
	}
	err := m.make(ctx)
	if err == nil {
		return m, nil
	}
	return nil, errors.Join(err, m.Down())
}

func (m *Memory) make(ctx context.Context) error {
	log, err := os.OpenFile(filepath.Join(m.spec.Dir, "log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	m.log = log
	for i, name := range m.spec.nodeNames() {
		if err := m.addNode(ctx, name, i >= m.spec.Nodes); err != nil {
			return err
		}
	}
	for slot := 1; slot <= m.spec.Slots; slot++ {
		if err := m.createVolume(ctx, slot); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, healthyMax)
	defer cancel()
	return AwaitHealthy(ctx, m)
}

// FreeAddress returns a cluster address for a node on this machine: a loopback address of its own. A port of 127.0.0.1 that is free now may be any program's
// when the node starts, or starts again.
func FreeAddress() (string, error) {
	addr := fmt.Sprintf("127.%d.%d.%d:%d", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254), clusterPort)
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "", err
	}
	return addr, l.Close()
}

// addNode founds the cluster or joins it, and starts the node.
func (m *Memory) addNode(ctx context.Context, name string, witness bool) error {
	addr, err := FreeAddress()
	if err != nil {
		return fmt.Errorf("lab: %s: %w", name, err)
	}
	n := &memoryNode{name: name, addr: addr, dir: filepath.Join(m.spec.Dir, name), gate: newGate()}
	n.cfg = config.Config{Node: name, Listen: addr, Advertise: addr}
	opt := setup.JoinOptions{Dir: n.dir, Witness: witness, Config: n.cfg, DiskBytes: m.spec.diskBytes()}
	for d := 0; d < m.spec.Disks && !witness; d++ {
		opt.Disks = append(opt.Disks, filepath.Join(m.spec.Dir, fmt.Sprintf("%s-disk%d", name, d+1)))
	}
	if len(m.nodes) > 0 {
		opt.Addr = m.cluster.Token()
	}
	ctx, cancel := context.WithTimeout(ctx, commandMax)
	defer cancel()
	if err := m.cluster.Prepare(ctx, opt); err != nil {
		return fmt.Errorf("lab: %s: %w", name, err)
	}
	m.nodes = append(m.nodes, n)
	if err := m.start(n); err != nil {
		return err
	}
	return Await(ctx, m, "node "+name, func(s *NodeStatus) bool {
		return slices.ContainsFunc(s.Nodes, func(x report.NodeStatus) bool { return x.Name == name && x.State == "up" })
	})
}

// port adds a port of the switch with a MAC of its own.
func (m *Memory) port(name string) (*link.SwitchPort, error) {
	m.macs++
	mac := aoe.MAC{0x02, 0xc1, 0xad, 0xe0, 0, m.macs}
	return m.cluster.NewPort(link.SwitchPortConfig{Name: name, MAC: mac, QueueFrames: queueFrames})
}

func (m *Memory) start(n *memoryNode) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n.running != nil {
		return fmt.Errorf("lab: %s runs already", n.name)
	}
	r, err := m.cluster.Start(n.dir, func(opt *daemon.Options) {
		opt.Config, opt.Log = n.cfg, slog.New(slog.NewTextHandler(m.log, nil))
		opt.Admin = admin.Serve(admin.Options{Dir: n.dir, Config: n.cfg, Log: opt.Log})
		n.slow(opt)
		for p, port := range opt.Ports {
			opt.Ports[p] = &gatedPort{port, n.gate}
		}
	})
	if err != nil {
		return fmt.Errorf("lab: %s: %w", n.name, err)
	}
	n.running = r
	return nil
}

// client returns a client of the nodes that run.
func (m *Memory) client() (*client.Client, error) {
	var addresses []string
	for _, r := range m.runtimes() {
		addresses = append(addresses, "unix:"+config.SocketPath(r.Options().Dir, r.Options().Config))
	}
	return client.New(client.Config{Addresses: addresses})
}

func (m *Memory) createVolume(ctx context.Context, slot int) error {
	c, err := m.client()
	if err == nil {
		_, err = c.CreateVolume(ctx, api.VolumeSpec{Name: fmt.Sprintf("vol%d", slot), Slot: &slot,
			SizeBytes: m.spec.SizeBytes, Layout: m.spec.Layout, NoWait: true})
	}
	return err
}

// runtimes returns the nodes that run and do not stand still.
func (m *Memory) runtimes() []*daemon.Runtime {
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []*daemon.Runtime
	for _, n := range m.nodes {
		n.gate.mu.Lock()
		if n.running != nil && !n.gate.shut {
			out = append(out, n.running)
		}
		n.gate.mu.Unlock()
	}
	return out
}

// Shape returns what the cluster was made like.
func (m *Memory) Shape() Spec { return m.spec }

// NodeNames is Site's.
func (m *Memory) NodeNames() []string { return m.spec.nodeNames() }

// AskNode is Site's.
func (m *Memory) AskNode(ctx context.Context, node string) (*NodeStatus, error) {
	for _, r := range m.runtimes() {
		if r.Options().Config.Node != node {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		s, err := r.Status(ctx)
		cancel()
		if err != nil {
			return nil, err
		}
		return &NodeStatus{Status: *s.Status, Pid: s.Pid, Dir: r.Options().Dir, Page: s.Page,
			Voters: s.Voters, FormerVoters: s.FormerVoters}, nil
	}
	return nil, fmt.Errorf("lab %s: %s does not run", m.spec.Name, node)
}

// AskCluster is Site's.
func (m *Memory) AskCluster(ctx context.Context) (*NodeStatus, error) { return AskInTurn(ctx, m) }

func (m *Memory) find(name string) (*memoryNode, error) {
	for _, n := range m.nodes {
		if n.name == name {
			return n, nil
		}
	}
	return nil, fmt.Errorf("lab %s has no node %q", m.spec.Name, name)
}

// Do is Site's; it knows kill, stop, cont and restart.
func (m *Memory) Do(f Fault, node string) error {
	n, err := m.find(node)
	if err != nil {
		return err
	}
	switch f {
	case FaultKill, FaultKillAll:
		m.kill(n)
	case FaultStop:
		n.gate.set(true)
	case FaultCont:
		n.gate.set(false)
	case FaultRestart:
		return m.start(n)
	default:
		return fmt.Errorf("lab %s: %s needs a lab of real processes, and so root", m.spec.Name, f)
	}
	return nil
}

func (m *Memory) kill(n *memoryNode) {
	m.mu.Lock()
	r := n.running
	n.running = nil
	m.mu.Unlock()
	n.gate.set(false)
	if r != nil {
		r.Stop()
	}
}

// Drain is Site's.
func (m *Memory) Drain(ctx context.Context, node string, undo bool) error {
	c, err := m.client()
	switch {
	case err != nil:
	case undo:
		err = c.Undrain(ctx, node)
	default:
		_, err = c.Drain(ctx, node, api.ActionOptions{})
	}
	return err
}

// OpenHost opens initiators on the SAN.
func (m *Memory) OpenHost() (*Host, error) {
	h := &Host{}
	m.mu.Lock()
	defer m.mu.Unlock()
	for p := range m.spec.SANPaths {
		port, err := m.port("ini-" + sanNIC(p))
		if err != nil {
			return nil, errors.Join(err, h.closePorts())
		}
		h.ports = append(h.ports, port)
	}
	var err error
	if h.Host, err = initiator.NewHost(initiator.HostConfig{Ports: h.ports}); err != nil {
		return nil, errors.Join(err, h.closePorts())
	}
	return h, nil
}

// Down is Site's.
func (m *Memory) Down() error {
	var errs []error
	for _, n := range m.nodes {
		m.kill(n)
	}
	for _, name := range m.spec.nodeNames() {
		errs = append(errs, os.RemoveAll(filepath.Join(m.spec.Dir, name)))
		for d := range m.spec.Disks {
			errs = append(errs, os.RemoveAll(filepath.Join(m.spec.Dir, fmt.Sprintf("%s-disk%d", name, d+1))))
		}
	}
	if m.log != nil {
		log := filepath.Join(m.spec.Dir, "log")
		errs = append(errs, m.log.Close(), CheckLogFile(log), os.Remove(log))
	}
	_ = os.Remove(m.spec.Dir) // fails if it holds other files: they stay
	return errors.Join(errs...)
}

// OpenPort adds a port of the SAN's first path to which no initiator is attached yet. The caller closes it.
func (m *Memory) OpenPort() (link.Port, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.port("port")
}
