package groups

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
	"clade/raid/clustertime"
)

const hourNs = 3600 * second

// rig runs a coordinator for a group of volumes 1 and 2. It plays Raft and the volumes' owners.
type rig struct {
	*statetest.Cluster
	t     *testing.T
	c     *Coordinator
	nowNs int64

	ignores func(Order) bool  // the orders that get no answer
	refuses func(Order) error // the errors in the other answers
	orders  []Order
	results []Result
	events  []Event

	intercept func(membership.Body) // takes the commands instead of Raft; may be nil
}

func newRig(t *testing.T) *rig {
	r := &rig{Cluster: statetest.New(t, membership.MinServingLevel, 3, 1), t: t, c: New("leader"), nowNs: second}
	r.answerAll()
	for slot := range membership.Slot(2) {
		create := statetest.Create(slot+1, 2, 1, 64)
		create.Thin = true
		r.takeOver(r.Must(1, create).Volume)
	}
	r.Must(1, &membership.GroupCreate{Name: "vm", Volumes: []raid.VolumeID{1, 2}})
	return r
}

func (r *rig) answerAll() {
	r.ignores, r.refuses = func(Order) bool { return false }, func(Order) error { return nil }
}

// takeOver begins the next epoch of a volume.
func (r *rig) takeOver(id raid.VolumeID) {
	d := r.State.Volume(id).Data
	if d.Owner != 0 {
		release := raid.VolumeCommand{Kind: raid.CmdRelease, Vol: id, Epoch: d.Epoch}
		r.Must(1, &membership.VolumeCommand{VolumeCommand: release})
	}
	r.Must(1, &membership.Takeover{Vol: id, Epoch: d.Epoch, Next: d.Epoch + 1, Node: 1, Term: r.State.Node(1).Term})
}

func (r *rig) now() Now {
	return Now{Ns: r.nowNs, Clock: clustertime.Clock{NowMs: r.nowNs / ms}, State: r.State}
}

func (r *rig) run(forNs int64) {
	for end := r.nowNs + forNs; r.nowNs < end; r.nowNs += 10 * ms {
		r.c.Step(r.now())
		fx := r.c.Take()
		r.results = append(r.results, fx.Results...)
		r.events = append(r.events, fx.Events...)
		for _, command := range fx.Commands {
			if r.intercept != nil {
				r.intercept(command)
			} else {
				r.Apply(1, command)
			}
		}
		for _, o := range fx.Orders {
			if r.orders = append(r.orders, o.Order); !r.ignores(o.Order) {
				report := o.Answer(r.refuses(o.Order))
				report.SizeBytes = 64 << 20
				r.c.Report(r.now(), report)
			}
		}
	}
}

func (r *rig) take(request uint64, name string) {
	r.c.Start(r.now(), request, Request{Op: Take, Group: 1, Name: name}, false)
}

// result waits for the outcome of the only request.
func (r *rig) result() Result {
	r.t.Helper()
	for end := r.nowNs + callLifeNs; len(r.results) == 0 && r.nowNs < end; {
		r.run(10 * ms)
	}
	if len(r.results) != 1 {
		r.t.Fatalf("results: %+v", r.results)
	}
	result := r.results[0]
	r.results = nil
	return result
}

func (r *rig) ordered(step Step) bool {
	return slices.ContainsFunc(r.orders, func(o Order) bool { return o.Step == step })
}

func (r *rig) expectSets(ready, taking int) {
	r.t.Helper()
	if g := &r.State.Groups; len(g.Sets) != ready || len(g.Taking) != taking {
		r.t.Fatalf("%d ready and %d unfinished sets, want %d and %d", len(g.Sets), len(g.Taking), ready, taking)
	}
}

func TestEachStepOfASnapshotWaitsForAllMembers(t *testing.T) {
	for _, step := range []Step{Prepare, Cut, Release} {
		r := newRig(t)
		r.ignores = func(o Order) bool { return o.Step == step && o.Vol == 2 }
		r.take(7, "daily")
		r.run(second)
		if !r.ordered(step) || r.ordered(step+1) {
			t.Errorf("while a member lacks step %d, the orders are %+v", step, r.orders)
		}
		r.expectSets(0, 1)

		r.answerAll()
		if result := r.result(); result.Err != nil || result.Set.Name != "daily" || len(result.Set.Members) != 2 {
			t.Errorf("after step %d: %+v", step, result)
		}
		r.expectSets(1, 0)
	}
}

func TestASnapshotFailsIfAMemberRefusesAStep(t *testing.T) {
	for _, step := range []Step{Prepare, Cut, Release} {
		r := newRig(t)
		r.refuses = func(o Order) error {
			if o.Step == step && o.Vol == 1 {
				return errors.New("no space")
			}
			return nil
		}
		r.take(7, "daily")
		if err := r.result().Err; err == nil || !strings.Contains(err.Error(), "no space") {
			t.Errorf("step %d: %v", step, err)
		}
		r.expectSets(0, 0)
	}
}

func TestHostsAreReleasedIfAMemberIsNotCut(t *testing.T) {
	r := newRig(t)
	r.ignores = func(o Order) bool { return o.Step == Cut && o.Vol == 2 }
	r.take(7, "daily")
	r.run(2 * second)
	if !r.ordered(Release) {
		t.Error("the other member still holds its writes")
	}
	if r.result().Err == nil {
		t.Error("the snapshot has succeeded")
	}
	r.expectSets(0, 0)
}

// The new owner may lack the snapshot that the previous one took in memory.
func TestAFailoverAfterTheCutRestartsTheSnapshot(t *testing.T) {
	r := newRig(t)
	r.ignores = func(o Order) bool { return o.Step == Release }
	r.take(7, "daily")
	r.run(second)
	first := r.State.Groups.Taking[0].ID
	r.takeOver(2)
	r.answerAll()
	if result := r.result(); result.Err != nil || result.Set.ID == first {
		t.Errorf("%+v", result)
	}
	r.expectSets(1, 0)
}

func TestARepeatedRequestTakesOneSnapshot(t *testing.T) {
	r := newRig(t)
	r.take(7, "daily")
	r.take(7, "daily")
	first := r.result()
	for _, c := range []*Coordinator{r.c, New("next leader")} {
		r.c = c
		r.take(7, "daily")
		if again := r.result(); again.Err != nil || again.Set.ID != first.Set.ID {
			t.Errorf("%+v, want %+v", again, first)
		}
	}
	r.take(8, "daily")
	if err := r.result().Err; !errors.Is(err, membership.ErrExists) {
		t.Errorf("another request for the same name: %v", err)
	}
	r.expectSets(1, 0)
}

func TestTheNextLeaderAbortsAnUnfinishedSnapshot(t *testing.T) {
	r := newRig(t)
	r.ignores = func(Order) bool { return true }
	r.take(7, "daily")
	r.run(second)
	r.expectSets(0, 1)
	r.c = New("next leader")
	r.run(second)
	r.expectSets(0, 0)
}

func TestAScheduleDeletesOnlyItsOwnOldestSets(t *testing.T) {
	r := newRig(t)
	r.take(7, "manual")
	r.result()
	r.Must(1, &membership.GroupSchedule{Group: 1, Schedule: membership.SetSchedule{Hourly: 2}})
	for range 4 {
		r.nowNs += hourNs
		r.run(2 * second)
	}
	var hours []int64
	for _, set := range r.State.Groups.Sets {
		hours = append(hours, set.TimeMs*ms/hourNs)
	}
	if want := []int64{0, 3, 4}; !slices.Equal(hours, want) {
		t.Errorf("the sets are from the hours %v, want %v", hours, want)
	}
}

func TestOnlyARollbackThatAllMembersAcceptIsDecided(t *testing.T) {
	for name, c := range map[string]struct {
		dryRun, silent bool
		refusal        error
		fails, decided bool
	}{
		"accepted": {decided: true},
		"dry run":  {dryRun: true},
		"silent":   {silent: true, fails: true},
		"refused":  {refusal: errors.New("a host has it open"), fails: true},
	} {
		r := newRig(t)
		r.take(7, "daily")
		set := r.result().Set
		r.ignores = func(o Order) bool { return c.silent && o.Vol == 2 }
		r.refuses = func(Order) error { return c.refusal }
		r.c.Start(r.now(), 8, Request{Op: Rollback, Set: set.ID}, c.dryRun)
		r.run(patienceNs + second)
		if decided := r.State.Groups.Group(1).Rollback != nil; decided != c.decided {
			t.Errorf("%s: decided: %t", name, decided)
		}
		if c.decided {
			if len(r.results) > 0 {
				t.Errorf("%s: it has ended before the owners have rolled back: %+v", name, r.results)
			}
		} else if err := r.result().Err; (err != nil) != c.fails {
			t.Errorf("%s: %v", name, err)
		}
	}
}
