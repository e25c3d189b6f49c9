package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/daemon"
	"clade/cluster/local/config"
	"clade/cluster/setup"
	"clade/cluster/snapcopy"
	"clade/integration/inprocess"
	"clade/integration/need"
	"clade/integration/wait"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap/transfer"
)

// patience is how long tests wait for what must come. Reaching it is a failure.
const patience = 3 * time.Minute

const mib = 1 << 20

// site is a cluster whose nodes run in this process, on a SAN in memory.
type site struct {
	t       testing.TB
	name    string
	cluster *inprocess.Cluster
	nodes   []*testNode
	hosts   byte

	fault atomic.Pointer[fault]
	slow  atomic.Bool // see tooImpatient
}

// A fault returns the error with which a volume's owner fails a request, or nil to execute it.
type fault func(*wire.SnapshotRequest) error

func (s *site) inject(f fault) { s.fault.Store(&f) }

// withFault returns a node's Admin, which is subject to the injected fault.
func (s *site) withFault(r *daemon.Runtime) func(context.Context, wire.AdminRequest) (wire.AdminReply, error) {
	return func(ctx context.Context, q wire.AdminRequest) (wire.AdminReply, error) {
		if s.slow.Load() && tooImpatient(ctx, q.Snapshot) {
			return wire.AdminReply{}, context.DeadlineExceeded
		}
		if f := s.fault.Load(); f != nil && q.Snapshot != nil {
			if err := (*f)(q.Snapshot); err != nil {
				return wire.Failed(err), nil
			}
		}
		return r.Admin(ctx, q)
	}
}

type testNode struct {
	site *site
	dir  string
	r    *daemon.Runtime // nil while it is stopped
	*Service
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSite(t testing.TB, name string, nodes int) *site {
	t.Helper()
	s := &site{t: t, name: name, cluster: inprocess.New(name, 9000)}
	t.TempDir() // so that the directories are removed after the nodes have stopped
	t.Cleanup(s.cluster.Stop)
	for range nodes {
		s.addNode()
	}
	s.awaitHealthy()
	return s
}

func (s *site) addNode() {
	t := s.t
	n := &testNode{site: s, dir: t.TempDir()}
	addr, disk := need.Port(t, "127.0.0.1"), filepath.Join(n.dir, "disk")
	cfg := config.Config{Node: fmt.Sprintf("n%d", len(s.nodes)+1), Listen: addr, Advertise: addr,
		Admin: config.Admin{Peer: need.Port(t, "127.0.0.1")}}.WithDefaults()
	inprocess.RelaxTiming(&cfg)
	opt := setup.JoinOptions{Dir: n.dir, Config: cfg, Disks: []string{disk}, DiskBytes: 256 * mib}
	if len(s.nodes) > 0 {
		opt.Addr = s.cluster.Token()
	}
	check(t, s.cluster.Prepare(s.ctx(), opt))
	s.nodes = append(s.nodes, n)
	n.start()
}

type closer func()

func (c closer) Close() error { c(); return nil }

func (n *testNode) start() {
	t := n.site.t
	serve := func(r *daemon.Runtime) (io.Closer, error) {
		status := func(ctx context.Context, volumes ...string) (*report.Status, error) {
			st, err := (&daemon.Statuses{Node: r}).Now(ctx, volumes...)
			if err != nil {
				return nil, err
			}
			return st.Status, nil
		}
		n.Service = New(Node{ID: r.Identity().Node, Admin: n.site.withFault(r), State: r.State, Status: status},
			Options{Listen: r.Options().Config.Admin.Peer, Wall: time.Now, Log: r.Options().Log,
				pollEvery: 250 * time.Millisecond})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func(s *Service) { s.Run(ctx); close(done) }(n.Service)
		return closer(func() { cancel(); <-done }), nil
	}
	var err error
	n.r, err = n.site.cluster.Start(n.dir, func(opt *daemon.Options) { opt.Admin = serve })
	check(t, err)
}

func (n *testNode) kill() {
	if n.r != nil {
		n.r.Stop()
		n.r = nil
	}
}

func (s *site) ctx() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	s.t.Cleanup(cancel)
	return ctx
}

// any returns a running node, and avoids the leader.
func (s *site) any() (found *testNode) {
	for _, n := range s.nodes {
		if n.r != nil && (found == nil || n.leader.Load() == nil) {
			found = n
		}
	}
	return found
}

func (s *site) status() *report.Status {
	s.t.Helper()
	status, err := s.any().local.Status(s.t.Context())
	check(s.t, err)
	return status
}

func (s *site) state() *membership.State {
	s.t.Helper()
	st, err := s.any().local.latest(s.ctx())
	check(s.t, err)
	return st
}

func (s *site) until(what string, holds func(*report.Status) bool) *report.Status {
	s.t.Helper()
	return wait.For(s.t, s.name+": "+what, s.status, holds)
}

func (s *site) awaitHealthy() {
	s.t.Helper()
	s.until("healthy", func(status *report.Status) bool {
		notOK := func(d report.DiskStatus) bool { return d.State != "ok" }
		return status.Health == "healthy" && len(status.Disks) == len(s.nodes) &&
			!slices.ContainsFunc(status.Disks, notOK)
	})
}

// awaitLink returns the volume in a slot once its link meets a condition.
func (s *site) awaitLink(slot membership.Slot, what string,
	holds func(*api.Replication) bool) (found *report.VolumeStatus) {
	s.t.Helper()
	s.until(what, func(status *report.Status) bool {
		for i := range status.Volumes {
			if found = &status.Volumes[i]; found.Slot == slot {
				return found.Replication != nil && holds(found.Replication)
			}
		}
		return false
	})
	return found
}

func (s *site) awaitState(slot membership.Slot, state string) *report.VolumeStatus {
	s.t.Helper()
	return s.awaitLink(slot, state, func(r *api.Replication) bool { return r.State == state })
}

func (s *site) awaitMessage(slot membership.Slot, part string) {
	s.t.Helper()
	s.awaitLink(slot, part, func(r *api.Replication) bool { return strings.Contains(r.Message, part) })
}

func (s *site) create(slot membership.Slot, sizeBytes uint64, thin bool) raid.VolumeID {
	s.t.Helper()
	layout := raid.Layout{K: max(len(s.nodes)-1, 1), M: min(len(s.nodes)-1, 1), UnitBytes: 64 << 10}
	check(s.t, s.any().local.propose(s.ctx(), &membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), Thin: thin,
		SizeBytes: sizeBytes, Layout: layout}))
	return s.state().Slot(slot).ID()
}

// host uses a volume as an initiator does, and closes it again.
func (s *site) host(slot membership.Slot, use func(*initiator.Client) error) {
	s.t.Helper()
	s.hosts++
	mac := aoe.MAC{2, 0, 0, 0, 9, s.hosts}
	h, err := s.cluster.NewHost(mac)
	check(s.t, err)
	defer h.Close()
	c, err := h.NewClient(initiator.Config{MAC: mac, Shelf: 7, Slot: slot.Minor()})
	check(s.t, err)
	check(s.t, errors.Join(use(c), c.Close()))
}

func randomBytes(n int, seed byte) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data)
	return data
}

// write writes to a volume, and to the image that the test keeps of it.
func (s *site) write(slot membership.Slot, image []byte, offset int, data []byte) {
	s.t.Helper()
	copy(image[offset:], data)
	s.host(slot, func(c *initiator.Client) error { return c.WriteAt(s.ctx(), data, int64(offset)) })
}

// expectServed opens a volume to hosts, and compares what they read.
func (s *site) expectServed(slot membership.Slot, want []byte) {
	s.t.Helper()
	st := s.state()
	check(s.t, s.any().local.propose(s.ctx(), &membership.VolumeAttach{Vol: st.Slot(slot).ID(), Everybody: true,
		Seen: st.Applied}))
	got := make([]byte, len(want))
	s.host(slot, func(c *initiator.Client) error { return c.ReadAt(s.ctx(), got, 0) })
	if !bytes.Equal(got, want) {
		s.t.Fatalf("%s: hosts read other data from slot %d", s.name, slot)
	}
}

func (s *site) snapshots(vol raid.VolumeID) []wire.Snapshot {
	s.t.Helper()
	reply, err := s.any().local.control.Ask(s.ctx(), wire.AdminRequest{Kind: "snapshot", Vol: vol,
		Snapshot: &wire.SnapshotRequest{Op: wire.SnapshotList}})
	check(s.t, err)
	return reply.Snapshots
}

// expectSnapshot compares a snapshot's contents.
func (s *site) expectSnapshot(vol raid.VolumeID, name string, want []byte) {
	s.t.Helper()
	runner := s.any().data
	h, err := runner.Describe(s.ctx(), snapcopy.Source{Vol: vol, Name: name})
	check(s.t, err)
	var stream bytes.Buffer
	check(s.t, runner.Send(s.ctx(), vol, h, &stream))
	got := make([]byte, h.Size)
	in, err := transfer.NewReader(&stream)
	for err == nil {
		var r transfer.Record
		r, err = in.Next()
		copy(got[min(r.Offset, h.Size):], r.Data)
	}
	if !errors.Is(err, io.EOF) || !bytes.Equal(got, want) {
		s.t.Fatalf("%s: snapshot %s has other data: %v", s.name, name, err)
	}
}

// expectCurrent compares the point that a replica equals.
func (s *site) expectCurrent(slot membership.Slot, want []byte) {
	s.t.Helper()
	v := s.awaitLink(slot, "a point", func(r *api.Replication) bool { return r.CurrentPoint != "" })
	all := s.snapshots(v.ID)
	s.expectSnapshot(v.ID, all[len(all)-1].Name, want)
}

var testSlots = &api.SlotRange{First: 20, Last: 22}

// pair lets prod replicate to dr.
func pair(prod, dr *site, mbps float64) (token string) {
	prod.t.Helper()
	token, _, err := prod.any().Invite(prod.ctx(), "", nil)
	check(prod.t, err)
	_, err = dr.any().AddPeer(dr.ctx(), api.PeerSpec{Token: token, CapacityBytes: 100 * mib, Slots: testSlots,
		MBps: mbps})
	check(prod.t, err)
	return token
}

func (s *site) start(vol raid.VolumeID, peer string) {
	s.t.Helper()
	spec := api.ReplicationSpec{Peer: peer, IntervalSeconds: 3600, Retention: &api.Retention{Hourly: 24}}
	check(s.t, s.any().Start(s.ctx(), volume(vol), spec))
}

func volume(id raid.VolumeID) membership.Replicated { return membership.Replicated{Vol: id} }

func (s *site) promote(vol raid.VolumeID, opt api.PromoteOptions) error {
	_, err := s.any().Promote(s.ctx(), volume(vol), opt)
	return err
}
