//go:build linux

package blockdev

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestAnNBDResizeBeginsOnlyWhenRequestsAreAnswered(t *testing.T) {
	const limit, restore = "size 0, 2m0s, 30s", "size 0, 0s, 24h0m0s"
	for failing, want := range [][]string{
		{"drain", limit, "drain", "size 4096, 0s, 24h0m0s"},
		{"drain"},
		{"drain", limit, "drain", restore},
	} {
		var steps []string
		drains := 0
		drain := func(context.Context) error {
			steps = append(steps, "drain")
			drains++
			if drains == failing {
				return errBusy
			}
			return nil
		}
		reconfigure := func(size int64, t nbdTimeouts) error {
			steps = append(steps, fmt.Sprintf("size %d, %s, %s", size, t.request, t.reconnect))
			return nil
		}
		err := growNBD(t.Context(), 4096, (&Device{Standalone: true}).timeouts(), drain, reconfigure)
		got := strings.Join(steps, "; ")
		if got != strings.Join(want, "; ") || errors.Is(err, errBusy) != (failing > 0) {
			t.Errorf("drain %d fails: %s: %v", failing, got, err)
		}
	}
}
