package secure

import (
	"testing"
)

// The token was assembled with zlib's CRC-32.
func TestKnownBytesOfAToken(t *testing.T) {
	const text = "[::1]:65535/_wAAAAAAAAAAAAAAAAAA_vsAAAAAAAAAAAAAAAAAAPwImTrR"
	want := Token{Addr: "[::1]:65535", Node: [16]byte{0xff, 15: 0xfe}, Secret: Secret{0xfb, 15: 0xfc}}
	if got, err := ParseToken(text); err != nil || got != want || want.String() != text {
		t.Errorf("wrote %s, and read %s: %v", want, got, err)
	}
}
