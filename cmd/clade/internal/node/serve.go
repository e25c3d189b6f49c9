package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/daemon"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/local/logging"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/integration/lab/outside"
	"clade/membership"
)

// serveFlags are the flags of serve. The worker gets the same ones as the guardian.
type serveFlags struct {
	dir                        string
	worker, restart            bool
	volatileCache, faultSocket bool
	hardDisks                  bool
	logLevel, logFormat        string
	admin                      adminFlags
	listen, advertise          string
	transports                 transportFlags
	peers                      []string
	listed                     listedDisks
	mounted                    daemon.MountedFiles
	stopWait                   time.Duration
}

// NewServeCommand returns 'clade serve'.
func NewServeCommand() *cobra.Command {
	var f serveFlags
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run this node",
		Long: `Run this node from the data directory that 'clade init' or 'clade join' has prepared.
It stays in the foreground. With the package installed, this runs it as a service, also
after the next boot: systemctl enable --now clade.

A node has two processes: a worker, and a guardian that watches it. When the worker
dies, the guardian proves its death to the other nodes, so that they take over its
volumes within tens of milliseconds. Then it exits with code 10, so that systemd
restarts the node, or restarts the worker itself (--restart).

Only the node's identity, its Raft log and its cluster port can keep it from starting.
It runs without any other listener, certificate or key of config.toml that it cannot use,
and 'clade status' reports that. It keeps retrying listeners and certificates.

systemd does not restart the node after exit code 2 or 4. Code 2 means that a flag is
wrong, or that config.toml has no usable cluster address: see 'clade config check'.
Code 4 means that the node is already running, its cluster port is in use, its identity
or Raft log is damaged, or its release is too old for the cluster.

On SIGTERM or SIGINT the node hands its volumes over to other nodes, which may take up
to timing.drain (10 s), and then stops. A second signal stops it immediately. It ignores
SIGHUP, so it outlives the terminal from which it was started.

With --stop-wait, a node that gets SIGTERM first keeps serving while a volume in use
cannot do without it, as when all machines shut down together. 'clade status' says what
it waits for, and SIGINT ends the wait. The packaged service waits for up to 2 minutes.`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkStopWait(cmd, f.stopWait); err != nil {
				return err
			}
			if f.worker {
				return f.runWorker(cmd)
			}
			return f.runGuardian(cmd)
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.dir, "dir", cli.EnvOr("CLADE_DIR", machine.DefaultDir), "data directory (also CLADE_DIR)")
	fl.BoolVar(&f.restart, "restart", false, "start the worker again when it dies")
	fl.StringVar(&f.listen, "listen", "", "override listen in config.toml")
	fl.StringVar(&f.advertise, "advertise", "", "override advertise in config.toml")
	f.transports.add(fl, "override san in config.toml", "override the nvme section of config.toml")
	fl.StringVar(&f.logLevel, "log-level", "", "override log.level in config.toml: debug, info, warn or error")
	fl.StringVar(&f.logFormat, "log-format", "", "override log.format in config.toml: text or json")
	f.admin.add(fl, true)
	fl.StringSliceVar(&f.peers, "peers", nil, "override peers in config.toml; listeners then follow --advertise")
	f.listed.addFlags(fl)
	addStopWaitFlag(fl, &f.stopWait)
	fl.BoolVar(&f.worker, "worker", false, "be the worker, without a guardian")
	fl.BoolVar(&f.volatileCache, "volatile-cache", false, "lose unsynced writes when killed, as in a power cut")
	fl.BoolVar(&f.faultSocket, "fault-socket", false, "let the admin API inject disk faults")
	fl.BoolVar(&f.hardDisks, "hard-disks", false, "give all disks the timing of a hard disk")
	fl.StringVar(&f.mounted.JoinSecret, "mounted-secret", "", "install the join secret in this file")
	fl.StringVar(&f.mounted.AdminToken, "mounted-token", "", "install the admin token in this file")
	for _, name := range []string{"worker", "hard-disks", "volatile-cache", "fault-socket",
		"mounted-secret", "mounted-token"} {
		_ = fl.MarkHidden(name) // fails only for a flag that does not exist
	}
	return cmd
}

// config loads the configuration and applies the flags.
func (f *serveFlags) config() (config.Config, error) {
	if err := readable(f.dir); err != nil {
		return config.Config{}, err
	}
	c, err := config.LoadTolerant(f.dir)
	if err != nil {
		return c, refusal.Fail(refusal.Usage, "", "%w", err)
	}
	set := func(p *string, v string) {
		if v != "" {
			*p = v
		}
	}
	if len(f.peers) > 0 {
		c.Peers = config.Config{Peers: trimmed(f.peers)}.WithDefaults().Peers
		c.MoveTo(cmp.Or(f.advertise, c.Advertise))
	}
	set(&c.Listen, config.WithPort(f.listen))
	set(&c.Advertise, config.WithPort(f.advertise))
	set(&c.Log.Level, f.logLevel)
	set(&c.Log.Format, f.logFormat)
	f.admin.apply(&c.Admin)
	c.FindMachine()
	if err := f.transports.apply(&c); err != nil {
		return c, err
	}
	if err := c.Validate(); err != nil {
		return c, refusal.Fail(refusal.Usage, "Correct "+f.dir+"/config.toml, or the flags.", "%w", err)
	}
	return c, nil
}

// detach makes a guardian or a worker independent of the process that started it: neither a closed terminal nor a pipe without a reader ends or
// blocks it. All its output from now on, errors included, goes through the result.
func detach(cmd *cobra.Command) *logging.LogWriter {
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	w := logging.NewLogWriter(cmd.ErrOrStderr())
	cmd.Root().SetErr(w)
	return w
}

// become replaces this process by 'clade serve'. All users of a machine can read command lines, and that of join contains a token.
func (f *serveFlags) become() error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("which binary is this? %w", err)
	}
	err = syscall.Exec(self, append([]string{os.Args[0], "serve"}, f.workerArgs()...), os.Environ())
	return fmt.Errorf("run the node: %w", err)
}

func (f *serveFlags) runGuardian(cmd *cobra.Command) error {
	c, err := f.config() // what is wrong with it is said once, here
	if err != nil {
		return err
	}
	if err := standsAlone(f.dir); err != nil {
		return err
	}
	if err := f.alone(cmd.Context()); err != nil {
		return err
	}
	if cli.IsTerminal(cmd.ErrOrStderr()) {
		fmt.Fprintln(cmd.ErrOrStderr(), "The node runs here, in the foreground; Ctrl-C stops it. To run it as a service: systemctl enable --now clade")
	}
	log, err := logging.NewLogger(detach(cmd), c.Log)
	if err != nil {
		return refusal.Fail(refusal.Usage, "", "%w", err)
	}
	// A Go program that crashes exits with 2, which tells systemd that a restart is useless.
	debug.SetTraceback("crash")
	guardian.StandShortMemory(log)
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("which binary is this? %w", err)
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	code, err := guardian.Guard(guardian.Options{Dir: f.dir, Command: append([]string{self, "serve", "--worker"}, f.workerArgs()...),
		Unprivileged: len(c.SAN) == 0 && os.Geteuid() != 0,
		Restart:      f.restart, First: c.Priority == config.PriorityHigh, Log: log.With("role", "guardian"), Signals: signals})
	if err != nil {
		return err
	}
	switch code {
	case 0:
		return nil
	case guardian.ExitRefused:
		return refusal.Fail(code, "", "") // the worker has said why
	case guardian.ExitWorkerDied:
		return refusal.Fail(code, "Its log says why. Start the node again, let systemd do it, or use --restart.", "the worker process died")
	}
	return &refusal.Failure{Code: code, Err: fmt.Errorf("the worker ended with code %d; its log says why", code)}
}

// alone refuses a node that answers already. One that does not may be ending: the worker waits for its lock.
func (f *serveFlags) alone(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	t := ctl.Target{Dir: f.dir}
	if s, err := t.Status(ctx); err == nil {
		return refusal.Fail(refusal.Refused, "See its status: "+refusal.Command("status", "--dir", f.dir),
			"the node in %s is running already, as process %d", f.dir, s.Pid)
	}
	return nil
}

// workerArgs repeats the flags for the worker.
func (f *serveFlags) workerArgs() []string {
	args := []string{"--dir", f.dir}
	add := func(name, v string) {
		if v != "" {
			args = append(args, name, v)
		}
	}
	add("--listen", f.listen)
	add("--advertise", f.advertise)
	add("--log-level", f.logLevel)
	add("--log-format", f.logFormat)
	add("--san", strings.Join(f.transports.san, ","))
	add("--nvme", strings.Join(f.transports.nvme, ","))
	add("--nvme-advertise", strings.Join(f.transports.nvmeAdvertise, ","))
	add("--peers", strings.Join(f.peers, ","))
	add("--mounted-secret", f.mounted.JoinSecret)
	add("--mounted-token", f.mounted.AdminToken)
	args = append(args, f.listed.args()...)
	args = append(args, f.admin.args()...)
	if f.stopWait != 0 {
		add("--stop-wait", f.stopWait.String())
	}
	if f.volatileCache {
		args = append(args, "--volatile-cache")
	}
	if f.hardDisks {
		args = append(args, "--hard-disks")
	}
	if f.faultSocket {
		args = append(args, "--fault-socket")
	}
	return args
}

func (f *serveFlags) runWorker(cmd *cobra.Command) error {
	c, err := f.config()
	if err != nil {
		return err
	}
	log, err := logging.NewLogger(detach(cmd), c.Log)
	if err != nil {
		return refusal.Fail(refusal.Usage, "", "%w", err)
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	for _, note := range c.Notes {
		log.Warn("ambiguous value in config.toml", "note", note)
	}
	guardian.KeepExitPipe()
	guardian.StandShortMemory(log)
	h := prepareHeap(int64(c.Cache.Total), log)
	defer h.hold()
	if c.Priority == config.PriorityHigh {
		stop := make(chan struct{})
		defer close(stop)
		go bePatient(stop, log)
	}
	datadir.RestoreNames(f.dir)
	if !awaitOwnNames(cmd.Context(), &c, log) {
		return nil
	}
	systemd := takeServiceManager()
	diskCaps, logDelay := outside.FollowSpeed()
	r, err := daemon.Start(daemon.Options{Dir: f.dir, Config: c, Log: log, VolatileCache: f.volatileCache, FaultSocket: f.faultSocket,
		HardDisks: f.hardDisks, SocketBytesMax: outside.SocketBytesMax(), Admin: OpenAdmin, Mounted: f.mounted,
		Offload: outside.OffloadRule(), BeginTurn: outside.SlowTurns(log), DiskCaps: diskCaps, LogDelay: logDelay,
		DurableAfter: outside.DurableAfter()})
	if err != nil {
		return ctl.LocalError(err)
	}
	systemd.ready(log)
	go f.listed.add(cmd.Context(), r, log)
	select {
	case <-r.Done():
		if errors.Is(r.Err(), membership.ErrYielded) {
			return refusal.Fail(guardian.ExitRestart, "", "")
		}
		return ctl.LocalError(r.Err()) // a second process of the same node is refused, not restarted
	case <-hidden(cmd.Context(), f.dir, r.Identity()):
		stopNode(r, 0, c.DrainBound(), log)
		return fmt.Errorf("%s now holds another node, as after a late mount; start the node again", f.dir)
	case sig := <-signals:
		log.Info("stopping", "signal", sig.String())
		if sig == syscall.SIGINT {
			f.stopWait = 0
		}
	}
	stopNode(r, f.stopWait, c.DrainBound(), log)
	return r.Err()
}
