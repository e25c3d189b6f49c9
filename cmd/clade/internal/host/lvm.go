//go:build linux

package host

import (
	"os"
	"path/filepath"
	"regexp"
)

// lvmSetting returns a value of a host's LVM configuration, without quotes; empty: it is not set.
func lvmSetting(root, key string) (value string) {
	for _, name := range []string{"lvm.conf", "lvmlocal.conf"} {
		text, _ := os.ReadFile(filepath.Join(root, "/etc/lvm", name)) // not there: the defaults
		if m := regexp.MustCompile(`(?m)^[^#\n]*\b` + key + `\s*=\s*"?(\w+)`).FindSubmatch(text); m != nil {
			value = string(m[1])
		}
	}
	return value
}

// lvmWarning says what to do so that LVM, which setup lets find volumes, harms no other host; empty: nothing. A system id protects a group that
// one host uses alone, and locks the other hosts out of one that they are to share.
func lvmWarning(root string) string {
	has := func(path string) bool { _, err := os.Stat(filepath.Join(root, path)); return err == nil }
	const activates = "LVM activates the volume groups of all volumes that this host sees, now and at each boot, also "
	source := lvmSetting(root, "system_id_source")
	switch {
	case !has("/usr/sbin/lvm"):
		return ""
	case has("/etc/pve"):
		return activates + `the disks of guests that run on other hosts. Make a group that Proxmox' hosts share with: ` +
			`vgcreate --systemid "" --setautoactivation n. For one that exists, ` +
			`give vgchange each of these options: see hosts/shared-lvm.md in the manual.`
	case source != "" && source != "none":
		return ""
	}
	return activates + `those of other hosts and of guests. If several hosts see the same volumes, first set system_id_source = "uname" in the ` +
		`section global of /etc/lvm/lvm.conf, on each of them. ` +
		`A group that hosts are to share must have no system id: see hosts/shared-lvm.md in the manual.`
}
