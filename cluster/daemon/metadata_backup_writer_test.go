package daemon

import (
	"bytes"
	"path/filepath"
	"testing"
	"time"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

// copied waits until all of a node's disks hold a backup of its current metadata.
func (n *labNode) copied() {
	n.lab.t.Helper()
	index := uint64(0)
	n.inspect(func(r *Runtime) { index = r.node.Group().Applied() })
	n.until("its disks have metadata backups", func(*report.LocalStatus) bool {
		return n.r.copies.durable.Load() >= index
	})
}

// Soon after the cluster metadata changes, each disk automatically gets a backup, including the
// settings needed to recreate its node.
func TestEachDiskHasAMetadataBackup(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	l.awaitBackups()
	want := l.nodes[0].r.Identity().Cluster
	l.stopAll()
	for _, n := range l.nodes {
		dev, err := device.OpenFile(filepath.Join(n.dir, "disk"))
		if err != nil {
			t.Fatal(err)
		}
		got, err := store.ReadSurvey(dev)
		if err != nil || len(got.Copies) == 0 {
			t.Fatalf("%d copies, %v", len(got.Copies), err)
		}
		c, err := membership.DecodeBackup(got.Copies[0])
		if err != nil {
			t.Fatal(err)
		}
		if len(c.State.Volumes) != 1 || c.State.Volumes[0].Name != "v1" || c.State.Cluster != want || int(c.Writer) != n.index+1 {
			t.Errorf("node %d: %+v", n.index+1, c)
		}
		if !bytes.Contains(c.Setup, []byte(n.addr)) {
			t.Errorf("node %d: its address is not among its settings: %s", n.index+1, c.Setup)
		}
		if err := dev.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// One of the three disks may fail, so two must hold a new config string before it is acknowledged.
func TestAChangeIsBackedUpBeforeItIsAcknowledged(t *testing.T) {
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 8<<20)
	l.awaitBackups()
	for i := range 20 {
		// The owner waits for the disks of reachable nodes, unless their backups were slow
		// recently.
		owner, began, before, waits := l.owner(1), time.Now(), uint64(0), false
		owner.inspect(func(r *Runtime) { before, waits = r.node.Group().Applied(), !r.node.CopiesLate() })
		for _, x := range owner.status().Nodes {
			waits = waits && (x.ID == owner.r.id.Node || (x.HeardNs >= 0 && x.HeardNs < report.NodeDownNs/2))
		}
		set := &aoe.ControlRequest{Kind: aoe.ControlConfigForce, Config: []byte{byte(i)}}
		if _, err := l.nodes[0].r.Admin(t.Context(), wire.AdminRequest{Kind: "control", Vol: 1, Control: set}); err != nil {
			t.Fatal(err)
		}
		// On a busy machine, the owner may have responded without waiting.
		if !waits || time.Since(began) > time.Duration(report.NodeDownNs/2) {
			l.awaitBackups()
			continue
		}
		know := 0
		for _, n := range l.nodes {
			if n.r.copies.durable.Load() > before {
				know++
			}
		}
		if know < 2 {
			t.Fatalf("only %d disks have a backup of acknowledged change %d", know, i)
		}
	}
}
