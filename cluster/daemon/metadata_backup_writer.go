package daemon

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pelletier/go-toml/v2"

	"clade/aoe/link"
	"clade/cluster/core/diskpolicy"
	"clade/cluster/core/report"
	"clade/cluster/daemon/disks"
	"clade/cluster/daemon/disks/runner"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/clock"
	"clade/cluster/local/config"
	"clade/membership"
	"clade/store"
)

// copyKeeper keeps the copies of the control state on this node's disks up to date, as its policy says. All but notices, durable and bell
// belong to its goroutine.
type copyKeeper struct {
	r       *Runtime
	policy  diskpolicy.Copies[*runner.Disk]
	ended   chan copyEnded
	told    []uint64 // what the node was told last
	notices atomic.Pointer[[]report.Problem]
	durable atomic.Uint64 // all disks with room have a copy up to this index; 0: no disk is in use
	bell    chan struct{} // capacity 1
}

func newCopyKeeper(r *Runtime) *copyKeeper {
	return &copyKeeper{r: r, ended: make(chan copyEnded), bell: make(chan struct{}, 1)}
}

// copyEnded is the outcome of one copy.
type copyEnded struct {
	w     *runner.Disk
	index uint64
	err   error
}

// ring has copies written at once: an answer waits for them.
func (k *copyKeeper) ring() {
	select {
	case k.bell <- struct{}{}:
	default: // it has not looked since the last one
	}
}

// run is the keeper's goroutine. A disk that hangs delays no other one's copy.
func (k *copyKeeper) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		timer.Reset(time.Duration(k.policy.WaitNs(clock.BootNs())))
		select {
		case <-timer.C:
			k.keep()
		case <-k.bell:
			k.policy.Rush()
		case e := <-k.ended:
			k.end(e)
		case <-k.r.quit:
			for k.policy.Busy() > 0 {
				k.policy.Left((<-k.ended).w)
			}
			return
		}
	}
}

// keep has each disk write a copy that lacks the newest state, but for those that are writing one.
func (k *copyKeeper) keep() {
	began := clock.BootNs()
	var applied, lastChange uint64
	var disks []*runner.Disk
	alone := map[*runner.Disk]bool{}
	if err := k.r.inbox.Do(context.Background(), func() { // it may still run when the node stops, so it must not touch the policy
		applied, disks = k.r.node.Group().Applied(), slices.Collect(k.r.disks.Runners)
		lastChange = k.r.node.LastChange()
		for _, w := range disks {
			alone[w] = len(k.r.node.UnknownOn(w.ID)) > 0
		}
	}); err != nil {
		return
	}
	k.policy.Skip(lastChange, applied)
	behind := k.policy.Look(applied, disks, func(w *runner.Disk) bool { return alone[w] })
	defer k.count()
	if len(behind) == 0 {
		return
	}
	c, err := inbox.Ask(context.Background(), &k.r.inbox, func() *membership.Backup {
		if g := k.r.node.Group(); g.State().Initialised() {
			return g.Backup()
		}
		return nil
	})
	if err != nil || c == nil {
		return
	}
	data, err := k.encode(c)
	if err != nil {
		k.r.log.Error("cannot create a metadata backup", "err", err)
		return
	}
	k.policy.Begin(began, behind)
	for _, w := range behind {
		go func() { k.ended <- copyEnded{w, c.Index, w.KeepCopy(data)} }() // run waits for it
	}
}

// end takes the outcome of a copy.
func (k *copyKeeper) end(e copyEnded) {
	tight := errors.Is(e.err, store.ErrNoBackupSpace)
	switch {
	case errors.Is(e.err, runner.ErrOver):
		k.policy.Left(e.w)
		return
	case tight:
		e.err = nil
	case e.err != nil:
		k.r.log.Warn("cannot write a metadata backup to a disk; retrying", "disk", e.w.ID, "err", e.err)
	}
	k.policy.End(clock.BootNs(), e.w, e.index, tight, e.err)
	k.count()
	k.tell()
}

// count updates durable, and tells the node what disks have.
func (k *copyKeeper) count() {
	k.durable.Store(k.policy.Durable())
	all := k.policy.Indices()
	if (k.told == nil || !slices.Equal(all, k.told)) && k.r.inbox.Do(context.Background(), func() { k.r.node.Copied(clock.BootNs(), all) }) == nil {
		k.told = all
	}
}

// tell makes the status report disks that take no copy.
func (k *copyKeeper) tell() {
	var out []report.Problem
	for _, x := range k.policy.Troubled(func(a, b *runner.Disk) int { return cmp.Compare(a.ID, b.ID) }) {
		p := report.Problem{Key: fmt.Sprintf("copy:%d", x.Disk.ID),
			Do:   "keep a backup elsewhere: clade state export FILE",
			What: fmt.Sprintf("disk %d (%s) is too small for a metadata backup", x.Disk.ID, x.Disk.Path)}
		if x.Err != nil {
			p.Do, p.What = "if this message stays, replace the disk",
				fmt.Sprintf("disk %d (%s) cannot store a metadata backup: %v", x.Disk.ID, x.Disk.Path,
					disks.Cause(x.Err))
			p.Cause = report.DiskKey(x.Disk.ID)
		}
		out = append(out, p)
	}
	k.notices.Store(&out)
}

// encode adds to a copy which node made it, when, and that node's configuration: all that a new data directory needs.
func (k *copyKeeper) encode(c *membership.Backup) ([]byte, error) {
	cfg := k.r.cfg.Lasting()
	cfg.Admin = config.Admin{} // credentials of the admin API do not belong on a disk
	setup := &bytes.Buffer{}
	if err := toml.NewEncoder(setup).Encode(cfg); err != nil {
		return nil, fmt.Errorf("metadata backup: %w", err)
	}
	c.Writer, c.WallMs, c.Setup = k.r.id.Node, link.RealtimeNs()/1e6, setup.Bytes()
	return c.Encode()
}

// problems reports disks without room for a copy of the control state.
func (k *copyKeeper) problems() []report.Problem {
	if p := k.notices.Load(); p != nil {
		return slices.Clone(*p)
	}
	return nil
}
