package owner_test

import (
	"fmt"
	"strings"
	"testing"

	. "clade/raid"
	"clade/raid/raidtest"
)

// These functions set up a trace, and tell what its owner sends, proposes and reports.

func expect[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func layout(k, m int) Layout { return Layout{K: k, M: m, UnitBytes: BlockBytes} }

// coldTrace returns a volume whose first blocks hold their number plus 1, in place on the disks.
// Its owner has nothing in its cache.
func coldTrace(t testing.TB, l Layout) (*trace, *tracedOwner) {
	tr := newTrace(t, l)
	w := tr.serve()
	for block := range 2 * l.K {
		w.write(block, byte(block+1))
	}
	tr.checkpoint()
	return tr, w.restart()
}

// checkpoint lets all disks learn the commit point, and write their journals in place.
func (tr *trace) checkpoint() {
	tr.pass(30 * ms)
	for _, d := range tr.disks {
		tr.applyOn(d.ID())
	}
}

// addExtent gives a volume that has no owner yet an extent of two regions on new disks.
func (tr *trace) addExtent() {
	x := Extent{Regions: 2}
	for range tr.v.Layout.Width() {
		d := DiskID(len(tr.disks) + 1)
		tr.disks = append(tr.disks, raidtest.New(d))
		tr.v.Members = append(tr.v.Members, Member{Disk: d, InSync: true})
		x.Shards = append(x.Shards, Placement{Disk: d, Gen: 1})
	}
	tr.v.Extents = append(tr.v.Extents, x)
	tr.v.Size += uint64(tr.v.Layout.K) * 2 * RegionBytes
}

// change applies a command that no owner has proposed.
func (tr *trace) change(edit func(*Volume)) {
	v := tr.v.Clone()
	v.Ver++
	edit(v)
	tr.set(v)
	tr.run()
}

func unrelated(*Volume)   {}
func withHoles(v *Volume) { v.Holes = true }

// drop loses disks one after the other, and waits until they are stale.
func (tr *trace) drop(disks ...DiskID) {
	for _, d := range disks {
		tr.leaveOut(d, tr.v.InSync().Without(d))
	}
}

// timeUntil returns the milliseconds until something is true, or never if that takes 5 s.
func (tr *trace) timeUntil(ok func() bool) int64 {
	beganNs := tr.now
	for tr.run(); !ok(); tr.pass(10 * ms) {
		if tr.now-beganNs >= 5*second {
			return never
		}
	}
	return (tr.now - beganNs) / ms
}

const never = -1

// to matches the requests of a type to some disks.
func to[T DiskRequest](disks ...DiskID) func(DiskRequest) bool {
	return func(r DiskRequest) bool { return is[T](r) && NewDiskSet(disks...).Has(r.Env().Disk) }
}

func ofKind(kind ReplyKind) func(*DiskReply) bool {
	return func(r *DiskReply) bool { return r.Kind == kind }
}

// reconnect breaks the connection to a disk for an instant.
func (w *tracedOwner) reconnect(d DiskID) {
	w.cut(d)
	w.connect(d)
}

func (w *tracedOwner) beginRead(block, blocks int) uint64 {
	w.tr.tokens++
	w.o.Read(w.tr.now, &IO{Token: w.tr.tokens, Offset: uint64(block) * BlockBytes, Bytes: blocks * BlockBytes})
	return w.tr.tokens
}

func (w *tracedOwner) beginBarrier() uint64 {
	w.tr.tokens++
	w.o.Barrier(w.tr.now, w.tr.tokens)
	return w.tr.tokens
}

// intercept removes the one held request of a type to a disk, and returns the disk's reply to it.
func intercept[T DiskRequest](w *tracedOwner, d DiskID) *DiskReply {
	w.tr.run()
	return w.tr.disk(d).Handle(take[T](w, d)[0])
}

// deliver passes a reply to the owner, and lets everything happen but time.
func (w *tracedOwner) deliver(r *DiskReply) {
	w.o.Reply(w.tr.now, r)
	w.tr.run()
}

// sent lists the disks that get a request of a type during an action and right after it. A Read
// is followed by its first block and its length, and a Fill by its number of blocks: "A8+2 C:1".
func sent[T DiskRequest](w *tracedOwner, action func()) string {
	var list []string
	w.onSend = func(r DiskRequest) {
		text := string(rune('A' - 1 + r.Env().Disk))
		switch r := r.(type) {
		case *ReqRead:
			text += fmt.Sprintf("%d+%d", r.First, r.Count)
		case *ReqFill:
			if r.Last {
				return
			}
			text += fmt.Sprintf(":%d", len(r.Blocks))
		}
		if is[T](r) {
			list = append(list, text)
		}
	}
	action()
	w.tr.run()
	w.onSend = nil
	return strings.Join(list, " ")
}

// sentWithin is sent for a period of time.
func sentWithin[T DiskRequest](w *tracedOwner, ns int64) string {
	return sent[T](w, func() {
		w.tr.run()
		w.tr.pass(ns)
	})
}

func (w *tracedOwner) proposals(kind CommandKind) (out []VolumeCommand) {
	for _, c := range w.offered {
		if c.Kind == kind {
			out = append(out, c)
		}
	}
	return out
}

// reported counts the events of a kind whose text contains some words.
func (w *tracedOwner) reported(kind OwnerEventKind, words string) (n int) {
	for _, e := range w.events {
		if e.Kind == kind && strings.Contains(e.Text, words) {
			n++
		}
	}
	return n
}
