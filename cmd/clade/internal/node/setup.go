// Package node has the commands that make this machine a node, run it and recover its cluster.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/poll"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
	"clade/raid"
)

// joinAgain is the pause between the attempts of a join that waits.
const joinAgain = time.Second

// nodeFlags are what init and join ask of a new node.
type nodeFlags struct {
	dir, node, listen, advertise string
	machine, rack                string
	admin                        adminFlags
	transports                   transportFlags
	disks, destroy               []string
	diskSize, class              string
	diskBytes                    uint64 // what diskSize says
	witness, force, json, serve  bool
	service                      bool // the packages' service is to run the node, and this command starts it
	dryRun, strict               bool
	token                        string

	script scriptFlags
	joins  joinTarget
}

// joinTarget is the cluster that join asks. For init, it is empty.
type joinTarget struct {
	addr    string      // of a member, or a token
	peers   []string    // instead of addr
	members []mesh.Peer // once the cluster has answered

	replace   bool
	replaceID uint64
	noCreate  bool
	inherited []netip.AddrPort // the NVMe/TCP addresses of the replaced node

	interrupted bool // a signal has ended the wait for the cluster
}

// scriptFlags let init and join run unattended, repeatedly, and in any order.
type scriptFlags struct {
	yes, ifNotExists bool
	wait             cli.Wait
	stopWait         time.Duration // with --serve
	tokenFile        string
	secretFile       string
	secret           secure.Secret // from secretFile
}

func (f *nodeFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.dir, "dir", cli.EnvOr("CLADE_DIR", machine.DefaultDir), "data directory to prepare (also CLADE_DIR)")
	fl.StringVar(&f.node, "node", machine.HostName(), "name of this node, unique in the cluster")
	fl.StringVar(&f.machine, "machine", "", "name of this machine, the same for all its nodes (also CLADE_MACHINE;\ndefault: the UUID of its firmware)")
	fl.StringVar(&f.rack, "rack", "", "rack of this machine: any group of machines that can fail together")
	fl.StringVar(&f.listen, "listen", "", "cluster address to listen on (default: --advertise)")
	fl.StringVar(&f.advertise, "advertise", "", "cluster address that other nodes connect to, host:port")
	f.transports.add(fl, "SAN interface: a name, its MAC, or an IP prefix on it (repeat for several paths); or none",
		"address to serve NVMe/TCP on, as in 10.0.1.11:4420 (repeat for several), or none\n"+
			"(default: off, but without a SAN, the cluster address with port 4420)")
	fl.StringSliceVar(&f.disks, "disk", nil, "block device or file to format as a disk (repeat for several)")
	fl.StringVar(&f.diskSize, "disk-size", "", "create missing disk files with this size, as in 10GiB")
	f.admin.add(fl, false)
	fl.BoolVar(&f.witness, "witness", false, "add a node that only votes, without disks and volumes")
	fl.BoolVar(&f.force, "force", false, "destroy the data on the disks; if a cluster may still need them, --destroy is needed too")
	ctl.DestroyFlag(cmd, &f.destroy)
	ctl.ClassFlag(cmd, &f.class)
	fl.BoolVar(&f.json, "json", false, "print the result as JSON")
	fl.BoolVar(&f.dryRun, "dry-run", false, "run the checks and show the effects, but change nothing")
	fl.BoolVarP(&f.script.yes, "yes", "y", false,
		"do not ask; without --advertise and --disk, this formats all blank disks")
	cli.RepeatFlag(cmd, &f.script.ifNotExists)
	ctl.JoinSecretFlag(cmd, &f.script.secretFile)
	addStopWaitFlag(fl, &f.script.stopWait)
	fl.BoolVar(&f.serve, "serve", false, "then run the node, like 'clade serve'; if the directory is prepared already, only run the node")
}

// trimmed returns a list as it is meant that was typed as "eth1, eth2".
func trimmed(list []string) (out []string) {
	for _, s := range list {
		if s = strings.TrimSpace(s); s != "" {
			out = append(out, s)
		}
	}
	return out
}

// config turns the flags into a configuration.
func (f *nodeFlags) config(cmd *cobra.Command) (config.Config, error) {
	f.disks = trimmed(f.disks)
	c := config.Config{Node: f.node, Machine: cmp.Or(f.machine, os.Getenv(config.MachineVariable)),
		Listen: f.listen, Advertise: f.advertise, Peers: f.joins.peers}
	if err := f.transports.apply(&c); err != nil {
		return c, err
	}
	c.FindMachine()
	f.admin.apply(&c.Admin)
	if c.Listen == "" {
		c.Listen = f.advertise
	}
	for _, flag := range [][2]string{{"--advertise", f.advertise}, {"--listen", f.listen}} {
		if host, port := config.UnclearPort(flag[1]); port != "" {
			return c, cli.WrongUsage(cmd, "%s %s: is %s the port? Write [%s]:%s. If all of it is the address: [%s]:%s",
				flag[0], flag[1], port, host, port, flag[1], config.ClusterPort)
		}
	}
	err := membership.CheckRackName(f.rack)
	if err != nil {
		return c, cli.WrongUsage(cmd, "%s", refusal.ForPeople(err.Error()))
	}
	if f.diskBytes, err = cli.ParseSize(cmd, "disk-size", f.diskSize); err != nil {
		return c, err
	}
	for i, d := range f.disks {
		if f.disks[i], err = filepath.Abs(d); err != nil {
			return c, refusal.Fail(refusal.Usage, "", "%w", err)
		}
	}
	return c, nil
}

// NewInitCommand returns 'clade init'.
func NewInitCommand() *cobra.Command {
	var f nodeFlags
	var cluster clusterFlags
	var undo bool
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster on this node",
		Long: `Create a cluster with this node as its first member.

Without --advertise, the command detects the SAN interface, the cluster address and
blank disks, and asks for confirmation. A script confirms with --yes.

Other machines join with the token that init prints. A script can give init and join a
secret instead, with --secret-file: head -c 32 /dev/urandom | base64 > join.secret

init prepares the data directory, from which 'clade serve --dir DIR' runs the node.
--sectors 16 (8 KiB) needs an MTU of at least 8228 on the SAN interfaces of all nodes;
--sectors 2 works with an MTU of 1500. To change that later, see 'clade jumbo-frames'.

With --san none, hosts use only NVMe/TCP, and the node needs no privileges.

With --serve, init also runs the node; if the directory is prepared, it only does that.
In containers and boot scripts, use 'clade join --peers' instead: on a replaced machine,
init would create a second cluster.`,
		Example: `  clade init
  clade init --dir /var/lib/clade --cluster lab --shelf 7 --node n1 \
        --advertise 10.0.0.1:7770 --san eth1 --disk /dev/sdb
  clade init --san none --nvme 10.0.1.11:4420`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cluster.check(cmd); err != nil {
				return err
			}
			if undo {
				return f.undo(cmd)
			}
			find := func() error { return f.find(cmd, "", cluster.name, &cluster.shelf) }
			return f.run(cmd, find, func(cfg config.Config) error { return f.create(cmd, &cluster, cfg) })
		},
	}
	f.add(cmd)
	cluster.add(cmd, &f.strict)
	cmd.Flags().BoolVar(&undo, "undo", false, "undo init, for a cluster of one stopped node without volumes")
	return cmd
}

// NewJoinCommand returns 'clade join'.
func NewJoinCommand() *cobra.Command {
	var f nodeFlags
	var cluster clusterFlags
	cmd := &cobra.Command{
		Use:   "join TOKEN",
		Short: "Join this node to a cluster, with a token from 'clade node invite'",
		Long: `Join this node to a cluster, with a token from 'clade init' or 'clade node invite'.
If TOKEN is -, the token is read from standard input, so that 'ps' never shows it.

If the cluster has a join secret, give any member's address and --secret-file. With
--wait, the machines can then be set up in any order.

Without --advertise, the command detects the SAN interface, the cluster address and
blank disks, and asks for confirmation. A script confirms with --yes. In a cluster
without a SAN, the node serves NVMe/TCP by default.

join prepares the data directory, from which 'clade serve --dir DIR' runs the node.
It is safe to run the command again after a failure.

With --replace, a reinstalled or new machine takes over from the node with the same name
and address, once that has been silent for a minute. The node's own disks keep their
data, and blank disks become spares. If no node has the name, the machine simply joins.

With --serve, join waits until the member answers, and then runs the node. If the
directory is already prepared, it only runs the node.

With --peers instead of TOKEN, one command suits every machine at every start. It waits,
and joins through any peer that is a member, as with --replace. Only if all peers answer
and have blank disks does the first one create the cluster, with --cluster, --shelf,
--sectors and --strict. --advertise defaults to this machine's entry in the list.
Add --no-create once the cluster exists: without their mounts, machines can look blank.
With --serve, a new value in --secret-file replaces the cluster's join secret.`,
		Example: `  clade join 10.0.0.1:7770/VnJ2wQ...
  clade join - < token-file
  clade join --serve --peers 10.0.0.1,10.0.0.2,10.0.0.3 --secret-file join.secret \
        --san none --disk /dev/disk/by-id/nvme-A
  clade join 10.0.0.1:7770 --secret-file join.secret --wait --if-not-exists
  clade join 10.0.0.1:7770/VnJ2wQ... --dir /var/lib/clade --node n2 \
        --advertise 10.0.0.2:7770 --san eth1 --disk /dev/sdb`,
		Args: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("peers") {
				if f.joins.noCreate {
					return cli.WrongUsage(cmd, "--no-create needs --peers; otherwise join never creates a cluster")
				}
				return cmp.Or(cli.ExactArgs(1)(cmd, args), cluster.refuse(cmd))
			}
			if len(args) > 0 {
				return cli.WrongUsage(cmd, "give either --peers, separated by commas, or a token or address")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return f.joinPeers(cmd, &cluster)
			}
			token, err := takeToken(cmd, args)
			if err != nil {
				return err
			}
			if f.script.secretFile != "" && secure.IsToken(token) {
				return cli.WrongUsage(cmd, "give either a token, or an address and --secret-file")
			}
			f.joins.addr = token
			find := func() error { return f.find(cmd, token, "", nil) }
			return f.run(cmd, find, func(cfg config.Config) error {
				out, err := f.join(cmd, cfg)
				if err != nil {
					return ctl.SayDestroy(cmd, args, err)
				}
				return f.printJoined(cmd, out)
			})
		},
	}
	f.add(cmd)
	f.script.wait.AddFlags(cmd, "the cluster answers")
	cluster.add(cmd, &f.strict)
	f.addJoinFlags(cmd)
	return cmd
}

func (f *nodeFlags) addJoinFlags(cmd *cobra.Command) {
	cmd.Flags().StringSliceVar(&f.joins.peers, "peers", nil,
		"cluster addresses of all machines, in the same order on each (implies --replace)")
	cmd.Flags().BoolVar(&f.joins.noCreate, "no-create", false,
		"with --peers: never create a cluster, but wait for one of its members")
	cmd.Flags().StringVar(&f.script.tokenFile, "admin-token-file", "",
		"with --peers and --serve: install the admin token in this file, whenever it changes")
	cmd.Flags().BoolVar(&f.joins.replace, "replace", false, "take over from a lost node with the same name and address")
	cmd.Flags().Uint64Var(&f.joins.replaceID, "replace-id", 0,
		"confirm that the node with this id is gone, and that no disk is a copy (implies --replace)")
}

// run prepares the data directory. With --serve it then runs the node, and if the directory is prepared already, it only does that. find
// finds settings that were left out at a terminal.
func (f *nodeFlags) run(cmd *cobra.Command, find func() error, prepare func(config.Config) error) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil {
		return refusal.Fail(refusal.Usage, "", "%w", err)
	}
	f.dir = dir
	if err := checkStopWait(cmd, f.script.stopWait); err != nil {
		return err
	}
	if f.script.stopWait != 0 && !f.serve {
		return cli.WrongUsage(cmd, "--stop-wait needs --serve; otherwise, give it to clade serve")
	}
	if err := f.checkTokenFile(cmd); err != nil {
		return err
	}
	f.serve = f.serve && !f.dryRun
	if f.script.secret, err = ctl.ReadJoinSecret(cmd, f.script.secretFile); err != nil {
		return err
	}
	for {
		if err := f.start(cmd, find, prepare); !errors.Is(err, errStartOver) {
			return err
		}
	}
}

// start returns errStartOver if the data directory has changed meanwhile.
func (f *nodeFlags) start(cmd *cobra.Command, find func() error, prepare func(config.Config) error) (err error) {
	if err := f.awaitMount(cmd); err != nil {
		return err
	}
	prepared := false
	if f.serve || f.script.ifNotExists {
		if prepared, err = setup.IsPrepared(f.dir); err != nil {
			return err
		}
	} else if err := setup.Unprepared(f.dir); err != nil {
		return ctl.LocalError(err)
	}
	if prepared && f.script.ifNotExists {
		if err := f.repeat(cmd); err != nil {
			return err
		}
	}
	if !prepared {
		if f.detects(cmd) {
			if err := find(); err != nil {
				return err
			}
			f.service = !f.serve && machine.HasService(cmd.Context(), f.dir)
		}
		if f.advertise == "" && f.listen == "" {
			return cli.WrongUsage(cmd, "give the address that other nodes connect to: --advertise host:port; "+
				"at a terminal, or with --yes, this command detects it")
		}
		cfg, err := f.config(cmd)
		if err != nil {
			return err
		}
		if err := prepare(cfg); err != nil || f.dryRun {
			return f.unlessMounted(err)
		}
		if err := handOver(f.dir, f.disks); err != nil {
			return err
		}
	}
	if f.service {
		return f.startService(cmd)
	}
	if !f.serve {
		return nil
	}
	return f.runNode(cmd)
}

// runNode continues as 'clade serve'.
func (f *nodeFlags) runNode(cmd *cobra.Command) error {
	s := serveFlags{dir: f.dir, listen: f.listen, advertise: f.advertise, transports: f.transports, admin: f.admin,
		stopWait: f.script.stopWait, peers: f.joins.peers}
	if len(s.peers) > 0 {
		if _, err := f.config(cmd); err != nil { // it parses the disks' paths and size
			return err
		}
		s.mounted = f.script.mounted()
		s.listed = listedDisks{paths: f.disks, bytes: f.diskBytes, class: f.class}
	}
	if f.rejoins() {
		return f.superviseNode(cmd, &s)
	}
	return s.become()
}

func (f *nodeFlags) printJoined(cmd *cobra.Command, out *setup.Prepared) error {
	id := out.Identity
	if f.dryRun {
		return f.printDryRun(cmd, out, "Node "+f.node+" joins cluster "+id.ClusterName+".")
	}
	done := fmt.Sprintf("node %s is member %d of cluster %s, shelf %d", id.Name, id.Node, id.ClusterName, id.Shelf)
	return f.print(cmd, out, done)
}

func (f *nodeFlags) joinOptions(cmd *cobra.Command, cfg config.Config) setup.JoinOptions {
	opt := setup.JoinOptions{Dir: f.dir, Addr: f.joins.addr, Witness: f.witness, Config: cfg, Rack: f.rack,
		Disks: f.disks, DiskBytes: f.diskBytes, Class: membership.DiskClass(f.class),
		Force: f.force, Destroy: f.destroy, DryRun: f.dryRun, Secret: f.script.secret}
	opt.Complete = func(c *config.Config, cluster *mesh.Joined) error { return f.completeTransports(cmd, c, cluster) }
	opt.Replace = f.joins.replace || f.joins.replaceID != 0
	opt.NoCreate, opt.WitnessDoor = f.joins.noCreate, f.mayListenAnywhere()
	opt.ReplaceID = raid.NodeID(f.joins.replaceID)
	return opt
}

// join returns nothing if this machine is the peer that is to create the cluster.
func (f *nodeFlags) join(cmd *cobra.Command, cfg config.Config) (out *setup.Prepared, _ error) {
	opt := f.joinOptions(cmd, cfg)
	applicant := setup.Applicant{Dir: opt.Dir, Config: cfg, Secret: opt.Secret}
	defer applicant.Close()
	err := f.retry(cmd, func(ctx context.Context) (err error) {
		if f.directoryReturned() {
			return errStartOver
		}
		if opt.Replace && !opt.DryRun {
			if err := applicant.Listen(); err != nil {
				return err
			}
		}
		members := []string{opt.Addr}
		if len(f.joins.peers) > 0 {
			if members, err = applicant.Survey(ctx, opt); err != nil {
				return err
			}
		}
		out, err = joinAny(ctx, members, opt)
		return err
	})
	return out, err
}

func (f *nodeFlags) waits(cmd *cobra.Command) bool {
	unattended := f.serve || len(f.joins.peers) > 0
	return f.script.wait.Wanted(cmd) || (unattended && !f.dryRun)
}

// retry sends a request to the cluster. With --wait or --serve, it repeats the request until the
// cluster is up, because all machines may have been started simultaneously.
func (f *nodeFlags) retry(cmd *cobra.Command, request func(context.Context) error) error {
	if !f.waits(cmd) && !f.joins.replace {
		return request(cmd.Context())
	}
	waitsFor := setup.Soon
	if f.waits(cmd) {
		waitsFor = setup.Temporary
	}
	// As process 1 of a container a signal without a handler would not end it.
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	defer func() { f.joins.interrupted = ctx.Err() != nil }()
	waiting, cancel := f.script.wait.Limit(ctx, cmd) // the timeout does not abort a join that has begun
	defer cancel()
	said := map[string]bool{}
	for {
		err := request(ctx)
		if !waitsFor(err) || ctx.Err() != nil {
			return err
		}
		if reason := strings.Map(dropDigit, err.Error()); !said[reason] {
			said[reason] = true
			fmt.Fprintln(cmd.ErrOrStderr(), "waiting:", err)
		}
		if !poll.Sleep(waiting, joinAgain) {
			return fmt.Errorf("stopped waiting: %w", err)
		}
	}
}

// dropDigit makes errors equal that differ only in a source port.
func dropDigit(r rune) rune {
	if unicode.IsDigit(r) {
		return -1
	}
	return r
}

// inheritance says what a node takes over from the one that it replaces.
func inheritance(p *setup.Prepared) (lines []string) {
	if p.Replaced == nil {
		return nil
	}
	lines = append(lines, "It replaces the node of that name, whose key is revoked.")
	for _, path := range p.Replaced.Kept {
		lines = append(lines, "Disk "+path+" keeps its data.")
	}
	return lines
}

func printWarnings(cmd *cobra.Command, p *setup.Prepared) {
	for _, w := range p.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Wrap("warning: "+w, "  ", cli.Columns))
	}
}

func (f *nodeFlags) print(cmd *cobra.Command, p *setup.Prepared, done string) error {
	printWarnings(cmd, p)
	var result any = readablePrepared(p)
	if f.script.ifNotExists {
		result = cli.WithChanged(result, true)
	}
	printer := cli.Printer{JSON: f.json}
	return printer.Print(cmd, result, func(w io.Writer) {
		fmt.Fprintln(w, done)
		for _, line := range inheritance(p) {
			fmt.Fprintln(w, line)
		}
		for i := range p.Disks {
			ctl.PrintNewDisk(w, cmd.ErrOrStderr(), p.Disks[i])
		}
		if p.Identity.Node == 1 { // the cluster is new
			fmt.Fprintln(w, "note: to be told of failures, set up alerts: clade alert set --help")
		}
		switch {
		case f.service:
			f.token = p.Token // of use when the node runs
			return
		case f.serve:
		default:
			fmt.Fprintf(w, "next: %s\n", machine.StartCommand(cmd.Context(), f.dir))
		}
		if p.Token != "" {
			fmt.Fprintf(w, "then, on the next machine: %s\n", refusal.Command("join", p.Token))
			printWitnessCommand(w, p.Token)
		}
	})
}

func (f *nodeFlags) printDryRun(cmd *cobra.Command, p *setup.Prepared, effect string) error {
	result := cli.Effects(effect)
	result.Effects = append(result.Effects, inheritance(p)...)
	for i := range p.Disks {
		result.Effects = append(result.Effects, ctl.FormatEffect(&p.Disks[i]))
	}
	result.Warnings = p.Warnings
	return cli.PrintDryRun(cmd, f.json, result)
}
