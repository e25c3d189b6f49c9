package statetest

import (
	"fmt"

	"clade/membership"
)

// backupCommand returns a command about backups, of feature level 12. v may be nil.
func (h *history) backupCommand(v *membership.Volume) membership.Body {
	b := h.s.Backups()
	if len(b.Repositories) == 0 || v == nil || h.oneIn(12) {
		return h.repositoryCommand()
	}
	key := membership.SeriesKey{Repository: pick(h.r, b.Repositories).Name, Subject: membership.Subject{Vol: v.ID()}}
	if g := h.s.Groups.Of(v.ID()); g != nil && h.oneIn(2) {
		key.Subject = membership.Subject{Group: g.ID}
	}
	switch n := h.r.IntN(20); {
	case n < 13 && len(b.Series) > 0:
		return h.runCommand(pick(h.r, b.Series))
	case n < 15:
		keep := membership.BackupKeep{Hourly: uint16(h.r.IntN(2)), Monthly: uint16(h.r.IntN(3))}
		c := &membership.BackupSchedule{SeriesKey: key, Keep: keep, Stamp: h.stamp()}
		if h.oneIn(2) {
			c.Subject, c.Label = membership.Subject{}, pick(h.r, []string{"", "k0", "k0=a"})
		}
		return c
	case n < 17:
		return &membership.BackupRequest{SeriesKey: key, ID: h.s.Applied, Full: h.oneIn(3),
			Delete: pick(h.r, []string{"", "", h.run()}), Stamp: h.stamp()}
	case n < 18:
		return &membership.BackupSync{Stamp: h.stamp()}
	case n < 19 && len(b.Restores) > 0:
		x := pick(h.r, b.Restores)
		return &membership.RestoreProgress{ID: x.ID, Attempt: x.Attempts + h.r.Uint64N(2), Chosen: h.run(),
			Claim: membership.Claim{Agent: h.host()}, Ended: h.oneIn(3), Stamp: h.stamp()}
	}
	return &membership.BackupRestore{ID: h.s.Applied, Repository: key.Repository, Volume: v.Name,
		Name: fmt.Sprint("v", h.r.IntN(20)), Stamp: h.stamp()}
}

// stamp returns the time of a node whose clock may be ahead by ten minutes, or by two days.
func (h *history) stamp() membership.Stamp {
	return membership.Stamp{TimeMs: h.clockMs + pick(h.r, []int64{0, 0, 0, 0, 600_000, 172_800_000})}
}

func (h *history) run() string { return fmt.Sprint("run", h.r.IntN(4)) }

func (h *history) repositoryCommand() membership.Body {
	name := fmt.Sprint("r", h.r.IntN(2))
	switch h.r.IntN(8) {
	case 0:
		return &membership.RepositoryRemove{Name: name}
	case 1, 2:
		return &membership.RepositoryFail{Name: name, Error: "unreachable", Stamp: h.stamp()}
	}
	r := membership.Repository{Name: name, URL: fmt.Sprint("/backups/", h.r.IntN(4)), ReadOnly: h.oneIn(8),
		Secrets: membership.RepositorySecrets{Key: "key"}}
	if old, err := h.s.Backups().Repository(name); err == nil {
		r.Version = old.Version
	}
	return &membership.RepositorySet{Repository: r}
}

// runCommand mostly returns what the agent of a series would propose next.
func (h *history) runCommand(x *membership.Series) membership.Body {
	ref := membership.RunRef{Series: x.ID, Number: x.Number - uint64(h.r.IntN(12)/11), Stamp: h.stamp()}
	damage := pick(h.r, []*membership.BackupDamage{nil, {}, {Backups: 1}, {Backups: 2, Newest: true}})
	switch n := h.r.IntN(12); {
	case n == 0:
		return &membership.BackupUpdate{Series: x.ID, Pin: h.run(), Unpin: h.run(), Damage: damage,
			Cancel: x.Request.ID * h.r.Uint64N(2), Stamp: ref.Stamp}
	case n == 1 || x.Claim == nil:
		kinds := []membership.RunKind{membership.RunScheduled, membership.RunVerify}
		if x.Request.Open() {
			kinds = []membership.RunKind{membership.RunScheduled, membership.RunManual, membership.RunDelete}
		}
		ref.Number++
		return &membership.BackupBegin{RunRef: ref, Committed: x.Committed, Agent: h.host(), Kind: pick(h.r, kinds),
			Diverged: h.oneIn(12)}
	case len(h.s.Groups.Taking) > 0:
		return h.endSet(h.s.Groups.Taking[0])
	case n < 6 && x.Pending != 0:
		return &membership.SetBegin{Request: h.s.Applied, Volumes: x.Volumes(h.s), Name: x.SetName(x.Pending),
			Kind: membership.SetBackup, TimeMs: h.clockMs}
	case n < 7:
		return &membership.BackupProgress{RunRef: ref, DoneBytes: h.r.Uint64N(9), TotalBytes: 9}
	case n < 9:
		last := &membership.LastBackup{TimeMs: h.clockMs, Volumes: x.Volumes(h.s)}
		return &membership.BackupCommit{RunRef: ref, Run: h.run(), Backups: h.r.IntN(4),
			Backup: pick(h.r, []*membership.LastBackup{last, last, nil})}
	}
	return &membership.BackupEnd{RunRef: ref, Error: pick(h.r, []string{"", "", "failed"}), Lost: h.oneIn(6),
		Damage: damage}
}
