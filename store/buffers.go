package store

import (
	"math/bits"
	"sync"

	"clade/raid"
	"clade/store/device"
)

// loans are the pools of free memory, by size: 1, 2, 4 .. 256 pages, which is a region.
var loans [9]sync.Pool

// loanBytes returns the size of the loans in a pool. The large ones also have space for the headers
// of a message, which would otherwise double the memory for the most common sizes.
func loanBytes(pool int) int {
	pages := 1 << pool
	return (pages + pages/64) * pageBytes
}

var loanBytesMax = loanBytes(len(loans) - 1)

// Lend returns memory of n bytes. Up to loanBytesMax it is pooled. Any goroutine may call it. The rule for its use is at raid.Loan.
func Lend(n int) *raid.Loan {
	if n > loanBytesMax {
		return &raid.Loan{Bytes: device.AlignedBytes(n)[:n], Done: func() {}}
	}
	size := bits.Len(uint(max(n-1, 0)) / pageBytes)
	if size > 0 && n <= loanBytes(size-1) {
		size--
	}
	l, ok := loans[size].Get().(*raid.Loan)
	if !ok {
		whole := loanBytes(size)
		l = &raid.Loan{Bytes: device.AlignedBytes(whole)[:whole]}
		l.Done = func() {
			l.Bytes = l.Bytes[:cap(l.Bytes)]
			raid.Spoil(l.Bytes)
			loans[size].Put(l)
		}
	}
	l.Bytes = l.Bytes[:n]
	return l
}
