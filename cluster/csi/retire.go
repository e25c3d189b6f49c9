//go:build linux

package csi

import (
	"context"
	"slices"
	"time"

	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/poll"
)

// retire ends a session for good, and may be repeated. It writes nothing out: see quiesce.
func (n *node) retire(ctx context.Context, s *session) error {
	if s.removed {
		return nil
	}
	if s.Boot == n.boot {
		if err := s.stopIfUsed(ctx); err != nil {
			return err
		}
	}
	s.Retired = true
	if err := s.save(); err != nil {
		return err
	}
	return n.release(ctx, s)
}

// stopIfUsed cuts off the mounts that a session still has, and takes away the one at the staging path.
func (s *session) stopIfUsed(ctx context.Context) error {
	if s.Retired { // the AoE driver's device may be a later session's by now
		return nil
	}
	m, err := mountAt(s.Staging)
	if err != nil {
		return err
	}
	if s.owns(m) && !s.Staged { // a plugin was killed right after mounting, or is unstaging
		if err := unmount(m, false); err == nil {
			m = nil
		}
	}
	mounted := s.owns(m)
	if s.NVMe != nil { // even if it is unused: a retired session has no subsystem
		err = fabrics.Disconnect(ctx, s.NVMe.NQN)
	} else if mounted || len(s.Targets) > 0 {
		err = s.StopServer(ctx)
	}
	if err != nil || !mounted {
		return err
	}
	return unmount(m, true)
}

// release gives back what a retired session no longer needs: its device, its place among the volume's users, and at last its notes.
func (n *node) release(ctx context.Context, s *session) error {
	others, err := n.sessions("")
	if err != nil {
		return err
	}
	followed := slices.ContainsFunc(others, func(o *session) bool {
		return o.Address == s.Address && !o.Retired && o.Boot == n.boot && o.NVMe == nil
	})
	if s.Boot != n.boot {
		clear(s.Targets)
	} else if err := s.forgetUnmounted(); err != nil {
		return err
	} else if len(s.Targets) == 0 {
		if err := s.releaseDevices(ctx, followed); err != nil {
			return err
		}
	}
	driver := s.Transport == blockdev.AoE
	mapped := s.Encrypted && s.dataPath() != "" // a mapping may hold writes that the driver has not seen
	repeats := driver && s.Boot == n.boot && (mapped || blockdev.AoEIsBusy(s.Address))
	s.Closed = s.Closed || followed || s.NVMe != nil
	if !s.Closed && !repeats {
		s.Closed = s.EndUse(ctx, driver && s.Boot != n.boot)
	}
	if s.Closed && !s.Staged && len(s.Targets) == 0 {
		if driver && !followed {
			go n.flushWhenDetached(context.WithoutCancel(ctx), s.Device)
		}
		return s.remove()
	}
	return s.save()
}

// releaseDevices frees the devices of a retired session. If a later session has followed it, the
// AoE driver's device stays.
func (s *session) releaseDevices(ctx context.Context, followed bool) error {
	if s.Encrypted {
		if err := removeMappings(ctx, s.Dir); err != nil {
			return err
		}
	}
	switch {
	case s.NVMe != nil:
		return s.NVMe.release(s.Block)
	case s.Transport == blockdev.AoE && followed:
		return nil
	}
	return s.Disconnect(ctx)
}

// forgetUnmounted drops the targets at which nothing is mounted.
func (s *session) forgetUnmounted() error {
	for path := range s.Targets {
		m, err := mountAt(path)
		if err != nil {
			return err
		}
		if m == nil {
			delete(s.Targets, path)
		}
	}
	return nil
}

// sweep tells the cluster of sessions that have ended without a call: the server was killed, or the host has restarted. Until the cluster has
// heard that, the controller does not attach this host to their volumes again, so no call would come that could do it.
func (n *node) sweep(ctx context.Context) {
	for {
		began := time.Now()
		all, err := n.sessions("")
		if err != nil {
			n.log.Warn("the notes cannot be read", "err", err)
		}
		for _, s := range all {
			if !n.hasEnded(s) {
				continue
			}
			if unlock, _ := n.volumes.try(s.Volume); unlock != nil {
				if err := n.sweepOne(ctx, s.Dir); err != nil {
					n.log.Warn("a session that has ended was not cleaned up", "volume", s.Volume, "err", err)
				}
				unlock()
			}
		}
		if !poll.Sleep(ctx, time.Second+4*time.Since(began)) { // a deleted volume never answers
			return
		}
	}
}

func (n *node) hasEnded(s *session) bool {
	if s.Boot != n.boot {
		return true
	}
	if s.Closed {
		return false
	}
	return s.Retired || (s.Transport != blockdev.AoE && s.NVMe == nil && !s.ServerRuns())
}

func (n *node) sweepOne(ctx context.Context, dir string) error {
	s, err := loadSession(dir)
	if err != nil || !n.hasEnded(s) { // a call was quicker
		return nil
	}
	if n.transport != blockdev.NVMe {
		s.Interfaces = n.interfaces
	}
	if s.Boot != n.boot {
		s.Staged = false
	}
	if s.Retired || s.Boot != n.boot {
		return n.retire(ctx, s)
	}
	if err := s.FailIO(); err != nil {
		n.log.Warn("requests to a dead server may keep waiting", "volume", s.Volume, "err", err)
	}
	// The dead mounts stay until a call comes: in their place a program would find an empty directory, and write into it.
	if s.Closed = s.EndUse(ctx, false); s.Closed {
		n.log.Warn("a volume's server has ended: its mounts fail until the volume is published again", "volume", s.Volume,
			"address", s.Address, "log", s.LogTail(300))
	}
	return s.save()
}
