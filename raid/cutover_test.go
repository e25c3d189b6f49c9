package raid

import "testing"

// These steps apply to twoPlusOne.
var (
	// migrateTo4 gives the shards on disk 3 destination shards, with 12 regions in all.
	migrateTo4 = edit(func(v *Volume) {
		to := Placement{Disk: 4, Gen: 8}
		v.Dests = []DestShard{{Extent: 0, Position: 2, Placement: to}, {Extent: 1, Position: 2, Placement: to}}
		v.Members = append(v.Members, Member{Disk: 4, InSync: true, Since: 5, Came: 5})
	})
	// convertToMirror begins a change to 1+1 on disks 4 and 5, with 24 regions to copy.
	convertToMirror = edit(func(v *Volume) {
		v.Recoding.Layout = Layout{K: 1, M: 1, UnitBytes: v.Layout.UnitBytes}
		for i := range 4 {
			to := Placement{Disk: DiskID(4 + i%2), Gen: 8}
			v.Dests = append(v.Dests, DestShard{Extent: uint32(i / 2), Position: i % 2, Placement: to, Regions: 12})
		}
		v.Members = append(v.Members, Member{Disk: 4, InSync: true}, Member{Disk: 5, InSync: true})
	})
	grow    = edit(func(v *Volume) { v.Extents = append(v.Extents, extentOn(DiskSet{1, 2, 3})) })
	cutOver = edit((*Volume).Exchange)
)

func copyUpTo(regions uint32) step { return propose(VolumeCommand{Kind: CmdCopied, Copied: regions}) }

func TestACutoverReplacesTheSourceDisks(t *testing.T) {
	for name, c := range map[string]struct {
		begin             step
		layout            string
		needed, remaining DiskSet
	}{
		"a migration":     {migrateTo4, "2+1", DiskSet{4}, DiskSet{1, 2, 4}},
		"a layout change": {convertToMirror, "1+1", DiskSet{4, 5}, DiskSet{4, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			v := steps{c.begin, takeOver}.on(t, twoPlusOne())
			expect(t, "needed before the cutover", v.CutoverDisks(), nil)
			expect(t, "disks that leave before the cutover", len(v.Emptied()), 0)
			v = steps{cutOver}.on(t, v)
			expect(t, "needed disks", v.CutoverDisks(), c.needed)
			outcomes{"without one": {steps{activate(v.Disks().Without(4)...)}, ErrTooFew}}.check(t, v)

			v = steps{activate(v.Disks()...)}.on(t, v)
			expect(t, "disks", v.Disks(), c.remaining)
			expect(t, "layout", v.Layout.Shards(), c.layout)
			expect(t, "places", v.Places(), Places{Extents: 2, Moved: 8})
			expect(t, "extents", NewGeometry(v).Starts, NewGeometry(twoPlusOne()).Starts)
		})
	}
}

func TestWhenDestinationShardsAreReadyForTheCutover(t *testing.T) {
	for name, c := range map[string]struct {
		steps steps
		ready bool
	}{
		"there are none":            {nil, false},
		"a migration is copied":     {steps{migrateTo4, copyUpTo(12)}, true},
		"and the volume has grown":  {steps{migrateTo4, copyUpTo(12), grow}, true},
		"they are the old shards":   {steps{migrateTo4, copyUpTo(12), takeOver, cutOver}, false},
		"a layout change is copied": {steps{convertToMirror, copyUpTo(24)}, true},
		"except for a later extent": {steps{convertToMirror, copyUpTo(24), grow}, false},
	} {
		expect(t, name, c.steps.on(t, twoPlusOne()).Full(), c.ready)
	}
}

func TestWhichDisksCanServeAVolumeAfterACutover(t *testing.T) {
	for name, c := range map[string]struct {
		steps      steps
		disks      DiskSet
		now, later bool // by a cutover now; or unnoticed, since this state was saved
	}{
		"k disks, no migration":        {nil, DiskSet{1, 2}, false, true},
		"a source and the destination": {steps{migrateTo4, copyUpTo(12)}, DiskSet{1, 4}, true, true},
		"while it is being copied":     {steps{migrateTo4, copyUpTo(11)}, DiskSet{1, 4}, false, true},
		"without the destination":      {steps{migrateTo4, copyUpTo(12)}, DiskSet{1, 2}, false, true},
		"the destination alone":        {steps{migrateTo4, copyUpTo(12)}, DiskSet{4}, false, false},
		"a mirror that lacks a part":   {steps{convertToMirror, copyUpTo(24), grow}, DiskSet{4, 5}, false, false},
	} {
		v := c.steps.on(t, twoPlusOne())
		expect(t, name+": now", v.EndsBy(c.disks), c.now)
		expect(t, name+": later", v.MayGoOn(c.disks), c.later)
	}
}

// A resync fills the destination shards of a migration, but not those of a layout change.
func TestCopiedRegionsCountOnlyIfNoDestinationMissedAWrite(t *testing.T) {
	type progress struct {
		copied, had uint32
		asOf        Seq
	}
	all := activate(1, 2, 3, 4, 5)
	for name, c := range map[string]struct {
		begin step
		then  steps
		want  progress
	}{
		"a takeover":            {convertToMirror, steps{takeOver, all}, progress{10, 0, 0}},
		"an unsure takeover":    {convertToMirror, steps{takeOver, becomeUnsure, all}, progress{}},
		"a forced recovery":     {convertToMirror, steps{acceptLoss, takeOver, all}, progress{}},
		"a source returns":      {convertToMirror, steps{drop(3, 15), resync(3)}, progress{10, 0, 0}},
		"a destination returns": {convertToMirror, steps{drop(4, 15), resync(4)}, progress{0, 10, 15}},
		"and then another": {convertToMirror, steps{drop(4, 15), resync(4), drop(5, 18), resync(5)},
			progress{0, 10, 15}},
		"and then sources are lost": {convertToMirror,
			steps{drop(4, 15), resync(4), force(false, 1, 2), takeOver, activate(3, 4, 5)}, progress{0, 0, 15}},

		"migration: it returns": {migrateTo4, steps{drop(4, 15), resync(4)}, progress{10, 0, 0}},
		"migration: unsure":     {migrateTo4, steps{takeOver, becomeUnsure, activate(1, 2, 3, 4)}, progress{10, 0, 0}},
		"migration: forced":     {migrateTo4, steps{force(false, 1, 2), takeOver, activate(3, 4)}, progress{}},
	} {
		v := append(steps{c.begin, copyUpTo(10)}, c.then...).on(t, twoPlusOne())
		expect(t, name, progress{v.Copied, v.Recoding.Had, v.Recoding.AsOf}, c.want)
	}
}

func TestALayoutChangePausesWhileADestinationLacksWrites(t *testing.T) {
	outcomes{
		"a source is stale":         {steps{convertToMirror, drop(3, 15), copyUpTo(1)}, nil},
		"a destination is stale":    {steps{convertToMirror, drop(4, 15), copyUpTo(1)}, ErrSet},
		"it is back in this epoch":  {steps{convertToMirror, drop(4, 15), resync(4), copyUpTo(1)}, ErrSet},
		"progress may be withdrawn": {steps{convertToMirror, copyUpTo(2), drop(4, 15), copyUpTo(1)}, nil},
		"a proposal may be voided":  {steps{convertToMirror, copyUpTo(2), copyUpTo(2)}, nil},
		"a migration continues":     {steps{migrateTo4, drop(4, 15), copyUpTo(1)}, nil},
	}.check(t, twoPlusOne())
}

func TestWhichDisksReceiveTheBlocksOfARegion(t *testing.T) {
	firstExtentOnly := edit(func(v *Volume) { v.Dests = v.Dests[:1] })
	type held struct {
		role int
		gen  uint64
	}
	for name, c := range map[string]struct {
		steps steps
		disk  DiskID
		want  held
	}{
		"the source":                 {steps{migrateTo4}, 3, held{1, 1}},
		"its destination":            {steps{migrateTo4}, 4, held{1, 8}},
		"an unrelated disk":          {steps{migrateTo4}, 9, held{-1, 0}},
		"another extent's":           {steps{migrateTo4, firstExtentOnly}, 4, held{-1, 0}},
		"the source, once replaced":  {steps{migrateTo4, cutOver}, 3, held{-1, 0}},
		"a disk with another layout": {steps{convertToMirror}, 4, held{-1, 0}},
	} {
		role, gen := NewGeometry(c.steps.on(t, twoPlusOne())).Held(c.disk, RegionKey{Extent: 1, Region: 1})
		expect(t, name, held{role, gen}, c.want)
	}
}

// A disk deletes the shards that this list omits.
func TestADiskKeepsItsShardsOfBothLayouts(t *testing.T) {
	onto3 := edit(func(v *Volume) { v.Dests[0].Disk, v.Dests[2].Disk = 3, 3 })
	var extents []uint32
	for _, shard := range (steps{convertToMirror, onto3}).on(t, twoPlusOne()).ShardsOn(3) {
		extents = append(extents, shard.Extent)
	}
	expect(t, "extents", extents, []uint32{0, 0, 1, 1})
}

func TestADestinationDiskHasNoBatchesOfEarlierEpochs(t *testing.T) {
	v := steps{migrateTo4}.on(t, twoPlusOne())
	expect(t, "before it came", v.HadDiskIn(4, 4), false)
	expect(t, "since it came", v.HadDiskIn(4, 5), true)
	expect(t, "a disk that has left", v.HadDiskIn(9, 4), true)
	expect(t, "extents with another layout", v.Recoded(), 0)
}

func TestWhichPlacementsOnTheDisksContradictRecoveredMetadata(t *testing.T) {
	withPool := edit(func(v *Volume) { v.Pooled = 6 })
	for name, c := range map[string]struct {
		steps                steps
		onDisk               Places
		elsewhere, lacksPool bool
	}{
		"the same":                      {steps{migrateTo4, withPool}, Places{2, 0, 8, 6}, false, false},
		"none is recorded":              {steps{migrateTo4, withPool}, Places{}, false, false},
		"an unknown cutover":            {steps{acceptLoss}, Places{Extents: 2, Moved: 9}, true, false},
		"an unknown migration":          {nil, Places{Extents: 2, Moving: 9}, true, false},
		"whose writes may be discarded": {steps{acceptLoss}, Places{Extents: 2, Moving: 9}, false, false},
		"a growth that was not used":    {nil, Places{Extents: 1}, false, false},
		"an unknown block map":          {nil, Places{Extents: 3, Pooled: 9}, true, true},
		"a block map that has shrunk":   {steps{withPool}, Places{Extents: 1, Pooled: 6}, true, true},
	} {
		v := c.steps.on(t, twoPlusOne())
		expect(t, name+": elsewhere", v.Elsewhere(c.onDisk), c.elsewhere)
		expect(t, name+": lacks extents", v.LacksPool(c.onDisk), c.lacksPool)
	}
}
