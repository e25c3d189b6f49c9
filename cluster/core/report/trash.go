package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
)

// addTrash says of each volume what its deletion would do, or has done.
func (w *View) addTrash(out *Status) {
	s := w.wholeState()
	out.TrashSeconds = s.Defaults.TrashSeconds
	var clones membership.CloneIndex
	for i, v := range w.State.Volumes {
		x := &out.Volumes[i]
		x.Protected, x.TrashSeconds = v.Protected(), s.TrashPeriod(v)
		t := v.Trash
		if t == nil {
			continue
		}
		x.Trash = &api.Trash{Name: t.Name, PeriodSeconds: t.Seconds}
		if t.SinceMs != 0 {
			// A deletion that is dated in the future expires within one period: see trashStep.
			x.Trash.ExpiresMs = min(t.SinceMs, cmp.Or(w.WallMs, t.SinceMs)) + t.Seconds*1000
		}
		if clones == nil {
			clones = membership.IndexClones(s.Volumes)
		}
		if own := clones[v.ID()]; len(own) > 0 {
			x.Trash.NeededBy = "its clones: " + membership.ShortList(own.Names())
		} else if (&membership.Delete{Vol: v.ID()}).CheckGroups(s) != nil {
			x.Trash.NeededBy = "a group snapshot"
		}
	}
}

// SplitTrash returns the volumes that are outside the trash, and those that are in it.
func SplitTrash(volumes []VolumeStatus) (live, trashed []VolumeStatus) {
	live, trashed = []VolumeStatus{}, []VolumeStatus{}
	for i := range volumes {
		if v := &volumes[i]; v.Trash == nil {
			live = append(live, *v)
		} else {
			trashed = append(trashed, *v)
		}
	}
	return live, trashed
}

// trashBytes returns the volume's allocated space if it is in the trash, and otherwise 0.
func (v *VolumeStatus) trashBytes() uint64 {
	if v.Trash == nil {
		return 0
	}
	return v.AllocatedBytes
}

// DeleteCommand returns the command line that deletes the volume, or purges it from the trash.
func (v *VolumeStatus) DeleteCommand() string {
	if v.Trash != nil {
		return refusal.Command("volume", "delete", "--purge", v.Name)
	}
	return refusal.Command("volume", "delete", v.Address)
}

const holderTrash = "trash"

func trashHolder(v *VolumeStatus) Holder {
	return Holder{Kind: holderTrash, Volume: v.Address, Name: v.Name, Bytes: v.AllocatedBytes,
		What: "deleted volume " + v.Trash.Name + " in the trash", Released: ReleasedNever,
		Do: v.DeleteCommand()}
}

// TrashAdvice returns the first remedy for full disks, or "" if the trash holds nothing on them. c
// may be nil.
func (c *Capacity) TrashAdvice() string {
	if c == nil || c.TrashBytes == 0 {
		return ""
	}
	held := slices.DeleteFunc(slices.Clone(c.Holders), func(h Holder) bool { return h.Kind != holderTrash })
	const named = 4
	command := "clade volume delete --purge VOLUME (see clade volume trash)"
	if len(held) <= named {
		words := []any{"volume", "delete", "--purge"}
		for i := range held {
			words = append(words, held[i].Name)
		}
		command = refusal.Command(words...)
	}
	return fmt.Sprintf("empty the trash, which holds %s in %s: %s", humanize.IBytes(c.TrashBytes),
		count(uint64(len(held)), "deleted volume"), command)
}

// trashFirst puts the trash before the other remedies for full disks.
func (c *Capacity) trashFirst(remedies string) string {
	if advice := c.TrashAdvice(); advice != "" {
		return advice + "; or " + remedies
	}
	return remedies
}
