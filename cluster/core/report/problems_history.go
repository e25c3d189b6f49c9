package report

import (
	"cmp"
	"fmt"
	"strings"

	"clade/membership"
	"clade/raid/blockmap"
)

// HistoriesKey is the key of the problem that the cluster has two histories.
const HistoriesKey = "histories"

// Diverged describes why a node has halted.
func Diverged(d *membership.Divergence) *Problem {
	return &Problem{Key: HistoriesKey, What: DivergenceText(d) + ". No volume is served",
		Do: "stop all nodes. Then, on a machine whose data you want to keep, preview the loss and confirm it: " +
			"clade recover --keep-history"}
}

// DivergenceText says which machines went back, and to when.
func DivergenceText(d *membership.Divergence) string {
	names := func(s membership.Side) string { return cmp.Or(strings.Join(s.Nodes, ", "), "other nodes") }
	state := "an older state"
	if ms := d.Fork().AfterMs; ms > 0 {
		state = "the state of about " + blockmap.TimeText(ms)
	}
	return fmt.Sprintf("the cluster has two histories: %s went back to %s, probably after a restore, "+
		"and continued without the later changes on %s", names(d.Restored), state, names(d.Original))
}

func (w *View) halted() bool { return w.Refused != nil && w.Refused.Key == HistoriesKey }
