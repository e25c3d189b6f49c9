package lab

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"clade/membership"
	"clade/raid"
)

// Bounds of a lab. They keep one machine alive, not the cluster.
const (
	nodesMax    = membership.SupportedNodes
	disksMax    = membership.SupportedDisksPerNode
	slotsMax    = 64
	sanPathsMax = 4
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

// Spec says what a lab is like. Zero fields have the documented defaults.
type Spec struct {
	Name          string `json:"name"`           // default "lab"
	Dir           string `json:"dir"`            // default DefaultDir(Name)
	Nodes         int    `json:"nodes"`          // storage nodes; default: those of 3 machines
	Witnesses     int    `json:"witnesses"`      // further nodes, without disks
	PerMachine    int    `json:"per_machine"`    // storage nodes that share a machine; default 1
	Disks         int    `json:"disks"`          // per storage node; default 1
	Layout        string `json:"layout"`         // "k+m"; default 2+1
	SizeBytes     uint64 `json:"size_bytes"`     // of each volume; default 1 GiB
	Slots         int    `json:"slots"`          // volumes, in slots 1..n; default 1, -1 for none
	DiskBytes     uint64 `json:"disk_bytes"`     // of each disk; default: room for the volumes twice, and 2 GiB
	MTU           int    `json:"mtu"`            // of the SAN; default 9000
	SANPaths      int    `json:"san_paths"`      // switches, and interfaces per node; default 1
	Shelf         uint16 `json:"shelf"`          // default 7
	VolatileCache bool   `json:"volatile_cache"` // disks lose unsynced bytes when their process dies
	BlockDevices  bool   `json:"block_devices"`  // disks are loop devices over files, not the files themselves
	DiskFaults    bool   `json:"disk_faults"`    // Lab.DiskFault works
	Binary        string `json:"binary"`         // the clade program; default: this one
	// Racks is the number of racks over which the machines with disks are divided; 0: none.
	Racks int `json:"racks,omitempty"`
	// Classes lists, with commas, the classes of a node's disks or of all disks; empty: as
	// detected.
	Classes string `json:"classes,omitempty"`
	// Connect names a running lab whose cluster network this lab's nodes can reach.
	Connect string `json:"connect,omitempty"`
	// Held makes a lab that lives no longer than the process that made it: the next Up or Down of any lab sweeps it away if
	// its maker was killed.
	Held bool `json:"held"`

	NVMe  bool `json:"nvme,omitempty"`   // storage nodes serve NVMe/TCP, to hosts behind a router
	NoSAN bool `json:"no_san,omitempty"` // implies NVMe

	Hardware
}

var (
	nameForm = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,31}$`)
)

// DefaultDir returns where a lab of this name keeps its files: below /var/lib, or in the directory for temporary files where
// that cannot be written.
func DefaultDir(name string) string {
	if Rootless() {
		return filepath.Join(os.Getenv(homeVariable), name)
	}
	const root = "/var/lib/clade-lab"
	if err := os.MkdirAll(root, 0o755); err == nil {
		return filepath.Join(root, name)
	}
	return filepath.Join(os.TempDir(), "clade-lab", name)
}

// WithDefaults returns s with its zero fields filled in.
func (s Spec) WithDefaults() Spec {
	s.Name = cmp.Or(s.Name, "lab")
	if s.Dir == "" && nameForm.MatchString(s.Name) {
		s.Dir = DefaultDir(s.Name)
	}
	s.Layout = cmp.Or(s.Layout, "2+1")
	s.PerMachine = cmp.Or(s.PerMachine, 1)
	s.Nodes = cmp.Or(s.Nodes, max(3, s.Racks)*s.PerMachine)
	s.Disks = cmp.Or(s.Disks, 1)
	s.Slots = cmp.Or(s.Slots, 1)
	s.MTU = cmp.Or(s.MTU, 9000)
	if s.NoSAN {
		s.NVMe = true
	} else {
		s.SANPaths = cmp.Or(s.SANPaths, 1)
	}
	s.Slots = max(s.Slots, 0)
	s.SizeBytes = cmp.Or(s.SizeBytes, gib)
	s.Shelf = cmp.Or(s.Shelf, 7)
	s.BlockDevices = s.BlockDevices || s.DiskBytes >= largeDiskBytes
	if s.HardDisks {
		s.Classes = cmp.Or(s.Classes, "hdd")
	}
	return s
}

// Validate says what is wrong with a Spec that has its defaults.
func (s Spec) Validate() error {
	var errs []error
	bad := func(f string, a ...any) { errs = append(errs, fmt.Errorf(f, a...)) }
	within := func(what string, v, least, most int) {
		if v < least || v > most {
			bad("%s %d: choose %d to %d", what, v, least, most)
		}
	}
	if !nameForm.MatchString(s.Name) {
		bad("name %q: use up to 32 small letters, digits and dashes", s.Name)
	}
	if s.Connect != "" && (s.Connect == s.Name || !nameForm.MatchString(s.Connect)) {
		bad("--connect %q: name another lab that is up", s.Connect)
	}
	if s.BlockDevices && Rootless() {
		bad("--block-devices and disks of 1TB or more need root, for loop devices: use sudo")
	}
	within("--per-machine", s.PerMachine, 1, perMachineMax)
	within("--nodes", s.Nodes, 1, nodesMax)
	within("--witness", s.Witnesses, 0, nodesMax)
	if s.Witnesses > 0 && s.Nodes+s.Witnesses > nodesMax {
		bad("--nodes %d and --witness %d: a cluster has at most %d nodes", s.Nodes, s.Witnesses, nodesMax)
	}
	within("--disks", s.Disks, 1, disksMax)
	within("--slots", s.Slots, 0, slotsMax)
	if !s.NoSAN {
		within("--san-paths", s.SANPaths, 1, sanPathsMax)
	} else if s.SANPaths != 0 {
		bad("--san none and --san-paths exclude each other")
	}
	within("--mtu", s.MTU, 576, 65535)
	k, m, err := s.shape()
	if err != nil {
		errs = append(errs, err)
	} else if k+m > s.Nodes {
		bad("--layout %s needs %d storage nodes, --nodes gives %d", s.Layout, k+m, s.Nodes)
	} else if n := s.machines(); k+m > n && n > 1 {
		bad("--layout %s needs %d machines, --nodes %d with --per-machine %d gives %d", s.Layout, k+m, s.Nodes, s.PerMachine, n)
	}
	if err := errors.Join(s.checkRacks(), s.checkLinks(), s.checkDisks()); err != nil {
		errs = append(errs, err)
	}
	if s.SizeBytes < mib || s.SizeBytes > 1<<50 {
		bad("--size %s: choose 1MiB to 1PiB", humanize.IBytes(s.SizeBytes))
	}
	if s.DiskBytes != 0 && (s.DiskBytes < 16*mib || s.DiskBytes > 1<<50) {
		bad("--disk-size %s: choose 16MiB to 1PiB", humanize.IBytes(s.DiskBytes))
	}
	// A unix socket's path is limited; the longest is that of an admin socket.
	if n := len(filepath.Join(s.Dir, "n32", "data", "admin.sock")); n > 100 {
		bad("--dir %s is too long by %d bytes for the sockets in it", s.Dir, n-100)
	}
	if len(errs) > 0 {
		return &UsageError{errors.Join(errs...)}
	}
	return nil
}

// shape returns k and m of the layout.
func (s Spec) shape() (k, m int, err error) {
	l, ok := raid.ParseLayout(s.Layout)
	if !ok || l.K < 1 {
		return 0, 0, fmt.Errorf("--layout %q: write k+m, as in 2+1", s.Layout)
	}
	return l.K, l.M, nil
}

// diskBytes returns how large each disk file is made: as the spec says, or its share of all volumes with room for whole extents, the
// journal, and some to spare. The files are sparse, so room costs nothing.
func (s Spec) diskBytes() uint64 {
	if s.DiskBytes > 0 {
		return s.DiskBytes
	}
	k, m, err := s.shape()
	if err != nil {
		panic(fmt.Sprintf("lab: layout %q of a validated spec", s.Layout))
	}
	extents := (s.SizeBytes + gib - 1) / gib
	perVolume := extents * gib / uint64(k) * uint64(k+m)
	all := perVolume * uint64(max(s.Slots, 1))
	share := all / uint64(s.Nodes*s.Disks)
	return max(2*share, gib/uint64(k)*2) + 2*gib
}

// SmallDiskBytes is the disk size for tests. Formatting writes the whole journal, and every start
// of a node reads it: 64 MiB on such a disk, but 256 MiB on a default one.
const SmallDiskBytes = 512 * mib

// WithSmallDisks returns s with disks of SmallDiskBytes, or of four times their share of the
// volumes if that is more. It keeps a size that s names.
func (s Spec) WithSmallDisks() Spec {
	full := s.WithDefaults()
	if k, m, err := full.shape(); err == nil { // Up reports the error
		share := full.SizeBytes * uint64(full.Slots*(k+m)) / uint64(k*full.Nodes*full.Disks)
		s.DiskBytes = cmp.Or(s.DiskBytes, max(SmallDiskBytes, 4*share))
	}
	return s
}

// blankMax bounds the time in which the pages of new volumes are written, 8 KiB for each MiB of a shard, to a slow disk that all share.
func (s Spec) blankMax() time.Duration {
	const slowest = 50 << 20 // bytes a second
	k, m, err := s.shape()
	if err != nil {
		panic(fmt.Sprintf("lab: layout %q of a validated spec", s.Layout))
	}
	pages := s.SizeBytes / mib * 8192 / uint64(k) * uint64(k+m) * uint64(max(s.Slots, 0))
	return time.Duration(pages/slowest) * time.Second
}

// nodeNames returns the names of all nodes, witnesses last.
func (s Spec) nodeNames() (out []string) {
	for _, m := range s.members() {
		out = append(out, m.Name)
	}
	return out
}

// namespace returns the name of one of the lab's network namespaces.
func (s Spec) namespace(role string) string {
	return strings.Join([]string{"clade", s.Name, role}, "-")
}
