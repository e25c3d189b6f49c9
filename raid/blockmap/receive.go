package blockmap

import (
	"errors"

	"clade/raid"
)

// ErrGivenUp answers a step of a copy that the volume does not receive any more.
var ErrGivenUp = errors.New("the volume does not receive this snapshot any more: it was rolled back meanwhile")

// receives reports whether the volume receives a snapshot, by a copy that began in a generation; without an id, whether it receives none. Only a
// rollback ends a generation during a copy. The same snapshot may be sent again afterwards, and what the former sender had written is gone then.
func (h *head) receives(id [16]byte, began uint32) bool {
	return h.copying.ID == id && (id == [16]byte{} || began == h.gen || mutated("COPY_AGAIN"))
}

// Receive admits a write of the snapshot that is being received. It fails if the volume receives another one, or none: a request that comes late
// must not change what follows.
func (m *Map) Receive(nowNs int64, io *raid.IO, id [16]byte, began uint32) {
	m.now = nowNs
	o := m.host(Write, io, 0)
	o.of.id, o.of.began = id, began
	m.admit(o)
}

// BeginCopy notes that a snapshot is being received, if begins says so of what Have returns. From then on hosts cannot write, until EndCopy
// or Rollback. What has come of the same snapshot before stays valid. The steps that follow name the Gen that begins has seen.
func (k *Keeper) BeginCopy(token uint64, id, base [16]byte, begins func(has *Result) (bool, error)) {
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		has, _ := k.Have()
		switch yes, err := begins(&has); {
		case err != nil:
			return j.fail(err)
		case !yes || k.m.head.copying.ID == id:
			k.confirm(Result{Token: token})
		default:
			k.setCopying(token, Copy{ID: id, Base: base})
		}
		return true
	})
}

// NoteCopy notes how much of a snapshot has come. All those writes have to have been answered.
func (k *Keeper) NoteCopy(token uint64, id [16]byte, began uint32, done uint64) {
	k.do(token, func(j *job) bool {
		if !k.m.ready() {
			return false
		}
		c := k.m.head.copying
		if !k.m.head.receives(id, began) && !mutated("COPY_NOTE") {
			return j.fail(ErrGivenUp)
		}
		c.ID, c.Done = id, max(c.Done, done)
		k.setCopying(token, c)
		return true
	})
}

// EndCopy makes what was received the snapshot s. It may be repeated.
func (k *Keeper) EndCopy(token uint64, began uint32, s Snapshot) {
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		if !k.m.head.receives(s.ID, began) && k.withID(s.ID) == nil && !mutated("COPY_END") {
			return j.fail(ErrGivenUp)
		}
		return k.create(j, s)
	})
}

// EndClone leaves what was received to the hosts, without a snapshot. It may be repeated.
func (k *Keeper) EndClone(token uint64, id [16]byte) {
	k.do(token, func(j *job) bool {
		if !k.m.ready() {
			return false
		}
		if c := &k.m.head.copying; c.ID != id && !c.Cloned(id) {
			return j.fail(ErrGivenUp)
		}
		k.setCopying(token, Copy{Base: id})
		return true
	})
}

// Cloned reports whether the volume began as a whole copy of a snapshot.
func (c *Copy) Cloned(id [16]byte) bool { return *c == Copy{Base: id} }

func (k *Keeper) setCopying(token uint64, c Copy) {
	k.m.change.begin()
	k.m.head.copying = c
	k.settle(Result{Token: token}, nil)
}
