package nvme

import (
	"bytes"
	"testing"
)

// The value is an example of CRC-32C in RFC 3720, appendix B.4.
func TestKnownBytesOfDigests(t *testing.T) {
	if got := digest(bytes.Repeat([]byte{0x0}, 32)); got != 0x8a9136aa {
		t.Errorf("got %#x", got)
	}
}
