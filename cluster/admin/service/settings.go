package service

import (
	"cmp"
	"context"

	"clade/cluster/api"
	"clade/membership"
)

// Settings executes the requests about the cluster's settings.
type Settings struct{ cluster gateway }

// Get returns the settings.
func (s Settings) Get(ctx context.Context) (*api.Settings, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.Settings{DefaultAccess: cmp.Or(st.Cluster.DefaultAccess, api.AccessOpen), AutoShelves: "off"}
	if st.Cluster.AutoShelves {
		out.AutoShelves = "on"
	}
	return out, nil
}

// Update changes the settings that are not empty, and returns all of them.
func (s Settings) Update(ctx context.Context, change api.Settings) (*api.Settings, error) {
	if change.DefaultAccess != "" {
		closed := &membership.SetDefaultAccess{Closed: change.DefaultAccess == api.AccessNobody}
		if _, err := s.cluster.propose(ctx, closed); err != nil {
			return nil, err
		}
	}
	if change.AutoShelves != "" {
		if _, err := Shelves(s).latest(ctx); err != nil {
			return nil, err
		}
		if _, err := s.cluster.propose(ctx, &membership.SetAutoShelves{On: change.AutoShelves == "on"}); err != nil {
			return nil, err
		}
	}
	return s.Get(ctx)
}
