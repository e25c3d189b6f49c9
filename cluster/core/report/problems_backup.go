package report

import (
	"cmp"
	"fmt"
	"slices"

	"clade/cluster/api"
	"clade/cluster/refusal"
	"clade/membership"
)

// backupProblems reports backups that are overdue (B14), damaged or failing.
func backupProblems(w *View, out *Status) {
	for _, r := range w.State.Backups().Repositories {
		if r.Suspended && !r.ReadOnly {
			out.notice("backup-suspended-"+r.Name,
				"unless this is a drill: "+refusal.Command("backup", "repository", "resume", r.Name),
				"no backups are written to repository %s, because the cluster was recovered", r.Name)
		}
		repositoryNotices(w, out, r.Name)
	}
	agentNotice(w, out)
	for _, row := range w.State.Backups().AllSeries() {
		if row.Idle != nil || (row.Group != 0 && len(row.Volumes(w.State)) == 0) { // no volume lists it
			x := SeriesOf(w.State, row, w.clock())
			verificationProblems(out, &x, "series-"+x.ID, cmp.Or(x.Volume, x.Group))
		}
	}
	for i := range out.Volumes {
		v := &out.Volumes[i]
		for k := range v.Backups {
			x := &v.Backups[k]
			if g := w.State.Groups.Of(v.ID); x.Group == "" {
				seriesProblems(out, x, fmt.Sprint("volume-", uint64(v.ID)), "volume "+x.Volume, w.WallMs)
			} else if g.Volumes[0] == v.ID {
				seriesProblems(out, x, fmt.Sprint("group-", g.ID), "group "+x.Group, w.WallMs)
			}
		}
	}
}

func seriesProblems(out *Status, x *api.BackupSeries, id, subject string, nowMs int64) {
	key := id + "-" + x.Repository
	name := cmp.Or(x.Volume, x.Group)
	do := "agents try again automatically; for all series and their errors: clade backup schedule"
	if x.Error == "" && x.Paused == "" && x.Running == nil && !x.Queued {
		do = "check the nodes' clocks, and that an agent runs: systemctl status clade-backup-agent"
	}
	switch {
	case x.Overdue:
		known := *x
		known.Overdue = false
		out.add("backup-overdue-"+key, do, "backup overdue for %s in repository %s: %s",
			subject, x.Repository, BackupText(&known, nowMs)).among("backups to "+x.Repository+" are overdue", name)
	case x.Error != "" && x.Paused == "" && x.Keep != api.BackupKeep{}:
		out.notice("backup-failing-"+key, do, "the backup of %s to repository %s is failing: %s",
			subject, x.Repository, x.Error).after(passingNs).among("backups to "+x.Repository+" are failing", name)
	case x.Running != nil && x.Running.Waiting != "":
		out.notice("backup-waiting-"+key, do, "the backup of %s to repository %s is waiting: %s",
			subject, x.Repository, x.Running.Waiting).
			after(hourNs).among("backups to "+x.Repository+" are waiting", name)
	}
	verificationProblems(out, x, key, subject)
}

// verificationProblems last until a verification finds them gone, or they are acknowledged (B28).
func verificationProblems(out *Status, x *api.BackupSeries, key, subject string) {
	name := cmp.Or(x.Volume, x.Group)
	if x.VerifyError != "" {
		out.add("backup-unverified-"+key, "agents try again automatically; to verify now: "+
			refusal.Command("backup", "verify", "--from", x.Repository, "--series", x.ID),
			"the verification of the backups of %s in repository %s has failed: %s",
			subject, x.Repository, x.VerifyError).among("series in "+x.Repository+" cannot be verified", name)
	}
	if x.Damage.Backups <= x.Acknowledged {
		return
	}
	detail := "the newest is intact"
	if x.Idle {
		detail = "they belong to the idle series " + x.ID
	} else if x.Damage.Newest {
		detail = "so is the newest, which an agent will replace"
	}
	out.add("backup-damaged-"+key, "check the repository's storage, and see: "+
		refusal.Command("backup", "list", "--from", x.Repository)+"; then delete the damaged backups, or accept "+
		"the loss: "+refusal.Command("backup", "acknowledge", x.ID),
		"backups of %s in repository %s are damaged or missing (%d); %s",
		subject, x.Repository, x.Damage.Backups, detail).among("series in "+x.Repository+" have damaged backups", name)
}

// repositoryNotices reports agents that cannot use a repository, and that nothing verifies it.
func repositoryNotices(w *View, out *Status, name string) {
	checks := RepositoryChecks(w.State, name)
	checks = slices.DeleteFunc(checks, func(x api.BackupRepositoryCheck) bool { return x.Error == "" })
	sameNode := func(a, b api.BackupRepositoryCheck) bool { return a.Node == b.Node }
	for _, x := range slices.CompactFunc(checks, sameNode) {
		out.notice("backup-agent-"+x.Node+"-"+name, "correct that, then: "+
			refusal.Command("backup", "repository", "check", name),
			"the backup agent of node %s cannot use repository %s: %s", x.Node, name, x.Error).after(passingNs).
			among("backup agents cannot use repository "+name, x.Node)
	}
	neglected := func(x *membership.Series) bool {
		return x.Repository == name && x.VerifyOverdue(w.WallMs) && !x.Claim.Held(w.State)
	}
	if b := w.State.Backups(); b.Writable(name) == nil && slices.ContainsFunc(b.AllSeries(), neglected) {
		out.notice("backup-verification-late-"+name, "check that an agent runs: systemctl status clade-backup-agent",
			"backups in repository %s have not been verified for over two days", name)
	}
}

// agentNotice reports that nothing can run the backup schedules, long before a backup is overdue.
func agentNotice(w *View, out *Status) {
	b := w.State.Backups()
	scheduled := slices.ContainsFunc(b.Schedules, func(c membership.BackupSchedule) bool {
		return !c.Keep.Off() && b.Writable(c.Repository) == nil
	})
	hasAgent := func(h Heard) bool { return h.Said != nil && w.Up(h.Node) && !h.Said.NoBackupAgent }
	if scheduled && out.Leader != 0 && !slices.ContainsFunc(w.Heard, hasAgent) {
		out.notice("backup-agents", "on a node: systemctl start clade-backup-agent",
			"no backup agent is running, so no backups are made").after(passingNs)
	}
}
