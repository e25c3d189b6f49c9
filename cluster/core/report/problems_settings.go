package report

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/wire"
)

// settings are the keys of config.toml that should be the same on all nodes, and what depends on
// them.
var settings = []struct {
	key   string
	of    func(*wire.Settings) int64
	since string
}{
	{"lease", func(s *wire.Settings) int64 { return s.Lease },
		"so how long hosts wait for the volumes of a dead node depends on which one it is"},
	{"heartbeat", func(s *wire.Settings) int64 { return s.Heartbeat },
		"so some leases are renewed less often than others"},
	{"raft_tick", func(s *wire.Settings) int64 { return s.RaftTick }, electionsDiffer},
	{"raft_heartbeat", func(s *wire.Settings) int64 { return s.RaftHeartbeat }, electionsDiffer},
	{"election", func(s *wire.Settings) int64 { return s.Election }, electionsDiffer},
	{"spare", func(s *wire.Settings) int64 { return s.Spare },
		"so the delay before a lost disk is rebuilt depends on which node is the leader"},
}

const electionsDiffer = "so the cluster may change its leader unnecessarily"

// settingNotices reports settings that differ between the nodes.
func (w *View) settingNotices(out *Status) {
	for _, k := range settings {
		type value struct {
			ns    int64
			nodes []string
		}
		var all []value
		for i := range out.Nodes {
			x := &out.Nodes[i]
			h := w.heard(x.ID)
			if x.State != "up" || h == nil || h.Said.Settings == nil {
				continue
			}
			ns := k.of(h.Said.Settings)
			at := slices.IndexFunc(all, func(v value) bool { return v.ns == ns })
			if at < 0 {
				at, all = len(all), append(all, value{ns: ns})
			}
			all[at].nodes = append(all[at].nodes, x.Name)
		}
		if len(all) < 2 {
			continue
		}
		var parts []string
		for _, v := range all {
			parts = append(parts, settingText(v.ns)+" on "+enumerate(v.nodes))
		}
		name, section := k.key, "[timing] of "
		if name == "spare" {
			section = ""
		}
		out.choice("setting-"+name, fmt.Sprintf("write the same value of %s into %sconfig.toml of each node, "+
			"and restart the changed nodes one at a time: systemctl restart clade", name, section),
			"the setting %s differs: %s; %s", name, strings.Join(parts, ", "), k.since)
	}
}

// settingText writes a duration as config.toml has it.
func settingText(ns int64) string {
	switch {
	case ns == 0:
		return "never"
	case ns%1e9 != 0:
		return fmt.Sprintf("%gms", float64(ns)/1e6)
	case ns%60e9 != 0:
		return fmt.Sprintf("%ds", ns/1e9)
	case ns%3600e9 != 0:
		return fmt.Sprintf("%dm", ns/60e9)
	}
	return fmt.Sprintf("%dh", ns/3600e9)
}
