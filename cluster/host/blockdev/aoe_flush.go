//go:build linux

package blockdev

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/core/volref"
	"clade/cluster/local/drives"
)

// Hidden reports whether this host can no longer discover a volume at the device's address.
func (d *Device) Hidden(ctx context.Context) bool {
	s, err := openSAN(d.Interfaces, &d.Address)
	if err != nil {
		return false
	}
	defer s.close()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	// A query for the exact address would be answered even after a detach.
	found, err := s.Scan(ctx, s.ports[0].MAC(), aoe.ShelfWildcard, d.Address.Slot)
	return err == nil && !slices.ContainsFunc(found, func(f initiator.Found) bool { return f.Shelf == d.Address.Shelf })
}

// FlushAoE removes the AoE driver's device for an address unless it is in use, and reports whether
// it has. The driver itself would remove even an open device. It does not protect a removal against
// another one, or against a reply of the volume: the caller must rule out both.
func FlushAoE(at volref.Address) bool {
	device := volref.Etherd + at.String()
	if hasRequests(device) || ReadOnlyView(device) != "" || isOpen(device) || Claimed(device) {
		return false
	}
	// Without the NUL, the driver compares only a prefix: e7.2 would also remove e7.20.
	return os.WriteFile(volref.Etherd+"flush", []byte(at.String()+"\x00"), 0) == nil
}

// isOpen reports whether a process has a device open, under any name in its /dev.
func isOpen(device string) (open bool) {
	number := Number(device)
	drives.EachOpenFile("/", func(fd string, _ func() string) {
		if to, _ := os.Readlink(fd); strings.HasPrefix(to, "/dev/") && Number(fd) == number {
			open = true
		}
	})
	return open
}
