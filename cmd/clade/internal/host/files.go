//go:build linux

package host

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"clade/cluster/host/machine"
	"clade/cluster/local/datadir"
	"clade/store/device"
)

// hostFile is a file that clade host setup writes on a client.
type hostFile struct {
	path string // below the root directory
	why  string // what a host has from it
	text string
	link string // a further name of it, which has systemd start it; empty: none
}

// files returns what setup writes on this host.
func (h *hostOptions) files(interfaces []string) []hostFile {
	var out []hostFile
	if s := readHost(h.root); s.available || s.kernel == "" { // of an image nobody knows the kernel
		out = hostFiles(interfaces, int64(h.deadAfter/time.Second))
	}
	if isNode(h.root) {
		out = append(out, nodeFile)
	}
	if further, _ := filepath.Glob(filepath.Join(h.root, machine.DefaultDir+"-*", datadir.IdentityFile)); len(further) > 0 { // the pattern is good
		out = append(out, furtherNodesFile)
	}
	return out
}

// udevRules do for AoE devices what the system's own rules do for other disks. Those of udev leave /dev/etherd out, so no UUID= in fstab and no
// LVM, RAID or LUKS is found at boot. Number 61 is after the rules for all disks, and before those that read ID_FS_TYPE (mdadm 64, LVM 69).
const udevRules = `ACTION=="remove", GOTO="clade_aoe_end"
SUBSYSTEM!="block", GOTO="clade_aoe_end"
KERNEL!="etherd/e*", GOTO="clade_aoe_end"

# Look again when a program has written to the device, as mkfs does.
OPTIONS+="watch"

# A local disk keeps its names when a volume has the same UUID or label, as a copy of that disk has.
OPTIONS+="link_priority=-100"

# by-id has the volume's serial number: a new volume in the same slot gets another name.
ENV{DEVTYPE}=="disk", IMPORT{program}="ata_id --export $devnode"
ENV{DEVTYPE}=="partition", IMPORT{parent}="ID_SERIAL"
ENV{DEVTYPE}=="disk", ENV{ID_SERIAL}=="?*", SYMLINK+="disk/by-id/aoe-$env{ID_SERIAL}"
ENV{DEVTYPE}=="partition", ENV{ID_SERIAL}=="?*", SYMLINK+="disk/by-id/aoe-$env{ID_SERIAL}-part%n"

# by-uuid, by-label and by-partuuid, and the types by which LVM and mdadm know their devices.
IMPORT{builtin}="blkid"
ENV{ID_FS_USAGE}=="filesystem|other|crypto", ENV{ID_FS_UUID_ENC}=="?*", SYMLINK+="disk/by-uuid/$env{ID_FS_UUID_ENC}"
ENV{ID_FS_USAGE}=="filesystem|other|crypto", ENV{ID_FS_LABEL_ENC}=="?*", SYMLINK+="disk/by-label/$env{ID_FS_LABEL_ENC}"
ENV{ID_PART_ENTRY_UUID}=="?*", SYMLINK+="disk/by-partuuid/$env{ID_PART_ENTRY_UUID}"
ENV{ID_PART_ENTRY_SCHEME}=="gpt", ENV{ID_PART_ENTRY_NAME}=="?*", SYMLINK+="disk/by-partlabel/$env{ID_PART_ENTRY_NAME}"

LABEL="clade_aoe_end"
`

// aoeService loads the driver and looks for volumes once the network is up, also where no aoetools are installed. The initramfs may have loaded the
// driver, with the options that were in force when it was made: aoetools have it do so. Hence they are set again.
const aoeService = `[Unit]
Description=ATA over Ethernet volumes
Wants=network-online.target
After=network-online.target
Before=remote-fs-pre.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/sbin/modprobe aoe
%sExecStart=/bin/sh -c 'echo > /dev/etherd/discover'

[Install]
WantedBy=remote-fs.target
`

// hostFiles returns what a host needs to use volumes on some interfaces; none: the driver uses all.
func hostFiles(interfaces []string, deadSecs int64) []hostFile {
	options := fmt.Sprintf("options aoe aoe_deadsecs=%d", deadSecs)
	set := fmt.Sprintf("ExecStart=/bin/sh -c 'echo %d > %s/aoe_deadsecs'\n", deadSecs, aoeParameters)
	if len(interfaces) > 0 {
		list := strings.Join(interfaces, " ")
		options += fmt.Sprintf(" aoe_iflist=%q", list)
		set += fmt.Sprintf("ExecStart=/bin/sh -c 'echo %s > %s/aoe_iflist'\n", list, aoeParameters)
	}
	return []hostFile{
		{path: "/etc/modprobe.d/aoe.conf", why: "options of the driver", text: options + "\n"},
		{path: "/etc/udev/rules.d/61-clade-aoe.rules", why: "UUID= in fstab, LVM, mdadm and LUKS find volumes, also at boot", text: udevRules},
		{path: "/etc/systemd/system/aoe.service", why: "looks for volumes when the network is up", text: fmt.Sprintf(aoeService, set),
			link: "/etc/systemd/system/remote-fs.target.wants/aoe.service"},
	}
}

// sealed is a file's text with a first line by which a later setup recognizes it, unless it was edited since.
func sealed(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "# Written by clade host setup, seal " + hex.EncodeToString(sum[:8]) + ". To remove it: clade host setup --undo\n" + text
}

// hostFileState is what is found in a file's place.
type hostFileState int

const (
	fileMissing hostFileState = iota
	fileWanted                // it has the wanted text
	fileOurs                  // written by an earlier setup, for other options or by another release
	fileForeign               // not written by setup, or edited since
)

func (f *hostFile) state(root string) (hostFileState, error) {
	path := filepath.Join(root, f.path)
	raw, err := os.ReadFile(path)
	link := isLink(path)
	if errors.Is(err, fs.ErrNotExist) && !link {
		return fileMissing, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		return fileForeign, nil
	}
	if err != nil {
		return fileForeign, err
	}
	_, body, _ := strings.Cut(string(raw), "\n")
	switch {
	case string(raw) == sealed(f.text), settings(string(raw)) == settings(f.text):
		return fileWanted, nil
	case string(raw) == sealed(body) && !link:
		return fileOurs, nil
	}
	return fileForeign, nil
}

// isLink reports whether there is a symbolic link at a path. Setup makes none of its files so: something else manages what the link leads to.
func isLink(path string) bool {
	i, err := os.Lstat(path)
	return err == nil && i.Mode()&fs.ModeSymlink != 0
}

// settings are the lines of a file that mean something.
func settings(text string) string {
	var out []string
	for line := range strings.Lines(text) {
		if line = strings.Join(strings.Fields(line), " "); line != "" && !strings.HasPrefix(line, "#") {
			out = append(out, line)
		}
	}
	return strings.Join(out, "\n")
}

// write puts the file in its place, whole or not at all.
func (f *hostFile) write(root string) error {
	path := filepath.Join(root, f.path)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // as the system's own
		return err
	}
	// modprobe, udev and systemd ignore the temporary file, because of its suffix.
	return device.ReplaceFile(path, []byte(sealed(f.text)), 0o644)
}

// enable makes the further name. It says whether it was not there.
func (f *hostFile) enable(root string, dry bool) (bool, error) {
	if f.link == "" {
		return false, nil
	}
	at := filepath.Join(root, f.link)
	if _, err := os.Lstat(at); err == nil { // wherever it leads to: systemd goes by its name
		return false, nil
	}
	if dry {
		return true, nil
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil { //nolint:gosec // as the system's own
		return false, err
	}
	return true, os.Symlink(f.path, at)
}

// remove takes the file and its further name away.
func (f *hostFile) remove(root string) error {
	at := filepath.Join(root, f.link)
	if to, err := os.Readlink(at); err == nil && to == f.path { // a link to another service was there before
		if err := os.Remove(at); err != nil {
			return err
		}
	}
	return os.Remove(filepath.Join(root, f.path))
}
