package owner

import (
	"math/bits"

	"clade/raid"
)

// encoder computes the blocks that a batch changes: the data that it overwrites, and the parities
// of their rows.
type encoder struct {
	shards *shardMap
	code   *raid.Coder
	memory *raid.Blocks
	row    [][]byte // the row being encoded: its k+m blocks by role, and the k old ones
}

// fullCover is the mask of a block whose eight sectors are all overwritten.
const fullCover = 0xFF

// oldNeeded returns the roles whose old blocks are missing to encode the row with the new data.
// There are two ways: reconstruct-write reads the data blocks that stay; parity update reads the
// data blocks that are replaced, and the parities. It chooses the one that reads less.
func (e *encoder) oldNeeded(v *raid.Volume, x *row) raid.Roles {
	var rebuild, delta raid.Roles
	k, m := e.code.K, e.code.M
	for role := range k {
		c := x.cover[role]
		if x.latest(role) == nil {
			if c != fullCover {
				rebuild = rebuild.With(role)
			}
			if c != 0 {
				delta = delta.With(role)
			}
		}
	}
	if rebuild == 0 || m == 0 {
		return rebuild & delta // without parity, only what is overwritten in part
	}
	for role := k; role < k+m; role++ {
		if x.latest(role) == nil {
			delta = delta.With(role)
		}
	}
	switch {
	case delta&x.lost != 0 && rebuild&x.lost != 0 && e.writesBesideHoles(v) && x.lostVer == v.Ver &&
		!x.protected && len(e.staleTargets(x)) == 0:
		// In another version, a disk may have returned that has them.
		return x.torn()
	case delta&x.lost != 0:
		return rebuild
	case rebuild&x.lost != 0, delta == 0, e.readCost(x.key, delta) < e.readCost(x.key, rebuild):
		return delta
	}
	return rebuild
}

// readCost is the number of blocks to read for a set of roles: one each, or k when one of them has
// to be rebuilt.
func (e *encoder) readCost(key raid.RowKey, r raid.Roles) int {
	for role := range e.code.K + e.code.M {
		if r.Has(role) && !e.shards.disk(key, role).readable() {
			return e.code.K
		}
	}
	return bits.OnesCount64(uint64(r))
}

// overlay writes the new bytes over the newest version of each block.
func (e *encoder) overlay(b *batch, r *request) {
	for i, s := range r.spans {
		x := r.rows[i]
		if x.fresh == nil {
			x.fresh = b.touch(x, len(x.comm))
		}
		if whole := r.blocks[i]; whole != nil { // nothing else refers to it
			x.fresh[s.Role] = whole
			continue
		}
		block := x.fresh[s.Role]
		if block == nil {
			if old := x.latest(s.Role); old != nil && x.cover[s.Role] != fullCover {
				block = e.memory.Copy(old)
			} else {
				block = e.memory.Take()
				clear(block)
			}
			x.fresh[s.Role] = block
		}
		copy(block[s.Off:s.Off+s.Bytes], r.data[s.At:s.At+s.Bytes])
	}
}

// encode computes the row's parities over the pending view.
func (e *encoder) encode(br *batchRow, holes bool) {
	k, m := e.code.K, e.code.M
	if m == 0 {
		return
	}
	x := br.row
	shards, old := e.row[:k+m], e.row[k+m:]
	defer clear(e.row) // do not keep the blocks alive
	if holes && br.losesParity(k) {
		for role := k; role < k+m; role++ {
			br.fresh[role] = noParity
		}
		return
	}
	whole := true
	for role := range k {
		shards[role] = br.fresh[role]
		if shards[role] == nil {
			shards[role] = x.latest(role)
		}
		whole = whole && shards[role] != nil
	}
	for role := k; role < k+m; role++ {
		if whole {
			br.fresh[role] = e.memory.Take()
		} else {
			br.fresh[role] = e.memory.Copy(x.latest(role))
		}
		shards[role] = br.fresh[role]
	}
	if whole {
		e.code.Encode(shards)
		return
	}
	for role := range k {
		if br.fresh[role] != nil {
			old[role] = x.latest(role)
		}
	}
	e.code.Delta(old, br.fresh, br.fresh[k:])
}

// A volume that was forced may have rows with holes: they have lost more blocks than the parities
// can replace. The other blocks of such a row can still be written, or the smallest loss would stop
// a whole file system. The same batch then marks the parities as lost, as they do not fit the new
// data, so the row has no redundancy until its holes are written. In other volumes the loss
// must be confirmed: a write must not discard a parity that is unreadable for a moment.

// noParity marks the parities of such a row.
var noParity = make([]byte, raid.BlockBytes)

func isNoParity(block []byte) bool { return block != nil && &block[0] == &noParity[0] }

// staleTargets returns the disks of a row's overwritten blocks that are not in sync. Without
// parities, no other disk would hold the new data, and a resync would mark it as lost.
func (e *encoder) staleTargets(x *row) (stale raid.DiskSet) {
	for role, c := range x.cover {
		if d := e.shards.disk(x.key, role); c != 0 && !d.inSync {
			stale = stale.With(d.id)
		}
	}
	return stale
}

// unstored reports whether a committed row without parities has new data for a disk that was
// dropped in the meantime. Such a write must not be acknowledged.
func (e *encoder) unstored(br *batchRow) bool {
	if !isNoParity(br.fresh[len(br.fresh)-1]) {
		return false
	}
	for role, block := range br.fresh[:e.code.K] {
		if block != nil && !e.shards.disk(br.row.key, role).inSync {
			return true
		}
	}
	return false
}

// torn returns the roles whose old data is needed, because it is only partly overwritten.
func (r *row) torn() (out raid.Roles) {
	for role, c := range r.cover {
		if c != 0 && c != fullCover && r.latest(role) == nil {
			out = out.With(role)
		}
	}
	return out
}

// losesParity reports whether a row's parities cannot be computed: some data blocks are unknown,
// and so are some blocks that a parity update needs.
func (br *batchRow) losesParity(k int) bool {
	x := br.row
	if x.lost == 0 {
		return false
	}
	whole, delta := true, true
	for role, fresh := range br.fresh {
		old := x.latest(role) != nil
		switch {
		case role >= k || fresh != nil:
			delta = delta && old
		default:
			whole = whole && old
		}
	}
	return !whole && !delta
}
