package raid

import "testing"

func TestWhenAVolumeMayBeForced(t *testing.T) {
	outcomes{
		"two of three disks are lost":     {steps{force(false, 1, 2)}, nil},
		"one is lost":                     {steps{force(false, 1)}, ErrEnough},
		"one is lost and one is stale":    {steps{drop(3, 15), force(false, 1)}, nil},
		"a disk of another volume":        {steps{force(false, 1, 2, 9)}, ErrSet},
		"a forked volume":                 {steps{findFork, force(false, 1, 2)}, ErrForked},
		"only a stale disk is left":       {steps{drop(3, 15), force(false, 1, 2)}, ErrNothingLeft},
		"its old data is accepted":        {steps{drop(3, 15), force(true, 1, 2)}, nil},
		"it may have been resynced":       {steps{drop(3, 15), takeOver, becomeUnsure, force(false, 1, 2)}, nil},
		"one is lost, while unsure":       {steps{takeOver, becomeUnsure, force(false, 1)}, nil},
		"none is lost, while unsure":      {steps{takeOver, becomeUnsure, force(false)}, ErrEnough},
		"only a destination disk is left": {steps{migrateTo4, force(false, 1, 2, 3)}, ErrNothingLeft},
	}.check(t, twoPlusOne())
}

func TestAForcedTakeoverNeedsAllThatIsLeftOfAnExtent(t *testing.T) {
	v := steps{force(false, 1, 2), takeOver}.on(t, newVolume(2, 1, DiskSet{1, 2, 3}, DiskSet{4, 5, 6}))
	outcomes{
		"all remaining disks":                 {steps{activate(3, 4, 5, 6)}, nil},
		"the intact extent is degraded":       {steps{activate(3, 4, 5)}, nil},
		"the intact extent has too few":       {steps{activate(3, 4)}, ErrTooFew},
		"the last disk of an extent is away":  {steps{activate(4, 5, 6)}, ErrTooFew},
		"a lost disk is back instead of that": {steps{activate(1, 4, 5, 6)}, ErrTooFew},
	}.check(t, v)
}

func TestAForcedVolumeIsShortUntilKDisksAreInSync(t *testing.T) {
	for name, oldData := range map[string]bool{"with errors": false, "with old data": true} {
		v := steps{force(oldData, 1, 2), takeOver, activate(3)}.on(t, newVolume(3, 0, DiskSet{1, 2, 3}))
		expect(t, name+": forced in", v.ForcedIn, v.Epoch)
		v = steps{resync(1)}.on(t, v)
		expect(t, name+": short with two disks", v.Short(), true)
		expect(t, name+": old data counts", v.OldData, oldData)
		v = steps{resync(2)}.on(t, v)
		expect(t, name+": short with three disks", v.Short(), false)
		expect(t, name+": old data still counts", v.OldData, false)
		expect(t, name+": holes", v.Holes, true)
		v = steps{propose(VolumeCommand{Kind: CmdWhole})}.on(t, v)
		expect(t, name+": holes after a restore", v.Holes, false)
	}
}

func TestOnlyAMirrorKeepsWholeOldCopies(t *testing.T) {
	mirrored := newVolume(1, 1, DiskSet{1, 2})
	expect(t, "a healthy mirror", mirrored.KeepsOldCopies(), false)
	expect(t, "a forced mirror", steps{drop(2, 15), force(true, 1)}.on(t, mirrored).KeepsOldCopies(), true)
	expect(t, "a forced 2+1", steps{force(true, 1, 2)}.on(t, twoPlusOne()).KeepsOldCopies(), false)
}

// Each disk of the 2+1 volume holds a third of its 24 MiB as data blocks.
func TestHowMuchAForcePutsAtRisk(t *testing.T) {
	for name, c := range map[string]struct {
		v          *Volume
		whole, old DiskSet
		mib        uint64
	}{
		"all disks":                  {twoPlusOne(), DiskSet{1, 2, 3}, nil, 0},
		"k disks":                    {twoPlusOne(), DiskSet{1, 3}, nil, 0},
		"one disk":                   {twoPlusOne(), DiskSet{2}, nil, 16},
		"and a stale disk":           {twoPlusOne(), DiskSet{2}, DiskSet{3}, 8},
		"and two, but one is erased": {twoPlusOne(), DiskSet{2}, DiskSet{1, 3}, 8},
		"no disk":                    {twoPlusOne(), nil, nil, 24},
		"an old copy of a mirror":    {newVolume(1, 1, DiskSet{1, 2}), nil, DiskSet{2}, 0},
	} {
		expect(t, name, c.v.AtRisk(c.whole, c.old), c.mib<<20)
	}
}
