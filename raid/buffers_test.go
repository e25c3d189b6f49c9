package raid

import (
	"bytes"
	"testing"
)

func TestOnlyAdjacentBuffersAreJoined(t *testing.T) {
	memory := []byte("abcdef")
	for name, c := range map[string]struct {
		first, second []byte
		want          string
	}{
		"adjacent":            {memory[:2], memory[2:4], "abcd"},
		"with a gap":          {memory[:2], memory[3:5], "ab|de"},
		"beyond the capacity": {memory[:2:3], memory[2:4], "ab|cd"},
		"an empty buffer":     {memory[:2], nil, "ab|"},
	} {
		list := AppendJoined(AppendJoined(nil, c.first), c.second)
		expect(t, name, string(bytes.Join(list, []byte("|"))), c.want)
	}
}

func TestABlockStaysIntactUntilItsAnswerHasBeenSent(t *testing.T) {
	before := spoilt
	t.Cleanup(func() { spoilt = before })
	SpoilMemory()
	var blocks Blocks
	data := bytes.Repeat([]byte{1}, BlockBytes)
	block := blocks.Copy(data)
	blocks.GiveLater(block)
	blocks.Turn()
	expect(t, "intact after a turn", bytes.Equal(block, data), true)
	blocks.Turn()
	expect(t, "intact after two", bytes.Equal(block, data), false)
	expect(t, "reused after two", &blocks.Take()[0] == &block[0], true)
}
