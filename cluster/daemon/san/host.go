package san

import (
	"fmt"
	"slices"
	"strings"

	"clade/cluster/core/report"
	"clade/cluster/local/ownuse"
)

// hostUse is what this node's host does with volumes of the node's cluster.
type hostUse struct {
	volumes []ownuse.Volume
	swaps   []string
}

// lookAtHostEvery is how many calls of the watch pass until it looks again.
const lookAtHostEvery = 25

func lookAtHost(h ownuse.Host, shelves []uint16) *hostUse {
	return &hostUse{h.Volumes(shelves...), h.Swaps(shelves...)}
}

// problems reports use that stands still while this node serves the volumes. paths are the node's own.
func (u *hostUse) problems(paths []report.LocalPath) (out []report.Problem) {
	if len(u.swaps) > 0 {
		do := "swapoff"
		for _, volume := range u.swaps {
			do += " " + ownuse.Device(volume)
		}
		out = append(out, report.Problem{Key: "own-swap", Do: do,
			What: fmt.Sprintf("the host of this node swaps to %s: this node can deadlock when memory runs short",
				strings.Join(u.swaps, ", "))})
	}
	for _, p := range paths {
		var names []string
		for _, v := range u.volumes {
			if p.OwnHostErr != "" && slices.Contains(v.Interfaces, p.Device) {
				names = append(names, v.Name)
			}
		}
		if len(names) > 0 {
			return append(out, report.Problem{Key: "own-host", Do: "on this node's host: clade host setup",
				What: fmt.Sprintf("the host of this node uses %s, "+
					"whose I/O will hang there while this node serves it (%s)",
					strings.Join(names, ", "), p.OwnHostErr)})
		}
	}
	return out
}
