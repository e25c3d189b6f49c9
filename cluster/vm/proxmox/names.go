//go:build linux

package proxmox

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strings"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cluster/vm"
	"clade/membership"
)

// A disk is the volume PREFIX.NAME with the label proxmox=PREFIX. The plugin touches no other
// volume. A restored copy has the label too, but under another name it is no disk.
const (
	labelStorage = "proxmox"
	// labelNames has the disk's name, and after a rename also the previous one. It is needed to
	// read a shortened volume name, and to repeat a rename.
	labelNames = "proxmox-name"
	labelBase  = "proxmox-base" // the template that a linked clone is named after
	// labelView replaces labelStorage on a temporary clone, through which a host reads a snapshot.
	labelView = membership.LabelSnapshotView
)

var (
	plainName    = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,119}$`)
	diskName     = regexp.MustCompile(`^(vm|base)-(\d{1,9})-[\w.-]{1,100}$`)
	snapshotName = regexp.MustCompile(`^[\w.-]*$`)
	guestID      = regexp.MustCompile(`^\d{1,9}$`)
)

// checkNames validates all that ends up in a path or a volume's name, and sets the default prefix.
func (s *storage) checkNames() error {
	if s.Prefix == "" {
		s.Prefix = s.defaultPrefix()
	}
	for _, name := range []string{s.Storage, s.Prefix} {
		if !plainName.MatchString(name) {
			return fmt.Errorf("%q: a storage and a prefix are named with letters, digits, '-', '_' and '.'", name)
		}
	}
	if !snapshotName.MatchString(s.Snapshot) {
		return fmt.Errorf("%q: a snapshot is named with letters, digits, '-' and '_'", s.Snapshot)
	}
	if s.VMID != "" && !guestID.MatchString(s.VMID) {
		return fmt.Errorf("%q is not the ID of a guest", s.VMID)
	}
	for _, name := range strings.Split(s.Disk+"/"+s.NewName, "/") {
		if name != "" && !diskName.MatchString(name) {
			return fmt.Errorf("%q is not a disk name such as vm-100-disk-0", name)
		}
	}
	return nil
}

// ownerOf returns the ID of the guest that a disk belongs to.
func ownerOf(disk string) string {
	if m := diskName.FindStringSubmatch(disk); m != nil {
		return m[2]
	}
	return ""
}

func isTemplate(disk string) bool { return strings.HasPrefix(path.Base(disk), "base-") }

// volumeName returns the volume of a disk, which may be preceded by its template.
func (s *storage) volumeName(disk string) string {
	name := s.Prefix + "." + path.Base(disk)
	if len(name) <= membership.MaxNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf("-%x", sum[:8])
	return name[:membership.MaxNameBytes-len(suffix)] + suffix
}

// diskOf returns a volume's name in this storage, or "".
func (s *storage) diskOf(v *api.Volume) string {
	if v.Labels[labelStorage] != s.Prefix {
		return ""
	}
	for _, disk := range append(strings.Fields(v.Labels[labelNames]), strings.TrimPrefix(v.Name, s.Prefix+".")) {
		if diskName.MatchString(disk) && s.volumeName(disk) == v.Name {
			return disk
		}
	}
	return ""
}

// image is a disk as Proxmox lists it.
type image struct {
	Name string `json:"name"` // preceded by its template, even after a flatten: guests refer to it
	VMID string `json:"vmid"`
	Size uint64 `json:"size"`
	Used uint64 `json:"used"`
}

func (s *storage) describe(v *api.Volume) image {
	disk := s.diskOf(v)
	out := image{Name: disk, VMID: ownerOf(disk), Size: v.SizeBytes, Used: min(v.WrittenBytes, v.SizeBytes)}
	if base := v.Labels[labelBase]; diskName.MatchString(base) && !isTemplate(disk) {
		out.Name = base + "/" + disk
	}
	return out
}

// find returns a disk's volume, or an error that isMissing recognizes.
func (s *storage) find(ctx context.Context, disk string) (*api.Volume, error) {
	v, err := s.Volume(ctx, s.volumeName(disk))
	if err == nil && s.diskOf(v) == "" {
		return nil, refusal.Refuse(refusal.NotFound, "If it is a disk of this storage: "+
			refusal.Command("volume", "label", v.Name, labelStorage+"="+s.Prefix),
			"volume %s does not belong to storage %s", v.Name, s.Storage)
	}
	return v, err
}

// findPrimary is find for a change. A replica has its primary's name and labels, so Proxmox would
// delete it together with a guest's unused configuration, such as after a switchover.
func (s *storage) findPrimary(ctx context.Context, disk string) (*api.Volume, error) {
	v, err := s.find(ctx, disk)
	if err != nil {
		return nil, err
	}
	return v, vm.RefuseReplica(v)
}

func isMissing(err error) bool {
	return api.HasCode(err, api.CodeNotFound) || refusal.CodeOf(err) == refusal.NotFound
}

// remove repeats a removal that another task has overtaken. The repetition finds nothing to remove.
func remove(ctx context.Context, removal func(context.Context) error) error {
	if err := removal(ctx); !isMissing(err) {
		return err
	}
	return removal(ctx)
}

// volumes returns the storage's disks.
func (s *storage) volumes(ctx context.Context) (disks []*api.Volume, err error) {
	err = s.Current(ctx, func(node *client.Client) error {
		labelled, err := node.FindVolumes(ctx, api.ListOptions{Label: []string{labelStorage + "=" + s.Prefix}})
		for i := range labelled {
			if s.diskOf(&labelled[i]) != "" {
				disks = append(disks, &labelled[i])
			}
		}
		return err
	})
	return disks, err
}

func (s *storage) list(ctx context.Context) ([]image, error) {
	volumes, err := s.volumes(ctx)
	images := []image{}
	for _, v := range volumes {
		images = append(images, s.describe(v))
	}
	return images, err
}

// withName calls use with the requested name, or else with the guest's first free one. A name
// counts as taken if the disk has become a template.
func (s *storage) withName(ctx context.Context, use func(disk string) error) (string, error) {
	if s.NewName != "" {
		if isTemplate(s.NewName) || ownerOf(s.NewName) != s.VMID {
			return "", fmt.Errorf("the name %q does not begin with vm-%s-", s.NewName, s.VMID)
		}
		return s.NewName, use(s.NewName)
	}
	if s.VMID == "" {
		return "", errors.New("the ID of the guest is missing")
	}
	volumes, err := s.volumes(ctx)
	if err != nil {
		return "", err
	}
	taken := map[string]bool{}
	for _, v := range volumes {
		taken[asGuestDisk(s.diskOf(v))] = true
	}
	const collisionsMax = 16 // with unlabelled volumes, or with imports, which hold no lock
	for n, collisions := 0, 0; ; n++ {
		disk := fmt.Sprintf("vm-%s-disk-%d", s.VMID, n)
		if taken[disk] {
			continue
		}
		err := use(disk)
		if collisions++; !api.HasCode(err, api.CodeExists) || collisions > collisionsMax {
			return disk, err
		}
	}
}

// asGuestDisk and asTemplate return a disk's name before and after it becomes a template.
func asGuestDisk(disk string) string { return "vm-" + afterKind(disk) }
func asTemplate(disk string) string  { return "base-" + afterKind(disk) }

func afterKind(disk string) string {
	_, rest, _ := strings.Cut(path.Base(disk), "-")
	return rest
}
