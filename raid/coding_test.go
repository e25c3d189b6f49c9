package raid

import (
	"bytes"
	"slices"
	"testing"
)

// A block may be rebuilt where something else has been.
func TestRebuildingIntoUsedMemory(t *testing.T) {
	for _, l := range []Layout{{K: 1, M: 1}, {K: 2, M: 1}, {K: 3, M: 2}, {K: 4, M: 2}, {K: 11, M: 3}, {K: 28, M: 4}} {
		row := make([][]byte, l.Width())
		for i := range row {
			row[i] = bytes.Repeat([]byte{byte(7*i + 1)}, BlockBytes)
		}
		c := NewCoder(l)
		c.Encode(row)
		for lost := range row {
			shards := slices.Clone(row)
			shards[lost] = bytes.Repeat([]byte{0xA5}, BlockBytes)[:0]
			c.Rebuild(shards, Roles(0).With(lost))
			if !bytes.Equal(shards[lost], row[lost]) {
				t.Errorf("%+v: role %d is not what it was", l, lost)
			}
		}
	}
}

// encodedRow returns a row whose data blocks are filled with the given values.
func encodedRow(c *Coder, values ...byte) (row [][]byte) {
	for _, value := range append(values, make([]byte, c.M)...) {
		row = append(row, bytes.Repeat([]byte{value}, BlockBytes))
	}
	c.Encode(row)
	return row
}

func TestADeltaGivesTheParityOfTheNewRow(t *testing.T) {
	for _, l := range []Layout{{K: 3, M: 0}, {K: 3, M: 2}, {K: 3, M: 4}} {
		c := NewCoder(l)
		row, want := encodedRow(c, 1, 2, 3), encodedRow(c, 1, 9, 3)
		c.Delta(row, [][]byte{nil, want[1], nil}, row[l.K:])
		expect(t, l.Shards()+": new parity", slices.EqualFunc(row[l.K:], want[l.K:], bytes.Equal), true)
		expect(t, l.Shards()+": the cached old block", row[1][0], 2)
		c.Rebuild(row, 0)
	}
}

func TestOnlyAParityThatMisfitsItsDataIsRemoved(t *testing.T) {
	c := NewCoder(Layout{K: 2, M: 2})
	row := encodedRow(c, 1, 2)
	row[3][100]++
	expect(t, "misfits", c.TakeMisfits(row, make([]byte, 2*BlockBytes)), 1)
	expect(t, "the removed role", slices.IndexFunc(row, func(b []byte) bool { return b == nil }), 3)
}

func TestARebuildFillsOnlyTheWantedRoleInItsOwnMemory(t *testing.T) {
	c := NewCoder(Layout{K: 2, M: 2})
	row, memory := encodedRow(c, 1, 2), make([]byte, BlockBytes)
	row[0], row[1] = memory[:0], nil
	c.Rebuild(row, Roles(0).With(0))
	expect(t, "the wanted block", memory[0], 1)
	expect(t, "the other block is absent", row[1] == nil, true)
}

// If these calls returned, their callers would store or serve garbage.
func TestACoderPanicsIfItCannotComputeARow(t *testing.T) {
	truncate := func(c *Coder, row [][]byte) { row[1] = row[1][:512]; c.Encode(row) }
	for name, c := range map[string]struct {
		parities int
		misuse   func(*Coder, [][]byte)
	}{
		"a short block":               {1, truncate},
		"a short block in a wide row": {5, truncate},
		"a short delta":               {1, func(c *Coder, row [][]byte) { c.Delta(row, [][]byte{{1}, nil}, row[2:]) }},
		"fewer than k blocks":         {1, func(c *Coder, row [][]byte) { clear(row[:2]); c.Rebuild(row, 1) }},
	} {
		t.Run(name, func(t *testing.T) {
			coder := NewCoder(Layout{K: 2, M: c.parities})
			row := encodedRow(coder, 1, 2)
			defer func() { expect(t, "it panics", recover() != nil, true) }()
			c.misuse(coder, row)
		})
	}
}
