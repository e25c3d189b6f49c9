package membership

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"clade/aoe"
	"clade/raid"
)

// MaxAttached limits the hosts of one volume. The volume announces itself to each of them.
const MaxAttached = 256

// Access says which hosts may use a volume. Only operators attach and detach hosts, whereas hosts
// can change the MAC mask and the reservations. The zero value admits every host.
type Access struct {
	Restricted bool  `json:"restricted,omitempty"` // only Hosts are admitted, which may be none
	Hosts      Hosts `json:"hosts,omitempty"`

	// The Raft indexes of the last commands that granted and that revoked access. See AccessChange.
	LetIn   uint64 `json:"let_in,omitempty"`
	ShutOut uint64 `json:"shut_out,omitempty"`

	// Reservation is how the attached NVMe hosts restrict each other. A detach does not change it:
	// removing the holder would readmit the hosts that it has fenced. Feature level 14.
	Reservation Reservation         `json:"reservation,omitzero"`
	Decision    ReservationDecision `json:"decision,omitzero"`

	// Feature level 15.
	Unregistered []Unregistered `json:"unregistered,omitempty"` // oldest first
	Detached     Hosts          `json:"detached,omitempty"`     // only names; see MayUnfence

	Former FormerAttachments `json:"former,omitzero"` // feature level 16

	// Shared says that the volume is meant for several hosts at the same time. It outlasts a
	// detach, so that a fenced host can return. Feature level 17.
	Shared bool `json:"shared,omitempty"`
	// Unconfirmed says that the volume is shared only because an attach gave it a second host,
	// which may have been a mistake. An attach that asks for sharing clears it. Feature level 17.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// Unused says that the only attached host has not opened the volume yet. From then on it counts
	// as a user until it is detached: a host that is cut off, or rebooting, will write again.
	// Feature level 17.
	Unused bool `json:"unused,omitempty"`
}

// Admits reports whether the host with the given address may use the volume.
func (a *Access) Admits(mac aoe.MAC) bool { return !a.Restricted || a.Hosts.At(mac) != nil }

// ErrOvertaken says that an AccessChange might undo a change that applied after it was proposed.
// The proposer retries.
var ErrOvertaken = errors.New("the volume's hosts have changed meanwhile; read the status again")

// ErrOpenToAll says that a single host cannot be detached from a volume that admits every host.
var ErrOpenToAll = errors.New("open to all hosts")

// AccessChange is a command that changes a volume's Access.
//
// A node repeats a proposal that seems lost, so a duplicate may apply long after its request was
// answered. A late duplicate of an attach must not readmit a host that has been detached since.
// Each proposal therefore carries the last Raft index that its node had applied, and has no effect
// if a change in the opposite direction came later. Changes in the same direction never conflict.
//
// A request can be late too: it may wait in the socket of a stopped node long after its sender has
// timed out. So the sender may set the index itself, from the status. The sender is then
// responsible for retries, and the node makes none.
type AccessChange interface {
	Command
	// Volume returns the volume that the command changes.
	Volume() raid.VolumeID
	// After sets the index of the last command that the proposer has applied. Basis returns that
	// index, or 0 if it is not set.
	After(index uint64)
	Basis() uint64
	// Spares returns the hosts that keep their access, and reports whether the change would
	// restrict a volume that is open to all. Such a change must be rejected while any other host
	// has the volume open, which the replicated state does not know.
	Spares(s *State) (Hosts, bool)
}

// VolumeAttach grants hosts access to a volume. The first attach excludes all other hosts.
type VolumeAttach struct {
	Vol       raid.VolumeID `json:"vol"`
	Hosts     []string      `json:"hosts,omitempty"`
	Everybody bool          `json:"everybody,omitempty"` // instead of Hosts: open the volume to all again
	Force     bool          `json:"force,omitempty"`     // restrict it even if other hosts have it open
	Exclusive bool          `json:"exclusive,omitempty"` // fail if any other host is attached
	NVMe      bool          `json:"nvme,omitempty"`      // over NVMe/TCP; an attached host keeps its transport
	Seen      uint64        `json:"seen,omitempty"`      // see AccessChange
	Shared    bool          `json:"shared,omitempty"`    // sets Access.Shared, which Exclusive clears
}

// CommandType returns the tag on the wire.
func (*VolumeAttach) CommandType() string { return "attach" }

func (c *VolumeAttach) needs() Capability {
	if c.Shared {
		return CapShared
	}
	if c.NVMe {
		return capNVMe
	}
	return capHosts
}

// Text names the volume and the hosts.
func (c *VolumeAttach) Text(s *State) string {
	return s.accessText("attach", c.Vol, c.Hosts) + flagText("everybody", c.Everybody) +
		flagText("force", c.Force) + flagText("exclusive", c.Exclusive) + flagText("nvme", c.NVMe) +
		flagText("shared", c.Shared)
}

// Volume implements AccessChange.
func (c *VolumeAttach) Volume() raid.VolumeID { return c.Vol }

// After implements AccessChange.
func (c *VolumeAttach) After(index uint64) { c.Seen = index }

// Basis implements AccessChange.
func (c *VolumeAttach) Basis() uint64 { return c.Seen }

// Spares implements AccessChange.
func (c *VolumeAttach) Spares(s *State) (Hosts, bool) {
	v, hosts, err := s.resolveHosts(c, c.Hosts, c.Everybody)
	if c.NVMe {
		hosts = nil // their MACs lose access too
	}
	return hosts, err == nil && !v.Access.Restricted && !c.Everybody && !c.Force
}

func (c *VolumeAttach) apply(s *State, _ Header) Result {
	v, hosts, err := s.resolveHosts(c, c.Hosts, c.Everybody)
	if err != nil {
		return Result{Err: err}
	}
	if err := cmp.Or(s.CheckNotTrashed(c.Vol), c.checkTransport(s, v, hosts)); err != nil {
		return Result{Err: err}
	}
	w, was := *v, &v.Access
	others := was.Hosts.without(c.Hosts...)
	switch {
	case c.Everybody && c.Exclusive:
		return void("a volume cannot be both exclusive and open to all: %w", ErrInvalid)
	case c.Shared && c.Exclusive:
		return void("a volume cannot be both exclusive and shared: %w", ErrInvalid)
	case was.ShutOut > c.Seen || (c.Everybody && was.LetIn > c.Seen):
		return Result{Err: ErrOvertaken}
	case c.Everybody: // this also ends the attachments, so it counts in both directions
		w.Access.Restricted, w.Access.Hosts, w.Access.Detached = false, nil, nil
		w.Access.ShutOut, w.Access.Former = s.Applied, s.formerAfter(was, nil)
	case c.Exclusive && len(others) > 0:
		return void("volume %s is %w: it is attached to %s. To fence that host: clade volume detach %s %s. "+
			"If the hosts coordinate their writes, attach with --shared", s.VolumeName(c.Vol), ErrInUse,
			strings.Join(others.Names(), ", "), s.addresses(v), strings.Join(others.Names(), " "))
	case len(others)+len(hosts) > MaxAttached:
		return void("volume %s may be attached to %d hosts at most: %w", s.VolumeName(c.Vol), MaxAttached, ErrNoSpace)
	default:
		for _, h := range hosts {
			attached := h.attachment(c.NVMe, s.Applied)
			if old := was.Hosts.Named(h.Name); old != nil && old.OverNVMe() {
				attached = *old
			}
			others = others.with(attached)
		}
		w.Access.Restricted, w.Access.Hosts = true, others
		w.Access.Detached = was.Detached.without(c.Hosts...)
	}
	if err := s.checkUnmixed(&w); err != nil {
		return Result{Err: err}
	}
	w.Access.LetIn = s.Applied
	w.Access.Shared = c.Shared || (was.Shared && !c.Exclusive) || s.impliesSharing(w.Access.Hosts)
	w.Access.Unconfirmed = w.Access.Shared && !c.Shared && (was.Unconfirmed || !was.Shared)
	w.Access.Unused = (was.Unused || len(was.Hosts) == 0) && s.awaitsUse(&w.Access)
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// impliesSharing reports whether a volume with these hosts is shared without having been told so.
func (s *State) impliesSharing(attached Hosts) bool { return s.Has(CapShared) && len(attached) > 1 }

// VolumeDetach revokes the access of hosts to a volume. It succeeds for hosts that are not
// attached. After the last host is detached, no host may use the volume.
type VolumeDetach struct {
	Vol       raid.VolumeID `json:"vol"`
	Hosts     []string      `json:"hosts,omitempty"`
	Everybody bool          `json:"everybody,omitempty"` // instead of Hosts; also for a volume open to all
	Force     bool          `json:"force,omitempty"`     // close such a volume even if hosts have it open
	// By makes the command fail unless that host is attached: of two hosts that fence each other,
	// only one succeeds.
	By   string `json:"by,omitempty"`
	Seen uint64 `json:"seen,omitempty"` // see AccessChange
}

// CommandType returns the tag on the wire.
func (*VolumeDetach) CommandType() string { return "detach" }

func (*VolumeDetach) needs() Capability { return capHosts }

// Text names the volume and the hosts.
func (c *VolumeDetach) Text(s *State) string {
	return s.accessText("detach", c.Vol, c.Hosts) + flagText("everybody", c.Everybody) +
		flagText("force", c.Force) + flagText("by "+c.By, c.By != "")
}

// Volume implements AccessChange.
func (c *VolumeDetach) Volume() raid.VolumeID { return c.Vol }

// After implements AccessChange.
func (c *VolumeDetach) After(index uint64) { c.Seen = index }

// Basis implements AccessChange.
func (c *VolumeDetach) Basis() uint64 { return c.Seen }

// Spares implements AccessChange.
func (c *VolumeDetach) Spares(s *State) (Hosts, bool) {
	v, _, err := s.resolveHosts(c, c.Hosts, c.Everybody)
	return nil, err == nil && !v.Access.Restricted && c.Everybody && !c.Force
}

func (c *VolumeDetach) apply(s *State, _ Header) Result {
	v, _, err := s.resolveHosts(c, c.Hosts, c.Everybody)
	if err != nil {
		return Result{Err: err}
	}
	w, was := *v, &v.Access
	switch {
	case was.LetIn > c.Seen:
		return Result{Err: ErrOvertaken}
	case !was.Restricted && !c.Everybody:
		return void("volume %s is %w, so a single host cannot be detached; first attach the hosts that may use it: "+
			"clade volume attach %s HOST",
			s.VolumeName(c.Vol), ErrOpenToAll, s.addresses(v))
	case c.By != "" && was.Hosts.Named(c.By) == nil:
		return void("volume %s is %w by others: host %.300q is not attached, so it may detach no host",
			s.VolumeName(c.Vol), ErrInUse, c.By)
	}
	w.Access.Restricted, w.Access.Hosts = true, nil
	w.Access.ShutOut = s.Applied
	if !c.Everybody {
		w.Access.Hosts = was.Hosts.without(c.Hosts...)
	}
	w.Access.Detached = s.unfenceable(v, c)
	w.Access.Former = s.formerAfter(was, w.Access.Hosts)
	w.Trash = v.Trash.withoutHosts(c.Everybody, c.Hosts...)
	s.putVolume(&w)
	return Result{Volume: c.Vol}
}

// resolveHosts returns the volume and the hosts that a change names.
func (s *State) resolveHosts(c AccessChange, names []string, everybody bool) (v *Volume, hosts Hosts, err error) {
	if err := FitsLevel(c, s.FeatureLevel); err != nil {
		return nil, nil, err
	}
	if (len(names) > 0) == everybody || len(names) > MaxAttached {
		return nil, nil,
			fmt.Errorf("%s needs either 1 to %d hosts, or all hosts: %w", c.CommandType(), MaxAttached, ErrInvalid)
	}
	if v = s.Volume(c.Volume()); v == nil {
		return nil, nil, fmt.Errorf("volume %d: %w", c.Volume(), ErrNotFound)
	}
	for _, name := range names {
		h := s.Hosts.Named(name)
		if h == nil {
			return nil, nil, noHost(name)
		}
		hosts = hosts.with(*h)
	}
	return v, hosts, nil
}

func (s *State) accessText(verb string, vol raid.VolumeID, hosts []string) string {
	return strings.Join(append([]string{"volume", verb, s.VolumeName(vol)}, hosts...), " ")
}
