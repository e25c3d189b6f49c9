package report

import (
	"fmt"
	"slices"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
)

// noSpaceMiB is the free space that counts as none. A node's log has space of its own, but not all
// of its files do.
const noSpaceMiB = 16

// dataDirProblems reports nodes with little space for their own files. That explains why a node is
// down.
func (w *View) dataDirProblems(out *Status) {
	for _, h := range w.Heard {
		i := slices.IndexFunc(out.Nodes, func(x NodeStatus) bool { return x.ID == h.Node })
		if h.Said == nil || h.Said.Space == nil || i < 0 {
			continue
		}
		out.dataDirProblem(&out.Nodes[i], h.Said.Space)
	}
}

func (s *Status) dataDirProblem(x *NodeStatus, left *wire.DirSpace) {
	key, place := fmt.Sprintf("node-%d-room", x.ID), fmt.Sprintf("the file system of %s on node %s", left.Dir, x.Name)
	do := "free up space there: " + refusal.Shell("du", "-xh", left.Dir, "/var/log") + " | sort -h shows what is large"
	if x.State == "up" {
		if left.MiB < noSpaceMiB {
			s.add(key, do, "%s is full", place)
		} else {
			s.notice(key, do, "%s has only %d MiB left", place, left.MiB)
		}
		return
	}
	if i := slices.IndexFunc(s.Problems, func(p Problem) bool { return p.Key == nodeKey(x) }); i >= 0 &&
		left.MiB < noSpaceMiB {
		s.Problems[i].What += "; " + place + " was full"
		s.Problems[i].Do = "free up space there first. Then " + s.Problems[i].Do
	}
}
