package service

import (
	"context"

	"clade/cluster/api"
	"clade/cluster/core/report"
)

// Monitoring executes the requests that examine the cluster and its data.
type Monitoring struct{ cluster gateway }

// Health returns the cluster's health. Unlike other requests, it needs no quorum.
func (s Monitoring) Health(ctx context.Context) (*api.Health, error) {
	st, err := s.cluster.node.Status(ctx, nil)
	if err != nil {
		return nil, err
	}
	c := &st.Cluster
	out := &api.Health{Health: c.Health, Cluster: c.Name, Quorum: c.Leader != 0, Problems: len(c.Problems)}
	if self := c.Node(c.Self); self != nil {
		out.Node = self.Name
	}
	return out, nil
}

// Problems lists the problems, the worst first, and then the notices. It needs no quorum.
func (s Monitoring) Problems(ctx context.Context) ([]api.Problem, error) {
	st, err := s.cluster.node.Status(ctx, nil)
	if err != nil {
		return nil, err
	}
	as := func(severity string) func(*report.Problem) api.Problem {
		return func(p *report.Problem) api.Problem {
			out := api.Problem{Key: p.Key, Severity: severity, Message: p.What, Next: p.Do, Subject: p.Of,
				Cause: p.Cause, SinceMs: st.SinceMs[p.Key]}
			if p.Urgent {
				out.Severity = "critical"
			}
			return out
		}
	}
	return append(collect(st.Cluster.Problems, as("warning")), collect(st.Cluster.Notices, as("notice"))...), nil
}
