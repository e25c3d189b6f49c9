package membership

import (
	"bytes"
	"errors"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

var errUnreadable = errors.New("the system disk is unreadable")

// faultyStorage fails its nth read.
type faultyStorage struct {
	*raft.MemoryStorage
	n int
}

func (s *faultyStorage) fault() error {
	if s.n--; s.n == 0 {
		return errUnreadable
	}
	return nil
}

func (s *faultyStorage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hard, conf, _ := s.MemoryStorage.InitialState()
	return hard, conf, s.fault()
}

func (s *faultyStorage) Snapshot() (*raftpb.Snapshot, error) {
	snapshot, _ := s.MemoryStorage.Snapshot()
	return snapshot, s.fault()
}

func (s *faultyStorage) LastIndex() (uint64, error) {
	last, _ := s.MemoryStorage.LastIndex()
	return last, s.fault()
}

func (s *faultyStorage) Entries(from, to, bytes uint64) ([]*raftpb.Entry, error) {
	entries, _ := s.MemoryStorage.Entries(from, to, bytes)
	return entries, s.fault()
}

// A recovery from a part of a log would silently lose its last commands.
func TestALogIsReadCompletelyOrNotAtAll(t *testing.T) {
	stored, memory := logOf(t, recoverState(t, 1), 1, 0, &Barrier{}, &Barrier{}), raft.NewMemoryStorage()
	if err := errors.Join(memory.ApplySnapshot(stored.Snapshot), memory.Append(stored.Entries)); err != nil {
		t.Fatal(err)
	}
	for n := 1; n <= 4; n++ {
		_, err := ReadLog(&faultyStorage{memory, n})
		expectError(t, "a failed read", err, errUnreadable)
	}
	l, err := ReadLog(memory)
	expectError(t, "an intact log", err, nil)
	expect(t, "entries", len(l.Entries), 2)

	l.Entries = l.Entries[1:]
	withGap, _ := l.Encode()
	_, err = DecodeLog(withGap)
	expectError(t, "a received log with a gap", err, ErrInvalid)
	_, err = DecodeLog(withGap[:len(withGap)/2])
	expect(t, "a truncated log is refused", err != nil, true)
}

func TestWhichSourceARecoveryStartsFrom(t *testing.T) {
	s := recoverState(t, 1)
	log := func(where string, change func(*Log), commands ...Body) Source {
		return Source{Where: where, Log: edited(*logOf(t, s, 1, 0, commands...), change)}
	}
	intact := func(*Log) {}
	backup := func(where string, index, term uint64) Source {
		return Source{Where: where, Copy: &Backup{State: s, Index: index, Term: term}}
	}
	at, short := s.Applied, log("short", intact)
	laterCommand := func(l *Log) {
		l.Entries[0].Data = bytes.Replace(l.Entries[0].Data, []byte("barrier"), []byte("x"), 1)
	}
	corrupt := func(l *Log) { l.Snapshot.Data[20]++ }
	for name, c := range map[string]struct {
		sources []Source
		where   string
		err     error
	}{
		"the newest backup":        {[]Source{backup("new", at+1, 1), backup("old", at, 1)}, "new", nil},
		"the longest log":          {[]Source{log("long", intact, &Barrier{}), short}, "long", nil},
		"a log beyond the backup":  {[]Source{backup("old", at-1, 7), short}, "short", nil},
		"a log up to the backup":   {[]Source{backup("same", at, 1), short}, "short", nil},
		"a backup of another term": {[]Source{backup("other", at, 2), short}, "other", nil},
		"a corrupt log":            {[]Source{log("bad", corrupt, &Barrier{}), short}, "short", nil},
		"a log without a cluster": {[]Source{log("new", func(l *Log) { l.Snapshot.Data = new(State).Snapshot() })}, "",
			ErrNoSource},
		"a later release's state": {[]Source{log("later", func(l *Log) { l.Snapshot.Data[7] = 99 }), short}, "",
			ErrSnapshotLevel},
		"a later release's command": {[]Source{log("later", laterCommand, &Barrier{}), short}, "", errUnknown},
	} {
		chosen, err := Choose(c.sources)
		if expectError(t, name, err, c.err); err == nil {
			expect(t, name, chosen.Where, c.where)
		}
	}
}

func TestARecoveryNeedsANewIdentityAndANode(t *testing.T) {
	for name, c := range map[string]struct {
		s *State
		f *Recovery
	}{
		"the old identity": {recoverState(t, 1), founding(1, nil)},
		"no identity":      {recoverState(t, 1), founding(0, nil)},
		"no node":          {recoverState(t, 1), &Recovery{Cluster: UUID{2}}},
		"no cluster":       {new(State), founding(2, nil)},
	} {
		_, _, err := (&Chosen{Copy: &Backup{State: c.s}}).Recover(c.f)
		expectError(t, name, err, ErrInvalid)
	}
}

// Otherwise the recovered history would differ from the one that the disks have recorded.
func TestRaftsOwnEntriesAreNoCommands(t *testing.T) {
	s := recoverState(t, 1)
	for name, change := range map[string]func(*raftpb.Entry){
		"a new leader's empty entry": func(e *raftpb.Entry) { e.Data = nil },
		"a change of voters":         func(e *raftpb.Entry) { e.Type = raftpb.EntryConfChangeV2.Enum() },
	} {
		l := logOf(t, s, 1, 1, &Barrier{})
		change(l.Entries[0])
		chosen, err := Choose([]Source{{Where: "log", Log: l}})
		if expectError(t, name, err, nil); err == nil {
			expect(t, name, bytes.Equal(chosen.Copy.State.Snapshot(), s.Snapshot()), true)
		}
	}
}
