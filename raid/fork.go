package raid

import (
	"cmp"
	"errors"
	"slices"
)

// A takeover that hears only restored disks may end an epoch below its last committed batch. The
// volume's history then has two sides: the original disks hold the lost batches, and the restored
// ones all writes since. An original disk refuses to be changed, and the volume stops until one
// side is discarded (docs/dev/lost-state.md).

// ErrForked says that a command has to wait until an operator has chosen one side of a fork.
var ErrForked = errors.New("its disks hold two different histories")

// Fork says that a disk knows of commits beyond the recorded end of an epoch.
type Fork struct {
	Disk   DiskID `json:"disk"`
	Epoch  Epoch  `json:"epoch"`  // the last one that the disk has started
	Commit Seq    `json:"commit"` // the disk's commit point
}

// Sides counts the batches that only one side of a fork has.
type Sides struct {
	Original Seq `json:"original"`
	Restored Seq `json:"restored"`
}

// Forked reports whether the volume is stopped by a Fork.
func (v *Volume) Forked() bool { return v.Fork != Fork{} }

// Protection tells a disk which committed writes it must not discard.
type Protection struct {
	From  Epoch // an operator may have accepted a loss in earlier epochs; 0: in any epoch
	Since Epoch // as in Member
	Hist  []HistRange
}

// Covers reports whether a disk has commits that the history lacks, and whose loss no operator has
// accepted. list is the disk's in-sync list, if that is known.
func (p Protection) Covers(f Fork, list *InSyncList) bool {
	end, closed := EndOf(p.Hist, f.Epoch)
	// The disk's epoch belongs to another Raft history, such as that of a recovery drill.
	foreign := (end == 0 && f.Epoch > p.Since) || (p.Since > 0 && list.Forgotten(f.Disk, p.Since))
	return p.From > 0 && f.Epoch >= p.From && closed && f.Commit > end && !foreign
}

// AwaitsWipe reports whether a disk has started an epoch only in order to be wiped. Until then it
// keeps a commit point that may count discarded writes, and so proves nothing about that epoch.
func AwaitsWipe(d DiskID, start Epoch, damaged bool, list *InSyncList) bool {
	inSync := list == nil || (list.Epoch == start && list.In.Has(d))
	return damaged && !inSync
}

// Protection returns the protection of disk d, which need not belong to the volume any more.
func (v *Volume) Protection(d DiskID) Protection {
	m := v.Member(d)
	judgedByTakeover := v.Unsure && m != nil // Raft may have forgotten the end of its epoch
	if (judgedByTakeover || v.acceptsLoss()) && !v.Forked() {
		return Protection{}
	}
	p := Protection{From: v.ProtectedFrom, Hist: v.Hist}
	if m != nil {
		p.Since = m.Since
		p.From = cmp.Or(p.From, v.inferProtection(m))
	}
	return p
}

// Loses reports whether continuing the volume would discard the commits that f describes.
func (v *Volume) Loses(f Fork) bool { return v.Protection(f.Disk).Covers(f, nil) }

// acceptsLoss reports whether the next Activate may discard writes at an operator's request. Being
// unsure is not enough: a disk's image can contradict Raft too, and no operator has seen that.
// Below feature level 16, only the epochs that a recovery skips tell the two apart.
func (v *Volume) acceptsLoss() bool {
	recovered := v.Unsure && !v.Contradicted && v.Epoch >= v.LastActive+skippedEpochs
	return recovered || v.Forced || len(v.GoneForGood) > 0 || len(v.RewindTo) > 0
}

// inferProtection stands in for ProtectedFrom below feature level 15. Every way to accept a loss
// leaves a trace: recoveries and rewinds skip epochs, and forcing makes disks stale as of 0.
func (v *Volume) inferProtection(m *Member) Epoch {
	if m.InSync || m.Since < v.ForcedIn || v.LastActive >= m.Since+skippedEpochs {
		return 0
	}
	seemsUnwritten := len(v.Hist) == 1 && v.Hist[0].End == 0
	if seemsUnwritten || (m.Stale > 0 && !Void(v.Hist, m.Since)) {
		return m.Since
	}
	return 0
}

// Protect updates ProtectedFrom in v, which is the result of an Activate of before.
func (v *Volume) Protect(before *Volume) {
	switch {
	case before.acceptsLoss():
		v.ProtectedFrom = v.Epoch
	case v.ProtectedFrom == 0:
		v.ProtectedFrom = max(before.LastActive, 1)
		for i := range v.Members {
			if from := v.inferProtection(&v.Members[i]); from > 0 {
				v.ProtectedFrom = min(v.ProtectedFrom, from)
			}
		}
	}
}

// OriginalSide returns a forked volume with the history that its original disks know: the epoch of
// the fork has not ended.
func (v *Volume) OriginalSide() *Volume {
	n := v.Clone()
	n.LastActive = v.Fork.Epoch
	n.Hist = slices.DeleteFunc(n.Hist, func(h HistRange) bool { return h.From >= v.Fork.Epoch })
	if len(n.Hist) > 0 {
		n.Hist[len(n.Hist)-1].To = v.Fork.Epoch - 1
	}
	return n
}

// ForkPoint returns the last batch that both sides of a fork have.
func (v *Volume) ForkPoint() Seq {
	end, _ := EndOf(v.Hist, v.Fork.Epoch)
	return end
}

// KeepSide returns the volume after an operator's decision about disks that went back in time. The
// next owner rewinds the volume to the disks in to. Without any, the original side of a fork is
// discarded.
func (v *Volume) KeepSide(to DiskSet) (*Volume, error) {
	n := v.Clone()
	n.Ver++
	n.RewindTo, n.Salvage = to, false
	switch {
	case len(to) == 0 && v.Forked():
		n.ProtectedFrom = v.Fork.Epoch + 1
		n.Fork = Fork{}
	case v.Active && !v.Forked():
		return nil, ErrActive
	case !to.SubsetOf(v.RewindCandidates()):
		return nil, ErrSet
	case !v.EveryExtentKeeps(to):
		return nil, ErrTooFew
	}
	return n, nil
}
