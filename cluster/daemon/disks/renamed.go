package disks

import (
	"context"
	"slices"
	"time"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/diskformat"
	"clade/cluster/mesh"
	"clade/membership"
	"clade/raid/backoff"
)

// The pauses between searches for a missing disk.
const searchFirst, searchMax = 250 * time.Millisecond, 10 * time.Second

// ownDisk is a disk that the cluster assigns to this node. Path is where it is, or was last.
type ownDisk struct {
	mesh.KnownDisk
	label   string // the path under which it was added
	probing bool   // Path is being read
	missing bool   // none of the node's paths leads to it
}

// ownDisks runs in the core's goroutine.
func (m *Manager) ownDisks() (own []ownDisk) {
	s := m.opt.Node.State()
	for _, id := range s.DisksOf(m.opt.ID.Node) {
		row := s.Disk(id)
		x := ownDisk{label: membership.LabelText(row.Label), missing: true}
		x.KnownDisk = mesh.KnownDisk{ID: id, UUID: row.UUID, Path: x.label, Serial: row.Hardware.Serial}
		for _, d := range m.policy.Disks {
			holds := d.Ident.UUID == row.UUID
			held := m.kept.held[d.Path].UUID == row.UUID
			if (holds || held) && (x.missing || m.policy.Used(id) == d) {
				x.Path = d.Path
				x.missing = !holds || d.State == diskpolicy.Absent
				x.probing = d.State == diskpolicy.Probing
			}
		}
		if row.State != membership.DiskDetached || !x.missing {
			own = append(own, x)
		}
	}
	return own
}

// followRenames looks for missing disks until the node stops.
func (m *Manager) followRenames() {
	for pause := searchFirst; ; pause = backoff.New(searchFirst, searchMax).Next(pause) {
		select {
		case <-m.opt.Inbox.Quit:
			return
		case <-time.After(pause):
			_, _ = m.search(context.Background(), nil) // it fails only when the node stops
		}
	}
}

// search begins to use the missing disks that it finds under other names, or at the listed paths.
// It returns all of the node's disks.
func (m *Manager) search(ctx context.Context, listed []string) ([]ownDisk, error) {
	own, err := inbox.Ask(ctx, m.opt.Inbox, m.ownDisks)
	if err != nil {
		return nil, err
	}
	for i, disk := range own {
		if !disk.missing {
			continue
		}
		found := diskformat.Locate(disk.KnownDisk, listed)
		if len(found) > 0 {
			own[i].Path, own[i].missing = found[0], false
		}
		if len(found) != 1 { // only an operator can tell a copy from the original
			continue
		}
		if err := m.opt.Inbox.Do(ctx, func() { m.renamed(disk.KnownDisk, found[0]) }); err != nil {
			return nil, err
		}
	}
	return own, nil
}

// renamed moves a missing disk to a new path. It runs in the core's goroutine.
func (m *Manager) renamed(disk mesh.KnownDisk, path string) {
	busy := false
	for range m.adding.Range { // an operator's request may be opening the same device
		busy = true
	}
	stillMissing := func(d ownDisk) bool { return d.UUID == disk.UUID && d.missing }
	if busy || m.policy.At(path) != nil || !slices.ContainsFunc(m.ownDisks(), stillMissing) {
		return
	}
	m.opt.Log.Info("disk found under another name", "disk", disk.ID, "path", path, "was", disk.Path)
	// The old name may lead to a disk of another node on this machine, which needs its lock.
	if old := m.policy.At(disk.Path); old != nil && m.holdsNoOwnDisk(old) {
		m.policy.Disks = slices.DeleteFunc(m.policy.Disks, func(d *diskpolicy.Disk) bool { return d == old })
		m.drop(old)
	}
	m.write(func() error { return m.kept.remember(path) })
	m.use(path)
}

func (m *Manager) holdsNoOwnDisk(d *diskpolicy.Disk) bool {
	row := m.opt.Node.State().DiskUUID(d.Ident.UUID)
	foreign := row == nil || row.Node != m.opt.ID.Node
	return d.State == diskpolicy.Absent || (foreign && (d.State == diskpolicy.Waiting || d.State == diskpolicy.Refused))
}
