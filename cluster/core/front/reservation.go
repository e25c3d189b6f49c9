package front

import (
	"slices"

	"clade/cluster/core/hostio"
	"clade/membership"
	"clade/raid"
	"clade/raid/backoff"
)

// The owner executes a volume's NVMe reservation commands one at a time. Raft decides a change, and
// admission follows the new state immediately. The answer waits until the writes that were admitted
// before have ended, and the metadata backups contain the change (N18). A report waits in the same
// queue, so it shows only fences that hold (N19). QoS limits and full queues do not apply.

// reservationRetries says when a proposal counts as lost. A fixed pause would flood a slow log.
var reservationRetries = backoff.New(200*ms, 3200*ms)

// reservationStage is what a command does next.
type reservationStage uint8

const (
	stageQueued reservationStage = iota // it can still be withdrawn
	stageDecide
	stageDrain
	stageBackUp
	stageConfirm
	stageAnswer
)

// reservationCall is a reservation command that has no result yet.
type reservationCall struct {
	request Request
	command membership.Reserve
	stage   reservationStage
	dueNs   int64              // of its next step; never: it waits for a token or for backups
	pauseNs int64              // after its last proposal
	state   *membership.Volume // when the command began
}

func (c *reservationCall) reports() bool {
	return c.command.Request.Action.Reports()
}

// reservationQueue holds a volume's reservation commands. Only the first one is in progress.
type reservationQueue struct {
	calls   []*reservationCall
	settled uint64 // the index of the last decision whose fence is known to hold
}

func (q *reservationQueue) nextNs() int64 {
	if len(q.calls) == 0 {
		return never
	}
	return q.calls[0].dueNs
}

// withdraw drops a command that has not begun. A proposal cannot be taken back.
func (q *reservationQueue) withdraw(fr *Front, handle uint64) bool {
	i := slices.IndexFunc(q.calls, func(c *reservationCall) bool { return c.request.Handle == handle })
	if i < 0 || q.calls[i].stage != stageQueued {
		return false
	}
	q.drop(fr, i)
	return true
}

func (q *reservationQueue) drop(fr *Front, i int) {
	fr.drop(&q.calls[i].request, nil)
	q.calls = slices.Delete(q.calls, i, i+1)
}

// clear drops the commands of an owner that is gone.
func (q *reservationQueue) clear(fr *Front) {
	for _, c := range q.calls {
		fr.drop(&c.request, nil)
	}
	*q = reservationQueue{}
}

// tokenEnded takes the end of the first command's barrier or confirmation.
func (q *reservationQueue) tokenEnded(fr *Front, kind raid.DoneKind) {
	if statusOf(kind) == hostio.Done {
		q.calls[0].dueNs = fr.now
	} else {
		q.drop(fr, 0)
	}
}

// SubmitReservation is Submit for a reservation command.
func (fr *Front) SubmitReservation(id raid.VolumeID, epoch raid.Epoch, handle uint64, q membership.ReservationRequest) {
	r := Request{Host: HostNamed(q.Host), Handle: handle}
	v := fr.addressedVolume(id, epoch, &r)
	if v == nil {
		return
	}
	h := v.Conf.Access.Hosts.Named(q.Host)
	if h == nil || !v.attached(r.Host) {
		fr.stageResult(&token{Request: r, v: v}, hostio.Excluded, nil)
		return
	}
	c := membership.Reserve{Vol: id, Epoch: epoch, Request: q, Attachment: h.NVMeIndex, Rollbacks: v.Conf.Rollbacks()}
	v.reservations.calls = append(v.reservations.calls, &reservationCall{request: r, command: c, dueNs: fr.now})
}

// followReservation takes a volume's new state.
func (fr *Front) followReservation(v *Volume, now *membership.Access, first bool) {
	was := &v.Conf.Access
	changed := now.Decision != was.Decision || now.Reservation.Generation != was.Reservation.Generation
	if changed || first {
		v.writers = writersOf(&now.Reservation)
	}
	if !changed {
		return
	}
	fr.Wants.Copies = true
	if calls := v.reservations.calls; len(calls) > 0 && calls[0].stage == stageDecide {
		calls[0].dueNs = fr.now
	}
}

// stepReservations does what is due.
func (fr *Front) stepReservations(v *Volume) {
	for q := &v.reservations; q.nextNs() <= fr.now; {
		switch c := q.calls[0]; c.stage {
		case stageQueued:
			c.begin(fr, v)
		case stageDecide:
			c.decide(fr, v)
		case stageDrain:
			c.drain(fr, v)
		case stageBackUp:
			c.backUp(fr, v)
		case stageConfirm:
			q.settled = v.Conf.Access.Decision.Index
			c.confirm(fr, v)
		case stageAnswer:
			c.answer(fr, v)
			q.calls = slices.Delete(q.calls, 0, 1)
		}
	}
}

func (c *reservationCall) begin(fr *Front, v *Volume) {
	c.command.Previous = v.Conf.Access.Decision.Index
	c.state = v.Conf
	switch {
	case !fr.takesRequests(v, c.command.Epoch):
		v.reservations.drop(fr, 0)
	case !c.reports():
		c.stage = stageDecide
	case v.reservations.settled != c.command.Previous:
		c.stage = stageDrain // the last change was interrupted, or made by another owner
	default:
		c.stage = stageConfirm
	}
}

// decide repeats the proposal even after its host has given up: until Raft has decided it, no
// report could tell whether it will take effect.
func (c *reservationCall) decide(fr *Front, v *Volume) {
	if v.Conf.Access.Decision.Index != c.command.Previous {
		c.stage = stageDrain
		return
	}
	c.pauseNs = reservationRetries.Next(c.pauseNs)
	c.dueNs = fr.now + c.pauseNs
	fr.Wants.Commands = append(fr.Wants.Commands, &c.command)
}

func (c *reservationCall) drain(fr *Front, v *Volume) {
	c.stage = stageBackUp
	if v.Map != nil {
		v.Map.Origin.DropWaiting()
	}
	v.Barrier(c.awaitToken(fr, v))
}

func (c *reservationCall) backUp(fr *Front, v *Volume) {
	c.stage = stageConfirm
	c.dueNs = never
	fr.Copies.After(fr.now, v.Conf.Access.Decision.Index, v.Conf.Data.Layout.M, func() { c.dueNs = fr.now })
}

// confirm keeps a paused owner of a strict volume from sending an outdated report (confirmed.go).
// For a change, Raft has confirmed the epoch.
func (c *reservationCall) confirm(fr *Front, v *Volume) {
	c.stage = stageAnswer
	if c.reports() && v.Conf.Strict {
		v.Owner.Confirm(fr.now, c.awaitToken(fr, v))
	}
}

func (c *reservationCall) awaitToken(fr *Front, v *Volume) uint64 {
	c.dueNs = never
	i := fr.tokens.take()
	fr.tokens.rows[i] = token{v: v, reserves: true}
	return uint64(i)
}

func (c *reservationCall) answer(fr *Front, v *Volume) {
	result := hostio.Result{Handle: c.request.Handle, Status: hostio.Done}
	switch q := &c.command.Request; q.Action {
	case membership.ReservationReport:
		result.Reservation = &c.state.Access.Reservation
	case membership.ReservationHosts:
		result.Hosts = &hostio.Hosts{Volume: c.state, Asker: q.Host}
	default:
		result.Status = hostio.ReservationStatus(v.Conf.Access.Decision.Outcome)
	}
	fr.tx.staged = append(fr.tx.staged, stagedResult{Result: result, answer: answer{v: v}, rxNs: c.request.rxNs})
}
