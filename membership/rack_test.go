package membership

import (
	"strings"
	"testing"

	"clade/raid"
)

// inRacks returns a node with a disk for each letter, which names its rack; '-' is no rack.
func inRacks(t *testing.T, racks string) *machine {
	return newClusterAt(t, MaxFeatureLevel, len(racks), 1).rack(racks)
}

func (m *machine) rack(racks string) *machine {
	for i, name := range racks {
		m.all(&SetRack{Node: raid.NodeID(i + 1), Rack: strings.Trim(string(name), "-")})
	}
	return m
}

func TestTheDefaultLayoutToleratesTheLargestFailureThatItCan(t *testing.T) {
	for racks, want := range map[string]string{
		"-": "1+0 disk", "--": "1+1 machine", "---": "2+1 machine", "-----": "3+2 machine", "------": "4+2 machine",
		"a": "1+0 disk", "aaa-": "2+1 machine", "abc": "2+1 rack", "aabb": "2+2 machine", "aaab": "1+1 rack",
	} {
		m := inRacks(t, racks)
		l, domain := m.s.Space().Defaults(m.s)
		expect(t, racks, l.Shards()+" "+string(domain), want)
	}
}

// A typing error must not start migrations.
func TestAVolumeFollowsTheRacksOfItsMachines(t *testing.T) {
	type state struct {
		domain   FailureDomain
		survived bool
	}
	m := inRacks(t, "abcd").all(edited(*createCmd(1, 2, 1, 64), func(c *Create) { c.Disks = raid.DiskSet{1, 2, 3} }))
	for _, c := range []struct {
		racks string
		want  state
	}{
		{"abcd", state{DomainRack, true}},
		{"aacd", state{DomainMachine, true}},
		{"aace", state{DomainMachine, true}},
		{"abce", state{DomainRack, true}},
		{"----", state{DomainRack, false}},
		{"ab--", state{DomainRack, false}},
		{"abcd", state{DomainRack, true}},
	} {
		v := m.rack(c.racks).vol()
		expect(t, c.racks, state{v.Domain, v.Choice.SurvivedRack}, c.want)
	}
	expect(t, "a rack's name", DomainRack.Text(m.s, 1), "rack a")
}

func TestAWiderLayoutSharesRacksOnlyIfItStillToleratesTheLossOfOne(t *testing.T) {
	m := inRacks(t, "aabbcc").all(createCmd(1, 2, 1, 64))
	for layout, want := range map[raid.Layout]FailureDomain{
		{K: 1, M: 2}: DomainRack, {K: 4, M: 2}: DomainMachine, {K: 4, M: 1}: DomainRack,
	} {
		expect(t, layout.Shards(), (&VolumeMove{Vol: 1, Layout: layout}).DomainAfter(m.s, m.vol()), want)
	}
}

func TestANewNodeGetsNoShardsUntilItsRackIsKnown(t *testing.T) {
	for name, c := range map[string]struct {
		racks string
		join  func(*NodeJoin)
		waits bool
	}{
		"one of two racks":      {"ab", func(*NodeJoin) {}, true},
		"there is only one":     {"aa", func(*NodeJoin) {}, false},
		"it names its rack":     {"ab", func(c *NodeJoin) { c.Rack = "b" }, false},
		"a witness":             {"ab", func(c *NodeJoin) { c.Witness = true }, false},
		"beside a labelled one": {"ab", func(c *NodeJoin) { c.Rack, c.Node.Machine.Name = "a", "x" }, false},
	} {
		m := inRacks(t, c.racks)
		m.seat("xy")
		join := NodeJoin{Name: "n3", Node: infoAt(3, MaxFeatureLevel)}
		join.Node.Machine = Machine{Name: "z", Named: true}
		m.all(edited(join, c.join))
		expect(t, name, m.s.Blocked(&Disk{Node: 3, State: DiskOK}, BlocksExtents), c.waits)
		expect(t, name+": advice", strings.Contains(Racks(m.s.Nodes).MissingAdvice(), "node n3"), c.waits)
		m.all(&SetRack{Node: 3, Rack: "a"})
		expect(t, name+": once it has a rack", m.s.Node(3).NeedsRack, false)

		join.Name, join.Rack, join.Node.Addr, join.Node.Machine.Name = "n4", "other", "n4:1", "x"
		m.refuses(&join, ErrInvalid, "on this machine are in rack a")
	}
}
