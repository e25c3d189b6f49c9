package consensus

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
)

// A node that restarts without a quorum applies only what its own log records as committed.
func TestWhichCommitsSurviveARestart(t *testing.T) {
	const delayTicks = commitDelayNs / DefaultTickNs
	floors := func() *raftpb.Entry { return command(t, &membership.RaiseFloors{}) }
	for name, c := range map[string]struct {
		committed []*raftpb.Entry
		ticks     int
		then      *raftpb.Message
		survive   uint64
	}{
		"a command":              {committed: []*raftpb.Entry{drain(t, 2)}, survive: 1},
		"a command, then floors": {committed: []*raftpb.Entry{drain(t, 2), floors()}, survive: 2},
		"recent floors":          {committed: []*raftpb.Entry{floors()}, ticks: delayTicks - 1},
		"old floors":             {committed: []*raftpb.Entry{floors()}, ticks: delayTicks, survive: 1},
		"floors before another write": {committed: []*raftpb.Entry{floors()}, survive: 1,
			then: appendAfter(startIndex+1, startIndex+1, floors())},
		"floors before a write with a later commit index": {committed: []*raftpb.Entry{floors()}, survive: 2,
			then: appendAfter(startIndex+1, startIndex+2, floors())},
	} {
		t.Run(name, func(t *testing.T) {
			n, last := follower(t), startIndex+uint64(len(c.committed))
			n.receive(appendAfter(startIndex, startIndex, c.committed...), heartbeat(last))
			n.wantApplied(last)
			n.wait(c.ticks)
			if c.then != nil {
				n.receive(c.then)
			}
			n.restart(Options{})
			n.wantApplied(startIndex + c.survive)
		})
	}
}

func TestOnlyDurableEntriesAreAcknowledged(t *testing.T) {
	n := follower(t)
	n.slowDisk = true
	n.receive(appendAfter(startIndex, startIndex, drain(t, 2)))
	n.receive(appendAfter(startIndex+1, startIndex)) // needs no write, but its reply covers the entry
	n.receive(appendAfter(startIndex+1, startIndex, drain(t, 3)))
	n.wantRecipients(raftpb.MsgAppResp)
	n.completeWrite()
	n.wantRecipients(raftpb.MsgAppResp, 2, 2)
	n.completeWrite()
	n.wantRecipients(raftpb.MsgAppResp, 2)
}

func TestARequestThatChangesNothingIsAnsweredWithoutAWrite(t *testing.T) {
	n := follower(t)
	n.slowDisk = true
	n.receive(appendAfter(startIndex, startIndex))
	n.wantRecipients(raftpb.MsgAppResp, 2)
	if n.wait(2 * commitDelayNs / DefaultTickNs); len(n.pending) > 0 {
		t.Errorf("the node writes %v", n.pending[0].Append)
	}
}

// A node that has lost entries may hold others under the same indexes.
func TestACommitIndexBeyondTheLogCommitsNothing(t *testing.T) {
	n := follower(t)
	n.receive(appendAfter(startIndex, startIndex, drain(t, 2)), heartbeat(startIndex+2))
	n.wantApplied(startIndex)
	n.wantRecipients(raftpb.MsgHeartbeatResp, 2)
	n.receive(appendAfter(startIndex+1, startIndex+5, drain(t, 3))) // it confirms the previous entry
	n.wantApplied(startIndex + 2)
}
