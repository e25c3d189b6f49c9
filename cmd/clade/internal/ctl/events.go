package ctl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/events"
	"clade/cluster/refusal"
	"clade/cluster/timetext"
	"clade/cmd/clade/internal/cli"
)

const (
	// followBacklog is how many earlier events --follow prints by default.
	followBacklog = 20
)

// NewEventsCommand returns 'clade events'.
func NewEventsCommand() *cobra.Command {
	env := newCommandEnv()
	var q api.EventQuery
	var follow bool
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show the history of commands, failovers, problems and deletions",
		Long: `Show what has happened in the cluster, the oldest event first.

Every node keeps the newest 100,000 events of the whole cluster, also across restarts, and answers
without a quorum. Times are in this machine's time zone, as is a --since without a zone. With
--follow, --json prints one event per line instead of an array.`,
		Example: `  clade events --since 12h --severity warning
  clade events --volume db --kind failover,handoff
  clade events --follow --json`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := completeEventQuery(cmd, &q, follow); err != nil {
				return err
			}
			if follow {
				return followEvents(cmd, env, q)
			}
			return listEvents(cmd, env, q)
		},
	}
	env.addFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&q.Since, "since", "", "an age or a time: 90m, 7d, 03:00, 2026-12-24")
	f.StringVar(&q.Volume, "volume", "", "only this volume, which may have been deleted")
	f.StringVar(&q.Node, "node", "", "only this node and its disks")
	f.StringVar(&q.Severity, "severity", "", "the lowest severity: info, warning or error")
	f.StringVar(&q.Kind, "kind", "", "only these kinds, as in command,failover,problem")
	f.IntVarP(&q.Limit, "limit", "n", 0, "number of events (default: all; 20 with --follow)")
	f.BoolVarP(&follow, "follow", "f", false, "keep printing new events until interrupted")
	return cmd
}

// completeEventQuery checks the flags, and turns them into what the API takes.
func completeEventQuery(cmd *cobra.Command, q *api.EventQuery, follow bool) error {
	for _, name := range []string{"since", "volume", "node", "severity", "kind"} {
		if f := cmd.Flag(name); f.Changed && f.Value.String() == "" {
			return refusal.UsageError("--%s is empty", name)
		}
	}
	q.Severity, q.Kind = strings.ToLower(q.Severity), strings.ToLower(q.Kind)
	if q.Severity == "warn" {
		q.Severity = api.SeverityWarning
	}
	if q.Severity != "" && !slices.Contains(events.Severities, q.Severity) {
		return refusal.UsageError("--severity must be info, warning or error, not %.40q", q.Severity)
	}
	if q.Since != "" {
		since, err := timetext.Parse(q.Since, time.Now())
		if err != nil {
			return refusal.UsageError("--since: %w", err)
		}
		q.Since = since.First.Format(time.RFC3339Nano)
	}
	switch {
	case cmd.Flag("limit").Changed && q.Limit < 1:
		return refusal.UsageError("--limit must be at least 1")
	case follow && q.Since == "":
		q.Limit = cmp.Or(q.Limit, followBacklog)
	}
	q.Limit = min(cmp.Or(q.Limit, api.EventsMax), api.EventsMax)
	return nil
}

func listEvents(cmd *cobra.Command, env *commandEnv, q api.EventQuery) error {
	var list *api.EventList
	if err := env.node.request(func(c *client.Client) (err error) {
		list, err = c.Events().List(cmd.Context(), q)
		return err
	}); err != nil {
		return err
	}
	return env.out.print(cmd, list.Events, func(w io.Writer) {
		if len(list.Events) == 0 {
			fmt.Fprintln(w, "no events")
		}
		for i := range list.Events {
			fmt.Fprintln(w, eventLine(&list.Events[i]))
		}
	})
}

func followEvents(cmd *cobra.Command, env *commandEnv, q api.EventQuery) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	c, err := env.node.client()
	if err != nil {
		return err
	}
	w := cmd.OutOrStdout()
	lines := json.NewEncoder(w)
	lines.SetEscapeHTML(false)
	emit := func(e api.Event) error {
		if env.out.json {
			return lines.Encode(e)
		}
		_, err := fmt.Fprintln(w, eventLine(&e))
		return err
	}
	interrupted := func(err error) { fmt.Fprintf(cmd.ErrOrStderr(), "waiting for the node to answer again: %v\n", err) }
	err = c.Events().Follow(ctx, q, emit, interrupted)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // an interrupt is how following ends
	}
	return env.node.explain(err)
}

func eventLine(e *api.Event) string {
	return fmt.Sprintf("%s  %-7s  %-14s  %s", timetext.Exact(time.UnixMilli(e.TimeMs)), e.Severity, e.Kind,
		e.Message)
}
