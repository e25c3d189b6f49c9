package raid

import (
	"bytes"
	"testing"
)

// The value is an example of CRC-32C in RFC 3720, appendix B.4.
func TestKnownBytesOfChecksums(t *testing.T) {
	if got := ChecksumOf(bytes.Repeat([]byte{0xff}, 32)); got != 0x62a8ab43 {
		t.Errorf("got %#x", got)
	}
}
