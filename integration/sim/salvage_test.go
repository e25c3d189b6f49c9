package sim

import "testing"

// TestSalvageSeeds forces and rewinds volumes with snapshots, clones, groups and full disks.
func TestSalvageSeeds(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	const seedsMax = 40
	for i, c := range []struct {
		feature featureSet
		event   string
	}{
		{featSnap, "damaged volume deleted"},
		{featClone, "damaged volume deleted"},
		{featGroup, "salvaged set read"},
		{featFull, "volume rewound"},
		{featSnap, "block map survived a force"},
	} {
		var total totals
		for n := 0; n < seedsMax && total.faults[c.event] == 0; n++ {
			seed := firstSeeds[genSalvage] + uint64(i*seedsMax+n)
			total.run(t, seed, options{features: featForce | c.feature, only: true})
		}
		total.expect(t, c.event)
	}
}

func TestWhichErrorsASurveyPermits(t *testing.T) {
	found := &survey{live: map[uint64]loss{1: dataLost, 2: mapLost}}
	v := &volumeHistory{losses: lossHistory{mapped: true, forced: true, survey: found}}
	write := []uint64{}
	for name, c := range map[string]struct {
		command dataCopy
		mayFail bool
	}{
		"read of intact data":        {dataCopy{lba: 0, sectors: 8}, false},
		"read of lost data":          {dataCopy{lba: 0, sectors: 9}, true},
		"whole write of lost data":   {dataCopy{lba: 8, sectors: 8, values: write}, false},
		"partial write of lost data": {dataCopy{lba: 8, sectors: 7, values: write}, true},
		"write below a lost map":     {dataCopy{lba: 16, sectors: 8, values: write}, true},
	} {
		if v.mayFail(&history{}, &c.command, nil) != c.mayFail {
			t.Errorf("%s: may fail is %v", name, !c.mayFail)
		}
	}
}
