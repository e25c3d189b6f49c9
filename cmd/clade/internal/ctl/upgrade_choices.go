package ctl

import (
	"context"
	"strings"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/membership"
)

// readChoices finds the explicit settings that 'clade upgrade finish' must keep.
func readChoices(ctx context.Context, t *Target, s *report.Status) (membership.Choices, error) {
	if membership.CapAutoStrict.At(s.FeatureLevel) {
		return membership.Choices{}, nil
	}
	list, err := ask(t, func(c *client.Client) (*api.EventList, error) {
		return c.Events().List(ctx, api.EventQuery{Kind: api.EventCommand, Limit: api.EventsMax})
	})
	if err != nil {
		return membership.Choices{}, err
	}
	return choicesIn(list.Events, s), nil
}

// choicesIn reads the audit log, oldest first. Its lines are a stored format: see events.Command.
// A choice counts only if it is the last of its kind, and is still in force.
func choicesIn(commands []api.Event, s *report.Status) (out membership.Choices) {
	turnedOff := map[uint64]bool{} // by the volume's id
	for _, e := range commands {
		command, _, _ := strings.Cut(e.Message, "; by ")
		switch {
		case e.Outcome != api.OutcomeDone:
		case strings.HasPrefix(command, "volume default-access "):
			out.Open = strings.HasSuffix(command, " open") && s.DefaultAccess != report.AccessNobody
		case strings.HasPrefix(command, "volume default-strict "):
			out.NotStrict = strings.HasSuffix(command, " off") && !s.DefaultStrict
		case strings.HasPrefix(command, "volume strict "):
			turnedOff[e.VolumeID] = strings.HasSuffix(command, " off")
		}
	}
	for i := range s.Volumes {
		if v := &s.Volumes[i]; turnedOff[uint64(v.ID)] && !v.Strict {
			out.NotStrictVolumes = append(out.NotStrictVolumes, v.ID)
		}
	}
	return out
}
