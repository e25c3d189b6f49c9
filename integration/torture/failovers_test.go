package torture

import (
	"fmt"
	"slices"
	"testing"

	"clade/cluster/api"
)

func TestEventsMustAccountForEveryFailover(t *testing.T) {
	const term = `level=INFO msg="lease term started" node=n1` + "\n"
	took := func(epoch int) string {
		return fmt.Sprintf(`level=INFO msg="taking over volume" node=n1 volume=1 slot=1 epoch=%d`+"\n", epoch)
	}
	// n1 passes the volume to itself at epoch 2, which is no event, and restarts before epoch 5.
	takeovers := slices.Concat(takeoversIn("n1", term+took(1)+took(2)+took(4)+term+took(5)),
		takeoversIn("n2", term+took(3)))
	moved := func(epoch uint64, from, to string) api.Event {
		return api.Event{EventObjects: api.EventObjects{Address: "e7.1", Epoch: epoch, FromNode: from, Node: to}}
	}
	all := []api.Event{moved(3, "n1", "n2"), moved(4, "n2", "n1"), moved(5, "n1", "n1")}
	if err := accountFor(7, takeovers, all); err != nil {
		t.Error(err)
	}
	for name, events := range map[string][]api.Event{
		"the first is missing": all[1:],
		"one is missing":       {all[0], all[2]},
		"the last is missing":  all[:2],
		"one is repeated":      {all[0], all[1], all[2], all[2]},
		"two are exchanged":    {all[0], all[2], all[1]},
		"another node":         {all[0], all[1], moved(5, "n1", "n3")},
	} {
		if accountFor(7, takeovers, events) == nil {
			t.Errorf("%s: not noticed", name)
		}
	}
}
