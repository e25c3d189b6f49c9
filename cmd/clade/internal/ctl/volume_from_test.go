package ctl

import (
	"encoding/hex"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid/blockmap/transfer"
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

// TestHintsAfterAStoppedTransfer: resuming is suggested only where it can work.
func TestHintsAfterAStoppedTransfer(t *testing.T) {
	h := &transfer.Header{ID: [16]byte{0xab}}
	id := hex.EncodeToString(h.ID[:])
	source := &wire.SnapshotReply{Snapshots: []wire.Snapshot{{Name: "monday"}, {Name: "tuesday", ID: id}}}
	part := &wire.Receiving{ID: id, AtBytes: 512}
	for got, want := range map[string]string{
		afterReceive("e7.2", h, part, ""):             "To resume, send it again with --at 512",
		afterReceive("e7.2", h, part, refusal.NoRoom): "once there is free space",
		afterReceive("e7.2", h, nil, ""):              "without --at",
		afterSend(source, nil, id, "monday"):          "To resume",
		afterSend(source, nil, id, "sunday"):          "cannot be resumed",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
