package owner

import (
	"encoding/binary"
	"slices"

	"clade/raid"
)

// After a takeover, the request headers of the last batches tell the new owner what an absent disk
// has missed. But the header of a write through a block map holds a logical address, or none. So a
// batch with such a write ends with location headers, which list all data blocks that it changes.
//
// A location header has the path raid.NoPath, and up to four runs. Each is a little-endian u64: the
// first block of the volume in the upper 48 bits, and the number of blocks in the lower 16.
//
//	0, 8, 16  runs    24  locationMark    28  run
//
// The mark's last byte is the ATA command of a request header. It is zero, so an owner of an older
// release sees a write of unknown location, and compares whole regions.
const (
	locationMark   = "LOC\x00"
	locationMarkAt = 24
	runLengthBits  = 16
	runLengthMax   = 1<<runLengthBits - 1
)

var locationRunsAt = [...]int{0, 8, 16, 28}

// locate adds location headers to a batch that needs them.
func (f *forming) locate(b *batch) {
	if !slices.ContainsFunc(b.reqs, func(r *request) bool { return r.mapped }) {
		return
	}
	geo := f.shards.geo
	changed := make([]uint64, 0, rowsPerBatchMax)
	for _, br := range b.rows {
		for role, block := range br.fresh[:geo.Layout.K] {
			if block != nil {
				changed = append(changed, geo.Address(br.row.key, role)/raid.BlockBytes)
			}
		}
	}
	slices.Sort(changed)
	b.headers = appendLocations(b.headers, changed)
}

// appendLocations appends the location headers for ascending block numbers.
func appendLocations(headers []raid.ReqHeader, blocks []uint64) []raid.ReqHeader {
	for {
		h := raid.ReqHeader{Path: raid.NoPath}
		copy(h.Header[locationMarkAt:], locationMark)
		for i := 0; i < len(locationRunsAt) && len(blocks) > 0; i++ {
			n := 1
			for n < min(len(blocks), runLengthMax) && blocks[n] == blocks[n-1]+1 {
				n++
			}
			binary.LittleEndian.PutUint64(h.Header[locationRunsAt[i]:], blocks[0]<<runLengthBits|uint64(n))
			blocks = blocks[n:]
		}
		headers = append(headers, h)
		if len(blocks) == 0 {
			return headers
		}
	}
}

func isLocation(h raid.ReqHeader) bool {
	return h.Path == raid.NoPath && string(h.Header[locationMarkAt:][:len(locationMark)]) == locationMark
}

// changedBy returns the parts of the volume that a batch has changed, or nil if its headers do not
// tell. Older releases mark each write through a block map with an empty header.
func changedBy(headers []raid.ReqHeader, written func(*raid.ReqHeader) (uint64, int)) (pieces []raid.Piece) {
	located := slices.ContainsFunc(headers, isLocation)
	for i, h := range headers {
		switch {
		case isLocation(h):
			pieces = appendRuns(pieces, h)
		case !located:
			off, bytes := written(&headers[i])
			if bytes <= 0 {
				return nil
			}
			pieces = append(pieces, raid.Piece{Offset: off, Bytes: bytes})
		}
	}
	return pieces
}

func appendRuns(pieces []raid.Piece, location raid.ReqHeader) []raid.Piece {
	for _, at := range locationRunsAt {
		if run := binary.LittleEndian.Uint64(location.Header[at:]); run != 0 {
			first, blocks := run>>runLengthBits, int(run&runLengthMax)
			pieces = append(pieces, raid.Piece{Offset: first * raid.BlockBytes, Bytes: blocks * raid.BlockBytes})
		}
	}
	return pieces
}
