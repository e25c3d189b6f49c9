package fabrics

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"uuid"

	"clade/cluster/core/nvme/target"
	"clade/cluster/host/machine"
)

// systemRoot holds the controllers and the host ID. It is a variable for tests.
var systemRoot = "/"

// Subsystem is what the kernel knew about a connected volume when it was listed.
type Subsystem struct {
	NQN     string
	HostNQN string
	Serial  string
	NGUID   [16]byte // zero until the kernel has accepted the namespace
	Device  string   // empty until a path has been accessible
	Paths   []Path
}

// Path is a controller: the connection to one listener.
type Path struct {
	controller

	Address netip.AddrPort `json:"address"`
	State   string         `json:"state"` // the kernel's, such as live or connecting
	ANA     string         `json:"ana"`   // optimized, non-optimized or inaccessible
}

// controller is a directory in sysfs.
type controller string

func (c controller) file(name string) string       { return filepath.Join(string(c), name) }
func (c controller) read(name string) string       { return readAttribute(c.file(name)) }
func (c controller) write(name, text string) error { return writeKernel(c.file(name), text) }

// trigger starts a reset or a deletion, either of which can wait a minute for a silent node. The
// controller's state shows the outcome.
func (c controller) trigger(name string) {
	go func() { _ = c.write(name, "1") }()
}

// GivesUp reports whether the kernel deletes the path after a long outage.
func (c controller) GivesUp() bool { return c.read("ctrl_loss_tmo") != "off" }

func (c controller) address() netip.AddrPort {
	fields := parseFields(c.read("address"), ",")
	at, _ := netip.ParseAddrPort(net.JoinHostPort(fields["traddr"], fields["trsvcid"])) // zero if it is gone
	return at
}

// parseFields reads a list of NAME=VALUE.
func parseFields(text, separator string) map[string]string {
	fields := map[string]string{}
	for field := range strings.SplitSeq(text, separator) {
		name, value, _ := strings.Cut(field, "=")
		fields[name] = value
	}
	return fields
}

// List returns Clade's subsystems on this machine, whichever program has connected them.
func List() []*Subsystem { return ListBelow(systemRoot) }

// ListBelow is List for the system below a directory.
func ListBelow(root string) []*Subsystem {
	return list(root, func(nqn string) bool { return target.ClusterOf(nqn) != "" })
}

// Find returns a subsystem, or nil if it has no controller.
func Find(nqn string) *Subsystem {
	wanted := func(other string) bool { return other == nqn && target.ClusterOf(nqn) != "" }
	if found := list(systemRoot, wanted); found != nil {
		return found[0]
	}
	return nil
}

// DeviceOf returns the device with an NGUID in hexadecimal, or "". It is much quicker than List.
func DeviceOf(nguid string) string {
	disks, _ := filepath.Glob(filepath.Join(systemRoot, "/sys/block/nvme*")) // the pattern is valid
	for _, dir := range disks {
		name := filepath.Base(dir)
		if !controllerPart.MatchString(name) && readAttribute(filepath.Join(dir, "wwid")) == "eui."+nguid {
			return "/dev/" + name
		}
	}
	return ""
}

func list(root string, wanted func(nqn string) bool) (all []*Subsystem) {
	byNQN := map[string]*Subsystem{}
	for c, nqn := range withNQNs(root) {
		if !wanted(nqn) {
			continue
		}
		if byNQN[nqn] == nil {
			byNQN[nqn] = &Subsystem{NQN: nqn, HostNQN: c.read("hostnqn"), Serial: c.read("serial")}
			all = append(all, byNQN[nqn])
		}
		byNQN[nqn].readPath(root, c)
	}
	return all
}

// controllerPart distinguishes a path's hidden device, nvme0c2n1, from the volume's, nvme0n1.
var controllerPart = regexp.MustCompile(`c\d+`)

func (s *Subsystem) readPath(root string, c controller) {
	p := Path{controller: c, Address: c.address(), State: c.read("state")}
	namespaces, _ := filepath.Glob(c.file("nvme*n*")) // the pattern is valid
	for _, dir := range namespaces {
		p.ANA = readAttribute(filepath.Join(dir, "ana_state"))
		if id, err := uuid.Parse(readAttribute(filepath.Join(dir, "nguid"))); err == nil {
			s.NGUID = id
		}
		device := "/dev/" + controllerPart.ReplaceAllString(filepath.Base(dir), "")
		if machine.Exists(filepath.Join(root, device)) {
			s.Device = device
		}
	}
	s.Paths = append(s.Paths, p)
}

// Live reports whether the path is connected.
func (p Path) Live() bool { return p.State == "live" }

func (p Path) deleting() bool { return strings.HasPrefix(p.State, "deleting") }

// deleting also holds for a path that vanished while it was being listed.
func (s *Subsystem) deleting() bool {
	return !slices.ContainsFunc(s.Paths, func(p Path) bool { return !p.deleting() && p.State != "" })
}

// anyCutOff reports whether one of Clade's subsystems has no live path.
func anyCutOff() bool {
	live := map[string]bool{}
	for c, nqn := range withNQNs(systemRoot) {
		if target.ClusterOf(nqn) != "" && !live[nqn] {
			live[nqn] = c.read("state") == "live"
		}
	}
	return slices.Contains(slices.Collect(maps.Values(live)), false)
}

// Serves reports whether I/O completes instead of waiting. If the subsystem has ended, it completes
// with an error.
func (s *Subsystem) Serves() bool {
	accessible := func(p Path) bool { return p.Live() && strings.HasSuffix(p.ANA, "optimized") }
	return s.Device != "" && slices.ContainsFunc(s.Paths, accessible)
}

// Addresses returns the listeners to which the subsystem has a path, live or not.
func (s *Subsystem) Addresses() (all []netip.AddrPort) {
	for _, p := range s.Paths {
		if !p.deleting() && p.Address.IsValid() {
			all = append(all, p.Address)
		}
	}
	return all
}

// LimitReconnects makes I/O fail, instead of waiting, once each path has failed to reconnect 15
// times in a row.
func (s *Subsystem) LimitReconnects() (err error) {
	for _, p := range s.Paths {
		err = errors.Join(err, p.write("ctrl_loss_tmo", "15"))
	}
	return err
}

// ReconnectForever undoes LimitReconnects.
func (s *Subsystem) ReconnectForever() {
	for _, p := range s.Paths {
		p.adopt()
	}
}

// Rescan makes the kernel read the volume's size again, in the background.
func (s *Subsystem) Rescan() (err error) {
	for _, p := range s.Paths {
		if p.Live() {
			err = errors.Join(err, p.write("rescan_controller", "1"))
		}
	}
	return err
}
