package transport

import (
	"math"
	"reflect"
	"testing"
)

// The token was assembled with zlib's CRC-32.
func TestKnownBytesOfAToken(t *testing.T) {
	const text = "cladepeer__wAAAAAAAAAAAAAAAAAA_vsAAAAAAAAAAAAAAAAAAAAAAAAAAA" +
		"AAAAAAAAAAAAD8f_________8BcHJvZCBhOjEgYjo2NTUzNbf3uwM"
	want := &Token{ID: [16]byte{0xff, 15: 0xfe}, Secret: [32]byte{0xfb, 31: 0xfc}, ExpiresMs: math.MaxInt64,
		Fixed: true, Cluster: "prod", Addresses: []string{"a:1", "b:65535"}}
	if got, err := ParseToken(text); err != nil || !reflect.DeepEqual(got, want) || want.Encode() != text {
		t.Errorf("wrote %s, and read %+v: %v", want.Encode(), got, err)
	}
}
