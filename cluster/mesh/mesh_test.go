package mesh

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

func pair(t *testing.T) (a, b *Mesh, ca, cb *collected) {
	t.Helper()
	return keyedPair(t, nil, nil)
}

// keyedPair returns nodes 1 and 2 of one cluster, and what each of them reports.
func keyedPair(t *testing.T, ka, kb *Keys) (a, b *Mesh, ca, cb *collected) {
	t.Helper()
	id := newUUID()
	ca, cb = newCollected(), newCollected()
	a = newKeyedMesh(t, Self{Cluster: id, Node: 1, Name: "n1"}, ca.put, ka)
	b = newKeyedMesh(t, Self{Cluster: id, Node: 2, Name: "n2"}, cb.put, kb)
	return a, b, ca, cb
}

func ups(items []any) (out []*Conn) {
	for _, x := range items {
		if u, ok := x.(Up); ok {
			out = append(out, u.Conn)
		}
	}
	return out
}

func messages(items []any) (out []*wire.PeerMessage) {
	for _, x := range items {
		if f, ok := x.(Frames); ok {
			out = append(out, f.Msgs...)
		}
	}
	return out
}

// request is a data message; ack is one of the lease, which may overtake it.
func request(n int) *wire.PeerMessage {
	block := bytes.Repeat([]byte{byte(n)}, raid.BlockBytes)
	return &wire.PeerMessage{Request: &raid.ReqPrepare{Envelope: raid.Envelope{Vol: 1, Disk: 2, Epoch: 1, Stream: 1},
		Rec: &raid.Record{Epoch: 1, Seq: raid.Seq(n), Parts: raid.NewDiskSet(2), Blocks: []raid.Block{{No: uint32(n), Data: block}}}}}
}

// recordOf returns the record that a data message brings.
func recordOf(m *wire.PeerMessage) *raid.Record { return m.Request.(*raid.ReqPrepare).Rec }

func ack(n int) *wire.PeerMessage {
	return &wire.PeerMessage{HeartbeatAck: &lease.HeartbeatAck{From: 1, Node: 2, ID: uint64(n)}}
}

func TestPeersMeetAndSpeakInOrder(t *testing.T) {
	a, b, ca, cb := pair(t)
	a.SetPeers([]Peer{{2, b.Addr()}})
	conn := ca.firstConn(t)
	cb.firstConn(t)
	const n = 500
	for i := 1; i <= n; i++ {
		for _, m := range []*wire.PeerMessage{request(i), ack(i)} {
			if !conn.out.put(m, messageBytes(m), isControl(m)) {
				t.Fatal("queue full")
			}
		}
	}
	got := messages(cb.until(t, "all messages", func(x []any) bool { return len(messages(x)) == 2*n }))
	data, acks := 0, 0
	for _, m := range got {
		switch {
		case m.Request != nil:
			data++
			b := recordOf(m).Blocks[0]
			if int(recordOf(m).Seq) != data || b.Data[0] != byte(data) || b.Data[raid.BlockBytes-1] != byte(data) {
				t.Fatalf("request %d arrived as number %d", recordOf(m).Seq, data)
			}
		case m.HeartbeatAck != nil:
			acks++
			if int(m.HeartbeatAck.ID) != acks {
				t.Fatalf("acknowledgement %d arrived as number %d", m.HeartbeatAck.ID, acks)
			}
		}
	}
}

func TestControlOvertakesDataInTheQueue(t *testing.T) {
	q := newLanes[*wire.PeerMessage](1 << 30)
	for i := range 1000 {
		m := request(i)
		q.put(m, messageBytes(m), isControl(m))
	}
	hb := ack(1)
	q.put(hb, messageBytes(hb), isControl(hb))
	out, ok := q.take(nil, batchBytes, messageBytes)
	if !ok || out[0] != hb || len(out) > 200 {
		t.Fatalf("first of %d taken is %+v", len(out), out[0])
	}
}

func TestAFullQueueTakesNothingMore(t *testing.T) {
	q := newLanes[int](100)
	one := func(int) int { return 60 }
	if !q.put(1, 60, false) || q.put(2, 60, false) {
		t.Fatal("the bound does not hold")
	}
	if out, _ := q.take(nil, 1, one); len(out) != 1 || q.queued() != 0 || !q.put(3, 60, false) {
		t.Fatalf("after a take: %v, %d bytes", out, q.queued())
	}
	q.close()
	if _, ok := q.take(nil, 1, one); ok || q.put(4, 1, true) {
		t.Fatal("a closed queue still works")
	}
}

func TestABrokenConnectionIsReportedOnceAndMadeAgain(t *testing.T) {
	a, b, ca, cb := pair(t)
	a.SetPeers([]Peer{{2, b.Addr()}})
	b.SetPeers([]Peer{{1, a.Addr()}})
	first := cb.firstConn(t)
	ca.firstConn(t)
	first.Kill()
	items := cb.until(t, "a second connection", func(x []any) bool {
		for _, c := range ups(x) {
			if c != first {
				return true
			}
		}
		return false
	})
	state := map[*Conn]string{}
	for _, x := range items {
		switch x := x.(type) {
		case Up:
			state[x.Conn] += "u"
		case Frames:
			state[x.Conn] += "f"
		case Down:
			state[x.Conn] += "d"
		}
	}
	for c, s := range state {
		if !strings.HasPrefix(s, "u") || strings.Contains(strings.TrimSuffix(s, "d"), "d") {
			t.Errorf("connection %p reported %q: want u, f..., d", c, s)
		}
	}
}

// A peer may end each connection right after the handshake, as one does that a copy of this node talks to as well.
func TestAPeerThatKeepsHangingUpIsNotDialledWithoutPause(t *testing.T) {
	id := Self{Cluster: newUUID(), Node: 1}
	l := listen(t)
	dials := make(chan struct{})
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			var h Hello
			if readHello(c, &h, &h.Hello) == nil && writeHello(c, Welcome{Hello: NewHello(ForPeer, id)}) == nil {
				select {
				case dials <- struct{}{}:
				case <-t.Context().Done():
				}
			}
			_ = c.Close()
		}
	}()
	other := id
	other.Node = 2
	m := newTestMesh(t, other, func(any) bool { return true })
	began := time.Now()
	m.SetPeers([]Peer{{1, l.Addr().String()}})
	for range 8 {
		<-dials
	}
	if took := time.Since(began); took < time.Second { // pauses of 20, 40, 80, 160 and 320 ms, and of half a second from then on
		t.Errorf("dialled 8 times in %v", took)
	}
}

func TestHandshakeRefusesWithAReason(t *testing.T) {
	a, _, _, _ := pair(t)
	addr := a.Addr()
	other := Self{Cluster: newUUID(), Node: 2}
	mine := Self{Cluster: a.opt.Self.Cluster, Node: 2}
	self := Self{Cluster: a.opt.Self.Cluster, Node: 1}
	old := NewHello(ForPeer, mine)
	old.Protocol = 99
	for _, test := range []struct {
		name string
		h    Hello
		want string
	}{
		{"another cluster", Hello{Hello: NewHello(ForPeer, other), To: 1}, "belongs to cluster"},
		{"another node", Hello{Hello: NewHello(ForPeer, mine), To: 3}, "this is node 1, not 3"},
		{"the same node", Hello{Hello: NewHello(ForPeer, self), To: 1}, "copied"},
		{"an unknown purpose", Hello{Hello: NewHello("dance", mine), To: 1}, "unknown purpose"},
	} {
		_, err := Caller{}.Call(t.Context(), addr, test.h)
		var refused *RefusedError
		if !errors.As(err, &refused) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v; want a refusal with %q", test.name, err, test.want)
		}
	}
	if _, err := (Caller{}).Call(t.Context(), addr, Hello{Hello: old}); err == nil {
		t.Error("a newer protocol was accepted")
	}
}

func TestGarbageOnTheClusterPortCostsNothing(t *testing.T) {
	a, _, ca, _ := pair(t)
	for _, garbage := range []string{"", "x", "GET / HTTP/1.1\r\n\r\n", strings.Repeat("\xff", 4096), "\x00\x00\x00\x05\x00\x00\x00\x00hello"} {
		c := connect(t, a.Addr())
		if _, err := c.Write([]byte(garbage)); err != nil {
			t.Fatal(err)
		}
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.CloseWrite()
		}
		if _, err := bufio.NewReader(c).ReadByte(); err == nil {
			t.Errorf("%q got an answer", garbage)
		}
	}
	ca.mu.Lock()
	defer ca.mu.Unlock()
	if len(ca.items) != 0 {
		t.Fatalf("the core heard %v", ca.items)
	}
}

// Whoever connects and says nothing keeps no peer out.
func TestIdleConnectionsKeepNoPeerOut(t *testing.T) {
	a, _, _, _ := pair(t)
	addr := a.Addr()
	for range 2 * handshakesMax {
		connect(t, addr)
	}
	if _, err := (Caller{}).Call(t.Context(), addr, Hello{Hello: NewHello(ForDeath, Self{Cluster: a.opt.Self.Cluster, Node: 2}), To: 1}); err != nil {
		t.Error(err)
	}
}

func TestMalformedMessageBreaksTheConnection(t *testing.T) {
	a, _, ca, _ := pair(t)
	c := connect(t, a.Addr())
	if _, err := greet(c, Hello{Hello: NewHello(ForPeer, Self{Cluster: a.opt.Self.Cluster, Node: 2}), To: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write([]byte("\x00\x00\x00\x05\x00\x00\x00\x00hello")); err != nil {
		t.Fatal(err)
	}
	items := ca.until(t, "the end", func(x []any) bool {
		if len(x) == 0 {
			return false
		}
		_, ok := x[len(x)-1].(Down)
		return ok
	})
	if d := items[len(items)-1].(Down); !errors.Is(d.Err, wire.ErrMalformed) {
		t.Fatalf("the connection ended with %v", d.Err)
	}
}

func TestCrossedConnectionsKeepTheSameOneOnBothSides(t *testing.T) {
	by := func(dialled raid.NodeID, since int64) *Conn { return &Conn{By: dialled, since: since} }
	for _, test := range []struct {
		name     string
		new, old *Conn
		want     bool
	}{
		{"crossed, the larger id's is new", by(2, 5), by(1, 0), true},
		{"crossed, the larger id's is old", by(1, 5), by(2, 0), false},
		{"the same side once more", by(1, 5), by(1, 0), true},
		{"the old one is old", by(1, 2*crossedWithin), by(2, 0), true},
	} {
		if got := test.new.Replaces(test.old); got != test.want {
			t.Errorf("%s: replaces %t, want %t", test.name, got, test.want)
		}
	}
}

// What the core sends itself and what it leaves to the writer arrive as one stream, also when the kernel takes a part only.
func TestTheCoreAndTheWriterSendOneStream(t *testing.T) {
	l := listen(t)
	near := connect(t, l.Addr().String())
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	p, err := newConn(2, 1, near, &wire.Hello{RealNs: time.Now().UnixNano()}, true)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	n := 0
	send := func() {
		n++
		m := request(n)
		for range n % 14 {
			recordOf(m).Blocks = append(recordOf(m).Blocks, recordOf(m).Blocks[0])
		}
		if !p.out.add(m, messageBytes(m), isControl(m)) {
			t.Fatal("queue full")
		}
		p.Flush(new(TurnReplyBytes))
	}
	for !p.out.behind { // nobody reads, and the writer does not run yet
		send()
	}
	for range 20 {
		send()
	}
	go p.write()
	next, d := 0, newDecoder()
	read := func() {
		m := receive(t, far, d)
		if next++; int(recordOf(m).Seq) != next || len(recordOf(m).Blocks) != 1+next%14 {
			t.Fatalf("message %d with %d blocks arrived as number %d", recordOf(m).Seq, len(recordOf(m).Blocks), next)
		}
	}
	for range 2000 {
		read()
		send()
	}
	for next < n {
		read()
	}
}

// A node of a version that reads heartbeats in JSON alone gets them so: clusters are upgraded node by node.
func TestAPeerIsSentWhatItReads(t *testing.T) {
	for _, compact := range []bool{false, true} {
		near, far := net.Pipe()
		p, err := newConn(2, 1, near, &wire.Hello{Reads: wire.Reads{CBOR: compact}}, false)
		if err != nil {
			t.Fatal(err)
		}
		p.out.add(&wire.PeerMessage{Dead: &membership.NodeTerm{Node: 3, Term: 7}}, 1, true)
		go p.write()
		frame := make([]byte, 256)
		n, err := far.Read(frame)
		if err != nil {
			t.Fatal(err)
		}
		if body := frame[wire.FrameHeaderBytes+2 : n]; json.Valid(body) == compact {
			t.Errorf("a peer that reads CBOR: %t was sent %q", compact, body)
		}
		p.Kill()
		_ = far.Close()
	}
}

// receive reads the next message of a connection.
func receive(t *testing.T, c net.Conn, d *decoder) *wire.PeerMessage {
	t.Helper()
	for {
		m, _, err := d.next()
		if err != nil {
			t.Fatal(err)
		}
		if m != nil {
			return m
		}
		n, err := c.Read(d.room())
		if err != nil {
			t.Fatal(err)
		}
		d.got(n)
	}
}

// Else the connection is broken for it, again and again.
func TestALongSnapshotFindsRoomInTheQueue(t *testing.T) {
	q := newLanes[*wire.PeerMessage](queueBytesMax)
	m := &wire.PeerMessage{Raft: &raftpb.Message{Snapshot: &raftpb.Snapshot{Data: make([]byte, queueBytesMax+1)}}}
	if !q.add(m, messageBytes(m), isControl(m)) {
		t.Error("it finds none")
	}
}

// A snapshot that an older peer cannot take costs the leader nothing but that message.
func TestASnapshotThatIsTooLongIsLeftOut(t *testing.T) {
	var e encoder
	long := &wire.PeerMessage{Raft: &raftpb.Message{Snapshot: &raftpb.Snapshot{Data: make([]byte, wire.MessageBytesMax)}}}
	one := e.encode([]*wire.PeerMessage{request(1)}, wire.Reads{})
	want := len(one)
	if got := len(e.encode([]*wire.PeerMessage{long, request(1)}, wire.Reads{})); got != want {
		t.Errorf("%d pieces instead of %d", got, want)
	}
}

// Messages are the same however the stream is cut, and whether they fit the buffer or not.
func TestMessagesArriveHoweverTheStreamIsCut(t *testing.T) {
	var stream []byte
	var e encoder
	const n = 300
	for i := 1; i <= n; i++ {
		m := request(i)
		for range []int{0, 1, 13, 120}[i%4] {
			recordOf(m).Blocks = append(recordOf(m).Blocks, recordOf(m).Blocks[0])
		}
		for _, b := range e.encode([]*wire.PeerMessage{m}, wire.ReadsAll) {
			stream = append(stream, b...)
		}
	}
	for _, most := range []int{1, 7, 4096, 100_000, 1 << 20} {
		d, rest, next := newDecoder(), stream, 0
		for len(rest) > 0 {
			took := copy(d.room(), rest[:min(most, len(rest))])
			if took == 0 {
				t.Fatal("no room for what follows")
			}
			rest = rest[took:]
			d.got(took)
			for {
				m, _, err := d.next()
				if err != nil {
					t.Fatal(err)
				}
				if m == nil {
					break
				}
				next++
				last := recordOf(m).Blocks[len(recordOf(m).Blocks)-1]
				if int(recordOf(m).Seq) != next || last.Data[raid.BlockBytes-1] != byte(next) {
					t.Fatalf("at most %d bytes at a time: message %d arrived as number %d", most, recordOf(m).Seq, next)
				}
			}
		}
		if next != n {
			t.Errorf("at most %d bytes at a time: %d messages of %d", most, next, n)
		}
	}
}

func TestAStoppedReaderHoldsThePeerBack(t *testing.T) {
	a, b, ca, cb := pair(t)
	a.SetPeers([]Peer{{2, b.Addr()}})
	conn := ca.firstConn(t)
	big := request(1)
	for range 300 { // 1 MiB each, more than the reader may have in the inbox
		recordOf(big).Blocks = append(recordOf(big).Blocks, recordOf(big).Blocks[0])
	}
	n := 0
	for n < 200 && conn.out.put(big, messageBytes(big), false) {
		n++
	}
	// The core takes nothing: the reader must stop at its bound.
	var at *Conn
	cb.until(t, "a full inbox", func(x []any) bool {
		for _, c := range ups(x) {
			at = c
		}
		return at != nil && at.inbox.Load() > inboxBytesMax
	})
	if got := at.inbox.Load(); got > inboxBytesMax+4<<20 {
		t.Fatalf("the inbox holds %d bytes of one peer", got)
	}
	taken := 0
	cb.until(t, "the rest", func(x []any) bool {
		for _, i := range x[taken:] {
			if f, ok := i.(Frames); ok {
				f.Conn.Consumed(&f)
			}
		}
		taken = len(x)
		return len(messages(x)) == n
	})
}

// These bound what reading a hello allocates, including garbage.
const (
	strangerBytesMax = 1 << 20  // for an ordinary hello
	lineageBytesMax  = 16 << 20 // for one with a lineage, or of the full size
)

// FuzzReadHello: a hello of an unproven peer costs little, whatever is in it.
func FuzzReadHello(f *testing.F) {
	var b bytes.Buffer
	if err := writeHello(&b, Hello{Hello: NewHello(ForPeer, Self{Node: 1})}); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Add([]byte("\x00\x00\x00\x02\x00\x00\x00\x00{}"))
	f.Add([]byte("\x00\x10\x00\x00\x00\x00\x00\x00")) // claims helloBytesMax
	f.Fuzz(func(t *testing.T, data []byte) {
		n := costOf(strangerBytesMax, func() {
			var h Hello
			_ = readHello(bytes.NewReader(data), &h, &h.Hello)
		})
		if n > strangerBytesMax {
			t.Errorf("a hello of %d bytes takes %d", len(data), n)
		}
		d := newDecoder()
		for len(data) > 0 {
			n := copy(d.room(), data[:1+len(data)/2])
			data = data[n:]
			d.got(n)
			for {
				m, _, err := d.next()
				if err != nil {
					return
				}
				if m == nil {
					break
				}
			}
			if len(d.room()) == 0 {
				t.Fatal("no room for what follows")
			}
		}
	})
}

// costOf returns how many bytes f asks the heap for. The runtime counts for the whole process, where goroutines of earlier
// tests may still be ending: they can only add, so the least of several runs is nearest to f's own.
func costOf(bound uint64, f func()) uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	allocated := func() uint64 {
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	least := uint64(math.MaxUint64)
	for try := 0; try < 20 && least > bound; try++ {
		if try > 0 {
			time.Sleep(time.Millisecond << min(try, 6))
		}
		before := allocated()
		f()
		least = min(least, allocated()-before)
	}
	return least
}

// TestALongHelloCostsLittle: the worst that fits.
func TestALongHelloCostsLittle(t *testing.T) {
	for name, body := range map[string]string{
		"many elements":  `{"join":{"node":{"san":[` + strings.Repeat("{},", 20_000) + `{}]}}}`,
		"a claim":        "",
		"deeply nested":  strings.Repeat(`{"join":`, 8000),
		"an unknown key": `{"x":[` + strings.Repeat("[],", 21_000) + `[]]}`,
	} {
		frame := []byte{0, 0, 0xff, 0xff, 0, 0, 0, 0}
		if body != "" {
			frame = append(make([]byte, wire.FrameHeaderBytes), body...)
			if err := wire.Seal(frame, nil); err != nil {
				t.Fatal(err)
			}
		}
		var err error
		n := costOf(strangerBytesMax, func() {
			var h Hello
			err = readHello(bytes.NewReader(frame), &h, &h.Hello)
		})
		if n > strangerBytesMax || err == nil {
			t.Errorf("%s: %d bytes take %d; %v", name, len(frame), n, err)
		}
	}
}

func TestAFullSizeHelloHasABoundedCost(t *testing.T) {
	for _, elements := range []int{helloItemsMax, helloItemsMax + 1, helloBytesMax/3 - 20} {
		for _, list := range []string{"ledger", "members", "keys"} {
			body := fmt.Sprintf(`{"lineage":{%q:[%s{}]}}`, list, strings.Repeat("{},", elements))
			frame := append(make([]byte, wire.FrameHeaderBytes), body...)
			if err := wire.Seal(frame, nil); err != nil {
				t.Fatal(err)
			}
			var h Hello
			n := costOf(lineageBytesMax, func() {
				h = Hello{}
				_ = readHello(bytes.NewReader(frame), &h, &h.Hello)
			})
			if decoded := h.Lineage != nil; n > lineageBytesMax || decoded != (elements == helloItemsMax) {
				t.Errorf("%d elements of %s take %d bytes; decoded: %t", elements, list, n, decoded)
			}
		}
	}
}

func TestTheLargestLineageFitsAHello(t *testing.T) {
	key := membership.LedgerKey{Signed: membership.MaxLedgerKeys, Signature: make([]byte, 64)}
	l := &Lineage{Ledger: slices.Repeat(membership.KeyLedger{key}, membership.MaxLedgerKeys),
		Members: make([]Peer, membership.MaxNodes), Keys: make([]membership.KeyOf, membership.MaxNodes)}
	side := membership.Side{Nodes: make([]string, membership.MaxNodes)}
	side.History.Marks = make([]membership.Mark, membership.MaxMarks)
	l.History = wire.History{Own: side, Divergence: &membership.Divergence{Restored: side, Original: side}}
	var frame bytes.Buffer
	if err := writeHello(&frame, Hello{Hello: NewHello(ForLineage, Self{Node: 1}), Lineage: l}); err != nil {
		t.Fatal(err)
	}
	var h Hello
	if err := readHello(&frame, &h, &h.Hello); err != nil || len(h.Lineage.Ledger) != len(l.Ledger) {
		t.Fatal("the lineage does not arrive whole:", err)
	}
}

// patient is a connection without deadlines.
type patient struct{ net.Conn }

func (patient) SetDeadline(time.Time) error { return nil }

// TestAStoppingNodeDoesNotWaitForAPeerThatSaysNothing: it would keep its disks and its lock meanwhile.
func TestAStoppingNodeDoesNotWaitForAPeerThatSaysNothing(t *testing.T) {
	here, there := net.Pipe()
	m := newTestMesh(t, Self{Node: 2, Cluster: newUUID()}, newCollected().put)
	defer there.Close()
	m.opt.Transport.Dial = func(context.Context, string) (net.Conn, error) { return patient{here}, nil }
	m.SetPeers([]Peer{{1, "peer"}})
	var h Hello
	if err := readHello(there, &h, &h.Hello); err != nil {
		t.Fatal(err)
	}
	closed := make(chan struct{})
	go func() {
		m.Close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(2 * time.Minute):
		t.Error("it waits for the peer's answer")
	}
}
