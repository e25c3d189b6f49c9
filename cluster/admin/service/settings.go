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
	out.DefaultClass = cmp.Or(string(st.Cluster.DefaultClass), api.ClassAuto)
	if st.Cluster.AutoShelves {
		out.AutoShelves = "on"
	}
	out.DefaultStrict = "off"
	if st.Cluster.DefaultStrict {
		out.DefaultStrict = "on"
	}
	if st.Cluster.TrashSeconds > 0 {
		out.TrashPeriod = TrashPeriodText(st.Cluster.TrashSeconds)
	}
	out.JumboFrames = "off"
	if usesJumboFrames(&st.Cluster) {
		out.JumboFrames = "on"
	}
	out.AutoDefragment = "off"
	if st.Cluster.AutoDefragment {
		out.AutoDefragment = "on"
	}
	return out, nil
}

// Update changes the settings that are not empty, and returns all of them.
func (s Settings) Update(ctx context.Context, change api.Settings) (*api.Settings, error) {
	trash, err := ParseTrashPeriod(0, cmp.Or(change.TrashPeriod, api.TrashOff))
	if err != nil {
		return nil, err
	}
	if change.JumboFrames == "on" {
		if err := s.checkJumboFrames(ctx); err != nil {
			return nil, err
		}
	}
	if change.DefaultClass != "" { // first, so that an unknown class changes nothing
		if err := s.setDefaultClass(ctx, change.DefaultClass); err != nil {
			return nil, err
		}
	}
	if change.DefaultAccess != "" {
		closed := &membership.SetDefaultAccess{Closed: change.DefaultAccess == api.AccessNobody}
		if _, err := s.cluster.propose(ctx, closed); err != nil {
			return nil, err
		}
	}
	if change.DefaultStrict != "" {
		strict := &membership.SetDefaultStrict{On: change.DefaultStrict == "on"}
		if _, err := s.cluster.propose(ctx, strict); err != nil {
			return nil, err
		}
	}
	if change.AutoShelves != "" {
		if _, err := s.cluster.propose(ctx, &membership.SetAutoShelves{On: change.AutoShelves == "on"}); err != nil {
			return nil, err
		}
	}
	if change.JumboFrames != "" {
		if _, err := s.cluster.propose(ctx, &membership.SetJumboFrames{On: change.JumboFrames == "on"}); err != nil {
			return nil, err
		}
	}
	if change.AutoDefragment != "" {
		automatic := &membership.SetAutoDefragment{On: change.AutoDefragment == "on"}
		if _, err := s.cluster.propose(ctx, automatic); err != nil {
			return nil, err
		}
	}
	if change.TrashPeriod != "" {
		if err := s.setTrashPeriod(ctx, trash); err != nil {
			return nil, err
		}
	}
	return s.Get(ctx)
}

// setTrashPeriod accepts "off" at every feature level, because the trash is off then.
func (s Settings) setTrashPeriod(ctx context.Context, c *membership.SetTrashPeriod) error {
	st, err := s.cluster.withoutVolumes().latest(ctx)
	if err == nil && st.Cluster.TrashSeconds != c.Seconds {
		_, err = s.cluster.propose(ctx, c)
	}
	return err
}

func (s Settings) setDefaultClass(ctx context.Context, class string) error {
	if class == api.ClassAuto {
		class = ""
	}
	st, err := s.cluster.latest(ctx)
	if err != nil {
		return err
	}
	if err := CheckVolumeClass(&st.Cluster, class); err != nil {
		return err
	}
	_, err = s.cluster.propose(ctx, &membership.SetDefaultClass{Class: membership.DiskClass(class)})
	return err
}
