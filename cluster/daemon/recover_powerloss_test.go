package daemon

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/setup/recovery"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// The power fails during a recovery, before node.json is in place or before the disk is relabelled.
// Repeating the command completes the first case, and starting the node completes the second.
func TestRecoverAfterAPowerCut(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 1, 1)
	l.create(1, raid.Layout{K: 1, UnitBytes: 64 << 10}, 8<<20)
	c, data := l.open(1), pattern(1<<20, 1)
	l.write(c, data, 0)
	n := l.nodes[0]
	disk := filepath.Join(n.dir, "disk")
	for _, cut := range []string{"before node.json", "before the disk"} {
		n.copied()
		l.stopAll()
		was := n.diskIdentity()
		n.loses()
		r, err := recovery.Prepare(n.recovery(nil), false)
		if err != nil {
			t.Fatalf("%s: %v", cut, err)
		}
		if err := r.Found(); err != nil {
			t.Fatalf("%s: %v", cut, err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		l.editIdentity(disk, func(id *store.Identity) { *id = was })
		if cut == "before node.json" {
			if err := os.Remove(filepath.Join(n.dir, datadir.IdentityFile)); err != nil {
				t.Fatal(err)
			}
			l.recoverAll(n)
		} else {
			n.start()
		}
		l.withDisks(1)
		got := make([]byte, len(data))
		if err := c.ReadAt(l.within(patience), got, 0); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: the data has changed: %v", cut, err)
		}
		if n.copied(); cut == "before the disk" {
			l.stopAll()
			if now := n.diskIdentity(); now.Cluster == was.Cluster {
				t.Errorf("%s: the disk still belongs to the previous cluster", cut)
			}
		}
	}
}

func (n *labNode) diskIdentity() store.Identity {
	n.lab.t.Helper()
	dev, err := device.OpenFile(filepath.Join(n.dir, "disk"))
	if err != nil {
		n.lab.t.Fatal(err)
	}
	defer dev.Close()
	x, err := store.ReadIdentity(dev)
	if err != nil {
		n.lab.t.Fatal(err)
	}
	return x
}

// The joining machines lose power before they learn the recovery's result. Repeating the commands
// completes the same recovery.
func TestRecoverResumesAfterJoiningMachinesLosePower(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.awaitBackups()
	l.stopAll()
	l.loseDirectories()
	ctx := l.within(patience)
	at := l.nodes[0]
	r := at.prepareRecovery()
	if err := r.Gather(ctx, "secret"); err != nil {
		t.Fatal(err)
	}
	offers := make(chan error, 2)
	offer := func(ctx context.Context) {
		for _, n := range l.nodes[1:] {
			go func() { offers <- n.offer(ctx, at) }()
		}
	}
	powered, cut := context.WithCancel(ctx)
	defer cut()
	offer(powered)
	for len(r.Plan.Machines) < len(l.nodes) {
		if _, err := r.Await(ctx, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	cut()
	for range 2 {
		if err := <-offers; err == nil {
			t.Fatal("a machine without power has heard of the cluster")
		}
	}
	if err := r.Found(); err != nil {
		t.Fatal(err)
	}
	if left, err := r.Tell(); err != nil || len(left) != 2 {
		t.Fatalf("%v are left, %v", left, err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	r, err := recovery.Prepare(at.recovery(nil), false)
	if err != nil || len(r.Left()) != 2 {
		t.Fatalf("%v, %v", r, err)
	}
	forgetConfirmations := l.saveFile(filepath.Join(at.dir, "recover.json"))
	if err := r.Gather(ctx, "secret"); err != nil {
		t.Fatal(err)
	}
	offer(ctx)
	for {
		left, err := r.Tell()
		if err != nil {
			t.Fatal(err)
		}
		if len(left) == 0 {
			break
		}
		if _, err := r.Await(ctx, time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := <-offers; err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	l.startAll()
	l.withDisks(3)

	// The confirmations were not recorded, but the cluster has run since. A later clade recover
	// must start a new recovery instead of resuming the first.
	at.until("all nodes vote", func(*report.LocalStatus) bool { return at.voters() == 3 })
	l.stopAll()
	forgetConfirmations()
	if r, err = recovery.Prepare(at.recovery(nil), false); err != nil || r.Plan == nil {
		t.Fatalf("no plan, but %v are to be told: %v", r.Left(), err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}
