package front

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
)

func TestAWriteThatIsDeliveredLateDoesNotUndoANewerOne(t *testing.T) {
	for _, between := range []int{0, 10, 2000} { // writes of other sectors
		n := newNode(t)
		n.run(20 * ms)
		n.send(n.write(8, 2, 2))
		for range between {
			n.send(n.write(64, 1, 3).from(otherAoEHost))
		}
		n.sendLate(n.write(9, 1, 1), 10*ms)
		n.run(50 * ms)
		if got := n.firstByte(n.read(9)); got != 2 {
			t.Errorf("with %d writes in between, the sector holds %d", between, got)
		}
	}
}

// A card with several queues does this all the time, and a drop would cost the host a timeout.
func TestLateFramesThatCanUndoNothingAreExecuted(t *testing.T) {
	n := newNode(t)
	n.run(20 * ms)
	n.sendLate(n.write(7, 1, 1), 15*ms)
	n.send(n.write(8, 2, 2))
	for name, late := range map[string]frame{
		"a write before it": n.write(7, 1, 1), "a write behind it": n.write(10, 1, 1), "a read of it": n.read(8),
	} {
		n.sendLate(late, 10*ms)
		defer n.expect(name, late, success)
	}
	n.run(20 * ms)
}

// A switch floods a copy of an answered write to the next owner. It arrives after that node has
// taken its frames, and before it reads the next write, which the old owner has forwarded.
func TestACopyInTheKernelDoesNotUndoAForwardedWrite(t *testing.T) {
	n := newNode(t)
	n.moveTo(n.v, 2)
	n.fr.Passed(2, &wire.PassedFrame{Vol: n.v.ID, Epoch: 2, Data: n.write(8, 1, 2)})
	n.moveTo(n.v, 1)
	for !n.v.opened {
		n.skip(ms)
	}
	n.sendLate(n.write(8, 1, 1), ms/2)
	elsewhere := n.write(9, 1, 1)
	n.sendLate(elsewhere, ms/2)
	n.run(20 * ms)
	n.expect("a write of another sector", elsewhere, success)
	if got := n.firstByte(n.read(8)); got != 2 {
		t.Errorf("the sector holds %d", got)
	}
	if got := n.ask(n.write(8, 1, 3)); got != success {
		t.Errorf("a later write ends with %s", got)
	}
}

// The copy is the first frame after the owner has begun to admit, so the forwarded write is
// executed while the copy is being taken.
func TestACopyThatOpensTheIntakeDoesNotUndoAForwardedWrite(t *testing.T) {
	for _, lba := range []uint64{8, 9} {
		n := newNode(t)
		n.moveTo(n.v, 2)
		forwarded := n.write(8, 1, 2)
		n.fr.Passed(2, &wire.PassedFrame{Vol: n.v.ID, Epoch: 2, Data: slices.Clone(forwarded)})
		n.moveTo(n.v, 1)
		for n.takeReplies(); !n.v.Owner.Admitting(); n.takeReplies() {
			n.skip(ms)
		}
		if n.v.opened {
			t.Fatal("the intake is open before the copy arrives")
		}
		direct := n.write(lba, 1, 1)
		n.sendLate(direct, ms/2)
		n.run(20 * ms)
		n.expect("the forwarded write", forwarded, success)
		if lba != 8 {
			n.expect("a write of another sector", direct, success)
		}
		if got := n.firstByte(n.read(8)); got != 2 {
			t.Errorf("after a write of sector %d, sector 8 holds %d", lba, got)
		}
	}
}
