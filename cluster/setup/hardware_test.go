package setup

import (
	"strings"
	"testing"

	"clade/cluster/core/wire"
)

func TestSlowLinksGetAWarning(t *testing.T) {
	type speeds = wire.LinkSpeeds
	for _, c := range []struct {
		own, peers speeds
		want       string
	}{
		{speeds{1000, 10000}, speeds{1000, 10000}, ""},
		{speeds{0, 0}, speeds{1000, 10000}, ""},
		{speeds{10000, 1000}, nil, ""},
		{speeds{1000, 2500}, speeds{1000, 10000}, "SAN path 0 runs at 2.5 Gbit/s, but other nodes have 10 Gbit/s"},
		{speeds{1000, 10000, 1000}, nil, "SAN path 1 runs at 1 Gbit/s, but another SAN path has 10 Gbit/s"},
		{speeds{100}, nil, "the cluster network runs at 100 Mbit/s, which is unusually slow"},
	} {
		got := speedWarnings(c.own, c.peers)
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%v beside %v: %q", c.own, c.peers, got)
		}
	}
}
