package disks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
)

// erasure is an attempt to erase a disk's keys. The core's goroutine owns it.
type erasure struct {
	ended bool
	err   error
}

// eraseKeys erases the metadata backups of a disk that has left the cluster, because they contain
// the keys of backups, hosts and peers. The next open of the path waits for that.
func (m *Manager) eraseKeys(path string, disk store.Identity, s *membership.State) {
	closed, done, e := m.closed[path], make(chan struct{}), &erasure{}
	m.closed[path], m.erasures[disk.UUID] = done, e
	m.wg.Go(func() {
		defer close(done)
		if closed != nil {
			<-closed
		}
		err := m.eraseBackups(path, disk, s)
		m.opt.Inbox.Put(func() { e.ended, e.err = true, err })
		if err != nil {
			m.opt.Log.Warn("a disk that has left the cluster still holds its keys", "disk", disk.Disk, "err", err)
			go m.reportKeys(path, disk, err) // Close does not wait for it, because the device may hang
			return
		}
		m.opt.Log.Info("keys erased from a disk that has left the cluster", "disk", disk.Disk, "path", path)
	})
}

// keysCheckInterval is how soon the status notices that an unerased disk was wiped or pulled out.
const keysCheckInterval = 5 * time.Second

// reportKeys keeps a notice in the status while the keys can be read from a disk that has left.
func (m *Manager) reportKeys(path string, disk store.Identity, cause error) {
	key := fmt.Sprintf("unerased-%d", disk.Disk)
	defer m.opt.Notice(key, "", "")
	for {
		// The backup on a new disk at this path does not list the old disk.
		if _, b, err := diskformat.ReadState(path); err != nil || b.State.DiskUUID(disk.UUID) == nil {
			return
		}
		m.opt.Notice(key,
			fmt.Sprintf("the previous disk %d still holds the cluster's keys: %v", disk.Disk, Cause(cause)),
			"before it leaves the site, and if you do not need its data: "+refusal.Command("disk", "wipe", path))
		select {
		case <-m.opt.Inbox.Quit:
			return
		case <-time.After(keysCheckInterval):
		}
	}
}

// erasureRequest asks another node for the result of AwaitErasure.
type erasureRequest struct {
	Disk *membership.UUID `json:"await_erasure"`
}

// AwaitErasure waits until a node has erased the keys from a disk that leaves the cluster, and
// otherwise returns why it has not. It does not order the erasure.
func AwaitErasure(ctx context.Context, m *Manager, node *membership.Node, disk membership.UUID) error {
	if node.ID == m.opt.ID.Node {
		return m.awaitErasure(ctx, disk)
	}
	raw, err := json.Marshal(erasureRequest{&disk})
	if err == nil {
		_, err = m.opt.Mesh.AskFormer(ctx, node, raw)
	}
	return err
}

func (m *Manager) awaitErasure(ctx context.Context, disk membership.UUID) error {
	outcome := errors.New("its node does not find it")
	present := func(d *diskpolicy.Disk) bool { return d.Ident.UUID == disk && d.State != diskpolicy.Absent }
	err := m.opt.Inbox.Until(ctx, func() bool {
		if e := m.erasures[disk]; e != nil {
			outcome = e.err
			return e.ended
		}
		return !slices.ContainsFunc(m.policy.Disks, present)
	})
	if err != nil {
		return err // the core may still write to outcome
	}
	return outcome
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
