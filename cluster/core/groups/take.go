package groups

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"clade/membership"
	"clade/raid"
)

const (
	attemptsMax  = 3
	attemptGapNs = second // hosts recover from a hold before the next one
	// answerNs is how long an attempt waits for a cut. Holds expire meanwhile.
	answerNs = 1500 * ms
	// A seal waits for the disks, and pauses no host. Another attempt would be no faster, so the
	// seal continues after its request has timed out. sealNs only ends that of a suspended volume.
	sealNs = 120 * second
)

// take takes a set. Each attempt passes through the phases begin, prepare, cut, seal and commit. If
// one fails, abort removes the attempt's row, and the next attempt takes a new set (G5).
type take struct {
	*call
	attempts int
	failure  error // of the last attempt
	command  membership.SetBegin
}

func startTake(x *call) {
	t := &take{call: x}
	t.attempt()
}

func (t *take) attempt() {
	q := &t.request
	t.attempts++
	t.order, t.members = Order{Attempt: t.c.nonce()}, nil
	t.command = membership.SetBegin{Nonce: t.order.Attempt, Request: t.id, Group: q.Group, Volumes: q.Volumes,
		Name: q.Name, Kind: cmp.Or(q.Kind, membership.SetManual)}
	t.enter(0, t.begin)
}

// begin adds the row. It waits while a member is in another set that is being taken.
func (t *take) begin() {
	s := t.c.now.State
	i := slices.IndexFunc(s.Groups.Taking, func(x *membership.Set) bool { return x.ID.Nonce() == t.order.Attempt })
	if i >= 0 {
		var volumes []raid.VolumeID
		for _, m := range s.Groups.Taking[i].Members {
			volumes = append(volumes, m.Vol)
		}
		t.order.Set = s.Groups.Taking[i].ID
		t.setMembers(volumes)
		t.enter(Prepare, t.prepare)
		return
	}
	if t.c.now.Ns < t.againNs {
		return
	}
	volumes, err := t.command.Check(s)
	if slices.ContainsFunc(volumes, func(vol raid.VolumeID) bool { return s.Volume(vol).Resting() }) {
		err = errSiteOff
	}
	switch {
	case errors.Is(err, membership.ErrTaking) && !t.impatient():
		t.due(orderAgainNs)
	case errors.Is(err, membership.ErrExists) && t.adopt():
	case err != nil:
		t.end(nil, err)
	default:
		command := t.command
		command.TimeMs = t.c.now.Clock.NowMs
		t.propose(&command)
	}
}

// adopt ends the call if an earlier leader's commit has taken its set.
func (t *take) adopt() bool {
	set := t.c.now.State.Groups.SetNamed(t.request.Group, t.request.Name)
	if set.Request != t.id || t.id == 0 {
		return false
	}
	t.end(set, nil)
	return true
}

// prepare waits until every member can be cut immediately (G8). No host has been paused yet, so it
// also waits through failovers, and through the handoff that gives a thick volume its pool.
func (t *take) prepare() {
	if t.rowGone() {
		return
	}
	if err := t.followOwners(); err != nil {
		t.abort(err, false)
		return
	}
	switch silent, err := t.ask(); {
	case err != nil:
		t.abort(err, false)
	case silent == nil:
		t.enter(Cut, t.cut)
	case t.impatient():
		t.abort(t.notReady(silent), false)
	}
}

// cut waits until all members hold their writes. Only then is any released (G1).
func (t *take) cut() {
	if t.await(answerNs) {
		t.lifeNs = t.waitNs + callLifeNs + sealNs
		t.enter(Release, t.seal)
	}
}

// seal waits until all snapshots are durable, and no longer change (G6).
func (t *take) seal() {
	if !t.await(sealNs) {
		return
	}
	command := &membership.SetCommit{Set: t.order.Set}
	for _, m := range t.members {
		command.Members = append(command.Members,
			membership.SealedMember{Epoch: m.epoch, SizeBytes: m.report.SizeBytes})
		command.PauseUs = max(command.PauseUs, (m.report.PauseNs+999)/1000)
	}
	t.enter(0, func() {
		if !t.rowGone() && !t.ownerChanged() {
			t.propose(command)
		}
	})
}

// await reports whether all owners have taken the phase's step. If one cannot, the attempt fails.
func (t *take) await(limitNs int64) bool {
	if t.rowGone() || t.ownerChanged() {
		return false
	}
	silent, err := t.ask()
	if err == nil && silent != nil && t.c.now.Ns-t.phaseNs > limitNs {
		err = fmt.Errorf("the owner of volume %s did not answer within %d ms",
			t.c.now.State.VolumeName(silent.vol), limitNs/ms)
	}
	if err != nil {
		t.abort(err, true)
	}
	return err == nil && silent == nil
}

// ownerChanged fails the attempt if its commit would be void (G4).
func (t *take) ownerChanged() bool {
	s := t.c.now.State
	for _, m := range t.members {
		if v := s.Volume(m.vol); v == nil || v.Data.Epoch != m.epoch {
			t.abort(fmt.Errorf("volume %s moved to another owner meanwhile", s.VolumeName(m.vol)), true)
			return true
		}
	}
	return false
}

// rowGone ends the attempt if its set has become ready, or if something else has removed its row.
func (t *take) rowGone() bool {
	if t.c.now.State.Groups.Begun(t.order.Set) != nil {
		return false
	}
	t.abort(errors.New("another leader aborted it, or the group was deleted"), true)
	return true
}

// abort removes the attempt's row. A commit that was proposed may still win, so the outcome is
// known only when the row is gone.
func (t *take) abort(failure error, again bool) {
	if t.order.Step == Cut { // the hosts need not wait for Raft; this attempt will never commit
		t.enter(Release, func() {})
		_, _ = t.ask()
	}
	t.failure = failure
	t.enter(0, func() {
		switch sets := &t.c.now.State.Groups; {
		case sets.Begun(t.order.Set) != nil:
			t.propose(&membership.SetAbort{Set: t.order.Set})
		case sets.Set(t.order.Set) != nil:
			t.end(sets.Set(t.order.Set), nil)
		case !again:
			t.end(nil, failure)
		default:
			t.enter(0, t.rest)
		}
	})
}

// rest waits for the next attempt, if there is one.
func (t *take) rest() {
	switch {
	case t.attempts == attemptsMax || t.impatient():
		t.end(nil, fmt.Errorf("no consistent snapshot could be taken (attempts: %d): %w; see clade status",
			t.attempts, t.failure))
	case t.c.now.Ns-t.phaseNs >= attemptGapNs:
		t.attempt()
	}
}
