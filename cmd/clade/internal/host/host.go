//go:build linux

package host

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"clade/aoe/link"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
	"clade/cmd/clade/internal/initiator"
)

// NewCommand returns 'clade host'.
func NewCommand() *cobra.Command {
	h := &hostOptions{Options: &initiator.Options{OpenPort: link.Open, IsTerminal: cli.IsTerminal}}
	h.answering = h.findInterfaces
	return newCommand(h)
}

// newCommand builds the command over other ports.
func newCommand(h *hostOptions) *cobra.Command {
	o := h.Options
	o.Timeout, o.Shelf, o.Slot = askTimes*askEach, -1, -1
	registry := ctl.HostCommands()
	cmd := &cobra.Command{
		Use:   "host",
		Short: short,
		Args:  cli.Args(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			if f := cmd.Flags(); slices.Contains(registry, cmd) && (f.Changed("interface") || f.Changed("root")) {
				return refusal.UsageError("--interface and --root belong to 'host setup' and 'host check'")
			}
			if i, err := os.Stat(h.root); err != nil || !i.IsDir() {
				return refusal.UsageError("--root %s: there is no such directory", h.root)
			}
			return nil
		},
	}
	f := cmd.PersistentFlags()
	f.StringSliceVarP(&o.Interfaces, "interface", "i", nil,
		"network interface that volumes are on: a name, its MAC, or an IP prefix on it (repeat for several paths)")
	f.StringVar(&h.root, "root", "/", "work on the system below this directory, such as the image of another host")
	setup := h.setupCommand()
	check := h.checkCommand()
	check.Flags().BoolVar(&o.JSON, "json", false, "print the result as JSON")
	cmd.AddCommand(h.connectCommand(), h.disconnectCommand(), h.devicesCommand(), h.serverCommand(), setup, check)
	cmd.AddCommand(h.followCommand())
	cmd.AddCommand(registry...)
	return cmd
}

// findInterfaces listens which interfaces of this machine targets answer on.
func (h *hostOptions) findInterfaces() ([]string, error) {
	if !h.running() {
		return nil, nil
	}
	nics, err := machine.NICs()
	if err != nil {
		return nil, err
	}
	if err := machine.Listen(context.Background(), nics); err != nil {
		return nil, err
	}
	var out []string
	for _, n := range nics {
		if n.AoE {
			out = append(out, n.Name)
		}
	}
	return out, nil
}

// isInterfaceName matches what Linux and its tools take for the name of an interface.
var isInterfaceName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,15}$`)

// sanInterfaces returns the interfaces that the driver shall use: those that were named, or those that it uses already and those where
// targets answer. A target may be silent just now. Below another root they cannot be looked for: the driver then uses all.
func (h *hostOptions) sanInterfaces() ([]string, error) {
	var names []string
	for _, spec := range h.Interfaces {
		if !h.running() {
			if _, err := netip.ParseAddr(spec); err == nil || !isInterfaceName.MatchString(spec) {
				return nil, refusal.UsageError("--interface %s: with --root, give the name that the interface has on that host, as in eth1", spec)
			}
			names = append(names, spec)
			continue
		}
		nic, err := link.Resolve(spec)
		if err != nil {
			return nil, refusal.Fail(refusal.Usage, "See the interfaces: ip link", "%w", err)
		}
		names = append(names, nic.Name)
	}
	if len(names) > 0 || !h.running() {
		return names, nil
	}
	found, err := h.answering()
	if err != nil {
		return nil, err
	}
	names = union(h.usedInterfaces(readHost(h.root)), found)
	if isNode(h.root) {
		names = union(names, nodeInterfaces())
	}
	if len(names) == 0 {
		return nil, refusal.Fail(refusal.Usage, "Name the interface that the storage is on: clade host setup --interface NAME (see: ip link)",
			"no volume answers on any network of this host")
	}
	return names, nil
}

// usedInterfaces returns the interfaces that the driver was set up for, and those over which it has reached volumes.
func (h *hostOptions) usedInterfaces(s *hostState) (names []string) {
	f := hostFiles(nil, 0)[0]
	if raw, err := os.ReadFile(filepath.Join(h.root, f.path)); err == nil {
		if _, body, _ := strings.Cut(string(raw), "\n"); string(raw) == sealed(body) {
			names = s.listed(s.wanted)
		}
	}
	names = union(names, s.listed(s.loaded))
	for i := range s.devices {
		names = union(names, s.devices[i].netif)
	}
	return names
}

// union appends those names that are not there yet.
func union(names, more []string) []string {
	for _, m := range more {
		if !slices.Contains(names, m) {
			names = append(names, m)
		}
	}
	return names
}
