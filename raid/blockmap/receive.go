package blockmap

import (
	"errors"

	"clade/raid"
)

// Why a step of a copy is refused.
var (
	ErrGivenUp  = errors.New("the transfer was aborted: the volume was rolled back, or the copy was discarded")
	ErrBaseGone = errors.New("the base of the unfinished receive no longer exists; roll back to another snapshot")
)

// incomplete reports whether hosts must not read the volume: it is part old and part new, or it
// is a replica, which can become so at any moment.
func (h *head) incomplete() bool {
	return h.copying.Unfinished() || h.link.closed()
}

// writable reports whether a write is admitted: one of a copy, or without an id one of a host. A
// copy that a host has changed would pass for the original.
func (h *head) writable(id [16]byte, began uint32) bool {
	return h.receives(id, began) && (id != [16]byte{} || !h.link.closed())
}

// receives reports whether the volume is receiving a snapshot by a copy that began in the given
// generation; without an id, whether it is receiving none. Only discarding a copy ends its
// generation. The same snapshot may then be sent again, and the previous sender's data is gone.
func (h *head) receives(id [16]byte, began uint32) bool {
	return h.copying.ID == id && (id == [16]byte{} || began == h.gen)
}

// Receive admits a write of the snapshot that is being received. It fails if the volume receives
// another one, or none: a request that comes late must not change what follows.
func (m *Map) Receive(nowNs int64, io *raid.IO, id [16]byte, began uint32) {
	m.now = nowNs
	o := m.host(Write, io, 0)
	o.of.id, o.of.began = id, began
	m.admit(o)
}

// BeginCopy notes that a snapshot is being received, if begins agrees given what Have returns. The
// volume is then closed to hosts until the copy ends or is discarded. Data that has already arrived
// of the same snapshot stays valid. The following steps name the Gen that begins has seen.
func (k *Keeper) BeginCopy(token uint64, id, base [16]byte, begins func(has *Result) (bool, error)) {
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		if k.m.head.link.closed() {
			return j.fail(ErrReplica)
		}
		has, _ := k.Have()
		switch yes, err := begins(&has); {
		case err != nil:
			return j.fail(err)
		case !yes || (k.m.head.copying.ID == id && !k.m.head.copying.Discarded):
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
		if !k.m.head.receives(id, began) {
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
		if k.m.head.link.closed() {
			return j.fail(ErrReplica)
		}
		if !k.m.head.receives(s.ID, began) && k.withID(s.ID) == nil {
			return j.fail(ErrGivenUp)
		}
		return k.create(j, s)
	})
}

// EndClone leaves what was received to the hosts, without a snapshot. It may be repeated.
func (k *Keeper) EndClone(token uint64, id [16]byte, began uint32) {
	k.do(token, func(j *job) bool {
		if !k.m.ready() {
			return false
		}
		if k.m.head.link.closed() {
			return j.fail(ErrReplica)
		}
		if h := &k.m.head; !h.receives(id, began) && !h.copying.Cloned(id) {
			return j.fail(ErrGivenUp)
		}
		// A host's write in place could commit before this change, and a resumed copy would undo
		// it.
		k.m.change.begin()
		k.m.head.copying = Copy{Base: id}
		k.settleClosed(Result{Token: token})
		return true
	})
}

// Discard drops what has arrived of the snapshot with the given id, if that copy is unfinished. The
// volume returns to the copy's base; without one it stays closed to hosts. It may be repeated.
func (k *Keeper) Discard(token uint64, id [16]byte) {
	k.do(token, func(j *job) bool {
		if !k.snapshots() {
			return false
		}
		switch c, base := &k.m.head.copying, k.base(); {
		case !c.Unfinished() || c.ID != id || (c.Discarded && !c.Pending(k.m.head.gen)):
			k.confirm(Result{Token: token})
			return true
		case base == nil && c.Base != [16]byte{}: // earlier releases did not pin it
			return j.fail(ErrBaseGone)
		default:
			return j.fail(k.discard(Result{Token: token}, base))
		}
	})
}

// base returns the snapshot that the unfinished copy builds on, or nil.
func (k *Keeper) base() *Snapshot {
	if id := k.m.head.copying.Base; id != [16]byte{} {
		return k.withID(id)
	}
	return nil
}

// discard replaces an unfinished copy with the contents of a snapshot, or with nothing.
func (k *Keeper) discard(r Result, to *Snapshot) error {
	r.Copying = k.m.head.copying
	if err := k.replace(to); err != nil {
		return err
	}
	k.settleClosed(r)
	return nil
}

// replace begins a change that drops the current contents. Their tree enters the table as a
// snapshot that is already deleted, so the usual deletion frees it, and the new generation stops
// late writers.
func (k *Keeper) replace(to *Snapshot) error {
	h := &k.m.head
	if err := k.keep(&Snapshot{Name: "discarded", Flags: Undo | Deleted}); err != nil {
		return err
	}
	if to != nil {
		h.setLiveTree(to.Gen, to.root)
		h.copying = Copy{}
	} else {
		h.setLiveTree(0, 0)
		h.copying = Copy{ID: h.copying.ID, Discarded: true}
	}
	h.sweep.Measured, h.sweep.Borrowed = false, true
	return nil
}

// Pending reports whether the volume was created for this copy, and the copy has neither begun nor
// been discarded. gen is the volume's generation, which a discard ends.
func (c *Copy) Pending(gen uint32) bool { return c.Discarded && gen == 1 }

// Cloned reports whether the volume began as a whole copy of a snapshot.
func (c *Copy) Cloned(id [16]byte) bool { return *c == Copy{Base: id} }

func (k *Keeper) setCopying(token uint64, c Copy) {
	k.m.change.begin()
	k.m.head.copying = c
	k.settle(Result{Token: token}, nil)
}
