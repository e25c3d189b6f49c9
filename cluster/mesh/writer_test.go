package mesh

import (
	"bytes"
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

func TestAHeartbeatInterruptsALongMessageIfThePeerReadsThat(t *testing.T) {
	for _, urgent := range []bool{true, false} {
		a, b, ca, cb := knowing(t)
		a.SetPeers([]Peer{{2, b.Addr()}})
		conn := ca.firstConn(t)
		long := readReply()
		long.Reply.Blocks = slices.Repeat(long.Reply.Blocks, 256)

		// The test acts as the writer, which has taken the long message before the heartbeats come.
		conn.out.mu.Lock()
		conn.out.held = true
		conn.out.mu.Unlock()
		conn.reads.Urgent = conn.reads.Urgent && urgent
		for _, release := range []string{"first", "second"} {
			conn.Add(&wire.PeerMessage{Heartbeat: &wire.Heartbeat{Release: release}})
		}
		if err := (&writer{conn: conn}).sendBatch([]*wire.PeerMessage{long}); err != nil {
			t.Fatal(err)
		}
		conn.out.release(false)

		var order []string
		for _, m := range messages(cb.until(t, "all", func(x []any) bool { return len(messages(x)) == 3 })) {
			if m.Heartbeat != nil {
				order = append(order, m.Heartbeat.Release)
			} else if bytes.Count(slices.Concat(m.Reply.Blocks...), []byte{7}) == 256*raid.BlockBytes {
				order = append(order, "data")
			}
		}
		want := map[bool][]string{true: {"first", "second", "data"}, false: {"data", "first", "second"}}[urgent]
		if !slices.Equal(order, want) {
			t.Errorf("got %v, want %v", order, want)
		}
	}
}
