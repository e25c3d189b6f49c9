package ctl

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// survey asks the disks of the volume what they hold.
func (r rescue) survey(ctx context.Context) (*wire.RewindPlan, error) {
	var reply wire.AdminReply
	q := wire.AdminRequest{Kind: wire.KindPlanRewind, Vol: r.volume.ID}
	err := r.node.post(ctx, lowlevel.PathRequest, q, &reply)
	return cmp.Or(reply.Rewind, &wire.RewindPlan{}), err
}

// planRewind asks the disks of a volume whether their old data is one consistent state.
func (r rescue) planRewind(ctx context.Context, p *forcePlan) error {
	v := r.volume
	switch {
	case p.DoubtBytes == 0 || len(p.Behind) == 0:
	case p.Unsure:
		p.NoRewind = "it has not been served since the cluster was recovered"
	default:
		survey, err := r.survey(ctx)
		if err != nil {
			return err
		}
		if survey.Ver != p.Ver {
			return refusal.Fail(refusal.Refused, "Run the command again.", "volume %s has changed meanwhile", named(v))
		}
		p.Rewind, p.NoRewind = survey.Disks, survey.Why
		p.Restored = survey.Restored
	}
	if len(p.Rewind) > 0 {
		p.Forcing = new(*p.Forcing)
		p.KeepRunning = ""
		p.SafeBytes = 0
		p.DoubtBytes = v.SizeBytes
		p.OldBytes = v.SizeBytes
		p.Effects = rewindEffects(v, p.Clones)
	}
	return nil
}

// checkNoRewindSaves refuses to risk a volume's block map unless a rewind is known to be
// impossible. surveyErr is the result of planRewind.
func (p *forcePlan) checkNoRewindSaves(v *report.VolumeStatus, surveyErr error) error {
	const risk = "volume %s is thin or has had snapshots, so this may lose all of it, "
	anyway := "To accept that risk and keep the newest data, add --no-rewind."
	switch {
	case !p.mapped:
	case surveyErr != nil:
		return refusal.Fail(refusal.Refused, "Run the command again. "+anyway,
			risk+"and it is unknown whether a rewind would save it: %v", named(v), surveyErr)
	case p.CouldRewind:
		rewind := refusal.Command("volume", "force", v.Address, "--old-data")
		return refusal.Fail(refusal.Refused, "To rewind it: "+rewind+"\n"+anyway,
			risk+"but it can be rewound to a complete older state", named(v))
	}
	return nil
}

// mayUseOldData refuses old data from different times for a volume with a block map. It also
// refuses a mix that counts on a restored disk: its blocks do not match the parities.
func (p *forcePlan) mayUseOldData(v *report.VolumeStatus) error {
	mixesShards := len(p.Rewind) == 0 && v.Space == nil && !strings.HasPrefix(v.Layout, "1+")
	if mixesShards && len(p.Restored) > 0 {
		return refusal.Fail(refusal.Refused,
			fmt.Sprintf("Bring back the missing disks, or first run: clade disk detach %d", p.Restored[0]),
			"disk %d has lost writes in a restore or a power cut, so forcing volume %s would erase its data there",
			p.Restored[0], named(v))
	}
	if len(p.Rewind) > 0 || v.Space == nil {
		return nil
	}
	next := "Omit --old-data."
	if p.OldDataOnly {
		next = bringBackAdvice(v)
	}
	return refusal.Fail(refusal.Refused, next,
		"volume %s is thin or has had snapshots, so it cannot use old data unless all of it is rewound, but %s",
		named(v), cmp.Or(p.NoRewind, "no stale disk would help"))
}

// rewindEffects says what a rewind means for everything that depends on a volume.
func rewindEffects(v *report.VolumeStatus, clones []string) []string {
	says := []string{"Hosts that have the volume open get no answers until they have unmounted it."}
	if len(v.NVMe) > 0 {
		says = append(says, "Its NVMe/TCP hosts get I/O errors, and must unmount it and connect again: "+
			strings.Join(v.NVMeHosts(), ", ")+".")
	}
	if v.Space != nil {
		says = append(says, "Snapshots taken since then are lost, and snapshots deleted since then return.")
	}
	if len(v.Shown) > 0 {
		says = append(says, "Exports of the lost snapshots stop working.")
	}
	if len(clones) > 0 {
		says = append(says, "Clones of the lost snapshots lose the blocks that they have not overwritten. Check: "+
			strings.Join(clones, ", ")+".")
	}
	if v.Origin != nil {
		says = append(says, "If this clone was flattened since then, it needs its parent's snapshot again; "+
			"without that, inherited blocks are unreadable.")
	}
	if v.Group != "" {
		says = append(says, fmt.Sprintf("It may no longer match the other volumes of group %s, "+
			"and the group's later snapshots are incomplete.", v.Group))
	}
	if v.Replication != nil {
		says = append(says, "Its replication role is rewound too. The peer may have newer data: "+
			"compare with clade replication status on the peer first.")
	}
	return says
}

// awaitRewound waits until a volume that is to be rewound is served, and says what has happened.
func (r rescue) awaitRewound(ctx context.Context) (now *report.VolumeStatus, text string, err error) {
	v := r.volume
	cancelled := func() bool {
		f := now.Forcing
		return f.Ver > v.Forcing.Ver && !f.Rewinding && !f.Needless && now.Rewinds == v.Rewinds
	}
	defer r.node.notices.sayIfInterrupted()()
	poll.Until(ctx, forcedWait, func() bool {
		now, err = r.node.volumes().changed(ctx, v)
		return err == nil && (now.Forcing == nil || cancelled())
	})
	switch err = cmp.Or(ctx.Err(), err); {
	case err != nil:
		return nil, "", err
	case now.Forcing == nil && now.Rewinds == v.Rewinds:
		return now, fmt.Sprintf("volume %s was not rewound: its disks are back, and no write is lost", named(v)), nil
	case now.Forcing == nil:
		return now, fmt.Sprintf("volume %s is rewound, and is served; now replace the lost disks", named(v)), nil
	case cancelled():
		return nil, "", refusal.Fail(refusal.Refused,
			"See why: "+refusal.Command("volume", "force", v.Address, "--old-data", "--dry-run"),
			"volume %s was not rewound, because its disks have changed; no data was erased", named(v))
	}
	return nil, "", refusal.Fail(refusal.Failed, "See: clade status", "volume %s is not served yet", named(v))
}
