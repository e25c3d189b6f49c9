package statetest

import (
	"fmt"

	"clade/membership"
)

// level13Command returns a command that feature level 13 has added. v may be nil.
func (h *history) level13Command(v *membership.Volume) membership.Body {
	b := h.s.Backups()
	switch n := h.r.IntN(10); {
	case n < 1 && len(b.Idle) > 0:
		return &membership.BackupAcknowledge{Series: pick(h.r, b.Idle).ID, Forget: h.oneIn(2)}
	case n < 3 && len(b.Idle) > 0:
		return h.runCommand(pick(h.r, b.Idle))
	case n < 2 && len(b.Series) > 0:
		return &membership.BackupAcknowledge{Series: pick(h.r, b.Series).ID, Forget: h.oneIn(4)}
	case n < 6 && len(b.Series) > 0:
		x := pick(h.r, b.Series)
		ref := membership.RunRef{Series: x.ID, Number: x.Number, Stamp: h.stamp()}
		return &membership.BackupAdmit{RunRef: ref, Bytes: 1 << (20 + h.r.IntN(25))}
	case n < 7 && len(b.Repositories) > 0:
		r := pick(h.r, b.Repositories)
		check := membership.AgentCheck{Repository: r.Name, Host: h.host(), Done: h.oneIn(2),
			Error: pick(h.r, []string{"", "unreachable"})}
		return &membership.RepositoryCheck{Check: check, Version: r.Version, Stamp: h.stamp()}
	case n < 8 && v != nil:
		return &membership.SetStrict{Vol: v.ID(), On: h.oneIn(2)}
	case n < 9:
		return &membership.SetDefaultStrict{On: h.oneIn(2)}
	}
	return &membership.SetAutoDefragment{On: h.oneIn(2)}
}

// addLevel13Fields fills in the fields that feature level 13 has added to older commands.
func (h *history) addLevel13Fields(b membership.Body) {
	switch c := b.(type) {
	case *membership.Create:
		c.NotStrict, c.Identity.Physical4K = h.oneIn(2), h.oneIn(2)
	case *membership.HostAdd:
		c.Revoke = c.Replace
	case *membership.NodeInvite:
		c.Reusable = true
	case *membership.RepositorySet:
		c.Repository.DailySlices = h.r.IntN(3) - 1
		c.Repository.ID = pick(h.r, []string{"", "id0"})
	case *membership.RepositoryFail:
		c.Outage = true
	case *membership.BackupSchedule:
		c.Start = "02:30"
	case *membership.BackupBegin:
		c.RepositoryID = fmt.Sprint("id", h.r.IntN(8)/7)
	case *membership.BackupProgress:
		c.Waiting = "unreachable"
	case *membership.BackupEnd:
		c.NoSpace = c.Error != ""
		c.SlicesRead, c.SlicesLeft = uint16(h.r.IntN(2000)), uint16(h.r.IntN(2))
	case *membership.BackupUpdate:
		c.Verified = true
	case *membership.RestoreProgress:
		c.Claim.Waiting = "unreachable"
	}
}
