package front

import (
	"encoding/binary"
	"slices"
	"testing"

	"clade/aoe"
	"clade/membership"
	"clade/raid"
)

// plan9Tag returns a tag whose upper half counts, and whose lower half is a clock of 100 Hz.
func (n *node) plan9Tag() [4]byte {
	return bigEndian(uint32(n.nextID())<<16 | uint32(n.fr.now/tagTickNs)&0xFFFF)
}

// readWithTags reads a few times, so that the owner sees what kind of tags the host uses.
func (n *node) readWithTags(apartNs int64, tag func(*node) [4]byte) {
	for range 4*max(1, tagEachNs/apartNs) + 1 {
		n.skip(apartNs)
		n.send(n.read(0).tagged(tag(n)))
	}
	n.run(10 * ms)
}

func TestWhoseReusedTagsRevealAStrayWrite(t *testing.T) {
	plan9 := (*node).plan9Tag
	clockOnly := func(n *node) [4]byte { return bigEndian(uint32(n.fr.now / tagTickNs)) }
	counterOnly := func(n *node) [4]byte { return bigEndian(uint32(n.nextID()) << 16) }
	for name, c := range map[string]struct {
		apartNs int64
		tag     func(*node) [4]byte
		want    string
	}{
		"Plan 9":                   {tagEachNs, plan9, silence},
		"a busy Plan 9":            {100 * ms, plan9, silence},
		"a short burst":            {0, plan9, success},
		"too rare to tell":         {tagLateNs, plan9, success},
		"tags without the counter": {tagEachNs, clockOnly, success},
		"tags without the clock":   {tagEachNs, counterOnly, success},
	} {
		n := newNode(t)
		if c.apartNs > 0 {
			n.readWithTags(c.apartNs, c.tag)
		}
		for range tagFits + 1 {
			n.ask(n.read(0).tagged(c.tag(n)))
		}
		tag := c.tag(n)
		n.ask(n.write(0, 2, 1).tagged(tag))
		got := n.ask(n.write(0, 2, 2).tagged(tag))
		if listed := len(n.fr.Plan9(n.fr.now)) > 0; got != c.want || listed != (got == silence) {
			t.Errorf("%s: %s, the status names the host: %v", name, got, listed)
		}
		if len(n.fr.Plan9(n.fr.now+strayToldNs)) > 0 {
			t.Errorf("%s: the status names the host forever", name)
		}
	}
}

func TestWhichRepeatedWritesOfPlan9AreStray(t *testing.T) {
	for name, c := range map[string]struct {
		sectors   uint8
		value     byte
		meanwhile func(n *node)
		want      string
	}{
		"a piece with other data": {2, 2, func(n *node) { n.skip(60 * second) }, silence},
		"at the next owner": {2, 2, func(n *node) {
			reports := n.fr.Clients.Reports(n.fr.now)
			n.fr.Clients = Clients{vols: n.fr.Clients.vols}
			n.fr.Clients.Reported(n.fr.now, reports)
		}, silence},
		"a retransmission":   {2, 1, func(*node) {}, success},
		"not a piece":        {4, 2, func(*node) {}, success},
		"the tag has cycled": {2, 2, func(n *node) { n.skip(strayGoneNs) }, success},
		"no large frames":    {2, 2, func(n *node) { n.fr.SetSectorCount(2) }, success},
	} {
		n := newNode(t)
		n.readWithTags(tagEachNs, (*node).plan9Tag)
		tag := n.plan9Tag()
		n.ask(n.ata(aoe.ATAReadExt, 0, c.sectors).tagged(tag))
		n.ask(n.write(0, c.sectors, 1).tagged(tag))
		c.meanwhile(n)
		got := n.ask(n.write(0, c.sectors, c.value).tagged(tag))
		if kept := n.firstByte(n.read(0)) == 1; got != c.want || kept != (got == silence || c.value == 1) {
			t.Errorf("%s: %s, the first write's data remains: %v", name, got, kept)
		}
		n.ask(n.identify().byTool()) // the driver also uses the tags of tools
		if got := n.status(); got != "closed" {
			t.Errorf("%s: after IDENTIFY the volume is %s", name, got)
		}
	}
}

// Enough writes are sent that many share a row of the table.
func TestDifferentWritesAreNotMistakenForPieces(t *testing.T) {
	for name, vary := range map[string]func(v *Volume, r *Request, i int){
		"hosts": func(_ *Volume, r *Request, i int) { r.Host = Host(i * i * i) },
		"tags": func(_ *Volume, r *Request, i int) {
			binary.BigEndian.PutUint32(r.frame.header[20:], uint32(i*i*i))
		},
		"volumes": func(v *Volume, _ *Request, i int) { v.ID = raid.VolumeID(i + 1) },
		"sectors": func(_ *Volume, r *Request, i int) { r.Offset = uint64(i) << 20 },
	} {
		var s strays
		v := &Volume{target: aoe.Target{Identity: aoe.Identity{SectorCount: membership.JumboSectors}}}
		v.ID = 1
		write := func(i int, value byte) bool {
			r := Request{Op: OpWrite, Bytes: 1024, Data: slices.Repeat([]byte{value}, 1024)}
			vary(v, &r, i)
			return s.stray(v, &r, int64(i+1))
		}
		for i := range 200 {
			if write(i, byte(i)) {
				t.Fatalf("%s: write %d is refused", name, i)
			}
		}
		if !write(198, 0) {
			t.Errorf("%s: a recent write is forgotten", name)
		}
	}
}

func TestTheStatusNamesAPlan9HostThatLosesLargeFrames(t *testing.T) {
	for name, c := range map[string]struct {
		sectors         uint8
		mac             int
		sameTag, listed bool
	}{
		"it tries the other MAC": {16, 1, true, true},
		"the same MAC":           {16, 0, true, false},
		"a new tag":              {16, 1, false, false},
		"a small frame":          {1, 1, true, false},
	} {
		n := newNode(t)
		n.readWithTags(tagEachNs, (*node).plan9Tag)
		n.diskStuck = true
		write := n.write(0, c.sectors, 1).tagged(n.plan9Tag())
		n.ask(write)
		if !c.sameTag {
			write = write.tagged(n.plan9Tag())
		}
		n.ask(write.to(n.v.MACs()[0][c.mac]))
		if got := n.fr.Plan9(n.fr.now); (len(got) == 1) != c.listed {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestTheStatusNamesOnlyTheLatestPlan9Hosts(t *testing.T) {
	var fr Front
	for i := range byte(strayHostsMax + 1) {
		fr.strays.met(aoe.MAC{2, i}, second)
	}
	if got := fr.Plan9(second); len(got) != strayHostsMax || got[0] != (aoe.MAC{2, 1}) {
		t.Errorf("it names %v", got)
	}
}
