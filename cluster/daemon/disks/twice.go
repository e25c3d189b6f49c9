package disks

import (
	"context"
	"time"

	"clade/cluster/core/diskpolicy"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/diskformat"
	"clade/cluster/refusal"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// A disk may have several names: links, bind mounts, two cables to a LUN, two loop devices on one file, a partition and the whole device. Used
// under two of them, it would be two disks that write over each other.

// named is a disk that this node has open, and its path.
type named struct {
	path string
	id   raid.DiskID // 0: the cluster has not given it to this node
	w    *runner.Disk
}

// twice returns the refusal to use a path that leads to such a disk.
func (n *named) twice(path string) error {
	if n.id == 0 {
		return refusal.New("name it by that path", "disk %s leads to the same disk as %s, which this node has open", path, n.path)
	}
	return refusal.New("name another disk: clade disk list shows those in use",
		"disk %s leads to the same disk as %s, which this node uses as disk %d", path, n.path, n.id)
}

// others are the disks that a node has open beside that of a path.
type others []named

// others returns those of a path.
func (m *Manager) others(ctx context.Context, path string) (others, error) {
	return inbox.Ask(ctx, m.opt.Inbox, func() (out others) {
		for _, s := range m.locals {
			if s.Path != path && (s.dev != nil || s.State == diskpolicy.Open) {
				x := named{path: s.Path, id: s.ID}
				if s.State == diskpolicy.Open {
					x.w = s.runner
				}
				out = append(out, x)
			}
		}
		return out
	})
}

// refusePath refuses a path if the kernel says that it leads to one of these disks.
func (o others) refusePath(path string) error {
	for _, x := range o {
		if device.Overlap(x.path, path) {
			return x.twice(path)
		}
	}
	return nil
}

// refuse refuses a device if it, or a partition of it, shows what is written to one of these disks, such as a LUN with two cables.
func (o others) refuse(p *diskformat.Device) error {
	seen := append(store.FindNested(p.Dev), store.Nested{Identity: p.Ident, Dev: p.Dev})
	for _, x := range o {
		if x.w == nil {
			continue
		}
		same := make(chan bool, 1)
		go func() { // the device may take any time
			found := false
			x.w.Use(func(d *store.Disk) {
				for i := range seen {
					if seen[i].UUID != d.Identity().UUID {
						continue
					}
					on, err := d.IsOn(seen[i].Dev)
					found = found || (on && err == nil) // a disk that fails does not count as there
				}
			})
			same <- found
		}()
		select {
		case found := <-same:
			if found {
				return x.twice(p.Path)
			}
		case <-time.After(answersMax):
		}
	}
	return nil
}

// twiceError says that a path leads to a disk which this node has open under another one.
type twiceError struct{ other string }

func (e *twiceError) Error() string { return "it leads to the same disk as " + e.other }

// lockedBy returns the reason why a path is locked: one of the node's other paths, if the kernel says that it leads to the same disk, or else err.
func lockedBy(path string, others []string, err error) error {
	for _, o := range others {
		if device.Overlap(o, path) {
			return &twiceError{o}
		}
	}
	return err
}
