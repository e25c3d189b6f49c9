package raftlog

import (
	"errors"
	"io"
	"strings"
	"testing"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// logWithSpareCapacity returns a log of the entries 2 to 100.
func logWithSpareCapacity(t *testing.T) *Memory {
	t.Helper()
	m := NewMemory()
	mustWrite(t, m, Batch{Snapshot: snapshot(1, 1), Entries: entries(2, 99, 1)}, Batch{Entries: entries(100, 100, 1)})
	if cap(m.im.ents) == len(m.im.ents) {
		t.Fatal("the log has no spare capacity")
	}
	return m
}

func TestAppendingDoesNotCopyTheLog(t *testing.T) {
	m := logWithSpareCapacity(t)
	first := &m.im.ents[0]
	mustWrite(t, m, Batch{Entries: entries(101, 101, 1)})
	if first != &m.im.ents[0] {
		t.Error("one new entry has copied all others")
	}
}

func TestReadersSeeNoEntryBeforeItIsDurable(t *testing.T) {
	for _, first := range []uint64{100, 101} {
		m := logWithSpareCapacity(t)
		before := dump(t, m)
		if _, _, err := m.im.apply(Batch{Entries: entries(first, 101, 2)}); err != nil {
			t.Fatal(err)
		}
		if dump(t, m) != before {
			t.Errorf("the entries from %d are visible", first)
		}
	}
}

func TestACloneIsIndependent(t *testing.T) {
	m := logWithSpareCapacity(t)
	clone := m.Clone()
	mustWrite(t, m, Batch{Entries: entries(101, 101, 1)})
	before := dump(t, m)
	mustWrite(t, clone, Batch{Entries: entries(101, 101, 2)})
	if dump(t, m) != before {
		t.Error("a write to the clone has changed the original")
	}
}

func TestWhichBatchesFitTheLog(t *testing.T) {
	longestKey := strings.Repeat("k", maxKeyBytes)
	for name, c := range map[string]struct {
		batch Batch
		want  error
	}{
		"the first entry is replaced":      {Batch{Entries: entries(6, 6, 2)}, nil},
		"the largest value":                {Batch{Meta: []KV{{longestKey, make([]byte, maxValueBytes)}}}, nil},
		"a replacement without a snapshot": {Batch{Replace: true}, errBatch},
		"a gap between the entries":        {Batch{Entries: append(entries(10, 10, 1), entry(12, 1))}, errBatch},
		"an entry within the snapshot":     {Batch{Entries: entries(5, 6, 2)}, errBatch},
		"an empty key":                     {Batch{Meta: []KV{{"", []byte{1}}}}, errBatch},
		"too long a key":                   {Batch{Meta: []KV{{longestKey + "k", []byte{1}}}}, errBatch},
		"too large a value":                {Batch{Meta: []KV{{"k", make([]byte, maxValueBytes+1)}}}, errBatch},
	} {
		m := NewMemory()
		mustWrite(t, m, Batch{Snapshot: snapshot(5, 1), Entries: entries(6, 9, 1)})
		before := dump(t, m)
		err := m.Write(c.batch)
		if changed := dump(t, m) != before; !errors.Is(err, c.want) || changed != (c.want == nil) {
			t.Errorf("%s: %v, want %v; the log has changed: %t", name, err, c.want, changed)
		}
	}
}

func TestASnapshotKeepsOnlyALogThatLeadsToIt(t *testing.T) {
	for name, c := range map[string]struct{ index, term, wantFirst, wantLast uint64 }{
		"of an entry in the log":     {7, 1, 6, 9},
		"of another leader's entry":  {7, 2, 8, 7},
		"beyond the log":             {12, 1, 13, 12},
		"beyond the log, in no term": {12, 0, 13, 12},
	} {
		m := NewMemory()
		mustWrite(t, m, Batch{Snapshot: snapshot(5, 1), Entries: entries(6, 9, 1)})
		mustWrite(t, m, Batch{Snapshot: snapshot(c.index, c.term)})
		first, _ := m.FirstIndex()
		last, _ := m.LastIndex()
		if first != c.wantFirst || last != c.wantLast {
			t.Errorf("%s: the log is %d..%d, want %d..%d", name, first, last, c.wantFirst, c.wantLast)
		}
	}
}

func TestOnlyANewHardStateReplacesAVote(t *testing.T) {
	for name, c := range map[string]struct {
		batch    Batch
		wantVote uint64
	}{
		"a message with entries only": {BatchOf(&raftpb.Message{Entries: entries(2, 2, 1)}), 2},
		"an empty hard state":         {Batch{HardState: &raftpb.HardState{}}, 2},
		"a message with a vote":       {BatchOf(&raftpb.Message{Term: new(uint64(4)), Vote: new(uint64(1))}), 1},
	} {
		m := NewMemory()
		mustWrite(t, m, Batch{Snapshot: snapshot(1, 1), HardState: hard(3, 2, 1)}, c.batch)
		if state, _, _ := m.InitialState(); state.GetVote() != c.wantVote {
			t.Errorf("%s: the hard state is %v", name, state)
		}
	}
}

func TestValuesAreFoundByKeyAndByPrefix(t *testing.T) {
	m := NewMemory()
	mustWrite(t, m, Batch{Meta: []KV{{"id", []byte{1}}, {"revoked/1", []byte{2}}, {"something else", []byte{3}}}})
	if value, ok := m.Meta("revoked/1"); !ok || value[0] != 2 {
		t.Errorf("a stored key has the value %v", value)
	}
	if value, ok := m.Meta("revoked/"); ok {
		t.Errorf("a key that was never stored has the value %v", value)
	}
	if found := m.MetaPrefix("revoked/"); len(found) != 1 || found[0].Key != "revoked/1" {
		t.Errorf("the prefix finds %v", found)
	}
}

func TestAnEmptyRangeOfEntriesIsUnavailable(t *testing.T) {
	if got, err := logWithSpareCapacity(t).Entries(7, 7, 100); !errors.Is(err, raft.ErrUnavailable) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestAFailedMemoryLogStoresNothing(t *testing.T) {
	m := NewMemory()
	m.Fail(io.ErrShortWrite)
	if err := m.Write(Batch{Snapshot: snapshot(1, 1)}); !errors.Is(err, io.ErrShortWrite) {
		t.Errorf("the write returns %v", err)
	}
	if stored, err := m.Snapshot(); err != nil || stored.Metadata != nil {
		t.Errorf("the log has the snapshot %v: %v", stored, err)
	}
}
