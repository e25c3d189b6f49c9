package membership

import (
	"strings"
	"testing"

	"clade/raid"
)

// rejectsEach checks that a valid command is void after each of some changes.
func rejectsEach[T any](m *machine, valid T, want error, changes map[string]func(*T)) {
	m.t.Helper()
	m.tries(verdicts{"unchanged": {any(&valid).(Body), nil}})
	for name, change := range changes {
		m.tries(verdicts{name: {any(edited(valid, change)).(Body), want}})
	}
}

func TestAClusterIsNotCreatedWithMalformedSettings(t *testing.T) {
	valid := ClusterInit{Cluster: UUID{1}, Name: "Prod_2", SectorCount: 2, Feature: 9, NodeName: "n1",
		Node: infoAt(1, 9)}
	rejectsEach(&machine{t: t, s: &State{}}, valid, ErrInvalid, map[string]func(*ClusterInit){
		"level 0":                   func(c *ClusterInit) { c.Feature = 0 },
		"a level beyond its node":   func(c *ClusterInit) { c.Feature = 10 },
		"no id":                     func(c *ClusterInit) { c.Cluster = UUID{} },
		"a brace in its name":       func(c *ClusterInit) { c.Name = "a{" },
		"a bracket in a node's":     func(c *ClusterInit) { c.NodeName = "a[" },
		"no sectors in a frame":     func(c *ClusterInit) { c.SectorCount = 0 },
		"no address":                func(c *ClusterInit) { c.Node.Addr = "" },
		"a long address":            func(c *ClusterInit) { c.Node.Addr = tooLong },
		"a newline in the address":  func(c *ClusterInit) { c.Node.Addr = "a\n:1" },
		"a long host name":          func(c *ClusterInit) { c.Node.Host = tooLong },
		"a newline in that":         func(c *ClusterInit) { c.Node.Host = "a\nb" },
		"a negative count of paths": func(c *ClusterInit) { c.Node.SANPaths = -1 },
		"too many paths":            func(c *ClusterInit) { c.Node.SANPaths = MaxSANPaths + 1 },
		"a nameless machine":        func(c *ClusterInit) { c.Node.Machine.Named = true },
		"a space in its boot id":    func(c *ClusterInit) { c.Node.Machine = Machine{Name: "m", Boot: "a b"} },
	})

	s := &State{}
	valid.Feature = MaxFeatureLevel + 1
	r := s.Apply(1, encode(t, Header{}, &valid))
	expectError(t, "a later release's cluster stops the node", r.Stop, errUnknown)
	expect(t, "applied, although an upgraded node has to apply it", s.Applied, 0)
}

func TestAVolumeIsNotCreatedWithMalformedSettings(t *testing.T) {
	m, valid := served(t).upgraded(), *createCmd(4, 2, 1, 64)
	rejectsEach(m, valid, ErrInvalid, map[string]func(*Create){
		"a space in its name":     func(c *Create) { c.Name = "a b" },
		"no data shard":           func(c *Create) { c.Layout.K = 0 },
		"a negative parity":       func(c *Create) { c.Layout.M = -1 },
		"a unit below a block":    func(c *Create) { c.Layout.UnitBytes = raid.SectorBytes },
		"no size":                 func(c *Create) { c.SizeBytes = 0 },
		"too large to be thin":    func(c *Create) { c.Thin, c.SizeBytes = true, 2*MappedBytesMax },
		"a source but no copy":    func(c *Create) { c.CopyFrom = 1 },
		"open and closed":         func(c *Create) { c.Open, c.Nobody = true, true },
		"a malformed label":       func(c *Create) { c.Labels = Labels{tooLong: "b"} },
		"huge extents":            func(c *Create) { c.ExtentMiB = MaxExtentMiB + 1 },
		"too many extents":        func(c *Create) { c.ExtentMiB, c.SizeBytes = 1, 2<<40 },
		"an unknown domain":       func(c *Create) { c.Domain = "planet" },
		"a long serial":           func(c *Create) { c.Identity.Serial = strings.Repeat("1", 21) },
		"a tab in the serial":     func(c *Create) { c.Identity.Serial = "1\t2" },
		"a long model":            func(c *Create) { c.Identity.Model = strings.Repeat("m", 41) },
		"an accent in the model":  func(c *Create) { c.Identity.Model = "é" },
		"a long firmware version": func(c *Create) { c.Identity.Firmware = "123456789" },
		"a tab in that":           func(c *Create) { c.Identity.Firmware = "\t" },
	})
	rejectsEach(m, valid, ErrNotFound, map[string]func(*Create){
		"an unknown disk": func(c *Create) { c.Disks = raid.DiskSet{1, 2, 3, 9} },
	})
	rejectsEach(servedAt(t, levelMACs), valid, ErrFeature, map[string]func(*Create){
		"machines, too early": func(c *Create) { c.Domain = DomainMachine },
	})
	rejectsEach(servedAt(t, levelMoves), valid, ErrFeature, map[string]func(*Create){
		"racks, too early":  func(c *Create) { c.Domain = DomainRack },
		"a copy, too early": func(c *Create) { c.Thin, c.CopyOf = true, UUID{1} },
	})
}

func TestACloneNeedsADependentOrigin(t *testing.T) {
	m := mapped(t).upgraded()
	for name, change := range map[string]func(*Clone){
		"an independent origin": func(c *Clone) { c.Origin.State = Independent },
		"a long snapshot name":  func(c *Clone) { c.Origin.Name = tooLong },
		"it awaits a copy":      func(c *Clone) { c.Volume.CopyOf = UUID{2} },
	} {
		expectError(t, name, m.apply(1, edited(*cloneCmd(m.s, 1, 5), change)).Err, ErrInvalid)
	}
	orphan := edited(*cloneCmd(m.s, 1, 5), func(c *Clone) { c.Origin.Parent = 9 })
	expect(t, "space for a clone of a deleted volume", orphan.SpaceMiB(m.s), 0)
}

func TestAMalformedMigrationIsNotRequested(t *testing.T) {
	m := served(t).upgraded()
	valid := VolumeMove{Vol: 1, Layout: raid.Layout{K: 1, M: 1, UnitBytes: m.vol().Data.Layout.UnitBytes}}
	parity := func(n int) func(*VolumeMove) {
		return func(c *VolumeMove) { *c = VolumeMove{Vol: 1, Parity: n, For: raid.DiskSet{3}} }
	}
	rejectsEach(m, valid, ErrInvalid, map[string]func(*VolumeMove){
		"a layout and more disks":  func(c *VolumeMove) { c.Add = true },
		"a layout and more parity": func(c *VolumeMove) { c.Parity, c.For = 2, raid.DiskSet{3} },
		"too many shards":          func(c *VolumeMove) { c.Layout.K, c.Layout.M = 30, 3 },
		"another stripe unit":      func(c *VolumeMove) { c.Layout.UnitBytes *= 2 },
		"less parity":              parity(-1),
		"too much parity":          parity(31),
	})
	rejectsEach(m, valid, ErrNotFound, map[string]func(*VolumeMove){
		"an unknown disk": func(c *VolumeMove) { c.Disks = raid.DiskSet{9} },
	})
}

// Node 4 is a witness.
func TestDisksAndVolumesGoOnlyToDataNodes(t *testing.T) {
	m := served(t).upgraded().all(&DiskAdd{Node: 1, UUID: UUID{8}, CapacityMiB: 100, Label: "a"},
		&DiskSetState{Disk: 4, Gen: 1, State: DiskDetached})
	m.s.Nodes = append(m.s.Nodes, Node{ID: 4, Name: "n4", Witness: true, Held: true, Term: 1})
	m.s.NextNode++
	m.tries(verdicts{
		"a disk for a witness":   {&DiskAdd{Node: 4, UUID: UUID{9}, CapacityMiB: 100}, ErrInvalid},
		"a volume for a witness": {&Handoff{Vol: 1, Epoch: 1, Target: 4}, ErrInvalid},
		"a volume for no node":   {&Handoff{Vol: 1, Epoch: 1, Target: 9}, ErrNotFound},
		"a disk for no node":     {&DiskAttach{Disk: 4, Gen: 1, Node: 9}, ErrNotFound},
		"or its replacement":     {&DiskReplace{Disk: 4, Gen: 1, Node: 9}, ErrNotFound},
		"a replacement of 0 MiB": {&DiskReplace{Disk: 4, Gen: 1, Node: 1, UUID: UUID{9}}, ErrNoSpace},
	})
	rejectsEach(m, DiskAttach{Disk: 4, Gen: 1, Node: 2}, ErrInvalid, map[string]func(*DiskAttach){
		"attach to a witness":    func(c *DiskAttach) { c.Node = 4 },
		"with a long label":      func(c *DiskAttach) { c.Label = tooLong },
		"a newline in its label": func(c *DiskAttach) { c.Label = "a\nb" },
	})
	replace := DiskReplace{Disk: 4, Gen: 1, Node: 2, UUID: UUID{9}, CapacityMiB: 100}
	rejectsEach(m, replace, ErrInvalid, map[string]func(*DiskReplace){
		"replace on a witness":   func(c *DiskReplace) { c.Node = 4 },
		"by the same disk":       func(c *DiskReplace) { c.UUID = UUID{8} },
		"without a UUID":         func(c *DiskReplace) { c.UUID = UUID{} },
		"by a huge disk":         func(c *DiskReplace) { c.CapacityMiB = MaxDiskMiB + 1 },
		"of an unknown kind":     func(c *DiskReplace) { c.Detected.Class = "tape" },
		"with a long label":      func(c *DiskReplace) { c.Label = tooLong },
		"a newline in its label": func(c *DiskReplace) { c.Label = "a\nb" },
	})
	// A copy of a disk has its UUID, and must not pass for a repeated command.
	rejectsEach(m, DiskAdd{Node: 1, UUID: UUID{8}, CapacityMiB: 100, Label: "a"}, ErrExists, map[string]func(*DiskAdd){
		"a copy on another node": func(c *DiskAdd) { c.Node = 2 },
		"a larger copy":          func(c *DiskAdd) { c.CapacityMiB++ },
		"a copy beside it":       func(c *DiskAdd) { c.Label = "b" },
	})
}

func TestWhichReportsOfANodeApply(t *testing.T) {
	m := served(t).upgraded()
	boot := func(info NodeInfo) Body { return &NodeBoot{Node: 2, Term: 1, Proof: true, Info: info} }
	m.tries(verdicts{
		"a downgraded binary":   {boot(infoAt(2, MaxFeatureLevel-1)), ErrFeature},
		"no address":            {boot(NodeInfo{MaxFeature: MaxFeatureLevel}), ErrInvalid},
		"a past term's machine": {&NodeMachine{Node: 2}, ErrTerm},
		"a malformed machine":   {&NodeMachine{Node: 2, Term: 1, Machine: Machine{Name: "a b"}}, ErrInvalid},
	})
	due := func(node raid.NodeID, term raid.Term) [2]bool {
		machine := &NodeMachine{Node: node, Term: term, Machine: Machine{Name: "m"}}
		return [2]bool{machine.Due(m.s), (&NodeListeners{Node: node, Term: term, NVMe: "10.0.0.2:4420"}).Due(m.s)}
	}
	expect(t, "news are due", due(2, 1), [2]bool{true, true})
	expect(t, "in a past term", due(2, 0), [2]bool{})
	expect(t, "of a removed node", due(9, 1), [2]bool{})
	m.all(&NodeMachine{Node: 2, Term: 1, Machine: Machine{Name: "m"}},
		&NodeListeners{Node: 2, Term: 1, NVMe: "10.0.0.2:4420"}, &NodeDead{Node: 3, Term: 1})
	expect(t, "once they are known", due(2, 1), [2]bool{})
	expect(t, "of a dead node", due(3, m.s.Node(3).Term), [2]bool{})
	expect(t, "a failed detection replaces a detected name", (&NodeMachine{Node: 2, Term: 1}).Due(m.s), false)
	m.seat("a")
	expect(t, "or a name that is no longer configured", (&NodeMachine{Node: 1, Term: 1}).Due(m.s), true)
	m.s.FeatureLevel = levelFormat3
	expect(t, "during an upgrade", due(1, 1), [2]bool{})
}

func TestKeysAreRequiredOnlyOnceEveryNodeHasItsOwn(t *testing.T) {
	m := servedAt(t, levelMACs).upgraded()
	m.s.FeatureLevel = levelMACs
	raise := func(keys ...byte) Body {
		c := &SetFeatureLevel{Level: levelTrust}
		for i, key := range keys {
			c.Keys = append(c.Keys, KeyOf{Node: raid.NodeID(i + 1), Public: PublicKey{key}})
		}
		return c
	}
	m.tries(verdicts{
		"a key is missing":        {raise(1, 2), ErrNotFound},
		"two nodes share a key":   {raise(1, 2, 2), ErrExists},
		"a removed node's is too": {raise(1, 2, 3, 4), nil},
	})
	var key PublicKey
	expectError(t, "a short key", key.UnmarshalText([]byte("ab")), ErrInvalid)
	expectError(t, "no hexadecimal", key.UnmarshalText([]byte(strings.Repeat("zz", len(key)))), ErrInvalid)
}

func TestWhichInvitationsAreAccepted(t *testing.T) {
	invite := func(secret byte, untilMs int64) Body {
		return &NodeInvite{Invite: Invite{Secret: Hash{1, secret}, UntilMs: untilMs}, NowMs: 5}
	}
	m := newClusterAt(t, MaxFeatureLevel, 1, 0).all(secretByHand(7), invite(1, 9))
	m.rejects(invite(2, 5), ErrInvalid)
	m.all(&NodeUninvite{Secret: Hash{1, 1}})
	expect(t, "after another one is revoked", validCredentials(m.s), "secret=7")
	for i := 1; i < MaxInvites; i++ {
		m.all(invite(byte(i), 9))
	}
	m.rejects(invite(0, 9), ErrNoSpace)
}
