package wire_test

import (
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/core/wire/wiretest"
	"clade/raid"
)

// releaserOf returns the function by which the receiver of a message returns its memory.
func releaserOf(m *message) func() {
	switch q := m.Request.(type) {
	case *raid.ReqPrepare:
		return q.Done
	case *raid.ReqCommit:
		return q.Done
	case *raid.ReqRead:
		return q.Done
	case *raid.ReqFill:
		return q.Done
	}
	if m.Reply != nil && m.Reply.Done != nil {
		return m.Reply.Done
	}
	return m.Taken
}

// A buffer that is reused while its message is still referenced would change that message's data.
func TestOnlyFrequentMessagesUsePooledMemory(t *testing.T) {
	all := requests()
	report := &raid.Report{Records: make([]raid.RecordID, 10)}
	blocks := [][]byte{wiretest.Block(1)}
	for name, c := range map[string]struct {
		m                  message
		expected, released bool
	}{
		"a Prepare":     {message{Request: all["prepare"]}, true, true},
		"a Commit":      {message{Request: all["commit"]}, true, true},
		"a Read":        {message{Request: all["read"]}, true, true},
		"a resync Fill": {message{Request: all["fill-resync"]}, true, true},
		"a repair Fill": {message{Request: all["fill"]}, true, false},
		"a long Fence":  {message{Request: &raid.ReqFence{Shards: make([]raid.ShardRef, 20)}}, false, false},
		"an Ack":        {message{Reply: &raid.DiskReply{Kind: raid.RepAck}}, true, true},
		"read data":     {message{Reply: &raid.DiskReply{Kind: raid.RepRead, Blocks: blocks}}, true, true},
		"a report":      {message{Reply: &raid.DiskReply{Kind: raid.RepReport, Report: report}}, false, false},
		"a fetch":       {message{Fetch: &wire.Fetch{}}, false, false},
	} {
		released := false
		in := wire.Incoming{Body: bodyFor(t, &c.m, wire.ReadsAll), Done: func() { released = true }}
		m, err := in.Decode()
		if err != nil || released {
			t.Fatalf("%s: released before its use: %v, error: %v", name, released, err)
		}
		if release := releaserOf(m); release != nil {
			release()
		}
		if expected := wire.EndsSoon(len(in.Body), in.Body); expected != c.expected || released != c.released {
			t.Errorf("%s: gets a pooled buffer: %v, releases it: %v", name, expected, released)
		}
		if !c.expected && (wire.EndsSoon(len(in.Body), nil) || wire.EndsSoon(len(in.Body), in.Body[:2])) {
			t.Errorf("%s gets a pooled buffer before its kind has arrived", name)
		}
	}
}

func TestASentMessageReleasesItsPooledData(t *testing.T) {
	releases := 0
	done := func() { releases++ }
	for name, c := range map[string]struct {
		m    message
		want int
	}{
		"a pooled read":      {message{Reply: &raid.DiskReply{Done: done}}, 1},
		"a pooled fetch":     {message{Fetched: &wire.Fetched{Done: done}}, 1},
		"an allocated read":  {message{Reply: &raid.DiskReply{}}, 0},
		"an allocated fetch": {message{Fetched: &wire.Fetched{}}, 0},
		"a heartbeat":        {message{Heartbeat: &wire.Heartbeat{}}, 0},
	} {
		releases = 0
		c.m.Sent()
		if releases != c.want {
			t.Errorf("%s is released %d times", name, releases)
		}
	}
}
