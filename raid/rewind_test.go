package raid

import "testing"

func requestRewind(gone, to DiskSet) step {
	return func(v *Volume) (*Volume, error) { return v.RequestRewind(gone, to) }
}

func requestSalvage(keep ...DiskID) step {
	return func(v *Volume) (*Volume, error) { return v.RequestSalvage(keep) }
}

// rewindTo is the Activate of a rewind or a salvage. The disks have last started epoch 4.
func rewindTo(end, parityFrom Seq, disks ...DiskID) step {
	return propose(VolumeCommand{Kind: CmdActivate, Rewind: true, F: disks, End: end, ParityFrom: parityFrom,
		Begun: []Epoch{4}})
}

var (
	takeOverToRewind = edit(func(v *Volume) { v.Epoch, v.Active = v.RewindEpoch(), false })
	toStaleDisks     = requestRewind(DiskSet{1, 2}, DiskSet{3, 4})
)

// halfStale returns a 2+2 volume whose disks 3 and 4 were dropped together.
func halfStale(t *testing.T) *Volume {
	return steps{drop(3, 8), drop(4, 8)}.on(t, newVolume(2, 2, DiskSet{1, 2, 3, 4}))
}

func TestWhenAVolumeMayBeRewound(t *testing.T) {
	cancel := propose(VolumeCommand{Kind: CmdRelease, Rewind: true})
	release := propose(VolumeCommand{Kind: CmdRelease})
	outcomes{
		"to the stale disks":       {steps{toStaleDisks}, nil},
		"although no disk is lost": {steps{requestRewind(nil, DiskSet{3, 4})}, ErrEnough},
		"to a lost disk":           {steps{requestRewind(DiskSet{1, 2}, DiskSet{1, 3})}, ErrSet},
		"to too few disks":         {steps{requestRewind(DiskSet{1, 2}, DiskSet{3})}, ErrTooFew},
		"to a damaged disk":        {steps{damage(4), toStaleDisks}, ErrSet},
		"while unsure":             {steps{takeOver, becomeUnsure, toStaleDisks}, ErrSet},
		"during a forced recovery": {steps{acceptLoss, toStaleDisks}, ErrSet},
		"during a cutover":         {steps{edit(func(v *Volume) { v.Swapped = true }), toStaleDisks}, ErrSet},
		"with holes":               {steps{edit(func(v *Volume) { v.Holes = true }), toStaleDisks}, ErrSet},

		"as requested":          {steps{toStaleDisks, release, takeOverToRewind, rewindTo(8, 0, 3, 4)}, nil},
		"without a request":     {steps{takeOverToRewind, rewindTo(8, 0, 3, 4)}, ErrSet},
		"after a cancellation":  {steps{toStaleDisks, cancel, takeOverToRewind, rewindTo(8, 0, 3, 4)}, ErrSet},
		"in the next epoch":     {steps{toStaleDisks, takeOver, rewindTo(8, 0, 3, 4)}, ErrEpoch},
		"with other disks":      {steps{toStaleDisks, takeOverToRewind, rewindTo(8, 0, 1, 3)}, ErrSet},
		"with one of the disks": {steps{toStaleDisks, takeOverToRewind, rewindTo(8, 0, 3)}, ErrSet},
		"to an empty volume":    {steps{toStaleDisks, takeOverToRewind, rewindTo(0, 0, 3, 4)}, ErrSet},
		"as if for a salvage":   {steps{toStaleDisks, takeOverToRewind, rewindTo(8, 7, 3, 4)}, ErrSet},
	}.check(t, halfStale(t))
}

func TestARewindDiscardsAllLaterWrites(t *testing.T) {
	v := steps{toStaleDisks, takeOverToRewind, rewindTo(8, 0, 3, 4)}.on(t, halfStale(t))
	expect(t, "members", v.Members, []Member{{Disk: 1, Since: 5}, {Disk: 2, Since: 5},
		{Disk: 3, InSync: true, Since: v.Epoch}, {Disk: 4, InSync: true, Since: v.Epoch}})
	expect(t, "a commit of a lost disk is discarded", Discarded(v.Hist, 4, 9), true)
	expect(t, "rewinds and salvages", [2]uint32{v.Rewinds, v.Salvages}, [2]uint32{1, 0})
}

func TestKeepingTheOriginalSideOfAForkRestoresItsCommits(t *testing.T) {
	keep := func(v *Volume) (*Volume, error) { return v.KeepSide(DiskSet{3, 4}) }
	v := steps{findFork, keep, takeOverToRewind, rewindTo(12, 0, 3, 4)}.on(t, halfStale(t))
	expect(t, "forked", v.Forked(), false)
	expect(t, "the original commits are discarded", Discarded(v.Hist, 4, 12), false)
	expect(t, "the epoch of the restored disks is void", Void(v.Hist, 5), true)
}

func TestWhenAVolumeMayBeSalvaged(t *testing.T) {
	outcomes{
		"from stale and in-sync disks": {steps{requestSalvage(1, 3)}, nil},
		"a forked volume":              {steps{findFork, requestSalvage(1, 3)}, ErrForked},
		"from a damaged disk":          {steps{damage(3), requestSalvage(1, 3)}, ErrSet},
		"from too few disks":           {steps{requestSalvage(1)}, ErrTooFew},
		"trusting its parity":          {steps{requestSalvage(1, 3), takeOverToRewind, rewindTo(9, 0, 1, 3)}, ErrSet},
	}.check(t, halfStale(t))
}

func TestASecondSalvageKeepsTheUnfinishedWorkOfTheFirst(t *testing.T) {
	v := steps{requestSalvage(1, 3), takeOverToRewind, rewindTo(9, 7, 1, 3),
		requestSalvage(1, 3), takeOverToRewind, rewindTo(30, 25, 1, 3)}.on(t, halfStale(t))
	expect(t, "parity is recomputed from", v.ParityFrom, 7)
	expect(t, "salvages", v.Salvages, 2)
	expect(t, "a disk must have earlier batches", v.HadDiskIn(1, v.Epoch-1), false)
}
