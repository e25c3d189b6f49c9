package service

import (
	"context"
	"fmt"

	"clade/cluster/api"
	"clade/membership"
)

// ProposalEffects describes what a confirmation of a low-level command depends on, or returns nil.
// Only clade site off asks about such a command. It sends one for each volume, so the effect is
// that of all.
func (s *Service) ProposalEffects(ctx context.Context, command membership.Body) (*api.Result, error) {
	if c, isHandoff := command.(*membership.Handoff); !isHandoff || !c.Rest {
		return nil, nil
	}
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return nil, err
	}
	var claims, used []string
	for i := range st.Cluster.Volumes {
		v := &st.Cluster.Volumes[i]
		claims = append(claims, fmt.Sprint(v.ID))
		if isInUse(v) {
			claims, used = append(claims, fmt.Sprint(v.ID, " is in use")), append(used, v.Address)
		}
	}
	text := fmt.Sprintf("All volumes (%d) stop", len(st.Cluster.Volumes))
	if len(used) > 0 {
		text += ", although hosts use " + membership.ShortList(used)
	}
	return newResult(true, itemized(ctx, text+".", claims)), nil
}
