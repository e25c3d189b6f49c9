//go:build linux

package host

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"clade/store/device"
)

const (
	rejectGuestDisks = `"r|^/dev/` + guestLinks + `|"`

	guestFilterSection = `
# Added by Clade: the volume groups on the disks of virtual machines are not this host's.
devices {
	filter = [ ` + rejectGuestDisks + ` ]
}
`
)

// filterSetting matches up to the first pattern of a filter.
var filterSetting = regexp.MustCompile(`(?m)^[^#\n]*\bfilter\s*=\s*(\[?)`)

// hideGuestDisksFromLVM keeps the host's LVM commands from finding a guest's volume groups, which
// often have the names of the host's own. LVM has no directory for additional settings. It puts the
// filter of lvmlocal.conf before that of lvm.conf, whereas a global_filter would replace Proxmox's.
func hideGuestDisksFromLVM(root string) error {
	file := filepath.Join(root, "/etc/lvm/lvmlocal.conf")
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch own := filterSetting.FindSubmatchIndex(text); {
	case bytes.Contains(text, []byte(guestLinks)):
		return nil
	case own == nil:
		text = append(text, guestFilterSection...)
	case own[3] > own[2]:
		text = slices.Insert(text, own[1], []byte(" "+rejectGuestDisks+",")...)
	default: // a single pattern, without brackets
		return nil
	}
	return device.ReplaceFile(file, text, 0o644)
}
