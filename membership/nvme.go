package membership

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Limits of an NVMeLogin.
const (
	MaxNQNBytes     = 223
	maxNVMeKeyBytes = 128
)

// NVMeLogin says how a host is recognized over NVMe/TCP: by its key, its addresses, or both.
type NVMeLogin struct {
	NQN  string       `json:"nqn"`
	Key  string       `json:"key,omitempty"` // secret; in the form that nvme-cli uses
	From netip.Prefix `json:"from,omitzero"`
}

// valid never quotes the key.
func (l NVMeLogin) valid() error {
	unprintable := func(r rune) bool { return r <= ' ' || r > '~' || r == ',' } // Linux splits options at commas
	switch {
	case l == NVMeLogin{}:
		return nil
	case !strings.HasPrefix(l.NQN, "nqn.") || len(l.NQN) > MaxNQNBytes || strings.ContainsFunc(l.NQN, unprintable):
		return fmt.Errorf("an NQN begins with \"nqn.\", and has up to %d characters, without spaces or commas; "+
			"see /etc/nvme/hostnqn on the host: %w", MaxNQNBytes, ErrInvalid)
	case l.Key == "" && !l.From.IsValid():
		return fmt.Errorf("a host without a key needs the addresses from which it connects: --from PREFIX: %w",
			ErrInvalid)
	case len(l.Key) > maxNVMeKeyBytes:
		return fmt.Errorf("the key is too long: %w", ErrInvalid)
	}
	return nil
}

// text returns the flags of `host add`, without the key.
func (l NVMeLogin) text() string {
	if l.NQN == "" {
		return ""
	}
	if l.valid() != nil { // a rejected command is audited too, and its NQN may be a misplaced key
		l.NQN = "?"
	}
	return " --nqn " + l.NQN + flagText("no-auth", l.Key == "") + flagText("from "+l.From.String(), l.From.IsValid())
}

// WithNQN returns the host that has an NQN, or nil.
func (l Hosts) WithNQN(nqn string) *Host {
	for i := range l {
		if nqn != "" && l[i].NVMe.NQN == nqn {
			return &l[i]
		}
	}
	return nil
}

// OverNVMe reports whether an entry of Access.Hosts is an attachment over NVMe/TCP.
func (h *Host) OverNVMe() bool { return h.NVMeIndex != 0 }

// attachment returns the entry of Access.Hosts that the command at a Raft index makes for a host.
// A host without MACs can only use NVMe.
func (h *Host) attachment(nvme bool, index uint64) Host {
	if nvme || len(h.MACs) == 0 {
		return Host{Name: h.Name, NVMeIndex: index}
	}
	return Host{Name: h.Name, MACs: h.MACs}
}

// UsesNVMe reports whether some host is attached over NVMe/TCP.
func (a *Access) UsesNVMe() bool { return a.has(true) }

// AdmitsAoE reports whether some host may use the volume over AoE.
func (a *Access) AdmitsAoE() bool { return !a.Restricted || a.has(false) }

func (a *Access) has(nvme bool) bool {
	for i := range a.Hosts {
		if a.Hosts[i].OverNVMe() == nvme {
			return true
		}
	}
	return false
}

// validNVMe reports whether each NVMe attachment has a registered host, whose NQN is part of the
// subsystem's name, and admits no MAC.
func (a *Access) validNVMe(registered Hosts) bool {
	return !slices.ContainsFunc(a.Hosts, func(attached Host) bool {
		h := registered.Named(attached.Name)
		return attached.OverNVMe() && (h == nil || h.NVMe.NQN == "" || len(attached.MACs) > 0)
	})
}

func (h *Host) checkNQN() error {
	if h.NVMe.NQN != "" {
		return nil
	}
	return fmt.Errorf("NVMe/TCP is %w for host %q, which has no NQN; add one: clade host add %s --nqn NQN --replace",
		ErrInvalid, h.Name, h.Name)
}

// checkTransport rejects an attach that would change or end an attachment's transport. The old
// one would have to be fenced, and the host would lose its device.
func (c *VolumeAttach) checkTransport(s *State, v *Volume, hosts Hosts) error {
	if c.Everybody && c.NVMe {
		return fmt.Errorf("NVMe/TCP admits only attached hosts, so name them: %w", ErrInvalid)
	}
	if c.Everybody && v.Access.UsesNVMe() {
		return fmt.Errorf("volume %s is %w over NVMe/TCP, and opening it to all would end those attachments; "+
			"detach first", s.VolumeName(c.Vol), ErrInUse)
	}
	if !c.NVMe {
		return nil
	}
	for _, h := range hosts {
		if err := h.checkNQN(); err != nil {
			return err
		}
		if was := v.Access.Hosts.Named(h.Name); was != nil && !was.OverNVMe() {
			return fmt.Errorf("volume %s is %w by host %q over AoE; detach it first: clade volume detach %s %s",
				s.VolumeName(c.Vol), ErrInUse, h.Name, s.addresses(v), h.Name)
		}
	}
	return nil
}
