//go:build linux

package host

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"clade/cluster/local/drives"
	"clade/cluster/refusal"
)

// aoeParameters has a file for each option of the loaded driver.
const aoeParameters = "/sys/module/aoe/parameters"

// hostState is what a host says about its AoE driver.
type hostState struct {
	overNBD bool // its volumes are connected without the AoE driver

	kernel    string            // its release; empty: unknown, as in an image
	available bool              // the kernel has the driver, loaded or not
	loaded    map[string]string // options in force; nil: the driver is not loaded
	wanted    map[string]string // options in /etc/modprobe.d
	devices   []hostDevice
	nics      map[string]hostNIC
}

// hostDevice is a device that the driver knows.
type hostDevice struct {
	name   string      // e7.1
	down   bool        // the driver has given it up
	mounts [][2]string // device, directory
	used   bool        // by a mount, LVM, RAID or LUKS
	netif  []string    // interfaces over which the driver reaches it
	links  []string    // its names in /dev/disk/by-id
	opened []string    // programs that have it open, with their process numbers
}

type hostNIC struct {
	mtu int
	up  bool
}

// readHost reads the state of the system below a root directory. What is not there is empty.
func readHost(root string) *hostState {
	text := func(path string) string {
		b, _ := os.ReadFile(filepath.Join(root, path)) // not there: empty
		return strings.TrimSpace(string(b))
	}
	list := func(pattern string) []string {
		found, _ := filepath.Glob(filepath.Join(root, pattern)) // the pattern is good
		return found
	}
	s := &hostState{wanted: map[string]string{}, nics: map[string]hostNIC{}}
	if _, err := os.Stat(filepath.Join(root, "/sys/module/aoe")); err == nil {
		s.available, s.loaded = true, map[string]string{}
		for _, p := range list(aoeParameters + "/*") {
			s.loaded[filepath.Base(p)] = text(aoeParameters + "/" + filepath.Base(p))
		}
	}
	if s.kernel = text("/proc/sys/kernel/osrelease"); !s.available && s.kernel != "" {
		s.available = slices.ContainsFunc(strings.Fields(text("/lib/modules/"+s.kernel+"/modules.dep")), func(f string) bool {
			return regexp.MustCompile(`/aoe\.ko(\.\w+)?:$`).MatchString(f)
		})
	}
	for _, path := range list("/etc/modprobe.d/*.conf") {
		for line := range strings.Lines(text("/etc/modprobe.d/" + filepath.Base(path))) {
			if f := strings.Fields(line); len(f) > 2 && f[0] == "options" && f[1] == "aoe" {
				for _, m := range regexp.MustCompile(`(\w+)=("[^"]*"|\S*)`).FindAllStringSubmatch(line, -1) {
					s.wanted[m[1]] = strings.Trim(m[2], `"`)
				}
			}
		}
	}
	for _, path := range list("/sys/class/net/*") {
		name := filepath.Base(path)
		mtu, _ := strconv.Atoi(text("/sys/class/net/" + name + "/mtu"))
		s.nics[name] = hostNIC{mtu, text("/sys/class/net/"+name+"/operstate") != "down"}
	}
	mounts := strings.Split(text("/proc/mounts"), "\n")
	opened := openVolumes(root)
	for _, path := range list("/sys/block/etherd!*") {
		name := filepath.Base(path)
		state := text("/sys/block/" + name + "/state")
		d := hostDevice{name: strings.TrimPrefix(name, "etherd!"), down: strings.HasPrefix(state, "down")}
		d.opened = opened[d.name]
		if netif := text("/sys/block/" + name + "/netif"); netif != "none" {
			d.netif = strings.FieldsFunc(netif, func(r rune) bool { return r == ',' })
		}
		for _, l := range list("/dev/disk/by-id/aoe-*") {
			if to, err := os.Readlink(l); err == nil && strings.HasSuffix(to, "/etherd/"+d.name) {
				d.links = append(d.links, filepath.Base(l))
			}
		}
		d.used = len(list("/sys/block/"+name+"/holders/*"))+len(list("/sys/block/"+name+"/"+name+"p*/holders/*")) > 0
		for _, m := range mounts {
			f := strings.Fields(m)
			if len(f) > 1 && regexp.MustCompile(`^/dev/etherd/`+regexp.QuoteMeta(d.name)+`(p\d+)?$`).MatchString(f[0]) {
				d.mounts, d.used = append(d.mounts, [2]string{f[0], mountPoint(f[1])}), true
			}
		}
		s.devices = append(s.devices, d)
	}
	return s
}

// mountPoint returns a directory of /proc/mounts or fstab as a shell takes it. There a blank is written as \040.
func mountPoint(field string) string {
	return refusal.Quote(regexp.MustCompile(`\\[0-7]{3}`).ReplaceAllStringFunc(field, func(octal string) string {
		c, _ := strconv.ParseUint(octal[1:], 8, 16) // it has three such digits
		return string([]byte{byte(c)})
	}))
}

// listed are the interfaces that options of the driver name; none: it uses all.
func (s *hostState) listed(options map[string]string) []string {
	return strings.Fields(strings.ReplaceAll(options["aoe_iflist"], ",", " "))
}

// openVolumes finds out which programs have AoE devices, or partitions of them, open.
func openVolumes(root string) map[string][]string {
	out := map[string][]string{}
	device := regexp.MustCompile(`^/dev/etherd/(e\d+\.\d+)(p\d+)?$`)
	drives.EachOpenFile(root, func(fd string, process func() string) {
		to, _ := os.Readlink(fd) // closed meanwhile: empty
		if m := device.FindStringSubmatch(to); m != nil && !slices.Contains(out[m[1]], process()) {
			out[m[1]] = append(out[m[1]], process())
		}
	})
	return out
}
