//go:build linux

package host

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"clade/cluster/refusal"
)

// fstabLinks are the directories of the names that fstab gives file systems.
var fstabLinks = map[string]string{"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel", "ID": "by-id"}

// hostRelies says what on a host needs volumes.
type hostRelies struct {
	mounts []string // directories
	other  []string // volumes that LVM, RAID, LUKS or programs have open
	fstab  []string // directories
}

func (r *hostRelies) any() bool { return len(r.mounts)+len(r.other)+len(r.fstab) > 0 }

// relies finds out what needs volumes on the system below a root directory.
func relies(root string) *hostRelies {
	r, s := &hostRelies{}, readHost(root)
	onVolumes := map[string]bool{} // kernel names of the volumes, their partitions, and all that lies on them
	var add func(name string)
	add = func(name string) {
		if onVolumes[name] {
			return
		}
		onVolumes[name] = true
		for _, pattern := range []string{"/sys/class/block/" + name + "/holders/*", "/sys/class/block/" + name + "p[0-9]*"} {
			above, _ := filepath.Glob(filepath.Join(root, pattern)) // the pattern is good
			for _, a := range above {
				add(filepath.Base(a))
			}
		}
	}
	for i := range s.devices {
		add("etherd!" + s.devices[i].name)
	}
	is := func(spec string) bool {
		if kind, name, ok := strings.Cut(spec, "="); ok {
			spec = "/dev/disk/" + fstabLinks[kind] + "/" + strings.Trim(name, `"`)
		}
		if strings.HasPrefix(spec, "/dev/etherd/") {
			return true
		}
		dev := filepath.Join(root, "/dev")
		to, err := filepath.EvalSymlinks(filepath.Join(root, spec))
		if err != nil || !strings.HasPrefix(to, dev+"/") {
			return false // no device, or it is not there
		}
		return onVolumes[strings.ReplaceAll(strings.TrimPrefix(to, dev+"/"), "/", "!")]
	}
	list := func(path string) (out []string) {
		text, _ := os.ReadFile(filepath.Join(root, path)) // not there: nothing is mounted
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			if len(f) > 1 && !strings.HasPrefix(f[0], "#") && is(f[0]) && !slices.Contains(out, mountPoint(f[1])) {
				out = append(out, mountPoint(f[1]))
			}
		}
		return out
	}
	r.mounts, r.fstab = list("/proc/mounts"), list("/etc/fstab")
	for i := range s.devices {
		if d := &s.devices[i]; len(r.mounts) == 0 && (d.used || len(d.opened) > 0) {
			r.other = append(r.other, d.name)
		}
	}
	return r
}

// refusal says why the files of clade host setup are still needed, and what to do first.
func (r *hostRelies) refusal() error {
	var why, first []string
	if len(r.mounts) > 0 {
		why = append(why, "volumes are mounted on "+strings.Join(r.mounts, ", "))
		first = append(first, "umount "+strings.Join(r.mounts, " "))
	}
	if len(r.other) > 0 {
		why = append(why, "in use: "+strings.Join(r.other, ", "))
		first = append(first, "stop what uses them (lsblk)")
	}
	if len(r.fstab) > 0 {
		why = append(why, "/etc/fstab mounts volumes on "+strings.Join(r.fstab, ", ")+", which would be missing after the next boot")
		first = append(first, "take these lines out of /etc/fstab")
	}
	return refusal.Fail(refusal.Refused, "First "+strings.Join(first, "; then ")+". To remove the files all the same: clade host setup --undo --force",
		"nothing was removed, as this host needs its volumes: %s", strings.Join(why, "; "))
}
