package core

import (
	"bytes"
	"testing"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/raid"
	"clade/raid/raidtest"
)

// Blocks of a thin volume's allocated space.
const (
	headBlock   = 0
	bitmapBlock = 64
)

// shardOf returns the disk that has a role in the row of a block of a volume's allocated space.
func (l *lab) shardOf(vol raid.VolumeID, block uint64, role int) (_ *raidtest.Disk, _ raid.RowKey, gen uint64) {
	geo := raid.NewGeometry(l.conf(vol).Data)
	row := geo.Spans(nil, block*raid.BlockBytes, raid.BlockBytes)[0].Key
	p := geo.Placement(row, role)
	disk := l.box(l.box(1).node.State().Disk(p.Disk).Node).volumes[volumeAt{p.Disk, vol}]
	disk.ApplyAll(0)
	return disk, row, p.Gen
}

// storedBlock returns a block of a volume from createThin, or nil if it was never written.
func (l *lab) storedBlock(vol raid.VolumeID, block uint64) []byte {
	disk, row, gen := l.shardOf(vol, block, int(block%2))
	return disk.Block(row, gen)
}

// loseBlock spoils such a block and its parity.
func (l *lab) loseBlock(vol raid.VolumeID, block uint64) {
	for _, role := range []int{int(block % 2), 2} {
		disk, row, gen := l.shardOf(vol, block, role)
		disk.SpoilRow(row, gen)
	}
}

// damagedThinVolume writes sevens to 32 blocks of a thin volume. Then it spoils some blocks of its
// allocated space, and their parities. lost gets the addresses of a used and of a free row.
func damagedThinVolume(t *testing.T, lost func(data, free uint64) []uint64) (*lab, *station, raid.VolumeID) {
	l := runningLab(t, 3)
	vol := l.createThin(1, 64<<20)
	s := l.station(1)
	for block := range uint64(32) {
		s.put(1, 8*block, 7)
	}
	l.pass(second)
	firstRowOf := func(contents []byte) uint64 {
		for block := uint64(bitmapBlock); ; block += 2 {
			if bytes.Equal(l.storedBlock(vol, block), contents) && bytes.Equal(l.storedBlock(vol, block+1), contents) {
				return block
			}
		}
	}
	for _, block := range lost(firstRowOf(bytes.Repeat([]byte{7}, raid.BlockBytes)), firstRowOf(nil)) {
		l.loseBlock(vol, block)
	}
	l.moveTo(vol, 1, l.server(1).id%3+1) // the new owner has cached nothing
	l.scrubNow(vol)
	return l, s, vol
}

func (l *lab) scrubNow(vol raid.VolumeID) {
	l.t.Helper()
	if r := l.operate(1, wire.AdminRequest{Kind: "scrub", Vol: vol}); r.Err != "" {
		l.t.Fatal(r.Err)
	}
	l.pass(2 * second)
}

func TestAThinVolumeIsRestoredInPlace(t *testing.T) {
	l, s, vol := damagedThinVolume(t, func(data, free uint64) []uint64 {
		const spareTable = bitmapBlock - 1
		return []uint64{data, data + 1, free, spareTable}
	})
	if lost := l.conf(vol).Data.LostRows; lost != 1 {
		t.Errorf("%d rows are lost, but only one is in use", lost)
	}
	unreadable := 0
	for block := range uint64(32) {
		if s.ask(s.readRequest(1, 8*block)).Frame[27] == aoe.StatusReady {
			s.expectSector(1, 8*block, 7)
			continue
		}
		unreadable++
		s.put(1, 8*block, 9)
		s.expectSector(1, 8*block, 9)
	}
	if unreadable != 2 {
		t.Errorf("%d blocks were unreadable, want 2", unreadable)
	}
	l.scrubNow(vol)
	l.awaitHealth("healthy")
}

func TestAThinVolumeGrowsPastALostBitmap(t *testing.T) {
	_, s, _ := damagedThinVolume(t, func(_, _ uint64) []uint64 { return []uint64{bitmapBlock} })
	s.put(1, 8*100, 9)
	s.expectSector(1, 8*100, 9)
	s.expectSector(1, 0, 7)
}

func TestRequestsForALostMapFailTogether(t *testing.T) {
	l, s, _ := damagedThinVolume(t, func(_, _ uint64) []uint64 { return []uint64{headBlock} })
	s.got, s.when = nil, nil
	const requests = 16
	for block := range uint64(requests) {
		l.transmit(nil, s.readRequest(1, 8*block))
	}
	l.until("all have failed", func() bool { return len(s.got) == requests })
	if s.when[requests-1] != s.when[requests/2] {
		t.Errorf("each request waits for a read of its own: %v", s.when)
	}
}
