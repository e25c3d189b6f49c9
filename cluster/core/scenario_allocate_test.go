package core

import (
	"testing"

	"clade/aoe"
	"clade/raid"
)

func TestZerosCanStayAllocated(t *testing.T) {
	l := runningLab(t, 3)
	l.createThin(1, 1<<30)
	s := l.station(1)
	zero := func(feature uint8) {
		a := aoe.ATA{Feature: feature, Sectors: 128, Command: aoe.ATAZeroExt, LBA: 128}
		s.ask(aoe.AppendATARequest(nil, s.header(1), a))
		s.expect(16, 32, 0)
	}
	s.fill(16, 24, 1)
	used := l.space().UsedBytes
	if zero(aoe.ZeroAllocate); l.space().UsedBytes != used+8*raid.BlockBytes {
		t.Errorf("%d bytes were allocated before, and %d are now", used, l.space().UsedBytes)
	}
	if zero(0); l.space().UsedBytes > used-8*raid.BlockBytes {
		t.Errorf("ordinary zeros leave %d of %d bytes allocated", l.space().UsedBytes, used)
	}
}
