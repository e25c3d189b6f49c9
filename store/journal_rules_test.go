package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"clade/raid"
	"clade/raid/rule"
	"clade/store/device"
)

var errMedium = errors.New("medium error")

// flawedDevice fails each read that touches an offset, and one of its writes.
type flawedDevice struct {
	sliceDevice
	unreadable   []int64
	writes       int
	failingWrite int // counts from 1
}

func newFlawedDevice(size int) *flawedDevice {
	return &flawedDevice{sliceDevice: sliceDevice{make([]byte, size)}}
}

func (d *flawedDevice) ReadAt(p []byte, off int64) (int, error) {
	if slices.ContainsFunc(d.unreadable, func(at int64) bool { return off <= at && at < off+int64(len(p)) }) {
		return 0, errMedium
	}
	return d.sliceDevice.ReadAt(p, off)
}

func (d *flawedDevice) WriteAt(p []byte, off int64) (int, error) {
	d.writes++
	if d.writes == d.failingWrite {
		return 0, errMedium
	}
	return d.sliceDevice.WriteAt(p, off)
}

func (d *flawedDevice) WriteThrough(p []byte, off int64) (int, error) { return d.WriteAt(p, off) }

// journalWith returns a journal of 64 KiB that holds a group at its start, with lsn 5.
func journalWith(t *testing.T, g *group) (*journal, *flawedDevice) {
	t.Helper()
	dev := newFlawedDevice(64 << 10)
	j := &journal{dev: dev, vols: &volumes{}, size: dev.Size(), uuid: [16]byte{1}, incarnation: 2}
	j.head.lsn, j.tail.lsn = 5, 5
	if err := formed(j, g); err != nil {
		t.Fatal(err)
	}
	return j, dev
}

func TestWhichGroupsAreReplayed(t *testing.T) {
	var j *journal
	var dev *flawedDevice
	const metaAt, blocksAt, hashAt = 44, 48, 56
	forge := func(at int, value uint32) {
		binary.LittleEndian.PutUint32(dev.b[at:], value)
		resum(dev.b[:pageBytes], 4, 8)
	}
	unhashed := func() { forge(hashAt, 0); forge(hashAt+4, 0) }
	for name, c := range map[string]struct {
		prepare func()
		valid   bool
	}{
		"of a release without hashes":   {unhashed, true},
		"the same with a torn block":    {prepare: func() { unhashed(); dev.b[pageBytes]++ }},
		"with a flipped bit":            {prepare: func() { dev.b[groupHeaderBytes+1]++ }},
		"without its magic":             {prepare: func() { dev.b[0]++ }},
		"of another disk":               {prepare: func() { j.uuid[0]++ }},
		"with another lsn":              {prepare: func() { j.tail.lsn++ }},
		"after another group":           {prepare: func() { j.tail.chain++ }},
		"that a recovery has cut off":   {prepare: func() { j.incarnation++ }},
		"from before the checkpoint":    {func() { j.incarnation, j.current = 3, 6 }, true},
		"shorter than its header":       {prepare: func() { forge(metaAt, 9) }},
		"with too many entries":         {prepare: func() { j.size = 1 << 30; forge(metaAt, metaBytesMax+1) }},
		"with an unknown entry":         {prepare: func() { forge(metaAt, pageBytes) }},
		"with a surplus block":          {prepare: func() { forge(blocksAt, 3) }},
		"beyond the journal's end":      {prepare: func() { j.size = 2 * pageBytes }},
		"expected beyond the journal":   {prepare: func() { j.tail = position{off: j.size} }},
		"expected at a negative offset": {prepare: func() { j.tail = position{off: -pageBytes} }},
	} {
		j, dev = journalWith(t, someGroup())
		c.prepare()
		if _, _, _, valid, err := j.read(j.tail); valid != c.valid || err != nil {
			t.Errorf("a group %s: valid: %v, %v", name, valid, err)
		}
	}
}

// Otherwise the replay would take the place for the journal's end, and lose writes silently.
func TestAnUnreadablePlaceOfAGroupIsAnError(t *testing.T) {
	const large, head = 1 << 30, 2 * pageBytes
	for name, c := range map[string]struct {
		size, expectedAt, unreadable int64
		want                         error
	}{
		"the second page of its entries":       {large, 0, pageBytes, errMedium},
		"the head":                             {large, head, head, errMedium},
		"the start, after a possible wrap":     {64 << 10, head, 0, errMedium},
		"the start, where the group cannot be": {large, head, 0, nil},
	} {
		g := &group{}
		g.add(entry{kind: entryRecord, rec: &raid.Record{Reqs: make([]raid.ReqHeader, 150)}})
		j, dev := journalWith(t, g)
		if j.used() != head || g.bytes() < head {
			t.Fatalf("the group takes %d bytes, and has reserved %d", j.used(), g.bytes())
		}
		j.size, dev.unreadable = c.size, []int64{c.unreadable}
		if _, _, _, _, err := j.read(position{off: c.expectedAt, lsn: 6}); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestUnreadableBlocksAreNoTornWrite(t *testing.T) {
	j, dev := journalWith(t, someGroup())
	dev.unreadable = []int64{pageBytes}
	if _, _, _, _, err := j.read(j.tail); !errors.Is(err, errMedium) {
		t.Errorf("got %v", err)
	}
}

func TestALaterLifeIsFoundBesideAnUnreadablePage(t *testing.T) {
	j, dev := journalWith(t, someGroup())
	j.head, j.incarnation = j.tail, 1
	dev.unreadable = []int64{9 * pageBytes}
	if later, unread := j.laterThan(7); !later || unread != 1 || j.incarnation != 2 {
		t.Errorf("later: %v, %d unread pages, incarnation %d", later, unread, j.incarnation)
	}
}

func TestTheHeadNeverOverwritesTheTail(t *testing.T) {
	for _, c := range []struct {
		tail, head, length int64
		groups             uint64
		fits               bool
	}{
		{0, 6, 3, 1, true}, {0, 6, 4, 1, false}, {1, 6, 4, 1, true}, {0, 0, 10, 0, true},
		{5, 8, 4, 1, true}, {5, 8, 5, 1, false}, {5, 2, 2, 1, true}, {5, 2, 3, 1, false},
	} {
		j := journal{size: 10, tail: position{off: c.tail}, head: position{off: c.head, lsn: c.groups}}
		if _, fits := j.place(c.length); fits != c.fits {
			t.Errorf("%+v: fits: %v", c, fits)
		}
	}
	if wrapped := (journal{size: 10, tail: position{off: 8}, head: position{off: 2, lsn: 1}}); wrapped.used() != 4 {
		t.Errorf("a journal that wraps uses %d bytes", wrapped.used())
	}
	if full := (journal{size: 10, head: position{lsn: 1}}); full.used() != 10 {
		t.Error("a full journal counts as empty")
	}
}

func TestTrimmingKeepsThePlacesOfLaterGroups(t *testing.T) {
	j, _ := journalWith(t, someGroup())
	second := j.head
	j.form(someGroup())
	third := j.head
	j.form(someGroup())
	if j.trim(second); j.startOf(5) != second || j.startOf(7) != third {
		t.Errorf("the groups begin at %v", j.starts)
	}
	if j.trim(j.head); j.startOf(7) != j.head {
		t.Errorf("an empty journal begins at %v", j.startOf(7))
	}
}

func TestAnOversizedGroupIsWrittenAloneAndFreesItsMemory(t *testing.T) {
	j := journal{vols: &volumes{}, size: 1 << 30, building: &group{}}
	if !j.joins(j.groupBytesMax(), 0) {
		t.Error("a request can join no group")
	}
	j.log(entry{kind: entryFill})
	for j.building.bytes() <= bufBytesMax {
		j.log(entry{kind: entryWipe})
	}
	if j.joins(j.groupBytesMax(), 0) || !j.building.fills {
		t.Error("the group takes a further request, or forgets that it writes in place")
	}
	j.form(j.building)
	if j.giveBack(j.building); cap(j.buf) > 0 || j.free != nil {
		t.Error("the journal keeps the group's memory")
	}
}

// A later group proves to a replay that the earlier ones were durable.
func TestNoGroupIsWrittenWhileAnotherIsInFlight(t *testing.T) {
	j := journal{dev: newFlawedDevice(64 << 10), vols: &volumes{}, size: 1 << 30, building: &group{}}
	j.seal()
	j.vols.pinned = j.size
	if j.seal(); !j.groupWanted() {
		t.Error("a journal that fills up forgets its seal")
	}
	j.beginGroup()
	rule.WithoutAssertions(func() {
		if j.beginGroup().Run() == nil {
			t.Error("a second group is written")
		}
	})
}

func TestMalformedCheckpointsAreRejected(t *testing.T) {
	good := encodeImage(&imageState{version: formatBlank, vols: []*volume{newVolume(3), newVolume(4)},
		blank: []byte{1}})
	badFlag := bytes.Clone(good)
	badFlag[imageHeaderBytes+7*8] = 2
	if _, err := decodeImage(good); err != nil {
		t.Fatal(err)
	}
	for name, image := range map[string][]byte{
		"too long":       append(bytes.Clone(good), 0),
		"too short":      good[:len(good)-1],
		"a bad flag":     badFlag,
		"a newer format": encodeImage(&imageState{version: formatNewest + 1, blank: []byte{}}),
		"a volume twice": encodeImage(&imageState{vols: []*volume{newVolume(3), newVolume(3)}}),
	} {
		if _, err := decodeImage(image); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

// A record that keeps the sender's memory would write whatever the sender puts there next.
func TestWhichBuffersARecordTakesOver(t *testing.T) {
	memory := device.AlignedBytes(5 * pageBytes)[:5*pageBytes]
	for name, c := range map[string]struct {
		offsets     []int
		lent, taken bool
	}{
		"contiguous": {[]int{0, pageBytes}, true, true},
		"not lent":   {offsets: []int{0, pageBytes}},
		"short":      {offsets: []int{0}, lent: true},
		"unaligned":  {offsets: []int{1, 1 + pageBytes}, lent: true},
		"scattered":  {offsets: []int{0, 3 * pageBytes, pageBytes}, lent: true},
	} {
		q := &raid.ReqPrepare{Rec: &raid.Record{}}
		for _, at := range c.offsets {
			q.Rec.Blocks = append(q.Rec.Blocks, raid.Block{Data: memory[at : at+pageBytes]})
		}
		if c.lent {
			q.Done = func() {}
		}
		r := (&Disk{cfg: Config{LongBlocks: 2}}).recordOf(q)
		if taken := &r.Blocks[0].Data[0] == &memory[c.offsets[0]]; taken != c.taken {
			t.Errorf("%s: taken over: %v", name, taken)
		}
	}
}

func TestRecordsAreReusedWithinBounds(t *testing.T) {
	for blocks, want := range map[int]int{0: recordsMax, recordBlocksMax: 1} {
		var p recordPool
		given := map[*record]bool{}
		for range want + 1 {
			r := &record{own: raid.Record{Blocks: make([]raid.Block, 0, blocks)}}
			r.Record, given[r] = &r.own, true
			p.give(r)
		}
		reused := 0
		for given[p.copyOf(&raid.Record{})] {
			reused++
		}
		if reused != want {
			t.Errorf("%d records of %d blocks are reused, want %d", reused, blocks, want)
		}
	}
}

func TestAReplyWaitsUntilEverythingLoggedIsDurable(t *testing.T) {
	j := journal{dev: newFlawedDevice(64 << 10), vols: &volumes{}, size: 1 << 30, building: &group{}}
	var out []raid.DiskReply
	reply := func() []raid.DiskReply { return make([]raid.DiskReply, 1) }
	j.log(entry{kind: entryFence})
	if j.hold(&out, reply); !j.joins(pageBytes, 0) {
		t.Error("a second request needs its own group")
	}
	j.beginGroup()
	if j.hold(&out, reply); len(out) > 0 || len(j.inflight.done) != 2 || j.idle() {
		t.Errorf("%d replies leave before the sync", len(out))
	}
	if j.log(entry{kind: entryFence}); j.groupWanted() {
		t.Error("the next group does not wait for the sync")
	}
}

func TestAGroupWithoutSpaceIsNotWritten(t *testing.T) {
	dev := newFlawedDevice(64 << 10)
	j := journal{dev: dev, vols: &volumes{}, size: 2 * pageBytes, building: someGroup()}
	rule.WithoutAssertions(func() {
		if err := j.beginGroup().Run(); err == nil || dev.writes > 0 {
			t.Errorf("%d writes: %v", dev.writes, err)
		}
	})
}

func TestOnlyALaterGroupProvesThatTheJournalHasLostOne(t *testing.T) {
	j, _ := journalWith(t, someGroup())
	j.head = j.tail
	for lsn, want := range map[uint64]bool{4: true, 5: false} {
		if later, _ := j.laterThan(lsn); later != want {
			t.Errorf("group 5 is later than group %d: %v", lsn, later)
		}
	}
}

func TestARecordReturnsItsBuffer(t *testing.T) {
	var p recordPool
	returned := false
	r := p.copyOf(&raid.Record{})
	r.buffer.Done = func() { returned = true }
	p.give(r)
	if p.give(&record{Record: &raid.Record{}}); !returned || len(p.free) != 1 {
		t.Errorf("returned: %v; %d records are kept, but the second came from the journal", returned, len(p.free))
	}
}
