package nvme

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"clade/membership"
)

// The vendor-specific I/O commands of the fence agent (N20). Unlike a log page, they reach the
// volume's owner, and are ordered with the other reservation commands.
const (
	OpFenceChange = 0x81 // its data is that of Register, followed by the victim's name
	OpFenceReport = 0x82 // returns a FenceReport as JSON, padded with zeros
)

// HostDetached is the vendor-specific status of these commands after the host was detached.
// AccessDenied is no evidence of a fence, because it also follows a rollback or a demotion.
const HostDetached = DoNotRetry | 0xC0

const (
	victimBytes      = 256
	sharedVolumesMax = 64
)

// IsFencing reports whether an I/O command is one of the fence agent's.
func (c *Command) IsFencing() bool { return c.Opcode() == OpFenceChange || c.Opcode() == OpFenceReport }

// FenceReport tells one host who may write to a volume, and who was fenced.
type FenceReport struct {
	Volume string                     `json:"volume"`
	Self   string                     `json:"self"` // the host that has asked
	Type   membership.ReservationType `json:"type"`
	AoE    bool                       `json:"aoe,omitempty"` // the volume is used over AoE
	Hosts  []FenceHost                `json:"hosts"`

	// Shared names other volumes that are attached both to Self and to another of these hosts.
	Shared []string `json:"shared,omitempty"`
}

// FenceHost is a host that is attached, registered, or was registered.
type FenceHost struct {
	Name       string `json:"name"`
	Key        uint64 `json:"key,omitempty"` // its current or last one
	Detached   bool   `json:"detached,omitempty"`
	Registered bool   `json:"registered,omitempty"`
	Fenced     bool   `json:"fenced,omitempty"`
}

// NewFenceReport describes a volume to a host. all are the cluster's volumes.
func NewFenceReport(v *membership.Volume, host string, all []*membership.Volume) *FenceReport {
	a := &v.Access
	r := &FenceReport{Volume: v.Name, Self: host, Type: a.Reservation.Type, AoE: v.UsesAoE()}
	add := func(h FenceHost) {
		h.Detached = a.Hosts.Named(h.Name) == nil
		r.Hosts = append(r.Hosts, h)
	}
	for _, x := range a.Reservation.Registrants {
		add(FenceHost{Name: x.Host, Key: x.Key, Registered: true})
	}
	for _, x := range a.Unregistered {
		add(FenceHost{Name: x.Host, Key: x.Key, Fenced: x.Fenced})
	}
	for _, h := range a.Hosts {
		if r.Host(h.Name) == nil {
			add(FenceHost{Name: h.Name})
		}
	}
	isPeer := func(h membership.Host) bool { return h.Name != host && a.Hosts.Named(h.Name) != nil }
	for _, other := range all {
		hosts := other.Access.Hosts
		shared := other.ID() != v.ID() && hosts.Named(host) != nil && slices.ContainsFunc(hosts, isPeer)
		if shared && len(r.Shared) < sharedVolumesMax {
			r.Shared = append(r.Shared, other.Name)
		}
	}
	return r
}

// Host returns the host of that name, or nil.
func (r *FenceReport) Host(name string) *FenceHost {
	if i := slices.IndexFunc(r.Hosts, func(h FenceHost) bool { return h.Name == name }); i >= 0 {
		return &r.Hosts[i]
	}
	return nil
}

// Bytes returns the answer to OpFenceReport. A report that is too long is cut, and fails to parse.
func (r *FenceReport) Bytes() []byte {
	text, _ := json.Marshal(r) // these types cannot fail
	b := make([]byte, DataBytesMax)
	copy(b, text)
	return b
}

// ParseFenceReport is the reverse of Bytes.
func ParseFenceReport(b []byte) (*FenceReport, error) {
	r := &FenceReport{}
	if err := json.Unmarshal(bytes.TrimRight(b, "\x00"), r); err != nil || r.Host(r.Self) == nil {
		return nil, errors.New("the volume's list of hosts is invalid, or longer than 64 KiB")
	}
	return r, nil
}
