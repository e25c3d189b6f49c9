package blockmap

import (
	"testing"
	"time"
)

func TestStampsAreDatesInUTC(t *testing.T) {
	for at := int64(0); at < 5e12; at += 7_654_321_987 {
		if got, want := stamp(at), time.UnixMilli(at).UTC().Format("20060102-150405"); got != want {
			t.Fatalf("%d ms: %s, not %s", at, got, want)
		}
	}
}
