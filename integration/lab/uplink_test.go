package lab

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/core/report"
)

func TestConnectedLabs(t *testing.T) {
	t.Parallel()
	spec := Spec{Nodes: 1, Layout: "1+0", Slots: -1}
	first := newLab(t, spec)
	spec.Connect = first.Spec.Name
	second := newLab(t, spec)
	connect := func(limit time.Duration) (time.Duration, error) {
		began := time.Now()
		err := inside(second.nodeNamespace(0), func() error {
			c, err := net.DialTimeout("tcp", first.clusterAddr(0), limit)
			if err != nil {
				return err
			}
			return c.Close()
		})
		return time.Since(began), err
	}
	_, err := connect(ample)
	must(t, err)

	must(t, first.CutLink())
	if _, err := connect(300 * time.Millisecond); err == nil {
		t.Error("a connection crosses the cut link")
	}
	must(t, second.HealLink())
	_, err = connect(ample)
	must(t, err)

	must(t, second.DelayLink(50*time.Millisecond))
	if took, err := connect(ample); err != nil || took < 100*time.Millisecond {
		t.Errorf("a round trip over the delayed link takes %s: %v", took, err)
	}
	must(t, first.Down())
	if relays, err := second.processesOf(relayName); err != nil || len(relays) > 0 {
		t.Errorf("the relay outlives the lab: %v, %v", relays, err)
	}
	if _, wrongUsage := errors.AsType[*UsageError](second.CutLink()); !wrongUsage {
		t.Error("a lab still has a link to one that is down")
	}
}

func TestAClockJumpHitsOneNodeAndSurvivesItsRestart(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Slots: -1})
	awaitNotice := func(want bool) {
		must(t, awaitAt(within(t, ample), l, "n1", "the notice about the clock", func(s *NodeStatus) bool {
			return s.Health == "healthy" && want == slices.ContainsFunc(s.Notices, func(p report.Problem) bool {
				return strings.Contains(p.What, "node n2 is 365 days ahead")
			})
		}))
	}
	must(t, l.JumpClock("n2", 365*24*time.Hour))
	awaitNotice(true)
	must(t, l.Do(FaultKill, "n2"))
	must(t, l.Do(FaultRestart, "n2"))
	healthyAgain(t, l)
	awaitNotice(true)
	must(t, l.JumpClock(AllNodes, 0))
	awaitNotice(false)
}
