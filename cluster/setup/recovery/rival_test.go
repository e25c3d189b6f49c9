package recovery

import (
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
)

// founder starts a recovery on machine at of a two-node cluster, and listens for the other machine.
func founder(t *testing.T, at int, listeners []net.Listener) *Recovery {
	t.Helper()
	key, err := secure.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	s := &membership.State{Cluster: membership.UUID{1}}
	for i, l := range listeners {
		s.Nodes = append(s.Nodes, membership.Node{ID: 1, Name: []string{"n1", "n2"}[i], Addr: l.Addr().String()})
	}
	m := &remains{Name: s.Nodes[at].Name, Info: membership.NodeInfo{Addr: s.Nodes[at].Addr}, key: key}
	r := &Recovery{opt: Options{Dir: t.TempDir(), Transport: mesh.Transport{Listen: func(string) (net.Listener, error) { return listeners[at], nil }}},
		machines: []*remains{m}, Plan: &Plan{state: s}}
	if err := r.Gather(t.Context(), "secret"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

func twoListeners(t *testing.T) (out []net.Listener) {
	t.Helper()
	for range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, l)
	}
	return out
}

// An operator runs clade recover on two machines without --with. The second prints the command that
// joins the first.
func TestTheSecondRecoveryIsReferredToTheFirst(t *testing.T) {
	t.Parallel()
	l := twoListeners(t)
	first := founder(t, 0, l)
	if err := first.Alone(t.Context()); err != nil {
		t.Fatal(err)
	}
	second := founder(t, 1, l)
	err := second.Alone(t.Context())
	var refused *refusal.Error
	if !errors.As(err, &refused) || !strings.Contains(refused.Next, "clade recover --with "+l[0].Addr().String()) {
		t.Errorf("the second: %v", err)
	}
	if err := first.Alone(t.Context()); err != nil { // it checks again before it changes anything
		t.Errorf("the first: %v", err)
	}
}

// The machine advertises a new address or name, but still listens at the address in the metadata.
func TestARecoveryDoesNotConflictWithItself(t *testing.T) {
	t.Parallel()
	l := twoListeners(t)
	r := founder(t, 0, l)
	r.machines[0].Info.Addr = "n1.lan:7770"
	for range 2 { // it checks again before it changes anything
		if err := r.Alone(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	var refused *refusal.Error
	if err := founder(t, 1, l).Alone(t.Context()); !errors.As(err, &refused) {
		t.Errorf("another one is not sent to it: %v", err)
	}
}

func TestExactlyOneOfTwoSimultaneousRecoveriesContinues(t *testing.T) {
	t.Parallel()
	for range 20 {
		l := twoListeners(t)
		both := []*Recovery{founder(t, 0, l), founder(t, 1, l)}
		errs := make(chan error, 2)
		for _, r := range both {
			go func() { errs <- r.Alone(t.Context()) }()
		}
		if a, b := <-errs, <-errs; (a == nil) == (b == nil) {
			t.Fatalf("%v, %v", a, b)
		}
		for _, r := range both {
			if err := r.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestRecoveriesOfDifferentClustersDoNotConflict(t *testing.T) {
	t.Parallel()
	a, b := &claims{mine: claim{ID: [16]byte{2}, Cluster: membership.UUID{1}}}, &claim{ID: [16]byte{1}, Cluster: membership.UUID{2}}
	if v := a.judge(b); v.Stop || a.settle(nil) != nil {
		t.Errorf("%+v", v)
	}
}

// Two machines see the same disk, but cannot reach each other. The first recovery claims the disk,
// and the second changes nothing.
func TestOnlyOneRecoveryClaimsASharedDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "disk")
	formatDisk(t, path, store.Identity{Cluster: membership.UUID{1}, UUID: membership.UUID{9}, Disk: 1})
	var both []*Recovery
	for _, name := range []string{"n1", "n2"} {
		opt := Options{Dir: filepath.Join(dir, name), Disks: []string{path}, Config: config.Config{Node: name, Listen: "127.0.0.1:7770", Advertise: "127.0.0.1:7770"}}
		r, err := Prepare(opt, true)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		both = append(both, r)
	}
	found := func(r *Recovery, cluster membership.UUID) error {
		x := &Recovered{Disks: map[string]store.Identity{path: {Cluster: cluster, UUID: membership.UUID{9}, Disk: 1, AttachGen: 1}},
			Identity: datadir.Founded{Log: "raft-02.db", Identity: datadir.Identity{Cluster: cluster, Node: 2, Name: "n"}}}
		return r.settle(x, nil)
	}
	if err := found(both[0], membership.UUID{2}); err != nil {
		t.Fatal(err)
	}
	if err := found(both[1], membership.UUID{3}); !errors.As(err, new(*refusal.Error)) {
		t.Errorf("the second recovery: %v", err)
	}
	if id := datadir.LoadFounded(filepath.Join(dir, "n2")); id.Node != 0 {
		t.Errorf("its directory belongs to %+v", id)
	}
	dev := openDisk(t, path)
	defer dev.Close()
	if now, err := store.ReadIdentity(dev); err != nil || now.Cluster != (membership.UUID{2}) {
		t.Errorf("the disk is of %+v, %v", now, err)
	}
}
