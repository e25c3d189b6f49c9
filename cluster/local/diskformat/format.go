package diskformat

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"uuid"

	"clade/cluster/core/report"
	"clade/cluster/core/wire"
	"clade/cluster/local/datadir"
	"clade/cluster/local/drives"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
	"clade/store/device"
)

// Added is the outcome of a DiskAddRequest.
type Added struct {
	Path        string `json:"path"`
	Disk        uint32 `json:"disk"`
	UUID        string `json:"uuid"`
	CapacityMiB uint64 `json:"capacity_mib"`
	Destroyed   string `json:"destroyed,omitempty"` // what the disk held before
	Warning     string `json:"warning,omitempty"`   // see FlushWarning

	Class         membership.DiskClass `json:"class,omitempty"`
	ClassDetected bool                 `json:"class_detected,omitempty"` // nobody has named the class
	ClassGuessed  bool                 `json:"class_guessed,omitempty"`
}

// FlushWarning returns a warning if the device at a path probably ignores flushes, otherwise "".
func FlushWarning(path string) string {
	doubt := drives.This.FlushDoubt(path)
	if doubt == "" {
		return ""
	}
	return fmt.Sprintf("%s %s: %s. To be sure, %s", path, report.IgnoresFlushesText, doubt, report.FlushAdvice)
}

// CheckClass refuses a class for new disks that a cluster at a feature level would not accept. An
// empty class stands for the detected one.
func CheckClass(class membership.DiskClass, level int) error {
	if class == "" {
		return nil
	}
	if err := cmp.Or(class.Valid(), membership.FitsLevel(&membership.DiskAdd{Class: class}, level)); err != nil {
		return refusal.WithCode(refusal.CodeOf(err), refusal.New("", "%v", err))
	}
	return nil
}

// CheckCount refuses to give a node more disks than are supported.
func CheckCount(disks int) error {
	if disks <= membership.SupportedDisksPerNode {
		return nil
	}
	return refusal.New("give the other disks to another node; to swap a disk: clade disk replace DISK PATH",
		"a node has at most %d disks, and this one would have %d", membership.SupportedDisksPerNode, disks)
}

// Classify detects the class with which Format will add the disk to a cluster at a feature level.
// If class is not empty, it takes precedence.
func (p *Device) Classify(class membership.DiskClass, level int) {
	p.class, p.detected = class, drives.This.Classify(p.Path).At(level)
}

// ProbeAll checks the disks of a new node before anything is changed anywhere. With a size it first makes files that do not exist. A disk that
// holds data is refused unless may allows it, or an earlier attempt with the same key has written them. ask finds out what the cluster that the
// node joins requires of a disk.
func ProbeAll(paths []string, sizeBytes uint64, cluster, key membership.UUID, may Consent, ask func(*Device) error) (out []*Device, err error) {
	defer func() {
		if err != nil {
			CloseAll(out)
		}
	}()
	if err := CheckCount(len(paths)); err != nil {
		return nil, err
	}
	for i, path := range paths {
		if slices.Contains(paths[:i], path) {
			return out, refusal.New(listOnce, "disk %s is listed twice", path)
		}
		if _, err := os.Stat(path); err != nil && sizeBytes > 0 && may.DryRun {
			if err := checkFileSize(sizeBytes); err != nil {
				return out, err
			}
			continue
		}
		if sizeBytes > 0 {
			if err := MakeFile(path, sizeBytes); err != nil {
				return out, err
			}
		}
		if j := slices.IndexFunc(paths[:i], func(other string) bool { return device.Overlap(other, path) }); j >= 0 {
			return out, listedTwice(paths[j], path)
		}
		p, err := Probe(path, cluster)
		if err != nil {
			return out, err
		}
		out = append(out, p)
		p.uuid = newDiskUUID(key, path)
		if p.begunBefore() {
			p.Holds = ""
			continue
		}
		if ask != nil && p.MayBeOf(cluster) {
			err = ask(p)
		}
		if err == nil {
			err = p.Permit(may)
		}
		if err != nil {
			return out, err
		}
	}
	devs := make([]device.Device, 0, len(out))
	for _, p := range out {
		devs = append(devs, p.Dev)
	}
	if !may.Force {
		if i, err := device.Fit(devs); err != nil {
			return out, noRoom(out[i].Path, err)
		}
	}
	if may.DryRun { // the last check writes marks
		return out, nil
	}
	one, other, err := store.Shared(devs)
	if err == nil && one >= 0 {
		err = listedTwice(paths[one], paths[other])
	}
	return out, err
}

const listOnce = "list each disk once"

func listedTwice(one, other string) error {
	return refusal.New(listOnce, "%s and %s lead to the same disk", one, other)
}

// CloseAll closes devices, but for those that were formatted.
func CloseAll(probes []*Device) {
	for _, p := range probes {
		_ = p.close() // nothing was written
	}
}

// newDiskUUID returns the UUID for a disk of a node that is being prepared. It is the same in each attempt: so the cluster gives the disk one
// number, and an attempt recognises what an earlier one has formatted.
func newDiskUUID(key membership.UUID, path string) membership.UUID {
	sum := sha256.Sum256(append(key[:], path...))
	return membership.UUID(sum[:16])
}

// begunBefore reports whether an earlier attempt to prepare the node has formatted the disk, and the disk was not used since.
func (p *Device) begunBefore() bool {
	if membership.UUID(p.Ident.UUID) != p.uuid {
		return false
	}
	n, err := store.VolumesOn(p.Dev)
	return err == nil && n == 0
}

// Identify returns the UUID of the intact disk of a cluster at a path, or zero. unfinished says
// that an earlier attempt to prepare the node with this key has formatted the disk.
func Identify(path string, cluster, key membership.UUID) (id membership.UUID, unfinished bool, err error) {
	p, err := Probe(path, cluster)
	if err != nil {
		return id, false, err
	}
	if p.uuid = newDiskUUID(key, path); p.MayBeOf(cluster) && !p.repairable {
		id, unfinished = p.Ident.UUID, p.begunBefore()
	}
	return id, unfinished, p.close()
}

// IsBlank reports whether a device can be read, and holds nothing.
func IsBlank(path string) bool {
	p, err := Probe(path, membership.UUID{})
	return err == nil && p.close() == nil && p.Holds == ""
}

// diskFileLeast is the smallest disk file that is made, safely above what store.Format needs. A smaller one would only be in the way of the next
// attempt.
const diskFileLeast = 16 << 20

func checkFileSize(sizeBytes uint64) error {
	if sizeBytes > 1<<62 {
		return refusal.New("", "a disk of %d bytes is too large", sizeBytes)
	}
	if sizeBytes < diskFileLeast {
		return refusal.New("give it 16MiB at least", "a disk of %d bytes is too small", sizeBytes)
	}
	return nil
}

// MakeFile makes a file of a size to serve as a disk. An existing file is left alone.
func MakeFile(path string, sizeBytes uint64) error {
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := checkFileSize(sizeBytes); err != nil {
		return err
	}
	err := device.CreateFile(path, int64(sizeBytes))
	var lacks *device.NoSpaceError
	if errors.As(err, &lacks) {
		return refusal.New("free up space there, or give a smaller size", "disk %s: %v", path, lacks)
	}
	return err
}

// Fits refuses a disk file that cannot be written everywhere, as its file system has too little room: it would fail one day, with others on that
// file system.
func (p *Device) Fits() error {
	if _, err := device.Fit([]device.Device{p.Dev}); err != nil {
		return noRoom(p.Path, err)
	}
	return nil
}

func noRoom(path string, err error) error {
	var lacks *device.NoSpaceError
	if !errors.As(err, &lacks) {
		return fmt.Errorf("disk %s: %w", path, err)
	}
	return refusal.New("free up space there, or give a smaller file; to use it anyway, and add space in time: --force",
		"disk %s is larger than the free space of its file system: %v", path, lacks)
}

// Format makes the probed device a disk of node id: it formats it, lets the cluster give it a number, and writes that to it. It closes the device.
func (p *Device) Format(id datadir.Identity, add func(*membership.DiskAdd) (wire.AdminReply, error)) (Added, error) {
	u := cmp.Or(p.uuid, membership.UUID(uuid.New()))
	out := Added{Path: p.Path, UUID: uuid.UUID(u).String(), Destroyed: p.Holds, Warning: FlushWarning(p.Path)}
	out.Class, out.ClassDetected = cmp.Or(p.class, p.detected.Class), p.class == "" && p.detected.Class != ""
	out.ClassGuessed = out.ClassDetected && p.detected.Guessed
	err := p.write(id, u, &out, add)
	if cerr := p.close(); err == nil {
		err = cerr
	}
	if err != nil && out.Disk != 0 {
		err = fmt.Errorf("%w; the cluster knows it as disk %d already: clade disk remove %d", err, out.Disk, out.Disk)
	}
	if err != nil {
		return out, fmt.Errorf("disk %s: %w", p.Path, err)
	}
	return out, nil
}

func (p *Device) write(id datadir.Identity, u membership.UUID, out *Added, add func(*membership.DiskAdd) (wire.AdminReply, error)) error {
	ident := store.Identity{Cluster: id.Cluster, UUID: u}
	if err := store.Format(p.Dev, ident, store.FormatOptions{Force: p.Holds != "" || p.Ident != (store.Identity{})}); err != nil {
		return err
	}
	var err error
	if out.CapacityMiB, err = store.CapacityMiB(p.Dev); err != nil {
		return err
	}
	reply, err := add(&membership.DiskAdd{Node: id.Node, UUID: u, CapacityMiB: out.CapacityMiB,
		Label: membership.DiskLabel(p.Path), Class: p.class, Detected: p.detected})
	if err != nil {
		return err
	}
	out.Disk, ident.Disk, ident.AttachGen = uint32(reply.Disk), reply.Disk, reply.Gen
	return store.FinishFormat(p.Dev, ident)
}
