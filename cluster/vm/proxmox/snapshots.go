//go:build linux

package proxmox

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
)

const (
	// snapshotPrefix keeps Proxmox's snapshots apart from those of schedules, backups and
	// operators: it can neither collide with one of those, nor delete one.
	snapshotPrefix   = "pve."
	templateSnapshot = "__base__"
	// undoPrefix is for rollbacks. Proxmox's own names begin with a letter.
	undoPrefix = snapshotPrefix + "__undo__"
)

func (s *storage) snapshotName() string { return snapshotPrefix + s.Snapshot }

func (s *storage) snapshot(ctx context.Context) error {
	v, err := s.find(ctx, s.Disk)
	if err != nil {
		return err
	}
	_, err = s.Cluster.CreateSnapshot(ctx, byID(v), api.SnapshotSpec{Name: s.snapshotName(), Exclusive: true})
	if api.HasCode(err, api.CodeExists) {
		return refusal.Refuse(refusal.Exists, "If an interrupted task has left it: "+
			refusal.Command("snapshot", "delete", v.Name+"@"+s.snapshotName()),
			"%s already has a snapshot %s", s.Disk, s.Snapshot)
	}
	return err
}

func (s *storage) findSnapshot(ctx context.Context) (v *api.Volume, x *api.Snapshot, err error) {
	if v, err = s.find(ctx, s.Disk); err != nil {
		return nil, nil, err
	}
	err = s.Current(ctx, func(node *client.Client) error {
		x, err = node.Snapshot(ctx, byID(v), s.snapshotName())
		return err
	})
	return v, x, err
}

func (s *storage) deleteSnapshot(ctx context.Context) error {
	v, x, err := s.findSnapshot(ctx)
	if isMissing(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := s.deleteViews(ctx, x.Clones); err != nil {
		return err
	}
	_, err = s.Cluster.DeleteSnapshot(ctx, byID(v), x.ID, api.ActionOptions{})
	return err
}

// checkNoManualSnapshots refuses to delete an operator's snapshots, which Proxmox does not list.
func (s *storage) checkNoManualSnapshots(ctx context.Context, v *api.Volume) error {
	snapshots, err := s.Cluster.Snapshots(ctx, byID(v))
	for _, x := range snapshots {
		own := strings.HasPrefix(x.Name, snapshotPrefix) || x.Name == templateSnapshot
		if !own && !x.Scheduled && !x.Temporary && !x.Received && !x.BackupBase && x.GroupSnapshotID == "" {
			next := "To delete it: " + refusal.Command("snapshot", "delete", v.Name+"@"+x.Name)
			return refusal.Refuse(refusal.InUse, next,
				"%s has the snapshot %s, which Proxmox did not take", s.Disk, x.Name)
		}
	}
	return err
}

// checkRollback changes nothing. Proxmox asks about all disks of a guest before it rolls back the
// first, so a later refusal would leave them at different points in time.
func (s *storage) checkRollback(ctx context.Context) (*api.Volume, *api.Snapshot, error) {
	v, x, err := s.findSnapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	_, err = s.Cluster.Rollback(ctx, byID(v), x.ID, api.RollbackOptions{DryRun: true, Force: true})
	return v, x, err
}

// rollback also deletes its undo snapshot, and those of interrupted attempts. Proxmox never would.
func (s *storage) rollback(ctx context.Context) error {
	v, x, err := s.checkRollback(ctx)
	if err != nil {
		return err
	}
	if err := s.vacate(ctx, v); err != nil {
		return err
	}
	result, err := s.Cluster.Rollback(ctx, byID(v), x.ID, api.RollbackOptions{UndoPrefix: undoPrefix})
	if err != nil {
		return err
	}
	snapshots, err := s.Cluster.Snapshots(ctx, byID(v))
	for _, x := range snapshots {
		if strings.HasPrefix(x.Name, undoPrefix) || x.Name == result.UndoSnapshot { // an older owner ignores the prefix
			_, failure := s.Cluster.DeleteSnapshot(ctx, byID(v), x.ID, api.ActionOptions{})
			err = errors.Join(err, failure)
		}
	}
	return err
}

// A view is a temporary clone through which one host reads a snapshot, because NVMe/TCP has no
// exports. A container's backup never deactivates its view.
const viewInfix = "view-"

func (s *storage) viewName(x *api.Snapshot, host string) string {
	sum := sha256.Sum256([]byte(x.Volume + "\n" + x.ID + "\n" + host))
	return s.volumeName(fmt.Sprintf("%s%x", viewInfix, sum[:8]))
}

// view returns this host's view of the request's snapshot, and creates it if necessary.
func (s *storage) view(ctx context.Context, self string) (*api.Volume, error) {
	v, x, err := s.findSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	name := s.viewName(x, self)
	view, err := s.Volume(ctx, name)
	if isMissing(err) {
		return s.Cluster.Clones().Create(ctx, byID(v), api.CloneSpec{Snapshot: x.ID, VolumeSpec: api.VolumeSpec{
			Name: name, Access: api.AccessNobody, Labels: map[string]string{labelView: s.Prefix}}})
	}
	if err == nil && view.Labels[labelView] != s.Prefix {
		return nil, fmt.Errorf("volume %s does not belong to storage %s", name, s.Storage)
	}
	return view, err
}

// deleteViews deletes those of the volumes that are views of this storage.
func (s *storage) deleteViews(ctx context.Context, names []string) error {
	for _, name := range names {
		v, err := s.Volume(ctx, name)
		if err == nil && v.Labels[labelView] == s.Prefix {
			err = s.delete(ctx, v, api.DeleteOptions{SkipTrash: true, DeleteSnapshots: true})
		}
		if err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}
