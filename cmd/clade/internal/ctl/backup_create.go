package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/backup/agent"
	"clade/cluster/client"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

const (
	// otherAgentsWait is how long other agents get to claim a request after one has failed.
	otherAgentsWait = 7 * time.Second
	// claimWait is how long a request waits while no agent is known to exist.
	claimWait = 15 * time.Second
	// hungAgentWait is longer than an agent waits for a repository.
	hungAgentWait = time.Minute
)

func backupCreateCommand(env *commandEnv) *cobra.Command {
	var spec api.BackupSpec
	var noWait bool
	cmd := &cobra.Command{
		Use: "create [VOLUME]", Short: "Back up a volume or a group now", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Back up a volume or a group now. The backup is crash-consistent, and stays until it is
deleted. Only the changes since the last backup are uploaded, so the volume keeps that
backup's snapshot; clade backup schedule --off releases it.

An agent does the work, and continues if this command is interrupted. If no agent runs on
this node, the command does the work itself.`,
		Example: "  clade backup create db --to off\n  clade backup create --group vm1 --to nas --full",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			spec.Volume = cmp.Or(args...)
			if (spec.Volume == "") == (spec.Group == "") {
				return cli.WrongUsage(cmd, "give either a volume or --group")
			}
			if spec.Repository, err = env.node.repositories().choose(cmd, "to"); err != nil {
				return noAnswerIsUnreachable(err)
			}
			x, err := requestRun(cmd, env.node, spec, !noWait)
			if err != nil {
				return err
			}
			return env.out.print(cmd, x, func(w io.Writer) { printCreatedBackup(w, x) })
		},
	}
	cmd.Flags().String("to", "", "repository (default: the only one)")
	cmd.Flags().StringVar(&spec.Group, "group", "", "back up this volume group, with write-order consistency")
	cmd.Flags().BoolVar(&spec.Full, "full", false, "upload all data again")
	cli.WaitFlags(cmd, &noWait, "the backup is complete")
	return cmd
}

func printCreatedBackup(w io.Writer, x *api.BackupSeries) {
	if !x.Request.Ended {
		fmt.Fprintf(w, "a backup of %s is requested; for its progress: clade backup schedule\n", subjectText(x))
		return
	}
	kind := "incremental"
	if x.Full && x.Group != "" {
		kind = "full for at least one member"
	} else if x.Full {
		kind = "full"
	}
	fmt.Fprintf(w, "backed up %s@%s to %s: %s, %s read, %s uploaded\n", cmp.Or(x.Volume, x.Group),
		timetext.Exact(time.UnixMilli(x.LastMs).UTC()), x.Repository, kind,
		humanize.IBytes(x.ReadBytes), humanize.IBytes(x.UploadedBytes))
}

// requestRun asks the agents for a run, and returns its series.
func requestRun(cmd *cobra.Command, t *Target, spec api.BackupSpec, wait bool) (*api.BackupSeries, error) {
	ctx, stop := cli.Interruptible(cmd.Context())
	var own sync.WaitGroup
	defer own.Wait()
	defer stop()
	c, err := t.client()
	if err != nil {
		return nil, err
	}
	w := &runWaiter{target: t, backups: c.Backups(), out: cmd.ErrOrStderr(), patience: hungAgentWait}
	agents, err := askCurrent(ctx, t, func(c *client.Client) (api.BackupAgents, error) {
		return c.Backups().Agents(ctx)
	})
	if err != nil {
		return nil, noAnswerIsUnreachable(err)
	}
	w.oldErrorMs = w.repository(ctx, spec.Repository).ErrorMs
	w.series, err = w.backups.Request(ctx, spec)
	switch {
	case err != nil:
		return nil, t.explain(err)
	case agents.Connected > 0:
	case wait && t.addr == "":
		fmt.Fprintln(w.out, "no backup agent runs on this node, so this command acts as one")
		a := &agent.Agent{Client: c, Log: slog.New(slog.DiscardHandler), Request: w.series.Request.ID}
		own.Go(func() { a.Run(ctx) })
	default:
		warn(cmd, "no backup agent runs on this node, so the request needs one on another node")
		w.patience = claimWait
	}
	if wait {
		err = w.wait(ctx)
	}
	return w.series, err
}

// runWaiter follows a request until it has ended.
type runWaiter struct {
	target     *Target
	backups    client.Backups
	out        io.Writer
	series     *api.BackupSeries
	oldErrorMs int64         // of the repository, before the request
	patience   time.Duration // while no run uses the repository
}

func (w *runWaiter) wait(ctx context.Context) error {
	id := fmt.Sprint(w.series.Request.ID)
	printedAt := time.Now()
	heard := time.Now()
	busyAt := time.Now()
	for printed := ""; poll.Sleep(ctx, 200*time.Millisecond); {
		x, err := w.backups.OneSeries(ctx, id)
		switch {
		case client.Temporary(err) && time.Since(heard) < nodeSilenceMax:
			continue
		case err != nil:
			return fmt.Errorf("the outcome is unknown: %w", w.target.explain(err))
		}
		w.series = x
		heard = time.Now()
		switch {
		case x.Request.Error != "":
			return refusal.Fail(refusal.Failed, "", "%s", x.Request.Error)
		case x.Request.Ended:
			return nil
		case time.Since(printedAt) < progressInterval:
			continue
		}
		line, busy := w.progress(ctx)
		r := w.repository(ctx, x.Repository)
		if busy {
			busyAt = time.Now()
		} else if cause := w.outage(r); cause != "" && time.Since(busyAt) < backup.OutageMax {
			line = "waiting: " + cause
			w.patience = backup.OutageMax // the error may be cleared before this request has its turn
		} else if err := w.giveUp(ctx, r, time.Since(busyAt)); err != nil {
			return err
		}
		if line != printed {
			fmt.Fprintf(w.out, "%s: %s\n", subjectText(x), line)
		}
		printed, printedAt = line, time.Now()
	}
	return refusal.Fail(refusal.Failed, "An agent may still finish it. See: clade backup schedule", "interrupted")
}

// progress describes the request, and reports whether agents are working on it or ahead of it.
func (w *runWaiter) progress(ctx context.Context) (line string, busy bool) {
	if r := w.series.Running; r != nil && r.Waiting != "" {
		return "waiting: " + r.Waiting, true
	}
	if r := w.series.Running; r != nil && w.series.Request.Begun {
		if r.TotalBytes == 0 {
			return "running on " + r.Node, true
		}
		return bar(int(r.DoneBytes>>20), int(r.TotalBytes>>20), 30), true
	}
	if r := w.series.Running; r != nil && r.TotalBytes > 0 {
		return "waiting for a " + r.Kind + " run " + bar(int(r.DoneBytes>>20), int(r.TotalBytes>>20), 30), true
	}
	all, _ := w.backups.Series(ctx) // the next request of wait reports a failure
	ahead := func(x api.BackupSeries) bool {
		return x.Repository == w.series.Repository && x.ID != w.series.ID && x.Running != nil
	}
	if w.series.Running != nil || slices.ContainsFunc(all, ahead) {
		return "waiting for other runs", true
	}
	return "waiting for an agent", false
}

// outage describes a temporary failure that an agent has met since the request, or returns "".
func (w *runWaiter) outage(r api.BackupRepository) string {
	if r.ErrorMs == w.oldErrorMs || !r.Outage {
		return ""
	}
	return fmt.Sprintf("repository %s cannot be used %s", r.Name, r.Error)
}

// giveUp returns an error, and withdraws the request, once it is clear that no agent will serve it.
func (w *runWaiter) giveUp(ctx context.Context, r api.BackupRepository, idle time.Duration) error {
	x := w.series
	failed := r.Error != "" && r.ErrorMs != w.oldErrorMs
	if idle < otherAgentsWait || (idle < w.patience && !failed) {
		return nil
	}
	now, err := w.backups.UpdateSeries(ctx, x.ID, api.BackupSeriesUpdate{Cancel: x.Request.ID})
	switch {
	case err != nil || now.Request.Begun != x.Request.Begun:
		return w.target.explain(err)
	case r.Error != "":
		return refusal.Fail(refusal.Failed, "", "repository %s cannot be used %s", r.Name, r.Error)
	}
	return refusal.Fail(refusal.Failed,
		"Start one on a node: systemctl start clade-backup-agent, or: clade backup agent",
		"no backup agent is serving the request")
}

// repository returns the zero value if the repository is unknown.
func (w *runWaiter) repository(ctx context.Context, name string) api.BackupRepository {
	list, _ := w.backups.Repositories(ctx) // the next request reports a failure
	if i := slices.IndexFunc(list, func(r api.BackupRepository) bool { return r.Name == name }); i >= 0 {
		return list[i]
	}
	return api.BackupRepository{}
}
