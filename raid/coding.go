package raid

import (
	"bytes"
	"fmt"

	"github.com/klauspost/reedsolomon"
)

// Coder encodes and rebuilds rows of one layout. Blocks are indexed by role: data first, then parity; each is BlockBytes long
// or, for whole regions, any equal length. A Coder is used by one goroutine; it starts none.
type Coder struct {
	K, M    int // data and parity blocks of a row; read-only
	rs      reedsolomon.Encoder
	scratch [][]byte
	old     [][]byte // copies of old blocks, for Delta
	need    []bool
}

// NewCoder returns the coder of a valid layout.
func NewCoder(l Layout) *Coder {
	c := &Coder{K: l.K, M: l.M, scratch: make([][]byte, l.Width()), need: make([]bool, l.Width()),
		old: make([][]byte, l.K)}
	if l.M == 0 {
		return c
	}
	rs, err := reedsolomon.New(l.K, l.M, reedsolomon.WithMaxGoroutines(1))
	if err != nil {
		panic(fmt.Sprintf("raid: layout %d+%d passed validation: %v", l.K, l.M, err))
	}
	c.rs = rs
	return c
}

// Encode fills the parity blocks shards[k:], which the caller has allocated, from the data blocks shards[:k], which it only
// reads.
func (c *Coder) Encode(shards [][]byte) {
	if c.M == 0 {
		return
	}
	if c.K*c.M <= oneByOneMax && len(shards[0]) == BlockBytes {
		c.encodeOneByOne(shards)
		return
	}
	if err := c.rs.Encode(shards); err != nil {
		panic(fmt.Sprintf("raid: encode: %v", err))
	}
}

// oneByOneMax is the largest k*m for which rows are encoded block by block. For these that takes no longer, and saves the nearly 1 KiB of memory that
// the library's Encode allocates each time.
const oneByOneMax = 8

// encodeOneByOne adds the data blocks to the parities one by one.
func (c *Coder) encodeOneByOne(shards [][]byte) {
	parity := shards[c.K:]
	for _, p := range parity {
		clear(p)
	}
	for i, data := range shards[:c.K] {
		if err := c.rs.EncodeIdx(data, i, parity); err != nil {
			panic(fmt.Sprintf("raid: encode: %v", err))
		}
	}
}

// Delta turns the old parity in parity (m blocks, changed in place) into the parity of the row in which data block i is
// fresh[i] instead of old[i], for every i with fresh[i] != nil. Only the owner adds deltas; what it sends are whole blocks.
func (c *Coder) Delta(old, fresh, parity [][]byte) {
	if c.M == 0 {
		return
	}
	for i := range c.K {
		c.scratch[i] = nil
		if fresh[i] != nil { // Update may overwrite the old blocks it is given, and the cache shares ours
			c.old[i] = append(c.old[i][:0], old[i]...)
			c.scratch[i] = c.old[i]
		}
	}
	copy(c.scratch[c.K:], parity)
	if err := c.rs.Update(c.scratch, fresh[:c.K]); err != nil {
		panic(fmt.Sprintf("raid: delta: %v", err))
	}
	clear(c.scratch)
}

// Rebuild computes the blocks of the roles in want from at least k present blocks, which it only reads. shards is indexed by role, nil = absent. The
// results are stored in shards: in the memory of an empty entry if it has any, otherwise in new memory.
func (c *Coder) Rebuild(shards [][]byte, want Roles) {
	if want == 0 {
		return
	}
	if c.M == 0 {
		panic("raid: rebuild without parity")
	}
	for i := range c.need {
		c.need[i] = want.Has(i)
		if want.Has(i) && cap(shards[i]) < BlockBytes {
			shards[i] = make([]byte, 0, BlockBytes) // the library would allocate a fifth more, for alignment
		}
	}
	if err := c.rs.ReconstructSome(shards, c.need); err != nil {
		panic(fmt.Sprintf("raid: rebuild of roles %b: %v", want, err))
	}
}

// Roles is a set of roles of a row.
type Roles uint64

// Has reports whether role i is in the set.
func (r Roles) Has(i int) bool { return r&(1<<i) != 0 }

// With returns the set with role i added.
func (r Roles) With(i int) Roles { return r | 1<<i }

// TakeMisfits removes the parities from a row that do not fit its data, and returns their number.
// room is for m blocks.
func (c *Coder) TakeMisfits(row [][]byte, room []byte) (n uint64) {
	copy(c.scratch, row)
	for i := range c.M {
		c.scratch[c.K+i] = room[i*BlockBytes : (i+1)*BlockBytes]
	}
	c.Encode(c.scratch)
	for role := c.K; role < len(row); role++ {
		if !bytes.Equal(row[role], c.scratch[role]) {
			row[role] = nil
			n++
		}
	}
	clear(c.scratch) // each would keep a whole region in memory
	return n
}
