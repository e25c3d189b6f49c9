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
		Do: "stop all nodes. Then, on any machine, compare what each side has written, and choose one: " +
			"clade recover --keep-history --dry-run"}
}

// DivergenceText says which machines went back, and to when.
func DivergenceText(d *membership.Divergence) string {
	names := func(s membership.Side) string { return cmp.Or(strings.Join(s.Nodes, ", "), "other nodes") }
	state := "an older state"
	if ms := d.Fork().AfterMs; ms > 0 {
		state = "the state of about " + blockmap.TimeText(ms)
	}
	return fmt.Sprintf("the cluster has two histories: %s went back to %s, %s, and continued without the later "+
		"changes on %s. Either side may have writes that the other lacks",
		names(d.Restored), state, wentBackCauses, names(d.Original))
}

// wentBackCauses names both causes, because Clade cannot tell them apart.
const wentBackCauses = "after a restore or a power cut in which disks lost their cache"

func (w *View) halted() bool { return w.Refused != nil && w.Refused.Key == HistoriesKey }
