package mesh

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"clade/cluster/mesh/secure"
	"clade/membership"
	"clade/raid"
)

// othersMax bounds Keys.others. When the cluster has accepted a key, at most half of them are kept.
const othersMax = 16

// Keys holds the keys that a node knows: its own, and those of the members. Once the cluster authenticates by keys, the node connects only to members.
type Keys struct {
	Plain bool // this node does not encrypt connections to nodes that also have this setting

	own     atomic.Pointer[secure.Key]
	members atomic.Pointer[[]membership.KeyOf] // nil: the cluster does not go by keys yet

	mu sync.Mutex // with it own is replaced
	// others are further keys of this node. First those that were proposed, the newest one first: an answer may be lost, so any of them can be the one
	// that the cluster goes by. Then the former one, by which a node goes that has not heard of the change. A slice in it is never written to.
	others []*secure.Key
}

// NewKeys returns the keys with which a node starts: its own key, others by which the cluster may know it, and those of the members; nil: the cluster does
// not authenticate by keys yet.
func NewKeys(own *secure.Key, others []*secure.Key, members []membership.KeyOf) *Keys {
	k := &Keys{others: without(others, own.Public)}
	k.own.Store(own)
	if members != nil {
		k.members.Store(&members)
	}
	return k
}

// without returns the other keys.
func without(keys []*secure.Key, public membership.PublicKey) []*secure.Key {
	return slices.DeleteFunc(slices.Clone(keys), func(k *secure.Key) bool { return k.Public == public })
}

// Own returns the key that this node proves its identity with.
func (k *Keys) Own() *secure.Key { return k.own.Load() }

// Members returns the keys of the members; nil: the cluster does not authenticate by keys yet.
func (k *Keys) Members() []membership.KeyOf {
	if all := k.members.Load(); all != nil {
		return *all
	}
	return nil
}

// Trusts reports whether the cluster authenticates by keys.
func (k *Keys) Trusts() bool { return k.members.Load() != nil }

// Of returns the key of a member; zero: none is known.
func (k *Keys) Of(id raid.NodeID) membership.PublicKey {
	for _, m := range k.Members() {
		if m.Node == id {
			return m.Public
		}
	}
	return membership.PublicKey{}
}

// fits reports whether a key proves that the other side is node id. Before the cluster authenticates by keys, it accepts every key.
func (k *Keys) fits(id raid.NodeID, public membership.PublicKey) bool {
	return !k.Trusts() || (public != membership.PublicKey{} && k.Of(id) == public)
}

// Follow takes over the keys in the applied state, and returns whether they have changed. Call it in the core's goroutine.
func (k *Keys) Follow(s *membership.State, self raid.NodeID) bool {
	if !s.Has(membership.CapKeys) {
		return false
	}
	if row := s.Node(self); row != nil {
		k.become(row.Public) // also where the members' keys are no news: a crash can have kept those alone
	}
	now := make([]membership.KeyOf, 0, len(s.Nodes))
	for i := range s.Nodes {
		now = append(now, membership.KeyOf{Node: s.Nodes[i].ID, Public: s.Nodes[i].Public})
	}
	if old := k.members.Load(); old != nil && slices.Equal(*old, now) {
		return false
	}
	k.members.Store(&now)
	return true
}

// become switches to the key by which the cluster knows this node.
func (k *Keys) become(public membership.PublicKey) {
	former := k.own.Load()
	if former.Public == public {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, next := range k.others {
		if next.Public == public {
			left := without(k.others, public)
			k.others = append(left[:min(len(left), othersMax/2-1)], former)
			k.own.Store(next)
			return
		}
	}
}

// Spare returns further keys to try if a peer refuses this node's own: the peer or this node may not know of a change yet.
func (k *Keys) Spare() []*secure.Key {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.others
}

// All returns the spare keys and, last, the node's own.
func (k *Keys) All() (own *secure.Key, all []*secure.Key) {
	k.mu.Lock()
	defer k.mu.Unlock()
	own = k.own.Load()
	return own, append(slices.Clone(k.others), own)
}

// Full reports whether the maximum number of keys was proposed without an answer. Then the newest, the first of All, is used.
func (k *Keys) Full() bool { return len(k.Spare()) >= othersMax }

// Propose adds a key that the cluster is about to be told of.
func (k *Keys) Propose(next *secure.Key) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.others = append([]*secure.Key{next}, k.others...)
}

// Caller returns a Caller that connects to a member.
func (k *Keys) Caller(t Transport, to raid.NodeID) Caller {
	if k == nil {
		return Caller{Transport: t}
	}
	return Caller{Transport: t, Key: k.Own(), Plain: !k.Trusts(), Want: func(public membership.PublicKey) error {
		if k.fits(to, public) {
			return nil
		}
		err := fmt.Errorf("%w of node %d", errUnknownKey, to)
		if k.isMember(public) {
			return fmt.Errorf("%w: %w", err, errOtherMember)
		}
		return err
	}}
}

var (
	errUnknownKey  = errors.New("the process that answers there does not have the key")
	errOtherMember = errors.New("another member has that address now")
)

func (k *Keys) isMember(public membership.PublicKey) bool {
	return slices.ContainsFunc(k.Members(), func(m membership.KeyOf) bool { return m.Public == public })
}

// stranger returns the Caller for an address whose node is unknown.
func (k *Keys) stranger(t Transport) Caller {
	if k == nil {
		return Caller{Transport: t}
	}
	return Caller{Transport: t, Key: k.Own(), Plain: !k.Trusts(), Want: func(public membership.PublicKey) error {
		if k.Trusts() && !k.isMember(public) {
			return errors.New("the process that answers there has no member's key")
		}
		return nil
	}}
}
