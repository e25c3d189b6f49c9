package disks

import (
	"context"
	"errors"
	"time"

	"clade/cluster/local/clock"
	"clade/membership"
	"clade/raid"
)

const (
	// silenceShows is how long a node's death may go unnoticed: a little longer than report.NodeDownNs.
	silenceShows = time.Second
	// termEnds is how long the term of a dead node may go on where the others are busy.
	termEnds = 15 * time.Second
)

// UntilLetGo waits while the cluster counts a disk as open on another node that has died. A dead node's term ends a second or two after its last word, and an
// operator who attaches or replaces its disks at once should not have to repeat the command. It does not wait for a node that lives: the cluster refuses that command.
func (m *Manager) UntilLetGo(ctx context.Context, d raid.DiskID) error {
	wait, cancel := context.WithTimeout(ctx, termEnds)
	defer cancel()
	began := time.Now()
	err := m.opt.Inbox.Until(wait, func() bool {
		s := m.opt.Node.State()
		row := s.Disk(d)
		if row == nil || row.State == membership.DiskDetached || row.Node == m.opt.ID.Node {
			return true
		}
		holder := s.Node(row.Node)
		return holder == nil || !holder.Held ||
			(m.opt.Node.Hears(holder.ID, clock.BootNs()) && time.Since(began) >= silenceShows)
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil // the cluster says what is wrong
	}
	return err
}
