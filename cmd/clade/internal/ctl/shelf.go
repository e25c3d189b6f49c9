package ctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

const updateClientsFirst = `Update all CSI drivers and fence agents to this release first: those of earlier
releases stop working as soon as a volume is on a further shelf.`

// NewShelfCommand returns 'clade shelf'.
func NewShelfCommand() *cobra.Command {
	env := newCommandEnv()
	return cli.ExitByCode(env.group(&cobra.Command{
		Use:   "shelf",
		Short: "Add AoE shelves, for more than 255 volumes",
		Long: `Add AoE shelves, for more than 255 volumes.

A shelf has 255 addresses. With further shelves, a cluster holds up to 4,096 volumes and
exported snapshots. Every volume keeps its address, and a shelf is never removed.`,
		Example: "  clade shelf auto on\n  clade shelf add 8\n  clade shelf list",
	}, shelfListCommand(env), shelfAddCommand(env), shelfRetireCommand(env), shelfAutoCommand(env)))
}

func shelfListCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the shelves, and how many of their slots are used", Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd, env, printShelves, func(c *client.Client) ([]api.Shelf, error) {
				return c.Shelves().List(cmd.Context())
			})
		},
	}
}

func printShelves(w io.Writer, shelves []api.Shelf) {
	tw := cli.PlainTable(w, "SHELF", "SLOTS", "USED", "STATE")
	for _, x := range shelves {
		tw.AppendRow(table.Row{strconv.Itoa(x.Number), cmp.Or((&slotsFlag{x.Slots}).String(), "-"),
			strconv.Itoa(x.Used), x.State})
	}
	tw.Render()
	for _, x := range shelves {
		if x.Message != "" {
			printSentences(w, x.Message)
		}
	}
}

// shelvesText names the cluster's shelves in the heading of its status.
func shelvesText(first uint16, shelves []api.Shelf) string {
	further := -1
	for _, x := range shelves {
		if x.Slots != nil {
			further++
		}
	}
	if further > 0 {
		return fmt.Sprintf("shelf %d and %d more", first, further)
	}
	return fmt.Sprintf("shelf %d", first)
}

func parseShelf(cmd *cobra.Command, arg string) (int, error) {
	number, err := strconv.Atoi(arg)
	if err != nil || service.CheckShelf(number) != nil {
		return 0, cli.WrongUsage(cmd, "shelf %.40q: choose a number from 0 to 65534, except 4095", arg)
	}
	return number, nil
}

// checkSlotFlag refuses a value of --slot that no cluster has.
func checkSlotFlag(cmd *cobra.Command, slot int) error {
	if membership.CheckSlot(slot) != nil {
		return wrongSlot(cmd, slot)
	}
	return nil
}

// checkClusterSlot also refuses a slot of a shelf that this cluster does not have.
func checkClusterSlot(cmd *cobra.Command, t *Target, slot int) error {
	if err := checkSlotFlag(cmd, slot); err != nil || slot <= membership.MaxMinor {
		return err
	}
	s, err := t.current(cmd.Context())
	if err == nil && !report.SlotsOf(s.Status).Has(slot) {
		return wrongSlot(cmd, slot)
	}
	return err
}

func wrongSlot(cmd *cobra.Command, slot int) error {
	return cli.WrongUsage(cmd, "--slot %d: 0 to %d, or a slot in clade shelf list", slot, membership.MaxMinor)
}

// slotFlagHelp describes --slot.
const slotFlagHelp = "slot: the AoE minor, 0 to 254, plus 256 for each further shelf (default: the next free one)"

func shelfAddCommand(env *commandEnv) *cobra.Command {
	var noWait bool
	cmd := &cobra.Command{
		Use: "add [NUMBER]", Short: "Add a shelf, or use a retired one again", Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Add a shelf, or use a retired one again. The default is a random number from 16384 up.

All nodes search the SAN for 30 seconds, and the shelf is added only if no other target or
cluster uses the number. They cannot find a target that is switched off. The command returns
when the shelf takes volumes. If it is interrupted, the cluster continues.

` + updateClientsFirst,
		Example: "  clade shelf add\n  clade shelf add 8",
		RunE: func(cmd *cobra.Command, args []string) error {
			spec := api.ShelfSpec{NoWait: true}
			if len(args) == 1 {
				number, err := parseShelf(cmd, args[0])
				if err != nil {
					return err
				}
				spec.Number = &number
				if _, err := existing(env.repeat, "shelf "+args[0], func(c *client.Client) (*api.Shelf, error) {
					all, err := c.Shelves().List(cmd.Context())
					inUse := func(s api.Shelf) bool { return s.Number == number && s.State == api.ShelfActive }
					return firstOf(all, inUse), err
				}); err != nil {
					return err
				}
			} else if env.repeat.allowed {
				return cli.WrongUsage(cmd, "--if-not-exists needs the number of the shelf")
			}
			shelf, err := addShelf(cmd.Context(), env.node, spec)
			if err == nil && shelf.State == api.ShelfClaiming && !noWait {
				shelf, err = awaitShelf(cmd, env, shelf)
			}
			if err != nil {
				return err
			}
			return env.out.print(cmd, shelf, func(w io.Writer) { printShelf(w, shelf) })
		},
	}
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return as soon as the search has begun")
	return env.repeat.addFlag(cmd)
}

func addShelf(ctx context.Context, t *Target, spec api.ShelfSpec) (*api.Shelf, error) {
	return ask(t, func(c *client.Client) (*api.Shelf, error) { return c.Shelves().Add(ctx, spec) })
}

// shelfWaits is how many requests of about half a minute wait for a shelf.
const shelfWaits = 4

func awaitShelf(cmd *cobra.Command, env *commandEnv, shelf *api.Shelf) (*api.Shelf, error) {
	if !env.out.json {
		fmt.Fprintf(cmd.ErrOrStderr(), "Searching the SAN for other users of shelf %d. This takes 30 seconds.\n%s\n",
			shelf.Number, updateClientsFirst)
	}
	for range shelfWaits {
		now, err := addShelf(cmd.Context(), env.node, api.ShelfSpec{Number: &shelf.Number})
		if err != nil || now.State != api.ShelfClaiming {
			return now, err
		}
	}
	return nil, refusal.Fail(refusal.Refused,
		fmt.Sprintf("See clade status. The cluster keeps trying; to cancel: clade shelf retire %d", shelf.Number),
		"shelf %d is not ready yet: it needs a steady link to the SAN, and disks that take metadata backups",
		shelf.Number)
}

func printShelf(w io.Writer, x *api.Shelf) {
	switch {
	case x.State == api.ShelfActive:
		fmt.Fprintf(w, "Shelf %d is active. Its slots %d-%d have the addresses e%[1]d.0 to e%[1]d.%[4]d.\n",
			x.Number, x.Slots.First, x.Slots.Last, membership.MaxMinor)
	case x.State == api.ShelfRetired:
		fmt.Fprintf(w, "Shelf %d is retired: it keeps its volumes, and gets no new ones.\n"+
			"To use it again: clade shelf add %[1]d\n", x.Number)
	case x.State == api.ShelfRejected:
		fmt.Fprintf(w, "Shelf %d was not added: %s.\n", x.Number, x.Message)
	default:
		fmt.Fprintf(w, "Shelf %d is being added. To see when it is active: clade shelf list\n%s\n", x.Number,
			updateClientsFirst)
	}
}

func shelfRetireCommand(env *commandEnv) *cobra.Command {
	var dryRun bool
	return cli.WithDryRun(&dryRun, &cobra.Command{
		Use: "retire NUMBER", Short: "Create no more volumes on a shelf", Args: cli.ExactArgs(1),
		Long: `Create no more volumes on a shelf. Its volumes keep their addresses, and are served as before.
For a shelf that is still being searched for, this cancels the search.`,
		Example: "  clade shelf retire 31207",
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := parseShelf(cmd, args[0])
			if err != nil {
				return err
			}
			if dryRun {
				return env.dryRun(cmd, func(c *client.Client) (*api.Result, error) {
					return c.Run(cmd.Context(), api.OpPreviewShelfRetirement, nil, nil, fmt.Sprint(number))
				})
			}
			return show(cmd, env, printShelf, func(c *client.Client) (*api.Shelf, error) {
				return c.Shelves().Retire(cmd.Context(), number)
			})
		},
	})
}

func shelfAutoCommand(env *commandEnv) *cobra.Command {
	return &cobra.Command{
		Use: "auto [on|off]", Short: "Show or set whether shelves are added automatically",
		Long: `Show or set whether shelves are added automatically. The default is off. When it is on, the
cluster adds a shelf with a random number whenever fewer than 32 slots are free.

` + updateClientsFirst,
		Example:   "  clade shelf auto on",
		Args:      cli.Args(cobra.MaximumNArgs(1)),
		ValidArgs: []string{"on", "off"},
		RunE: func(cmd *cobra.Command, args []string) error {
			var change api.Settings
			if len(args) == 1 {
				change.AutoShelves = strings.ToLower(args[0])
				if change.AutoShelves != "on" && change.AutoShelves != "off" {
					return cli.WrongUsage(cmd, "unknown setting %.40q: choose on or off", args[0])
				}
			}
			now, err := changeSettings(cmd.Context(), env.node, change)
			if err != nil {
				return err
			}
			text := "off: the cluster gets further shelves only by clade shelf add"
			if now.AutoShelves == "on" {
				text = "on: the cluster adds a shelf when fewer than 32 slots are free\n" + updateClientsFirst
			}
			return env.out.print(cmd, now, func(w io.Writer) { fmt.Fprintln(w, text) })
		},
	}
}
