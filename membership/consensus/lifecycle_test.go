package consensus

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"clade/membership"
)

var errRead = errors.New("read error")

// faultyLog is a log in which one method fails.
type faultyLog struct {
	raft.Storage
	method string
}

func (l faultyLog) Snapshot() (*raftpb.Snapshot, error) {
	if l.method == "Snapshot" {
		return nil, errRead
	}
	return l.Storage.Snapshot()
}

func (l faultyLog) LastIndex() (uint64, error) {
	if l.method == "LastIndex" {
		return 0, errRead
	}
	return l.Storage.LastIndex()
}

func (l faultyLog) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	if l.method == "InitialState" {
		return nil, nil, errRead
	}
	return l.Storage.InitialState()
}

func TestANodeDoesNotStartFromABadLog(t *testing.T) {
	sound := logWith(t, snapshotOf(clusterState(t), startIndex, ids(1, 2, 3), nil))
	truncated := snapshotOf(clusterState(t), startIndex, ids(1, 2, 3), nil)
	truncated.Data = truncated.Data[:len(truncated.Data)/2]
	for want, log := range map[string]raft.Storage{
		"read snapshot":        faultyLog{sound, "Snapshot"},
		"read last index":      faultyLog{sound, "LastIndex"},
		"read hard state":      faultyLog{sound, "InitialState"},
		"snapshot at index 10": logWith(t, truncated),
		"stored configuration": logWith(t, snapshotOf(clusterState(t), startIndex, ids(1, 2), ids(2))),
	} {
		if _, err := NewGroup(0, Options{Node: 1, Storage: log}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// An upgraded binary applies the command later, so nothing after it may be applied before.
func TestAnUnknownCommandStopsTheNode(t *testing.T) {
	n := follower(t)
	unknown := &raftpb.Entry{Data: []byte(`{"v":1,"type":"of_a_later_release","body":{}}`)}
	n.receive(appendAfter(startIndex, startIndex, drain(t, 1), unknown, drain(t, 3)), heartbeat(startIndex+3))
	n.wantApplied(startIndex + 1)
	if err := n.Stopped(); err == nil || !strings.Contains(err.Error(), "must be upgraded") {
		t.Errorf("the node has stopped with %v", err)
	}
	if n.State().Node(3).Draining {
		t.Error("the next command was applied")
	}
}

func TestAHaltedNodeIgnoresAllInput(t *testing.T) {
	n := follower(t)
	n.slowDisk = true
	n.receive(appendAfter(startIndex, startIndex), appendAfter(startIndex, startIndex+1, drain(t, 2)))
	n.Halt()
	n.sent = nil
	for name, err := range map[string]error{
		"a message":              n.step(message(raftpb.MsgHeartbeat, 3, startTerm+1)),
		"a command":              n.Propose(membership.Header{ID: 1, By: 1}, &membership.SetDraining{Node: 2}),
		"a configuration change": n.ProposeConf(ConfAddLearner, 4),
	} {
		if !errors.Is(err, membership.ErrDiverged) {
			t.Errorf("%s: %v", name, err)
		}
	}
	n.completeWrite()
	n.Campaign()
	n.ForgetLeader()
	n.wait(2 * DefaultElectionTicks)
	n.wantApplied(startIndex)
	if v := n.View(); v.Leader != 2 || v.Term != startTerm || len(n.sent)+len(n.pending) > 0 {
		t.Errorf("view %+v, %d messages, %d writes", v, len(n.sent), len(n.pending))
	}
}

// recorder is an Observer that lists what it has seen.
type recorder []string

func (*recorder) WallMs(membership.Body) int64 { return 1234 }

func (r *recorder) Restored(s *membership.State) { *r = append(*r, fmt.Sprint("restored ", s.Applied)) }

func (r *recorder) Applied(_ *membership.State, result *membership.Result, _ []byte) {
	*r = append(*r, fmt.Sprint("applied ", result.Index))
}

func TestAnObserverFollowsTheStateAndDatesCommands(t *testing.T) {
	n, seen := follower(t), recorder{}
	n.restart(Options{Observer: &seen})
	n.receive(appendAfter(startIndex, startIndex+2, &raftpb.Entry{}, drain(t, 2)))
	later := n.State().Clone()
	later.Apply(20, drain(t, 3).Data)
	n.receive(snapshotAt(20, later))
	if want := (recorder{"restored 8", "applied 12", "restored 20"}); !slices.Equal(seen, want) {
		t.Errorf("the observer has seen %q, want %q", seen, want)
	}

	n.sent = nil
	if err := n.Propose(membership.Header{ID: 1, By: 1}, &membership.SetDraining{Node: 2}); err != nil {
		t.Fatal(err)
	}
	n.collect()
	if header, _, err := membership.Decode(n.sent[0].Entries[0].Data); err != nil || header.WallMs != 1234 {
		t.Errorf("the command has the header %+v: %v", header, err)
	}
}

func TestSnapshotsThatQueueForTheDiskTakeEffectInOrder(t *testing.T) {
	n, s := follower(t), drainedAt(t, 20, 2)
	n.slowDisk = true
	n.receive(snapshotAt(20, s))
	s.Apply(30, drain(t, 3).Data)
	n.receive(snapshotAt(30, s))
	n.wantApplied(startIndex)
	for _, index := range []uint64{20, 30} {
		if n.completeWrite(); n.Applied() != index || n.State().Applied != index {
			t.Errorf("index %d has the state of %d, want %d", n.Applied(), n.State().Applied, index)
		}
	}
	if last := n.View().Last; last != 30 {
		t.Errorf("the log ends at %d", last)
	}
}

func TestTheLogIsCompactedOnlyAfterEnoughEntries(t *testing.T) {
	n := follower(t)
	n.restart(Options{SnapshotEntries: 3, KeepEntries: 1})
	for i, want := range []uint64{startIndex + 1, startIndex + 1, startIndex + 3} {
		last := startIndex + uint64(i)
		n.receive(appendAfter(last, last+1, drain(t, 2)))
		if first, err := n.disk.FirstIndex(); err != nil || first != want {
			t.Errorf("after %d entries the log begins at %d, want %d: %v", i+1, first, want, err)
		}
	}
}

func TestAProposalThatGoesNowhereIsAnError(t *testing.T) {
	long := &membership.Note{Text: strings.Repeat("x", membership.MaxCommandBytes)}
	if err := leader(t).Propose(membership.Header{ID: 1, By: 1}, long); !errors.Is(err, membership.ErrInvalid) {
		t.Errorf("an oversized command: %v", err)
	}
	leaderless := newNode(t, ids(1, 2, 3), nil)
	if err := leaderless.step(proposal(drain(t, 2))); !errors.Is(err, raft.ErrProposalDropped) {
		t.Errorf("a forwarded command without a leader: %v", err)
	}
}

func TestRaftsWarningsAreBounded(t *testing.T) {
	n := newNode(t, ids(2, 3), ids(1))
	for range 2 * maxEvents {
		n.Campaign() // a non-voter may not
	}
	if events := n.Take().Events; len(events) != maxEvents {
		t.Errorf("%d events, want %d", len(events), maxEvents)
	}
}
