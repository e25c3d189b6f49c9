package membership

import (
	"fmt"
	"slices"
	"testing"

	"clade/raid"
)

// A node erases or releases such a disk, so a node whose state lags behind must keep it.
func TestWhichDisksTheClusterHasLetGo(t *testing.T) {
	s := &State{NextDisk: 6, Disks: []Disk{{ID: 1, UUID: UUID{1}, AttachGen: 3, Former: 4}, {ID: 2, UUID: UUID{2}}}}
	for name, c := range map[string]struct {
		id    raid.DiskID
		uuid  byte
		gen   uint64
		letGo bool
	}{
		"in use, with an old label":     {1, 1, 2, false},
		"replaced":                      {1, 9, 2, true},
		"a replacement not yet known":   {1, 9, 4, false},
		"removed":                       {5, 9, 1, true},
		"removed, and added again":      {5, 2, 1, true},
		"a spare with its old number":   {4, 1, 1, false},
		"a new disk not yet known":      {6, 9, 1, false},
		"a disk that has no number yet": {0, 9, 0, false},
	} {
		expect(t, name, s.LetGo(c.id, UUID{c.uuid}, c.gen), c.letGo)
	}
	expect(t, "a spare's number after a recovery", s.Disks[0].NumberAfterRecovery(4), 1)
}

func TestWhichNodesHaveLeft(t *testing.T) {
	s := &State{NextNode: 3, Nodes: []Node{{ID: 2}}}
	for id, left := range []bool{false, true, false, false} {
		expect(t, fmt.Sprint("node ", id), s.Former(raid.NodeID(id)), left)
	}
	expect(t, "a removed owner lives", s.OwnerLives(&raid.Volume{Owner: 1, Epoch: 1}), false)
}

func TestAStopRequestEndsWithItsTerm(t *testing.T) {
	stop := func(why string) Body { return &NodeStop{Node: 2, StopRequest: StopRequest{Term: 1, Waits: why}} }
	dead := &NodeDead{Node: 2, Term: 1}
	boot := &NodeBoot{Node: 2, Term: 1, Proof: true, Info: infoAt(2, MaxFeatureLevel)}
	for name, c := range map[string]struct {
		commands []Body
		stopping bool
		waits    string
	}{
		"it waits":                 {[]Body{stop("quorum")}, false, "quorum"},
		"it may stop":              {[]Body{stop("quorum"), stop("")}, true, ""},
		"a delayed reason to wait": {[]Body{stop(""), stop("quorum")}, true, ""},
		"it has died":              {[]Body{stop("quorum"), dead}, false, ""},
		"it has restarted":         {[]Body{stop("quorum"), boot}, false, ""},
	} {
		n := newClusterAt(t, MaxFeatureLevel, 3, 0).all(c.commands...).s.Node(2)
		expect(t, name, n.Stopping(), c.stopping)
		expect(t, name+": waits", n.StopWaits(), c.waits)
	}
}

func TestARackIsDownWhenAllOfItsNodesAre(t *testing.T) {
	racks := Racks{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}, {ID: 4, Rack: "b", Held: true}, {ID: 5}}
	expect(t, "all are down", racks.Down(1), true)
	expect(t, "one is up", racks.Down(3), false)
	expect(t, "a node without a rack", racks.Down(5), false)
	expect(t, "it shares a rack with itself", racks[4].InRackOf(&racks[4]), true)
	expect(t, "with another such node", racks[4].InRackOf(&Node{ID: 6}), false)
	expect(t, "with a removed node", racks[0].InRackOf(nil) || (*Node)(nil).InRackOf(&racks[0]), false)
}

func TestOnlyOneOfTwoRacksWithDisksCanWin(t *testing.T) {
	m := newClusterAt(t, MaxFeatureLevel, 3, 1).all(&SetRack{Node: 1, Rack: "a"}, &SetRack{Node: 2, Rack: "b"})
	expect(t, "the other rack", RoomsOf(m.s).Opposite("a").Name, "b")
	m.all(&SetWinner{Rack: "a"}).tries(verdicts{
		"the other rack":          {&SetWinner{Was: "a", Rack: "b"}, nil},
		"no rack":                 {&SetWinner{Was: "a"}, nil},
		"an unknown rack":         {&SetWinner{Was: "a", Rack: "c"}, ErrNotFound},
		"a late decision":         {&SetWinner{Rack: "b"}, raid.ErrVersion},
		"no preference":           {&PreferRack{}, nil},
		"an unknown is preferred": {&PreferRack{Rack: "c"}, ErrInvalid},
	})
}

func TestASiteIsOffWhenAllOfItsVolumesAre(t *testing.T) {
	expect(t, "without volumes", new(State).SiteOff(), false)
	m := served(t).upgraded()
	expect(t, "while a volume is served", m.s.SiteOff(), false)
	m.all(&Handoff{Vol: 1, Epoch: 1, Rest: true}).release()
	expect(t, "afterwards", m.s.SiteOff(), true)
}

// These handoffs were proposed just before the site was switched off, in the same epoch.
func TestOnlyAnOperatorSwitchesAVolumeOnAgain(t *testing.T) {
	m := served(t).upgraded().all(&Handoff{Vol: 1, Epoch: 1, Rest: true})
	for _, c := range []Handoff{{Target: 2, Temporary: true}, {Target: 2, Auto: true}, {Auto: true}} {
		c.Vol, c.Epoch = 1, 1
		m.rejects(&c, ErrInUse)
	}
	m.all(&Handoff{Vol: 1, Epoch: 1})
	expect(t, "after site on", m.s.SiteOff(), false)
}

func TestChangedSpanFindsEveryReplacedVolume(t *testing.T) {
	before := make([]*Volume, 200)
	for i := range before {
		before[i] = new(Volume)
	}
	for name, c := range map[string]struct {
		now  []*Volume
		want [2]int
	}{
		"no change":    {before, [2]int{200, 0}},
		"one replaced": {slices.Concat(before[:70], []*Volume{{}}, before[71:]), [2]int{70, 129}},
		"one deleted":  {before[1:], [2]int{0, 199}},
	} {
		head, tail := ChangedSpan(before, c.now)
		expect(t, name, [2]int{head, tail}, c.want)
	}
}

// A node that is downgraded must still read its disks.
func TestTheDiskFormatFollowsTheFeatureLevel(t *testing.T) {
	for level, format := range map[int]uint32{7: 2, 8: 3, 9: 4} {
		expect(t, fmt.Sprint("level ", level), tokenState(level).DiskFormat(), format)
	}
}

func TestWhichNewVolumesAreStrict(t *testing.T) {
	byDefault := &State{Defaults: VolumeDefaults{Strictness: Strictness{Strict: true}}}
	expect(t, "on request", (&Create{Strict: true}).StrictIn(new(State)), true)
	expect(t, "by default", new(Create).StrictIn(byDefault), true)
	expect(t, "an exception", (&Create{NotStrict: true}).StrictIn(byDefault), false)
}

func TestOnlyAClosedVolumeOfALargeClusterMayBeSilent(t *testing.T) {
	closed, large := &Volume{Access: Access{Restricted: true}}, Addresses{Shelves: Shelves{Further: []Shelf{{}}}}
	expect(t, "a closed volume", large.MayBeSilent(closed), true)
	expect(t, "an open volume", large.MayBeSilent(new(Volume)), false)
	expect(t, "with one shelf", Addresses{}.MayBeSilent(closed), false)
}

func TestAShelfTakesNoVolumeUntilItIsReady(t *testing.T) {
	m := served(t).upgraded().all(&ShelfSeek{Number: 8})
	m.rejects(&ShelfClaim{Search: m.s.Applied, Conflict: tooLong}, ErrInvalid)
	m.all(&ShelfClaim{Search: m.s.Shelves.Searches[0].ID})
	expect(t, "it is being added", m.s.Shelves.Adding(), true)
	expect(t, "it or a later shelf is open", m.s.Shelves.Open(1) || m.s.Shelves.Open(2), false)
	m.refuses(createCmd(256, 2, 1, 64), ErrInvalid, "still being added")
}

func TestWhichVolumesAPeerHasReplicated(t *testing.T) {
	r := Replication{Peers: []Peer{{ID: UUID{1}, Name: "dr"}}, Ports: []PeerPort{{Node: 1, Addr: "n1:7870"}},
		Links: []Link{{Peer: UUID{1}, Vol: 3}, {Peer: UUID{1}}, {Peer: UUID{2}, Vol: 4}},
		Ended: []EndedLink{{Peer: "dr", Vol: 1}, {Peer: "old", Vol: 2}}}
	expect(t, "a peer", r.VolumesOf("dr"), []raid.VolumeID{1, 3})
	expect(t, "a removed peer", r.VolumesOf("old"), []raid.VolumeID{2})
	expect(t, "the link of no volume", r.Link(0), nil)
	expect(t, "a node's port", r.Port(1), "n1:7870")
}

func TestAReplicaFollowsItsPrimaryUnlessItWasEditedMeanwhile(t *testing.T) {
	m, peer := paired(t)
	link := &Link{ID: UUID{5}, Peer: peer.ID, Vol: 1}
	m.upgraded().all(createCmd(1, 2, 1, 64), createCmd(2, 2, 1, 64))
	follow := func(change func(*ReplicationEdit)) Body {
		return edited(ReplicationEdit{Version: m.s.Replication.Version, Link: link,
			Follow: &Follow{WasName: "v1", Name: "db", Labels: Labels{"a": "b"}}}, change)
	}
	m.tries(verdicts{
		"it was renamed":     {follow(func(c *ReplicationEdit) { c.Follow.WasName = "old" }), ErrStale},
		"it was relabelled":  {follow(func(c *ReplicationEdit) { c.Follow.WasLabels = Labels{"c": "d"} }), ErrStale},
		"a malformed label":  {follow(func(c *ReplicationEdit) { c.Follow.Labels = Labels{tooLong: "b"} }), ErrInvalid},
		"the name is in use": {follow(func(c *ReplicationEdit) { c.Follow.Name = "v2" }), ErrExists},
		"without a link":     {follow(func(c *ReplicationEdit) { c.Link = nil }), ErrInvalid},
		"with a new replica": {follow(func(c *ReplicationEdit) { c.Replica = createCmd(3, 2, 1, 64) }), ErrInvalid},
	})
	v := m.all(follow(func(*ReplicationEdit) {})).vol()
	expect(t, "name", v.Name, "db")
	expect(t, "labels", v.Labels, Labels{"a": "b"})
}

func TestWhichShardsADiskHasYetToAllocate(t *testing.T) {
	pending := func(v *Volume) (disks []raid.DiskSet) {
		for _, p := range v.PendingShards() {
			disks = append(disks, p.Disks)
		}
		return disks
	}
	for name, c := range map[string]struct {
		v    *Volume
		want raid.DiskSet
	}{
		"a migration": {moving(t).vol(), raid.DiskSet{4}},
		"a growth":    {growsAside(t, levelMoves).vol(), raid.DiskSet{3, 4}},
	} {
		expect(t, name, pending(c.v), []raid.DiskSet{c.want})
		expect(t, name+": on a new disk", c.v.AllocatesOn(4), true)
		expect(t, name+": on an old disk", c.v.AllocatesOn(1), false)
		expect(t, name+": deferred", c.v.HasDeferredShards(4), false)
	}

	m := mapped(t)
	m.mustDo(raid.VolumeCommand{Kind: raid.CmdStale, Disk: 3})
	for name, c := range map[string]struct {
		deferred raid.DiskSet
		disk     raid.DiskID
		want     bool
	}{
		"it has missed a part":   {raid.DiskSet{3}, 3, true},
		"another disk has":       {raid.DiskSet{2}, 3, false},
		"it is in sync again":    {raid.DiskSet{2}, 2, false},
		"it has left the volume": {raid.DiskSet{9}, 9, false},
	} {
		m.vol().Pool.Deferred = []DeferredShards{{Gen: 5, Disks: c.deferred}}
		expect(t, name, m.vol().HasDeferredShards(c.disk), c.want)
	}
}

func TestWhenAVolumeIsDefragmented(t *testing.T) {
	m := mapped(t).upgraded()
	expect(t, "automatically on flash", m.vol().AutoDefragments(m.s), false)
	m.s.Disk(1).Class = ClassHDD
	expect(t, "on a hard disk", m.vol().AutoDefragments(m.s), true)
	m.s.Defaults.ManualDefragment = true
	expect(t, "when that is turned off", m.vol().AutoDefragments(m.s), false)
	expect(t, "during an upgrade", tokenState(int(capDefragment)-1).AutoDefragments(), false)
	for want, state := range map[string]func(*Volume){
		"":                                     func(*Volume) {},
		"the volume has lost blocks":           func(v *Volume) { v.Data.LostRows = 1 },
		"the volume is returning unused space": func(v *Volume) { v.Pool.Shrink = &Shrink{Stage: ShrinkLeaving} },
		"the volume is allocating more space":  func(v *Volume) { v.Growth = &Growth{} },
		"the volume is migrating":              func(v *Volume) { v.Data.Dests = []raid.DestShard{{}} },
		"the volume is degraded":               func(v *Volume) { v.Data.Members[0].InSync = false },
	} {
		v := roundTrip(t, m.s).Volume(1)
		state(v)
		expect(t, "it waits", v.DefragmentWaitsFor(), want)
	}
}

func TestAMachineGoesByItsHostNameUnlessThatIsAmbiguous(t *testing.T) {
	first := Node{ID: 1, Name: "n1", Host: "h", Machine: Machine{Name: "id1"}}
	for name, c := range map[string]struct {
		other Node
		want  string
	}{
		"another host":          {Node{ID: 2, Host: "g"}, "h"},
		"the same machine":      {Node{ID: 2, Host: "h", Machine: first.Machine}, "h"},
		"the same host name":    {Node{ID: 2, Host: "h"}, "n1"},
		"a machine of the name": {Node{ID: 2, Machine: Machine{Name: "h", Named: true}}, "n1"},
	} {
		expect(t, name, Machines{first, c.other}.Name(1), c.want)
	}
	expect(t, "a removed node", Machines{first}.Name(9), "9")
}

func TestANewClusterAwaitsItsNodesUntilAVolumeIsCreated(t *testing.T) {
	m := newClusterAt(t, MaxFeatureLevel, 1, 1).all(&AwaitNodes{Count: 2},
		&NodeJoin{Name: "n2", Node: infoAt(2, MaxFeatureLevel)}, &NodeBoot{Node: 2, Info: infoAt(2, MaxFeatureLevel)})
	expect(t, "after one has started", AwaitedNodes(m.s), 1)
	expect(t, "after a volume", AwaitedNodes(m.all(createCmd(1, 1, 0, 64)).s), 0)
}

// The pool has two parts of 512 MiB. The thin volume has 1 TiB, and the thick one 256 MiB.
func TestWhenAPoolCanDoWithoutItsLastPart(t *testing.T) {
	for name, c := range map[string]struct {
		thick   bool
		freeMiB uint64
		fits    bool
	}{
		"a sixteenth would be free":      {false, 512 + 33, true},
		"less would":                     {false, 512 + 31, false},
		"all of a thick volume fits":     {true, 512 + 1, true},
		"no reserve for its map is left": {true, 512, false},
	} {
		p := &Pool{SizeBytes: 1 << 40}
		if c.thick {
			p = &Pool{SizeBytes: 256 << 20, Home: 256 * blocksPerMiB}
		}
		p.Parts = []uint64{p.Home + 512*blocksPerMiB, p.Home + 1024*blocksPerMiB}
		expect(t, name, (&Volume{Pool: p}).FitsInParts(1, PoolUse{FreeBytes: c.freeMiB << 20}), c.fits)
	}
}

func TestALateTrashPeriodDoesNotStart(t *testing.T) {
	m := grouped(t).withTrash()
	m.all(m.deletionIn(DeleteNormally, 3))
	m.s.Volume(3).Trash.SinceMs = 0
	ver := m.s.Volume(3).Data.Ver
	m.tries(verdicts{
		"in time":                {&StartTrashPeriod{Vol: 3, Ver: ver}, nil},
		"of an earlier deletion": {&StartTrashPeriod{Vol: 3, Ver: ver - 1}, errStale},
		"of a live volume":       {&StartTrashPeriod{Vol: 1}, errStale},
		"of a purged volume":     {&StartTrashPeriod{Vol: 9}, errStale},
	})
	m.refusesWith(&Undelete{Vol: 1}, "is not in the trash")
}
