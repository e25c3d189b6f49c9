package membership

import (
	"strings"
	"testing"

	"clade/raid"
)

// withClasses returns three nodes. Each word adds a disk of its class to each node, or with a
// suffix of "/1" only to node 1. A prefix of "+" doubles their size, and one of "~" says that they
// rotate. The class "-" is unknown.
func withClasses(t *testing.T, words string) *machine {
	m := newClusterAt(t, MaxFeatureLevel, 3, 0)
	for word := range strings.FieldsSeq(words) {
		name, _, alone := strings.Cut(word, "/")
		c := DiskAdd{CapacityMiB: 1000, Class: DiskClass(strings.TrimLeft(name, "+~-"))}
		switch name[0] {
		case '+':
			c.CapacityMiB *= 2
		case '~':
			c.Detected.Class = ClassHDD
		}
		for c.Node = 1; c.Node <= 3 && (c.Node == 1 || !alone); c.Node++ {
			c.UUID = UUID{byte(m.s.NextDisk)}
			m.all(&c)
		}
	}
	return m
}

func TestWhichClassANewVolumeGets(t *testing.T) {
	for name, c := range map[string]struct {
		disks           string
		asked           VolumeClass
		byDefault, want DiskClass
	}{
		"ssd before all":              {disks: "+hdd +nvme ssd", want: "ssd"},
		"then nvme":                   {disks: "+fast +hdd nvme", want: "nvme"},
		"then other flash":            {disks: "~archive +hdd quick", want: "quick"},
		"the larger of equals":        {disks: "a +b c", want: "b"},
		"only hard disks":             {disks: "hdd", want: "hdd"},
		"too few ssds for the layout": {disks: "hdd ssd/1", want: "hdd"},
		"too few of any class":        {disks: "hdd/1 ssd/1 -", want: ""},
		"the cluster's default":       {disks: "hdd ssd", byDefault: "hdd", want: "hdd"},
		"the class of its source":     {disks: "hdd ssd", asked: VolumeClass{Name: "hdd"}, want: "hdd"},
		"which no longer exists":      {disks: "hdd ssd", asked: VolumeClass{Name: "tape"}, want: "ssd"},
		"an operator's typo stays":    {disks: "hdd ssd", asked: NamedClass("tape"), want: "tape"},
		"no disk has a class":         {disks: "-", asked: VolumeClass{Name: ClassAny}, want: ""},
	} {
		m := withClasses(t, c.disks).all(&SetDefaultClass{Class: c.byDefault})
		create := Create{Class: c.asked}
		create.chooseClass(m.s)
		expect(t, name, create.Class.Name, c.want)
	}
}

func TestANewVolumeAvoidsAClassThatWouldWeakenIt(t *testing.T) {
	m := withClasses(t, "a").all(&DiskSetClass{Disks: raid.DiskSet{2}, Class: "b"})
	var create Create
	create.chooseClass(m.s)
	expect(t, "no class has enough nodes", create.Class.Name, ClassAny)

	m = inRacks(t, "aaab").all(&DiskSetClass{Disks: raid.DiskSet{1, 2}, Class: ClassSSD},
		&DiskSetClass{Disks: raid.DiskSet{3, 4}, Class: ClassHDD})
	create = Create{}
	create.chooseClass(m.s)
	expect(t, "all ssds are in one rack", create.Class.Name, ClassHDD)
}

func TestACopyInheritsAClassUnlessAnOperatorHasChosen(t *testing.T) {
	for name, c := range map[string]struct {
		create Create
		want   DiskClass
	}{
		"no choice": {Create{}, ClassHDD},
		"a class":   {Create{Class: NamedClass("ssd")}, ClassSSD},
		"disks":     {Create{Chosen: raid.DiskSet{1}}, ""},
	} {
		c.create.Inherit(ClassHDD)
		expect(t, name, c.create.Class.Name, c.want)
	}
}

// onSSDs has a volume of the class ssd on disks 1 to 3. Disks 4 to 6 are hard disks.
func onSSDs(t *testing.T) *machine {
	create := edited(*createCmd(1, 2, 1, 64), func(c *Create) { c.Class = NamedClass("ssd") })
	return withClasses(t, "ssd ~hdd").all(create)
}

func TestWhenAShardMayLeaveItsClass(t *testing.T) {
	for name, c := range map[string]struct {
		event Body
		may   bool
	}{
		"to rebalance":              {&Barrier{}, false},
		"its disk has failed":       {&DiskSetState{Disk: 1, Gen: 1, State: DiskFailed}, true},
		"its disk is detached":      {&DiskSetState{Disk: 1, Gen: 1, State: DiskDetached}, true},
		"to its disk's successor":   {&DiskEvacuate{Disk: 1, Gen: 1, Replacement: 4}, true},
		"to another disk":           {&DiskEvacuate{Disk: 1, Gen: 1, Replacement: 5}, false},
		"its disk was reclassified": {&DiskSetClass{Disks: raid.DiskSet{1}, Class: "slow"}, true},
	} {
		m := onSSDs(t).all(c.event)
		expect(t, name, m.vol().Choice.MayMigrate(m.s, m.s.Disk(1), m.s.Disk(4)), c.may)
		expect(t, name+": new parity", m.vol().Choice.MayMigrate(m.s, nil, m.s.Disk(4)), false)
	}
}

func TestASpareOfAnotherClassOnlyLendsItsSpace(t *testing.T) {
	m := onSSDs(t)
	other, unbound := createCmd(2, 1, 1, 64), createCmd(3, 2, 1, 64)
	other.Class, other.Disks = NamedClass("ssd"), raid.DiskSet{2, 3}
	unbound.Class, unbound.Disks = NamedClass("any"), raid.DiskSet{1, 2, 3}
	m.all(other, unbound, &DiskSetState{Disk: 1, Gen: 1, State: DiskFailed})
	for _, id := range []raid.VolumeID{1, 3} {
		m.all(&Takeover{Vol: id, Next: 1, Node: 1, Term: 1})
		m.all(volCmd(raid.VolumeCommand{Kind: raid.CmdActivate, Vol: id, Epoch: 1, Ver: m.s.Volume(id).Data.Ver,
			F: raid.DiskSet{2, 3}}))
	}
	m.all(&UseSpare{Disk: 1, Gen: 1, Spare: 4, SpareGen: 1})
	expect(t, "the class of the disk", m.s.Disk(1).Class, ClassHDD)
	for id, want := range map[raid.VolumeID]raid.DiskSet{1: {1}, 2: nil, 3: nil} {
		v := m.s.Volume(id)
		expect(t, v.Name+": borrowed", v.Choice.Borrowed, want)
		expect(t, v.Name+": outside its class", v.Choice.Outside(m.s, v), want)
	}
	m.all(&DiskSetClass{Disks: raid.DiskSet{1}, Class: ClassSSD})
	expect(t, "borrowed after an operator has named the class", m.vol().Choice.Borrowed, nil)
}

func TestWhichClassAReplacementGets(t *testing.T) {
	disk := func(class, detected DiskClass, guessed bool) Disk {
		return Disk{Class: class, Hardware: Hardware{Detected: Detection{detected, guessed}}}
	}
	for name, c := range map[string]struct {
		old, replacement Disk
		class, unlike    DiskClass
	}{
		"the same kind":          {disk("fast", "ssd", false), disk("ssd", "ssd", false), "fast", ""},
		"another kind":           {disk("fast", "ssd", false), disk("hdd", "hdd", false), "hdd", ""},
		"perhaps another kind":   {disk("fast", "ssd", false), disk("hdd", "hdd", true), "fast", "hdd"},
		"an operator's class":    {disk("fast", "ssd", false), disk("nvme", "ssd", false), "nvme", ""},
		"beside a corrected ssd": {disk("ssd", "hdd", true), disk("hdd", "hdd", true), "ssd", "hdd"},
		"beside a corrected hdd": {disk("hdd", "ssd", true), disk("ssd", "ssd", true), "hdd", "ssd"},
	} {
		m := newClusterAt(t, MaxFeatureLevel, 1, 2)
		for i, d := range []Disk{c.old, c.replacement} {
			m.s.Disks[i].Class, m.s.Disks[i].Hardware = d.Class, d.Hardware
		}
		d := m.all(&DiskEvacuate{Disk: 1, Gen: 1, Replacement: 2}).s.Disk(2)
		expect(t, name, [2]DiskClass{d.Class, d.Unlike}, [2]DiskClass{c.class, c.unlike})
	}
}

func TestCancellingAMigrationToAClassRestoresThePreviousOne(t *testing.T) {
	m := onSSDs(t).all(&VolumeMove{Vol: 1, Class: ClassHDD})
	expect(t, "destinations", m.vol().Choice.Disks, raid.DiskSet{4, 5, 6})
	expect(t, "disks that the operator has named", m.vol().Choice.Pinned(), nil)
	m.all(&VolumeMove{Vol: 1, Undo: true})
	expect(t, "class", m.vol().Choice.Class, NamedClass("ssd"))
	expect(t, "disks", m.vol().Choice.Disks, nil)
}

func TestWhichVolumesCompeteForSpace(t *testing.T) {
	m := onSSDs(t)
	for name, c := range map[string]struct {
		class    VolumeClass
		competes bool
	}{
		"the same class":     {NamedClass("ssd"), true},
		"another class":      {NamedClass("hdd"), false},
		"only a preference":  {VolumeClass{Name: "hdd"}, true},
		"explicitly any one": {NamedClass("any"), true},
	} {
		expect(t, name, (&Choice{Class: c.class}).Competes(m.s, m.vol()), c.competes)
	}
	m.all(&DiskSetClass{Disks: raid.DiskSet{1}, Class: ClassHDD})
	expect(t, "a shard in that class", (&Choice{Class: NamedClass("hdd")}).Competes(m.s, m.vol()), true)
}
