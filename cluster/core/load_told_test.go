package core

import (
	"slices"
	"testing"

	"clade/cluster/core/wire"
	"clade/raid"
)

func TestALargeLoadCarriesOnlyItsChanges(t *testing.T) {
	var sender sentLoads
	var follower, latecomer *wire.Load
	shares := make([]wire.VolumeLoad, 4096)
	for i := range shares {
		shares[i] = wire.VolumeLoad{Vol: raid.VolumeID(i + 1), ShardsMiB: 2}
	}
	sent := 0
	for round := range wholeLoadEvery {
		shares[100*round].WrittenMiB++
		shares = append(shares, wire.VolumeLoad{Vol: raid.VolumeID(len(shares) + 1), ShardsMiB: 1})
		l := &wire.Load{StartedNs: 1, Volumes: slices.Clone(shares)}
		sender.shorten(l)
		sent += len(l.Volumes)
		follower = completeLoad(follower, l)
		if !slices.Equal(follower.Volumes, shares) {
			t.Fatalf("round %d: the receiver has other shares than the sender", round)
		}
		if round > 0 {
			latecomer = completeLoad(latecomer, l)
		}
		if latecomer != nil && !slices.Equal(latecomer.Volumes, shares) {
			t.Fatalf("round %d: a part was taken for the whole", round)
		}
	}
	if latecomer == nil || sent > 2*len(shares)+2*wholeLoadEvery {
		t.Errorf("%d shares were sent, and a peer that missed the first load has one: %v", sent, latecomer != nil)
	}
}
