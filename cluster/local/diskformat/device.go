// Package diskformat formats a device as a disk of a cluster, or wipes it, and protects the data
// that is on it.
//
// If the disk's cluster says that no volume needs the data, --force is enough to destroy it.
// Otherwise the operator has to name what is destroyed: the volumes, or the disk's UUID if their
// names are unknown.
//
// Start with device.go, which has these checks, then format.go.
package diskformat

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
	"uuid"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

// Consent is what the operator has agreed to destroy.
type Consent struct {
	Force bool     // whatever no cluster needs
	Names []string // volumes, or the disk's UUID

	DryRun bool // ProbeAll writes nothing, and omits the files that it would create
	Listed bool // the disk was given to 'join --peers', which has no --force to advise
}

// Device is an opened device that may be formatted.
type Device struct {
	Path  string
	Dev   device.Device
	Ident store.Identity      // identity of the Clade disk on it; zero: none. If its head is lost the cluster may be missing
	Has   membership.Holdings // as far as that can be read
	Holds string              // what formatting would destroy; empty: nothing
	dies  []string            // what the operator has to name; nil: --force suffices
	lives bool                // this node's cluster uses the volumes in dies, so naming the disk instead does not suffice
	have  string              // how to use the data instead, if there are any
	uuid  membership.UUID     // UUID for the new disk; zero: any

	repairable bool // its beginning was overwritten, and have says how to repair that

	class    membership.DiskClass // see Classify
	detected membership.Detection
}

// close closes the device, unless format has done so.
func (p *Device) close() error {
	dev := p.Dev
	p.Dev = nil
	if dev == nil {
		return nil
	}
	return dev.Close()
}

// Probe opens a device, to make it a disk of that cluster, and finds out what it holds.
func Probe(path string, cluster membership.UUID) (*Device, error) {
	return probe(path, cluster, device.OpenFile)
}

func probe(path string, cluster membership.UUID, open func(string) (device.Device, error)) (*Device, error) {
	if other := device.HeldAs(path); other != "" {
		return nil, refusal.New(refusal.EndUse(other), "disk %s is in use, or mounted, under another name: %s", path, other)
	}
	dev, err := open(path)
	if errors.As(err, new(*refusal.Error)) {
		return nil, err
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil, refusal.New("name a block device or a file; to create a file, give its size too",
			"disk %s does not exist", path)
	}
	if errors.Is(err, device.ErrZoned) {
		return nil, refusal.New("use a conventional (CMR) hard disk or an SSD; lsblk -o NAME,ZONED shows the kind",
			"disk %s is %v", path, device.ErrZoned)
	}
	if errors.Is(err, device.ErrLocked) {
		return nil, refusal.New(refusal.EndUse(path), "disk %s is %v", path, device.ErrLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("disk %s: %w", path, err)
	}
	p := &Device{Path: path, Dev: dev}
	if err = p.look(cluster); err != nil {
		_ = dev.Close() // nothing was written
		return nil, err
	}
	return p, nil
}

// look finds out what the device holds.
func (p *Device) look(cluster membership.UUID) (err error) {
	remains := (*store.Remains)(nil)
	if p.Ident, err = store.ReadIdentity(p.Dev); err != nil {
		if remains = store.FindRemains(p.Dev); remains == nil {
			p.Ident = store.Identity{}
			if p.Holds, err = store.Occupied(p.Dev); p.Holds != "" {
				p.lookInside()
			}
			return err
		}
		p.Ident = remains.Identity
	}
	name := uuid.UUID(p.Ident.UUID).String()
	switch {
	case p.Ident.Cluster == [16]byte{}:
		p.Holds = fmt.Sprintf("a disk of a clade cluster (UUID %s)", name)
	case p.Ident.Cluster == [16]byte(cluster):
		p.Holds = fmt.Sprintf("disk %d of this cluster (UUID %s)", p.Ident.Disk, name)
	case cluster == (membership.UUID{}):
		p.Holds = fmt.Sprintf("disk %d of a clade cluster (UUID %s)", p.Ident.Disk, name)
	default:
		p.Holds = fmt.Sprintf("disk %d of another clade cluster (UUID %s)", p.Ident.Disk, name)
	}
	if remains != nil {
		if p.Has, err = remains.Holdings(p.Dev); err != nil {
			p.Has = membership.Unreadable()
		}
		p.repairable = true
		p.have = "to restore its data: clade disk repair " + refusal.Quote(p.Path)
		p.dies = []string{name} // also if only zeros are there: an installer may have written them, and the data be whole
		p.Holds += ", whose beginning was " + remains.Damage()
		return nil
	}
	p.Has, err = store.HoldingsOn(p.Dev)
	n := len(p.Has)
	if err == nil && n == 0 {
		return nil
	}
	p.dies = []string{name}
	p.have = fmt.Sprintf("to use its data, start the node that it belongs to; if that node's directory is lost, "+
		"join that cluster as a new node, then %s; if too many directories are lost: %s",
		refusal.Command("disk", "attach", p.Ident.Disk, p.Path), refusal.Command("recover", "--disk", p.Path))
	if err != nil {
		p.Has = membership.Unreadable()
		p.Holds += " whose volumes cannot be read"
		return nil
	}
	p.Holds = fmt.Sprintf("%s with data of %d of its volumes", p.Holds, n)
	if names := p.volumes(); names != nil {
		p.dies, p.Holds = names, p.Holds+": "+refusal.Names(names)
	}
	return nil
}

// lookInside finds out whether partitions of the device are disks of clusters. None is asked about them, so they have to be named if they have
// volumes.
func (p *Device) lookInside() {
	for _, x := range store.FindNested(p.Dev) {
		name := uuid.UUID(x.UUID).String()
		p.Holds += fmt.Sprintf(", and in partition %d a disk of a clade cluster (UUID %s)", x.Partition, name)
		if x.Used {
			p.dies = append(p.dies, name)
			p.have = "to use that disk as it is, give the path of its partition"
		}
	}
}

// volumes returns the names of the volumes with data on the disk, from its copy of the cluster's state; nil: that does not know all of them. A disk
// that keeps volumes which its cluster has forgotten has a copy from before, so they have names.
func (p *Device) volumes() (names []string) {
	copies, err := store.ReadCopies(p.Dev)
	if err != nil || len(copies) == 0 {
		return nil
	}
	c, err := membership.DecodeBackup(copies[0])
	if err != nil {
		return nil
	}
	for _, h := range p.Has {
		v := c.State.Volume(h.Vol)
		if v == nil {
			return nil
		}
		names = append(names, v.Name)
	}
	return names
}

// MayBeOf reports whether the cluster may know the disk.
func (p *Device) MayBeOf(cluster membership.UUID) bool {
	return p.Ident.UUID != [16]byte{} && (p.Ident.Cluster == [16]byte(cluster) || p.Ident.Cluster == [16]byte{})
}

// Unneeded notes that no volume needs the data, so that --force suffices.
func (p *Device) Unneeded() { p.dies, p.have = nil, "" }

// onlyCopy says of a disk that it keeps something.
const onlyCopy = "may have the only copy of data that clade recover orphaned"

// keep notes that the cluster may have forgotten data on the disk, so that the operator has to name
// the disk, too. have says how to use or delete that data.
func (p *Device) keep(have string) {
	p.dies, p.have = append(slices.Clip(p.dies), uuid.UUID(p.Ident.UUID).String()), have
	p.Holds += ", and " + onlyCopy
}

// Permit returns an error if the device holds data that the operator has not agreed to destroy.
func (p *Device) Permit(may Consent) error {
	missing := slices.DeleteFunc(slices.Clone(p.dies), func(name string) bool { return slices.Contains(may.Names, name) })
	if !p.lives && slices.Contains(may.Names, uuid.UUID(p.Ident.UUID).String()) {
		missing = nil // scripts know the disk, not the names of volumes
	}
	switch {
	case len(missing) > 0:
		refused := &refusal.Error{What: fmt.Sprintf("disk %s holds %s", p.Path, p.Holds), Next: p.have}
		if may.Force || len(may.Names) > 0 { // mention how to destroy it only to an operator who tried
			refused.Destroy = p.dies
		}
		return refused
	case p.Holds != "" && len(p.dies) == 0 && !may.Force:
		next := "to destroy that, use --force"
		if may.Listed {
			next = "if device names have changed, list the right disk by its path in /dev/disk/by-id; " +
				"to destroy that data instead: " + refusal.Command("disk", "wipe", p.Path)
		}
		if p.have != "" {
			next = p.have + "; " + next
		}
		return refusal.New(next, "disk %s holds %s", p.Path, p.Holds)
	}
	return nil
}

// UseOf returns what a cluster uses a disk for, which has this of volumes.
func UseOf(s *membership.State, x store.Identity, has membership.Holdings) (u mesh.DiskUse) {
	row := s.DiskUUID(membership.UUID(x.UUID))
	if row != nil {
		u.Disk, u.ForgottenSpare = row.ID, !row.KnownAs(x.Disk)
	}
	u.Keeps = s.AnyOrphaned(u.Disk, has)
	if row == nil {
		u.Unheard = x.Disk != 0 && !s.LetGo(x.Disk, membership.UUID(x.UUID), x.AttachGen)
		return u
	}
	for _, v := range s.Volumes {
		if v.Data.Member(row.ID) != nil {
			u.Volumes = append(u.Volumes, v.Name)
		}
	}
	return u
}

// Judge applies the cluster's answer about a disk. have says how to use the disk as it is. It refuses a member that no volume uses, because its
// number would be left behind.
func (p *Device) Judge(u mesh.DiskUse, have string) error {
	switch {
	case u.Unheard:
		p.dies = []string{uuid.UUID(p.Ident.UUID).String()}
		p.Holds = fmt.Sprintf("disk %d of this cluster, which the node that was asked does not know yet", p.Ident.Disk)
		if !p.repairable {
			p.have = "wait until clade disk list shows it, then: " +
				refusal.Command("disk", "attach", p.Ident.Disk, p.Path)
		}
	case u.Disk == 0 && p.Ident.Cluster == [16]byte{}: // it may belong to any cluster
	case u.Disk == 0:
		p.Holds = "the removed " + p.Holds // after a replacement another disk has its number
		names, next := p.dies, p.readAdvice()
		if p.Unneeded(); !u.Keeps {
			return nil
		}
		if p.keep(next); len(names) > 0 {
			p.dies = names
		}
	case u.ForgottenSpare && len(u.Volumes) == 0:
		return refusal.New(p.readAdvice()+"; to erase it, on a node of the cluster: "+
			refusal.Command("disk", "replace", u.Disk, p.Path, "--force"),
			"disk %s is disk %d of this cluster, but has replaced disk %d as a spare, and %s",
			p.Path, u.Disk, p.Ident.Disk, onlyCopy)
	case len(u.Volumes) == 0 && u.Keeps:
		return refusal.New(fmt.Sprintf("to delete that data: %s, then clade disk forget %d",
			refusal.Command("disk", "attach", u.Disk, p.Path), u.Disk),
			"disk %s is disk %d of this cluster, and %s", p.Path, u.Disk, onlyCopy)
	case len(u.Volumes) == 0:
		return refusal.New(fmt.Sprintf("no volume uses it: to remove it from the cluster, clade disk remove %d, "+
			"then repeat this command; to use it, %s", u.Disk, refusal.Command("disk", "attach", u.Disk, p.Path)),
			"disk %s is disk %d of this cluster", p.Path, u.Disk)
	default:
		p.dies, p.lives = u.Volumes, true
		p.Holds = fmt.Sprintf("disk %d of this cluster, with data of volumes %s", u.Disk, refusal.Names(u.Volumes))
		if !p.repairable {
			p.have = fmt.Sprintf("%s; if it is lost, replace it with an empty disk: clade disk replace %d PATH",
				have, u.Disk)
		}
		if u.ForgottenSpare {
			p.keep(p.readAdvice())
		} else if u.Keeps {
			p.keep(p.have)
		}
	}
	return nil
}

// JudgeReplacement is Judge for a disk that is to replace itself. The cluster checks what its
// volumes would lose, so the operator has to name only data that the cluster has forgotten.
func (p *Device) JudgeReplacement(u mesh.DiskUse) {
	if u.ForgottenSpare {
		p.keep(p.readAdvice())
		return
	}
	if p.Unneeded(); u.Keeps {
		p.keep(fmt.Sprintf("to delete them: %s, then clade disk forget %d",
			refusal.Command("disk", "attach", u.Disk, p.Path), u.Disk))
	}
}

// readAdvice says how to read data on the disk that the cluster has forgotten.
func (p *Device) readAdvice() string {
	if p.repairable {
		return p.have
	}
	return "to read it: clade recover with this disk alone, on a machine that cannot reach the cluster"
}

// UseRequest asks a node what its cluster uses a disk for.
type UseRequest struct {
	Ident store.Identity      `json:"ident"`
	Has   membership.Holdings `json:"has"`
}

// Use is the answer.
type Use = mesh.DiskUse

// WipeOptions says which device to make blank.
type WipeOptions struct {
	DryRun bool // only run the checks
	Quick  bool // erase only signatures and keys

	Dir, Path string
	Destroy   []string                       // as in DiskAddRequest
	Ask       func(UseRequest) (*Use, error) // the node in Dir; nil: there is none that runs
	Agreed    func(holds string) error
	Progress  func(erased, total int64) // in bytes; may be nil
}

// Wipe makes a device blank that no node uses, if the operator has agreed to what is destroyed. It returns what the device held.
func Wipe(opt WipeOptions) (held string, err error) {
	path := opt.Path
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return "", refusal.New("name a block device or a file", "disk %s does not exist", path)
	}
	id, _ := datadir.LoadIdentity(opt.Dir) // usually there is no node in the directory
	p, err := probe(path, id.Cluster, opt.openOnceFree)
	if err != nil {
		return "", err
	}
	if p.Holds == "" { // a quick or interrupted wipe leaves that
		p.Holds = "no known signature, but possibly old data"
	}
	if id.Cluster != (membership.UUID{}) && p.MayBeOf(id.Cluster) {
		err = p.askNode(opt)
	}
	if err == nil {
		err = p.Permit(Consent{Force: true, Names: opt.Destroy})
	}
	if opt.DryRun {
		return p.Holds, errors.Join(err, p.Dev.Close())
	}
	if err == nil && len(p.dies) == 0 { // otherwise the operator has named them
		err = opt.Agreed(p.Holds)
	}
	if err == nil {
		err = store.Wipe(p.Dev)
	}
	if err == nil && !opt.Quick {
		var erased int64
		err = device.Erase(p.Dev, func(n int64) {
			if erased += n; opt.Progress != nil {
				opt.Progress(erased, p.Dev.Size())
			}
		})
	}
	return p.Holds, errors.Join(err, p.Dev.Close())
}

// A node notices within letsGo that its disk was removed from the cluster. It then scans the disk's
// journal and erases its keys, within erasesKeys.
const (
	letsGo     = 2 * time.Second
	erasesKeys = 2 * time.Minute
	lookAgain  = 10 * time.Millisecond
)

// openOnceFree opens a device that a node may be about to close.
func (opt WipeOptions) openOnceFree(path string) (device.Device, error) {
	dev, err := openWithin(path, letsGo)
	if !errors.Is(err, device.ErrLocked) {
		return dev, err
	}
	if opt.wasRemoved(path) {
		return openWithin(path, erasesKeys)
	}
	var used []string
	if datadir.ReadJSON(filepath.Join(opt.Dir, datadir.DisksFile), &used) == nil && Includes(used, path) {
		return nil, refusal.New("if the cluster can do without it: clade disk remove DISK; "+
			"clade disk list shows its number", "disk %s is in use by the node of this machine", path)
	}
	return nil, err
}

func openWithin(path string, patience time.Duration) (device.Device, error) {
	for range patience / lookAgain {
		if dev, err := device.OpenFile(path); !errors.Is(err, device.ErrLocked) {
			return dev, err
		}
		time.Sleep(lookAgain)
	}
	return device.OpenFile(path)
}

// wasRemoved reports whether the running node knows the disk as a former member of its cluster.
func (opt WipeOptions) wasRemoved(path string) bool {
	node, err := datadir.LoadIdentity(opt.Dir)
	disk := readIdentity(path)
	if err != nil || opt.Ask == nil || membership.UUID(disk.Cluster) != node.Cluster {
		return false
	}
	u, err := opt.Ask(UseRequest{Ident: disk})
	return err == nil && u.Disk == 0 && !u.Unheard
}

// askNode finds out from the node in a directory whether its cluster needs the disk. The cluster's status would not do: it does not say which
// volumes the cluster may have forgotten. If there is no answer, the operator has to name the disk.
func (p *Device) askNode(opt WipeOptions) error {
	why, next := "which does not answer", "start the node: clade serve --dir "+refusal.Quote(opt.Dir)
	if opt.Ask != nil {
		u, err := opt.Ask(UseRequest{Ident: p.Ident, Has: p.Has})
		if err == nil {
			return p.Judge(*u, "to use it as it is: "+refusal.Command("disk", "attach", u.Disk, p.Path))
		}
		why, next = fmt.Sprintf("which does not say whether the disk is needed: %v", err), "see what is wrong: clade status"
	}
	p.dies = []string{uuid.UUID(p.Ident.UUID).String()}
	p.Holds += ", that of the node in " + opt.Dir + ", " + why
	p.have = next
	return nil
}
