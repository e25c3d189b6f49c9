package main

import (
	"strings"
	"testing"
	"time"
)

// Snapshots that the cluster takes on the receiving volume are not backups.
func TestKeepCountsOnlyBackups(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	n.ok(nil, "volume create db --size 4MiB --thin")
	for _, name := range strings.Fields("a b c d e") {
		n.ok(nil, "snapshot create db "+name)
	}
	receive := func(send, want string) {
		t.Helper()
		n.ok(n.ok(nil, "snapshot send db@"+send), "snapshot receive backup --keep 3")
		var got []string
		for name := range strings.FieldsSeq(n.names("backup")) {
			kind, _, _ := strings.Cut(name, "-")
			got = append(got, kind)
		}
		if strings.Join(got, " ") != want {
			t.Fatalf("after %s, the snapshots are %q, want %q", send, got, want)
		}
	}
	receive("a", "a")
	n.ok(nil, "snapshot rollback backup@a --yes")
	receive("b --from a", "a before b")
	n.ok(nil, "volume clone backup restore-test")
	n.untilPrints("volume show backup --json", `"snapshots": 4`)
	got, want := n.volume("volume show backup").Space.NewestMs, n.volume("volume show db").Space.NewestMs
	if got > want {
		t.Errorf("the clone's temporary snapshot counts as the newest backup: %d, after %d", got, want)
	}
	const day = 24 * time.Hour
	if left := time.Until(time.Now().Truncate(day).Add(day)); left < time.Minute {
		time.Sleep(left + time.Second) // midnight in UTC would add a second scheduled snapshot
	}
	n.ok(nil, "snapshot schedule backup --daily 3")
	n.untilPrints("snapshot list backup", "scheduled")
	receive("c --from b", "a before b clone auto c")
	receive("d --from c", "b clone auto c d")
	n.ok(nil, "group create g backup")
	n.ok(nil, "group snapshot g set")
	receive("e --from d", "clone auto c d set e")
}
