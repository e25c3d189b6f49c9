package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

type restoreFlags struct {
	backupSource
	confirmation
	restorer restorer
	access   accessFlags

	group, prefix string
	newName       string // of the volume or group
	labels        labelSelector
	all           bool
	since         time.Duration

	claims               bool
	driver, storageClass string
}

func backupRestoreCommand(t *Target) *cobra.Command {
	f := &restoreFlags{restorer: restorer{t: t}}
	cmd := &cobra.Command{
		Use: "restore [VOLUME[@TIME]] [NEW]", Short: "Restore a volume, a group or a whole site into new volumes",
		Long: `Restore a volume, a group or a whole site into new thin volumes. Nothing is overwritten.

TIME selects the newest backup at or before that time, in UTC. NEW defaults to the original
name. The members of a group named NEW are called NEW-MEMBER.

A volume gets the original's labels and QoS limit, and its layout and class if they fit.
If the original was not open to all hosts, it admits none. It is closed to hosts until it
is complete. After a failure, repeat the command: finished volumes are skipped.`,
		Example: `  clade backup restore db@2026-03-01 db2 --from off
  clade backup restore --group pg pg2 --from off
  clade backup restore --all --from /mnt/nas/clade --key-file nas.key`,
		Args: cli.Args(cobra.MaximumNArgs(2)),
		RunE: f.restore,
	}
	f.backupSource.add(cmd)
	f.labels.add(cmd)
	f.access.add(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.group, "group", "", "restore this group: GROUP[@TIME]")
	fl.BoolVar(&f.all, "all", false, "restore all volumes and groups, including deleted ones")
	fl.StringVar(&f.query.Time, "at", "", "restore the newest backups at or before this time")
	fl.DurationVar(&f.since, "since", 0, "with --all or --label: omit backups older than this, such as 7d")
	fl.StringVar(&f.prefix, "prefix", "", "put this before the original names")
	fl.StringVar(&f.restorer.chosen.Layout, "layout", "", "layout of the new volumes (default: the original's)")
	fl.StringVar(&f.restorer.chosen.Class, "class", "", "disk class of the new volumes (default: the original's)")
	fl.BoolVar(&f.restorer.salvage, "salvage", false, salvageUsage)
	fl.BoolVar(&f.claims, "claims", false, "print Kubernetes manifests for the volumes that held claims")
	fl.StringVar(&f.driver, "driver-name", "csi.clade", "with --claims: the name of the CSI driver")
	fl.StringVar(&f.storageClass, "storage-class", "", "with --claims: the storage class (default: the recorded one)")
	f.confirmation.add(cmd)
	fl.Lookup("dry-run").Usage = "show what would be restored, without reading the data"
	return cmd
}

func (f *restoreFlags) many() bool { return f.all || len(f.labels) > 0 }

func (f *restoreFlags) parse(cmd *cobra.Command, args []string) (err error) {
	switch {
	case f.claims && f.restorer.t.JSON:
		err = refusal.UsageError("--claims cannot be combined with --json")
	case f.since < 0 || (f.since > 0 && !f.many()):
		err = refusal.UsageError("--since needs a positive duration, and --all or --label")
	case f.many() && f.group == "" && len(args) == 0:
		if _, err = f.labels.filter(cmd, nil); err == nil && f.query.Time != "" {
			err = LocalError(errorOf(backup.ParseTime(f.query.Time)))
		}
	case !f.many() && f.group != "" && len(args) <= 1:
		f.newName = strings.Join(args, "")
		err = f.selectName(&f.query.Group, f.group)
	case !f.many() && f.group == "" && len(args) > 0:
		f.newName = strings.Join(args[1:], "")
		err = f.selectName(&f.query.Volume, args[0])
	default:
		err = refusal.UsageError("name one volume, or use one of --group, --label and --all")
	}
	return cmp.Or(err, f.access.enter(cmd, &f.restorer.chosen))
}

func (f *restoreFlags) restore(cmd *cobra.Command, args []string) (err error) {
	if err := f.parse(cmd, args); err != nil {
		return err
	}
	r := &f.restorer
	r.warn = func(text string) { warn(cmd, text) }
	r.progress = func(title string) (func(backup.Progress), func()) { return showTransfer(cmd, title) }
	if r.catalog, err = f.open(cmd.Context(), r.t, false); err != nil {
		return err
	}
	jobs, err := f.jobs(cmd)
	if err != nil {
		return err
	}
	plan := &api.Result{DryRun: true, Warnings: []string{}}
	for _, j := range jobs {
		if j.err == nil {
			j.err = r.check(cmd.Context(), j)
		}
		plan.Effects = append(plan.Effects, j.effects()...)
	}
	if !slices.ContainsFunc(jobs, func(j *restoreJob) bool { return j.err == nil }) {
		return restoreFailure(jobs)
	}
	if f.dryRun {
		return cmp.Or(r.t.printDryRun(cmd, plan), restoreFailure(jobs))
	}
	if err := cli.Confirm(cmd, f.yes || !f.many(), "%s", strings.Join(plan.Effects, "\n")); err != nil {
		return err
	}
	ctx, stop := cli.Interruptible(cmd.Context())
	defer stop()
	return f.runAll(ctx, cmd, jobs)
}

func (f *restoreFlags) jobs(cmd *cobra.Command) (jobs []*restoreJob, _ error) {
	r := &f.restorer
	if f.query.Volume != "" {
		j, err := r.volumeJob(f.query, cmp.Or(f.newName, f.prefix+f.query.Volume))
		return []*restoreJob{j}, err
	}
	if f.query.Group != "" {
		b, err := r.catalog.find(f.query, r.warn)
		return []*restoreJob{f.wholeJob(backup.Choice{Backup: b})}, err
	}
	var since time.Time
	if f.since > 0 {
		since = time.Now().Add(-f.since)
	}
	chosen, notes, err := backup.Site(r.catalog.series, f.query, since)
	if err != nil {
		return nil, LocalError(err)
	}
	for _, note := range notes {
		r.warn(note)
	}
	labeled := func(v backup.Volume) bool {
		matches, _ := f.labels.filter(cmd, []report.VolumeStatus{{Labels: v.Labels}}) // parse has checked the labels
		return len(matches) > 0
	}
	for _, c := range chosen {
		if c.Unreadable || slices.ContainsFunc(c.Volumes, labeled) {
			jobs = append(jobs, f.wholeJob(c))
		}
	}
	if len(jobs) == 0 {
		return nil, refusal.Refuse(refusal.NotFound, "See: clade backup list", "the repository has no matching backup")
	}
	return jobs, nil
}

func (f *restoreFlags) wholeJob(c backup.Choice) *restoreJob {
	j := &restoreJob{backup: c.Backup, err: c.Err}
	if c.Group != "" {
		j.group = cmp.Or(f.newName, f.prefix+c.Group)
	}
	prefix := f.prefix
	if prefix == "" && j.group != c.Group {
		prefix = j.group + "-"
	}
	for i, v := range c.Volumes {
		j.add(&c.Volumes[i], prefix+v.Name)
	}
	return j
}

func (j *restoreJob) failure() string {
	cause, _, _ := strings.Cut(j.err.Error(), "\n")
	return fmt.Sprintf("cannot restore %s: %s", cmp.Or(j.backup.Name(), "a series"), cause)
}

func (j *restoreJob) effects() []string {
	if j.err != nil {
		return []string{j.failure()}
	}
	lines := cli.Texts(j.members, func(m *restoreMember) string {
		if m.Skipped {
			return fmt.Sprintf("This skips %s, which is already restored.", m.Name)
		}
		return fmt.Sprintf("This restores %s@%s (%s old, %s of data) as %s.", m.Source, m.Time, backupAge(j.backup),
			humanize.IBytes(m.DataBytes), m.Name)
	})
	if j.backup.Damage != "" {
		lines = append(lines, "That may fail: "+j.backup.Damage+".")
	}
	return lines
}

// runAll continues after a failure.
func (f *restoreFlags) runAll(ctx context.Context, cmd *cobra.Command, jobs []*restoreJob) error {
	r := &f.restorer
	w := cmd.OutOrStdout()
	if f.claims || r.t.JSON {
		w = cmd.ErrOrStderr()
	}
	for _, j := range jobs {
		defer r.t.pinBackup(ctx, j.backup)()
	}
	var done []restoredVolume
	for _, j := range jobs {
		if j.err = cmp.Or(j.err, context.Cause(ctx)); j.err == nil {
			j.err = r.run(ctx, j)
		}
		for _, m := range j.members {
			if j.err != nil {
				m.printGaps(w) // a repeated command may skip this volume
				continue
			}
			done = append(done, m.restoredVolume)
			m.print(w)
		}
	}
	var err error
	switch {
	case len(done) == 0:
	case f.claims:
		err = f.printClaims(cmd, done)
	case r.t.JSON && jobs[0].single:
		err = cli.PrintJSON(cmd.OutOrStdout(), done[0])
	case r.t.JSON:
		err = cli.PrintJSON(cmd.OutOrStdout(), done)
	}
	return cmp.Or(restoreFailure(jobs), err)
}

func restoreFailure(jobs []*restoreJob) error {
	failed := slices.DeleteFunc(slices.Clone(jobs), func(j *restoreJob) bool { return j.err == nil })
	if len(jobs) == 1 || len(failed) == 0 {
		return jobs[0].err
	}
	return refusal.Fail(refusal.Failed, "If you repeat the command, it skips finished volumes. --prefix chooses other names.",
		"%d of %d backups cannot be restored:\n%s", len(failed), len(jobs),
		strings.Join(cli.Texts(failed, (*restoreJob).failure), "\n"))
}

func (r *restoredVolume) print(w io.Writer) {
	if r.Skipped {
		fmt.Fprintf(w, "skipped %s (%s): it was restored earlier, and keeps any later writes\n", r.Name, r.Address)
		return
	}
	text := fmt.Sprintf("restored %s@%s as %s (%s), %s, layout %s", r.Source, r.Time, r.Name, r.Address,
		humanize.IBytes(r.SizeBytes), r.Layout)
	if r.Group != "" {
		text += ", in group " + r.Group
	}
	if r.Access == api.AccessNobody {
		text += "\n  it admits no host yet: " + refusal.Command("volume", "attach", r.Name, "HOST")
	}
	fmt.Fprintln(w, text)
	r.printGaps(w)
}

// printClaims relies on the newest backups coming first: a recreated claim had several volumes.
func (f *restoreFlags) printClaims(cmd *cobra.Command, restored []restoredVolume) error {
	status, err := f.restorer.t.Status(cmd.Context())
	if err != nil {
		return err
	}
	printed := map[[2]string]bool{}
	for _, r := range restored {
		v, err := findVolume(status, r.Address)
		if err != nil {
			return err
		}
		switch c, err := claimOf(v, f.driver, f.storageClass); {
		case err != nil:
			warn(cmd, fmt.Sprintf("%s gets no manifest: %v", r.Name, err))
		case printed[[2]string{c.Namespace, c.Name}]:
			warn(cmd, fmt.Sprintf("%s gets no manifest: a newer backup holds the claim %s", r.Name, c.Name))
		default:
			printed[[2]string{c.Namespace, c.Name}] = true
			if err := manifests.Execute(cmd.OutOrStdout(), c); err != nil {
				return err
			}
		}
	}
	return nil
}
