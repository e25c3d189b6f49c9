package initiator

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/initiator/bench"
	"clade/aoe/link"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// benchOptions are the flags of bench, besides those that it shares with the initiator commands.
type benchOptions struct {
	Options
	op, size, start, span    string
	readPercent, depth, macs int
	totalDepth               int
	places                   uint64
	random, sequential       bool
	seconds, warmUp          float64
	maxOut                   int
	destroy, fill            bool
	pids                     []int
}

// NewBenchCommand returns 'clade bench'.
func NewBenchCommand() *cobra.Command {
	return newBenchCommandWith(&benchOptions{Options: Options{Shelf: -1, Slot: -1,
		IsTerminal: cli.IsTerminal, OpenPort: link.Open}})
}

// newBenchCommandWith builds the command over other ports.
func newBenchCommandWith(o *benchOptions) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench e<shelf>.<slot> ...",
		Short: "Measure the speed of any AoE target",
		Long: `Measure the speed of any AoE target: Clade, vblade, ggaoed or a Coraid shelf.
With --nvme, measure a Clade volume over NVMe/TCP, which needs no privileges.

It keeps a fixed number of operations in flight: each answer starts the next one.
The initiator caches nothing. If several volumes are named, each initiator uses
all of them, and the same span of each. Sending and receiving raw Ethernet frames
needs root or the capability CAP_NET_RAW.

Reading changes nothing. WRITING DESTROYS THE VOLUME'S DATA: --op write, --op mixed
and --fill overwrite the whole span (the whole volume without --span) with random
data. They are refused without --destroy.

Many targets answer reads of unwritten blocks without using a disk. To measure
reads of a new volume, write it first, with --fill.`,
		Example: `  clade bench -i eth1 e7.1 --depth 16
  clade bench -i eth1 e7.1 --op write --destroy --depth 16 --seconds 30
  clade bench -i eth1 e7.1 --op read --size 1MiB --sequential --depth 8
  clade bench -i eth1 e7.1 e7.2 e7.3 --macs 8 --total-depth 64
  clade bench -i eth1 e7.1 --pid 812 --pid 813 --json
  clade bench --nvme 10.0.1.11 --key-file web1.key db --depth 16
  clade bench null-target -i eth1 e9.1`,
		Args: cli.Args(cobra.MinimumNArgs(1)),
		RunE: o.run,
	}
	p := cmd.PersistentFlags()
	p.StringSliceVarP(&o.Interfaces, "interface", "i", nil, "network interface: a name, its MAC, or an IP prefix on it (repeat for several paths)")
	f := cmd.Flags()
	f.StringVar(&o.op, "op", "read", "read, write or mixed")
	f.StringVar(&o.size, "size", "4KiB", "size of an operation: a multiple of 512 bytes, up to 1MiB")
	f.IntVar(&o.depth, "depth", 1, "operations that each initiator keeps in flight on each volume")
	f.IntVar(&o.totalDepth, "total-depth", 0, "operations in flight of all initiators on all volumes together, instead of --depth")
	f.IntVar(&o.macs, "macs", 1, "initiators, each with a MAC of its own")
	f.BoolVar(&o.random, "random", false, "use random offsets in the span (the default)")
	f.BoolVar(&o.sequential, "sequential", false, "use offsets in order, each initiator in its own part of the span")
	f.IntVar(&o.readPercent, "read-percent", 50, "share of reads with --op mixed")
	f.StringVar(&o.start, "start", "0", "where the span begins in the volume")
	f.StringVar(&o.span, "span", "", "how much of the volume is used (default: to its end)")
	f.Uint64Var(&o.places, "places", 0, "use only this many offsets, spread over the span (default: all)")
	f.Float64Var(&o.seconds, "seconds", 10, "how long to measure")
	f.Float64Var(&o.warmUp, "warm-up", 1, "seconds before the measurement begins")
	f.BoolVar(&o.fill, "fill", false, "first write the whole span once; needs --destroy")
	f.BoolVar(&o.destroy, "destroy", false, "allow the volume's data to be overwritten")
	f.IntVar(&o.maxOut, "max-out", 64, "most frames that an initiator keeps in flight to each MAC of a volume; Linux: 64 (aoe_maxout)")
	f.DurationVar(&o.Timeout, "timeout", 30*time.Second, "fail if an operation takes longer")
	f.IntSliceVar(&o.pids, "pid", nil, "process ID of the target, to measure its CPU time per I/O (repeat for each of its processes)")
	f.StringVar(&o.sourceMAC, "source-mac", "", "source MAC address (default: the interface's own)")
	f.BoolVar(&o.JSON, "json", false, "print the result as JSON")
	f.BoolVar(&o.progress, "progress", false, "show progress even if stderr is not a terminal")
	o.nvme.add(cmd)
	cmd.SetFlagErrorFunc(cli.UnknownFlag)
	cmd.AddCommand(o.nullCommand())
	return cmd
}

// config reads the flags.
func (o *benchOptions) config(args []string) (bench.Config, error) {
	var c bench.Config
	at, err := volref.ParseAddress(args[0])
	if err != nil {
		return c, err
	}
	c.Shelf, c.Slot = at.Shelf, at.Slot
	for _, name := range args[1:] {
		more, err := volref.ParseAddress(name)
		if err != nil {
			return c, err
		}
		c.Also = append(c.Also, bench.Volume{Shelf: more.Shelf, Slot: more.Slot})
	}
	if c.Op, err = bench.ParseOp(o.op); err != nil {
		return c, refusal.UsageError("%w", err)
	}
	size, err := benchSize("size", o.size)
	if err != nil {
		return c, err
	}
	c.SizeBytes = int(min(size, math.MaxInt))
	if c.StartBytes, err = benchSize("start", o.start); err != nil {
		return c, err
	}
	if o.span != "" {
		if c.SpanBytes, err = benchSize("span", o.span); err != nil {
			return c, err
		}
	}
	if o.random && o.sequential {
		return c, refusal.UsageError("--random and --sequential exclude each other")
	}
	if o.macs < 1 || (o.macs > 1 && o.sourceMAC != "") {
		return c, refusal.UsageError("--macs %d: choose 1 or more; with --source-mac, 1", o.macs)
	}
	const hour = 3600
	if !(o.seconds > 0 && o.seconds <= 100*hour) || !(o.warmUp >= 0 && o.warmUp <= hour) || o.Timeout <= 0 || o.depth == 0 {
		return c, refusal.UsageError("--seconds, --timeout and --depth have to be more than 0, --warm-up not less")
	}
	c.TotalDepth, c.Places = o.totalDepth, o.places
	c.Depth, c.ReadPercent, c.Sequential, c.Fill, c.MaxOut, c.Pids = o.depth, o.readPercent, o.sequential, o.fill, o.maxOut, o.pids
	c.Seed = rand.Uint64()
	c.MeasureNs, c.WarmUpNs, c.TimeoutNs = int64(o.seconds*1e9), int64(o.warmUp*1e9), int64(o.Timeout)
	if (c.Op.Writes() || c.Fill) && !o.destroy {
		what := "--op " + c.Op.String()
		if !c.Op.Writes() {
			what = "--fill"
		}
		return c, &refusal.Failure{Code: refusal.Refused,
			Err:  fmt.Errorf("%s DESTROYS the data of %s; nothing was done", what, strings.Join(args, " ")),
			Next: "If that is what you want, add --destroy."}
	}
	for range o.macs {
		if o.macs > 1 {
			c.MACs = append(c.MACs, initiator.NewMAC())
		}
	}
	if err := c.Validate(); err != nil {
		return c, refusal.UsageError("%w", err)
	}
	return c, nil
}

func benchSize(flag, s string) (uint64, error) {
	n, err := parseBytes(flag, s)
	return uint64(n), err
}

func (o *benchOptions) run(cmd *cobra.Command, args []string) error {
	if err := o.nvme.resolveNames(cmd.Context(), args); err != nil {
		return err
	}
	c, err := o.config(args)
	if err != nil {
		return err
	}
	if o.nvme.given() {
		return o.runOverNVMe(cmd, args, c)
	}
	ports, mac, err := o.OpenPorts()
	if err != nil {
		return err
	}
	defer closePorts(ports)
	c.Ports = ports
	if len(c.MACs) == 0 {
		c.MACs = []aoe.MAC{mac}
	}
	return explain(o.measure(cmd, args, c, bench.Run))
}

func (o *benchOptions) runOverNVMe(cmd *cobra.Command, args []string, c bench.Config) error {
	if o.macs > 1 || cmd.Flags().Changed("max-out") {
		return refusal.UsageError("--macs and --max-out are for AoE: with --nvme, use --depth")
	}
	var devices []bench.Device
	for _, v := range append([]bench.Volume{{Shelf: c.Shelf, Slot: c.Slot}}, c.Also...) {
		h, err := o.connectNVMe(cmd, volref.Address{Shelf: v.Shelf, Slot: v.Slot})
		if err != nil {
			return err
		}
		defer h.Close()
		devices = append(devices, h)
	}
	run := func(c bench.Config) (*bench.Result, error) { return bench.RunOn(c, devices...) }
	// One thread, as for AoE: waking further ones costs more than a small request.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	return explainNVMe(volref.Address{Shelf: c.Shelf, Slot: c.Slot}, o.measure(cmd, args, c, run))
}

func (o *benchOptions) measure(cmd *cobra.Command, args []string, c bench.Config,
	run func(bench.Config) (*bench.Result, error)) error {
	stderr := cmd.ErrOrStderr()
	if c.Op.Writes() || c.Fill {
		fmt.Fprintf(stderr, "clade: overwriting %s: THIS DESTROYS ITS DATA\n", strings.Join(args, " "))
	}
	line, answered := o.progress || o.IsTerminal(stderr), func() {}
	if line {
		answered = cli.SayIfSlow(stderr, fmt.Sprintf("no answer yet; waiting for %s at most", o.Timeout))
		c.Tell = func(p bench.Progress) {
			answered()
			fmt.Fprintf(stderr, "\r\x1b[K%-8s %3.0f %%  %s IOPS", p.Phase, 100*p.Done, humanize.Comma(int64(p.IOPS)))
		}
	}
	defer untilSignal(cmd)()
	c.Stop = cmd.Context().Done()
	result, err := run(c)
	if answered(); line {
		fmt.Fprint(stderr, "\r\x1b[K")
	}
	if errors.Is(err, bench.ErrSpan) {
		return refusal.UsageError("%w", err)
	}
	if err != nil {
		return err
	}
	return o.Print(cmd, result, result.WriteText)
}

func closePorts(ports []link.Port) {
	for _, p := range ports {
		_ = p.Close() // the process ends
	}
}

func (o *benchOptions) nullCommand() *cobra.Command {
	var size string
	cmd := &cobra.Command{
		Use:   "null-target e<shelf>.<slot>",
		Short: "Serve a volume that answers immediately and stores nothing, until interrupted",
		Long: `Serve a volume that answers every read and write immediately and stores nothing.

Measured with 'clade bench', it shows the limit that the network, the two kernels
and the initiator set: no AoE storage can be faster. Reads return random data.`,
		Example: `  clade bench null-target -i eth1 e9.1`,
		Args:    cli.ExactArgs(1),
		RunE:    func(cmd *cobra.Command, args []string) error { return o.runNull(cmd, args[0], size) },
	}
	cmd.Flags().StringVar(&size, "size", "1GiB", "size that the volume reports")
	return cmd
}

func (o *benchOptions) runNull(cmd *cobra.Command, name, size string) error {
	at, err := volref.ParseAddress(name)
	if err != nil {
		return err
	}
	bytes, err := benchSize("size", size)
	if err != nil {
		return err
	}
	if bytes < aoe.SectorBytes || bytes > 1<<50 {
		return refusal.UsageError("--size %s: choose 512B to 1PiB", size)
	}
	if len(o.Interfaces) != 1 {
		return refusal.UsageError("a null target has one interface: --interface NAME")
	}
	o.mapped = true // as a node of Clade does
	ports, _, err := o.OpenPorts()
	if err != nil {
		return err
	}
	defer closePorts(ports)
	null, err := bench.NewNull(ports[0], at.Shelf, at.Slot, bytes)
	if err != nil {
		return explain(err)
	}
	defer untilSignal(cmd)()
	context.AfterFunc(cmd.Context(), null.Stop)
	fmt.Fprintf(cmd.ErrOrStderr(), "clade: %v answers on %s and stores nothing\n", at, ports[0].Name())
	if err := null.Serve(); err != nil {
		return explain(err)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s requests answered\n", humanize.Comma(int64(null.Served())))
	return nil
}
