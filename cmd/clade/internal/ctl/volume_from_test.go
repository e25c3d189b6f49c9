package ctl

import (
	"encoding/hex"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/raid/blockmap/transfer"
)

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
