package membership

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"clade/raid"
)

// ErrToken rejects a machine that was not invited.
var ErrToken = errors.New("not invited")

// PublicKey identifies a node on the cluster's network (Ed25519). The zero value is none.
type PublicKey [32]byte

// MarshalText writes the key in hexadecimal digits.
func (k PublicKey) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, k[:]), nil }

// UnmarshalText reads what MarshalText has written.
func (k *PublicKey) UnmarshalText(text []byte) error { return unhex(k[:], text) }

// Hash is a SHA-256 digest.
type Hash [32]byte

// MarshalText writes the hash in hexadecimal digits.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText reads what MarshalText has written.
func (h *Hash) UnmarshalText(text []byte) error { return unhex(h[:], text) }

func unhex(into, text []byte) error {
	if len(text) != hex.EncodedLen(len(into)) {
		return fmt.Errorf("%d hexadecimal digits, not %d: %w", len(text), hex.EncodedLen(len(into)), ErrInvalid)
	}
	if _, err := hex.Decode(into, text); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return nil
}

// JoinSecret returns the reusable invite, even if it is revoked, or the zero value.
func (c *Credentials) JoinSecret() Invite {
	for _, i := range c.Invites {
		if i.Reusable {
			return i
		}
	}
	return Invite{}
}

// Invite lets one machine join until UntilMs.
type Invite struct {
	Secret  Hash  `json:"secret"`
	UntilMs int64 `json:"until_ms"` // Unix time

	// Reusable marks the cluster's join secret, which admits any number of machines. A new one
	// replaces it. A revoked one is kept with an UntilMs of 0, so that the cluster stays closed.
	Reusable bool `json:"reusable,omitempty"`

	// Initial marks the token that clade init prints. It admits any number of machines until the
	// first volume is created. After that it admits one, unless it was Used before.
	Initial bool `json:"initial,omitempty"`
	Used    bool `json:"used,omitempty"`
}

// Valid reports whether an invite admits a machine now.
func (s *State) Valid(i Invite, nowMs int64) bool {
	return nowMs < i.UntilMs && (!i.Used || !s.hadVolume())
}

func (s *State) hadVolume() bool { return s.NextVolume > 1 }

// redeem uses up the invite with a secret.
func (s *State) redeem(secret Hash) {
	invites := slices.Clone(s.Credentials.Invites)
	for k := range invites {
		if i := &invites[k]; i.Secret == secret && i.Initial && !s.hadVolume() {
			i.Used, s.Credentials.Invites = true, invites
			return
		}
	}
	s.Credentials.Invites = slices.DeleteFunc(invites,
		func(i Invite) bool { return i.Secret == secret && !i.Reusable })
}

// NeverExpiresMs is the UntilMs of a join secret: the start of the year 9999.
const NeverExpiresMs = 253_370_764_800_000

// MaxInvites limits the unused invites. Expired invites do not count.
const MaxInvites = 64

// NodeInvite admits one machine that knows a secret.
type NodeInvite struct {
	Invite
	NowMs int64 `json:"now_ms"` // Unix time of the proposer
}

// CommandType returns the tag on the wire.
func (*NodeInvite) CommandType() string { return "node_invite" }

func (c *NodeInvite) needs() Capability {
	switch {
	case c.Initial || c.Used:
		return CapInitialInvite
	case c.Reusable:
		return capJoinSecret
	}
	return CapKeys
}

func (c *NodeInvite) apply(s *State, h Header) Result {
	switch {
	case !s.Has(c.needs()): // the same error as from binaries that do not know the command
		return void("node_invite: %w", ErrNotRelease)
	case c.Secret == Hash{} || c.UntilMs <= c.NowMs:
		return void("invite: %w", ErrInvalid)
	case c.Reusable:
	case slices.ContainsFunc(s.Credentials.Invites, func(i Invite) bool { return i.Secret == c.Secret }):
		return Result{}
	}
	left := slices.DeleteFunc(slices.Clone(s.Credentials.Invites), func(i Invite) bool {
		if i.Reusable {
			return c.Reusable
		}
		return i.UntilMs <= c.NowMs
	})
	if len(left) >= MaxInvites {
		return void("%d machines are invited and have not joined: %w", len(left), ErrNoSpace)
	}
	if c.Reusable {
		recordJoinSecret(s, c.Secret)
	}
	s.Credentials.Invites = append(left, c.Invite)
	return Result{}
}

// NodeUninvite revokes an invite. It fails if a machine has used the invite meanwhile.
type NodeUninvite struct {
	Secret Hash `json:"secret"`
}

// CommandType returns the tag on the wire.
func (*NodeUninvite) CommandType() string { return "node_uninvite" }

func (*NodeUninvite) needs() Capability { return capUninvite }

func (c *NodeUninvite) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	left := slices.DeleteFunc(slices.Clone(s.Credentials.Invites), func(i Invite) bool { return i.Secret == c.Secret })
	if len(left) == len(s.Credentials.Invites) {
		return void("invite: %w", ErrNotFound)
	}
	if revoked := s.Credentials.JoinSecret(); revoked.Reusable && revoked.Secret == c.Secret {
		revoked.UntilMs = 0
		left = append(left, revoked)
	}
	s.Credentials.Invites = normalise(left)
	return Result{}
}

// Invited returns an error unless a machine with this secret may join now.
func (s *State) Invited(secret Hash, nowMs int64) error {
	for _, i := range s.Credentials.Invites {
		if i.Secret == secret && s.Valid(i, nowMs) {
			return nil
		}
	}
	switch {
	case secret == Hash{} && s.Credentials.JoinSecret().Reusable:
		return fmt.Errorf("%w: joining cluster %q needs its join secret (--secret-file) or a token; "+
			"on any of its nodes: clade node invite", ErrToken, s.Name)
	case secret == Hash{}:
		return fmt.Errorf("%w: joining cluster %q needs a token; on any of its nodes: clade node invite",
			ErrToken, s.Name)
	}
	return fmt.Errorf("%w: the token was used, or is older than a day; for another one, on any node of cluster %q: "+
		"clade node invite", ErrToken, s.Name)
}

// admits returns an error unless a new node may join with its key. The member that a machine asks
// has checked Invited already. Logs contain joins without an invite from before the first volume,
// and these must keep their effect.
func (s *State) admits(c *NodeJoin) error {
	unchecked := !s.hadVolume() && !s.Credentials.JoinSecret().Reusable &&
		(c.Secret == Hash{} || !s.Has(CapInitialInvite))
	if err := s.Invited(c.Secret, c.NowMs); err != nil && !unchecked {
		return err
	}
	if c.Public == (PublicKey{}) {
		return nil // other nodes will reject its connections
	}
	return s.freeKey(c.Public)
}

// NodeKey replaces the key of a node.
type NodeKey struct {
	Node   raid.NodeID `json:"node"`
	Public PublicKey   `json:"public"`
}

// CommandType returns the tag on the wire.
func (*NodeKey) CommandType() string { return "node_key" }

func (*NodeKey) needs() Capability { return CapKeys }

func (c *NodeKey) apply(s *State, h Header) Result {
	n := s.Node(c.Node)
	switch {
	case !s.Has(CapKeys):
		return void("node_key: %w", ErrNotRelease)
	case n == nil:
		return void("node %d: %w", c.Node, ErrNotFound)
	case s.KeyOwner(c.Public) == c.Node:
		return Result{Node: c.Node}
	}
	if err := s.freeKey(c.Public); err != nil {
		return Result{Err: err}
	}
	// Only the node itself knows the private half of a new key.
	n.Blocked = s.Has(CapReplace) && h.By != n.ID && n.Public != PublicKey{}
	n.Public = c.Public
	return Result{Node: c.Node}
}

// Keys returns the public keys of the nodes, or nil below CapKeys.
func (s *State) Keys() (out []KeyOf) {
	if s.Has(CapKeys) {
		for i := range s.Nodes {
			out = append(out, KeyOf{Node: s.Nodes[i].ID, Public: s.Nodes[i].Public})
		}
	}
	return out
}

// KeyOwner returns the node that has a key, or 0.
func (s *State) KeyOwner(k PublicKey) raid.NodeID {
	for i := range s.Nodes {
		if k != (PublicKey{}) && s.Nodes[i].Public == k {
			return s.Nodes[i].ID
		}
	}
	return 0
}

// freeKey returns an error unless the key is valid and unused.
func (s *State) freeKey(k PublicKey) error {
	if k == (PublicKey{}) {
		return fmt.Errorf("a node without a key: %w", ErrInvalid)
	}
	if id := s.KeyOwner(k); id != 0 {
		return fmt.Errorf("the key is %w by node %q: was its data directory copied?", ErrExists, s.Node(id).Name)
	}
	return nil
}

// KeyOf names a node's key.
type KeyOf struct {
	Node   raid.NodeID `json:"node"`
	Public PublicKey   `json:"public"`
}

// takeKeys stores the keys of all nodes. From then on, nodes reject connections with other keys.
func (s *State) takeKeys(keys []KeyOf) error {
	t := State{Nodes: slices.Clone(s.Nodes)}
	for _, k := range keys {
		if n := t.Node(k.Node); n != nil && n.Public != k.Public {
			if err := t.freeKey(k.Public); err != nil {
				return err
			}
			n.Public = k.Public
		}
	}
	for i := range t.Nodes {
		if n := &t.Nodes[i]; n.Public == (PublicKey{}) {
			return fmt.Errorf("the key of node %q is not known: %w; start it with the new release", n.Name, ErrNotFound)
		}
	}
	s.Nodes = t.Nodes
	return nil
}
