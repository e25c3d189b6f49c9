//go:build linux

package device

import "golang.org/x/sys/unix"

const scratchBytesMax = 4 << 20

// spareScratch keeps one mapping, because the pages of a new one must be faulted in.
var spareScratch = make(chan []byte, 1)

// Scratch returns n zero bytes, at most 4 MiB, that begin at a page boundary. They are for a pass
// over a large part of a device, and must not be used after release. They are outside Go's heap if
// possible: the race detector would track every byte of that pass, which costs more than the I/O.
func Scratch(n int) (b []byte, release func()) {
	var mapped []byte
	select {
	case mapped = <-spareScratch:
		clear(mapped[:n])
	default:
		var err error
		mapped, err = unix.Mmap(-1, 0, scratchBytesMax, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
		if err != nil {
			return AlignedBytes(n)[:n], func() {}
		}
	}
	return mapped[:n:n], func() {
		select {
		case spareScratch <- mapped:
		default:
			_ = unix.Munmap(mapped) // it fails only for an unknown mapping
		}
	}
}
