package plan

import (
	"strings"
	"testing"

	. "clade/membership"
)

func TestANewMachineGetsNoShardsUntilItHasARack(t *testing.T) {
	for _, rack := range []string{"a", ""} {
		c := newClassCluster(t, 3, Config{})
		c.SetRacks("abc")
		c.addDisks(ClassSSD, 10, 1, 2, 3)
		c.join("-")
		c.addDisks(ClassSSD, 10, 4)
		c.Must(1, &SetMoving{Rebalance: new(true)})
		c.volume("", 16)
		if c.settle(); c.vol().Uses(4) {
			t.Fatal("the machine has got shards")
		}
		if _, err := c.create(c.spec("", 5)); err == nil || !strings.Contains(err.Error(), "node set n4 --rack") {
			t.Errorf("a volume that needs its space: %v", err)
		}
		c.Must(1, &SetRack{Node: 4, Rack: rack})
		if c.settle(); !c.vol().Uses(4) {
			t.Errorf("in rack %q, the machine gets no shards", rack)
		}
		c.wantPerRack("after rebalancing", 1)
	}
}

func TestAVolumeRemembersThatItSurvivedARack(t *testing.T) {
	c := newClassCluster(t, 4, Config{})
	want := func(when string, perRack int, survived bool) {
		t.Helper()
		c.settle()
		c.wantPerRack(when, perRack)
		if c.vol().Choice.SurvivedRack != survived {
			t.Fatalf("%s: %+v", when, c.vol().Choice)
		}
	}
	c.addDisks(ClassSSD, 10, 1, 2, 3)
	c.volume("", 1)
	c.addDisks(ClassSSD, 10, 4)
	c.SetRacks("abac")
	want("older than the racks", 2, false)
	c.Must(1, &SetDomain{Vol: 1, Domain: DomainMachine})
	want("spread", 1, true)
	c.Must(1, &DiskEvacuate{Disk: 4, Gen: 1})
	want("crowded", 2, true)
	c.Must(1, &SetDomain{Vol: 1, Domain: DomainMachine})
	want("accepted", 2, false)
}

func TestANewMachineGetsNoVoteUntilItHasARack(t *testing.T) {
	w := newWorld(t, 5, 0)
	w.State.FeatureLevel = MaxFeatureLevel
	w.p = New(Config{})
	w.SetRacks("abc")
	w.State.Voters.Cur = w.State.Voters.Cur[:3]
	for i := 3; i < 5; i++ {
		w.v.Members[i].Learner = true
		w.State.Nodes[i].NeedsRack = true
	}
	if w.settleVotes(); len(w.State.Voters.Cur) != 3 {
		t.Errorf("without racks: %v", w.State.Voters.Cur)
	}
	w.SetRacks("abcab")
	if w.settleVotes(); len(w.State.Voters.Cur) != 5 {
		t.Errorf("with racks: %v", w.State.Voters.Cur)
	}
}
