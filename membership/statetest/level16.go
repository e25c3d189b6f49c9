package statetest

import (
	"clade/membership"
	"clade/raid"
)

// level16Command returns a command that feature level 16 has added or changed. v may be nil.
func (h *history) level16Command(v *membership.Volume) membership.Body {
	switch n := h.r.IntN(16); {
	case n < 2 || v == nil:
		version := h.s.Credentials.Alerts.Version + h.rarelyOne()
		return &membership.SetAlerts{Targets: membership.AlertTargets{Version: version,
			Secrets: membership.AlertSecrets{Webhook: pick(h.r, []string{"", "https://alerts.example/a"})},
			Mail:    membership.MailTarget{To: pick(h.r, [][]string{nil, {"root@example.net"}})}}}
	case n < 4:
		return &membership.SetProtected{Vol: v.ID(), On: h.oneIn(3), Seen: h.s.Applied - 20*h.rarelyOne()}
	case n < 6:
		return &membership.SetTrashPeriod{Vol: pick(h.r, []raid.VolumeID{0, v.ID()}),
			Seconds: 3600 * h.r.Int64N(3), Default: h.oneIn(5)}
	case n < 8:
		return h.diskSwap()
	case n < 9:
		d := v.Data
		return &membership.VolumeCommand{
			VolumeCommand: raid.VolumeCommand{Kind: raid.CmdSalvaged, Vol: d.ID, Epoch: d.Epoch, Ver: d.Ver}}
	}
	return h.trashCommands(v)
}

// diskSwap attaches a disk to the node of another disk, and usually reports both as missing.
func (h *history) diskSwap() membership.Body {
	a, b := h.disk(), h.disk()
	missing := raid.DiskSet{min(a.ID, b.ID), max(a.ID, b.ID)}
	return &membership.DiskAttach{Disk: a.ID, Node: b.Node, Gen: a.AttachGen, Missing: missing[h.rarelyOne():]}
}

// trashCommands usually moves a volume to the trash, and returns a command for a volume there.
func (h *history) trashCommands(v *membership.Volume) membership.Body {
	id := v.ID()
	if d := v.Data; v.Trash == nil {
		h.apply(h.node().ID, &membership.SetTrashPeriod{Vol: id, Seconds: 3600})
		h.apply(d.Owner, &membership.NodeDead{Node: d.Owner, Term: d.OwnerTerm})
		d = h.s.Volume(id).Data
		h.apply(h.node().ID, &membership.Delete{Vol: id, Epoch: d.Epoch, Ver: d.Ver,
			TimeMs: pick(h.r, []int64{0, h.clockMs})})
	}
	if h.s.Volume(id) == nil {
		return &membership.Undelete{Vol: id}
	}
	d := h.s.Volume(id).Data
	switch h.r.IntN(4) {
	case 0:
		return &membership.StartTrashPeriod{Vol: id, Ver: d.Ver + h.rarelyOne(), TimeMs: h.clockMs}
	case 1:
		return &membership.Delete{Vol: id, Epoch: d.Epoch, Ver: d.Ver, Mode: pick(h.r, []membership.DeleteMode{
			membership.DeleteSkipTrash, membership.DeletePurge, membership.DeleteExpired})}
	}
	return &membership.Undelete{Vol: id, Name: pick(h.r, []string{"", "", "restored"}), Seen: h.s.Applied}
}

// addLevel16Fields fills in what feature level 16 has added to older commands.
func (h *history) addLevel16Fields(b membership.Body) {
	zones := []string{"Europe/Berlin", "America/New_York", "no zone"}
	switch c := b.(type) {
	case *membership.VolumeCommand:
		c.Contradicted = c.Kind == raid.CmdUnsure
		if c.Rewind {
			c.ParityFrom = raid.Seq(h.r.IntN(3))
		}
	case *membership.KeepSide:
		c.Salvage = true
	case *membership.BackupSchedule:
		c.Timezone = pick(h.r, zones)
	case *membership.GroupSchedule:
		c.Schedule.Timezone = pick(h.r, zones)
	}
}
