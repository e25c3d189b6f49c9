package membership

import (
	"strings"

	"clade/raid"
)

// Hardware identifies the physical drive of a disk. The cluster remembers it, because an operator
// needs it most when the drive no longer answers. Unknown fields are empty.
type Hardware struct {
	Model      string `json:"model,omitempty"`
	Serial     string `json:"serial,omitempty"`
	StablePath string `json:"stable_path,omitempty"` // in /dev/disk/by-id

	Detected Detection `json:"detected,omitzero"` // it determines Disk.Class only once
}

// maxHardwareBytes limits each field of Hardware.
const maxHardwareBytes = 200

// HardwareText converts what a drive reports to a valid field of Hardware: printable ASCII of
// limited length, without padding.
func HardwareText(reported string) string {
	text := strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, strings.Trim(reported, " \t\n\x00"))
	return strings.TrimSpace(text[:min(len(text), maxHardwareBytes)])
}

// DiskIdentify records a disk's Hardware. The disk's node proposes it.
type DiskIdentify struct {
	Disk     raid.DiskID `json:"disk"`
	Gen      uint64      `json:"gen"` // the disk's attach generation
	Hardware Hardware    `json:"hardware"`
}

// CommandType returns the tag on the wire.
func (*DiskIdentify) CommandType() string { return "disk_identify" }

func (*DiskIdentify) needs() Capability { return capDiskHardware }

func (c *DiskIdentify) apply(s *State, _ Header) Result {
	d, err := s.attached(c, c.Disk, c.Gen)
	if err != nil {
		return Result{Err: err}
	}
	for _, field := range []string{c.Hardware.Model, c.Hardware.Serial, c.Hardware.StablePath} {
		if field != HardwareText(field) {
			return void("disk %d: hardware description %.40q: %w", d.ID, field, ErrInvalid)
		}
	}
	if err := c.Hardware.Detected.valid(); err != nil {
		return Result{Err: err}
	}
	d.Hardware = c.Hardware
	d.detected(s)
	return Result{Disk: d.ID, Node: d.Node}
}

// IsHardDisk reports whether a disk, which may be nil, is a hard disk. The classes ssd and hdd
// overrule what was detected.
func (d *Disk) IsHardDisk() bool {
	return d != nil && (d.Class == ClassHDD || (d.Hardware.Detected.Class == ClassHDD && d.Class != ClassSSD))
}
