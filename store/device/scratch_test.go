package device

import (
	"bytes"
	"testing"
)

// Format writes scratch memory to disks as zeros, so nothing may be left of an earlier use.
func TestScratchIsZeroAlignedAndNotShared(t *testing.T) {
	for _, n := range []int{4 << 20, PageBytes, 4 << 20} {
		first, releaseFirst := Scratch(n)
		copy(first, bytes.Repeat([]byte{1}, n))
		second, releaseSecond := Scratch(n)
		releaseFirst()
		reused, releaseReused := Scratch(n)
		for _, b := range [][]byte{second, reused} {
			if !Aligned(b) || !bytes.Equal(b, make([]byte, n)) {
				t.Errorf("%d bytes: not aligned, or not all zero", n)
			}
			copy(b, bytes.Repeat([]byte{2}, n))
		}
		releaseSecond()
		releaseReused()
	}
}
