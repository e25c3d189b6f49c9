package mesh

import (
	"bytes"
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

func TestOnlyAdjacentBlocksAreSentAsOneBuffer(t *testing.T) {
	read := make([]byte, 5*raid.BlockBytes)
	block := func(i int) []byte {
		b := read[i*raid.BlockBytes:][:raid.BlockBytes]
		b[0] = byte(i + 1)
		return b
	}
	m := readReply()
	newer := m.Reply.Blocks[0] // it replaces a block in the middle of what was read
	m.Reply.Blocks = [][]byte{block(0), block(1), newer, block(3), block(4)}
	payload := new(encoder).encode([]*wire.PeerMessage{m}, wire.ReadsAll)[1:]
	if !bytes.Equal(slices.Concat(payload...), slices.Concat(m.Reply.Blocks...)) {
		t.Error("the payload differs from the blocks")
	}
	if len(payload) != 3 {
		t.Errorf("got %d buffers, want 3", len(payload))
	}
}
