package front

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/cluster/core/sanpaths"
	"clade/membership"
	"clade/raid"
)

func TestWhichVolumesAnswerAFrame(t *testing.T) {
	const anyShelf, anySlot = aoe.ShelfWildcard, aoe.SlotWildcard
	n := newNode(t)
	n.serve(1, onFurtherShelf)
	remote := n.serve(2)
	n.moveTo(remote, 2)
	n.run(second)
	for _, c := range []struct {
		name    string
		request frame
		ageNs   int64
		kind    Kind
		replies int
	}{
		{"a query", n.query(), 0, FromHost, 1},
		{"a driver finds all MACs", n.query().toAll(), 0, FromHost, 4},
		{"a tool lists each volume once", n.query().toAll().byTool(), 0, FromHost, 2},
		{"a tool finds one volume's MACs", n.query().broadcast(7, 1).byTool(), 0, FromHost, 2},
		{"one slot of all shelves", n.query().broadcast(anyShelf, 1), 0, FromHost, 4},
		{"all slots of one shelf", n.query().broadcast(9, anySlot), 0, FromHost, 2},
		{"a broadcast IDENTIFY", n.identify().broadcast(7, 1), 0, FromHost, 1},
		{"an unknown version", n.query().broadcast(7, 1).with(14, 2<<4), 0, FromHost, 1},
		{"a foreign shelf", n.query().broadcast(8, 1), 0, FromHost, 0},
		{"a free slot", n.query().broadcast(7, 3), 0, FromHost, 0},
		{"another node's volume", n.query().at(remote), 0, FromHost, 0},
		{"another node's search", n.query().toAll().tagged(bigEndian(sanpaths.SeekTag)), 0, Old, 0},
		{"a response", n.query().with(14, 1<<4|8), 0, Other, 0},
		{"a write after a pause", n.write(0, 1, 1), IntakeAgeNs + 1, Old, 0},
		{"an old frame for all shelves", n.read(0).broadcast(anyShelf, 1), IntakeAgeNs + 1, Old, 0},
		{"an old response", n.query().with(14, 1<<4|8), IntakeAgeNs + 1, Old, 0},
		{"an old frame for a free slot", n.read(0).broadcast(7, 3), IntakeAgeNs + 1, Old, 0},
		{"an old frame for another's volume", n.read(0).at(remote), IntakeAgeNs + 1, Old, 0},
	} {
		droppedOld := n.fr.Stats.DropOld
		kind := n.sendLate(c.request, c.ageNs)
		n.run(10 * ms)
		counted := n.fr.Stats.DropOld > droppedOld
		if got := len(n.replies(c.request)); kind != c.kind || got != c.replies || counted != (c.ageNs > 0) {
			t.Errorf("%s: kind %d, %d replies, counted as old: %v", c.name, kind, got, counted)
		}
	}
	if s := n.fr.Stats; s.DropOther != 1 || s.DropClosed != 0 {
		t.Errorf("frames for other addresses count as dropped: %+v", s)
	}
	if kind := n.sendLate(frame{1, 2, 3}, 0); kind != Other {
		t.Errorf("a runt has the kind %d", kind)
	}
	read := n.read(0).to(n.v.MACs()[0][1])
	if n.ask(read) != success || n.replies(read)[0].src() != read.dst() {
		t.Error("a read is not answered from the MAC that it was sent to")
	}
}

func TestTheCommandsOfAThinVolumeOverAoE(t *testing.T) {
	n := newNode(t, thin)
	n.ask(n.write(64, 8, 7))
	if got := n.firstByte(n.read(64)); got != 7 {
		t.Errorf("the sector holds %d", got)
	}
	find, verify := n.ata(aoe.ATAFindData, 0, 1), n.ata(aoe.ATAVerifyExt, 64, 8)
	if n.ask(verify) != success || len(n.replies(verify)[0]) != aoe.FrameBytesMin {
		t.Error("a verify fails, or returns data")
	}
	n.ask(find)
	if got, _ := aoe.ParseDataRange(n.replies(find)[0][aoe.ATAHeaderBytes:], 0); got.From != 64 {
		t.Errorf("data is found at %+v", got)
	}
	n.ask(n.ata(aoe.ATAZeroExt, 64, 8))
	if got := n.firstByte(n.read(64)); got != 0 || n.v.IO.Write.Ops != 2 {
		t.Errorf("the zeroed sector holds %d, after %+v", got, n.v.IO.Write)
	}
}

// A host formats a blank volume without reading it.
func TestOnlyTheFirstOwnerCallsAVolumeBlank(t *testing.T) {
	for name, c := range map[string]struct {
		options []createOption
		prepare func(n *node)
		want    string
	}{
		"a new volume":    {nil, func(*node) {}, success},
		"a strict volume": {[]createOption{strict}, func(*node) {}, failure},
		"after a write":   {nil, func(n *node) { n.ask(n.write(0, 1, 1)) }, failure},
		"a later owner":   {nil, func(n *node) { n.moveTo(n.v, 1) }, failure},
		"an owner that is leaving": {nil, func(n *node) {
			n.diskStuck, n.fr.Known.Peers = true, nil
			n.ask(n.write(0, 8, 1))
			n.handOff(2)
		}, failure},
	} {
		n := newNode(t, c.options...)
		c.prepare(n)
		if got := n.ask(n.ata(aoe.ATAFindData, 0, 1).feature(aoe.FindIfBlank)); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestWhichFramesWaitForATakeover(t *testing.T) {
	for name, c := range map[string]struct {
		edit          func(frame) frame
		ageNs, waitNs int64
		want          string
		droppedClosed uint64
	}{
		"a young write":       {slices.Clone[frame], 0, 50 * ms, success, 0},
		"a broadcast":         {func(f frame) frame { return f.to(aoe.Broadcast) }, 0, 50 * ms, success, 0},
		"to a foreign MAC":    {func(f frame) frame { return f.to(otherAoEHost) }, 0, 50 * ms, silence, 1},
		"a slow takeover":     {slices.Clone[frame], 0, IntakeAgeNs, silence, 0},
		"the old owner's too": {slices.Clone[frame], ms, 50 * ms, silence, 0},
	} {
		n := newNode(t)
		n.diskStuck = true
		n.moveTo(n.v, 1)
		write := c.edit(n.write(0, 1, 7))
		n.sendLate(write, c.ageNs)
		n.run(c.waitNs)
		n.diskStuck = false
		n.run(20 * ms)
		n.expect(name, write, c.want)
		if written := n.firstByte(n.read(0)) == 7; written != (c.want == success) {
			t.Errorf("%s: written: %v", name, written)
		}
		if n.fr.Stats.DropClosed != c.droppedClosed {
			t.Errorf("%s: %+v", name, n.fr.Stats)
		}
	}
}

func TestOneHostCannotFillTheQueueOfATakeover(t *testing.T) {
	n := newNode(t)
	n.moveTo(n.v, 1)
	var requests []frame
	for host := range byte(5) {
		for range earlyEachMax + 10 {
			requests = append(requests, n.send(n.query().from(aoe.MAC{2, 1, host})))
		}
	}
	n.run(20 * ms)
	var answered [5]int
	for _, f := range requests {
		answered[f.src()[2]] += len(n.replies(f))
	}
	if answered != [5]int{earlyEachMax, earlyEachMax, earlyEachMax, earlyEachMax, 0} {
		t.Errorf("answers by host: %v", answered)
	}
}

// After a pause of the node, the host may only wait for its newest tag.
func TestAnOldRetransmissionJoinsItsWaitingRequest(t *testing.T) {
	for name, c := range map[string]struct {
		request func(n *node) frame
		ageNs   int64
		want    string
	}{
		"a write":          {func(n *node) frame { return n.write(0, 1, 1) }, 150 * ms, success},
		"a read":           {func(n *node) frame { return n.read(0) }, 150 * ms, success},
		"a verify":         {func(n *node) frame { return n.ata(aoe.ATAVerifyExt, 0, 1) }, 150 * ms, silence},
		"before the epoch": {func(n *node) frame { return n.read(0) }, 300 * ms, silence},
	} {
		n := newNode(t)
		n.diskStuck = true
		n.send(c.request(n))
		n.run(200 * ms)
		again := c.request(n)
		n.sendLate(again, c.ageNs)
		n.diskStuck = false
		n.run(10 * ms)
		n.expect(name, again, c.want)
		if s := n.fr.Stats; s.Reads+s.Writes != 1 || s.Repeats+s.DropOld != 1 {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestEachHostHasItsShareOfTheQueue(t *testing.T) {
	frames := func(n *node, i uint64) { n.send(n.write(16*i, 16, 1)) }
	commands := func(n *node, i uint64) { n.submit(Request{Op: OpWrite, Offset: i << 12, Bytes: 512}) }
	for name, c := range map[string]struct {
		queueBytes      int
		send            func(n *node, i uint64)
		first, otherOne uint64
	}{
		"frames":                    {0, frames, 28, 10},
		"frames in a crowded queue": {128 << 10, frames, 8, 4},
		"commands":                  {0, commands, submittedMax, 10},
	} {
		n := newEmptyNode(t)
		n.owners.QueueBytesMax = c.queueBytes
		n.v = n.serve(1)
		for i := range uint64(150) {
			c.send(n, i)
		}
		first := n.fr.Stats.Writes
		for i := range uint64(10) {
			n.send(n.write(16*i, 16, 2).from(otherAoEHost))
		}
		if other := n.fr.Stats.Writes - first; first != c.first || other != c.otherOne {
			t.Errorf("%s: the hosts have %d and %d writes in progress", name, first, other)
		}
	}
}

func TestAFrameWaitsForTheEndOfAnOverlappingDiscard(t *testing.T) {
	n := newNode(t, thin)
	n.fr.Known.Discarding = func(_ raid.VolumeID, offset uint64, _ int) bool { return offset < 1<<20 }
	inside, outside := n.send(n.write(0, 1, 1)), n.send(n.write(1<<11, 1, 1))
	step := n.submit(Request{Op: OpWrite, Zeros: true, Bytes: SubmitBytesMax})
	n.run(10 * ms)
	n.expect("within the discard", inside, silence)
	n.expect("behind the discard", outside, success)
	if got := n.result(step).Status; got != hostio.Done {
		t.Errorf("the discard's own step has the status %d", got)
	}
}

func TestARolledForwardWriteIsAnsweredWhileItsHostWaits(t *testing.T) {
	for name, c := range map[string]struct {
		path            uint8
		queuedNs, ageNs int64
		want            string
	}{
		"a recent frame":            {1, 10 * ms, 50 * ms, success},
		"it had waited for long":    {1, 60 * ms, 50 * ms, silence},
		"a write that has no frame": {raid.NoPath, 0, 0, silence},
	} {
		n := newNode(t)
		write := n.write(0, 1, 1)
		var r Request
		r.setFrame(n.v, &SANFrame{Path: int(c.path), RxNs: n.fr.now - c.queuedNs, Data: write}, &aoe.Action{})
		n.fr.Forwarded(n.v, raid.RolledForward{Req: r.journalHeader(n.fr.now)}, n.fr.now-c.ageNs)
		n.turn()
		n.expect(name, write, c.want)
	}
}

func TestOnlyLargeFramesFromOtherMachinesTestAPath(t *testing.T) {
	n := newNode(t, thin)
	for _, c := range []struct {
		name    string
		request frame
		want    []Shown
	}{
		{"a large write", n.write(0, 16, 1), []Shown{{0, sanpaths.PassageWrite}}},
		{"a small write", n.write(0, 2, 1), nil},
		{"zeros", n.ata(aoe.ATAZeroExt, 0, 16), nil},
		{"from the node's host", n.write(0, 16, 1).from(ownPorts[0]), nil},
	} {
		n.shown = nil
		if got := n.ask(c.request); got != success || !slices.Equal(n.shown, c.want) {
			t.Errorf("%s: %s, and shows %v", c.name, got, n.shown)
		}
	}
	own := n.query().from(ownPorts[0])
	for name, f := range map[string]SANFrame{
		"another host": {Data: n.query()}, "a runt": {Data: own[:11:11]}, "the node's other port": {Path: 1, Data: own},
		"an unknown path": {Path: 2, Data: own}, "no path": {Path: -1, Data: own},
	} {
		if FromOwnHost(ownPorts, &f) {
			t.Errorf("%s: the frame counts as local", name)
		}
	}
}

func TestAProbeIsAnsweredFromTheMACThatTheNodeServes(t *testing.T) {
	n := newNode(t)
	remote := n.create(2)
	n.moveTo(remote, 2)
	mac := n.v.MACs()[0][1]
	for name, c := range map[string]struct{ to, from aoe.MAC }{
		"a serving MAC":         {mac, mac},
		"the port":              {ownPorts[0], ownPorts[0]},
		"another path's MAC":    {n.v.MACs()[1][0], ownPorts[0]},
		"another node's volume": {remote.MACs()[0][0], ownPorts[0]},
		"a free slot":           {n.State.Addresses().MAC(3, 0, 0), ownPorts[0]},
	} {
		probe := aoe.Probe{Kind: aoe.ProbeAsk, MAC: c.to}
		f := frame(aoe.AppendProbe(nil, c.to, otherAoEHost, &probe)).padded()
		n.sent = nil
		n.fr.AnswerProbe(&SANFrame{Data: f}, &probe)
		n.turn()
		if got := n.sent[0]; got.src() != c.from || len(got.frame) != len(f) {
			t.Errorf("%s: %d bytes from %v", name, len(got.frame), got.src())
		}
		if received := n.fr.ReceivedAt(0, c.to) != nil; received != (c.to == mac) {
			t.Errorf("%s: a volume receives there: %v", name, received)
		}
	}
	n.moveTo(remote, 1)
	if n.fr.ReceivedAt(0, remote.MACs()[0][0]) != nil {
		t.Error("a volume is expected to receive frames before it is announced")
	}
	n.loseLease()
	if n.fr.ReceivedAt(0, mac) != nil {
		t.Error("a node without a lease is expected to receive frames")
	}
}

func TestTheDeletionOfAVolumeKeepsTheOthersRequests(t *testing.T) {
	n := newNode(t)
	other := n.serve(2)
	n.ask(n.read(0)) // leaves a free row in the table of requests
	n.delete(other)
	other = n.serve(3)
	write := n.send(n.write(0, 1, 1))
	n.delete(other)
	other.Wake() // a late input
	other.WakeSoon()
	n.run(10 * ms)
	n.expect("a write to the remaining volume", write, success)
	if _, withdrawn := n.fr.Withdraw(other.ID, 1); withdrawn || n.fr.InUse(other.ID) || n.fr.Schedule.Len() > 1 {
		t.Error("the deleted volume is still known")
	}
}

func TestANewModeNeedsANewOwner(t *testing.T) {
	n := newNode(t)
	before := n.v.StrictChanged()
	n.change(func(c *membership.Volume) { c.Strict = true })
	due := n.v.StrictChanged()
	n.release(n.v)
	if before || !due || n.v.StrictChanged() {
		t.Errorf("a handoff is due: at first %v, after the change %v, after the release %v",
			before, due, n.v.StrictChanged())
	}
}

func TestASuspendedVolumeAdmitsOnlyReads(t *testing.T) {
	for command, admitted := range map[uint8]bool{
		aoe.ATAReadExt: true, aoe.ATAVerifyExt: true, aoe.ATAFindData: true, aoe.ATAZeroExt: false,
	} {
		n := newNode(t, thin)
		n.suspend()
		n.send(n.ata(command, 0, 1))
		if got := n.fr.Stats.DropClosed == 0; got != admitted {
			t.Errorf("command %#x is admitted: %v", command, got)
		}
	}
}
