package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/membership"
	"clade/raid"
)

// ParseTrashPeriod returns the command that sets the period of a volume, or with 0 of the cluster.
func ParseTrashPeriod(vol raid.VolumeID, text string) (*membership.SetTrashPeriod, error) {
	c := &membership.SetTrashPeriod{Vol: vol, Default: text == api.TrashDefault}
	if !c.Default && !strings.EqualFold(text, api.TrashOff) {
		period, err := timetext.ParseDuration(text)
		if timetext.MonthNote(text) != "" {
			return nil, invalid("trash period %.40q is ambiguous: write m for minutes, or 30d for a month", text)
		}
		// A negative period stands for "never", which could mean either "no trash" or "forever".
		if err != nil || period < 0 || period%time.Second != 0 {
			return nil, invalid("trash period %.40q: write whole seconds or more, as in 12h or 7d, or off", text)
		}
		c.Seconds = int64(period / time.Second)
	}
	if err := c.Valid(); err != nil {
		return nil, invalid("%v", err)
	}
	return c, nil
}

// TrashPeriodText is the reverse of ParseTrashPeriod.
func TrashPeriodText(seconds int64) string {
	if seconds == 0 {
		return api.TrashOff
	}
	return timetext.Duration(time.Duration(seconds) * time.Second)
}

// FindInTrash finds a volume in the trash as findVolume would, or else by the name that it had.
// It never guesses between two volumes that had the same name.
func FindInTrash(s *report.Status, word string) (*report.VolumeStatus, error) {
	named := cmp.Or(s.FindVolumes(word, volref.VolumeRoutes)...)
	if named != nil && named.Trash != nil {
		return named, nil
	}
	var found *report.VolumeStatus
	var names []string
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Trash != nil && v.Trash.Name == word {
			found, names = v, append(names, v.Name)
		}
	}
	switch {
	case len(names) == 1:
		return found, nil
	case len(names) > 1:
		return nil, fail(api.CodeConflict, "name one of them; see: clade volume trash",
			"%d volumes in the trash had the name %s: %s", len(names), word, membership.ShortList(names))
	case named != nil:
		return nil, fail(api.CodeConflict, "see: clade volume trash", "volume %s is not in the trash", named.Title())
	}
	return nil, fail(api.CodeNotFound, "see: clade volume trash", "there is no volume %.300q in the trash", word)
}

func findInTrash(st *Status, word string) (*report.VolumeStatus, error) {
	return FindInTrash(&st.Cluster, word)
}

// UndeleteVolume takes a volume out of the trash. The result warns of what has not returned.
func (s *Service) UndeleteVolume(ctx context.Context, name string, spec api.UndeleteSpec,
	opt api.ActionOptions) (*api.Result, error) {
	st, v, err := lookUp(ctx, s.cluster.latest, findInTrash, name)
	if err != nil {
		return nil, err
	}
	if err := checkVolumeName(spec.Name); err != nil {
		return nil, err
	}
	before, err := s.node.State(ctx)
	if err != nil {
		return nil, err
	}
	c := &membership.Undelete{Vol: v.ID, Name: spec.Name, Seen: before.Applied}
	after, outcome := before.DryRun(c)
	if outcome.Err != nil {
		return nil, fail(cmp.Or(string(refusal.CodeOf(outcome.Err)), api.CodeConflict), "", "%v", outcome.Err)
	}
	if !opt.DryRun {
		if err := s.cluster.changeAccess(ctx, st, 0, c); err != nil {
			return nil, err
		}
		if _, err := s.cluster.awaitServed(ctx, v.ID, false); err != nil {
			return nil, err
		}
		if after, err = s.node.State(ctx); err != nil {
			return nil, err
		}
	}
	return describeUndelete(before, after, v, opt.DryRun), nil
}

// describeUndelete compares a volume with what the trash had recorded of it.
func describeUndelete(before, after *membership.State, v *report.VolumeStatus, dryRun bool) *api.Result {
	was := before.Volume(v.ID).Trash
	now := cmp.Or(after.Volume(v.ID), before.Volume(v.ID))
	hosts := "No host is attached."
	if !now.Access.Restricted {
		hosts = "It is open to all hosts."
	} else if len(now.Access.Hosts) > 0 {
		hosts = "It is attached to " + strings.Join(now.Access.Hosts.Names(), ", ") + "."
	}
	result := newResult(dryRun,
		fmt.Sprintf("Volume %s (%s) leaves the trash with its data and snapshots.", now.Name, v.Address), hosts)
	warn := func(format string, args ...any) {
		result.Warnings = append(result.Warnings, fmt.Sprintf(format, args...))
	}
	switch group := after.Groups.Group(was.Group); {
	case was.Group == 0:
	case group == nil:
		warn("Its group has been deleted.")
	case slices.Contains(group.Volumes, v.ID):
		result.Effects = append(result.Effects, "It rejoins group "+group.Name+".")
	default:
		warn("It cannot rejoin group %s now. To see why: %s", group.Name,
			refusal.Command("group", "add", group.Name, now.Name))
	}
	for _, x := range was.Schedules {
		if slices.Contains(after.Backups().Schedules, x) {
			result.Effects = append(result.Effects, "Its backups to "+x.Repository+" resume with a full backup.")
		} else {
			warn("Its backup schedule for %s cannot be restored. See: clade backup schedule", x.Repository)
		}
	}
	if was.Replicated {
		warn("Its replication was stopped, and does not resume. See: clade replication start --help")
	}
	return result
}

// AdviseTrash names the trash as the first remedy in an error about lack of space. It returns
// other errors as they are.
func (s *Service) AdviseTrash(ctx context.Context, e *api.Error) *api.Error {
	if e.Code != api.CodeNoRoom {
		return e
	}
	st, err := s.node.Status(ctx, nil)
	if err != nil {
		return e
	}
	advice := st.Cluster.Capacity.TrashAdvice()
	if advice == "" {
		return e
	}
	out := *e
	out.Message = "not enough space; " + advice + ". In detail: " + e.Message
	out.Next = advice
	if e.Next != "" {
		out.Next += "; or " + e.Next
	}
	return &out
}
