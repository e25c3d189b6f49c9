package report

import (
	"fmt"
	"slices"
)

// violationProblems reports the invariants that nodes have found violated since they started.
func (w *View) violationProblems(out *Status) {
	for _, h := range w.Heard {
		i := slices.IndexFunc(out.Nodes, func(x NodeStatus) bool { return x.ID == h.Node })
		if h.Said == nil || i < 0 {
			continue
		}
		node := &out.Nodes[i]
		for n, violation := range h.Said.Violations {
			key := fmt.Sprintf("%s-invariant-%d", nodeKey(node), n)
			out.add(key, violationAdvice(node.Name), "node %s had an internal error: %s", node.Name, violation).urgent()
		}
	}
}

func violationAdvice(node string) string {
	return fmt.Sprintf("on %s, collect data for a bug report: clade support; "+
		"then restart that node: systemctl restart clade", node)
}
