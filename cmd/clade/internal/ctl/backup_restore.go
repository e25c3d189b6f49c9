package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/restore"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

type restoreFlags struct {
	backupSource
	confirmation confirmation
	env          *commandEnv
	request      restore.Request
	access       accessFlags

	group, prefix string
	newName       string // of the volume or group
	labels        labelSelector
	all           bool
	since         sinceFlag

	claims bool
	csi    struct{ driver, storageClass, secret string }
}

func backupRestoreCommand(env *commandEnv) *cobra.Command {
	f := &restoreFlags{env: env}
	cmd := &cobra.Command{
		Use: "restore [VOLUME[@TIME]] [NEW]", Short: "Restore a volume, a group or a whole site into new volumes",
		Long: `Restore a volume, a group or a whole site into new thin volumes. Nothing is overwritten.

TIME selects the newest backup at or before that time or age. Give its zone, such as Z.
NEW defaults to the original name. The members of a group named NEW are called NEW-MEMBER.

A volume gets the original's properties, as far as they fit this cluster. --all also
restores shelves, addresses and schedules. The preview and the result list what differs.
Like any new volume, it admits no host by default. --hosts restores the attachments.

A volume is closed to hosts until it is complete. The command waits up to 15 minutes for a
repository that is unavailable. After an interruption, repeat the command to continue.`,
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
	fl.Var(&f.since, "since", "with --all or --label: omit backups older than this `time` or age, such as 7d")
	fl.StringVar(&f.prefix, "prefix", "", "put this before the original names")
	fl.StringVar(&f.request.Chosen.Layout, "layout", "", "layout of the new volumes (default: the original's)")
	fl.StringVar(&f.request.Chosen.Class, "class", "", "disk class of the new volumes (default: the original's)")
	fl.BoolVar(&f.request.Salvage, "salvage", false, salvageUsage)
	fl.BoolVar(&f.request.Hosts, "hosts", false, "also restore hosts and their attachments")
	fl.BoolVar(&f.request.NoShelves, "no-shelves", false, "do not add the original site's shelves, as in a drill")
	fl.BoolVar(&f.claims, "claims", false, "print Kubernetes manifests for the volumes that held claims")
	fl.StringVar(&f.csi.driver, "driver-name", "csi.clade", "with --claims: the name of the CSI driver")
	fl.StringVar(&f.csi.secret, "luks-secret", "luks", "with --claims: "+luksSecretHelp)
	fl.StringVar(&f.csi.storageClass, "storage-class", "",
		"with --claims: the storage class (default: the recorded one)")
	f.confirmation.add(cmd)
	fl.Lookup("dry-run").Usage = "show what would be restored, without reading the data"
	return cmd
}

func (f *restoreFlags) many() bool { return f.all || len(f.labels) > 0 }

func (f *restoreFlags) parse(cmd *cobra.Command, args []string) (err error) {
	switch {
	case f.claims && f.env.out.json:
		err = refusal.UsageError("--claims cannot be combined with --json")
	case f.request.Hosts && (f.access.access != "" || len(f.access.hosts) > 0):
		err = refusal.UsageError("--hosts cannot be combined with --access or --attach")
	case f.since.age < 0 || (!f.since.first.IsZero() && !f.many()):
		err = refusal.UsageError("--since needs a time or a positive duration, and --all or --label")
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
	return cmp.Or(err, f.access.enter(cmd, &f.request.Chosen))
}

func (f *restoreFlags) restore(cmd *cobra.Command, args []string) error {
	if err := f.parse(cmd, args); err != nil {
		return err
	}
	f.longJob = !f.confirmation.dryRun
	from, err := f.open(cmd.Context(), f.env.node, false)
	if err != nil {
		return err
	}
	defer f.env.node.backups().reportDamage(cmd, from)
	plan, err := f.plan(cmd, from)
	if err != nil {
		return err
	}
	viable := slices.ContainsFunc(plan.Jobs, func(j *restore.Job) bool { return j.Err == nil })
	preview := previewRestore(plan)
	if f.confirmation.dryRun && viable {
		return cmp.Or(f.env.out.dryRun(cmd, preview), f.failure(plan.Jobs))
	}
	for _, text := range plan.Warnings {
		warn(cmd, text)
	}
	if !viable {
		return f.failure(plan.Jobs)
	}
	if err := cli.Confirm(cmd, f.confirmation.yes || !f.many(), "%s", strings.Join(preview.Effects, "\n")); err != nil {
		return err
	}
	return f.run(cmd, plan, from)
}

func (f *restoreFlags) plan(cmd *cobra.Command, from *catalog) (*restore.Plan, error) {
	q := f.request
	q.Series = from.series
	q.Repository = restore.Location{URL: from.url, Endpoint: from.endpoint}
	q.Newest = f.query.Time == ""
	q.Exclusive = f.query.Volume != ""
	switch {
	case !f.many() || f.prefix != "":
	case len(f.labels) > 0 || f.query.Series != "":
		q.Scope = restore.PartOfSite
	default:
		q.Scope = restore.WholeSite
	}
	var notes []string
	var err error
	if q.Jobs, err = f.jobs(cmd, from, func(text string) { notes = append(notes, text) }); err != nil {
		for _, text := range notes {
			warn(cmd, text)
		}
		return nil, err
	}
	if err := f.env.node.needQuorum(cmd); err != nil { // the plan resumes or skips volumes by their names
		return nil, noAnswerIsUnreachable(err)
	}
	c, err := f.env.node.client()
	if err != nil {
		return nil, err
	}
	plan, err := restore.NewPlan(cmd.Context(), restore.Into(c), q)
	if err != nil {
		return nil, f.explain(err)
	}
	plan.Warnings = append(notes, plan.Warnings...)
	return plan, nil
}

func (f *restoreFlags) jobs(cmd *cobra.Command, from *catalog, note func(string)) ([]*restore.Job, error) {
	if f.many() {
		return f.siteJobs(cmd, from.series, note)
	}
	b, err := from.find(cmd, f.query, note)
	if err != nil {
		return nil, err
	}
	if f.query.Group != "" {
		return []*restore.Job{f.wholeJob(backup.Choice{Backup: b})}, nil
	}
	j := &restore.Job{Backup: b}
	j.Add(b.Volume(f.query.Volume), cmp.Or(f.newName, f.prefix+f.query.Volume))
	return []*restore.Job{j}, nil
}

func (f *restoreFlags) siteJobs(cmd *cobra.Command, all []backup.Series, note func(string)) (
	jobs []*restore.Job, _ error) {
	since := f.since.first
	runs := func(q backup.Query, since time.Time) string {
		chosen, _, _ := backup.Site(all, q, since) // finding none is a result too
		return strings.Join(cli.Texts(chosen, func(c backup.Choice) string { return c.Run }), " ")
	}
	err := cmp.Or(refuseZonelessQuery(cmd, f.query, func(q backup.Query) string { return runs(q, since) }),
		typedTime{"since", f.since.text, spanStart}.refuseZoneless(cmd, time.Now(),
			func(since time.Time) string { return runs(f.query, since) }))
	if err != nil {
		return nil, err
	}
	chosen, notes, err := backup.Site(all, f.query, since)
	if err != nil && f.prefix == "" {
		if status, unknown := f.env.node.current(cmd.Context()); unknown == nil {
			chosen, notes, err = backup.Site(restore.WithoutOwnBackups(all, status.Status), f.query, since)
		}
	}
	if err != nil {
		return nil, LocalError(err)
	}
	labeled := func(v backup.Volume) bool {
		matches, _ := f.labels.filter(cmd, []report.VolumeStatus{{Labels: v.Labels}}) // parse has checked the labels
		return len(matches) > 0
	}
	var unlabeled []string
	for _, c := range chosen {
		if c.Unreadable || slices.ContainsFunc(c.Volumes, labeled) {
			jobs = append(jobs, f.wholeJob(c))
		} else {
			unlabeled = append(unlabeled, c.Name())
		}
	}
	for _, text := range notes {
		note(text)
	}
	if len(unlabeled) > 0 {
		note("--label leaves out " + strings.Join(unlabeled, ", "))
	}
	if len(jobs) == 0 {
		return nil, refusal.Refuse(refusal.NotFound, "See: clade backup list", "the repository has no matching backup")
	}
	return jobs, nil
}

func (f *restoreFlags) wholeJob(c backup.Choice) *restore.Job {
	j := &restore.Job{Backup: c.Backup, Err: c.Err}
	if c.Group != "" {
		j.Group = cmp.Or(f.newName, f.prefix+c.Group)
	}
	j.AddAll(f.prefix)
	return j
}

func (f *restoreFlags) run(cmd *cobra.Command, plan *restore.Plan, from *catalog) error {
	ctx, stop := cli.Interruptible(cmd.Context())
	defer stop()
	out := &restorePrinter{cmd: cmd, w: cmd.OutOrStdout()}
	if f.claims || f.env.out.json {
		out.w = cmd.ErrOrStderr()
	}
	failure := f.explain(plan.Run(ctx, from, out.hooks()))
	var err error
	switch {
	case len(out.done) == 0:
	case f.claims:
		err = f.printClaims(cmd, out.done)
	case f.env.out.json && f.query.Volume != "":
		err = cli.PrintJSON(cmd.OutOrStdout(), out.done[0])
	case f.env.out.json:
		err = cli.PrintJSON(cmd.OutOrStdout(), out.done)
	}
	if ofJobs := f.failure(plan.Jobs); ofJobs != nil && failure != nil {
		return errors.Join(ofJobs, failure)
	}
	return cmp.Or(f.failure(plan.Jobs), failure, err, incomplete(out.done...))
}

// explain words the errors of requests to the node, unless the restore has done so.
func (f *restoreFlags) explain(err error) error {
	ofNode := errors.As(err, new(*api.Error)) || errors.As(err, new(*client.UnreachableError))
	if ofNode && !errors.As(err, new(*refusal.Failure)) {
		return f.env.node.explain(err)
	}
	return LocalError(err)
}

func (f *restoreFlags) failure(jobs []*restore.Job) error {
	failed := slices.DeleteFunc(slices.Clone(jobs), func(j *restore.Job) bool { return j.Err == nil })
	if len(jobs) == 1 || len(failed) == 0 {
		return f.explain(jobs[0].Err)
	}
	return refusal.Fail(refusal.Failed,
		"If you repeat the command, it continues where it has stopped. --prefix chooses other names.",
		"%d of %d backups cannot be restored:\n%s", len(failed), len(jobs),
		strings.Join(cli.Texts(failed, jobFailure), "\n"))
}

// printClaims relies on the newest backups coming first: a recreated claim had several volumes.
func (f *restoreFlags) printClaims(cmd *cobra.Command, restored []restore.Result) error {
	status, err := f.env.node.current(cmd.Context())
	if err != nil {
		return err
	}
	printed := map[[2]string]bool{}
	for _, r := range restored {
		v, err := findVolume(status, r.Address)
		if err != nil {
			return err
		}
		switch c, err := claimOf(v, f.csi.driver, f.csi.storageClass, f.csi.secret); {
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

// sinceFlag is a duration flag that also takes a time. The zero value is no limit.
type sinceFlag struct {
	text  string
	age   time.Duration
	first time.Time
}

func (*sinceFlag) Type() string     { return "duration" }
func (s *sinceFlag) String() string { return cmp.Or(s.text, "0s") }

func (s *sinceFlag) Set(text string) error {
	*s = sinceFlag{text: text}
	if age, err := time.ParseDuration(text); err == nil && age <= 0 {
		s.age = age
		return nil
	}
	span, err := timetext.Parse(text, time.Now().UTC())
	s.first = span.First
	return err
}
