package ctl

import (
	"strings"
	"testing"

	"clade/cluster/wire"
	"clade/membership"
)

// TestAFailedCopySaysWhatWorks: only one that has begun can go on, and a whole one is not to be deleted.
func TestAFailedCopySaysWhatWorks(t *testing.T) {
	for _, c := range []struct {
		has   wire.SnapshotReply
		known bool
		want  string
	}{
		{wire.SnapshotReply{ClonedFrom: "ab"}, true, ""},
		{wire.SnapshotReply{}, true, "Before you repeat the command: clade volume delete copy"},
		{wire.SnapshotReply{Receiving: &wire.Receiving{ID: "ab"}}, true, "repeat the command with --slot 5"},
		{wire.SnapshotReply{}, false, "repeat the command with --slot 5"},
	} {
		got := afterCopy(&membership.Create{Slot: 5, Name: "copy"}, &wire.Snapshot{ID: "ab"}, &c.has, c.known)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v, known %v: %q, want %q", c.has, c.known, got, c.want)
		}
	}
}
