package wire_test

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/core/wire/wiretest"
	"clade/raid"
)

// requests holds one remote disk request of each kind, with all its fields set.
func requests() map[string]raid.DiskRequest {
	blocks := []raid.Block{{Extent: 2, Gen: 1, No: 1025, Data: wiretest.Block(1)}, {Extent: 2, Gen: 1, No: 1026, Data: wiretest.Block(2)}}
	rec := &raid.Record{Epoch: 4, Seq: 9, Prev: 8, BID: 1 << 60, Commit: 7, Parts: raid.DiskSet{1, 2, 5},
		Reqs: []raid.ReqHeader{{Path: 1, AgeUs: 250, Header: [36]byte{1, 2, 3}}}, Blocks: blocks}
	shards := []raid.ShardRef{{Extent: 0, Gen: 1, Regions: 9}, {Extent: 2, Gen: 1, Regions: 5}}
	hist := []raid.HistRange{{From: 1, To: 2, End: 5}, {From: 3, To: 3, End: 9}}
	return map[string]raid.DiskRequest{
		"fence":        &raid.ReqFence{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, ID: 11}, Since: 3, Shards: shards},
		"start":        &raid.ReqStart{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 12}, Since: 3, Shards: shards, Acked: 3, Hist: hist, End: 9},
		"start-forced": &raid.ReqStart{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 12}, Since: 3, Shards: shards, Hist: hist, End: 9, Forced: true},
		"start-roster": &raid.ReqStart{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 1, ID: 12}, Since: 3, Shards: shards, Hist: hist, End: 9,
			InSyncList: &raid.InSyncList{Epoch: 4, No: 1, In: raid.DiskSet{5, 6}}},
		"prepare":      &raid.ReqPrepare{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2}, Rec: rec, Commit: 7, Touch: 6},
		"prepare-late": &raid.ReqPrepare{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2}, Rec: rec, Commit: 7, Touch: 6, Late: true},
		"commit":       &raid.ReqCommit{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2}, Commit: 9, Touch: 8},
		"fill":         &raid.ReqFill{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 13}, S: 8, R: 6, Extent: 2, Gen: 1, Region: 4, Blocks: blocks},
		"fill-resync":  &raid.ReqFill{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 13}, S: 8, R: 6, Touch: 5, Extent: 2, Gen: 1, Region: 4, Blocks: blocks, Resync: true},
		"fill-last":    &raid.ReqFill{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 14}, S: 9, Last: true},
		"fill-empty":   &raid.ReqFill{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 15}, S: 9},
		"roster": &raid.ReqInSyncList{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 16}, S: 9,
			InSyncList: &raid.InSyncList{Epoch: 4, No: 2, In: raid.DiskSet{5}}},
		"roster-moved": &raid.ReqInSyncList{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 16},
			S: 9, InSyncList: &raid.InSyncList{Epoch: 4, No: 2, In: raid.DiskSet{5},
				Places: raid.Places{Extents: 2, Moved: 5, Moving: 6}}},
		"regions": &raid.ReqRegions{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 17}, S: 9, Touch: 8, Extent: 2, Gen: 1},
		"held":    &raid.ReqHeld{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 18}, Stale: 3, Extent: 2, Gen: 1},
		"wipe":    &raid.ReqWipe{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 19}, Shards: shards},
		"read":    &raid.ReqRead{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, Stream: 2, ID: 20}, S: 8, Touch: 7, Extent: 2, Gen: 1, First: 5, Count: 3},
		"verify":  &raid.ReqVerify{Envelope: raid.Envelope{Vol: 7, Disk: 5, Epoch: 4, ID: 21}},
	}
}

// TestRequestsAreEncodedAsReleased compares the encoding of each request, except for its block
// data, with that of released versions.
func TestRequestsAreEncodedAsReleased(t *testing.T) {
	released, err := os.ReadFile("testdata/requests.hex")
	if err != nil {
		t.Fatal(err)
	}
	all := requests()
	lines := bufio.NewScanner(bytes.NewReader(released))
	for lines.Scan() {
		name, want, _ := strings.Cut(lines.Text(), " ")
		q := all[name]
		if delete(all, name); q == nil {
			t.Errorf("testdata has the unknown request %s", name)
			continue
		}
		head, payload, err := wire.EncodeMessage(nil, nil, &wire.PeerMessage{Request: q}, wire.ReadsAll)
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(head); got != want {
			t.Errorf("%s is encoded as\n%s, released nodes know\n%s", name, got, want)
		}
		got, err := wiretest.Read(append(head, bytes.Join(payload, nil)...))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if takeSums(t, got, true); !reflect.DeepEqual(got.Request, q) {
			t.Errorf("%s is read as\n%+v, not\n%+v", name, got.Request, q)
		}
	}
	for name := range all {
		t.Errorf("testdata/requests.hex lacks %s", name)
	}
}

func TestAStartCarriesItsWatermark(t *testing.T) {
	q := &raid.ReqStart{Watermark: raid.Watermark{Seq: 9, Epoch: 3, Steps: 5}}
	head, _, err := wire.EncodeMessage(nil, nil, &wire.PeerMessage{Request: q}, wire.ReadsAll)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := wiretest.Read(head); err != nil || !reflect.DeepEqual(got.Request, q) {
		t.Errorf("decoded as %+v: %v", got, err)
	}
}

func TestOptionalFieldsSurviveTheWire(t *testing.T) {
	acks := []raid.PeerAck{{Disk: 2, Seq: 8}, {Disk: 3, Seq: 9}}
	pooled := &raid.InSyncList{Places: raid.Places{Extents: 3, Pooled: 2, Moved: 5}}
	for name, m := range map[string]*message{
		"acks in a Prepare": {Request: &raid.ReqPrepare{Rec: &raid.Record{}, PeerAcks: acks}},
		"acks in a Commit":  {Request: &raid.ReqCommit{PeerAcks: acks}},
		"acks and bad blocks in a report": {Reply: &raid.DiskReply{Kind: raid.RepReport,
			Report: &raid.Report{PeerAcks: acks, BadBlocks: true}}},
		"the extents of a pool": {Request: &raid.ReqInSyncList{InSyncList: pooled}},
		"a history":             {History: &wire.History{Voter: true, Term: 3}},
	} {
		if got, err := wiretest.Read(wiretest.Frame(t, m)); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%s: decoded as %+v: %v", name, got, err)
		}
	}
}

// An encrypted connection authenticates these bytes. Its receiver checks all other frames.
func TestOnlyDiskRepliesAreSentWithoutAChecksum(t *testing.T) {
	encrypted := wire.ReadsAll
	encrypted.Unsummed = true
	for i, m := range wiretest.Samples() {
		frame := wiretest.FrameFor(t, m, encrypted)
		body := frame[wire.FrameHeaderBytes:]
		unsummed, exempt := wire.CheckFrame(frame, body) != nil, wire.MayBeUnsummed(body)
		if want := m.Reply != nil; unsummed != want || exempt != want {
			t.Errorf("message %d lacks a checksum: %v, is accepted without one: %v", i, unsummed, exempt)
		}
	}
	if wire.MayBeUnsummed(nil) {
		t.Error("an empty frame is accepted without a checksum")
	}
}
