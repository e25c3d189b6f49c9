package raid

import "bytes"

// Memory for blocks is reused, because each MiB passes through half a dozen buffers, and touching new memory may cost more than everything else.
// There are two kinds: a Loan goes from one goroutine to another (store.Lend), and Blocks is the free list of the owners, which share a goroutine.
//
// The rule for both: memory has one holder at a time. The holder may write to it, and either passes it on or gives it back, once, when nothing
// refers to any part of it any more. A request or a reply passes a Loan on as its Done: the receiver reads, and calls Done after its last use.
// Memory that is not given back is freed by the garbage collector, so when in doubt, keep it. New memory has arbitrary contents.

// A Loan is pooled memory for blocks in flight.
type Loan struct {
	Bytes []byte // begins at a page boundary
	Done  func() // gives it back. Any goroutine may call it
}

// Join returns a and b as one slice, if b follows a within the capacity of a. Otherwise it returns
// a and false.
func Join(a, b []byte) ([]byte, bool) {
	rest := a[len(a):cap(a)]
	if len(b) == 0 || len(b) > len(rest) || &rest[0] != &b[0] {
		return a, false
	}
	return a[:len(a)+len(b)], true
}

// AppendJoined appends b to a list of buffers, as part of the last one if Join allows it.
func AppendJoined(list [][]byte, b []byte) [][]byte {
	if last := len(list) - 1; last >= 0 {
		if both, ok := Join(list[last], b); ok {
			list[last] = both
			return list
		}
	}
	return append(list, b)
}

// Blocks is a free list of 4 KiB blocks. One goroutine at a time calls its methods. The zero value is ready.
type Blocks struct {
	free []*[BlockBytes]byte // the last is taken first
	left [2][]*[BlockBytes]byte
	lent [2][]func()
}

// keepBlocks is the number of free blocks that are kept.
const keepBlocks = 64 << 20 / BlockBytes

// Len returns how many blocks Take can return without allocating.
func (b *Blocks) Len() int { return len(b.free) }

// Take returns a block.
func (b *Blocks) Take() []byte {
	n := len(b.free)
	if n == 0 {
		return make([]byte, BlockBytes)
	}
	block := b.free[n-1]
	b.free[n-1] = nil
	b.free = b.free[:n-1]
	return block[:]
}

// Copy returns a copy of a block.
func (b *Blocks) Copy(block []byte) []byte {
	c := b.Take()
	copy(c, block)
	return c
}

// Give takes a block back.
func (b *Blocks) Give(block []byte) {
	Spoil(block)
	if len(b.free) < keepBlocks {
		b.free = append(b.free, (*[BlockBytes]byte)(block))
	}
}

// GiveLater takes back a block to which answers may still refer until they are sent. It is reused after the next Turn but one.
func (b *Blocks) GiveLater(block []byte) { b.left[0] = append(b.left[0], (*[BlockBytes]byte)(block)) }

// DoneLater is GiveLater for a Loan: it calls done when no answer refers to the memory any more.
func (b *Blocks) DoneLater(done func()) {
	b.lent[0] = append(b.lent[0], done)
}

// Turn says that all answers made before the last Turn have been sent.
func (b *Blocks) Turn() {
	for i, block := range b.left[1] {
		b.left[1][i] = nil
		b.Give(block[:])
	}
	b.left[0], b.left[1] = b.left[1][:0], b.left[0]
	for _, done := range b.lent[1] {
		done()
	}
	clear(b.lent[1])
	b.lent[0], b.lent[1] = b.lent[1][:0], b.lent[0]
}

// SpoilMemory makes Spoil overwrite memory, in the whole process and for good, so that tests notice when memory is used after it was given back.
func SpoilMemory() { spoilt = bytes.Repeat([]byte{0xDB}, BlockBytes) }

// spoilt is what Spoil writes; nil if it is off.
var spoilt []byte

// Spoil is called with memory that is no longer used.
func Spoil(b []byte) {
	if spoilt != nil {
		spoil(b)
	}
}

func spoil(b []byte) {
	for len(b) > 0 {
		b = b[copy(b, spoilt):]
	}
}
