//go:build linux

package fabrics

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"uuid"

	"clade/cluster/core/nvme/target"
	"clade/cluster/core/nvme/targettest"
	"clade/cluster/host/machine"
	"clade/integration/nvmetest"
)

// startOtherCluster returns the address of its node. Its volume is called db.
func startOtherCluster(t *testing.T, attachments ...target.Attachment) netip.AddrPort {
	state := targettest.New(1, 1<<20, attachments...)
	node := state.Nodes[0]
	node.Target = target.New(target.Config{Cluster: [16]byte{0xee}, Seed: [32]byte{1}}, node)
	node.SetLease(0, true)
	c := nvmetest.Start(t, state)
	addVolume(c, 9, "db")
	return c.Addresses[0]
}

func TestAnotherClusterHasAnOldAddress(t *testing.T) {
	ctx := t.Context()
	own := nvmetest.Start(t, targettest.New(1, 1<<20, attachment))
	addVolume(own, 1, "db")
	db, err := Locate(ctx, web, own.Addresses, "db")
	if err != nil {
		t.Fatal(err)
	}
	c := Cluster{
		Nodes:   []netip.AddrPort{startOtherCluster(t), startOtherCluster(t, attachment), own.Addresses[0]},
		Volumes: []string{fmt.Sprintf("%x", db.NGUID)},
	}
	for _, c.ID = range []string{"", "the ID before a recovery", target.ClusterOf(db.NQN)} {
		if v, err := c.Locate(ctx, web, "db"); err != nil || v.NQN != db.NQN {
			t.Errorf("ID %q: %v, %v", c.ID, v, err)
		}
	}
	if up := loginOf(web.NQN, db.NQN).answering(ctx, c.Nodes); !slices.Equal(up, own.Addresses) {
		t.Errorf("paths would lead to %v", up)
	}
	_, err = c.Locate(ctx, Host{NQN: "nqn.detached"}, "db")
	wantError(t, err, "--attach db")

	own.Kill(0)
	_, err = c.Locate(ctx, web, "db")
	wantError(t, err, c.Nodes[0].String()+" belongs to another cluster")
	s := &Subsystem{NQN: db.NQN, HostNQN: web.NQN, Paths: []Path{{Address: c.Nodes[0]}, {Address: c.Nodes[2]}}}
	if ended, err := s.Ended(ctx); ended || err == nil {
		t.Errorf("an outage is taken for a detach: %v, %v", ended, err)
	}
	c.Nodes = c.Nodes[:2]
	if _, err = c.Locate(ctx, web, "db"); !errors.Is(err, errReplaced) {
		t.Error(err)
	}
}

func TestClonesGetTheirOwnHostIDs(t *testing.T) {
	const configured = "5f0c1a52-7d0e-4c59-9a55-0123456789ab"
	for _, text := range []string{"", configured} {
		root := t.TempDir()
		put(t, root+NQNFile, web.NQN)
		put(t, root+idFile, text)
		boot := func(firmware string) uuid.UUID {
			put(t, root+firmwareFile, firmware)
			id := web.id(root)
			if machine.Text(root+idFile) != id.String() {
				t.Errorf("nvme-cli would not use the ID %s", id)
			}
			return id
		}
		original := boot("a")
		if original != boot("a") || (text != "" && original.String() != text) {
			t.Errorf("%q: the ID %s is unstable, or differs from nvme-cli's", text, original)
		}
		if clone := boot("b"); clone == original || clone != boot("b") {
			t.Errorf("%q: the clone's ID is unstable, or the original's", text)
		}
		put(t, root+"/sys/class/nvme/nvme0/hostnqn", web.NQN)
		put(t, root+"/sys/class/nvme/nvme0/hostid", configured)
		if web.id(root).String() != configured {
			t.Error("the ID differs from the one that the kernel knows")
		}
	}
}

func TestMultipathWithoutItsParameter(t *testing.T) {
	root := t.TempDir()
	wantError(t, CheckMultipath(root), "lacks native NVMe multipath")
	put(t, root+parametersDir+"iopolicy", "numa")
	if err := CheckMultipath(root); err != nil {
		t.Error(err)
	}
	put(t, root+parametersDir+"multipath", "N")
	wantError(t, CheckMultipath(root), "turned off")
}

func TestANameLeadsToANodeThatHasMoved(t *testing.T) {
	own := nvmetest.Start(t, targettest.New(1, 1<<20, attachment))
	addVolume(own, 1, "db")
	db, err := Locate(t.Context(), web, own.Addresses, "db")
	if err != nil {
		t.Fatal(err)
	}
	c := Cluster{
		Nodes: []netip.AddrPort{startOtherCluster(t, attachment)},
		Names: func(string) []string { return []string{":invalid", fmt.Sprint("localhost:", own.Addresses[0].Port())} },
		ID:    target.ClusterOf(db.NQN),
	}
	if v, err := c.Locate(t.Context(), web, "db"); err != nil || v.NQN != db.NQN {
		t.Error(v, err)
	}
}
