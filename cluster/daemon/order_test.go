package daemon

import (
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/integration/need"
	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
	"clade/store/raftlog"
)

// connectionToNode2 returns node 1's end of a new connection.
func connectionToNode2(t *testing.T, dialer raid.NodeID) *mesh.Conn {
	up := make(chan *mesh.Conn, 1)
	var meshes [3]*mesh.Mesh
	for id := raid.NodeID(1); id <= 2; id++ {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		meshes[id] = mesh.New(mesh.Options{Self: mesh.Self{Cluster: membership.UUID{1}, Node: id}, Listener: listener,
			Log: slog.New(slog.DiscardHandler), Put: func(item any) bool {
				if x, ok := item.(mesh.Up); ok && id == 1 && len(up) == 0 {
					up <- x.Conn
				}
				return true
			}})
		meshes[id].Start(nil, nil)
		defer meshes[id].Close()
	}
	meshes[dialer].SetPeers([]mesh.Peer{{Node: 3 - dialer, Addr: meshes[3-dialer].Addr()}})
	return <-up
}

// streamChecker is a node that demands one connection's messages, from the first on and without a
// gap, between each PeerUp and PeerDown.
type streamChecker struct {
	peerNode
	t        *testing.T
	up       bool
	last     *raid.DiskReply // its Stream names the connection, and its ID counts from 0
	messages int
}

func (c *streamChecker) State() *membership.State { return &membership.State{} }

func (c *streamChecker) PeerUp(int64, raid.NodeID)         { c.become(true) }
func (c *streamChecker) PeerDown(int64, raid.NodeID, bool) { c.become(false) }

func (c *streamChecker) become(up bool) {
	if c.up == up {
		c.t.Fatalf("the node is told twice that the peer is up: %t", up)
	}
	c.up, c.last = up, nil
}

func (c *streamChecker) Peer(_ int64, _ raid.NodeID, m *wire.PeerMessage) {
	r, follows := m.Reply, m.Reply.ID == 0
	if c.last != nil {
		follows = r.Stream == c.last.Stream && r.ID == c.last.ID+1
	}
	if !c.up || !follows {
		c.t.Fatalf("message %d of connection %d is out of order; the peer is up: %t", r.ID, r.Stream, c.up)
	}
	c.last = r
	c.messages++
}

// Each connection has goroutines of its own, so the inbox holds any interleaving of their events.
func TestConnectionsThatReplaceEachOtherAreNotMixed(t *testing.T) {
	conns := []*mesh.Conn{connectionToNode2(t, 1), connectionToNode2(t, 2), connectionToNode2(t, 2)}
	rng, node := rand.New(rand.NewPCG(need.Seed(t), 0)), &streamChecker{t: t}
	p := &peers{node: node, log: slog.New(slog.DiscardHandler), conns: map[raid.NodeID]*mesh.Conn{},
		turnover: map[raid.NodeID]*turnover{},
		beats:    prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "beats"}, []string{"peer"})}
	for range 1000 {
		const events = 6 // of a connection: Up, messages, Down
		inbox := slices.Repeat([]int{0, 1, 2}, events)
		rng.Shuffle(len(inbox), func(a, b int) { inbox[a], inbox[b] = inbox[b], inbox[a] })
		var seen [3]uint64
		for _, i := range inbox {
			switch seen[i]++; seen[i] {
			case 1:
				p.up(0, conns[i])
			case events:
				p.down(0, mesh.Down{Conn: conns[i], Err: io.EOF})
			default:
				reply := &raid.DiskReply{Stream: raid.Stream(i), ID: seen[i] - 2}
				p.frames(mesh.Frames{Conn: conns[i], Msgs: []*wire.PeerMessage{{Reply: reply}}})
			}
		}
		if node.up {
			t.Fatal("the peer is up without a connection")
		}
	}
	if node.messages == 0 {
		t.Error("no message has arrived")
	}
}

// Write n holds entry n, and the revocation with the ID n holds term n.
func TestStorageReportsWritesInOrderAndAfterTheirCommit(t *testing.T) {
	log, err := raftlog.Open(filepath.Join(t.TempDir(), "raft"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	const total = 200
	var stored, revoked uint64
	committed := make(chan uint64, total)
	s := newStorage(log, nil, datadir.Identity{}, func(item any) bool {
		done := item.(storageDone)
		index, _ := log.LastIndex()
		terms, _ := loadRevoked(log)
		if done.err != nil || (done.seq != 0 && done.seq <= stored) || done.seq > index {
			t.Errorf("write %d is reported after %d, with %d in the log: %v", done.seq, stored, index, done.err)
		}
		for _, id := range done.meta {
			if revoked = id; len(terms) != 1 || uint64(terms[0].Term) < id {
				t.Errorf("revocation %d is reported, but the log holds %v", id, terms)
			}
		}
		stored = max(stored, done.seq)
		committed <- stored
		return true
	})
	go s.run()
	rng := rand.New(rand.NewPCG(need.Seed(t), 0))
	for n := uint64(1); n <= total; n++ {
		entry := &raftpb.Message{Entries: []*raftpb.Entry{{Index: new(n), Term: new(uint64(1))}}}
		var meta []core.MetaWrite
		if n == total || rng.IntN(3) == 0 {
			meta = []core.MetaWrite{{ID: n, Revoked: &lease.Revoked{Node: 2, Term: raid.Term(n)}}}
		}
		s.enqueue([]consensus.StorageWrite{{Seq: n, Append: entry}}, meta)
		for wait := rng.IntN(20) == 0; wait; { // the next writes get another commit
			wait = <-committed < n
		}
	}
	s.stop()
	if stored != total || revoked != total {
		t.Errorf("%d writes and %d revocations of %d are reported", stored, revoked, total)
	}
}
