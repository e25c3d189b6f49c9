package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
)

// Each lost frame makes a host wait until it asks again. A SAN path that loses lossNoted percent is
// worth a look, and one that loses lossPercent is unhealthy.
const (
	lossNoted   = 2
	lossPercent = 5
)

// lossProblem reports a SAN path that loses some frames: at one node, if that is an end of every
// lossy link, otherwise between several.
func (w *View) lossProblem(out *Status, all []*NodeStatus, path int) {
	var links []badLink
	worst := uint8(0)
	for _, x := range all {
		for _, y := range all {
			i := slices.IndexFunc(w.heard(x.ID).Said.Silent, func(q wire.SilenceReport) bool {
				return q.Node == y.ID && int(q.Path) == path && q.Lost >= lossNoted && q.Ns < unheardNs
			})
			if i < 0 || x == y {
				continue
			}
			links = append(links, badLink{x, y})
			worst = max(worst, w.heard(x.ID).Said.Silent[i].Lost)
		}
	}
	at, common := ends(all, links)
	const do = "check %s (ethtool -S shows errors); until then hosts wait whenever a frame is lost"
	say := out.notice
	if worst >= lossPercent {
		say = out.add
	}
	switch {
	case len(links) == 0:
	case common != nil:
		p := say(fmt.Sprintf("%s-loss-%d", nodeKey(common), path),
			fmt.Sprintf(do, "its cable, its network card and its switch port"),
			"node %s loses %d %% of the frames on SAN path %d", common.Name, worst, path)
		p.Flapping = worst >= lossPercent // a loose cable shows as both, and neither is worse
	default:
		say(fmt.Sprintf("san-loss-%d", path), fmt.Sprintf(do, "the switch and its cables"),
			"%d %% of the frames between %s are lost on SAN path %d", worst, nodeNames(at), path)
	}
}
