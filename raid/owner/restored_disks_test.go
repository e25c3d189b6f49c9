package owner_test

import (
	"slices"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

func init() {
	stories = append(stories, story{"OLD_COPY", aRestoredDiskIsNotTrusted},
		story{"PREDECESSOR", aReplacedDiskIsAnOldCopy})
}

// writesFor has a host write for some seconds. All disks then write back, so no journal record
// remains.
func (tr *trace) writesFor(w *tracedOwner, seconds int, val byte) {
	for i := range 4 * seconds {
		w.write(i%8, val+byte(i))
		tr.pass(250 * ms)
	}
	for _, m := range tr.disks {
		tr.applyOn(m.ID())
	}
}

// aRestoredDiskIsNotTrusted restarts all machines, with B's restored from an image that is a few
// seconds old. The records that B lacks no longer exist.
func aRestoredDiskIsNotTrusted(t testing.TB) {
	tr := newTrace21(t)
	tr.rosters = true
	w := tr.serve()
	tr.writesFor(w, 2, 1)
	old := tr.disk(diskB).Copy()
	tr.writesFor(w, 3, 100)
	w.kill()
	tr.forgetPeerAcks()
	tr.disks[diskB-1] = old
	w = tr.serve()
	for block, val := range tr.want {
		w.mustRead(block, val)
	}
	tr.heal()
}

// In aReplacedDiskIsAnOldCopy, B fails, misses a few writes within one step, and is replaced. The
// cluster then continues from metadata that predates the replacement, and finds the original disk.
func aReplacedDiskIsAnOldCopy(t testing.TB) {
	tr := newTrace21(t)
	tr.rosters = true
	w := tr.serve()
	tr.writesFor(w, 1, 1)
	tr.pass(second)
	lost := tr.disk(diskB).Copy()
	tr.disks[diskB-1] = raidtest.New(diskB)
	w.cut(diskB)
	tr.until("B is stale", func() bool { return !tr.v.InSync().Has(diskB) })
	for block := range 8 {
		w.write(block, 100)
	}
	w.connect(diskB)
	tr.until("B is in sync", func() bool { return tr.v.InSync().Has(diskB) })
	tr.pass(100 * ms)
	for _, m := range tr.disks {
		tr.applyOn(m.ID())
	}
	w.kill()
	tr.disks[diskB-1] = lost
	w = tr.serve()
	for block, val := range tr.want {
		w.mustRead(block, val)
	}
	tr.heal()
}

// All machines are restored from images taken at different times during writes. Two disks lack
// batches that the newest disk knows to be committed. No k disks are consistent, so the volume is
// not served, and the owner names the outdated disks.
func TestDisksOfDifferentTimes(t *testing.T) {
	tr := newTrace21(t)
	tr.rosters = true
	w := tr.serve()
	copies := slices.Clone(tr.disks)
	for i, m := range tr.disks {
		tr.writesFor(w, 3, byte(10*i+1))
		copies[i] = m.Copy()
	}
	w.kill()
	tr.disks = copies
	w = tr.takeover()
	tr.pass(10 * second)
	i := slices.IndexFunc(w.events, func(e OwnerEvent) bool { return e.Kind == EventBehind })
	if w.o.State() != OwnerFencing || i < 0 || !slices.Equal(w.events[i].Disks, DiskSet{diskA, diskB}) {
		t.Fatalf("state %v; events: %+v", w.o.State(), w.events)
	}
}
