//go:build linux

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"clade/cluster/admin/history"
	"clade/cluster/local/datadir"
	"clade/integration/wait"
)

func TestTopNamesTheBusiestVolumeAfterAPowerCut(t *testing.T) {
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

	// A power cut leaves only what the running node has stored, which it does once a minute.
	file, left := filepath.Join(n.work, "n1", datadir.HistoryFile), filepath.Join(n.work, "left")
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
	wait.Until(t, "the minute is stored", func() bool {
		stored, err := os.ReadFile(file)
		if err != nil || os.WriteFile(left, stored, 0o600) != nil {
			return false
		}
		h := history.New(left)
		defer h.Close()
		top, _ := h.Top(history.Period{UntilMs: time.Now().UnixMilli()})
		return len(top.Volumes) > 0
	})
	n.stop("n1")
	if err := os.Rename(left, file); err != nil {
		t.Fatal(err)
	}
	n.start("n1")
	n.wait("n1", "HEALTHY")
	n.prints("top --since 1h", "e7.1 hog")

	n.ok(nil, "volume rename hog batch")
	n.prints("top --since 1h", "e7.1 batch", "gap: ")
	n.ok(nil, "volume delete batch --yes --force")
	n.prints("top --since 1h --sort latency", "(deleted) ")
	if out := string(n.ok(nil, "top --since 1h --json")); strings.Contains(out, "idle") {
		t.Error(out)
	}
	n.prints("top --since 3h --until 2h", "no records")
	for _, wrong := range []string{"--since soon", "--until 1h", "--since 1h --until 2h", "--since 1h --count 2"} {
		n.fails(nil, "top "+wrong, 2, "--since")
	}
}
