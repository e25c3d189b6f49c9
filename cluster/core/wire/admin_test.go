package wire_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/core/wire/wiretest"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid/blockmap"
)

func TestParseYieldsTheCommandOfAProposal(t *testing.T) {
	sent, checked := &membership.ShelfSeek{Number: 9}, &membership.ShelfSeek{Number: 8}
	for name, c := range map[string]struct {
		kind         string
		before, want membership.Body
	}{
		"a proposal":                 {"propose", nil, sent},
		"a proposal that was parsed": {"propose", checked, checked},
		"another request":            {"scrub", nil, nil},
	} {
		r := wire.AdminRequest{Kind: c.kind, Type: sent.CommandType(), Body: []byte(`{"number":9}`), Command: c.before}
		if err := r.Parse(); err != nil || !reflect.DeepEqual(r.Command, c.want) {
			t.Errorf("%s has the command %+v: %v", name, r.Command, err)
		}
	}
}

func TestAReplyCarriesItsErrorCode(t *testing.T) {
	failed := wire.Failed(refusal.WithCode(refusal.InUse, errors.New("a host has it open")))
	if err := failed.Failure(); refusal.CodeOf(err) != refusal.InUse || err.Error() != failed.Err {
		t.Errorf("a refusal arrives as %v", err)
	}
	if err := (&wire.AdminReply{ID: 1}).Failure(); err != nil {
		t.Errorf("a success arrives as %v", err)
	}
}

// The send queue keeps messages with such data behind heartbeats.
func TestOnlyTransfersAndFetchesCarrySnapshotData(t *testing.T) {
	for name, c := range map[string]struct {
		m    *message
		want int
	}{
		"a transfer":          {transferWrite("data"), 4},
		"fetched blocks":      {&message{Fetched: &wire.Fetched{Data: wiretest.Block(1)}}, 4096},
		"a snapshot request":  {&message{Admin: &wire.AdminRequest{Snapshot: &wire.SnapshotRequest{}}}, 0},
		"a list of snapshots": {&message{AdminReply: &wire.AdminReply{Snapshots: &wire.SnapshotReply{}}}, 0},
	} {
		if got := c.m.TransferBytes(); got != c.want {
			t.Errorf("%s carries %d bytes", name, got)
		}
	}
}

func TestWhichSnapshotSchedulesAreValidAndActive(t *testing.T) {
	for name, c := range map[string]struct {
		schedule   wire.Schedule
		off, valid bool
	}{
		"no snapshots":       {wire.Schedule{Wait: true}, true, true},
		"only hourly":        {wire.Schedule{Hourly: 24}, false, true},
		"only daily":         {wire.Schedule{Daily: 7}, false, true},
		"only weekly":        {wire.Schedule{Weekly: 4}, false, true},
		"too many snapshots": {wire.Schedule{Hourly: blockmap.SnapshotsMax}, false, false},
	} {
		if err := wire.CheckSchedule(c.schedule); (err == nil) != c.valid || c.schedule.Off() != c.off {
			t.Errorf("%s: off: %v, error: %v", name, c.schedule.Off(), err)
		}
	}
}

func TestAMalformedIDNamesNoSnapshot(t *testing.T) {
	id := "01" + strings.Repeat("00", 15)
	for text, want := range map[string][16]byte{id: {1}, id + "zz": {}, id + "00": {}, "01": {}} {
		if got := (&wire.Snapshot{ID: text}).RawID(); got != want {
			t.Errorf("%q names %x", text, got)
		}
	}
}
