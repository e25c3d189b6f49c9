package core

import (
	"maps"

	"clade/membership"
	"clade/raid/backoff"
)

// The pause between two proposals of the same command doubles within these bounds.
const (
	repeatPauseNs    = 25 * ms
	repeatPauseMaxNs = 3200 * ms
)

// repeats remembers the commands that this node has proposed to the present leader, and that have
// not applied yet. Repeats at fixed intervals would keep a slow log from catching up.
type repeats struct {
	byCommand map[string]*repeat // by encoded command
	byID      map[uint64]*repeat
	sweptNs   int64
}

type repeat struct {
	command string
	atNs    int64
	pauseNs int64
}

// proposeRepeated is propose for a command that the caller repeats until the applied state shows
// its effect. It drops a repeat that comes too early.
func (o *outlet) proposeRepeated(b membership.Body) {
	command, err := membership.Encode(membership.Header{}, b)
	if err != nil || o.repeats.tooEarly(o.now, command) {
		return
	}
	if id, err := o.propose(b); err == nil {
		o.repeats.proposed(o.now, id, string(command))
	}
}

func (t *repeats) tooEarly(nowNs int64, command []byte) bool {
	r := t.byCommand[string(command)]
	return r != nil && nowNs-r.atNs < r.pauseNs
}

func (t *repeats) proposed(nowNs int64, id uint64, command string) {
	if t.byID == nil {
		t.byCommand, t.byID = map[string]*repeat{}, map[uint64]*repeat{}
	}
	t.sweep(nowNs)
	r := t.byCommand[command]
	if r == nil {
		r = &repeat{command: command}
		t.byCommand[command] = r
	}
	r.atNs = nowNs
	r.pauseNs = backoff.New(repeatPauseNs, repeatPauseMaxNs).Next(r.pauseNs)
	t.byID[id] = r
}

// applied forgets the commands that have applied. Ids differ between all processes.
func (t *repeats) applied(results []membership.Result) {
	for i := range results {
		if r := t.byID[results[i].ID]; r != nil {
			delete(t.byID, results[i].ID)
			delete(t.byCommand, r.command)
		}
	}
}

// sweep forgets the lost commands that are no longer repeated.
func (t *repeats) sweep(nowNs int64) {
	const keepNs = 2 * repeatPauseMaxNs
	if nowNs-t.sweptNs < keepNs {
		return
	}
	t.sweptNs = nowNs
	maps.DeleteFunc(t.byCommand, func(_ string, r *repeat) bool { return nowNs-r.atNs > keepNs })
	maps.DeleteFunc(t.byID, func(_ uint64, r *repeat) bool { return nowNs-r.atNs > keepNs })
}
