package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/alerts"
	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/membership"
)

// Package alerts simulates a month with made-up statuses. Here the statuses are those of nodes.
func TestOnlyUnplannedStopsAlert(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	l.create(1, 2, 1)
	host, machine := l.station(1), alerts.New(1, alerts.Book{}, alerts.Stamp{})
	var raised []string
	watch := func(seconds int) {
		for range seconds {
			l.pass(second)
			s := l.box(1).status()
			s.Nodes[1].MaxFeature, s.Nodes[2].MaxFeature = 0, 0 // only node 1 runs a machine
			machine.Step(&alerts.Observation{NowNs: l.now, WallMs: 1e12 + l.now/ms, Status: s,
				Channels: []alerts.Channel{alerts.Webhook}})
			if x := machine.Next(alerts.Webhook); x != nil {
				raised = append(raised, x.Key)
				machine.Done(alerts.Webhook, x, "")
			}
		}
	}
	for _, awaySeconds := range []int{12, 1, 1} {
		l.must(1, &membership.SetDraining{Node: 3, On: true, Stopping: true})
		watch(1)
		l.box(3).kill()
		watch(awaySeconds)
		host.put(1, 0, byte(awaySeconds))
		l.box(3).start(true)
		watch(2)
		l.must(1, &membership.SetDraining{Node: 3})
	}
	l.must(1, &membership.SetDraining{Node: 2, On: true})
	if watch(12); len(raised) > 0 {
		t.Fatalf("restarts and a drain have raised %v", raised)
	}
	l.box(3).kill()
	if watch(14); !slices.Equal(raised, []string{"node-3"}) {
		t.Errorf("a crash has raised %v", raised)
	}
}

func TestAStoppedSnapshotScheduleIsReported(t *testing.T) {
	l := runningLab(t, 3)
	l.setWall(1e12)
	vol := l.createThin(1, 4<<20)
	for i := 0; l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotCreate, Name: fmt.Sprint("s", i)}).Err == ""; {
		i++
	}
	reported := func() bool {
		return slices.ContainsFunc(l.box(2).status().Alerts(), func(p report.Problem) bool {
			return strings.Contains(p.What, "takes no scheduled snapshots")
		})
	}
	l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{Hourly: 5}})
	l.until("the schedule is reported", reported)
	if s := l.box(2).status(); s.Health != "healthy" {
		t.Errorf("the cluster is %s: %+v", s.Health, s.Problems)
	}
	l.snap(1, vol, wire.SnapshotRequest{Op: wire.SnapshotSchedule, Schedule: &wire.Schedule{}})
	l.until("the note ends with the schedule", func() bool { return !reported() })
}
