package owner

import (
	"testing"

	"clade/raid"
)

func TestALowerQuotaIsConfirmedWhenTheRecordsFit(t *testing.T) {
	var c credit
	c.start(1 << 20)
	for seq := range raid.Seq(4) {
		c.spend(&raid.Record{Seq: seq + 1, Blocks: make([]raid.Block, 4)})
	}
	if !c.accept(3, 20<<10) || c.accept(2, 1<<20) || c.covers(1) {
		t.Fatalf("the newest offer does not count: %+v", c)
	}
	c.repay(2)
	if c.confirm() != nil {
		t.Fatalf("confirmed a quota of %d bytes with %d outstanding", c.quota, c.used)
	}
	c.repay(3)
	if r := c.confirm(); r == nil || r.ID != 3 || r.Commit != 0 || c.confirm() != nil {
		t.Fatalf("confirmation %+v, want exactly one, for offer 3", r)
	}
	c.start(1 << 20) // a disk that was opened again counts from the beginning
	if !c.accept(1, 40<<10) {
		t.Fatal("the first offer of a new stream is ignored")
	}
}
