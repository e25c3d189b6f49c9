package raftlog

import (
	"encoding/hex"
	"math"
	"strings"
	"testing"
)

// e3069283 is the published check value of CRC-32C. The record's CRC was computed bit by bit.
func TestKnownBytesOfTheLog(t *testing.T) {
	newest := record{metas: metas{{0: 1}, {metaBytes - 1: 2}}, digest: math.MaxUint32 - 1}
	for _, c := range []struct {
		got  []byte
		want string
	}{
		{indexKey(math.MaxUint64 - 1), "fffffffffffffffe"},
		{seal([]byte("123456789")), "e3069283" + "313233343536373839"},
		{newest.encode(), "434c414445524c4e" + "5ded68bc" + "fffffffe" + "01" + strings.Repeat("00", 158) + "02"},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
