package device

import "unsafe"

// AlignedBytes returns new memory of length 0 and capacity n that begins at a page boundary, so
// that devices read and write it without a copy.
func AlignedBytes(n int) []byte {
	b := make([]byte, n)
	if !Aligned(b) { // Go begins whole pages at a page boundary, but does not promise it
		b = make([]byte, n+PageBytes)
		skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (PageBytes - 1)
		b = b[skip : skip+n : skip+n]
	}
	return b[:0]
}

// Aligned reports whether b begins at a page boundary in memory.
func Aligned(b []byte) bool { return uintptr(unsafe.Pointer(unsafe.SliceData(b)))%PageBytes == 0 }
