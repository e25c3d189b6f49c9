package membership

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"clade/raid"
)

// Log is the content of a node's Raft log, for recovering a cluster that has lost the majority of
// its logs.
type Log struct {
	Snapshot *raftpb.Snapshot
	Entries  []*raftpb.Entry // the entries after the snapshot
	Commit   uint64          // the entries up to this index are known to be committed

	hard *raftpb.HardState
}

// ReadLog reads a whole log. There must be no concurrent writer.
func ReadLog(s raft.Storage) (*Log, error) {
	hard, _, err := s.InitialState()
	if err != nil {
		return nil, fmt.Errorf("membership: read log: %w", err)
	}
	l := &Log{Commit: hard.GetCommit(), hard: hard}
	if l.Snapshot, err = s.Snapshot(); err != nil {
		return nil, fmt.Errorf("membership: read log: %w", err)
	}
	last, err := s.LastIndex()
	if err != nil {
		return nil, fmt.Errorf("membership: read log: %w", err)
	}
	if from := l.Snapshot.GetMetadata().GetIndex() + 1; from <= last {
		if l.Entries, err = s.Entries(from, last+1, 1<<62); err != nil {
			return nil, fmt.Errorf("membership: read log: %w", err)
		}
	}
	return l, nil
}

// end returns the index and Raft term of the last entry.
func (l *Log) end() (index, term uint64) {
	if n := len(l.Entries); n > 0 {
		return l.Entries[n-1].GetIndex(), l.Entries[n-1].GetTerm()
	}
	return l.Snapshot.GetMetadata().GetIndex(), l.Snapshot.GetMetadata().GetTerm()
}

// holds reports whether the log contains the given committed entry.
func (l *Log) holds(index, term uint64) bool {
	m := l.Snapshot.GetMetadata()
	if index <= m.GetIndex() {
		return index < m.GetIndex() || term == m.GetTerm()
	}
	i := int(index - m.GetIndex() - 1)
	return i < len(l.Entries) && l.Entries[i].GetTerm() == term
}

// CatchUp returns what the log lacks compared with a metadata backup on the node's disks, or nil. A
// log loses entries if its directory is restored from a backup, or if its disk ignored a sync. A
// metadata backup contains only committed state, so it is a valid snapshot. The node has also
// forgotten its votes, so it votes for no other node in the terms that the backup knows.
func (l *Log) CatchUp(c *Backup, self raid.NodeID) (*raftpb.Snapshot, *raftpb.HardState) {
	if l.holds(c.Index, c.Term) || raft.IsEmptySnap(l.Snapshot) || len(c.Voters) == 0 {
		return nil, nil
	}
	own := l.committedState()
	if own != nil && own.State.History().Diverges(c.State.History()) {
		return nil, nil // the disk is refused when it is opened
	}
	hard := &raftpb.HardState{Term: new(l.hard.GetTerm()), Vote: new(l.hard.GetVote()),
		Commit: new(max(l.Commit, c.Index))}
	if c.Voted >= l.hard.GetTerm() {
		hard.Term, hard.Vote = new(c.Voted), new(uint64(self))
	}
	return &raftpb.Snapshot{Data: c.State.Snapshot(), Metadata: &raftpb.SnapshotMetadata{Index: &c.Index, Term: &c.Term,
		ConfState: &raftpb.ConfState{Voters: c.Voters, Learners: c.Learners}}}, hard
}

// ErrNoState says that a log holds no cluster, because its node has never joined one.
var ErrNoState = errors.New("the log holds no cluster yet")

// finalState returns the state at the end of the log. Entries above committed may have been
// committed by the lost majority, and may have taken effect. So they are applied, except those that
// delete a volume.
func (l *Log) finalState(committed uint64) (*Backup, error) {
	if raft.IsEmptySnap(l.Snapshot) {
		return nil, fmt.Errorf("membership: %w", ErrNoState)
	}
	s, err := Restore(l.Snapshot.GetData())
	if err != nil {
		return nil, err
	}
	committed = max(committed, l.Commit)
	for _, e := range l.Entries {
		if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		if _, b, err := Decode(e.GetData()); err == nil && e.GetIndex() > committed {
			if _, deletes := b.(*Delete); deletes {
				continue
			}
		}
		if r := s.Apply(e.GetIndex(), e.GetData()); r.Stop != nil {
			return nil, r.Stop
		}
	}
	if !s.Initialised() {
		return nil, fmt.Errorf("membership: %w", ErrNoState)
	}
	c := &Backup{State: s}
	c.Index, c.Term = l.end()
	return c, nil
}

// Encode serializes the log as one Raft message.
func (l *Log) Encode() ([]byte, error) {
	b, err := proto.Marshal(&raftpb.Message{Snapshot: l.Snapshot, Entries: l.Entries, Commit: &l.Commit})
	if err != nil {
		return nil, fmt.Errorf("membership: log: %w", err)
	}
	return b, nil
}

// DecodeLog reverses Encode. It is safe on arbitrary input.
func DecodeLog(b []byte) (*Log, error) {
	var m raftpb.Message
	if err := proto.Unmarshal(b, &m); err != nil {
		return nil, fmt.Errorf("membership: log: %w", err)
	}
	l := &Log{Snapshot: m.GetSnapshot(), Entries: m.GetEntries(), Commit: m.GetCommit()}
	at := l.Snapshot.GetMetadata().GetIndex()
	if slices.ContainsFunc(l.Entries, func(e *raftpb.Entry) bool { at++; return e.GetIndex() != at }) {
		return nil, fmt.Errorf("membership: log: entries do not follow one another: %w", ErrInvalid)
	}
	return l, nil
}
