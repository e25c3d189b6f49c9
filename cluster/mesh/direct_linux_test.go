package mesh

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"clade/cluster/core/wire"
	"clade/integration/need"
	"clade/raid"
)

// directConn returns an encrypted connection on which the test acts as the core, and what its peer
// receives.
func directConn(t *testing.T) (*Conn, *collected) {
	a, b, ca, cb := knowing(t)
	a.opt.Direct = true
	a.SetPeers([]Peer{{2, b.Addr()}})
	conn := ca.firstConn(t)
	t.Cleanup(conn.Drop)
	cb.firstConn(t)
	if err := unix.SetsockoptInt(conn.sock.FD, unix.SOL_SOCKET, unix.SO_SNDBUF, 64<<10); err != nil {
		t.Fatal(err)
	}
	return conn, cb
}

// lentReplies returns n replies, whose blocks hold their number until they are given back.
func lentReplies(n, blocks int, lent *atomic.Int64) (msgs []*wire.PeerMessage) {
	for i := range n {
		memory := bytes.Repeat([]byte{byte(i)}, blocks*raid.BlockBytes)
		lent.Add(1)
		done := func() {
			copy(memory, bytes.Repeat([]byte{0xDB}, len(memory)))
			lent.Add(-1)
		}
		msgs = append(msgs, &wire.PeerMessage{Reply: &raid.DiskReply{Kind: raid.RepRead, Done: done,
			Blocks: slices.Collect(slices.Chunk(memory, raid.BlockBytes))}})
	}
	return msgs
}

func heartbeat(name string) *wire.PeerMessage {
	return &wire.PeerMessage{Heartbeat: &wire.Heartbeat{Release: name}}
}

// awaitReplies checks the data of lentReplies, and returns all n messages.
func awaitReplies(t *testing.T, received *collected, n int) []*wire.PeerMessage {
	msgs := messages(received.until(t, "all", func(x []any) bool { return len(messages(x)) == n }))
	var number byte
	for _, m := range msgs {
		if m.Reply == nil {
			continue
		}
		if data := slices.Concat(m.Reply.Blocks...); bytes.Count(data, []byte{number}) != len(data) {
			t.Errorf("reply %d has other data", number)
		}
		number++
	}
	return msgs
}

func TestTheWriterFinishesRepliesThatTheSocketDoesNotTake(t *testing.T) {
	conn, received := directConn(t)
	var lent atomic.Int64
	for _, m := range lentReplies(7, 128, &lent) {
		conn.Add(m)
	}
	received.mu.Lock() // the peer stops reading
	budget := TurnReplyBytes
	all := conn.Flush(&budget)
	received.mu.Unlock()
	if all || budget == TurnReplyBytes {
		t.Errorf("all was sent: %v, with %d bytes of the budget left", all, budget)
	}
	conn.Add(readReply()) // its blocks hold 7
	conn.Flush(&budget)
	if awaitReplies(t, received, 8); lent.Load() != 0 {
		t.Errorf("%d replies were not given back", lent.Load())
	}
}

func TestAHeartbeatInterruptsRepliesThatTheCoreHasBegun(t *testing.T) {
	conn, received := directConn(t)
	conn.out.mu.Lock()
	conn.out.held = true // the test also acts as the writer
	conn.out.mu.Unlock()
	defer conn.out.release(false)

	conn.flush.sending = append([]*wire.PeerMessage{heartbeat("first")}, lentReplies(7, 128, new(atomic.Int64))...)
	received.mu.Lock()
	conn.sendReplies()
	received.mu.Unlock()
	if len(conn.flush.cut) == 0 || len(conn.flush.rest) > 2*directBytesMax {
		t.Fatalf("%d buffers are left, after %d bytes that nothing can interrupt",
			len(conn.flush.cut), len(conn.flush.rest))
	}
	conn.Add(heartbeat("third"))
	if err := (&writer{conn: conn}).sendBatch([]*wire.PeerMessage{heartbeat("second")}); err != nil {
		t.Fatal(err)
	}
	msgs := awaitReplies(t, received, 10)
	var order []string
	for _, m := range msgs[:len(msgs)-1] {
		if m.Heartbeat != nil {
			order = append(order, m.Heartbeat.Release)
		}
	}
	if !slices.Equal(order, []string{"first", "second", "third"}) {
		t.Errorf("before the last reply, the peer has received %v", order)
	}
}

func TestTheCoreSendsOnlyRepliesWithinItsBudgetAndTheWindow(t *testing.T) {
	const budget = 1 << 20
	var lent atomic.Int64
	fill := &wire.PeerMessage{Request: &raid.ReqFill{Blocks: make([]raid.Block, 128)}}
	for i := range 128 {
		fill.Request.(*raid.ReqFill).Blocks[i].Data = make([]byte, raid.BlockBytes)
	}
	for name, c := range map[string]struct {
		msgs   []*wire.PeerMessage
		budget int
		window uint64
		want   bool
	}{
		"replies":           {lentReplies(1, 128, &lent), budget, 0, true},
		"beyond the budget": {lentReplies(2, 128, &lent), budget, 0, false},
		"a slow link":       {lentReplies(1, 128, &lent), budget, windowMin, false},
		"a copied region":   {lentReplies(1, raid.BlocksPerRegion, &lent), 2 * budget, 0, false},
		"small reads":       {lentReplies(100, 1, &lent), budget, 0, false},
		"a write":           {[]*wire.PeerMessage{fill}, budget, 0, false},
	} {
		conn, _ := directConn(t)
		conn.sock.window.limit = c.window
		for _, m := range c.msgs {
			conn.Add(m)
		}
		left := c.budget
		if conn.Flush(&left); (left < c.budget) != c.want {
			t.Errorf("%s: the core has sent %d bytes itself", name, c.budget-left)
		}
	}
}

// The core and the writer send by turns, and the peer pauses, so that either leaves a rest.
func TestEachLaneKeepsItsOrderWhoeverSends(t *testing.T) {
	conn, received := directConn(t)
	rng := rand.New(rand.NewPCG(need.Seed(t), 0))
	var data, control int
	arrived := func(items []any) bool { return len(messages(items)) == data+control }
	for range 20 { // the peer consumes nothing, so all has to fit its inbox
		received.mu.Lock()
		for range 1 + rng.IntN(8) {
			for range 1 + rng.IntN(3) {
				if rng.IntN(3) == 0 {
					control++
					conn.Add(ack(control))
					continue
				}
				data++
				m := lentReplies(1, []int{1, 1, 16, 96}[rng.IntN(4)], new(atomic.Int64))[0]
				m.Reply.ID = uint64(data)
				conn.Add(m)
			}
			if rng.IntN(4) == 0 {
				conn.WakeWriter()
			} else {
				conn.Flush(new(rng.IntN(TurnReplyBytes)))
			}
		}
		received.mu.Unlock()
		if rng.IntN(2) == 0 { // the writer becomes idle
			received.until(t, "all so far", arrived)
		}
	}
	var replies, acks []uint64
	for _, m := range messages(received.until(t, "all", arrived)) {
		if m.Reply != nil {
			replies = append(replies, m.Reply.ID)
		} else {
			acks = append(acks, m.HeartbeatAck.ID)
		}
	}
	if !slices.IsSorted(replies) || !slices.IsSorted(acks) {
		t.Errorf("data has arrived as %v, and control messages as %v", replies, acks)
	}
}
