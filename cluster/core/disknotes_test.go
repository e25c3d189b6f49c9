package core

import (
	"testing"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/health"
)

func TestADisksHardwareIsRecorded(t *testing.T) {
	r := following(t)
	hardware := &membership.Hardware{Model: "m"}
	r.n.DiskNotes([]wire.DiskNote{{Disk: 9, Hardware: hardware}, {Disk: 1, Hardware: hardware}})
	r.settle()
	r.expect("the model", r.n.State().Disk(1).Hardware.Model, "m")
}

func writingIn(d raid.DiskID, ns int64) raid.DiskHealth {
	return raid.DiskHealth{Disk: d, DiskSpeed: raid.DiskSpeed{WriteNs: ns}}
}

// Disks 1 and 4 are on one node.
func TestWhichDisksADiskIsComparedWith(t *testing.T) {
	s := statetest.New(t, membership.MaxFeatureLevel, 3, 2).State
	failing := writingIn(2, 7)
	failing.Persistent = true
	for name, c := range map[string]struct {
		known []raid.DiskHealth
		want  int64
	}{
		"those of other nodes":            {[]raid.DiskHealth{writingIn(4, 3), writingIn(2, 5)}, 5},
		"otherwise those of its own node": {[]raid.DiskHealth{writingIn(4, 3)}, 3},
		"not itself":                      {[]raid.DiskHealth{writingIn(1, 3)}, 0},
		"no idle disk":                    {[]raid.DiskHealth{writingIn(2, 0), writingIn(3, 5)}, 5},
		"no failing disk":                 {[]raid.DiskHealth{failing}, 0},
		"no removed disk":                 {[]raid.DiskHealth{writingIn(9, 5)}, 0},
	} {
		got, _ := referenceFor(s, s.Disk(1), c.known)
		expectSame(t, name, got.WriteNs, c.want)
	}
}

func TestTheSpeedOfDisksOnASilentNodeIsForgotten(t *testing.T) {
	r := following(t)
	r.say(3, func(hb *wire.Heartbeat) {
		hb.Sync.Activity = &raid.Activity{Disks: []raid.DiskHealth{writingIn(3, ms)}}
	})
	r.expect("known speeds", len(r.n.knownVerdicts(r.now)), 1)
	r.expect("later", len(r.n.knownVerdicts(r.now+report.NodeDownNs)), 0)
}

func TestAHungDiskIsWithdrawnOnlyIfNoVolumeNeedsIt(t *testing.T) {
	for name, c := range map[string]struct {
		parity  int
		disks   raid.DiskSet
		leftOut bool
	}{
		"its volume has two parities":  {2, raid.DiskSet{1, 2, 3, 4}, true},
		"its volume has one parity":    {1, raid.DiskSet{1, 2, 3}, false},
		"its volume has no parity":     {0, raid.DiskSet{1, 2}, false},
		"the volume is on other disks": {0, raid.DiskSet{2, 3}, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, statetest.New(t, membership.MaxFeatureLevel, 4, 1))
			r.create(onDisks(c.disks...), func(create *membership.Create) { create.Layout.M = c.parity })
			var notes []wire.DiskNote
			sample := func(s health.Sample) raid.DiskSet {
				r.now += 400 * ms
				r.heartbeats()
				probe := r.n.JudgeDisks(r.now, map[raid.DiskID]health.Sample{1: s, 9: s})
				notes = []wire.DiskNote{{Disk: 1}}
				r.n.DiskNotes(notes)
				return probe
			}
			sample(health.Sample{})
			for began := r.now; r.now < began+33*second; {
				sample(health.Sample{InFlight: health.Writes{Count: 1, Ns: r.now - began}})
				if notes[0].LeftOut && r.now < began+30*second {
					t.Fatal("the disk is withdrawn before it is persistently slow")
				}
			}
			r.expect("it is withdrawn", notes[0].LeftOut, c.leftOut)
			r.expect("the write in flight counts", notes[0].NowUs > 30e6, true)
			r.expect("disks to probe once it is idle", sample(health.Sample{}), raid.DiskSet{1})
		})
	}
}
