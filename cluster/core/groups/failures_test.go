package groups

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

func (r *rig) silence(step Step) {
	r.ignores = func(o Order) bool { return o.Step == step && o.Vol == 2 }
}

// deleteVolume removes a volume behind the coordinator's back.
func (r *rig) deleteVolume(id raid.VolumeID) {
	r.State.Volumes = slices.DeleteFunc(r.State.Volumes, func(v *membership.Volume) bool { return v.ID() == id })
}

// attempts returns how many attempts have reached a step.
func (r *rig) attempts(step Step) int {
	seen := map[membership.Nonce]bool{}
	for _, o := range r.orders {
		if o.Step == step {
			seen[o.Attempt] = true
		}
	}
	return len(seen)
}

// runWithoutRaft runs the coordinator, and returns its commands instead of applying them.
func (r *rig) runWithoutRaft(forNs int64) (commands []membership.Body) {
	r.intercept = func(command membership.Body) { commands = append(commands, command) }
	r.run(forNs)
	r.intercept = nil
	return commands
}

func expectError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || (err != nil && !strings.Contains(err.Error(), text)) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

func TestMalformedRequestsAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		q       *Request
		dryRun  bool
		refusal string
	}{
		"none":             {nil, false, `"op"`},
		"unknown":          {&Request{Op: "melt", Name: "a"}, false, `"op"`},
		"of a group":       {&Request{Op: Take, Group: 1, Name: "a"}, false, ""},
		"of volumes":       {&Request{Op: Take, Volumes: []raid.VolumeID{1}, Name: "a"}, false, ""},
		"of both":          {&Request{Op: Take, Group: 1, Volumes: []raid.VolumeID{1}, Name: "a"}, false, "not both"},
		"dry snapshot":     {&Request{Op: Take, Group: 1, Name: "a"}, true, "no dry run"},
		"dry run rollback": {&Request{Op: Rollback}, true, ""},
	} {
		t.Run(name, func(t *testing.T) { expectError(t, c.q.Check(c.dryRun), c.refusal) })
	}
}

func TestTroubleDuringASnapshot(t *testing.T) {
	abort := func(r *rig) { r.Must(1, &membership.SetAbort{Set: r.State.Groups.Taking[0].ID}) }
	recovers := func(trouble func(*rig)) func(*rig) { return func(r *rig) { trouble(r); r.answerAll() } }
	failover := func(r *rig) { r.takeOver(1) }
	for name, c := range map[string]struct {
		during   Step // which the second member has not answered
		trouble  func(*rig)
		refusal  string
		attempts int
	}{
		"failover before the cut": {Prepare, recovers(failover), "", 1},
		"failover during the cut": {Cut, recovers(failover), "", 2},
		"aborted before the cut":  {Prepare, recovers(abort), "", 2},
		"aborted during the cut":  {Cut, recovers(abort), "", 2},
		"deleted before the cut":  {Prepare, func(r *rig) { r.deleteVolume(2) }, "was deleted", 1},
		"deleted during the cut":  {Cut, func(r *rig) { r.deleteVolume(2) }, "not found", 1},
		"never prepared":          {Prepare, func(*rig) {}, "is not accepting writes", 1},
		"never cut":               {Cut, func(*rig) {}, "attempts: 3", 3},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.silence(c.during)
			r.take(7, "daily")
			r.run(100 * ms)
			c.trouble(r)
			expectError(t, r.result().Err, c.refusal)
			if n := r.attempts(Prepare); n != c.attempts {
				t.Errorf("%d attempts", n)
			}
			if r.attempts(Cut) > r.attempts(Release) {
				t.Error("hosts are not released")
			}
		})
	}
}

func TestOnlyARefusalAfterTheCutIsRetried(t *testing.T) {
	for step, attempts := range map[Step]int{Prepare: 1, Cut: attemptsMax} {
		r := newRig(t)
		r.refuses = func(o Order) error {
			if o.Step == step {
				return errors.New("no space")
			}
			return nil
		}
		r.take(7, "daily")
		r.run(attemptGapNs / 2)
		if r.attempts(Prepare) != 1 {
			t.Errorf("step %d: hosts get no time to recover from a hold", step)
		}
		if r.result(); r.attempts(Prepare) != attempts || r.ordered(Release) != (step == Cut) {
			t.Errorf("step %d: the orders are %+v", step, r.orders)
		}
	}
}

// The commit was proposed before the abort, and Raft applies it first.
func TestASnapshotWhoseCommitWinsIsReportedAsTaken(t *testing.T) {
	r := newRig(t)
	r.silence(Release)
	r.take(7, "daily")
	r.run(100 * ms)
	r.answerAll()
	commands := r.runWithoutRaft(second)
	if n := len(commands); n < 2 || n > 5 {
		t.Fatalf("the commit is proposed %d times in a second", n)
	}
	r.Must(1, commands[0])
	r.takeOver(1)
	expectError(t, r.result().Err, "")
	r.expectSets(1, 0)
}

func TestANewLeaderAdoptsOnlyItsOwnRequestsSnapshot(t *testing.T) {
	for request, refusal := range map[uint64]string{7: "", 8: "by another group snapshot"} {
		r := newRig(t)
		r.silence(Release)
		r.take(7, "daily")
		r.run(100 * ms)
		r.answerAll()
		commit := r.runWithoutRaft(100 * ms)[0]
		r.c = New("next leader")
		r.take(request, "daily")
		r.Must(1, commit)
		expectError(t, r.result().Err, refusal)
	}
}

func TestSnapshotsOfOneGroupWaitForEachOther(t *testing.T) {
	r := newRig(t)
	r.silence(Release)
	r.take(7, "first")
	r.run(100 * ms)
	r.take(8, "second")
	r.run(second)
	r.answerAll()
	r.run(second)
	r.expectSets(2, 0)

	r.results = nil
	r.silence(Release)
	r.take(9, "slow")
	r.run(100 * ms)
	r.take(10, "impatient")
	if result := r.result(); result.Request != 10 || !errors.Is(result.Err, membership.ErrTaking) {
		t.Errorf("%+v", result)
	}
}

// A later cut would contain writes that the operator does not expect.
func TestOnlyARenewedSnapshotOutlastsItsPatience(t *testing.T) {
	for name, renewed := range map[string]uint64{"renewed": 7, "another request is": 8} {
		r := newRig(t)
		r.silence(Prepare)
		r.take(7, "daily")
		for range 2 * callLifeNs / second {
			r.run(second)
			r.c.Renew(renewed)
		}
		r.answerAll()
		if err := r.result().Err; (err == nil) != (renewed == 7) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestARequestThatRaftNeverAppliesIsAbandoned(t *testing.T) {
	r := newRig(t)
	r.take(7, "daily")
	r.runWithoutRaft(callLifeNs + second)
	if commands := r.runWithoutRaft(second); len(commands) > 0 {
		t.Errorf("it still proposes %+v", commands)
	}
	r.run(second)
	r.expectSets(0, 0)
}

func TestAFailureIsRememberedOnlyWhileItsRequestCanBeRepeated(t *testing.T) {
	r := newRig(t)
	r.refuses = func(Order) error { return errors.New("no space") }
	r.take(7, "daily")
	r.result()
	r.answerAll()
	r.run(second)
	r.take(7, "daily")
	expectError(t, r.result().Err, "no space")
	r.run(callLifeNs)
	r.take(7, "daily")
	expectError(t, r.result().Err, "")
}

// decideRollback plays another operator's request.
func (r *rig) decideRollback(set membership.SetID) {
	r.Must(1, &membership.GroupRollback{Set: set, Version: r.State.Groups.Group(1).Version, Request: 9, Name: "undo"})
}

func (r *rig) finishRollback() {
	undo := r.State.Groups.Group(1).Rollback.Undo.ID
	for _, vol := range []raid.VolumeID{1, 2} {
		r.Must(1, &membership.MemberRolledBack{Vol: vol, Undo: undo})
	}
}

func TestTroubleBeforeARollbackIsDecided(t *testing.T) {
	for name, c := range map[string]struct {
		trouble func(*rig, membership.SetID)
		refusal string
	}{
		"a member is deleted": {func(r *rig, _ membership.SetID) { r.deleteVolume(2) }, "was deleted"},
		"the set is deleted": {func(r *rig, set membership.SetID) { r.Must(1, &membership.SetDelete{Set: set}) },
			"not found"},
		"the group changes": {func(r *rig, _ membership.SetID) {
			r.Must(1, &membership.GroupRemove{Group: 1, Volumes: []raid.VolumeID{2}})
		}, "was not rolled back"},
		"the group is deleted": {func(r *rig, _ membership.SetID) {
			r.Must(1, &membership.GroupDelete{Group: 1, Sets: true})
		}, "was not rolled back"},
		"another rollback wins": {(*rig).decideRollback, "was not rolled back"},
		"and finishes": {func(r *rig, set membership.SetID) {
			r.decideRollback(set)
			r.finishRollback()
		}, "was not rolled back"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.take(7, "daily")
			set := r.result().Set.ID
			r.silence(Check)
			r.c.Start(r.now(), 8, Request{Op: Rollback, Set: set}, false)
			r.run(100 * ms)
			c.trouble(r, set)
			r.answerAll()
			expectError(t, r.result().Err, c.refusal)
		})
	}
}

func TestARollbackTakesEffectOnceWhoeverLeads(t *testing.T) {
	for name, c := range map[string]struct{ newLeader, finishedFirst bool }{
		"one leader":             {},
		"a new leader meanwhile": {newLeader: true},
		"a new leader after it":  {newLeader: true, finishedFirst: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.take(7, "daily")
			q := Request{Op: Rollback, Set: r.result().Set.ID}
			r.silence(Release)
			r.take(9, "meanwhile") // the rollback waits for it
			r.run(100 * ms)
			r.c.Start(r.now(), 8, q, false)
			r.run(100 * ms)
			r.answerAll()
			r.run(second)
			r.result()
			if c.finishedFirst {
				r.finishRollback()
			}
			if c.newLeader {
				r.c = New("next leader")
				r.c.Start(r.now(), 8, q, false)
			}
			if r.run(second); !c.finishedFirst {
				if len(r.results) > 0 {
					t.Fatalf("it ends before the owners have rolled back: %+v", r.results)
				}
				r.finishRollback()
			}
			if result := r.result(); result.Err != nil || result.Set.Kind != membership.SetUndo {
				t.Errorf("%+v", result)
			}
			r.expectSets(3, 0)
		})
	}
}

func TestARollbackToAMissingSetIsRefused(t *testing.T) {
	r := newRig(t)
	r.c.Start(r.now(), 8, Request{Op: Rollback, Set: membership.SetID{9}}, false)
	expectError(t, r.result().Err, "not found")
}

func (r *rig) nextHour() {
	r.nowNs += hourNs
	r.run(2 * second)
}

func TestWhenAScheduleTakesAndDeletesSets(t *testing.T) {
	replica := func(yes bool) func(*rig, *membership.Set) {
		return func(r *rig, _ *membership.Set) { r.c.IsReplica = func(raid.VolumeID) bool { return yes } }
	}
	for name, c := range map[string]struct {
		meanwhile        func(*rig, *membership.Set)
		ready, deletions int
	}{
		"undisturbed": {func(*rig, *membership.Set) {}, 1, 1},
		"a replica":   {replica(true), 1, 0},
		"a primary":   {replica(false), 1, 1},
		"an exported member": {func(r *rig, set *membership.Set) {
			r.State.Volume(1).Exports = []membership.Export{{Snapshot: set.SnapshotID(1)}}
		}, 2, 0},
		"no members": {func(r *rig, _ *membership.Set) {
			r.Must(1, &membership.GroupRemove{Group: 1, Volumes: []raid.VolumeID{1, 2}})
		}, 1, 0},
		"a rollback": {func(r *rig, set *membership.Set) {
			r.decideRollback(set.ID)
		}, 1, 0},
		"switched off during the next set": {func(r *rig, _ *membership.Set) {
			r.silence(Release)
			r.nextHour()
			r.Must(1, &membership.GroupSchedule{Group: 1})
			r.answerAll()
			r.run(second)
		}, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.Must(1, &membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Hourly: 1}})
			r.nextHour()
			c.meanwhile(r, r.State.Groups.Sets[0])
			r.nextHour()
			r.expectSets(c.ready, 0)
			if len(r.events) != c.deletions || len(r.results) > 0 {
				t.Errorf("events: %+v; results: %+v", r.events, r.results)
			}
		})
	}
}

func TestAFailingScheduleRetriesAndReportsOnce(t *testing.T) {
	r := newRig(t)
	r.Must(1, &membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Hourly: 1}})
	r.refuses = func(Order) error { return errors.New("no space") }
	r.run(scheduleRetryNs * 3 / 2)
	if r.attempts(Prepare) != 2 || len(r.events) != 1 || !r.events[0].Failed {
		t.Errorf("%d attempts, with the events %+v", r.attempts(Prepare), r.events)
	}
	r.answerAll()
	r.run(scheduleRetryNs)
	r.expectSets(1, 0)
}

func TestOnlyRowsOfRecoveryPointsExpire(t *testing.T) {
	r := newRig(t)
	r.take(7, "manual")
	r.result()
	r.nowNs += pointLifeNs - 2*second
	r.c.Start(r.now(), 8, Request{Op: Take, Group: 1, Name: "point", Kind: membership.SetPoint}, false)
	r.run(10 * second)
	r.expectSets(2, 0)
	r.nextHour()
	r.nextHour()
	if r.expectSets(1, 0); r.State.Groups.Sets[0].Name != "manual" {
		t.Error("an operator's set has expired")
	}
}

func (r *rig) switchOff() {
	for _, vol := range []raid.VolumeID{1, 2} {
		r.Must(1, &membership.Handoff{Vol: vol, Epoch: r.State.Volume(vol).Data.Epoch, Rest: true})
	}
}

func TestASiteThatIsSwitchedOffFailsRequestsWithThatReason(t *testing.T) {
	for name, start := range map[string]func(r *rig, set membership.SetID){
		"a new snapshot": func(r *rig, _ membership.SetID) { r.switchOff(); r.take(8, "b"); r.run(100 * ms) },
		"one that waits": func(r *rig, _ membership.SetID) {
			r.take(8, "b")
			r.run(100 * ms)
			r.switchOff()
			r.run(patienceNs)
		},
		"a rollback": func(r *rig, set membership.SetID) {
			r.switchOff()
			r.c.Start(r.now(), 8, Request{Op: Rollback, Set: set}, false)
			r.run(100 * ms)
		},
	} {
		r := newRig(t)
		r.take(7, "a")
		set := r.result().Set.ID
		r.ignores = func(Order) bool { return true }
		start(r, set)
		if len(r.results) != 1 || !errors.Is(r.results[0].Err, errSiteOff) {
			t.Errorf("%s: %+v", name, r.results)
		}
	}
}

func TestOrdersAreRepeatedOnlyToOwnersAndNotInEveryStep(t *testing.T) {
	r := newRig(t)
	r.State.Volume(1).Data.Owner = 0
	r.ignores = func(Order) bool { return true }
	r.take(7, "daily")
	r.run(second)
	for _, o := range r.orders {
		if o.Vol != 2 {
			t.Fatalf("an order for a volume without an owner: %+v", o)
		}
	}
	if n := int64(len(r.orders)); n > second/orderAgainNs {
		t.Errorf("%d orders in a second", n)
	}
}

// The commit is void, so the attempt would otherwise propose it until the request is abandoned.
func TestAFailoverAfterTheSealRestartsTheSnapshot(t *testing.T) {
	r := newRig(t)
	r.silence(Release)
	r.take(7, "daily")
	r.run(100 * ms)
	r.answerAll()
	r.runWithoutRaft(100 * ms)
	r.takeOver(1)
	if result := r.result(); result.Err != nil || r.attempts(Prepare) != 2 {
		t.Errorf("%+v, after %d attempts", result, r.attempts(Prepare))
	}
}

// The operator has stopped waiting, and a later cut would contain unexpected writes.
func TestNoAttemptBeginsAfterTheRequestsPatience(t *testing.T) {
	r := newRig(t)
	r.silence(Release)
	r.take(7, "daily")
	r.run(patienceNs + second)
	r.takeOver(1)
	r.answerAll()
	expectError(t, r.result().Err, "attempts: 1")
}

func TestALastAnswerCountsAlthoughItIsLate(t *testing.T) {
	r := newRig(t)
	r.silence(Cut)
	r.take(7, "daily")
	r.run(100 * ms)
	r.nowNs += answerNs
	r.c.Report(r.now(), r.orders[len(r.orders)-1].Answer(nil))
	if result := r.result(); result.Err != nil || r.attempts(Prepare) != 1 {
		t.Errorf("%+v, after %d attempts", result, r.attempts(Prepare))
	}
}

// An owner that has lost the row answers no further order.
func TestAnAbortedAttemptIsNotAwaited(t *testing.T) {
	for _, step := range []Step{Prepare, Cut, Release} {
		r := newRig(t)
		r.silence(step)
		r.take(7, "daily")
		r.run(100 * ms)
		first := r.State.Groups.Taking[0].ID
		r.Must(1, &membership.SetAbort{Set: first})
		r.ignores = func(o Order) bool { return o.Set == first }
		r.run(attemptGapNs + 200*ms)
		r.expectSets(1, 0)
	}
}

func TestAnOwnerThatHasFailedIsNotAwaited(t *testing.T) {
	r := newRig(t)
	r.silence(Release)
	r.take(7, "daily")
	r.run(100 * ms)
	epoch := r.State.Volume(2).Data.Epoch
	r.takeOver(2)
	r.ignores = func(o Order) bool { return o.Vol == 2 && o.Epoch == epoch }
	r.run(attemptGapNs + 200*ms)
	r.expectSets(1, 0)
}

func TestAnAbandonedSetIsAbortedAFewTimesASecond(t *testing.T) {
	r := newRig(t)
	r.silence(Prepare)
	r.take(7, "daily")
	r.run(100 * ms)
	r.c = New("next leader")
	if n := len(r.runWithoutRaft(second)); n < 2 || n > 5 {
		t.Errorf("%d proposals in a second", n)
	}
}

func TestARequestThatIsRepeatedWhileItRunsFailsOnce(t *testing.T) {
	r := newRig(t)
	r.refuses = func(Order) error { return errors.New("no space") }
	r.take(7, "daily")
	r.take(7, "daily")
	if r.run(second); len(r.results) != 1 {
		t.Errorf("%+v", r.results)
	}
}
