package blockmap

import (
	"bytes"
	"fmt"
	"testing"

	"clade/raid"
)

// retiring is a volume with a single page, whose data blocks are moved one at a time. Each list of
// retired blocks then holds two moves.
type retiring struct {
	*straight
	left map[uint64][]byte // the old blocks
}

const retiringBlocks = 8

// newRetiring returns a volume in which some moves have just changed their entries.
func newRetiring(t testing.TB, moves uint64) *retiring {
	c := thin
	c.Parts, c.DurableNs = []uint64{1 + tableBlocks + 1 + 60}, cacheNs
	r := &retiring{straight: newStraight(t, c), left: map[uint64][]byte{}}
	r.m.shape.moveBlocks = 1
	old := map[uint64]bool{}
	for l := range uint64(retiringBlocks) {
		r.mustWrite(l, filled(1))
		if old[r.placeOf(l)] = true; l < moves {
			r.left[r.placeOf(l)] = filled(1)
		}
	}
	k, cursor := &r.m.Snapshots, uint64(0)
	for range retiringBlocks {
		r.must(func(token uint64) {
			k.Sweep.step(token, func() error {
				return k.Sweep.advance(token, &scan{m: r.m, cursor: &cursor, roots: k.roots(), find: r.m.alloc.find,
					evicts: func(place uint64) bool { return old[place] }})
			})
		})
	}
	r.nowNs += cacheNs
	for range moves {
		r.must(k.Sweep.Finish)
	}
	return r
}

// fill allocates all space that it can get without waiting. It complains if that overwrites an old
// block, to which an entry could still return.
func (r *retiring) fill() (written int, why string) {
	for r.write(uint64(100+written)*perBlock, filled(2)) == raid.DoneWrite {
		written++
	}
	for place, data := range r.left {
		if !bytes.Equal(r.owner.disk[place], data) {
			return written, "a new owner reuses a block that a move has just left"
		}
	}
	return written, ""
}

func TestRetiredBlocksBecomeAvailableToANewOwner(t *testing.T) {
	for _, readable := range []bool{true, false} {
		r := newRetiring(t, 5)
		r.owner.lost = map[uint64]bool{r.m.head.mend.retired.lastList: !readable}
		r.restart()
		_, why := r.fill()
		expect(t, "before they are durable", why, "")
		r.nowNs += cacheNs
		r.settle()
		r.fill()
		expect(t, "free blocks afterwards", r.m.Space().Free, 0)
	}
}

func init() {
	takesOver := func(t testing.TB) string {
		r := newRetiring(t, 5)
		r.restart()
		r.mustWrite(0, filled(0)) // the second new owner depends on this one's head
		r.restart()
		r.run((*Keeper).List)
		lists, free := 3, int(r.m.Space().Free)
		if written, why := r.fill(); why != "" || written != free-len(r.left)-lists {
			return fmt.Sprintf("%d of %d free blocks can be written. %s", written, free, why)
		}
		return ""
	}
	for _, name := range []string{"DURABLE_TAKEOVER", "DURABLE_LISTED", "DURABLE_CHAIN"} {
		stories[name] = takesOver
	}
	// The change that begins a list is dropped, and the list's place still holds one of long ago.
	stories["DURABLE_UNLISTED"] = func(t testing.TB) string {
		r := newRetiring(t, 2)
		r.owner.closed = true
		r.ask(r.m.Snapshots.Sweep.Finish)
		r.owner.closed = false
		place := r.m.Snapshots.Sweep.queue.lastList
		r.owner.disk[place] = (&retiredBlocks{places: []uint64{place}, previousList: place}).encodeList()
		r.mustWrite(0, filled(0))
		r.restart()
		_, why := r.fill()
		return why
	}
}
