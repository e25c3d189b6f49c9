package ctl

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// movesResult is what 'clade moves' and its subcommands print with --json.
type movesResult struct {
	report.Moving
	Moves []report.Move `json:"moves"`
}

func movesOf(s *runtime.Status) movesResult {
	return movesResult{s.Moving, append([]report.Move{}, s.Moves...)} // a node of a former release has none
}

// NewMovesCommand returns 'clade moves'.
func NewMovesCommand() *cobra.Command {
	var t Target
	var wait bool
	list := t.withStatus(func(cmd *cobra.Command, s *runtime.Status) (err error) {
		if wait {
			if s, err = t.awaitMoves(cmd); err != nil {
				return err
			}
		}
		return t.Print(cmd, movesOf(s), func(w io.Writer) { printMoveTable(w, s) })
	})
	yes, no := true, false
	cmd := t.group(&cobra.Command{
		Use:   "moves",
		Short: "List the data that are moving between disks; stop, resume or hurry them",
		Long: `List the data that are moving between disks; stop, resume or hurry them.

Data move while they are served: when a disk is replaced or emptied, a node retires,
a volume gets other disks, a lost disk is rebuilt without a spare, or data spread over
new disks. Requests of hosts go first, so a full disk may take days under load.`,
		Example: "  clade moves\n  clade moves stop\n  clade moves --wait",
	},
		&cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the moves", Args: cli.Args(cobra.NoArgs), RunE: list},
		setMovingCommand(&t, "stop", "Stop all moves until 'clade moves go', also over restarts", &membership.SetMoving{Stopped: &yes, Fast: &no},
			"all moves are stopped, and what has moved stays; to go on: clade moves go"),
		setMovingCommand(&t, "go", "Let moves go on, behind the requests of hosts", &membership.SetMoving{Stopped: &no, Fast: &no},
			"moves go on, behind the requests of hosts"),
		setMovingCommand(&t, "fast", "Let moves go as fast as they can until they have ended, at the cost of hosts",
			&membership.SetMoving{Stopped: &no, Fast: &yes},
			"moves go as fast as they can until they have ended, and hosts are slower; to take that back: clade moves go"))
	cmd.RunE = list
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until all moves have ended; exit code 4 if one needs an operator")
	return cmd
}

func setMovingCommand(t *Target, use, short string, c *membership.SetMoving, done string) *cobra.Command {
	return &cobra.Command{
		Use: use, Short: short, Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := t.propose(cmd.Context(), c); err != nil {
				return err
			}
			s, err := t.Status(cmd.Context())
			if err != nil {
				return err
			}
			return t.Print(cmd, movesOf(s), func(w io.Writer) { fmt.Fprintln(w, cli.Wrap(done, "  ", cli.Columns)) })
		},
	}
}

// NewSpreadCommand returns 'clade spread'.
func NewSpreadCommand() *cobra.Command {
	var t Target
	var f moveFlags
	yes, no := true, false
	on := &cobra.Command{
		Use: "on", Short: "Let data spread over new disks by themselves, and begin now", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.run(cmd, &t, &membership.SetMoving{Spread: &yes}, func(m *report.Move) bool { return m.Reason == report.MoveSpread },
				"spreading is on")
		},
	}
	f.add(on, "")
	cmd := t.group(&cobra.Command{
		Use:   "spread",
		Short: "Say whether data spread over new disks by themselves",
		Long: `Say whether data spread over new disks by themselves.

If the free room of nodes, or of the disks of a node, differs by more than 10 %, shards
move to the emptier ones until it differs by less than 3 %. That begins when no disk has
come or gone for half an hour, or at once with 'clade spread on'. Volumes that were
given --disks stay where they are.

It is on in new clusters. Upgraded ones do not know which volumes were given --disks,
so it is off there: first pin those with 'clade volume move VOLUME --disks'.`,
		Example: "  clade spread on --dry-run\n  clade spread off",
	}, on, setMovingCommand(&t, "off", "Leave data where they are; new disks take only new data", &membership.SetMoving{Spread: &no},
		"spreading is off, and what has moved stays"))
	cmd.RunE = t.withStatus(func(cmd *cobra.Command, s *runtime.Status) error {
		return t.Print(cmd, movesOf(s), func(w io.Writer) {
			fmt.Fprintf(w, "spreading is %s\n", map[bool]string{true: "on", false: "off"}[s.Moving.Spread])
		})
	})
	return cmd
}

// printMoves writes the lines of the status.
func printMoves(w io.Writer, s *runtime.Status) {
	for i := range s.Moves {
		if i == 0 {
			fmt.Fprintln(w)
		} else if i == statusProblemsMax {
			fmt.Fprintf(w, "%d more moves: see clade moves\n", len(s.Moves)-i)
			return
		}
		fmt.Fprintln(w, cli.Wrap(s.Moves[i].Text(), "  ", cli.Columns))
	}
}

func printMoveTable(w io.Writer, s *runtime.Status) {
	if len(s.Moves) == 0 {
		fmt.Fprintln(w, "no data are moving")
	} else {
		tw := cli.PlainTable(w, "REASON", "WHAT", "DONE", "SPEED", "LEFT")
		for i := range s.Moves {
			m, speed, left := &s.Moves[i], "-", "waits"
			if m.MiBPerSecond > 0 {
				speed = fmt.Sprintf("%.0f MiB/s", m.MiBPerSecond)
			}
			if m.Waits == "" {
				left = strings.TrimPrefix(report.About(m.LeftNs), "about ")
			}
			tw.AppendRow(table.Row{m.Reason, cli.Cut(m.What, 30), report.Part(m.DoneMiB, m.TotalMiB), speed, left})
		}
		tw.Render()
	}
	for i := range s.Moves {
		if m := &s.Moves[i]; m.Waits != "" {
			fmt.Fprintln(w, cli.Wrap("moving "+m.What+" waits: "+m.Waits, "  ", cli.Columns))
		}
	}
	switch {
	case s.Moving.Stopped && len(s.Moves) == 0:
		fmt.Fprintln(w, "all moves are stopped: clade moves go")
	case s.Moving.Fast:
		fmt.Fprintln(w, "moves go as fast as they can until they have ended; to let hosts go first: clade moves go")
	}
}

// A move may be held for a moment, as while a node restarts. So may a node be silent.
const (
	movesHeldMax   = 30 * time.Second
	movesSayEvery  = 10 * time.Second
	movesLookEvery = 250 * time.Millisecond
)

// awaitMoves waits until nothing moves, and prints the progress from time to time.
func (t *Target) awaitMoves(cmd *cobra.Command) (*runtime.Status, error) {
	went, said := time.Now(), time.Now()
	for {
		s, err := t.Status(cmd.Context())
		if err == nil {
			if len(s.Moves) == 0 {
				return s, nil
			}
			if i := slices.IndexFunc(s.Moves, func(m report.Move) bool { return !m.Held }); i >= 0 {
				went = time.Now()
			} else {
				err = cli.Fail(cli.Refused, "See: clade status", "moving %s waits: %s", s.Moves[0].What, s.Moves[0].Waits)
			}
			if time.Since(said) >= movesSayEvery {
				said = time.Now()
				fmt.Fprintln(cmd.ErrOrStderr(), s.Moves[0].Text())
			}
		}
		if err != nil && (time.Since(went) > movesHeldMax || s.Status != nil && s.Moving.Stopped) {
			return nil, err
		}
		select {
		case <-cmd.Context().Done():
			return nil, context.Cause(cmd.Context())
		case <-time.After(movesLookEvery):
		}
	}
}
