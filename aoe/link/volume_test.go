package link

import (
	"testing"

	"golang.org/x/net/bpf"
)

func TestVolumeGuard(t *testing.T) {
	vm := newVM(t, append((&Volume{Shelf: 0x107, Slot: 3}).guard(), bpf.RetConstant{Val: snapBytes}))
	for address, want := range map[[3]byte]bool{{1, 7, 3}: true, {0, 7, 3}: false, {1, 7, 4}: false} {
		frame := make([]byte, 60)
		copy(frame[offsetShelf:], address[:])
		if n, err := vm.Run(frame); err != nil || (n > 0) != want {
			t.Errorf("%v: verdict %d, %v", address, n, err)
		}
	}
}
