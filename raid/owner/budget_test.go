package owner

import (
	"fmt"
	"testing"

	"clade/raid"
	"clade/raid/raidtest"
)

// migratingOwner returns an active owner that has yet to copy all regions of disk 3 to disk 4.
func migratingOwner() *Owner {
	v := raidtest.MigratingVolume()
	v.Holes = true // so that it asks for no region table
	o := New(Config{}, v, second)
	o.state, o.migration = raid.OwnerActive, newMigrator(v)
	for _, x := range o.disks {
		x.inW, x.link = true, diskLink{up: true, started: true}
	}
	return o
}

func TestHowManyCopiesAMigrationBegins(t *testing.T) {
	var o *Owner
	var p *Scheduler
	hosts := func() { p.Priority = raid.PriorityRedundancy; p.admitted(o.now) }
	for _, c := range []struct {
		name    string
		prepare func()
		copies  int
	}{
		{"an idle node", func() {}, 5},
		{"an exhausted budget", func() { p.budgets.copies.set(&claim{}, copyBytesMax, o.now) }, 1},
		{"beside hosts", hosts, 2},
		{"it replaces a lost shard", func() { hosts(); o.disks[2].inSync = false }, 5},
	} {
		o = migratingOwner()
		p = o.cfg.Scheduler
		c.prepare()
		o.migrationStep()
		expect(t, c.name, len(o.copies), c.copies)
	}
}

// Work that has nothing in flight may use a reserve, so that hung disks stop no other volume.
func TestAnExhaustedBudgetAdmitsOnlyTheFirstRequest(t *testing.T) {
	var b budgets
	var copies, tables claim
	use := func(copyBytes, tableBytes int) string {
		b.copies.set(&copies, copyBytes, second)
		b.tables.set(&tables, tableBytes, second)
		return fmt.Sprint(b.mayCopy(true), b.mayAsk(true), b.mayCopy(false), b.mayAsk(false))
	}
	expect(t, "within the budget", use(copyBytesMax-1, tableBytesMax-1), "true true true true")
	expect(t, "beyond it", use(copyBytesMax, tableBytesMax), "true true false false")
	expect(t, "beyond the reserve", use(2*copyBytesMax, 4*tableBytesMax), "false false false false")
	expect(t, "claims", len(b.copies.claims), 1)
	b.copies.set(&claim{}, 0, 2*second)
	expect(t, "bytes and claims after the owner has vanished", b.copies.bytes+len(b.copies.claims), 0)
}

func TestARegionTableClaimsItsBudgetUntilItIsOverdue(t *testing.T) {
	o := allInSync()
	tables := &o.cfg.Scheduler.budgets.tables
	var other claim
	for used, want := range []int{0, 3} {
		tables.set(&other, (1-used)*(tableBytesMax+tableReserveBytes), o.now)
		o.askRegions(&o.scrub.table, 0)
		expect(t, "questions", len(o.fx.Requests), want)
	}
	o.renewClaims()
	expect(t, "claimed", tables.bytes, 3*tableBytes(2))
	o.now += 3 * second
	o.renewClaims()
	expect(t, "claimed later", tables.bytes, 0)
}
