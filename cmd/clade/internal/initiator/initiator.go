// Package initiator has the commands that use volumes from this host without a kernel driver, and measure them.
package initiator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/aoe/link"
	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// Options are the flags that all initiator commands share, and what
// tests replace.
type Options struct {
	Interfaces []string
	sourceMAC  string
	Shelf      int
	Slot       int
	Timeout    time.Duration
	JSON       bool
	progress   bool
	nvme       nvmeFlags

	mapped     bool // receive into shared memory
	portable   bool // use the port of systems without a fast one
	OpenPort   func(link.Config) (link.Port, error)
	IsTerminal func(stream any) bool
}

// NewCommand returns 'clade initiator'.
func NewCommand() *cobra.Command {
	return newCommand(&Options{
		OpenPort:   link.Open,
		IsTerminal: cli.IsTerminal,
	})
}

// newCommand builds the command over other ports.
func newCommand(o *Options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "initiator",
		Short: "Use volumes from this host without a kernel driver",
		Long: `Use volumes from this host without a kernel driver, over AoE or NVMe/TCP.

A volume is named by its address, e<shelf>.<slot>, as in e7.1, or with --shelf
and --slot. Sending and receiving raw Ethernet frames needs root or the
capability CAP_NET_RAW. With --nvme, read, write, copy and probe use NVMe/TCP,
which needs no privileges and also accepts volume names.

Exit codes:
  0  done
  1  failed
  2  wrong usage
  3  no such volume, or no answer in time
  4  refused: a config string is present already, or the volume is reserved`,
		Example: `  clade initiator discover -i eth1
  clade initiator copy -i eth1 disk.img e7.1 --verify
  clade initiator copy --nvme 10.0.1.11 --key-file web1.key db backup.img
  clade initiator config -i eth1 e7.1 --set mine
  clade initiator reserve -i eth1 e7.1 --set`,
		SilenceUsage: true, SilenceErrors: true,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f := cmd.PersistentFlags()
	f.StringSliceVarP(&o.Interfaces, "interface", "i", nil, "network interface: a name, its MAC, or an IP prefix on it (repeat for several paths)")
	f.StringVar(&o.sourceMAC, "source-mac", "", "source MAC address (default: the interface's own)")
	f.IntVar(&o.Shelf, "shelf", -1, "shelf of the volume, instead of an address")
	f.IntVar(&o.Slot, "slot", -1, "slot of the volume, instead of an address")
	f.DurationVar(&o.Timeout, "timeout", 30*time.Second, "fail if an operation gets no answer for this long")
	f.BoolVar(&o.JSON, "json", false, "print the result as JSON")
	f.BoolVar(&o.progress, "progress", false, "show progress even if stderr is not a terminal")
	f.BoolVar(&o.portable, "portable", false, "use the network code for macOS and BSD, to try it on Linux")
	_ = f.MarkHidden("portable") // it was just defined
	cmd.SetFlagErrorFunc(cli.UnknownFlag)
	cmd.AddCommand(o.discoverCommand(), o.identifyCommand(), o.readCommand(), o.writeCommand(),
		o.copyCommand(), o.probeCommand(), o.configCommand(), o.reserveCommand(), o.maskCommand(), o.nbdCommand(), o.conformanceCommand())
	return cmd
}

// oneOf also complains when more than one of some flags is given.
func oneOf(check cobra.PositionalArgs, flags ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		var given []string
		for _, name := range flags {
			if cmd.Flags().Changed(name) {
				given = append(given, "--"+name)
			}
		}
		if len(given) > 1 {
			return refusal.UsageError("%s exclude each other", strings.Join(given, " and "))
		}
		return check(cmd, args)
	}
}

// explain gives an error of the initiator its exit code and its next step.
func explain(err error) error {
	var already *refusal.Failure
	switch {
	case err == nil || errors.As(err, &already):
		return err
	case errors.Is(err, initiator.ErrTimeout):
		return &refusal.Failure{Code: cli.NotFound, Err: err,
			Next: "Is the volume served, and is this the right interface? Try: clade initiator discover"}
	case errors.Is(err, initiator.ErrNoSpace):
		return &refusal.Failure{Code: refusal.Failed, Err: err,
			Next: "Delete snapshots or add disks. On a node: clade status"}
	case errors.Is(err, initiator.ErrIncomplete):
		return &refusal.Failure{Code: refusal.Failed, Err: err,
			Next: "Finish or discard the copy. On a node: clade status"}
	case errors.Is(err, initiator.ErrConfigPresent):
		return &refusal.Failure{Code: refusal.Refused, Err: err,
			Next: "To replace the current string, use --force-set."}
	case errors.Is(err, initiator.ErrReserved):
		return &refusal.Failure{Code: refusal.Refused, Err: err,
			Next: "To see who holds the reservation: clade initiator reserve e<shelf>.<slot>. " +
				"To take it over: --set --force.\n" +
				"If there is none, this host is not attached. On a node: clade volume attach --help"}
	}
	return &refusal.Failure{Code: refusal.Failed, Err: err}
}

// volumeArg takes the volume from the arguments or the flags.
func (o *Options) volumeArg(args []string) (volref.Address, error) {
	if len(args) > 0 {
		if o.Shelf >= 0 || o.Slot >= 0 {
			return volref.Address{}, refusal.UsageError("give either the address %s or --shelf and --slot, not both", args[0])
		}
		return volref.ParseAddress(args[0])
	}
	if o.Shelf < 0 || o.Slot < 0 {
		return volref.Address{}, refusal.UsageError("which volume? Give its address, as in e7.1, or --shelf and --slot")
	}
	return volref.CheckAddress(o.Shelf, o.Slot)
}

// session is an open host with the address that it speaks as.
type session struct {
	host  *initiator.Host
	mac   aoe.MAC
	ports []link.Port
}

func (s *session) close() {
	s.host.Close()
	closePorts(s.ports)
}

// OpenPorts opens the interfaces, and returns them with the source MAC.
func (o *Options) OpenPorts() ([]link.Port, aoe.MAC, error) {
	if runtime.GOOS != "linux" { // package raw takes a short silence there for the end of the stream
		fmt.Fprintf(os.Stderr, "warning: AoE loses frames on %s; use NVMe/TCP instead: --nvme ADDRESS\n", runtime.GOOS)
	}
	var mac aoe.MAC
	if len(o.Interfaces) == 0 {
		return nil, mac, refusal.UsageError("which network? Name the interface that the storage is on: --interface NAME (see: ip link)")
	}
	if o.Timeout <= 0 {
		return nil, aoe.MAC{}, refusal.UsageError("--timeout %s: choose more than 0", o.Timeout)
	}
	if o.sourceMAC != "" {
		var err error
		if mac, err = machine.ParseMAC(o.sourceMAC); err != nil {
			return nil, aoe.MAC{}, err
		}
	}
	var ports []link.Port
	openPort := o.OpenPort
	if o.portable {
		openPort = link.OpenRaw
	}
	for _, name := range o.Interfaces {
		p, err := openPort(link.Config{Interface: name, Mapped: o.mapped})
		if err != nil {
			closePorts(ports)
			next := "See the interfaces: ip link"
			if errors.Is(err, os.ErrPermission) {
				next = "Raw Ethernet needs root or CAP_NET_RAW. Try: sudo"
			}
			return nil, aoe.MAC{}, &refusal.Failure{Code: refusal.Failed, Err: err, Next: next}
		}
		ports = append(ports, p)
	}
	if o.sourceMAC == "" {
		mac = ports[0].MAC()
	}
	return ports, mac, nil
}

// open opens the interfaces for a host.
func (o *Options) open() (*session, error) {
	ports, mac, err := o.OpenPorts()
	if err != nil {
		return nil, err
	}
	s := &session{ports: ports, mac: mac}
	host, err := initiator.NewHost(initiator.HostConfig{Ports: s.ports})
	if err != nil {
		return nil, explain(err)
	}
	s.host = host
	return s, nil
}

// withClient runs work with a session for one volume.
func (o *Options) withClient(args []string, work func(s *session, c *initiator.Client) error) error {
	at, err := o.volumeArg(args)
	if err != nil {
		return err
	}
	s, err := o.open()
	if err != nil {
		return err
	}
	defer s.close()
	c, err := s.host.NewClient(initiator.Config{MAC: s.mac, Shelf: at.Shelf, Slot: at.Slot})
	if err != nil {
		return explain(err)
	}
	return diagnose(c, work(s, c))
}

// within returns the context of a single operation. If the operation takes long, that is printed.
func (o *Options) within(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(cmd.Context(), o.Timeout)
	if w := cmd.ErrOrStderr(); o.progress || o.IsTerminal(w) {
		answered := cli.SayIfSlow(w, fmt.Sprintf("no answer yet; waiting for %s at most", o.Timeout))
		return ctx, func() { answered(); cancel() }
	}
	return ctx, cancel
}

// Print writes the result: as JSON, or as text for people.
func (o *Options) Print(cmd *cobra.Command, result any, text func(w io.Writer)) error {
	w := cmd.OutOrStdout()
	if !o.JSON {
		text(w)
		return nil
	}
	return cli.PrintJSON(w, result)
}

func (o *Options) newProgress(w io.Writer, title string, total int64) *cli.Progress {
	return cli.NewProgress(w, o.progress || o.IsTerminal(w), title, total)
}
