package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxSnapshotRules bounds the rules of a cluster, because each volume is matched against all.
const MaxSnapshotRules = 64

// MaxMonthly is the most monthly snapshots that a schedule keeps: twenty years.
const MaxMonthly = 240

// SnapshotRule is a snapshot schedule for the volumes with a label, or for all volumes, including
// future ones. It is also the command that sets the rule, or without counts removes it.
type SnapshotRule struct {
	Label    string      `json:"label,omitempty"` // KEY=VALUE, or KEY; empty: all volumes
	Schedule SetSchedule `json:"schedule"`
	TimeMs   int64       `json:"time_ms,omitempty"` // Unix time; for status
}

// CommandType returns the tag on the wire.
func (*SnapshotRule) CommandType() string { return "snapshot_rule" }

func (*SnapshotRule) needs() Capability { return CapSnapshotRules }

// Text is the command line.
func (c *SnapshotRule) Text(*State) string {
	selection := "--all"
	if c.Label != "" {
		selection = fmt.Sprintf("--label %.200q", c.Label)
	}
	return "snapshot schedule " + selection + c.Schedule.flags()
}

func (c *SnapshotRule) apply(s *State, _ Header) Result {
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), checkSelector(c.Label), c.Schedule.check()); err != nil {
		return Result{Err: err}
	}
	rules := without(s.Groups.Rules, func(x SnapshotRule) bool { return x.Label == c.Label })
	if c.Schedule.sets() > 0 {
		rules = append(rules, *c)
	}
	if len(rules) > MaxSnapshotRules {
		return void("a cluster has at most %d snapshot schedules for labels: %w", MaxSnapshotRules, ErrNoSpace)
	}
	slices.SortFunc(rules, func(a, b SnapshotRule) int { return cmp.Compare(b.Label, a.Label) })
	s.Groups.Rules = rules
	return Result{}
}

// VolumeSchedule combines a volume's own schedule, which its block map stores, with the rules that
// select the volume. For a member of a group, the rules apply to the whole group instead.
func (s *State) VolumeSchedule(v *Volume, own SetSchedule) SetSchedule {
	if len(s.Groups.Rules) == 0 || s.Groups.Of(v.ID()) != nil {
		return own
	}
	return s.Groups.withRules(own, v.SelectedBy)
}

// ScheduleOf combines a group's own schedule with the rules that select one of its members.
func (s *State) ScheduleOf(g *Group) SetSchedule {
	return s.Groups.withRules(g.Schedule, func(label string) bool {
		for _, id := range g.Volumes {
			if s.Volume(id).SelectedBy(label) {
				return true
			}
		}
		return false
	})
}

// RuledSchedule returns what the rules alone ask of a volume, or of its group.
func (s *State) RuledSchedule(v *Volume) SetSchedule {
	if g := s.Groups.Of(v.ID()); g != nil {
		return s.ScheduleOf(&Group{Volumes: g.Volumes})
	}
	return s.VolumeSchedule(v, SetSchedule{})
}

// CombinedSchedule is VolumeSchedule, or for a member of a group ScheduleOf.
func (s *State) CombinedSchedule(v *Volume, own SetSchedule) SetSchedule {
	if g := s.Groups.Of(v.ID()); g != nil {
		return s.ScheduleOf(g)
	}
	return s.VolumeSchedule(v, own)
}

// withRules takes the highest counts, and the time zone of the most specific schedule. Snapshots
// give way on full disks only if the own schedule says so, or if there is none and all rules do.
func (t *Groups) withRules(own SetSchedule, selects func(label string) bool) SetSchedule {
	out := own
	for _, rule := range t.Rules { // the rule for all volumes is the last
		if !selects(rule.Label) {
			continue
		}
		k := rule.Schedule
		if out.sets() == 0 {
			out.Timezone, out.Delete = k.Timezone, true
		}
		out.Delete = own.Delete || (out.Delete && k.Delete)
		out = out.AtLeast(k)
	}
	return out
}

// AtLeast raises a schedule's counts to those of another.
func (k SetSchedule) AtLeast(other SetSchedule) SetSchedule {
	k.Hourly, k.Daily = max(k.Hourly, other.Hourly), max(k.Daily, other.Daily)
	k.Weekly, k.Monthly = max(k.Weekly, other.Weekly), max(k.Monthly, other.Monthly)
	return k
}

func (k SetSchedule) sets() int { return int(k.Hourly) + int(k.Daily) + int(k.Weekly) + int(k.Monthly) }

// Needs returns the capability without which nodes would misread the schedule.
func (k SetSchedule) Needs() Capability {
	switch {
	case k.Monthly > 0 || k.Delete:
		return CapSnapshotRules
	case k.Timezone != "":
		return CapScheduleZones
	}
	return capBase
}

func (k SetSchedule) check() error {
	switch {
	case k.sets() > MaxScheduledSets:
		return fmt.Errorf("this schedule keeps at most %d snapshots, not %d: %w", MaxScheduledSets, k.sets(),
			ErrInvalid)
	case k.Monthly > MaxMonthly:
		return fmt.Errorf("a schedule keeps at most %d monthly snapshots: %w", MaxMonthly, ErrInvalid)
	}
	return CheckTimezone(k.Timezone)
}

// flags returns the schedule as on the command line, after a space.
func (k SetSchedule) flags() string {
	text := fmt.Sprintf(" --hourly %d --daily %d --weekly %d", k.Hourly, k.Daily, k.Weekly)
	if k.Monthly > 0 {
		text += fmt.Sprintf(" --monthly %d", k.Monthly)
	}
	if k.Delete {
		text += " --when-full delete"
	}
	return text + timezoneFlag(k.Timezone)
}

// SelectedBy reports whether a schedule for a label covers the volume. The selector is KEY=VALUE or
// KEY, or empty for all volumes. No schedule covers the trash.
func (v *Volume) SelectedBy(selector string) bool {
	key, value, _ := strings.Cut(selector, "=")
	has := v.Labels[key]
	return v.Trash == nil && (key == "" || (has != "" && has == cmp.Or(value, has)))
}

func checkSelector(selector string) error {
	if selector == "" {
		return nil
	}
	key, value, _ := strings.Cut(selector, "=")
	return Labels{key: cmp.Or(value, "any")}.Valid()
}
