package ctl

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/cluster/admin/service"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
	"clade/raid"
)

// moveFlags are the flags of commands that have data move.
type moveFlags struct {
	dryRun, undo, yes bool

	warning string // ends the plan, so that it is read before the command is confirmed
	// request makes the change. The Raft command only serves to list its migrations beforehand.
	request func(*client.Client, api.ActionOptions) error
}

// add gives a command the flags. undo says what --undo does; empty: it has none.
func (f *moveFlags) add(cmd *cobra.Command, undo string) {
	cli.DryRunFlag(cmd, &f.dryRun, "show what would be migrated and how long it would take, and change nothing")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask for confirmation")
	if undo != "" {
		cmd.Flags().BoolVar(&f.undo, "undo", false, undo+"; migrated data stays where it is")
	}
}

// begun is what such a command prints with --json.
type begun struct {
	DryRun bool          `json:"dry_run"`
	Undone bool          `json:"undone"`
	Moves  []report.Move `json:"moves"` // those that it begins, with their ways
}

// run plans a command, sends the request unless this is a dry run, and says what moves. its picks
// the command's migrations; done says what holds from now on.
func (f *moveFlags) run(cmd *cobra.Command, env *commandEnv, c membership.Body, its func(*report.Move) bool,
	done string) error {
	out, err := f.begin(cmd, env.node, c, its, done)
	if err != nil {
		return err
	}
	return env.out.print(cmd, out.json, func(w io.Writer) { fmt.Fprintln(w, out.text) })
}

// begin is run without the output.
func (f *moveFlags) begin(cmd *cobra.Command, t *Target, c membership.Body, its func(*report.Move) bool,
	done string) (outcome, error) {
	moves, err := t.plan(cmd.Context(), c)
	if err != nil {
		return outcome{}, err
	}
	out := begun{DryRun: f.dryRun, Undone: f.undo && !f.dryRun, Moves: []report.Move{}}
	for i := range moves {
		if !f.undo && its(&moves[i]) {
			out.Moves = append(out.Moves, moves[i])
		}
	}
	var plan strings.Builder
	if !f.undo {
		printPlan(&plan, out.Moves)
	}
	if f.warning != "" {
		fmt.Fprintln(&plan, cli.Wrap("warning: "+f.warning, "  ", cli.Columns))
	}
	if f.dryRun {
		return outcome{out, plan.String() + "this was a dry run: nothing was changed"}, nil
	}
	send := func(dryRun bool) error {
		return t.do(func(c *client.Client) error { return f.request(c, api.ActionOptions{DryRun: dryRun}) })
	}
	// Nothing is lost, and it can be taken back: so scripts need no --yes.
	if cli.IsTerminal(cmd.InOrStdin()) && !f.yes && (len(out.Moves) > 0 || f.warning != "") {
		if !f.undo { // the answer holds for the dry run of the same request
			if err := send(true); err != nil {
				return outcome{}, err
			}
		}
		if err := cli.Confirm(cmd, false, "%s", strings.TrimSpace(plan.String())); err != nil {
			return outcome{}, err
		}
		plan.Reset()
	}
	if err := send(false); err != nil {
		return outcome{}, err
	}
	if slices.ContainsFunc(out.Moves, func(m report.Move) bool { return m.TotalMiB != m.DoneMiB }) {
		done += "; follow it with: clade migration"
	}
	return outcome{out, plan.String() + cli.Wrap(done, "  ", cli.Columns)}, nil
}

// waysShown bounds the lines of a plan.
const waysShown = 12

func printPlan(w io.Writer, moves []report.Move) {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m report.Move) bool { return m.TotalMiB == m.DoneMiB })
	if len(moves) == 0 {
		fmt.Fprintln(w, "no data has to be migrated")
	}
	for i := range moves {
		m := &moves[i]
		for _, x := range m.Ways[:min(len(m.Ways), waysShown)] {
			from := fmt.Sprintf("from disk %d", x.From)
			if m.Reason == report.MoveLayout {
				from = "of the new layout"
			} else if x.From == 0 {
				from = "of new parity"
			}
			fmt.Fprintf(w, "  %s: %s %s to disk %d\n", x.Volume, humanize.IBytes(x.MiB<<20), from, x.To)
		}
		if more := len(m.Ways) - waysShown; more > 0 {
			fmt.Fprintf(w, "  and %d more: --json lists them\n", more)
		}
		fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("%s of %s to migrate. That takes %s if hosts are busy, and less if not.",
			humanize.IBytes((m.TotalMiB-m.DoneMiB)<<20), strings.Join(m.Volumes, ", "), report.About(m.LeftNs)), "  ", cli.Columns))
		for _, warning := range m.Warnings() {
			fmt.Fprintln(w, cli.Wrap("warning: "+warning, "  ", cli.Columns))
		}
		placedMiB := uint64(0)
		for _, x := range m.Ways {
			placedMiB += x.MiB
		}
		if m.Held && placedMiB > 0 && placedMiB < m.TotalMiB-m.DoneMiB {
			fmt.Fprintln(w, cli.Wrap(fmt.Sprintf("Only %s can be migrated now. The rest has to wait: %s",
				humanize.IBytes(placedMiB<<20), m.Waits), "  ", cli.Columns))
		} else if m.Held || (len(m.Ways) == 0 && m.Waits != "") {
			fmt.Fprintln(w, cli.Wrap("It is waiting: "+m.Waits, "  ", cli.Columns))
		}
	}
}

func diskEvacuateCommand(env *commandEnv) *cobra.Command {
	var f moveFlags
	cmd := &cobra.Command{
		Use: "evacuate DISK", Aliases: []string{"empty"},
		Short: "Migrate all data from a disk to the other disks, online",
		Long: `Migrate all data from a disk to the other disks, while the volumes stay online.

The disk stays in use until it is empty, so no volume loses redundancy, but it gets no
new shards. If the disk has failed, its shards are rebuilt from the other disks. The
command refuses if the other disks lack the space, or are too few for a volume's layout.
For a failed disk, it refuses only if no volume can be rebuilt.

The command returns immediately. 'clade status' says when you can pull the disk.`,
		Example: "  clade disk evacuate 3 --dry-run\n  clade disk evacuate 3\n  clade disk evacuate 3 --undo",
		Args:    cli.ExactArgs(1),
		RunE: about(env, findDisk, func(cmd *cobra.Command, _ []string, s *report.LocalStatus,
			d *report.DiskStatus) error {
			return f.evacuate(cmd, env, s, d)
		}),
	}
	f.add(cmd, "keep the disk in use")
	return cmd
}

func (f *moveFlags) evacuate(cmd *cobra.Command, env *commandEnv, s *report.LocalStatus, d *report.DiskStatus) error {
	done := fmt.Sprintf("disk %d is being evacuated", d.ID)
	if f.undo {
		done = fmt.Sprintf("disk %d stays in use; migrated data stays where it is", d.ID)
	} else if d.UsedMiB == 0 {
		done = fmt.Sprintf("disk %d is empty, and gets no shards; before you pull it out: clade disk remove %d", d.ID, d.ID)
	}
	f.request = func(c *client.Client, opt api.ActionOptions) error {
		if f.undo {
			return c.CancelEvacuation(cmd.Context(), d.UUID)
		}
		return errorOf(c.Evacuate(cmd.Context(), d.UUID, opt))
	}
	c := &membership.DiskEvacuate{Disk: d.ID, Gen: s.AttachGens[d.ID], Undo: f.undo}
	return f.run(cmd, env, c, func(m *report.Move) bool { return m.Disk == d.ID }, done)
}

func nodeRetireCommand(env *commandEnv) *cobra.Command {
	var f moveFlags
	cmd := &cobra.Command{
		Use:   "retire NODE",
		Short: "Evacuate a node online, then remove it from the cluster",
		Long: `Evacuate a node while the volumes stay online, then remove it from the cluster.

The node hands off its volumes immediately. Its disks stay in use until they are empty,
so no volume loses redundancy. If the node has failed, its shards are rebuilt from the
other nodes. The command refuses if those lack the space, or are too few for a layout.
For a failed node, it refuses only if no volume can be rebuilt: volumes that need more
nodes stay degraded, and the node stays in the list, until you add a node.

The command returns immediately. 'clade status' says when you can power the node off.`,
		Example: "  clade node retire n1 --dry-run\n  clade node retire n1\n  clade node retire n1 --undo",
		Args:    cli.ExactArgs(1),
		RunE: about(env, findNode, func(cmd *cobra.Command, _ []string, s *report.LocalStatus,
			n *report.NodeStatus) error {
			done := fmt.Sprintf("node %s is being retired, and leaves the cluster when it is empty", n.Name)
			stay := slices.DeleteFunc(slices.Clone(s.Nodes), func(x report.NodeStatus) bool { return x.ID == n.ID || x.Retiring || x.Leaving })
			if f.undo {
				done = fmt.Sprintf("node %s stays in the cluster; migrated data stays where it is", n.Name)
			} else if len(stay) == 2 {
				f.warning = "both remaining nodes must then be up: add a node or a witness (clade join --witness). " +
					"Once the node is empty, this cannot be undone"
			} else if machinesOf(s, stay) == 2 && machinesOf(s, s.Nodes) > 2 {
				f.warning = "only two machines are left then, and the failure of one can stop all volumes: add a machine, or a witness on one " +
					"(clade join --witness). Once the node is empty, this cannot be undone"
			}
			f.request = func(c *client.Client, opt api.ActionOptions) error {
				if f.undo {
					return c.CancelRetirement(cmd.Context(), n.Name)
				}
				return errorOf(c.Retire(cmd.Context(), n.Name, opt))
			}
			return f.run(cmd, env, &membership.NodeRetire{Node: n.ID, Undo: f.undo},
				func(m *report.Move) bool { return m.Node == n.Name }, done)
		}),
	}
	f.add(cmd, "keep the node, unless it is empty already")
	return cmd
}

// migrateFlags are the flags of volume migrate.
type migrateFlags struct {
	moveFlags
	disks         []uint
	layout, class string
}

func volumeMoveCommand(env *commandEnv) *cobra.Command {
	var f migrateFlags
	var labels labelSelector
	cmd := &cobra.Command{
		Use: "migrate VOLUME...", Aliases: []string{"move"},
		Short: "Migrate volumes to another class, other disks or another layout, online",
		Long: `Migrate a volume to another class, other disks or another layout, while it stays online.

With --class, the volume is migrated to the disks of that class without losing redundancy,
and is then bound to it. --class any moves nothing, and lets the volume use all disks.

With --disks, the volume is migrated to those disks without losing redundancy, and is
then pinned to them: rebalancing skips it, and a rebuild uses other disks only if the
pinned ones are full.

With --layout, the volume is converted, for example from 2+1 to 4+2, and keeps its
redundancy meanwhile. The disks need space for the whole new layout beside the old one.
Adding parity, as from 2+1 to 2+2, needs space only for that parity; the volume counts
as degraded until the parity is written.

The command returns immediately: see 'clade migration'. --undo cancels the migration
or, if there is none, unpins the volume. To have another node serve a volume, see
'clade handoff'.`,
		Example: "  clade volume migrate e7.1 --class hdd --dry-run\n  clade volume migrate e7.1 --layout 4+2",
		Args:    labels.args,
		RunE: func(cmd *cobra.Command, args []string) error {
			names := strings.FieldsFunc(strings.Join(args, ","), func(r rune) bool { return r == ',' })
			if len(names) < len(args) { // without names, all volumes would be selected
				return cli.WrongUsage(cmd, "the name of a volume is empty")
			}
			volumes, err := labels.volumes(cmd, env.node, names)
			if err != nil {
				return err
			}
			s, err := env.node.current(cmd.Context())
			if err != nil {
				return err
			}
			on, err := f.check(cmd, env.node, s)
			if err != nil {
				return err
			}
			if f.dryRun && !f.undo && len(volumes) > 1 {
				warn(cmd, "each volume is planned separately: the space may not suffice for all of them")
			}
			return forEachOf(cmd, env, volumes, len(names) == 1, func(v *report.VolumeStatus) (outcome, error) {
				return f.migrate(cmd, env.node, s.LocalStatus, v, on)
			})
		},
	}
	cmd.Flags().UintSliceVar(&f.disks, "disks", nil, "the destination disks, as in 4,5,6")
	cmd.Flags().StringVar(&f.layout, "layout", "", "the new layout: data+parity, as in 4+2")
	cmd.Flags().StringVar(&f.class, "class", "", "the new disk class, or any")
	labels.add(cmd)
	f.add(cmd, "cancel the migration")
	return cmd
}

// check validates the flags, and returns the destination disks.
func (f *migrateFlags) check(cmd *cobra.Command, t *Target, s currentStatus) (raid.DiskSet, error) {
	on, err := diskSet(cmd, f.disks)
	if err == nil {
		err = t.explain(service.CheckVolumeClass(s.Status, f.class))
	}
	for i := 0; i < len(on) && err == nil; i++ {
		_, err = findDisk(s, fmt.Sprint(on[i]))
	}
	if err == nil && f.undo == (len(on) > 0 || f.layout != "" || f.class != "") {
		err = cli.WrongUsage(cmd, "give --disks, as in --disks 4,5,6, or --layout, as in --layout 2+2, "+
			"or --class; or --undo alone")
	}
	return on, err
}

func (f *migrateFlags) migrate(cmd *cobra.Command, t *Target, s *report.LocalStatus, v *report.VolumeStatus,
	on raid.DiskSet) (_ outcome, err error) {
	c := &membership.VolumeMove{Vol: v.ID, Disks: on, Undo: f.undo, Class: membership.DiskClass(f.class)}
	var gets string
	if f.layout != "" {
		c.Layout, gets, err = f.newLayout(cmd, s.Status, v, f.layout)
	}
	done := "volume " + named(v)
	switch {
	case err != nil:
		return outcome{}, err
	case f.undo:
		done += " stays where it is now"
	case f.class != "" && gets != "":
		done += " has the class " + f.class + ", and" + gets
	case f.class != "":
		done += " has the class " + f.class
	case gets != "":
		done += gets
	case len(on) > 0:
		done += " is migrating to " + on.Text()
	default:
		done += " has layout " + v.Layout + " already"
		return outcome{begun{DryRun: f.dryRun, Moves: []report.Move{}}, done}, nil
	}
	f.request = func(nodes *client.Client, opt api.ActionOptions) error {
		if f.undo {
			return nodes.CancelMigration(cmd.Context(), byID(v))
		}
		spec := api.MigrationSpec{Layout: f.layout, Class: f.class}
		spec.Disks, _ = diskIDs(cmd, f.disks) // see check
		return errorOf(nodes.Migrate(cmd.Context(), byID(v), spec, opt))
	}
	return f.begin(cmd, t, c, func(m *report.Move) bool { return m.Volume == v.Address }, done)
}

// newLayout returns the layout that a volume is to get, and says so; the zero value if it has that layout, and is getting no other.
// It sets the warning if fewer disks may fail then.
func (f *moveFlags) newLayout(cmd *cobra.Command, s *report.Status, v *report.VolumeStatus, layout string) (
	l raid.Layout, text string, err error) {
	l, f.warning, err = service.LayoutChange(s, v, layout)
	switch want := l.Shards(); {
	case err != nil:
		return l, "", cli.WrongUsage(cmd, "--%w", err)
	case l.K == 0:
		return l, "", nil
	case want == v.Layout:
		return l, " keeps layout " + want, nil
	default:
		return l, " is migrating to layout " + want, nil
	}
}
