package wire_test

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/wire"
	"clade/cluster/core/wire/wiretest"
	"clade/raid"
)

type message = wire.PeerMessage

// bodyFor returns what follows the length and the checksum in a message's frame.
func bodyFor(t *testing.T, m *message, to wire.Reads) []byte {
	return wiretest.FrameFor(t, m, to)[wire.FrameHeaderBytes:]
}

func transferWrite(data string) *message {
	step := &wire.TransferRequest{Step: wire.StepWrite, Data: []byte(data)}
	return &message{Admin: &wire.AdminRequest{Snapshot: &wire.SnapshotRequest{Transfer: step}}}
}

func raftSnapshot(size int) *message {
	return &message{Raft: &raftpb.Message{Snapshot: &raftpb.Snapshot{Data: make([]byte, size)}}}
}

// The frame's checksum does not help against a peer that has encoded the message wrongly.
func TestAnIncompleteOrOverlongBodyIsRefused(t *testing.T) {
	const fieldBytesMax = 400 // only blocks follow
	for i, m := range wiretest.Samples() {
		for _, to := range []wire.Reads{{}, {CBOR: true, Sums: true}} {
			body := bodyFor(t, m, to)
			bad := [][]byte{body[:len(body)-1], append(bytes.Clone(body), 0xFF), body[:1], nil}
			for n := 2; m.Raft == nil && n < min(len(body), fieldBytesMax); n++ {
				bad = append(bad, body[:n]) // a Raft message may end after any field
			}
			for _, b := range bad {
				if _, err := wire.DecodeMessage(b); !errors.Is(err, wire.ErrMalformed) {
					t.Fatalf("message %d to %+v, with %d of its %d bytes: %v", i, to, len(b), len(body), err)
				}
			}
		}
	}
}

func TestInvalidFieldsAreRefused(t *testing.T) {
	body := func(m *message) []byte { return bodyFor(t, m, wire.Reads{CBOR: true, Packed: true}) }
	request := func(q raid.DiskRequest) []byte { return body(&message{Request: q}) }
	reply := func(p raid.DiskReply) []byte { return body(&message{Reply: &p}) }
	// with sets the first byte in which two bodies differ.
	with := func(value byte, a, b []byte) []byte {
		at := 0
		for a[at] == b[at] {
			at++
		}
		a[at] = value
		return a
	}
	read := func(block []byte) []byte { return reply(raid.DiskReply{Kind: raid.RepRead, Blocks: [][]byte{block}}) }
	ack := raid.DiskReply{Kind: raid.RepAck}
	release := &wire.ReleaseVolume{}
	packed := body(raftSnapshot(1 << 20))
	summedHeader := wiretest.Frame(t, wiretest.Samples()[1])[wire.FrameHeaderBytes:][:5]
	for name, b := range map[string][]byte{
		"an unknown relay flag": with(2, body(&message{ReleaseVolume: release}),
			body(&message{ReleaseVolume: release, Relay: &wire.Relay{}})),
		"a reply with the checksum of a write": slices.Concat(summedHeader, reply(ack)),
		"a flag that is neither set nor clear": with(2, request(&raid.ReqFill{}), request(&raid.ReqFill{Resync: true})),
		"an unknown flag":                      with(4, request(&raid.ReqFill{}), request(&raid.ReqFill{Last: true})),
		"a Prepare without a record":           request(&raid.ReqPrepare{}),
		"a read of more than a region":         request(&raid.ReqRead{Count: raid.BlocksPerRegion + 1}),
		"a block neither present nor missing":  with(2, read(nil), read(wiretest.Block(1))),
		"a reply without a kind":               reply(raid.DiskReply{}),
		"a reply of an unknown kind":           reply(raid.DiskReply{Kind: raid.RepNack + 1}),
		"a report without content":             reply(raid.DiskReply{Kind: raid.RepReport}),
		"a fetch with an unknown outcome":      body(&message{Fetched: &wire.Fetched{Outcome: wire.FetchMissing + 1}}),
		"a document of more than 1 MiB":        body(&message{Passed: &wire.PassedFrame{Data: make([]byte, 1<<20)}}),
		"a packed snapshot without its end":    packed[:len(packed)-1],
	} {
		if _, err := wire.DecodeMessage(b); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestALengthCannotExhaustMemory(t *testing.T) {
	if _, err := wire.FrameLength([]byte{0xFF, 0, 0, 0, 0, 0, 0, 0}); !errors.Is(err, wire.ErrMalformed) {
		t.Errorf("a frame of 4 GB: %v", err)
	}
	body := bodyFor(t, &message{Fetched: &wire.Fetched{}}, wire.ReadsAll)
	body[len(body)-7] = 0x0F // announces a million spans, and has none
	var err error
	allocations := testing.AllocsPerRun(1, func() { _, err = wire.DecodeMessage(body) })
	if !errors.Is(err, wire.ErrMalformed) || allocations > 15 {
		t.Errorf("a list that is longer than its frame causes %v allocations: %v", allocations, err)
	}
	long := &message{Reply: &raid.DiskReply{Kind: raid.RepRead, Blocks: make([][]byte, 1<<20+1)}}
	if _, err := wiretest.Read(wiretest.Frame(t, long)); !errors.Is(err, wire.ErrMalformed) {
		t.Errorf("a reply with a million missing blocks: %v", err)
	}
}

func TestAFrameThatEndsWithinItsSummedHeaderIsRefused(t *testing.T) {
	frame := wiretest.Frame(t, wiretest.Samples()[1])
	if err := wire.CheckFrame(frame, frame[wire.FrameHeaderBytes:][:3]); !errors.Is(err, wire.ErrMalformed) {
		t.Error(err)
	}
}

// Set operations rely on the order.
func TestAReceivedDiskSetIsSorted(t *testing.T) {
	for _, sent := range []raid.DiskSet{{5, 1, 7}, {1, 7, 5}, {1, 5, 5, 7}} {
		q := &raid.ReqInSyncList{InSyncList: &raid.InSyncList{In: sent}}
		got, err := wiretest.Read(wiretest.Frame(t, &message{Request: q}))
		q.InSyncList.In = raid.DiskSet{1, 5, 7}
		if err != nil || !reflect.DeepEqual(got.Request, q) {
			t.Errorf("%v is read as %+v: %v", sent, got, err)
		}
	}
}

func TestAMessageThatNoPeerWouldAcceptIsNotSent(t *testing.T) {
	blocks := slices.Repeat([]raid.Block{{Data: wiretest.Block(1), Sum: 1}}, wire.MessageBytesMax/raid.BlockBytes)
	for name, c := range map[string]struct {
		m    *message
		want error
	}{
		"no content":        {&message{}, wire.ErrMalformed},
		"a write of 16 MiB": {&message{Request: &raid.ReqFill{Blocks: blocks}}, wire.ErrTooLong},
	} {
		if _, _, err := wire.EncodeMessage(nil, nil, c.m, wire.ReadsAll); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestATransfersDataIsNotCopiedIfThePeerReadsItRaw(t *testing.T) {
	data := strings.Repeat("x", 100)
	reply := &wire.AdminReply{Snapshots: &wire.SnapshotReply{Transfer: &wire.TransferReply{Data: []byte(data)}}}
	for _, m := range []*message{transferWrite(data), {AdminReply: reply}} {
		for to, wantParts := range map[wire.Reads]int{wire.ReadsAll: 1, {CBOR: true}: 0, {Raw: true}: 0} {
			if _, parts, err := wire.EncodeMessage(nil, nil, m, to); err != nil || len(parts) != wantParts {
				t.Errorf("to %+v: %d raw parts, want %d: %v", to, len(parts), wantParts, err)
			}
		}
	}
}
