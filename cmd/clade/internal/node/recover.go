package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cluster/setup/recovery"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
)

// recoverFlags are those of clade recover.
type recoverFlags struct {
	dir, node, listen, advertise, with, token, confirm, state string
	transports                                                transportFlags
	disks, accept                                             []string
	witness, plan, json, keep                                 bool
	wait                                                      time.Duration
}

// NewRecoverCommand returns 'clade recover'.
func NewRecoverCommand() *cobra.Command {
	var f recoverFlags
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover a cluster after the permanent loss of most data directories",
		Long: `Recover a cluster after the permanent loss of most data directories.

Every disk holds a backup of the cluster metadata. So one remaining data directory, or
the disks alone, are enough, on the old machines or on new ones. Volumes keep
their addresses, data, serial numbers, MACs and reservations: AoE hosts see a long
stall. NVMe/TCP hosts must connect again.

Stop clade on all old nodes first. Run 'clade recover' on one machine, and 'clade
recover --with HOST:PORT' on each other machine that has disks of the cluster. The
first one shows what would be lost, and asks before it changes anything.

If the cluster has two histories, --keep-history keeps that of this machine. With it,
--dry-run also waits for the others, and shows what each side has written. If the
machine's disks have different histories, the first --disk decides.`,
		Example: `  clade recover --dry-run
  clade recover
  clade recover --with 10.0.0.3:7770 --token TOKEN --disk /dev/sdb`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.dir, "dir", cli.EnvOr("CLADE_DIR", machine.DefaultDir), "data directory, old or new (also CLADE_DIR)")
	cli.DryRunFlag(cmd, &f.plan, "show what was found on this machine, and change nothing")
	fl.BoolVar(&f.json, "json", false, "print the result as JSON")
	fl.StringVar(&f.confirm, "confirm", "", "name of the cluster, instead of typing it when asked")
	fl.StringVar(&f.token, "token", "", "secret that is the same on all machines (default: the first machine prints one)")
	fl.StringVar(&f.with, "with", "", "cluster address of the machine that recovers the cluster, host:port")
	fl.StringSliceVar(&f.disks, "disk", nil,
		"disk of the cluster, besides those that the data directory names (default: if it names none, all that are found)")
	fl.StringSliceVar(&f.accept, "accept-loss", nil, "volumes that may lose data, by address or name")
	fl.BoolVar(&f.keep, "keep-history", false, "of two histories, keep this machine's and discard the other")
	fl.StringVar(&f.state, "state", "", "also use a file of clade state export, - for standard input")
	cli.TimeoutFlag(cmd, &f.wait, 10*time.Minute, "how long to wait for machines whose disks are missing")
	fl.StringVar(&f.node, "node", "", "name of this node (default: its previous name)")
	fl.StringVar(&f.advertise, "advertise", "",
		"cluster address that other nodes connect to, host:port (default: its previous address)")
	fl.StringVar(&f.listen, "listen", "", "cluster address to listen on (default: --advertise)")
	f.transports.add(fl, "SAN interface, or none (default: its previous interfaces)",
		"address to serve NVMe/TCP on (default: its previous addresses)")
	fl.BoolVar(&f.witness, "witness", false, "a node that only votes, without disks and volumes")
	return cmd
}

func (f *recoverFlags) options() (recovery.Options, error) {
	if f.state == cli.StandardStream {
		f.state = "/dev/stdin"
	}
	opt := recovery.Options{State: f.state, Witness: f.witness, KeepHistory: f.keep,
		Config: config.Config{Node: f.node, Listen: f.listen, Advertise: f.advertise}}
	if err := f.transports.apply(&opt.Config); err != nil {
		return opt, err
	}
	if f.listen == "" {
		opt.Config.Listen = f.advertise
	}
	opt.Config.FindMachine()
	var err error
	if opt.Dir, err = filepath.Abs(f.dir); err != nil {
		return opt, refusal.Fail(refusal.Usage, "", "%w", err)
	}
	for _, d := range f.disks {
		if d, err = filepath.Abs(d); err != nil {
			return opt, refusal.Fail(refusal.Usage, "", "%w", err)
		}
		opt.Disks = append(opt.Disks, d)
	}
	return opt, nil
}

func (f *recoverFlags) run(cmd *cobra.Command) error {
	token := strings.Clone(f.token) // all users of a machine can read command lines
	hide(f.token)
	f.token = token
	if f.with != "" {
		f.with = config.WithPort(f.with)
		if _, _, err := net.SplitHostPort(f.with); err != nil {
			return cli.WrongUsage(cmd, "--with %s: write host:port, as in 10.0.0.3:7770", f.with)
		}
		if f.token == "" {
			return cli.WrongUsage(cmd, "--with needs the --token that clade recover has printed at %s", f.with)
		}
		if f.keep {
			return cli.WrongUsage(cmd, "--keep-history is for the machine that starts the recovery: leave it out here")
		}
		if f.plan {
			return cli.WrongUsage(cmd, "--dry-run is for this machine alone: leave out --with")
		}
	}
	opt, err := f.options()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	r, err := recovery.Prepare(opt, f.with != "")
	if err != nil {
		return ctl.LocalError(err)
	}
	defer r.Close() //nolint:errcheck // it only holds a lock by now
	say := func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), cli.Wrap(text, "  ", cli.Columns)) }
	switch {
	case f.with != "":
		return f.offer(ctx, cmd, r, opt.Dir, say)
	case f.keep && r.Plan != nil: // the preview needs both histories
	case f.plan && r.Plan != nil:
		if err := f.show(cmd, r.Plan); err != nil {
			return err
		}
		return checkStopped(ctx, r)
	case f.plan:
		say("The cluster is recovered; these machines do not know it yet: " + strings.Join(r.Left(), ", ") + ".")
		return nil
	}
	if f.token == "" {
		f.token = strings.ToLower(rand.Text()[:16])
	}
	if err := r.Gather(ctx, f.token); err != nil {
		return ctl.LocalError(err)
	}
	if r.Plan != nil {
		if err := f.awaitMachines(ctx, r, say); err != nil {
			return err
		}
		if f.plan {
			return f.show(cmd, r.Plan)
		}
		if err := f.found(ctx, cmd, r); err != nil {
			return err
		}
	}
	return f.finish(ctx, cmd, r, opt.Dir, say)
}

// offerCommand returns the command with which another machine takes part in the recovery.
func (f *recoverFlags) offerCommand(r *recovery.Recovery) string {
	return refusal.Command("recover", "--with", r.Addr(), "--token", f.token)
}

// show prints a plan. What would be lost has exit code 4.
func (f *recoverFlags) show(cmd *cobra.Command, p *recovery.Plan) error {
	printer := cli.Printer{JSON: f.json}
	if err := printer.Print(cmd, p, func(w io.Writer) { printPlan(w, p) }); err != nil {
		return err
	}
	return f.accepts(p)
}

// accepts returns an error if volumes would lose data that the operator has not accepted.
func (f *recoverFlags) accepts(p *recovery.Plan) error {
	lost, unknown := p.Losses(f.accept)
	if len(unknown) > 0 {
		return refusal.Fail(refusal.Refused, "", "--accept-loss: the cluster has no volume %s", strings.Join(unknown, ", "))
	}
	if len(lost) > 0 && p.Histories != "" {
		again := refusal.Command("recover", "--keep-history", "--dir", f.dir, "--token", f.token,
			"--accept-loss", strings.Join(slices.Concat(f.accept, lost), ","))
		for _, path := range f.disks {
			again += " --disk " + refusal.Quote(path)
		}
		return refusal.Fail(refusal.Refused, "Nothing was changed, and the other machines keep waiting.\n"+
			"To accept the loss: "+again, "data of %s would be lost", strings.Join(lost, ", "))
	}
	if len(lost) > 0 {
		return refusal.Fail(refusal.Refused, "Run clade recover --with on the machines that have the missing disks.\n"+
			"If the disks are permanently lost: --accept-loss "+refusal.Quote(strings.Join(lost, ",")),
			"data of %s would be lost", strings.Join(lost, ", "))
	}
	return nil
}

// plannedVolumesMax is up to how many volumes a plan also lists those that lose nothing.
const plannedVolumesMax = 50

func printPlan(w io.Writer, p *recovery.Plan) {
	line := func(format string, args ...any) {
		fmt.Fprintln(w, cli.Wrap(fmt.Sprintf(format, args...), "  ", cli.Columns))
	}
	newest := p.Newest.Where
	if at := p.Newest.Written(); at != "" {
		newest += ", written " + at
	}
	line("Cluster %s, shelf %d. Newest cluster metadata: %s (%s).", p.Name, p.Shelf, newest, p.Newest.Why)
	if p.Histories != "" {
		line("This plan keeps the history of %s; %s.", p.Sides[0].Title(), p.Histories)
	}
	for _, m := range p.Machines {
		line("%s: %s%s.", m.Name, cli.Plural(len(m.Disks), "disk"), map[bool]string{true: " and a data directory"}[m.Log])
	}
	for _, m := range p.Missing {
		line("Missing: %s (%s), with %s.", m.Name, m.Addr, cli.Plural(len(m.Disks), "disk"))
	}
	// A loss must not scroll away among thousands of lines that report none.
	whole := 0
	for i := range p.Volumes {
		v := &p.Volumes[i]
		if len(p.Volumes) > plannedVolumesMax && v.Loss == membership.LossNone && v.Parent == "" && !v.SidesDiffer() {
			whole++
			continue
		}
		line("%s: %s.", v.Title(), v.Says)
		for j := range v.Sides {
			side := fmt.Sprintf("  %s: %s.", p.Sides[j].Title(), v.SideText(j))
			fmt.Fprintln(w, cli.Wrap(side, "    ", cli.Columns))
		}
	}
	if whole > 0 {
		line("Nothing is lost on %d of the %d volumes.", whole, len(p.Volumes))
	}
	for _, n := range p.Notes {
		line("Note: %s.", n)
	}
	if p.Histories != "" {
		line("To keep the other history instead, run this command on %s, and --with on the other machines.",
			p.Sides[1].Machine())
	}
}

const (
	// recoverLate is how long to wait for machines without which nothing would be lost.
	recoverLate = 20 * time.Second
	// recoverQuiet is how long to wait before that is printed.
	recoverQuiet = 5 * time.Second
)

// missingNodes names the nodes whose disks are missing.
func missingNodes(p *recovery.Plan) string {
	return strings.Join(cli.Texts(p.Missing, func(m recovery.Machine) string { return m.Name }), ", ")
}

// checkStopped returns an error if a node of the cluster is still running.
func checkStopped(ctx context.Context, r *recovery.Recovery) error {
	err := r.Alone(ctx)
	if err == nil {
		err = r.Silent(ctx)
	}
	if err != nil {
		return ctl.LocalError(err)
	}
	return nil
}

// awaitMachines waits for the machines that the plan names.
func (f *recoverFlags) awaitMachines(ctx context.Context, r *recovery.Recovery, say func(string)) error {
	if err := checkStopped(ctx, r); err != nil {
		return err
	}
	if len(r.Plan.Missing) > 0 {
		say(fmt.Sprintf("Run this on the machines that have the disks of %s: %s",
			missingNodes(r.Plan), f.offerCommand(r)))
	}
	for since := time.Now(); len(r.Plan.Missing) > 0; {
		came, err := r.Await(ctx, recoverQuiet)
		if err == nil && !came {
			wait, text := f.wait-time.Since(since), "Waiting for "+missingNodes(r.Plan)
			if f.accepts(r.Plan) == nil && !f.keep {
				wait = min(wait, recoverLate)
				text += fmt.Sprintf("; the recovery can do without these machines, and continues in %s",
					max(wait, 0).Round(time.Second))
			} else {
				text += fmt.Sprintf(", for up to %s. If they are lost permanently, run this command again with "+
					"--timeout 10s", max(wait, 0).Round(time.Second))
			}
			say(text + ".")
			came, err = r.Await(ctx, max(wait, 0))
		}
		if err != nil {
			return ctl.LocalError(err)
		}
		if !came {
			break
		}
	}
	return nil
}

// found shows the plan, asks for confirmation, and recovers the cluster.
func (f *recoverFlags) found(ctx context.Context, cmd *cobra.Command, r *recovery.Recovery) error {
	if f.json {
		if err := f.accepts(r.Plan); err != nil {
			return err
		}
	} else if err := f.show(cmd, r.Plan); err != nil {
		return err
	}
	name := f.confirm
	if name == "" {
		question := fmt.Sprintf("No running node of %s was found; all of them must stay off. A node that takes no "+
			"part now must never run with its old data directory again.\nTo recover the cluster, type its name: ",
			r.Plan.Name)
		var err error
		if name, err = ctl.AskName(cmd, question, r.Plan.Name); err != nil {
			return err
		}
	}
	if name != r.Plan.Name {
		return refusal.Fail(refusal.Refused, "", "the cluster is called %s, not %s; nothing was done", r.Plan.Name, name)
	}
	if err := r.Alone(ctx); err != nil { // a node may have been started meanwhile
		return ctl.LocalError(err)
	}
	return ctl.LocalError(r.Found())
}

// finish tells the others. It can be interrupted, and run again.
func (f *recoverFlags) finish(ctx context.Context, cmd *cobra.Command, r *recovery.Recovery, dir string, say func(string)) error {
	var last []string
	for {
		left, err := r.Tell()
		if err != nil {
			return err
		}
		if len(left) == 0 {
			break
		}
		if !slices.Equal(left, last) {
			say(fmt.Sprintf("The cluster is recovered. Run this on %s: %s",
				strings.Join(left, ", "), f.offerCommand(r)))
			last = left
		}
		if _, err := r.Await(ctx, time.Minute); err != nil {
			return refusal.Fail(refusal.Failed, "Run the same command again to resume.",
				"these machines do not know the recovered cluster yet: %s",
				strings.Join(left, ", "))
		}
	}
	if err := handOver(dir, nil); err != nil {
		return err
	}
	printer := cli.Printer{JSON: f.json}
	return printer.Print(cmd, r.Result(), func(w io.Writer) {
		fmt.Fprintf(w, "Cluster %s is recovered.\nnext, on all its machines: %s\n", r.Result().Name, machine.StartCommand(ctx, dir))
	})
}

// offer gives what this machine has to the one that founds the cluster.
func (f *recoverFlags) offer(ctx context.Context, cmd *cobra.Command, r *recovery.Recovery, dir string, say func(string)) error {
	id, err := r.Offer(ctx, f.with, f.token, say)
	if err != nil {
		return ctl.LocalError(err)
	}
	if err := handOver(dir, nil); err != nil {
		return err
	}
	printer := cli.Printer{JSON: f.json}
	result := readablePrepared(&setup.Prepared{Identity: *id, Warnings: []string{}})
	return printer.Print(cmd, result, func(w io.Writer) {
		fmt.Fprintf(w, "%s is a node of the recovered cluster %s.\nnext: %s\n", id.Name, id.ClusterName, machine.StartCommand(ctx, dir))
	})
}
