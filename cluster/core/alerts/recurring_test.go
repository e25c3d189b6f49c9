package alerts

import (
	"slices"
	"testing"

	"clade/cluster/core/report"
)

// flap shows problems too briefly for an alert, and then waits.
func (x *solo) flap(pauseNs int64, problems ...report.Problem) {
	lasting := x.s.Problems
	x.show(slices.Concat(problems, lasting)...)
	x.run(2 * second)
	x.show(lasting...)
	x.run(pauseNs)
}

func TestWhichBriefFaultsRecur(t *testing.T) {
	flapping := func(problems ...report.Problem) func(*solo) {
		return func(x *solo) { x.flap(2*settleNs, problems...) }
	}
	disk := func(a report.Alerting) report.Problem { return report.Problem{Key: missingDisk.Key, Alerting: a} }
	rebootingNode := report.Problem{Key: "node-3", Alerting: report.Alerting{Planned: true, PatienceNs: hour}}
	beside := func(lasting report.Problem) func(*solo) {
		return func(x *solo) {
			x.show(lasting)
			x.run(2 * settleNs)
			x.sent = nil
			x.flap(2*settleNs, missingDisk)
		}
	}
	for name, c := range map[string]struct {
		episode func(*solo)
		recurs  bool
	}{
		"a disk":                      {flapping(missingDisk), true},
		"two disks together, as one":  {flapping(missingDisk, report.Problem{Key: "disk-2"}), true},
		"a volume, as in a handoff":   {flapping(report.Problem{Key: "volume-1"}), false},
		"an operator's choice":        {flapping(disk(report.Alerting{Quiet: report.QuietChoice})), false},
		"an expected delay":           {flapping(disk(report.Alerting{PatienceNs: hour})), false},
		"hours apart":                 {func(x *solo) { x.flap(2*hour+minute, missingDisk) }, false},
		"beside another alert":        {beside(report.Problem{Key: "volume-1"}), true},
		"whose effect has an alert":   {beside(report.Problem{Key: "volume-1", Cause: missingDisk.Key}), false},
		"during the reboot of a node": {beside(rebootingNode), false},
		"a stop that turns out to be planned": {func(x *solo) {
			x.show(missingDisk)
			x.run(second)
			x.show()
			x.flap(2*settleNs, disk(report.Alerting{Planned: true}))
		}, false},
		"which then costs the quorum": {func(x *solo) {
			x.show(missingDisk)
			x.run(second)
			x.loseQuorum()
			x.run(second)
			x.regainQuorum()
			x.show()
			x.run(2 * settleNs)
		}, true},
		"without a quorum": {func(x *solo) {
			x.loseQuorum()
			x.flap(2*settleNs, missingDisk)
		}, false},
		"just after the node has resumed": {func(x *solo) {
			x.o.NowNs += settleNs
			x.flap(2*settleNs, missingDisk)
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			x := serving(t)
			for range recurringTimes {
				c.episode(x)
			}
			x.show()
			x.run(minute)
			x.sent = slices.DeleteFunc(x.sent, func(m Message) bool { return m.Event == End })
			if c.recurs {
				x.expect(0, "begin disk-1-recurring")
			} else {
				x.expect(0)
			}
		})
	}
}

func TestAFaultStaysRecurringWhileItReturnsRarely(t *testing.T) {
	x := serving(t)
	for range recurringTimes {
		x.flap(2*settleNs, missingDisk)
	}
	x.expect(0, "begin disk-1-recurring")
	for range 2 {
		x.run(4 * hour)
		x.flap(hour, missingDisk)
	}
	x.expect(hour)
}
