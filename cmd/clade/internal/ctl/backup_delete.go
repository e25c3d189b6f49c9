package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

// backupDeletion is one call of backup delete.
type backupDeletion struct {
	confirmation
	env *commandEnv
	cmd *cobra.Command

	row        api.BackupSeries
	repository *backup.Repository
	stored     backup.Series
}

func backupDeleteCommand(env *commandEnv) *cobra.Command {
	d := &backupDeletion{env: env}
	var group string
	var all bool
	d.cmd = d.add(&cobra.Command{
		Use: "delete [VOLUME@TIME]", Short: "Delete a backup", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Delete a backup. TIME is as clade backup list shows it. All other backups stay complete.

The newest backup is the base of the next one, so it goes only with all others, by --all.
For volumes that are no longer backed up, use clade backup prune.`,
		Example: `  clade backup delete db@2026-03-01T00:00:01.250Z --from off
  clade backup delete --group vm1 --all --from off`,
		RunE: func(cmd *cobra.Command, args []string) error {
			volume, volumeTime, _ := strings.Cut(cmp.Or(args...), "@")
			group, groupTime, _ := strings.Cut(group, "@")
			at := volumeTime + groupTime
			switch {
			case (volume == "") == (group == ""):
				return cli.WrongUsage(cmd, "give either a volume or --group")
			case all == (at != ""):
				return cli.WrongUsage(cmd, "give either NAME@TIME, as clade backup list shows it, or NAME and --all")
			}
			if err := d.find(volume, group); err != nil {
				return err
			}
			if all {
				return d.deleteAll()
			}
			return d.deleteOne(at)
		},
	})
	d.cmd.Flags().String("from", "", "repository (default: the only one)")
	d.cmd.Flags().StringVar(&group, "group", "", "delete a backup of this group, GROUP@TIME")
	d.cmd.Flags().BoolVar(&all, "all", false, "delete all backups of the volume or group, and end its schedule")
	return d.cmd
}

// find reads the series that the cluster writes for a volume or group.
func (d *backupDeletion) find(volume, group string) error {
	ctx := d.cmd.Context()
	repositories := d.env.node.repositories()
	from, err := repositories.choose(d.cmd, "from")
	if err != nil {
		return err
	}
	if d.repository, err = repositories.openChanged(d.cmd, from, api.BackupRepositoryUpdate{}); err != nil {
		return err
	}
	if volume != "" {
		if v, err := d.env.node.volumes().find(ctx, volume); err == nil { // it may be an address
			volume = v.Name
		}
	}
	rows, err := askCurrent(ctx, d.env.node, func(c *client.Client) ([]api.BackupSeries, error) {
		return c.Backups().Series(ctx)
	})
	if err != nil {
		return err
	}
	i := slices.IndexFunc(rows, func(x api.BackupSeries) bool {
		return x.Repository == from && x.Volume == volume && x.Group == group
	})
	if i < 0 {
		return refusal.Refuse(refusal.NotFound,
			"For a group's backups, use --group. For idle series: clade backup prune --help",
			"repository %s has no active series of %q", from, volume+group)
	}
	d.row = rows[i]
	if d.row.Restoring {
		return refusal.Refuse(refusal.InUse, "Try again when it has finished. One that was killed counts for a day.",
			"a restore is reading these backups")
	}
	stored, err := d.repository.List(ctx, d.row.ID)
	if len(stored) == 1 {
		d.stored = stored[0]
	}
	return err
}

// check has the cluster check the deletion of a run, and refuses backups that are still locked.
func (d *backupDeletion) check(b backup.Backup) (api.BackupSpec, error) {
	spec := api.BackupSpec{Repository: d.row.Repository, Volume: d.row.Volume, Group: d.row.Group,
		Delete: cmp.Or(b.Run, d.row.LastRun)}
	if err := checkUnlocked(b); err != nil || d.row.LastRun == "" { // a first backup has failed
		return spec, err
	}
	trial := spec
	trial.DryRun = true
	return spec, d.env.node.do(func(c *client.Client) error {
		return errorOf(c.Backups().Request(d.cmd.Context(), trial))
	})
}

func checkUnlocked(b backup.Backup) error {
	if b.LockedUntil.After(time.Now()) {
		return refusal.Refuse(refusal.InUse, "", "object lock protects the backup %s@%s until at least %s",
			b.Name(), b.Stamp(), timetext.Local(b.LockedUntil.UnixMilli()))
	}
	return nil
}

func (d *backupDeletion) deleteOne(at string) error {
	name := d.row.Volume + d.row.Group + "@" + at
	i := slices.IndexFunc(d.stored.Backups, func(b backup.Backup) bool { return b.Stamp() == at || b.Run == at })
	if i < 0 {
		i = onlyBackupAt(d.stored.Backups, at)
	}
	if i < 0 {
		return refusal.Refuse(refusal.NotFound, "Give the exact time from: "+
			refusal.Command("backup", "list", "--from", d.row.Repository), "the active series has no backup %s", name)
	}
	b := d.stored.Backups[i]
	if b.Time.UnixMilli() == d.row.LastMs || i == len(d.stored.Backups)-1 {
		return refusal.Refuse(refusal.InUse, "Create another backup first, or delete all with --all.",
			"%s is the newest backup, which is the base of the next one", name)
	}
	spec, err := d.check(b)
	if err != nil {
		return err
	}
	planned := &api.Result{DryRun: true, Warnings: []string{}, Effects: []string{
		fmt.Sprintf("Backup %s will be permanently deleted from repository %s.", name, d.row.Repository)}}
	return d.perform(d.cmd, d.env, planned, func() (outcome, error) {
		return outcome{map[string]any{"backup": name, "deleted": true}, "backup " + name + " is deleted"},
			errorOf(requestRun(d.cmd, d.env.node, spec, true))
	})
}

// deleteAll removes the row first, so that no run builds on objects that are being deleted.
func (d *backupDeletion) deleteAll() error {
	ctx := d.cmd.Context()
	backups := d.env.node.backups()
	if err := cmp.Or(errorOf(d.check(d.stored.Newest())), backups.endSeries(ctx, &d.row, true)); err != nil {
		return err
	}
	what := fmt.Sprintf("backups of %s (%d)", subjectText(&d.row), len(d.stored.Backups))
	planned := &api.Result{DryRun: true, Warnings: []string{}, Effects: []string{"All " + what +
		" will be permanently deleted from repository " + d.row.Repository + ", and no more will be taken."}}
	return d.perform(d.cmd, d.env, planned, func() (outcome, error) {
		if err := backups.endSeries(ctx, &d.row, false); err != nil {
			return outcome{}, err
		}
		return outcome{map[string]any{"series": d.row.ID, "deleted": true}, "all " + what + " are deleted"},
			backups.deleteSeries(ctx, d.repository, d.row.ID, true)
	})
}
