// Package wiretest has a message of each kind that nodes send to each other, for tests.
package wiretest

import (
	"bytes"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/cluster/core/groups"
	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// Block returns a block that is filled with one byte.
func Block(fill byte) []byte { return bytes.Repeat([]byte{fill}, raid.BlockBytes) }

// Samples is one message of each kind, with every field set that the kind carries.
func Samples() []*wire.PeerMessage {
	rec := &raid.Record{Epoch: 3, Seq: 9, Prev: 8, BID: 1 << 60, Commit: 7, Parts: raid.DiskSet{1, 2, 5},
		Reqs:   []raid.ReqHeader{{Path: 1, AgeUs: 250, Header: [36]byte{1, 2, 3}}},
		Blocks: []raid.Block{{Extent: 1, Gen: 4, No: 77, Data: Block(0xAA)}, {Extent: 1, Gen: 4, No: 78, Data: Block(0xBB)}}}
	return []*wire.PeerMessage{
		{Raft: &raftpb.Message{To: new(uint64(2)), From: new(uint64(1))}},
		{Request: &raid.ReqPrepare{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 3, Stream: 2, ID: 11}, Rec: rec, Commit: 7, Touch: 6}},
		{Request: &raid.ReqPrepare{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 3, Stream: 2}, Rec: rec, Commit: 7, Touch: 6, Late: true}},
		{Request: &raid.ReqFence{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4}, Since: 3, Shards: []raid.ShardRef{{Extent: 0, Gen: 1, Regions: 9}}}},
		{Request: &raid.ReqStart{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1}, Acked: 3, End: 9, Forced: true,
			Hist:       []raid.HistRange{{From: 1, To: 3, End: 9}},
			InSyncList: &raid.InSyncList{Epoch: 4, No: 1, In: raid.DiskSet{5, 6}}}},
		{Request: &raid.ReqInSyncList{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 3}, S: 8,
			InSyncList: &raid.InSyncList{Epoch: 4, No: 2, In: raid.DiskSet{5},
				Places: raid.Places{Extents: 2, Moved: 5, Moving: 6}}}},
		{Request: &raid.ReqFill{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 3}, S: 8, R: 6, Last: true, Extent: 2, Gen: 1, Region: 4,
			Blocks: []raid.Block{{Extent: 2, Gen: 1, No: 1025, Data: Block(1)}}}},
		{Request: &raid.ReqRead{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 3}, S: 8, Touch: 7, Extent: 2, Gen: 1, First: 5, Count: 3}},
		{Reply: &raid.DiskReply{Kind: raid.RepRead, Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 3, To: 2, R: 8, Blocks: [][]byte{Block(3), nil, Block(4)}}},
		{Reply: &raid.DiskReply{Kind: raid.RepReport, Vol: 7, Disk: 5, Epoch: 4, To: 1, Report: &raid.Report{Start: 3, Commit: 8, Applied: 7, EndSeq: 9, Base: 2,
			Damaged: true, InSyncList: &raid.InSyncList{Epoch: 4, No: 2, In: raid.DiskSet{5, 6}},
			BootStart: raid.BootID{1}, BootNow: raid.BootID{2},
			Records: []raid.RecordID{{Epoch: 3, Seq: 9, BID: 5, Parts: raid.DiskSet{1, 5}, Reqs: rec.Reqs}}}}},
		{Reply: &raid.DiskReply{Kind: raid.RepNack, Nack: raid.NackRefused, Vol: 7, Disk: 5, Epoch: 4, Err: "no room", EndSeq: 4, Fence: 6}},
		{Reply: &raid.DiskReply{Kind: raid.RepRegions, Vol: 7, Disk: 5, Epoch: 4, ID: 8, Extent: 1, Regions: []raid.Seq{0, 5, 9}, Quota: 99, Commit: 3, Seq: 2, Damaged: true}},
		{Heartbeat: &wire.Heartbeat{Heartbeat: lease.Heartbeat{Node: 1, Term: 2, ID: 3, LV: 4}, Disks: raid.DiskSet{1}, Reach: raid.DiskSet{1, 2}, Peers: []raid.NodeID{2, 3},
			Paths: []wire.PathReport{{Carrier: true, BeaconAge: -1}}, Volumes: []wire.VolumeReport{{Vol: 7, Epoch: 4, Suspended: "needs disk 2"}}}},
		{HeartbeatAck: &lease.HeartbeatAck{From: 2, Node: 1, Term: 2, ID: 3, PromiseNs: 5e8, ClockNs: 77}},
		{Revoke: &lease.RevokeRequest{Node: 1, Term: 2}},
		{RevokeReply: &lease.RevokeReply{From: 2, Node: 1, Term: 2, Yes: true}, Relay: &wire.Relay{From: 2, To: 3}},
		{Dead: &membership.NodeTerm{Node: 1, Term: 9}},
		{Admin: &wire.AdminRequest{ID: 4, Kind: "delete", Vol: 7}},
		{AdminReply: &wire.AdminReply{ID: 4, Err: "no"}},
		{Admin: &wire.AdminRequest{ID: 5, Kind: "snapshot", Vol: 7, Snapshot: &wire.SnapshotRequest{
			Op: wire.SnapshotTransfer, Transfer: &wire.TransferRequest{Step: wire.StepWrite, Data: []byte("in")}}}},
		{AdminReply: &wire.AdminReply{ID: 5,
			Snapshots: &wire.SnapshotReply{Transfer: &wire.TransferReply{Data: []byte("out")}}}},
		{GroupOrder: &groups.Order{Step: groups.Check, Set: membership.SetID{1, 11: 2}, Attempt: membership.Nonce{3},
			Vol: 7, Epoch: 4, Force: true}},
		{GroupReport: &groups.Report{Order: groups.Order{Step: groups.Release, Vol: 7}, Err: "no", Code: "in_use",
			SizeBytes: 4096, PauseNs: 5}},
		{ReleaseVolume: &wire.ReleaseVolume{Vol: 7, Epoch: 4}},
		{Fetch: &wire.Fetch{Clone: 8, Parent: 7, Epoch: 4, Snapshot: [16]byte{1, 15: 2}, From: 3, To: 5}},
		{Fetched: &wire.Fetched{Fetch: wire.Fetch{Clone: 8, To: 1}, Data: make([]byte, raid.BlockBytes)}},
		{Fetched: &wire.Fetched{Fetch: wire.Fetch{Ranges: true}, Outcome: wire.FetchMissing, Next: 9,
			Allocated: []wire.Span{{Offset: 4096, Bytes: 8192}}}},
	}
}

// Frame returns a message's frame as it goes over a connection.
func Frame(t testing.TB, m *wire.PeerMessage) []byte { return FrameFor(t, m, wire.ReadsAll) }

// FrameFor returns the frame for a peer that reads so much.
func FrameFor(t testing.TB, m *wire.PeerMessage, to wire.Reads) []byte {
	head, payload, err := wire.EncodeMessage(nil, nil, m, to)
	if err != nil {
		t.Fatal(err)
	}
	return append(bytes.Clone(head), bytes.Join(payload, nil)...)
}

// Read returns the message of a frame.
func Read(b []byte) (*wire.PeerMessage, error) {
	if len(b) < wire.FrameHeaderBytes {
		return nil, wire.ErrMalformed
	}
	n, err := wire.FrameLength(b)
	if err != nil {
		return nil, err
	}
	if n != len(b)-wire.FrameHeaderBytes {
		return nil, wire.ErrMalformed
	}
	if err := wire.CheckFrame(b, b[wire.FrameHeaderBytes:]); err != nil {
		return nil, err
	}
	return wire.DecodeMessage(b[wire.FrameHeaderBytes:])
}
