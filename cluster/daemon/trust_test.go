package daemon

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/membership"
	"clade/raid"
)

// invite returns a token with which one more machine can join.
func (l *lab) invite() string {
	l.t.Helper()
	n := l.nodes[0]
	token, c, err := setup.NewInvite(n.addr, n.r.keys.Own().Public)
	if err == nil {
		_, err = n.r.proposeCommand(l.t.Context(), c)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	return token
}

// door returns what a machine needs to join: the token of init, or a new one if there are volumes.
func (l *lab) door() string {
	l.t.Helper()
	if len(l.nodes[0].status().Volumes) > 0 {
		return l.invite()
	}
	return l.cluster.Token()
}

// stranger returns a caller whose key the cluster does not know.
func stranger(t *testing.T) mesh.Caller {
	t.Helper()
	key, err := secure.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return mesh.Caller{Key: key}
}

// Knowing the cluster's ID and a node's name is not enough to connect.
func TestStrangersAreRefused(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	at, term := l.nodes[0].addr, l.nodes[0].status().Nodes[1].Term
	as := func(purpose string) mesh.Hello {
		id := l.nodes[1].r.id
		h := mesh.Hello{Hello: mesh.NewHello(purpose, id.Self()), To: 1, Term: term}
		return h
	}
	refused := func(what string, x mesh.Caller, h mesh.Hello, want string) {
		t.Helper()
		_, err := x.Call(t.Context(), at, h)
		var no *mesh.RefusedError
		if !errors.As(err, &no) || !strings.Contains(no.Error(), want) {
			t.Errorf("%s: %v; want a refusal with %q", what, err, want)
		}
	}
	ask := mesh.Hello{Hello: mesh.NewHello(mesh.ForJoin, mesh.Self{})}
	refused("a join before the first volume", stranger(t), ask, "clade node invite")
	l.create(1, layout21, 4<<20)
	for _, purpose := range []string{mesh.ForPeer, mesh.ForDeath, mesh.ForRequest} {
		refused("another key", stranger(t), as(purpose), "another key")
		refused("plain text", mesh.Caller{}, as(purpose), "authenticated nodes")
	}
	refused("a join without a token", stranger(t), ask, "clade node invite")
	refused("a join in plain text", mesh.Caller{}, ask, "install the release")
	wrong := ask
	wrong.Secret = secure.Secret{1}
	refused("a wrong token", stranger(t), wrong, "clade node invite")
	if s := l.nodes[0].until("node 2 is up", func(s *report.LocalStatus) bool { return s.Nodes[1].State == "up" }); s.Nodes[1].Term != term {
		t.Errorf("node 2 has term %d, was %d", s.Nodes[1].Term, term)
	}
}

func TestTheTokenOfInitAdmitsMachinesUntilTheFirstVolume(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3) // the second and third nodes have joined with it
	join := func(name, token string) error {
		addr := l.listen("127.0.0.1:0").Addr().String()
		_, err := setup.Join(l.within(patience), setup.JoinOptions{Dir: t.TempDir(), Addr: token, MTUs: []int{9000},
			Config: config.Config{Node: name, Listen: addr, Advertise: addr}})
		return err
	}
	refused := func(what, token string) {
		t.Helper()
		if err := join("late", token); err == nil || !strings.Contains(err.Error(), "clade node invite") {
			t.Errorf("%s: %v", what, err)
		}
	}
	refused("an address alone", l.nodes[0].addr)
	once := l.invite()
	if err := join("n4", once); err != nil {
		t.Fatal(err)
	}
	refused("a used token of node invite", once)
	l.create(1, layout21, 4<<20)
	refused("the token of init after the first volume", l.cluster.Token())
}

// A token admits one machine, and only through the node that created it.
func TestATokenWorksOnce(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 3)
	l.create(1, layout21, 4<<20)
	token := l.invite()
	join := func(name, token string) error {
		addr := l.listen("127.0.0.1:0").Addr().String()
		_, err := setup.Join(l.within(patience), setup.JoinOptions{Dir: t.TempDir(), Addr: token, MTUs: []int{9000},
			Config: config.Config{Node: name, Listen: addr, Advertise: addr}})
		return err
	}
	_, secret, _ := strings.Cut(token, "/")
	if err := join("n4", l.nodes[1].addr+"/"+secret); err == nil || !strings.Contains(err.Error(), "does not have the key that the token names") {
		t.Errorf("a node with another key is trusted: %v", err)
	}
	if err := join("n4", token); err != nil {
		t.Fatal(err)
	}
	var refused *refusal.Error
	if err := join("n5", token); !errors.As(err, &refused) || !strings.Contains(err.Error(), "clade node invite") {
		t.Errorf("the same token again: %v", err)
	}
	for _, n := range l.nodes {
		n.until("its log says who has joined", func(s *report.LocalStatus) bool {
			return slices.ContainsFunc(s.Events, func(e report.HistoryEvent) bool {
				return e.Kind == "operator" && e.Text == "join n4; by the machine at 127.0.0.1 with an invitation, through node n1: done"
			})
		})
	}
}

// The node stays connected, also after a restart, and its previous key is refused.
func TestRekeyingRevokesThePreviousKey(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 3, 0)
	n := l.nodes[1]
	old, err := keyring.LoadKey(filepath.Join(n.dir, datadir.OwnKeyFile)) // as if it were stolen
	if err != nil {
		t.Fatal(err)
	}
	n.propose(&membership.NodeKey{Node: 2})
	if _, err := n.r.proposeCommand(l.within(patience), &membership.NodeKey{Node: 1}); err == nil || !strings.Contains(err.Error(), "clade node rekey") {
		t.Errorf("a node can rekey another node: %v", err)
	}
	n.until("the new key is stored", func(*report.LocalStatus) bool {
		own, err := keyring.LoadKey(filepath.Join(n.dir, datadir.OwnKeyFile))
		return err == nil && own.Public != old.Public
	})
	l.allUp()
	for _, to := range []*labNode{l.nodes[0], l.nodes[2]} {
		to.until("it knows the new key", func(*report.LocalStatus) bool { return to.r.keys.Of(2) != old.Public })
		_, err := mesh.Caller{Key: old}.Call(t.Context(), to.addr, mesh.Hello{Hello: mesh.NewHello(mesh.ForPeer, n.r.id.Self())})
		if err == nil || !strings.Contains(err.Error(), "another key") {
			t.Errorf("the previous key: %v", err)
		}
	}
	n.kill()
	n.start()
	l.allUp()
}

// The other nodes close their connections to a removed node, even if it keeps running.
func TestARemovedNodeIsCutOff(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 4, 0)
	l.nodes[0].propose(&membership.NodeLeave{Node: 4})
	l.nodes[0].until("node 4 is gone", func(s *report.LocalStatus) bool { return len(s.Nodes) == 3 })
	l.awaitLastCutOff("was removed")
}

// The node was admitted before the cluster required keys, but became a member afterwards.
func TestANodeThatJoinsAsAnUpgradeEndsHasItsKey(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, 1)
	l.allUp()
	r, key := l.nodes[0].r, membership.PublicKey{7}
	joined, err := r.proposeCommand(l.within(patience), &membership.NodeJoin{Name: "late", Key: membership.UUID{7},
		Node: membership.NodeInfo{Addr: "127.0.0.1:1", MaxFeature: membership.MaxFeatureLevel}})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := r.completeKey(l.within(patience), joined.Node, key); err != nil {
			t.Fatal(err)
		}
		if row := r.node.State().Node(joined.Node); row.Public != key {
			t.Fatalf("%+v", row)
		}
	}
}

// awaitLastCutOff waits until no node is connected to the last one, and the last one reports why.
func (l *lab) awaitLastCutOff(why string) {
	l.t.Helper()
	last := raid.NodeID(len(l.nodes))
	for _, n := range l.nodes[:last-1] {
		n.until("no connection to it", func(*report.LocalStatus) (gone bool) {
			n.inspect(func(r *Runtime) { gone = r.peers.conns[last] == nil })
			return gone
		})
	}
	l.nodes[last-1].until("it knows why", func(s *report.LocalStatus) bool {
		return slices.ContainsFunc(s.Problems, func(p report.Problem) bool { return strings.Contains(p.What, why) })
	})
}
