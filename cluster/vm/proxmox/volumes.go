//go:build linux

package proxmox

import (
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"strings"

	"clade/cluster/api"
)

// spec describes a new volume that admits no host.
func (s *storage) spec(disk string, labels map[string]string) api.VolumeSpec {
	all := map[string]string{labelStorage: s.Prefix, labelNames: disk}
	maps.Copy(all, labels)
	return api.VolumeSpec{Name: s.volumeName(disk), Thin: true, Access: api.AccessNobody, Exclusive: true,
		Layout: s.Layout, Class: s.Class, Labels: all}
}

func (s *storage) alloc(ctx context.Context) (string, error) {
	return s.withName(ctx, func(disk string) error {
		spec := s.spec(disk, nil)
		spec.SizeBytes = s.Bytes
		_, err := s.Cluster.CreateVolume(ctx, spec)
		return err
	})
}

// allocImport creates the disk that receives an import. A template is imported as a guest's disk.
func (s *storage) allocImport(ctx context.Context) (string, error) {
	s.NewName = asGuestDisk(s.Disk)
	s.VMID = ownerOf(s.NewName)
	for _, disk := range []string{s.NewName, asTemplate(s.NewName)} {
		switch _, err := s.find(ctx, disk); {
		case isMissing(err):
		case err != nil:
			return "", err
		case !s.Rename:
			return "", fmt.Errorf("disk %s already exists", disk)
		default:
			s.NewName = ""
		}
	}
	return s.alloc(ctx)
}

// clone creates a linked clone of a template.
func (s *storage) clone(ctx context.Context) (string, error) {
	base := path.Base(s.Disk)
	if !isTemplate(base) || s.Snapshot != "" {
		return "", fmt.Errorf("only a template can have linked clones: make a full clone of %s", base)
	}
	parent, err := s.findPrimary(ctx, base)
	if err != nil {
		return "", err
	}
	if err := s.freeze(ctx, parent); err != nil { // a restore from a backup has no snapshots
		return "", err
	}
	disk, err := s.withName(ctx, func(disk string) error {
		spec := api.CloneSpec{VolumeSpec: s.spec(disk, map[string]string{labelBase: base}), Snapshot: templateSnapshot}
		_, err := s.Cluster.Clones().Create(ctx, byID(parent), spec)
		return err
	})
	return base + "/" + disk, err
}

// freeze gives a template the snapshot that its clones depend on, unless it has one.
func (s *storage) freeze(ctx context.Context, v *api.Volume) error {
	_, err := s.Cluster.CreateSnapshot(ctx, byID(v), api.SnapshotSpec{Name: templateSnapshot})
	return err
}

// template turns a disk into a template. The snapshot follows the rename: until then the guest may
// run again after an interruption, and an earlier snapshot would lack what it writes.
func (s *storage) template(ctx context.Context) (string, error) {
	if isTemplate(s.Disk) {
		return "", fmt.Errorf("%s is a template already", s.Disk)
	}
	base := asTemplate(s.Disk)
	v, err := s.findPrimary(ctx, s.Disk)
	if isMissing(err) { // an interrupted attempt may have renamed it
		if renamed, _ := s.find(ctx, base); renamed != nil {
			return base, s.freeze(ctx, renamed)
		}
	}
	if err != nil {
		return "", err
	}
	if err := s.vacate(ctx, v); err != nil {
		return "", err
	}
	// Chains of clones have a limited depth. Proxmox's lock would not outlast the flatten.
	if v.Origin != nil && v.Origin.State != api.OriginIndependent {
		if _, err := s.Cluster.Clones().Flatten(ctx, byID(v), api.ActionOptions{}); err != nil {
			return "", err
		}
	}
	if err := s.setName(ctx, v, base); err != nil {
		return "", err
	}
	return base, s.freeze(ctx, v)
}

// rename gives a disk to another guest.
func (s *storage) rename(ctx context.Context) (string, error) {
	if isTemplate(s.Disk) {
		return "", fmt.Errorf("the template %s cannot be renamed", s.Disk)
	}
	if s.NewName != "" {
		s.VMID = ownerOf(s.NewName)
	}
	v, err := s.findPrimary(ctx, s.Disk)
	if isMissing(err) {
		if renamed := s.findRenamed(ctx); renamed != nil {
			return s.describe(renamed).Name, nil
		}
	}
	if err != nil {
		return "", err
	}
	if err := ignoreInUse(s.release(ctx, v)); err != nil {
		return "", err
	}
	disk, err := s.withName(ctx, func(disk string) error { return s.setName(ctx, v, disk) })
	return path.Join(path.Dir(s.describe(v).Name), disk), err
}

// findRenamed returns the volume that an interrupted attempt has renamed, or nil.
func (s *storage) findRenamed(ctx context.Context) (found *api.Volume) {
	volumes, _ := s.volumes(ctx) // the caller reports that the disk is missing
	for _, v := range volumes {
		disk := s.diskOf(v)
		wanted := ownerOf(disk) == s.VMID && (s.NewName == "" || s.NewName == disk)
		if wanted && v.Labels[labelNames] == disk+" "+path.Base(s.Disk) {
			if found != nil {
				return nil
			}
			found = v
		}
	}
	return found
}

// setName first labels the volume with both names, so that it is a disk at every moment.
func (s *storage) setName(ctx context.Context, v *api.Volume, disk string) error {
	if err := s.label(ctx, v, labelNames, strings.Join([]string{disk, s.diskOf(v)}, " ")); err != nil {
		return err
	}
	_, err := s.Cluster.UpdateVolume(ctx, byID(v), api.VolumeUpdate{Name: s.volumeName(disk)})
	return err
}

func (s *storage) label(ctx context.Context, v *api.Volume, key, value string) error {
	_, err := s.Cluster.UpdateVolume(ctx, byID(v), api.VolumeUpdate{Labels: map[string]string{key: value}})
	return err
}

// resize returns the new size once this host's device has it, because QEMU is told immediately.
func (s *storage) resize(ctx context.Context) (uint64, error) {
	v, err := s.find(ctx, s.Disk)
	if err != nil {
		return 0, err
	}
	if v.SizeBytes < s.Bytes {
		if v, err = s.grow(ctx, v); err != nil {
			return 0, err
		}
	}
	if len(v.NVMe) == 0 {
		return v.SizeBytes, nil
	}
	return v.SizeBytes, s.Devices.AwaitSize(ctx, v.NVMe[0].NGUID, v.SizeBytes)
}

func (s *storage) grow(ctx context.Context, v *api.Volume) (*api.Volume, error) {
	v, err := s.Cluster.UpdateVolume(ctx, byID(v), api.VolumeUpdate{SizeBytes: s.Bytes})
	if err != nil {
		return nil, err
	}
	for _, op := range v.Operations {
		if op.Kind == api.KindGrow {
			if err := s.Cluster.Wait(ctx, op.ID); err != nil {
				return nil, err
			}
		}
	}
	if v, err = s.Volume(ctx, byID(v)); err == nil && v.SizeBytes < s.Bytes {
		return nil, fmt.Errorf("volume %s has not grown; see: clade status", v.Name)
	}
	return v, err
}

// fleecingName matches the scratch disks that each run of vzdump creates and frees.
var fleecingName = regexp.MustCompile(`^vm-\d+-fleece-\d+$`)

// free deletes a disk with its snapshots, or moves it to the trash if that has a period.
func (s *storage) free(ctx context.Context) error {
	v, err := s.findPrimary(ctx, s.Disk)
	if isMissing(err) {
		return s.releaseLink(ctx)
	}
	if err != nil {
		return err
	}
	if err := s.checkNotUsedElsewhere(ctx, v); err != nil {
		return err
	}
	if err := s.checkNoManualSnapshots(ctx, v); err != nil {
		return err
	}
	if err := s.deleteViews(ctx, v.Clones); err != nil {
		return err
	}
	// A deletion that protection or a clone prevents must not have detached any host.
	dryRun := api.DeleteOptions{DryRun: true, Force: true, DeleteSnapshots: true}
	if _, err := s.Cluster.DeleteVolume(ctx, byID(v), dryRun); err != nil {
		return err
	}
	return s.delete(ctx, v, api.DeleteOptions{DeleteSnapshots: true, SkipTrash: fleecingName.MatchString(s.diskOf(v))})
}

func (s *storage) delete(ctx context.Context, v *api.Volume, opt api.DeleteOptions) error {
	if err := s.vacate(ctx, v); err != nil {
		return err
	}
	_, err := s.Cluster.DeleteVolume(ctx, byID(v), opt)
	return err
}

func byID(v *api.Volume) string { return api.VolumeByID(v.ID) }
