package owner_test

import (
	"testing"

	"clade/raid"
)

const commandBytes = 64 << 10

var streamLayout = raid.Layout{K: 2, M: 1, UnitBytes: commandBytes}

// readEach reads commandBytes at each step of a range, and returns how many blocks the disks read.
func (e *echoed) readEach(from, to, step uint64, background bool) (blocks int) {
	e.onRead = func(r *raid.ReqRead) { blocks += int(r.Count) }
	for offset := from; offset < to; offset += step {
		e.o.Read(e.now, &raid.IO{Offset: offset, Bytes: commandBytes, Background: background})
		e.awaitOne()
	}
	e.onRead = nil
	return blocks
}

func (e *echoed) awaitOne() {
	for before := e.done; e.done == before; {
		e.turn()
	}
}

func TestStreamsAndTransfersAreCachedOnlyIfTheyAreRepeated(t *testing.T) {
	const from, to, blocks = 20 << 20, 24 << 20, 4 << 20 / raid.BlockBytes
	for name, read := range map[string]func(*echoed){
		"stream":   func(e *echoed) { e.readEach(0, 32<<20, commandBytes, false) },
		"transfer": func(e *echoed) { e.readEach(from, to, 2*commandBytes, true) },
	} {
		for passes, want := range map[int]int{1: blocks / 2, 2: 0} {
			e := newEchoed(streamLayout, 1<<30)
			e.o.SetCacheBytes(256 << 20)
			for range passes {
				read(e)
				e.now += 2 * second // unread runs expire
			}
			if got := e.readEach(from, to, 2*commandBytes, false); got < want || (want == 0 && got > 0) {
				t.Errorf("after %d passes of a %s, the disks read %d blocks, want %d", passes, name, got, want)
			}
		}
	}
}

func TestAStreamOfWritesEvictsNoOtherData(t *testing.T) {
	const hot, hotEnd = 512 << 20, 520 << 20
	e := newEchoed(streamLayout, 1<<30)
	e.readEach(hot, hotEnd, 2*commandBytes, false)
	stripe := make([]byte, 2*commandBytes)
	for offset := 0; offset < 192<<20; offset += len(stripe) { // three times the cache
		e.o.Write(e.now, &raid.IO{Offset: uint64(offset), Bytes: len(stripe), Data: stripe})
		e.awaitOne()
	}
	if blocks := e.readEach(hot, hotEnd, 2*commandBytes, false); blocks > 0 {
		t.Errorf("%d blocks were evicted", blocks)
	}
}

func TestOnlyTheStartOfAStreamAfterASnapshotIsCached(t *testing.T) {
	v := newAgedVolume(t, true, 250)
	v.snapshot()
	v.measure(false, func() {
		v.owner.o.SetCacheBytes(256 << 20)
		v.overwrite(16)
		for mib, want := range map[uint64]int{8: 0, 40: 1} {
			reads := 0
			v.owner.onRead = func(*raid.ReqRead) { reads++ }
			v.m.Read(&raid.IO{Offset: mib << 20, Bytes: raid.BlockBytes}, 0)
			v.sent(1)
			if reads != want {
				t.Errorf("a block at %d MiB takes %d disk reads, want %d", mib, reads, want)
			}
		}
	})
}

// Reads of hard disks never bypass the cache.
func TestAStreamOnHardDisksEvictsNoOtherData(t *testing.T) {
	const hot, hotEnd, length = 512 << 20, 516 << 20, 32 << 20
	e := newEchoedOn(streamLayout, 1<<30, true)
	e.o.SetCacheBytes(8 << 20)
	e.readEach(hot, hotEnd, 2*commandBytes, false)
	if blocks := e.readEach(0, length, commandBytes, false); blocks > length/raid.BlockBytes+64 {
		t.Errorf("the stream reads %d blocks", blocks)
	}
	e.turn() // sends the rest of its last window
	if blocks := e.readEach(hot, hotEnd, 2*commandBytes, false); blocks > 0 {
		t.Errorf("%d blocks were evicted", blocks)
	}
}
