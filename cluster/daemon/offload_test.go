package daemon

import (
	"testing"

	"clade/cluster/daemon/inbox"
	"clade/cluster/daemon/offload"
)

func (n *labNode) offloadSwitches() uint64 {
	n.lab.t.Helper()
	switches, err := inbox.Ask(n.lab.t.Context(), &n.r.inbox, n.r.loop.offload.Switches)
	if err != nil {
		n.lab.t.Fatal(err)
	}
	return switches
}

// This test is mainly for the race detector: connections and disks change hands under load.
func TestDataSurvivesWhileLoopsSwitchModes(t *testing.T) {
	t.Parallel()
	l := newLab(t, 0, 0)
	l.offload = offload.Alternate
	for range 3 {
		l.add(true)
	}
	l.withDisks(3)
	l.create(1, layout21, 8<<20)
	c := l.open(1)
	want := pattern(2<<20, 0)
	l.write(c, want, 0)
	seed := uint64(0)
	for range 2 {
		owner := l.owner(1)
		for until := owner.offloadSwitches() + 4; owner.offloadSwitches() < until; {
			seed++
			data, offset := pattern(4096<<(seed%9), seed), int64(seed%256*4096)
			l.write(c, data, offset)
			copy(want[offset:], data)
		}
		l.awaitInSync(1)
		owner.kill()
		l.expectData(c, want, 0) // from the disks, because the new owner has cached nothing
		owner.start()
		l.withDisks(3)
	}
}
