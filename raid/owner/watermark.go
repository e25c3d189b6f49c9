package owner

import "clade/raid"

// watermark returns what a disk that is being dropped has confirmed in this epoch.
func (x *disk) watermark(epoch raid.Epoch) raid.Watermark {
	stored := raid.InSyncList{No: x.list.storedNo}
	return raid.Watermark{Seq: min(x.chain.touch, x.chain.confirmed), Epoch: epoch, Steps: stored.Steps()}
}

// watermarks returns what the reports prove about the disks that an Activate leaves out. It is the
// evidence by which liars would have judged them, had they answered.
func (f *fencing) watermarks(v *raid.Volume, c *raid.VolumeCommand) map[raid.DiskID]raid.Watermark {
	absent := v.InSync().Minus(c.F).Minus(c.Z)
	if len(absent) == 0 || v.Forced || c.Rewind {
		return nil
	}
	var kept []diskReport
	for _, d := range c.F {
		if !f.lacks(d) {
			kept = append(kept, *f.of(d))
		}
	}
	list := newestList(kept)
	committed := f.keptRecords(v, c.F, f.choice.c0)
	out := map[raid.DiskID]raid.Watermark{}
	for _, d := range absent {
		var w raid.Watermark
		if list != nil && list.In.Has(d) && stepsStoredByAll(list) > 0 {
			w = raid.Watermark{Epoch: list.Epoch, Steps: stepsStoredByAll(list)}
		}
		for _, id := range committed {
			if !v.Unsure && id.Parts.Has(d) && v.HadDiskIn(d, id.Epoch) {
				w.Seq = max(w.Seq, id.Seq)
			}
		}
		for _, witness := range kept {
			if !v.Unsure && witness.rep.Start >= v.Member(d).Since {
				w.Seq = max(w.Seq, witness.rep.AckOf(d))
			}
		}
		out[d] = w
	}
	return out
}
