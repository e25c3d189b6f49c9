package ctl

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// movesResult is what 'clade migration' and its subcommands print with --json.
type movesResult struct {
	report.Moving
	Moves []report.Move `json:"moves"`
}

func movesOf(s *report.LocalStatus) movesResult {
	return movesResult{s.Moving, append([]report.Move{}, s.Moves...)}
}

// NewMovesCommand returns 'clade migration'.
func NewMovesCommand() *cobra.Command {
	env := newCommandEnv()
	var wait bool
	list := withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) (err error) {
		if wait {
			if s, err = awaitMoves(cmd, env.node); err != nil {
				return err
			}
		}
		return env.out.print(cmd, movesOf(s), func(w io.Writer) { printMoveTable(w, s) })
	})
	yes, no := true, false
	pause := setMovingCommand(env, "pause", "Pause all migrations until 'clade migration resume', even across restarts",
		api.MigrationsUpdate{Paused: &yes, Fast: &no},
		"all migrations are paused, and keep their progress; to continue: clade migration resume")
	resume := setMovingCommand(env, "resume", "Run migrations at normal priority, below host I/O",
		api.MigrationsUpdate{Paused: &no, Fast: &no}, "migrations run at normal priority, below host I/O")
	fast := setMovingCommand(env, "fast", "Run the current migrations at full speed, at the expense of host I/O",
		api.MigrationsUpdate{Paused: &no, Fast: &yes}, fastText)
	pause.Aliases, resume.Aliases = []string{"stop"}, []string{"go"}
	cmd := env.group(&cobra.Command{
		Use: "migration", Aliases: []string{"migrations", "moves"},
		Short: "List, pause, resume or speed up data migrations",
		Long: `List, pause, resume or speed up data migrations.

Data is migrated online when a disk is replaced or evacuated, a node retires, a volume
gets other disks or another layout, a failed disk is rebuilt without a spare, or the
cluster rebalances. Migrations and rebuilds are throttled by their effect on hosts:
see 'clade migration priority'.`,
		Example: "  clade migration\n  clade migration pause\n  clade migration --wait",
	}, &cobra.Command{Use: "list", Short: "List data migrations", Args: cli.Args(cobra.NoArgs), RunE: list},
		pause, resume, fast, priorityCommand(env))
	cmd.RunE = list
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all migrations are complete; exit code 4 if one is blocked")
	return cmd
}

const fastText = "the current migrations run at full speed, which slows hosts down; " +
	"to give hosts priority again: clade migration resume"

func setMovingCommand(env *commandEnv, use, short string, change api.MigrationsUpdate, done string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := env.node.run(cmd.Context(), api.OpUpdateMigrations, change); err != nil {
				return err
			}
			s, err := env.node.Status(cmd.Context())
			if err != nil {
				return err
			}
			return env.out.print(cmd, movesOf(s), func(w io.Writer) {
				fmt.Fprintln(w, cli.Wrap(done, "  ", cli.Columns))
			})
		},
	}
}

// rebalancingSuspended is printed while a change of classes or racks keeps rebalancing from
// starting.
const rebalancingSuspended = "automatic rebalancing is suspended; to resume it: clade rebalance on"

// NewSpreadCommand returns 'clade rebalance'.
func NewSpreadCommand() *cobra.Command {
	env := newCommandEnv()
	var f moveFlags
	yes, no := true, false
	on := &cobra.Command{
		Use: "on", Short: "Turn automatic rebalancing on, and start now", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.request = func(c *client.Client, opt api.ActionOptions) error {
				return errorOf(c.Run(cmd.Context(), api.OpUpdateMigrations, opt, api.MigrationsUpdate{Rebalance: &yes}))
			}
			return f.run(cmd, env, &membership.SetMoving{Rebalance: &yes},
				func(m *report.Move) bool { return m.Reason == report.MoveSpread },
				"automatic rebalancing is on")
		},
	}
	f.add(on, "")
	cmd := env.group(&cobra.Command{
		Use: "rebalance", Aliases: []string{"spread"},
		Short: "Turn automatic rebalancing on or off",
		Long: `Turn automatic rebalancing on or off, or show whether it is on.

If the free space of nodes, or of the disks of a node, differs by more than 10 %, shards
are migrated until it differs by less than 3 %. Rebalancing starts 30 minutes after the
last disk was added or removed, or immediately with 'clade rebalance on'. Volumes that
were pinned with --disks stay where they are.

Rebalancing is on in new clusters. It may be off in upgraded ones, which do not know the
pinned volumes: pin those first, with 'clade volume migrate VOLUME --disks DISKS'.`,
		Example: "  clade rebalance on --dry-run\n  clade rebalance off",
	}, on, setMovingCommand(env, "off", "Turn automatic rebalancing off; new disks get only new data",
		api.MigrationsUpdate{Rebalance: &no}, "automatic rebalancing is off; migrated data stays where it is"))
	cmd.RunE = withStatus(env, func(cmd *cobra.Command, s *report.LocalStatus) error {
		return env.out.print(cmd, movesOf(s), func(w io.Writer) {
			if s.Moving.Held {
				fmt.Fprintln(w, rebalancingSuspended)
				return
			}
			fmt.Fprintf(w, "automatic rebalancing is %s\n", map[bool]string{true: "on", false: "off"}[s.Moving.Spread])
		})
	})
	return cmd
}

// printMoves writes the lines of the status.
func printMoves(w io.Writer, s *report.LocalStatus) {
	for i := range s.Moves {
		if i == 0 {
			fmt.Fprintln(w)
		} else if i == statusProblemsMax {
			fmt.Fprintf(w, "%d more migrations: see clade migration\n", len(s.Moves)-i)
			return
		}
		fmt.Fprintln(w, cli.Wrap(s.Moves[i].Text(), "  ", cli.Columns))
	}
}

// reasonWords translates the reasons whose JSON values differ from the documented terms.
var reasonWords = map[string]string{
	report.MoveHeal: "rebuild", report.MoveEmpty: "evacuate", report.MoveSpread: "rebalance", "room": "free space",
}

func printMoveTable(w io.Writer, s *report.LocalStatus) {
	if len(s.Moves) == 0 {
		fmt.Fprintln(w, "no migration is in progress")
	} else {
		tw := cli.PlainTable(w, "REASON", "WHAT", "DONE", "SPEED", "LEFT")
		for i := range s.Moves {
			m, speed, left := &s.Moves[i], "-", "waiting"
			if m.MiBPerSecond > 0 {
				speed = fmt.Sprintf("%.0f MiB/s", m.MiBPerSecond)
			}
			if m.Waits == "" {
				left = report.RoughDuration(m.LeftNs)
			}
			tw.AppendRow(table.Row{cmp.Or(reasonWords[m.Reason], m.Reason), m.What,
				report.Part(m.DoneMiB, m.TotalMiB), speed, left})
		}
		tw.Render()
	}
	for i := range s.Moves {
		if m := &s.Moves[i]; m.Waits != "" {
			fmt.Fprintln(w, cli.Wrap("the migration of "+m.What+" is waiting: "+m.Waits, "  ", cli.Columns))
		}
	}
	switch {
	case s.Moving.Stopped && len(s.Moves) == 0:
		fmt.Fprintln(w, "all migrations are paused; to continue: clade migration resume")
	case s.Moving.Fast:
		fmt.Fprintln(w, cli.Wrap(fastText, "  ", cli.Columns))
	}
}

// A move may be held for a moment, as while a node restarts. So may a node be silent.
const (
	movesHeldMax  = 30 * time.Second
	movesSayEvery = 10 * time.Second
)

// awaitMoves waits until nothing moves, and prints the progress from time to time.
func awaitMoves(cmd *cobra.Command, t *Target) (s *report.LocalStatus, err error) {
	defer t.notices.onInterrupt("The migrations continue. See: clade migration")()
	moved, printed := time.Now(), time.Now()
	poll.Until(cmd.Context(), poll.Forever, func() bool {
		s, err = t.Status(cmd.Context())
		if err == nil && len(s.Moves) == 0 && !hasLeft(s) { // a node that lags may not know of a migration yet
			s, err = t.refreshed(cmd.Context(), s)
		}
		if err != nil || len(s.Moves) == 0 {
			return err == nil || time.Since(moved) > movesHeldMax
		}
		if time.Since(printed) >= movesSayEvery {
			printed = time.Now()
			fmt.Fprintln(cmd.ErrOrStderr(), s.Moves[0].Text())
		}
		if slices.ContainsFunc(s.Moves, func(m report.Move) bool { return !m.Held }) {
			moved = time.Now()
		} else if s.Moving.Stopped || time.Since(moved) > movesHeldMax {
			err = refusal.Fail(refusal.Refused, "See: clade status",
				"the migration of %s is blocked: %s", s.Moves[0].What, s.Moves[0].Waits)
		}
		return err != nil
	})
	return s, cmp.Or(cmd.Context().Err(), err)
}

// hasLeft reports whether the node that answers has left the cluster, so that it cannot catch up.
func hasLeft(s *report.LocalStatus) bool {
	if self := s.Node(s.Self); self != nil {
		return self.Leaving
	}
	// A new node is not listed either, until it has caught up.
	return slices.ContainsFunc(s.Problems, func(p report.Problem) bool { return p.Key == report.RefusedKey })
}
