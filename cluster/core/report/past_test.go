package report

import (
	"fmt"
	"strings"
	"testing"

	"clade/cluster/api"
)

// event returns an event at a time in seconds. Its node and its volume may be empty.
func event(second float64, kind, node, address string) api.Event {
	return api.Event{TimeMs: 1e6 + int64(second*1000), Kind: kind, Severity: api.SeverityInfo,
		EventObjects: api.EventObjects{Node: node, Address: address}}
}

func wentDown(second float64, node string, volumes ...string) api.Event {
	e := event(second, api.EventNodeDown, node, "")
	e.Addresses = volumes
	return e
}

func cameUp(second float64, node string) api.Event {
	e := event(second, api.EventNodeUp, node, "")
	e.Message = node + " is up"
	return e
}

// told returns the stories of some events, at a time in seconds, separated by periods.
func told(second float64, events ...api.Event) string {
	var texts []string
	for _, s := range Summarize(events).Stories(event(second, "", "", "").TimeMs) {
		for _, mark := range []struct {
			is   bool
			text string
		}{{s.ByHand, " (by hand)"}, {s.Failure, " (failure)"}, {s.Warning, " (warning)"}} {
			if mark.is {
				s.Text += mark.text
			}
		}
		texts = append(texts, s.Text)
	}
	return strings.Join(texts, ". ")
}

func TestTheStoryOfAnOutage(t *testing.T) {
	serves := func(second float64, node, address string) api.Event {
		return event(second, api.EventServing, node, address)
	}
	down := wentDown(0, "n1", "e7.1", "e7.2")
	var scattered []api.Event
	volumes := strings.Fields("e7.1 e7.2 e7.3 e7.4 e7.5")
	for i, address := range volumes {
		scattered = append(scattered, serves(1, fmt.Sprint("n", i+2), address))
	}
	checkWordings(t, []wording{
		{"without volumes", told(99, wentDown(0, "n1")), "^n1 went down (failure)$"},
		{"before the failover", told(99, down), "no node has taken over its 2 volumes yet"},
		{"during the failover", told(99, down, serves(1, "n2", "e7.1")), "n2 took over 1 of its 2 volumes so far"},
		{"to one node", told(99, down, serves(1, "n2", "e7.1"), serves(1.5, "n2", "e7.2")),
			"^n1 went down; n2 took over its 2 volumes, 1.5 s (failure)$"},
		{"to many nodes", told(99, append([]api.Event{wentDown(0, "n1", volumes...)}, scattered...)...),
			"n2, n3, n4 and 2 more took over"},
		{"back to itself", told(99, wentDown(0, "n1", "e7.1"), cameUp(3, "n1"), serves(4, "n1", "e7.1")),
			"^n1 was down for 3.0 s, and serves e7.1 again, after 4.0 s (failure)$"},
		{"to itself and another", told(99, down, serves(1, "n1", "e7.1"), serves(1, "n2", "e7.2")),
			"n1 and n2 took over"},
		{"a volume is deleted meanwhile", told(99, down, event(1, api.EventVolumeDeleted, "", "e7.2"),
			serves(2, "n2", "e7.1")), "n2 took over e7.1, 2.0 s|e7.2 deleted"},
		{"the next owner dies too", told(99, down, wentDown(1, "n2", "e7.1")), "n2 went down (failure)$"},
		{"a restart that nobody saw begin", told(99, wentDown(0, "n1"), cameUp(0.01, "n1")),
			"^n1 restarted (failure)$"},
		{"for seconds", told(99, wentDown(0, "n1"), cameUp(23, "n1")),
			"^n1 went down (failure). n1 is up, after 23 s$"},
		{"for minutes", told(999, wentDown(0, "n1"), cameUp(192, "n1")), "after 3m12s"},
		{"for hours", told(9999, wentDown(0, "n1"), cameUp(3900, "n1")), "after 1h5m"},
		{"a first start", told(99, cameUp(0, "n1")), "^n1 is up$"},
		{"handoffs", told(999, serves(0, "n2", "e7.1"), serves(1, "n3", "e7.3"), serves(2, "n2", "e7.2"),
			serves(200, "n2", "e7.4")), "^2 volumes moved to n2. e7.3 moved to n3. e7.4 moved to n2$"},
	})
}

func TestTheStoryOfDisksThatFellBehind(t *testing.T) {
	about := func(kind string) func(second float64, address string, disks ...uint32) api.Event {
		return func(second float64, address string, disks ...uint32) api.Event {
			e := event(second, kind, "n2", address)
			e.Disks = disks
			return e
		}
	}
	behind, inSync := about(api.EventDegraded), about(api.EventInSync)
	migration := func(outcome string) api.Event {
		e := event(5, api.EventMigration, "", "e7.2")
		e.Outcome = outcome
		return e
	}
	first, second := behind(0, "e7.1", 2), behind(0, "e7.2", 2, 5)
	const without = "e7.1 continued without disk 2 of n2 (failure)"
	checkWordings(t, []wording{
		{"just now", told(1, first), "^$"},
		{"for a moment", told(99, first, inSync(1, "e7.1", 2)), "^$"},
		{"for longer", told(99, first, inSync(9, "e7.1", 2)), "^" + without + ". disk 2 of n2 is in sync again$"},
		{"one disk is still behind", told(99, first, second, inSync(9, "e7.1", 2), inSync(9, "e7.2", 2)),
			"^2 volumes continued without disks 2 and 5 of n2 (failure)$"},
		{"a migration has replaced it", told(99, first, second, migration(api.OutcomeDone), inSync(9, "e7.1", 2)),
			"disks 2 and 5 of n2 are in sync again"},
		{"a migration has only begun", told(99, first, second, migration(api.OutcomeStarted), inSync(9, "e7.1", 2)),
			"!in sync"},
		{"its node was down", told(99, wentDown(0, "n2"), first), "^n2 went down (failure)$"},
		{"its node turns out to be down", told(99, first, wentDown(1, "n2"), wentDown(2, "n2")), "!without"},
		{"its node goes down much later", told(99, first, wentDown(50, "n2")), without},
		{"the beginning is forgotten", told(99, inSync(9, "e7.1", 2)), "^$"},
	})
}

func TestTheStoryOfAnElection(t *testing.T) {
	problem := func(second float64, node, key, outcome string) api.Event {
		e := event(second, api.EventProblem, node, "")
		e.Problem, e.Outcome = key, outcome
		return e
	}
	lost := func(second float64, node string) api.Event {
		return problem(second, node, QuorumKey, api.OutcomeStarted)
	}
	found := func(second float64, node string) api.Event { return problem(second, node, QuorumKey, api.OutcomeEnded) }
	checkWordings(t, []wording{
		{"just begun", told(1, lost(0, "n1")), "^$"},
		{"a quick one", told(99, lost(0, "n1"), found(1, "n1")), "^$"},
		{"still without a leader", told(99, lost(0, "n1"), lost(1, "n1"), found(5, "n2")),
			"^n1 has no leader (failure)$"},
		{"twice", told(99, lost(0, "n1"), found(5, "n1"), lost(9, "n1")),
			"^n1 had no leader for 5.0 s (failure). n1 has no leader"},
		{"after an outage", told(99, wentDown(0, "n1"), lost(1, "n1")), "n1 has no leader"},
		{"another problem", told(99, problem(0, "n1", "disk-1", api.OutcomeStarted)), "^$"},
	})
}

func TestTheStoryOfCommandsAndMessages(t *testing.T) {
	command := func(text, outcome string) api.Event {
		e := event(0, api.EventCommand, "", "")
		e.Message, e.Outcome, e.By = text, outcome, "ann"
		return e
	}
	message := func(kind, severity, address string) api.Event {
		e := event(0, kind, "", address)
		e.Message, e.Severity = "bad block", severity
		return e
	}
	create, remove := command("volume create db", api.OutcomeDone), command("volume delete db", api.OutcomeDone)
	created := func(address string) api.Event { return event(0, api.EventVolumeCreated, "", address) }
	repair := message(api.EventVolume, api.SeverityWarning, "e7.1")
	var many []api.Event
	for i := range storiesMax + 1 {
		many = append(many, command(fmt.Sprint("drain n", i), api.OutcomeDone))
	}
	checkWordings(t, []wording{
		{"volumes are created", told(9, create, created("e7.2"), create, created("e7.1"), created("e7.1")),
			"^2 volumes created by ann: e7.1, e7.2 (by hand)$"},
		{"the result is not known yet", told(9, create), "^volume create db (by hand)$"},
		{"one is deleted, and a replica is created", told(9, remove, event(0, api.EventVolumeDeleted, "", "e7.1"),
			created("e7.2")), "^e7.1 deleted by ann (by hand). e7.2 created$"},
		{"a creation fails", told(9, command("volume create db", api.OutcomeFailed)), "(by hand) (warning)$"},
		{"only the newest are kept", told(9, many...), "^drain n1 (by hand). drain n2"},
		{"a repeated warning", told(9, repair, repair), "^e7.1: bad block (2 times) (warning)$"},
		{"a warning about a disk", told(9, message(api.EventDisk, api.SeverityWarning, "")), "^bad block (warning)$"},
		{"routine events", told(9, message(api.EventDisk, api.SeverityInfo, ""),
			message(api.EventVolume, api.SeverityInfo, "e7.1")), "^$"},
	})
}
