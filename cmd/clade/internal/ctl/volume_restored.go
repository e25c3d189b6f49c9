package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
	"clade/raid/blockmap"
)

// The values of clade volume force --keep.
const (
	keepOriginal = "original"
	keepRestored = "restored"
)

// sidePlan is the preview of clade volume force for a volume whose disks went back in time.
type sidePlan struct {
	*forcePlan
	WentBack *report.WentBack `json:"went_back"`
	Keep     string           `json:"keep,omitempty"`
	Batches  raid.Sides       `json:"batches,omitzero"`   // of writes that only one history has
	Unheard  raid.DiskSet     `json:"unheard,omitempty"`  // disks that may hold more of them
	Salvage  bool             `json:"salvage,omitempty"`  // the disks in Rewind keep their data blocks as they are
	LeftOut  raid.DiskSet     `json:"left_out,omitempty"` // of a salvage, which loses some of their older blocks

	status *report.LocalStatus
}

// chooseSide is clade volume force for a volume whose disks went back in time.
func (r rescue) chooseSide(cmd *cobra.Command, out output, s *report.LocalStatus, flags forceFlags) error {
	v := r.volume
	p, err := r.planSides(cmd.Context(), s, flags.keep)
	if err != nil {
		return err
	}
	if flags.dryRun && p.WentBack.Forked() && flags.keep == "" {
		return out.print(cmd, p, p.write)
	}
	c, err := p.command(v, flags.oldData)
	if err != nil {
		return err
	}
	if flags.dryRun {
		if _, err := r.node.plan(cmd.Context(), c); err != nil {
			return err
		}
		return out.print(cmd, p, p.write)
	}
	if err := flags.confirm(cmd, v, "those writes", p.write); err != nil {
		return err
	}
	if err := r.node.propose(cmd.Context(), c); err != nil {
		return err
	}
	now, text, err := r.awaitSide(cmd.Context(), c)
	if err != nil {
		return err
	}
	return out.print(cmd, now, func(w io.Writer) { fmt.Fprintln(w, cli.Wrap(text, "  ", cli.Columns)) })
}

func (r rescue) planSides(ctx context.Context, s *report.LocalStatus, keep string) (*sidePlan, error) {
	v := r.volume
	survey, err := r.survey(ctx)
	if err != nil {
		return nil, err
	}
	p := &sidePlan{forcePlan: planForce(s, v), WentBack: v.WentBack, Keep: keep, Batches: survey.Sides,
		Unheard: survey.Unheard, status: s}
	p.Forcing, p.KeepRunning = nil, "" // those describe lost disks
	if p.WentBack.Forked() && keep == keepRestored {
		if v.Space != nil {
			p.Effects = []string{"Snapshots taken in that time are lost, and snapshots deleted in that time return."}
		}
		return p, nil
	}
	p.Rewind, p.NoRewind = survey.Disks, survey.Why
	if len(survey.Salvage) > 0 {
		p.Rewind, p.Salvage = survey.Salvage, true
		p.LeftOut = leftOutOfSalvage(v, survey.Salvage)
	}
	if len(p.Rewind) > 0 {
		p.Effects = rewindEffects(v, p.Clones)
	}
	return p, nil
}

// leftOutOfSalvage returns the disks whose data blocks a salvage cannot rebuild where parity may be
// outdated. Any copy of a mirror is complete.
func leftOutOfSalvage(v *report.VolumeStatus, kept raid.DiskSet) raid.DiskSet {
	if layout, ok := raid.ParseLayout(v.Layout); ok && layout.K == 1 {
		return nil
	}
	return raid.NewDiskSet(slices.Concat(v.InSync, v.Stale)...).Minus(kept)
}

// command returns the decision for Raft, or says why the flags do not make a possible one.
func (p *sidePlan) command(v *report.VolumeStatus, oldData bool) (*membership.KeepSide, error) {
	b := p.WentBack
	force := func(flag string) string { return refusal.Command("volume", "force", v.Address, flag) }
	switch {
	case b.Forked() && p.Keep == "":
		return nil, refusal.Fail(refusal.Refused, "Compare them: "+force("--dry-run"),
			"volume %s has two histories; choose one with --keep", named(v))
	case b.Forked() && p.Keep == keepOriginal && len(p.Rewind) == 0:
		return nil, refusal.Fail(refusal.Refused,
			"Bring back its other original disks, or keep the other history: "+force("--keep="+keepRestored),
			"the original history of volume %s cannot be served: %s", named(v), p.NoRewind)
	case b.Forked():
	case !oldData && p.Keep != keepRestored:
		return nil, refusal.Fail(refusal.Refused,
			"Bring back the current disks. To use the older data instead: "+force("--old-data"),
			"volume %s: %s", named(v), p.status.WentBackText(b))
	case len(p.Rewind) == 0 && !membership.CapSalvage.At(p.status.FeatureLevel):
		return nil, refusal.Fail(refusal.Refused,
			"Bring back the current disks. To keep every data block instead, as after a power cut, "+
				"run clade upgrade finish, then repeat this command",
			"volume %s has no consistent older state: %s", named(v), p.NoRewind)
	case len(p.Rewind) == 0:
		return nil, refusal.Fail(refusal.Refused, "Bring back the current disks, restore all machines "+
			"from images of the same moment, or restore the volume from a backup",
			"volume %s has no consistent older state: %s", named(v), p.NoRewind)
	}
	return &membership.KeepSide{Vol: v.ID, LastActive: b.LastActive, Fork: b.Fork, Rewind: p.Rewind,
		Salvage: p.Salvage}, nil
}

func (p *sidePlan) write(w io.Writer) {
	line := func(f string, a ...any) { fmt.Fprintln(w, cli.Wrap(fmt.Sprintf(f, a...), "  ", cli.Columns)) }
	b, s := p.WentBack, p.status
	line("%s (%s): %s.", p.Volume, p.Name, s.WentBackText(b))
	if b.Forked() && len(p.Unheard) > 0 {
		line("No answer came from %s, so more may be lost than is counted here.", s.Located(p.Unheard))
	}
	if b.Forked() && p.Keep != keepOriginal {
		line("--keep restored continues with the data on %s. It discards what was written between the image and "+
			"the failure (batches of writes: %d%s).", s.Located(b.Disks), p.Batches.Original,
			lastWriteText(p.Batches.Original, "after", b.AtMs))
	}
	switch {
	case p.Salvage:
		line("The disks have lost different writes. The volume keeps every data block on %s, and its parity is "+
			"recomputed. Blocks that were written since the oldest disk's state hold old or new data, or are "+
			"unreadable until they are written again. Check the volume's file system afterwards.", s.Located(p.Rewind))
		if len(p.LeftOut) > 0 {
			line("The salvage runs without %s. Data that is stored there becomes unreadable, however old it is, "+
				"in every 1 MiB region that was written in that time. If a disk is only absent, bring it back first.",
				s.Located(p.LeftOut))
		}
		if p.mapped {
			line("The volume is thin or has had snapshots. Where its block map has changed in that time, older " +
				"blocks and snapshots may be unreadable too. Afterwards, clade status counts the loss.")
		}
		if p.mapped && !membership.CapSeals.At(s.FeatureLevel) {
			line("At feature level %d, Clade cannot detect every outdated block of that map, so older blocks may "+
				"also hold wrong data. Restore the volume from a backup if you have one.", s.FeatureLevel)
		}
	case !b.Forked():
		line("The whole volume will be rewound to the contents of %s, as after a power cut. All later writes are "+
			"discarded, also on disks that return; their amount is unknown.", s.Located(p.Rewind))
	case p.Keep == keepRestored:
	case len(p.Rewind) == 0:
		line("--keep original is not possible: %s.", p.NoRewind)
	default:
		line("--keep original rewinds the volume to the data on %s. It discards what was written since the "+
			"disks went back (batches of writes: %d%s).", s.Located(p.Rewind), p.Batches.Restored,
			cmp.Or(lastWriteText(p.Batches.Restored, "at about", b.RestoredMs),
				lastWriteText(p.Batches.Restored, "after", b.AtMs)))
	}
	for _, effect := range p.Effects {
		line("%s", effect)
	}
	if b.Forked() && p.Keep == "" {
		line("To choose, add one of these flags to: %s", refusal.Command("volume", "force", p.Volume))
	}
}

// lastWriteText dates the last of some batches, unless there are none or the time is unknown.
func lastWriteText(batches raid.Seq, relation string, atMs int64) string {
	if batches == 0 || atMs == 0 {
		return ""
	}
	return fmt.Sprintf(", the last one %s %s", relation, blockmap.TimeText(atMs))
}

// awaitSide waits until the volume is served, and says with which data.
func (r rescue) awaitSide(ctx context.Context, c *membership.KeepSide) (now *report.VolumeStatus, text string,
	err error) {
	v := r.volume
	defer r.node.notices.sayIfInterrupted()()
	served := poll.Until(ctx, forcedWait, func() bool {
		now, err = r.node.volumes().changed(ctx, v)
		return err == nil && now.Forcing == nil
	})
	switch err = cmp.Or(ctx.Err(), err); {
	case err != nil:
		return nil, "", err
	case !served && c.Salvage && now.Rewinds > v.Rewinds:
		text = "is salvaged, and will be served when its parity is recomputed: clade status --watch"
	case !served:
		return nil, "", refusal.Fail(refusal.Failed, "See: clade status", "volume %s is not served yet", named(v))
	case len(c.Rewind) == 0:
		text = "is served with the restored history"
	case now.Rewinds == v.Rewinds:
		text = "was not rewound: its current disks are back, and no write is lost"
	case c.Salvage:
		text = "is salvaged from " + c.Rewind.Text() + ", and is served; check its file system before you mount it"
	default:
		text = "is rewound to the data on " + c.Rewind.Text() + ", and is served"
	}
	return now, fmt.Sprintf("volume %s %s", named(v), text), nil
}
