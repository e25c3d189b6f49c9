package owner_test

import (
	"testing"

	. "clade/raid"
)

// A mirror's disk B is resyncing when disk A and the cluster metadata are lost. B is incomplete,
// and no record says which blocks it lacks. Discarding A must not erase B, and B is served only if
// the operator asks for old data.
func TestTheLastCopyIsNotErased(t *testing.T) {
	for _, oldData := range []bool{false, true} {
		tr, o := rostered(t, Layout{K: 1, M: 1, UnitBytes: 4096})
		o.write(1, 1)
		tr.leaveOut(diskB, DiskSet{diskA})
		o.write(0, 2)
		o.held = func(r DiskRequest) bool { return r.Env().Disk == diskB && last(r) }
		tr.restore(diskB)
		tr.pass(6 * second)
		tr.lose(diskA)
		tr.forget(len(tr.versions)-1, diskA).kill()
		w := tr.giveUp(oldData, diskA)
		tr.pass(20 * second)
		if oldData {
			tr.serves(w)
			w.mustRead(1, 1)
			if got, ok := w.look(0); !ok || (got != 1 && got != 2) {
				t.Fatalf("the block that was written while B was away reads as %d (%v)", got, ok)
			}
			delete(tr.want, 0)
			tr.restore(diskA) // its newer data is no longer wanted
			tr.heal()
			continue
		}
		if w.o.State() == OwnerActive {
			t.Fatalf("B is created again: %+v", w.o.Status())
		}
		w.kill()
		tr.restore(diskA) // it is found after all
		w = tr.takeover()
		tr.serves(w)
		w.mustRead(0, 2)
		w.mustRead(1, 1)
		tr.heal()
	}
}
