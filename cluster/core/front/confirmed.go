package front

import (
	"slices"

	"clade/aoe"
	"clade/raid/rule"
)

// A paused machine, whose clock has stopped too, trusts its lease for a while although another node
// has taken its volumes over. What it knows of a strict volume's mask, reservation and size may
// then be out of date. So answers that depend on these wait for the disks, as reads do (B: C18): an
// initiator that has just got the reservation, or uses new space, would otherwise be refused, and
// take that for an error of its disk. Config strings and IDENTIFY do not wait: initiators find
// volumes by them, also while too few disks answer.

// confirms reports whether the disks have to confirm an answer: one of a strict volume that shows
// the mask or the reservation, or refuses a command because of the reservation or the size.
func (v *Volume) confirms(r *aoe.Request, reply []byte) bool {
	const failure = 15
	switch {
	case !v.Conf.Strict || rule.Off("REFUSE_UNASKED"):
		return false
	case r.Command != aoe.CommandATA:
		return r.Command == aoe.CommandMask || r.Command == aoe.CommandReserve
	}
	a, _ := aoe.ParseATA(reply)
	beyond := a.Command == aoe.StatusError && a.Feature == aoe.ErrRegNotFound
	return reply[failure] == aoe.ErrorReserved || beyond && !rule.Off("BEYOND_UNASKED")
}

// confirm keeps an answer until the disks have confirmed the epoch. If they do not, there is none,
// and the initiator asks again, maybe another owner. It returns false if too many requests of this
// initiator wait.
func (t *tokenTable) confirm(nowNs int64, v *Volume, r *aoe.Request, path int, reply []byte) bool {
	if v.queued[r.Src] >= v.framesMax() {
		return false
	}
	v.queued[r.Src]++
	i := t.take()
	x := &t.rows[i]
	x.v, x.epoch, x.kind, x.path = v, v.Epoch, aoe.ActionReply, uint8(path)
	copy(x.header[:], r.Frame)
	x.reply = slices.Clone(reply) // its buffer is reused after this turn
	v.Owner.Confirm(nowNs, uint64(i))
	return true
}
