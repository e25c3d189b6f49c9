//go:build linux

package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"clade/integration/wait"
)

func TestTopNamesTheBusiestVolumeOfThePast(t *testing.T) {
	t.Parallel()
	n, image := newOneNode(t), make([]byte, 1<<20)
	n.ok(nil, "volume create hog --size 1MiB --slot 1")
	n.ok(nil, "volume create idle --size 1MiB --slot 2")
	wait.NoError(t, func() error {
		n.change(1, image, 0, len(image), false)
		time.Sleep(time.Second)
		if out := string(n.ok(nil, "top --since 1h")); !strings.Contains(out, "hog") || !strings.Contains(out, "DISK") {
			return errors.New(out)
		}
		return nil
	})
	n.ok(nil, "volume rename hog batch")
	n.prints("top --since 1h", "e7.1 batch", "gap: ")
	n.ok(nil, "volume delete batch --yes --force")
	n.stop("n1")
	n.start("n1")
	n.wait("n1", "HEALTHY")
	n.prints("top --since 1h --sort latency", "(deleted) ")
	if out := string(n.ok(nil, "top --since 1h --json")); strings.Contains(out, "idle") {
		t.Error(out)
	}
	n.prints("top --since 3h --until 2h", "no records")
	for _, wrong := range []string{"--since soon", "--until 1h", "--since 1h --until 2h", "--since 1h --count 2"} {
		n.fails(nil, "top "+wrong, 2, "--since")
	}
}
