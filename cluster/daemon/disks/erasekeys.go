package disks

import (
	"errors"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
)

// eraseKeys erases the metadata backups of a disk that has left the cluster, because they contain
// the keys of backups, hosts and peers. The next open of the path waits for that.
func (m *Manager) eraseKeys(path string, disk store.Identity, s *membership.State) {
	closed, done := m.closed[path], make(chan struct{})
	m.closed[path] = done
	m.wg.Go(func() {
		defer close(done)
		if closed != nil {
			<-closed
		}
		if err := m.eraseBackups(path, disk, s); err != nil {
			m.opt.Log.Warn("a disk that has left the cluster still holds its keys", "disk", disk.Disk, "err", err,
				"do", refusal.Command("disk", "wipe", path))
			return
		}
		m.opt.Log.Info("keys erased from a disk that has left the cluster", "disk", disk.Disk, "path", path)
	})
}

func (m *Manager) eraseBackups(path string, disk store.Identity, s *membership.State) (err error) {
	dev, err := m.openDevice(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	found, err := store.ReadIdentity(dev)
	if err != nil {
		return err
	}
	if found.UUID != disk.UUID || found.Cluster != disk.Cluster {
		return errors.New("its path leads to another disk now")
	}
	has, err := store.HoldingsOn(dev)
	if err != nil {
		return err
	}
	if diskpolicy.MayBeNeeded(s, has) {
		return errors.New("it may hold the only copy of some data, which clade recover can read only with them")
	}
	return store.EraseCopies(dev)
}
