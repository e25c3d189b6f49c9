package disks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"uuid"

	"clade/cluster/local/clock"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

const (
	// deathSettles is how long a replacement waits until a lost disk has left the in-sync sets of its volumes.
	deathSettles = 5 * time.Second
	// stateSettles is how long it waits for this node to learn of recent changes, such as a volume that was just deleted.
	stateSettles = time.Second
)

// awaitReplaceable calls replaceable until it agrees or refuses for good, and raises the cluster's feature level if the request needs that. After a
// node's death it takes a moment until its disks have left the in-sync sets. The operator should not have to repeat the command for that.
func (m *Manager) awaitReplaceable(ctx context.Context, q *AddRequest, dev device.Device) (c membership.DiskReplace, err error) {
	room, err := store.CapacityOf(dev)
	if err != nil {
		return c, err
	}
	for began := time.Now(); ; {
		var wait time.Duration
		if c, wait, err = m.replaceable(ctx, q, room); err == nil {
			break
		}
		if time.Since(began) >= wait {
			return c, err
		}
		if !poll.Sleep(ctx, 100*time.Millisecond) {
			return c, err
		}
	}
	return c, nil
}

// replaceable returns the command to replace a disk. With a refusal it returns how long it may take until the reason disappears. It is called before
// anything is destroyed; the cluster checks again. room is the number of MiB for shards on the new disk.
func (m *Manager) replaceable(ctx context.Context, q *AddRequest, room uint64) (membership.DiskReplace, time.Duration, error) {
	var c membership.DiskReplace
	var wait time.Duration
	var err error
	d := raid.DiskID(q.Replace)
	ierr := m.opt.Inbox.Do(ctx, func() {
		s := m.opt.Node.State()
		row := s.Disk(d)
		if row == nil {
			err = refusal.WithCode(refusal.NotFound, refusal.New("see clade disk list", "there is no disk %d", d))
			return
		}
		c.Disk, c.Gen = d, row.AttachGen
		if m := m.byID[d]; m != nil {
			err = refusal.New("repeat the command in a moment", "disk %d is being opened: it is %s", d, m.Path)
			return
		}
		if former := s.Node(row.Node); former != nil && former.ID != m.opt.ID.Node && former.Held && row.State == membership.DiskOK {
			err = refusal.New("replace the disk on that node, or detach it first: clade disk detach",
				"disk %d belongs to node %q, which is up", d, former.Name)
			return
		}
		if c.GiveUp, wait, err = m.countOn(s, d, q); err != nil {
			return
		}
		trial := c
		trial.Node, trial.UUID, trial.CapacityMiB = m.opt.ID.Node, membership.UUID(uuid.New()), room
		if _, r := s.DryRun(&trial); r.Err != nil {
			err = refusal.New(m.previousNodeAdvice(s, row, r.Err), "%v", r.Err)
		}
	})
	if ierr != nil { // the core may still write the other results
		return membership.DiskReplace{}, 0, ierr
	}
	return c, wait, err
}

// previousNodeAdvice returns what to do if a replacement may have been refused for its node.
func (m *Manager) previousNodeAdvice(s *membership.State, old *membership.Disk, cause error) string {
	n := s.Node(old.Node)
	if n == nil || n.ID == m.opt.ID.Node || !errors.Is(cause, membership.ErrInUse) {
		return ""
	}
	return fmt.Sprintf("disk %d was on %s: to replace it there, add --node %s", old.ID, n.Name, n.Name)
}

// countOn checks the volumes that list disk d as in sync. If other disks suffice, a volume is about to drop d, and wait says for how long to wait for
// that. If not, its data are lost with d, and the operator has to confirm that by naming the volume (q.GiveUp). Call it in the core's goroutine.
func (m *Manager) countOn(s *membership.State, d raid.DiskID, q *AddRequest) (giveUp []raid.VolumeID, wait time.Duration, err error) {
	works := m.opt.Node.View(clock.BootNs()).Working()
	var needy, empty []string // on the disks of the latter nothing was ever written: they are new, or have just grown
	for _, v := range s.Volumes {
		m := v.Data.Member(d)
		if m == nil || !m.InSync {
			continue
		}
		others := v.Whole().Without(d)
		switch {
		case v.Data.EveryExtentKeeps(others.And(works)):
			err = refusal.New("wait until clade status shows that the volume is degraded",
				"volume %q still lists disk %d as in sync, but %s is empty", v.Name, d, q.Path)
			wait = deathSettles
		case slices.Contains(q.GiveUp, v.Data.ID):
			giveUp = append(giveUp, v.Data.ID)
		default:
			if m.Since == 0 {
				empty = append(empty, v.Name)
			} else {
				needy = append(needy, v.Name)
			}
			wait = max(wait, stateSettles)
			if v.Data.EveryExtentKeeps(others) { // those disks may be reachable again in a moment
				wait = deathSettles
			}
		}
	}
	if len(needy)+len(empty) > 0 {
		err = needed(d, needy, empty)
	}
	return giveUp, wait, err
}

// needed returns the refusal to replace a disk that volumes need, and names those that would lose data.
func needed(d raid.DiskID, needy, empty []string) error {
	next := "bring back that disk, or others that are missing; if it is permanently lost, "
	names := strings.Join(slices.Concat(needy, empty), ",")
	if len(needy) == 0 {
		return refusal.New(next+"no data is lost with it: confirm with --give-up "+names,
			"volumes %s wait for disk %d, though nothing was written there yet", refusal.Names(empty), d)
	}
	next += "salvage each volume first with clade volume force, or accept their loss with --give-up " + names
	if len(empty) > 0 {
		next += "; volumes " + refusal.Names(empty) + " have no data on it yet, and lose nothing"
	}
	return refusal.New(next, "volumes %s cannot be read without disk %d: too few other disks work", refusal.Names(needy), d)
}
