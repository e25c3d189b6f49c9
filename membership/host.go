package membership

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"clade/aoe"
)

// Limits of the table of hosts.
const (
	MaxHosts         = 1024
	MaxHostMACs      = 16
	MaxHostNameBytes = 253 // the length of a DNS name, which Kubernetes uses for its nodes
)

// Host is a machine that uses volumes, identified by the MAC addresses of its SAN interfaces, by an
// NQN, or by both. Neither belongs to two hosts.
type Host struct {
	Name string    `json:"name"`
	MACs []aoe.MAC `json:"macs"` // sorted

	NVMe        NVMeLogin `json:"nvme,omitzero"`          // only in State.Hosts; feature level 12
	LoginIndex  uint64    `json:"login_index,omitempty"`  // of the command that set NVMe
	OldKeys     []OldKey  `json:"old_keys,omitempty"`     // oldest first; feature level 13
	RevokeIndex uint64    `json:"revoke_index,omitempty"` // of the last command that revoked them
	// NVMeIndex is set only in Access.Hosts, instead of MACs: the Raft index of the command that
	// attached the host over NVMe/TCP. It is part of the subsystem's name. Feature level 12.
	NVMeIndex uint64 `json:"nvme_index,omitempty"`
}

// Hosts is a list of hosts, sorted by name. It is never modified in place.
type Hosts []Host

func (l Hosts) index(name string) (int, bool) {
	return slices.BinarySearchFunc(l, name, func(h Host, name string) int { return strings.Compare(h.Name, name) })
}

// Named returns the host of that name, or nil.
func (l Hosts) Named(name string) *Host {
	if i, ok := l.index(name); ok {
		return &l[i]
	}
	return nil
}

// At returns the host that has an address, or nil.
func (l Hosts) At(mac aoe.MAC) *Host {
	for i := range l {
		if slices.Contains(l[i].MACs, mac) {
			return &l[i]
		}
	}
	return nil
}

// Names returns the names of the hosts; it is never nil.
func (l Hosts) Names() []string {
	out := make([]string, len(l))
	for i := range l {
		out[i] = l[i].Name
	}
	return out
}

// with returns a copy of the list in which h is added, or replaces the host of the same name.
func (l Hosts) with(h Host) Hosts {
	out := l.without(h.Name)
	i, _ := out.index(h.Name)
	return slices.Insert(out, i, h)
}

// without returns a copy of the list without the named hosts.
func (l Hosts) without(names ...string) Hosts {
	return normalise(slices.DeleteFunc(slices.Clone(l), func(h Host) bool { return slices.Contains(names, h.Name) }))
}

// valid reports whether commands could have produced the list.
func (l Hosts) valid(most int) bool {
	for i := range l {
		if len(l[i].MACs) > MaxHostMACs || l[i].NVMe.valid() != nil || (i > 0 && l[i-1].Name >= l[i].Name) {
			return false
		}
	}
	return len(l) <= most
}

// HostAdd registers a host. Adding the same host again succeeds. An existing host keeps its MACs
// or its NVMe login if the command has none.
type HostAdd struct {
	Name    string    `json:"name"`
	MACs    []aoe.MAC `json:"macs"`
	NVMe    NVMeLogin `json:"nvme,omitzero"`
	Replace bool      `json:"replace,omitempty"` // change an existing host
	Revoke  bool      `json:"revoke,omitempty"`  // its old keys, and the connections that use them
	// Seen, if set, is the last Raft index that the proposer has applied. It keeps a late duplicate
	// from restoring a key that has been replaced since.
	Seen uint64 `json:"seen,omitempty"`
}

// CommandType returns the tag on the wire.
func (*HostAdd) CommandType() string { return "host_add" }

func (c *HostAdd) needs() Capability {
	if c.Revoke {
		return capOldKeys
	}
	if c.NVMe != (NVMeLogin{}) || c.Seen != 0 {
		return capNVMe
	}
	return capHosts
}

// Text names the host and its addresses.
func (c *HostAdd) Text(*State) string {
	return "host add " + c.Name + flagText("mac "+macsText(c.MACs), len(c.MACs) > 0) + c.NVMe.text() +
		flagText("replace", c.Replace) + flagText("revoke", c.Revoke)
}

// Valid returns an error if the host is invalid in any cluster.
func (c *HostAdd) Valid() error {
	// Host names use the same characters as other names, but may be longer.
	named := len(c.Name) <= MaxHostNameBytes && validName(c.Name[:min(1, len(c.Name))])
	for i := range len(c.Name) {
		named = named && validName("a"+c.Name[i:i+1])
	}
	switch {
	case !named:
		return fmt.Errorf("host name %.300q: use up to %d letters, digits, dashes, dots and underscores, "+
			"and begin with a letter or digit: %w",
			c.Name, MaxHostNameBytes, ErrInvalid)
	case (len(c.MACs) == 0 && c.NVMe == NVMeLogin{}) || len(c.MACs) > MaxHostMACs:
		return fmt.Errorf("host %q has %d addresses, and may have 1 to %d: %w", c.Name, len(c.MACs),
			MaxHostMACs, ErrInvalid)
	}
	for _, m := range c.MACs {
		if m.IsGroup() || m == (aoe.MAC{}) {
			return fmt.Errorf("%s is not the address of an interface: %w", m, ErrInvalid)
		}
	}
	return c.NVMe.valid()
}

// Host returns the host that the command describes.
func (c *HostAdd) Host() Host {
	macs := slices.SortedFunc(slices.Values(c.MACs), func(a, b aoe.MAC) int { return bytes.Compare(a[:], b[:]) })
	return Host{Name: c.Name, MACs: slices.Compact(macs), NVMe: c.NVMe}
}

// updated returns the host after the command at a Raft index. What the command omits is kept,
// because a program that knows only one transport must not erase the other.
func (h *Host) updated(given Host, index uint64) Host {
	if len(given.MACs) == 0 {
		given.MACs = h.MACs
	}
	given.NVMe = cmp.Or(given.NVMe, h.NVMe)
	given.LoginIndex = h.LoginIndex
	if given.NVMe != h.NVMe {
		given.LoginIndex = index
	}
	return given
}

func (c *HostAdd) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if err := c.Valid(); err != nil {
		return Result{Err: err}
	}
	was := s.Hosts.Named(c.Name)
	h := cmp.Or(was, &Host{}).updated(c.Host(), s.Applied)
	c.retireKey(s, was, &h)
	switch {
	case was == nil && len(s.Hosts) >= MaxHosts:
		return void("there are %d hosts: remove those that are gone: %w", len(s.Hosts), ErrNoSpace)
	case was != nil && slices.Equal(was.MACs, h.MACs) && was.NVMe == h.NVMe:
		if c.Revoke {
			s.Hosts = s.Hosts.with(h)
		}
		return Result{}
	case was != nil && was.NVMe != h.NVMe && !c.Replace:
		return void("host name %q is %w; to change its NQN, key or prefix: --replace", c.Name, ErrExists)
	case was != nil && !c.Replace:
		return void("host name %q is %w, with %s; to change its addresses: --replace", c.Name,
			ErrExists, cmp.Or(macsText(was.MACs), was.NVMe.NQN))
	case was != nil && c.Seen != 0 && was.LoginIndex > c.Seen:
		return void("host name %q is %w, and its login has changed meanwhile; repeat the command", c.Name, ErrExists)
	}
	for _, m := range h.MACs {
		if o := s.Hosts.At(m); o != nil && o != was {
			return void("address %s is %w by host %q", m, ErrExists, o.Name)
		}
	}
	if o := s.Hosts.WithNQN(h.NVMe.NQN); o != nil && o != was {
		return void("NQN %s is %w by host %q", h.NVMe.NQN, ErrExists, o.Name)
	}
	var on []*Volume // over AoE
	for _, v := range s.attachedTo(c.Name) {
		if !v.Access.Hosts.Named(c.Name).OverNVMe() {
			on = append(on, v)
		} else if was.NVMe.NQN != h.NVMe.NQN {
			return void("host %q is %w: it is attached to %s; detach it first, or keep its NQN %s",
				c.Name, ErrInUse, s.addresses(v), was.NVMe.NQN)
		}
	}
	// An address that loses access must be fenced, and only a detach waits for that.
	if len(on) > 0 && slices.ContainsFunc(was.MACs, func(m aoe.MAC) bool { return !slices.Contains(h.MACs, m) }) {
		return void("host %q is %w: it is attached to %s; detach it first, or keep its addresses %s in the list",
			c.Name, ErrInUse,
			s.addresses(on...), macsText(was.MACs))
	}
	s.Hosts = s.Hosts.with(h)
	for _, v := range on {
		w := *v
		w.Access.Hosts, w.Access.LetIn = v.Access.Hosts.with(h.attachment(false, 0)), s.Applied
		s.putVolume(&w)
	}
	return Result{}
}

// HostRemove removes a host that is not attached to any volume.
type HostRemove struct {
	Name string `json:"name"`
}

// CommandType returns the tag on the wire.
func (*HostRemove) CommandType() string { return "host_remove" }

func (*HostRemove) needs() Capability { return capHosts }

// Text names the host.
func (c *HostRemove) Text(*State) string { return "host remove " + c.Name }

func (c *HostRemove) apply(s *State, _ Header) Result {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return Result{Err: err}
	}
	if s.Hosts.Named(c.Name) == nil {
		return Result{Err: noHost(c.Name)}
	}
	on := s.attachedTo(c.Name)
	if len(on) > 0 {
		return void("host %q is %w: it is attached to %s; detach it first: clade volume detach %s %s",
			c.Name, ErrInUse, s.addresses(on...),
			s.addresses(on[0]), c.Name)
	}
	s.Hosts = s.Hosts.without(c.Name)
	s.forgetDetached(c.Name)
	s.forgetFormer(c.Name)
	return Result{}
}

func noHost(name string) error {
	return fmt.Errorf("host %.300q was %w; see: clade host list", name, ErrNotFound)
}

// attachedTo returns the volumes to which a host is attached.
func (s *State) attachedTo(host string) (out []*Volume) {
	for _, v := range s.Volumes {
		if v.Access.Hosts.Named(host) != nil {
			out = append(out, v)
		}
	}
	return out
}

// addresses lists volumes by their AoE addresses: e7.1, e7.2.
func (s *State) addresses(volumes ...*Volume) string {
	var out []string
	for _, v := range volumes {
		out = append(out, s.Address(v.Slot))
	}
	return strings.Join(out, ", ")
}

func macsText(macs []aoe.MAC) string {
	var out []string
	for _, m := range macs {
		out = append(out, m.String())
	}
	return strings.Join(out, ",")
}

// flagText formats a command-line flag if it is set.
func flagText(name string, on bool) string {
	if on {
		return " --" + name
	}
	return ""
}
