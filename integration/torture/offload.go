package torture

import (
	"context"
	"fmt"
	"strings"
)

// countSwitches adds how often the core loops have changed their mode since the last call. A node's
// counter is lost with its process, so the total is a lower bound.
func (r *run) countSwitches(ctx context.Context) {
	for _, node := range r.lab.NodeNames() {
		metrics, _ := r.lab.Metrics(ctx, node) // without an answer, the next call counts them
		_, value, _ := strings.Cut(string(metrics), "\nclade_core_offload_switches_total ")
		var count float64
		if _, err := fmt.Sscan(value, &count); err != nil {
			continue
		}
		r.mu.Lock()
		if count < r.switches[node] { // the node has restarted
			r.switches[node] = 0
		}
		r.result.OffloadSwitches += int(count - r.switches[node])
		r.switches[node] = count
		r.mu.Unlock()
	}
}
