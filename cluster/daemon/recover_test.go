package daemon

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/cluster/setup/recovery"
	"clade/membership"
	"clade/raid"
)

// loses deletes a node's data directory, except for the disk file in it.
func (n *labNode) loses() {
	n.lab.t.Helper()
	files, err := os.ReadDir(n.dir)
	if err != nil {
		n.lab.t.Fatal(err)
	}
	for _, f := range files {
		if f.Name() != "disk" {
			if err := os.RemoveAll(filepath.Join(n.dir, f.Name())); err != nil {
				n.lab.t.Fatal(err)
			}
		}
	}
}

// recovery returns the recovery options for a node's machine. They allow connections only to the
// lab's running nodes, and to at, where clade recover listens. at may be nil.
func (n *labNode) recovery(at *labNode) recovery.Options {
	return recovery.Options{Dir: n.dir, Config: config.Config{Admin: n.config().Admin}, Disks: []string{filepath.Join(n.dir, "disk")}, Transport: mesh.Transport{Dial: func(ctx context.Context, addr string) (net.Conn, error) {
		for _, x := range n.lab.nodes {
			if x.addr == addr && (x.r != nil || x == at) {
				return (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			}
		}
		return nil, syscall.ECONNREFUSED
	}}}
}

// prepareRecovery begins a recovery on a node's machine.
func (n *labNode) prepareRecovery() *recovery.Recovery {
	n.lab.t.Helper()
	opt := n.recovery(nil)
	opt.KeepHistory = n.lab.keepHistory
	r, err := recovery.Prepare(opt, false)
	n.lab.must(err)
	return r
}

// offer joins the recovery that runs on another node, as clade recover --with does.
func (n *labNode) offer(ctx context.Context, at *labNode) error {
	o, err := recovery.Prepare(n.recovery(at), true)
	if err != nil {
		return err
	}
	_, err = o.Offer(ctx, at.addr, "secret", func(string) {})
	return errors.Join(err, o.Close())
}

// recoverAll runs a recovery on one node, joins all others to it, and starts the cluster.
func (l *lab) recoverAll(at *labNode) *recovery.Plan {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), patience)
	defer cancel()
	r := at.prepareRecovery()
	if err := r.Gather(ctx, "secret"); err != nil {
		l.t.Fatal(err)
	}
	offers := make(chan error, len(l.nodes))
	for _, n := range l.nodes {
		if n == at {
			continue
		}
		go func() { offers <- n.offer(ctx, at) }()
	}
	for len(r.Plan.Machines) < len(l.nodes) {
		if _, err := r.Await(ctx, time.Minute); err != nil {
			l.t.Fatal(err)
		}
	}
	if err := r.Alone(ctx); err != nil {
		l.t.Fatal(err)
	}
	if err := r.Found(); err != nil {
		l.t.Fatal(err)
	}
	if left, err := r.Tell(); err != nil || len(left) > 0 {
		l.t.Fatalf("%v have not heard of it: %v", left, err)
	}
	for range l.nodes[1:] {
		if err := <-offers; err != nil {
			l.t.Fatal(err)
		}
	}
	if err := r.Close(); err != nil {
		l.t.Fatal(err)
	}
	l.startAll()
	return r.Plan
}

// First two of three data directories are lost, then all. The volume keeps its data, serial number
// and MACs both times.
func TestRecoverAfterTheLossOfDirectories(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	data := pattern(1<<20, 1)
	c := l.open(1)
	l.write(c, data, 0)
	was := volumeIn(l.nodes[0].status(), 1)
	for _, lost := range [][]*labNode{l.nodes[:2], l.nodes} {
		l.awaitBackups()
		l.stopAll()
		for _, n := range lost {
			n.loses()
		}
		plan := l.recoverAll(l.nodes[2])
		if v := plan.Volumes[0]; v.Loss != membership.LossNone || len(v.Found) != 3 {
			t.Errorf("%+v", v)
		}
		if log := !slices.Contains(lost, l.nodes[2]); log != strings.HasSuffix(plan.Newest.Where, l.nodes[2].dir) {
			t.Errorf("the newest state is that of %s", plan.Newest.Where)
		}
		l.withDisks(3)
		l.nodes[0].until("the volume is healthy", func(s *report.LocalStatus) bool { return volumeIn(s, 1) != nil && volumeIn(s, 1).Health == "healthy" })
		l.expectData(c, data, 0)
		if now := volumeIn(l.nodes[0].status(), 1); !slices.Equal(now.ServingMACs, was.ServingMACs) || now.Serial != was.Serial {
			t.Errorf("initiators see another device: %+v, was %+v", now, was)
		}
	}
}

// The newer half of a mirror is destroyed. Once that loss is accepted, the stale half is served.
func TestAnAcceptedLossIsServed(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 2)
	l.create(1, raid.Layout{K: 1, M: 1, UnitBytes: 64 << 10}, 8<<20)
	c := l.open(1)
	older, newer := pattern(1<<20, 1), pattern(1<<20, 2)
	l.write(c, older, 0)
	l.awaitInSync(1)
	for _, n := range l.nodes[:2] {
		n.copied()
	}
	l.nodes[1].kill()
	l.write(c, newer, 0)
	l.stopAll()
	l.loseDirectories()
	l.nodes = l.nodes[1:2]
	plan := l.recoverAll(l.nodes[0])
	if v := plan.Volumes[0]; v.Loss != membership.LossNewer {
		t.Errorf("%+v", v)
	}
	l.expectData(l.open(1), older, 0)
}

// A disk that was missing in the recovery is found later, and attached to a new node.
func TestANewNodeAttachesADiskOfThePreviousCluster(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	l.awaitBackups()
	l.stopAll()
	l.loseDirectories()
	left := filepath.Join(l.nodes[2].dir, "disk")
	l.nodes = l.nodes[:2]
	l.recoverAll(l.nodes[0])
	l.withDisks(2)
	n := l.add(true)
	n.useDisk(disks.AddRequest{Path: left, Attach: 3})
	n.until("the volume is healthy", func(s *report.LocalStatus) bool { return volumeIn(s, 1) != nil && volumeIn(s, 1).Health == "healthy" })
}

// A recovery accepts that too few disks are left to serve a volume.
func TestStatusNamesTheDisksThatARecoveredVolumeNeeds(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	l.awaitBackups()
	l.stopAll()
	l.nodes = l.nodes[:1]
	l.nodes[0].loses()
	if v := l.recoverAll(l.nodes[0]).Volumes[0]; v.Loss != membership.LossData {
		t.Errorf("%+v", v)
	}
	l.withDisks(1)
	l.nodes[0].until("status names the missing disks", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Problems, func(p report.Problem) bool {
			return strings.Contains(p.What, "is not served") && strings.Contains(p.Do, "clade disk attach") && strings.Contains(p.Do, "disks 2 and 3")
		})
	})
}

// The metadata is exported while the node runs, and then replaces the backups on the disks.
func TestRecoverFromExportedMetadata(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	n := l.nodes[0]
	n.copied()
	file := filepath.Join(t.TempDir(), "state")
	if out, err := recovery.ExportState(n.dir, nil, file); err != nil || out.Name != "lab" {
		t.Fatalf("%+v, %v", out, err)
	}
	l.stopAll()
	n.loses()
	opt := n.recovery(nil)
	opt.State, opt.Disks = file, nil
	opt.Witness = true // do not search for disks
	r, err := recovery.Prepare(opt, false)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if r.Plan.Name != "lab" || !strings.HasSuffix(r.Plan.Newest.Where, file) {
		t.Errorf("%+v", r.Plan)
	}
}

// A recovery is refused while any node runs, on this machine or another.
func TestRecoverRefusesARunningCluster(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	var refused *refusal.Error
	if _, err := recovery.Prepare(l.nodes[0].recovery(nil), false); !errors.As(err, &refused) || !strings.Contains(err.Error(), "is running") {
		t.Errorf("with its own node: %v", err)
	}
	l.nodes[0].copied()
	l.nodes[0].kill()
	l.nodes[0].loses()
	r := l.nodes[0].prepareRecovery()
	if err := r.Alone(t.Context()); !errors.As(err, &refused) {
		t.Errorf("while others run: %v", err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}

// A recovery gives the disks a new cluster ID, so that the previous cluster's nodes cannot use
// them.
func TestARecoveryRelabelsTheDisks(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.nodes[0].copied()
	was := l.nodes[0].r.Identity()
	l.stopAll()
	l.nodes[0].loses()
	l.recoverAll(l.nodes[0])
	l.withDisks(1)
	l.stopAll()
	if x := l.nodes[0].diskIdentity(); x.Cluster == [16]byte(was.Cluster) {
		t.Errorf("%+v", x)
	}
}
