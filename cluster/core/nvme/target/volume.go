package target

import (
	"maps"
	"net/netip"
	"slices"

	"clade/cluster/core/nvme"
	"clade/raid"
	"clade/raid/rule"
)

// Volume is what this node knows of a volume, whether or not it is the owner.
type Volume struct {
	ID        raid.VolumeID
	Name      string
	Address   string   // as in e7.1
	Origin    [16]byte // the cluster's first id
	Serial    string
	Bytes     uint64 // the size that hosts may use
	Thin      bool
	Rollbacks uint32

	Physical4K bool

	// Fence changes with whatever can exclude an attached host: an AoE mask or reservation.
	Fence uint64

	// Owner makes hosts send their I/O to this node.
	Owner bool
	// Epoch is 0 unless this node is the active owner. Until the activation, the previous owner can
	// still complete writes, so a grant would prove nothing (N2).
	Epoch raid.Epoch

	Attachments []Attachment
}

// Attachment lets one host use a volume. It needs a key, a prefix, or both. A change of either
// applies to later logins: only a detach or a revocation ends connections.
type Attachment struct {
	Index   uint64 // of the attach command in Raft's log
	Host    uint64 // passed on in each Request
	HostNQN string
	Key     nvme.Key
	From    netip.Prefix // where connections may come from

	OldKeys     []nvme.Key // replaced, but still valid
	RevokeIndex uint64     // a change ends the connections whose key is no longer valid

	HostName   string
	Registered bool // the host has a reservation key
}

// admits reports whether a host may begin to log in.
func (a *Attachment) admits(hostNQN string, from netip.Addr) bool {
	if hostNQN != a.HostNQN {
		return false
	}
	if a.From.IsValid() {
		return a.From.Contains(from)
	}
	return !a.Key.IsZero()
}

// sizeRepeatNs is longer than any answer to Identify can wait.
const sizeRepeatNs = 15 * second

type volume struct {
	Volume // without its attachments

	subsystems []*subsystem
	discards   []*command
	unfinished []*discard // whose retries may resume
	sizeRepeat timer
}

type subsystem struct {
	Attachment

	nqn         string
	volume      *volume
	controllers []*controller // oldest first
	lastID      uint16        // within this node's range
	grant       grant
	arbitration timer
	preferred   *controller // nil: none has an I/O queue
	preferredNs int64
	rivals      rivals
	rescan      timer
	ended       bool
	detached    bool // it has ended with its attachment, not by a rollback
	superseded  bool // it has ended, and lists no namespace any more
}

// SetVolume takes a volume's current state, and must be called before the next input after any
// change. The target forgets a volume without attachments.
func (t *Target) SetVolume(nowNs int64, state Volume) {
	if !rule.Assert(state.Owner || state.Epoch == 0, "only an owner has an epoch") {
		state.Epoch = 0 // admits no I/O
	}
	t.advance(nowNs)
	v := t.volumes[state.ID]
	if v == nil {
		v = &volume{Volume: state}
		v.sizeRepeat.fire = func() { t.repeatSize(v) }
		t.volumes[state.ID] = v
	}
	previous := v.Volume
	v.Volume = state
	v.Attachments = nil
	t.setAttachments(v, state.Attachments)
	if len(v.subsystems) == 0 {
		t.timers.stop(&v.sizeRepeat)
		delete(t.volumes, v.ID)
		return
	}
	newEpoch := v.Epoch != previous.Epoch
	fenced := v.Fence != previous.Fence
	for _, s := range v.subsystems {
		if newEpoch || fenced {
			t.interrupt(s)
		}
		t.updateANA(s)
		if (newEpoch && v.Epoch != 0) || v.Owner != previous.Owner { // the handoff is over
			for _, c := range s.controllers {
				t.retryDropped(c)
			}
		}
	}
	if v.Bytes != previous.Bytes {
		t.announceSize(v)
		t.timers.set(&v.sizeRepeat, t.now+sizeRepeatNs)
	} else if newEpoch {
		t.repeatSize(v)
	}
}

// RemoveVolume ends a volume's subsystems. Their controllers keep describing the namespace.
func (t *Target) RemoveVolume(nowNs int64, id raid.VolumeID) {
	if v := t.volumes[id]; v != nil {
		t.SetVolume(nowNs, v.Volume)
	}
}

func (t *Target) setAttachments(v *volume, attachments []Attachment) {
	previous := v.subsystems
	v.subsystems = nil
	for _, a := range attachments {
		nqn := NQN(t.cfg.Cluster, &v.Volume, &a)
		s := t.subsystems[nqn]
		if s == nil {
			s = &subsystem{Attachment: a, nqn: nqn, volume: v}
			t.subsystems[nqn] = s
			t.directory.add(s)
			t.entriesChanged(s)
		} else if s.From != a.From {
			t.entriesChanged(s)
		}
		sameHost := s.HostNQN == a.HostNQN && s.Host == a.Host
		if rule.Assert(sameHost && !slices.Contains(v.subsystems, s), "an NQN names one host's attachment") {
			if s.Registered && !a.Registered {
				t.abortPreempted(s)
			}
			t.updateAttachment(s, a)
			v.subsystems = append(v.subsystems, s)
		}
	}
	for _, s := range previous {
		if !slices.Contains(v.subsystems, s) {
			same := func(a Attachment) bool { return a.Host == s.Host && a.Index == s.Index }
			s.detached = !slices.ContainsFunc(attachments, same)
			t.endSubsystem(s)
		}
	}
}

// endSubsystem fences a host. Its controllers stay, so that its I/O fails instead of waiting for a
// path (N10).
func (t *Target) endSubsystem(s *subsystem) {
	delete(t.subsystems, s.nqn)
	t.directory.remove(s)
	t.entriesChanged(s)
	s.ended = true
	t.presence.end(s)
	t.interrupt(s)
	for _, c := range s.controllers {
		for _, cmd := range c.commands {
			t.withdraw(cmd) // a waiting read must not see the volume after a rollback
		}
	}
	t.updateANA(s)
}

// SetLease says whether this node may answer hosts.
func (t *Target) SetLease(nowNs int64, valid bool) {
	t.advance(nowNs)
	if valid == t.leased {
		return
	}
	t.leased = valid
	t.eachSubsystem(t.interrupt)
	t.eachSubsystem(t.updateANA)
}

// eachSubsystem has a fixed order, so that a simulation can be replayed.
func (t *Target) eachSubsystem(visit func(*subsystem)) {
	for _, id := range slices.Sorted(maps.Keys(t.volumes)) {
		for _, s := range t.volumes[id].subsystems {
			visit(s)
		}
	}
}

func (t *Target) announceSize(v *volume) {
	for _, s := range v.subsystems {
		t.announceNamespace(s)
	}
}

func (t *Target) announceNamespace(s *subsystem) {
	for _, c := range s.controllers {
		c.resized = true
		t.notify(c, nvme.EventNamespace)
	}
}

// repeatSize makes hosts scan the owner's path again. Linux takes the size from the path that it
// scanned last, and disables the paths that differ (N9).
func (t *Target) repeatSize(v *volume) {
	if v.Epoch != 0 {
		t.announceSize(v)
	}
}

// without removes x from a list that has no duplicates.
func without[T comparable](list []T, x T) []T {
	if i := slices.Index(list, x); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}
