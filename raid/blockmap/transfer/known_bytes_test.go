package transfer

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"math"
	"reflect"
	"strings"
	"testing"
)

// knownStream covers the end of the largest volume. It was assembled from the package comment, with
// a bitwise CRC-32C and the reference implementation of xxHash.
var knownStream = "" +
	"434c414445534e44010000000000000000feffbfffff0000" + // magic to resume offset
	"6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e" + // name
	"6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e6e" +
	"7468652d736e617073686f74732d69646974732d6f6c6465722d626173652d78" + // id, base
	"0000000000000100ffffffffffffff7f" + // size, time
	"93e2960a" + // CRC
	"00feffbfffff0000000000c0ea4a2c13" + // zeros
	"00feffffffff0000000200005049cada" + // data
	strings.Repeat("ff", 512) +
	"ffffffffffffffff0100008001b93d23" + // end
	"ef35985b28700294f1e2a93ec97c7dd0" // XXH3-128

func TestKnownBytesOfAStream(t *testing.T) {
	const size = 256 << 40
	h := Header{ID: [16]byte([]byte("the-snapshots-id")), Base: [16]byte([]byte("its-older-base-x")),
		Name: strings.Repeat("n", 64), TimeMs: math.MaxInt64, Size: size, From: size - 1<<30 - 512}
	data := bytes.Repeat([]byte{0xff}, 512)
	var stream bytes.Buffer
	w, err := NewWriter(&stream, h)
	if err != nil {
		t.Fatal(err)
	}
	w.Properties.Strict = true
	err = errors.Join(w.Zeros(h.From, 1<<30), w.Data(size-512, data), w.Close())
	if got := hex.EncodeToString(stream.Bytes()); err != nil || got != knownStream {
		t.Fatalf("wrote %s: %v", got, err)
	}
	r, err := NewReader(&stream)
	if err != nil || r.Header != h {
		t.Fatal("the header differs:", err)
	}
	for _, want := range []Record{{h.From, 1 << 30, nil}, {size - 512, 512, data}} {
		if got, err := r.Next(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("read %v, want %v: %v", got, want, err)
		}
	}
	if _, err := r.Next(); !errors.Is(err, io.EOF) || !r.Properties.Strict {
		t.Errorf("the end has %+v: %v", r.Properties, err)
	}
}
