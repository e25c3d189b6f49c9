package mesh

import (
	"sync"

	"clade/cluster/core/wire"
	"clade/raid"
	"clade/store"
)

// incoming is a received message with the values decoded from it, in memory that is reused.
type incoming struct {
	wire.Incoming
	short [shortBytes]byte // a short body
	loan  *raid.Loan       // behind a longer one; nil: none
}

// shortBytes is longer than any Ack or Commit.
const shortBytes = 256

var unused sync.Pool

// newIncoming returns a message with room for a body of n bytes that begins with head. Long ones end where a page of memory does, and so does each
// block in them: disks write them from there without a copy.
func newIncoming(n int, head []byte) *wire.Incoming {
	whole := (n + raid.BlockBytes - 1) / raid.BlockBytes * raid.BlockBytes
	if !wire.EndsSoon(n, head) {
		if n < longBytes {
			whole = n
		}
		return &wire.Incoming{Body: make([]byte, whole)[whole-n:]}
	}
	in, ok := unused.Get().(*incoming)
	if !ok {
		in = &incoming{}
		in.Done = func() {
			in.Reset()
			in.Body = nil
			if in.loan != nil {
				in.loan.Done()
				in.loan = nil
			}
			unused.Put(in)
		}
	}
	if n <= shortBytes {
		in.Body = in.short[:n]
	} else {
		in.loan = store.Lend(whole)
		in.Body = in.loan.Bytes[whole-n:]
	}
	return &in.Incoming
}
