package blocks

import (
	"io"
	"net"
	"strings"
	"testing"
)

func TestARevokedBodyNoLongerSendsTheCallersMemory(t *testing.T) {
	data := []byte("first batch")
	body := &lentBody{parts: net.Buffers{[]byte("header\n"), data}}
	var sent strings.Builder
	if _, err := io.CopyN(&sent, body, int64(len("header\nfirst"))); err != nil {
		t.Fatal(err)
	}
	body.revoke()
	copy(data, "other bytes")
	if _, err := io.Copy(&sent, body); err != nil || sent.String() != "header\nfirst" {
		t.Errorf("sent %q, %v; want only what was read before the revocation", sent.String(), err)
	}
}
