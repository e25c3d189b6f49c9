package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/core/report"
	"clade/cluster/daemon/inbox"
	"clade/cluster/daemon/offload"
	"clade/cluster/local/clock"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/integration/need"
	"clade/integration/wait"
	"clade/membership"
	"clade/raid"
	"clade/store/device"
)

// InProcess is an inprocess.Cluster. inprocess_test.go sets NewInProcess.
type InProcess interface {
	Prepare(context.Context, setup.JoinOptions) error
	Token() string
	Start(dir string, edit func(*Options)) (*Runtime, error)
	NewPort(link.SwitchPortConfig) (*link.SwitchPort, error)
	NewHost(aoe.MAC) (*initiator.Host, error)
}

var NewInProcess func() InProcess

// lab is a cluster whose nodes all run in this process: SAN frames go through a switch in memory, peers over loopback TCP.
type lab struct {
	t        *testing.T
	cluster  InProcess
	nodes    []*labNode
	log      *slog.Logger // of nodes that start from now on; nil: none
	wrap     func(node int, path string, dev device.Device) device.Device
	wrapPort func(link.Port) link.Port
	edit     func(*config.Config) // nil: as they are
	offload  offload.Rule

	keepHistory bool // in recoveries
}

// inspect runs look in the core's goroutine.
func (r *Runtime) inspect(ctx context.Context, look func(*Runtime)) error {
	return r.inbox.Do(ctx, func() { look(r) })
}

type labNode struct {
	lab   *lab
	index int
	dir   string
	addr  string
	port  link.Port
	r     *Runtime // nil while stopped
}

const labDiskBytes = 96 << 20

// patience is how long tests wait for what must come. Reaching it is a failure, so it is only long.
const patience = 3 * time.Minute

// waitsLong skips a test with -short that waits for many seconds, as a node does before it gives up a disk.
func waitsLong(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("waits for many seconds")
	}
}

// newLab founds a cluster of n nodes with one disk each, or none for witnesses, and starts them all.
func newLab(t *testing.T, n, disks int) *lab {
	t.Helper()
	return newLabWith(t, n, disks, nil)
}

// newLabWith is newLab with a change of the nodes' configurations.
func newLabWith(t *testing.T, n, disks int, edit func(*config.Config)) *lab {
	t.Helper()
	l := &lab{t: t, edit: edit, cluster: NewInProcess()}
	t.TempDir() // so that the directories are removed after the nodes have stopped
	t.Cleanup(l.stopAll)
	for i := range n {
		l.add(i < disks)
	}
	return l
}

// add founds the cluster or joins it, and starts the new node.
func (l *lab) add(disk bool) *labNode {
	l.t.Helper()
	n := &labNode{lab: l, index: len(l.nodes), dir: l.t.TempDir(), addr: need.Port(l.t, "127.0.0.1")}
	listener := l.listen(n.addr)
	opt := setup.JoinOptions{Dir: n.dir, Witness: !disk, Config: n.config(), DiskBytes: labDiskBytes}
	if disk {
		opt.Disks = []string{filepath.Join(n.dir, "disk")}
	}
	if len(l.nodes) > 0 {
		opt.Addr = l.door()
	}
	if err := l.cluster.Prepare(l.within(patience), opt); err != nil {
		l.t.Fatalf("node %d: %v", n.index+1, err)
	}
	l.nodes = append(l.nodes, n)
	n.run(listener)
	return n
}

func (l *lab) listen(addr string) net.Listener {
	l.t.Helper()
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		l.t.Fatal(err)
	}
	return listener
}

func (n *labNode) config() config.Config {
	c := config.Config{Node: fmt.Sprintf("n%d", n.index+1), Listen: n.addr, Advertise: n.addr,
		Admin: config.Admin{Socket: filepath.Join(n.lab.t.TempDir(), "s")}}.WithDefaults()
	// These nodes have no precedence over other tests, which must not cost a lease or a leader.
	c.Timing.Lease, c.Timing.Election = config.Duration(time.Second), config.Duration(time.Second)
	if n.lab.edit != nil {
		n.lab.edit(&c)
	}
	return c
}

// start starts a stopped node again, on its former address.
func (n *labNode) start() {
	n.lab.t.Helper()
	n.run(n.lab.listen(n.addr))
}

func (n *labNode) run(listener net.Listener) {
	l := n.lab
	l.t.Helper()
	var err error
	n.r, err = l.cluster.Start(n.dir, func(opt *Options) {
		opt.Listener, opt.Log, opt.FaultSocket = listener, cmp.Or(l.log, opt.Log), true
		opt.Offload = l.offload
		n.port = opt.Ports[0]
		if l.wrapPort != nil {
			opt.Ports[0] = l.wrapPort(n.port)
		}
		if l.wrap != nil {
			opt.WrapDevice = func(path string, dev device.Device) device.Device { return l.wrap(n.index, path, dev) }
		}
	})
	if err != nil {
		l.t.Fatalf("node %d: %v", n.index+1, err)
	}
}

// kill ends a node at once, without a handoff.
func (n *labNode) kill() {
	if n.r != nil {
		n.r.Stop()
		n.r = nil
	}
}

// stopAll ends all nodes at the same time: none of them lives to see another one's death.
func (l *lab) stopAll() {
	for _, n := range l.nodes {
		if n.r != nil {
			n.r.begin()
		}
	}
	for _, n := range l.nodes {
		n.kill()
	}
}

// status returns what a node sees.
func (n *labNode) status() *report.LocalStatus {
	n.lab.t.Helper()
	ctx, cancel := context.WithTimeout(n.lab.t.Context(), patience)
	defer cancel()
	s, err := n.r.Status(ctx)
	if err != nil {
		n.lab.t.Fatalf("status of node %d: %v", n.index+1, err)
	}
	return s
}

// until asks a node for its status until cond holds.
func (n *labNode) until(what string, cond func(*report.LocalStatus) bool) *report.LocalStatus {
	n.lab.t.Helper()
	return wait.For(n.lab.t, fmt.Sprintf("node %d: %s", n.index+1, what), n.status, cond)
}

// allUp waits until every node sees every node up and has a lease itself.
func (l *lab) allUp() {
	l.t.Helper()
	for _, n := range l.nodes {
		n.until("all nodes up", func(s *report.LocalStatus) bool {
			up := 0
			for _, x := range s.Nodes {
				if x.State == "up" {
					up++
				}
			}
			return up == len(l.nodes) && s.LeaseValid && s.Leader != 0 && n.voters() == len(l.nodes)
		})
	}
}

// voters returns how many nodes vote, in Raft and for leases alike, as a node has applied it; 0 while that changes.
func (n *labNode) voters() int {
	n.lab.t.Helper()
	count := 0
	n.inspect(func(r *Runtime) {
		view := r.node.Group().View()
		for _, m := range view.Members {
			if !m.Learner {
				count++
			}
		}
		if v := r.node.State().Voters; v.Joint() || len(v.Cur) != count {
			count = 0
		}
	})
	return count
}

func TestThreeNodesFormAClusterAndSurviveTheLossOfOne(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	term := l.nodes[0].status().Nodes[2].Term
	l.nodes[2].kill()
	l.nodes[0].until("node 3 is down", func(s *report.LocalStatus) bool {
		return s.Nodes[2].State == "down" && s.LeaseValid && s.Health != "healthy"
	})
	l.nodes[2].start()
	l.allUp()
	if now := l.nodes[0].status().Nodes[2].Term; now <= term {
		t.Fatalf("node 3 has term %d after its restart, it had %d before", now, term)
	}
}

func TestAKilledLeaderIsReplacedAndItsSuccessorKeepsTheClusterGoing(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	lead := l.nodes[0].until("a leader", func(s *report.LocalStatus) bool { return s.Leader != 0 }).Leader
	l.nodes[lead-1].kill()
	rest := l.nodes[lead%3]
	rest.until("another leader", func(s *report.LocalStatus) bool { return s.Leader != 0 && s.Leader != lead && s.LeaseValid })
	l.nodes[lead-1].start()
	l.allUp()
}

func TestJoinSaysWhyItIsRefused(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 0)
	free, silent := need.Port(t, "127.0.0.1"), need.Port(t, "127.0.0.1")
	for _, test := range []struct {
		name string
		edit func(*setup.JoinOptions)
		want any
	}{
		{"name in use", func(o *setup.JoinOptions) { o.Config.Node = "n1" }, new(*refusal.Error)},
		{"address in use", func(o *setup.JoinOptions) { o.Config.Advertise = l.nodes[0].addr }, new(*refusal.Error)},
		{"MTU too small", func(o *setup.JoinOptions) { o.MTUs = []int{1500} }, new(*refusal.Error)},
		{"no address", func(o *setup.JoinOptions) { o.Addr = "nowhere" }, new(*refusal.Error)},
		{"no token", func(o *setup.JoinOptions) { o.Addr = l.nodes[0].addr }, new(*refusal.Error)},
		{"nobody there", func(o *setup.JoinOptions) { o.Addr = silent }, new(*setup.UnreachableError)},
		{"witness with a disk", func(o *setup.JoinOptions) { o.Disks = []string{"/dev/null"} }, new(*refusal.Error)},
		{"directory of another node", func(o *setup.JoinOptions) { o.Dir = l.nodes[0].dir }, new(*refusal.Error)},
	} {
		opt := setup.JoinOptions{Dir: t.TempDir(), Addr: l.door(), Witness: true, MTUs: []int{9000},
			Config: config.Config{Node: "n9", Listen: free}}
		test.edit(&opt)
		_, err := setup.Join(t.Context(), opt)
		if err == nil || !errors.As(err, test.want) {
			t.Errorf("%s: %v; want %T", test.name, err, test.want)
		}
	}
	if got := len(l.nodes[0].status().Nodes); got != 1 {
		t.Fatalf("%d nodes after joins that were all refused", got)
	}
}

func TestASecondProcessOnTheSameDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 0)
	var refused *refusal.Error
	if err := l.tryStart(l.nodes[0].dir); !errors.As(err, &refused) {
		t.Fatalf("a second process: %v; want a refusal", err)
	}
}

// TestARemovedNodeIsToldSo: one that runs applies its own removal, one that was down learns of it from those that refuse it.
func TestARemovedNodeIsToldSo(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 4, 0)
	running, down := l.nodes[2], l.nodes[3]
	removed := func(s *report.LocalStatus) bool {
		return len(s.Problems) > 0 && strings.Contains(s.Problems[0].What, "removed from the cluster") && strings.Contains(s.Problems[0].Do, "clade join")
	}
	token, invite, err := setup.NewInvite(running.addr, running.r.keys.Own().Public)
	if err != nil {
		t.Fatal(err)
	}
	running.propose(invite)
	down.kill()
	for _, id := range []raid.NodeID{4, 3} {
		l.nodes[0].propose(&membership.NodeLeave{Node: id})
		l.nodes[0].until("it is out", func(s *report.LocalStatus) bool {
			return !slices.ContainsFunc(s.Nodes, func(n report.NodeStatus) bool { return n.ID == id })
		})
	}
	running.until("it has applied its own removal, and says so", func(s *report.LocalStatus) bool {
		knows := false
		running.inspect(func(r *Runtime) { knows = r.node.Removed() != nil })
		return knows && removed(s)
	})
	_, err = setup.Join(l.within(patience), setup.JoinOptions{Dir: t.TempDir(), Addr: token,
		Config: config.Config{Node: "late", Listen: "127.0.0.1:1"}})
	var refused *refusal.Error
	if !errors.As(err, &refused) || !strings.Contains(refused.What, "ask a member: n1 ("+l.nodes[0].r.Addr()) {
		t.Errorf("a join through it: %v", err)
	}
	if _, err := running.r.proposeCommand(t.Context(), &membership.Handoff{}); err == nil || !strings.Contains(err.Error(), "ask a member") {
		t.Errorf("a command to it: %v", err)
	}
	running.kill() // it knows as much, and would refuse the other one, too
	down.start()
	s := down.until("it says so", removed)
	if s.Problems[0].Key != "refused-by-1" && s.Problems[0].Key != "refused-by-2" {
		t.Errorf("nobody refuses it: the test tests nothing: %+v", s.Problems)
	}
	l.nodes[0].until("nobody misses them", func(s *report.LocalStatus) bool { return s.Health == "healthy" })
}

// TestNoNodeIsRemovedThatTheQuorumNeeds: the one that is lost goes first.
func TestNoNodeIsRemovedThatTheQuorumNeeds(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	l.nodes[2].kill()
	l.nodes[0].until("it is down, and the other one up", func(s *report.LocalStatus) bool { return s.Nodes[2].State == "down" && s.Nodes[1].State == "up" })
	leaves := func(id raid.NodeID) error {
		r := l.nodes[0].r
		w, err := inbox.Ask(t.Context(), &r.inbox, func() *report.View { return r.node.View(clock.BootNs()) })
		if err != nil {
			t.Fatal(err)
		}
		return mayLeave(w, id)
	}
	var refused *refusal.Error
	if err := leaves(2); !errors.As(err, &refused) || !strings.Contains(refused.What, "no quorum") {
		t.Errorf("the node that still makes a majority: %v", err)
	}
	l.nodes[0].until("the one that is lost may leave", func(*report.LocalStatus) bool { return leaves(3) == nil }) // not while node 2 is silent for a moment
}

// TestNothingInTheStatusIsNull: scripts go through its lists without asking whether there are any.
func TestNothingInTheStatusIsNull(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	n := l.nodes[0]
	all := []*report.LocalStatus{n.until("all is well", func(s *report.LocalStatus) bool { return s.Health == "healthy" && len(s.Volumes) == 1 })}
	l.stopAll()
	cfg, err := config.Load(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	n.r, err = Start(Options{Dir: n.dir, Config: cfg, Listener: l.listen(n.addr), Log: slog.New(slog.DiscardHandler)}) // and without a SAN
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range append(all, n.status()) {
		raw, err := json.MarshalIndent(s, "", " ")
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range strings.Split(string(raw), "\n") {
			if strings.Contains(line, ": null") {
				t.Error(line)
			}
		}
	}
}

// TestAProblemThatComesBackIsNew, however long ago somebody saw it last.
func TestAProblemThatComesBackIsNew(t *testing.T) {
	waitsLong(t)
	t.Parallel()
	l := readyLab(t, 3, 0)
	n := l.nodes[0]
	down := func(s *report.LocalStatus) bool { return s.Nodes[2].State == "down" }
	age := func(s *report.LocalStatus) time.Duration {
		return time.Duration(s.NowMs-s.SinceMs["node-3"]) * time.Millisecond
	}
	l.nodes[2].kill()
	n.until("it is old", func(s *report.LocalStatus) bool { return down(s) && age(s) > 1500*time.Millisecond })
	for up := 1500 * time.Millisecond; ; up *= 2 { // on a busy machine it takes longer until node 1 has seen it up
		l.nodes[2].start()
		// Node 1 is not asked for its status meanwhile.
		wait.Until(t, "node 3 has a lease", func() bool { return l.nodes[2].status().LeaseValid })
		time.Sleep(up)
		killed := time.Now()
		l.nodes[2].kill()
		time.Sleep(time.Second) // the first one who asks finds it down
		got := age(n.until("it is down again", down))
		if got <= time.Since(killed)+time.Second {
			return
		}
		if up > 20*time.Second {
			t.Fatalf("it was killed %s ago, and is said to be down for %s", time.Since(killed), got)
		}
	}
}
