package diskpolicy

import (
	"strings"
	"testing"

	"clade/membership"
	"clade/store"
)

// Disk 2 has replaced disk 1, but the node lags, or the cluster was recovered from an older state.
func TestASpareKeepsItsDataWhileItsNewNumberIsUnknown(t *testing.T) {
	x := newTable(t, membership.Disk{ID: 2, Node: 1, UUID: membership.UUID{2}, AttachGen: 5, State: membership.DiskOK})
	spare := ident(2, 1, 2)
	x.p.Name(spare.UUID)
	x.p.Use(x.now, "a", store.Identity{})
	x.expect(0, "probe a")
	d := x.p.At("a")
	x.p.Read(x.now, x.s, d, spare, nil)
	x.expect(0, "close a")
	if !strings.HasSuffix(d.Do, "clade disk replace 2 a --force") {
		t.Errorf("the advice is %q", d.Do)
	}

	x.s.Disks[0].ID = 1
	x.expect(probeAgainNs, "probe a")
	x.p.Read(x.now, x.s, d, spare, nil)
	x.expect(0, "recover a")
}
