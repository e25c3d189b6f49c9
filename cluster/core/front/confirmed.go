package front

import (
	"slices"

	"clade/aoe"
	"clade/cluster/core/hostio"
)

// A paused machine, whose clock has stopped too, trusts its lease for a while although another node
// has taken its volumes over. What it knows of a strict volume's mask, reservation and size may
// then be out of date. So answers that depend on these wait for the disks, as reads do (B: C18): an
// initiator that has just got the reservation, or uses new space, would otherwise be refused, and
// take that for an error of its disk. Reads of the config string and IDENTIFY do not wait:
// initiators find volumes by them, also while too few disks answer.

// confirms reports whether the disks have to confirm an answer: one of a strict volume that shows
// the mask or the reservation, or refuses a command because of the cluster's state.
func (v *Volume) confirms(r *aoe.Request, reply []byte) bool {
	const failure = 15
	switch {
	case !v.Conf.Strict:
		return false
	case r.Command != aoe.CommandATA:
		return r.Command == aoe.CommandMask || r.Command == aoe.CommandReserve || reply[failure] != 0
	}
	a, _ := aoe.ParseATA(reply)
	beyond := a.Command == aoe.StatusError && a.Feature == aoe.ErrRegNotFound
	return reply[failure] == aoe.ErrorReserved || beyond
}

// confirm keeps a token's answer until the disks have confirmed the epoch. If they do not, it is
// dropped, and the host asks again, maybe another owner. It returns false if too many requests of
// this host wait.
func (fr *Front) confirm(t *token) bool {
	v := t.v
	if v.overQuota(&t.Request, v.queued[t.Host], false) {
		return false
	}
	v.queued[t.Host]++
	i := fr.tokens.take()
	fr.tokens.rows[i] = *t
	v.Owner.Confirm(fr.now, uint64(i))
	return true
}

// confirmFailure is confirm for an error. A previous owner's I/O errors can be outdated too: its
// successor may have rewritten a lost block, or flattened a clone whose origin was then deleted.
func (fr *Front) confirmFailure(v *Volume, r *Request, status hostio.Status) {
	t := token{Request: Request{Host: r.Host, Handle: r.Handle, rxNs: r.rxNs, frame: r.frame}, v: v, refusal: status}
	if !fr.confirm(&t) {
		fr.drop(r, &fr.Stats.DropInitiator)
	}
	v.Wake()
}

// confirmReply is confirm for the answer to a frame.
func (fr *Front) confirmReply(v *Volume, r *aoe.Request, path int, reply []byte) bool {
	t := token{v: v, reply: slices.Clone(reply)} // its buffer is reused after this turn
	t.Host = HostAt(r.Src)
	t.frame = frameHandle{path: uint8(path), bytes: len(r.Frame)}
	copy(t.frame.header[:], r.Frame)
	return fr.confirm(&t)
}
