package raftlog

import (
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
)

func TestACommitDoesNotRewriteTheSnapshot(t *testing.T) {
	large := snapshot(1, 1)
	large.Data = make([]byte, 1<<20)
	for _, earlierRelease := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "raft.db")
		l := mustOpen(t, path)
		if earlierRelease {
			err := l.db.Update(func(tx *bbolt.Tx) error {
				if err := putProto(tx.Bucket(bucketState), keySnapshot, large); err != nil {
					return err
				}
				return putBase(tx, entryID{1, 1})
			})
			if err != nil {
				t.Fatal(err)
			}
			l = reopenLog(t, l, path)
		}
		mustWrite(t, l, Batch{Snapshot: large})

		before := l.db.Stats().TxStats
		for index := uint64(2); index < 7; index++ {
			mustWrite(t, l, Batch{Entries: entries(index, index, 1), HardState: hard(1, 1, index)})
		}
		after := l.db.Stats().TxStats
		if bytes := after.GetPageAlloc() - before.GetPageAlloc(); bytes >= int64(len(large.Data)) {
			t.Errorf("five commits have written %d bytes (file of an earlier release: %t)", bytes, earlierRelease)
		}

		want := dump(t, l)
		l = reopenLog(t, l, path)
		if dump(t, l) != want {
			t.Error("the log has changed with a restart")
		}
		mustClose(t, l)
	}
}
