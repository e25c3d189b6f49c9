package raid

import "testing"

func TestWhichCommandsOfAnOwnerApply(t *testing.T) {
	verbatim := func(c VolumeCommand) step { return func(v *Volume) (*Volume, error) { return v.Apply(c) } }
	dropIn := func(e Epoch, ver uint64) step {
		return verbatim(VolumeCommand{Kind: CmdStale, Epoch: e, Ver: ver, Disk: 3})
	}
	withLiar := propose(VolumeCommand{Kind: CmdActivate, F: DiskSet{1, 2}, Z: DiskSet{2}})
	beyondEnd := propose(VolumeCommand{Kind: CmdActivate, F: DiskSet{1, 2}, C0: 23, End: 22})
	trim := propose(VolumeCommand{Kind: CmdHistTrim, Upto: 1})
	outcomes{
		"the owner drops a disk":        {steps{dropIn(5, 7)}, nil},
		"its predecessor does":          {steps{dropIn(4, 7)}, ErrEpoch},
		"its predecessor releases":      {steps{verbatim(VolumeCommand{Kind: CmdRelease, Epoch: 4})}, ErrEpoch},
		"a delayed drop after a resync": {steps{dropIn(5, 7), resync(3), dropIn(5, 7)}, ErrVersion},
		"a drop during the takeover":    {steps{takeOver, drop(3, 15)}, ErrNotActive},
		"a disk of another volume":      {steps{drop(9, 15)}, ErrSet},
		"a second stale disk":           {steps{drop(3, 15), drop(2, 16)}, ErrTooFew},
		"a stale and a damaged disk":    {steps{drop(3, 15), damage(2)}, ErrTooFew},
		"a resync of an in-sync disk":   {steps{resync(3)}, ErrSet},
		"a trim without a history":      {steps{edit(func(v *Volume) { v.Hist = nil }), trim}, ErrSet},

		"a takeover with k disks":       {steps{takeOver, activate(1, 2)}, nil},
		"with fewer":                    {steps{takeOver, activate(1)}, ErrTooFew},
		"with fewer, while unsure":      {steps{takeOver, becomeUnsure, activate(1)}, ErrTooFew},
		"twice in an epoch":             {steps{takeOver, activate(1, 2), activate(1, 2)}, ErrActive},
		"of a forked volume":            {steps{findFork, takeOver, activate(1, 2, 3)}, ErrForked},
		"with a disk that lost writes":  {steps{takeOver, withLiar}, ErrSet},
		"that cuts off committed data":  {steps{takeOver, beyondEnd}, ErrSet},
		"forced, with the last disk":    {steps{force(false, 1, 2), takeOver, activate(3)}, nil},
		"forced, without the last disk": {steps{force(false, 1, 2), takeOver, activate()}, ErrTooFew},
		"forced while unsure":           {steps{takeOver, becomeUnsure, force(false, 1), activate(3)}, nil},
	}.check(t, twoPlusOne())
}

// A resync copies only the changes after the stale point, so a point that is too high loses data.
func TestFromWhereADiskIsResynced(t *testing.T) {
	salvaging := edit(func(v *Volume) { v.ParityFrom = 12 })
	salvaged := propose(VolumeCommand{Kind: CmdSalvaged})
	asLiar := propose(VolumeCommand{Kind: CmdActivate, F: DiskSet{1, 2}, Z: DiskSet{3}, C0: 20, End: 22})
	for name, c := range map[string]struct {
		steps steps
		want  Seq
	}{
		"dropped":                       {steps{drop(3, 15)}, 15},
		"dropped again during a resync": {steps{drop(3, 15), drop(3, 18)}, 15},
		"dropped again after a resync":  {steps{drop(3, 15), resync(3), drop(3, 18)}, 18},
		"found damaged while stale":     {steps{drop(3, 15), damage(3)}, 0},
		"dropped during a salvage":      {steps{salvaging, drop(3, 15)}, 0},
		"dropped after a salvage":       {steps{salvaging, salvaged, drop(3, 15)}, 15},
		"absent in a takeover":          {steps{takeOver, activate(1, 2)}, 20},
		"absent during a salvage":       {steps{salvaging, takeOver, activate(1, 2)}, 0},
		"stale, then absent":            {steps{drop(3, 15), takeOver, activate(1, 2)}, 15},
		"damaged, then absent":          {steps{damage(3), takeOver, activate(1, 2)}, 0},
		"stale, while unsure":           {steps{drop(3, 15), takeOver, becomeUnsure, activate(1, 2)}, 15},
		"a resync that Raft forgot":     {steps{damage(3), takeOver, becomeUnsure, activate(1, 2)}, 20},
		"it has lost writes":            {steps{takeOver, asLiar}, 0},
		"declared lost":                 {steps{force(false, 2, 3), takeOver, activate(1)}, 0},
	} {
		m := c.steps.on(t, twoPlusOne()).Member(3)
		expect(t, name+": in sync", m.InSync, false)
		expect(t, name, m.Stale, c.want)
	}
}

func TestOnlyADiskWithUsableContentsCountsAsStale(t *testing.T) {
	v := steps{drop(2, 15), damage(3)}.on(t, newVolume(1, 2, DiskSet{1, 2, 3}))
	expect(t, "a dropped disk", v.AnyStale(DiskSet{1, 2}), true)
	expect(t, "an in-sync and a damaged disk", v.AnyStale(DiskSet{1, 3}), false)
}

func TestLostRowsAreRememberedAcrossATakeover(t *testing.T) {
	v := steps{propose(VolumeCommand{Kind: CmdLost, LostRows: 4}), takeOver, activate(1, 2, 3)}.on(t, twoPlusOne())
	expect(t, "lost rows", v.LostRows, 4)
}
