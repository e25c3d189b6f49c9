package mesh

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/mesh/secure"
	"clade/raid"
)

func readReply() *wire.PeerMessage {
	block := bytes.Repeat([]byte{7}, raid.BlockBytes)
	return &wire.PeerMessage{Reply: &raid.DiskReply{Kind: raid.RepRead, Blocks: [][]byte{block}}}
}

func TestOnlyEncryptedRepliesToNewPeersLackAChecksum(t *testing.T) {
	current := NewHello("peer", Self{}).Reads
	for name, c := range map[string]struct {
		conn    *Conn
		message *wire.PeerMessage
		want    error // from a decoder that verifies all checksums
	}{
		"encrypted":  {&Conn{reads: current, sealer: &secure.Sealer{}}, readReply(), wire.ErrMalformed},
		"request":    {&Conn{reads: current, sealer: &secure.Sealer{}}, request(1), nil},
		"older peer": {&Conn{reads: wire.ReadsAll, sealer: &secure.Sealer{}}, readReply(), nil},
		"plain text": {&Conn{reads: current}, readReply(), nil},
	} {
		frame := slices.Concat(c.conn.encode([]*wire.PeerMessage{c.message})...)
		d := newDecoder()
		d.got(copy(d.room(), frame))
		if _, _, err := d.next(); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestAnEncryptedReplyArrives(t *testing.T) {
	a, b, ca, cb := knowing(t)
	a.SetPeers([]Peer{{2, b.Addr()}})
	conn := ca.firstConn(t)
	conn.Add(readReply())
	conn.Flush(new(TurnReplyBytes))
	items := cb.until(t, "the reply", func(x []any) bool { return len(messages(x)) > 0 })
	if !bytes.Equal(messages(items)[0].Reply.Blocks[0], readReply().Reply.Blocks[0]) {
		t.Error("the block has changed")
	}
}
