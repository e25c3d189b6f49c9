package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// A disk is replaced by a blank one while the InSync for the former one is on its way: the blank one says that it is damaged, to this
// owner or to the next, and is copied whole.
func TestAnInSyncForAReplacedDisk(t *testing.T) {
	for i := range 8 {
		next, wiped, met := i&1 != 0, i&2 != 0, i&4 != 0
		tr, o := staleC(t)
		if wiped {
			tr.disk(diskC).Damage()
		}
		o.shelve = only(CmdInSync)
		tr.restore(diskC)
		tr.until("InSync is proposed", func() bool { return len(o.pending) > 0 })
		tr.disks[diskC-1] = raidtest.New(diskC)
		o.cut(diskC)
		o.connect(diskC)
		if met { // before the command is applied
			o.turn()
			o.carry(diskC)
		}
		if next {
			o.kill()
		}
		o.shelve = nil
		o.apply()
		if !tr.inSync(diskA, diskB, diskC) {
			t.Fatalf("the command is void: in-sync %v", tr.v.InSync())
		}
		counted := len(tr.versions)
		if next {
			tr.serve()
		}
		tr.pass(second)
		if !slices.ContainsFunc(tr.versions[counted:], func(v *Volume) bool { return v.Active && !v.InSync().Has(diskC) }) {
			t.Errorf("next owner %v, wiped before %v, met before %v: the blank disk counts as in-sync", next, wiped, met)
		}
		tr.heal()
	}
}
