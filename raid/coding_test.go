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
