package owner_test

import (
	"testing"

	"clade/raid"
)

// pieceBytes is how hosts split their requests.
var pieceBytes = map[string]int{"AoE": 2 * raid.BlockBytes, "NVMe": commandBytes}

// eachPiece splits a request as its host would.
func eachPiece(offset, bytes, piece int, send func(*raid.IO)) {
	for at := 0; at < bytes; at += piece {
		send(&raid.IO{Offset: uint64(offset + at), Bytes: min(piece, bytes-at)})
	}
}

// readInPieces sends all pieces of a request, and returns the turns until they are answered.
func (e *echoed) readInPieces(offset, bytes, piece int) (turns int) {
	eachPiece(offset, bytes, piece, func(io *raid.IO) {
		e.begun++
		io.Token = uint64(e.begun)
		e.o.Read(e.now, io)
	})
	for ; e.done < e.begun; turns++ {
		e.turn()
	}
	return turns
}

func TestRandomReadsTakeOnlyTheirOwnBytes(t *testing.T) {
	for protocol, piece := range pieceBytes {
		for bytes := raid.BlockBytes; bytes <= 2<<20; bytes *= 2 {
			const requests = 4
			e, read := newEchoed(streamLayout, 1<<30), 0
			e.onRead = func(r *raid.ReqRead) { read += int(r.Count) * raid.BlockBytes }
			for i := range requests {
				e.readInPieces(i<<24, bytes, piece)
			}
			if read != requests*bytes {
				t.Errorf("%s: a read of %d bytes takes %d from the disks", protocol, bytes, read/requests)
			}
		}
	}
}

func TestRandomReadsOfAnAgedVolumeTakeFewOtherBytes(t *testing.T) {
	v := aged(t, true)
	for protocol, piece := range pieceBytes {
		for _, bytes := range []int{128 << 10, 1 << 20} {
			asked := 0
			w := v.measure(false, func() {
				for offset := agedMiB<<20 - bytes; offset >= 0; offset -= 3 * bytes {
					eachPiece(offset, bytes, piece, func(io *raid.IO) {
						v.m.Read(io, 0)
						v.open++
					})
					v.drain()
					asked += bytes
				}
			})
			if ratio := float64(w.blocksRead*raid.BlockBytes) / float64(asked); ratio > 1.15 {
				t.Errorf("%s: reads of %d bytes take %.2f times as many from the disks", protocol, bytes, ratio)
			}
		}
	}
}

func TestAShortScanIsReadAhead(t *testing.T) {
	const page, pages = 2 * raid.BlockBytes, 128
	e, waits := newEchoed(streamLayout, 1<<30), 0
	for i := range pages {
		waits += e.readInPieces(i*page, page, page) - 1
	}
	if waits > 8 {
		t.Errorf("%d of %d reads have waited for a disk", waits, pages)
	}
}

func TestTheBlocksOfARowAreReadInOneRoundTrip(t *testing.T) {
	for protocol, piece := range pieceBytes {
		if turns := newEchoed(streamLayout, 1<<30).readInPieces(0, 128<<10, piece); turns != 2 {
			t.Errorf("%s: a stripe takes %d turns", protocol, turns)
		}
	}
}

// fillCache reads the end of the volume in single blocks until the cache is full.
func (e *echoed) fillCache(bytes int) {
	e.o.SetCacheBytes(bytes)
	for i := range bytes / raid.BlockBytes {
		e.o.Read(e.now, &raid.IO{Offset: 1<<30 - uint64(i+1)*raid.BlockBytes, Bytes: raid.BlockBytes})
		e.begun++
		e.awaitOne()
	}
}

func TestAReadInPiecesIsCachedOnlyIfItIsRepeated(t *testing.T) {
	const bytes = 128 << 10
	for _, piece := range []int{2 * raid.SectorBytes, 2 * raid.BlockBytes, commandBytes} {
		e, read := newEchoed(streamLayout, 1<<30), 0
		e.fillCache(2 << 20)
		e.onRead = func(r *raid.ReqRead) { read += int(r.Count) * raid.BlockBytes }
		for range 3 {
			e.readInPieces(0, bytes, piece)
		}
		if read != 2*bytes {
			t.Errorf("pieces of %d bytes: the disks read %d bytes, want %d", piece, read, 2*bytes)
		}
	}
}

func TestLongReadsOfAnAgedVolumeContinueAcrossGaps(t *testing.T) {
	const bytes = 128 << 10
	v := aged(t, true)
	for protocol, piece := range pieceBytes {
		asked := 0
		w := v.measure(false, func() {
			v.owner.o.SetCacheBytes(8 << 20)
			for offset := agedMiB<<20 - bytes; offset >= 0; offset -= 3 * bytes {
				eachPiece(offset, bytes, piece, func(io *raid.IO) {
					io.Background = true
					v.m.Read(io, 0)
					v.open++
				})
				v.drain()
				asked++
			}
		})
		reads, perByte := w.reads/asked, float64(w.blocksRead*raid.BlockBytes)/float64(asked*bytes)
		if reads > 24 || perByte > 2.25 { // 30 and 1 without gaps
			t.Errorf("%s: a read takes %d from the disks, and %.2f bytes per byte", protocol, reads, perByte)
		}
	}
}
