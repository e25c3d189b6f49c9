package raftlog

import "testing"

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
