//go:build linux

package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"clade/aoe"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/local/drives"
	"clade/cluster/refusal"
	"clade/cluster/setup"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// findings are the interfaces and disks of this machine that a node could use.
type findings struct {
	nics  []machine.NIC
	disks []drives.Disk
}

// detects reports whether the command detects the node's settings: its address was left out, and
// either --yes accepts them, or there is a terminal to ask at.
func (f *nodeFlags) detects(cmd *cobra.Command) bool {
	terminal := !f.json && cli.IsTerminal(cmd.InOrStdin()) && cli.IsTerminal(cmd.ErrOrStderr())
	return f.advertise == "" && f.listen == "" && (f.script.yes || terminal)
}

// find fills in the flags that were left out, shows them, and returns an error unless the user agrees. member is the address of a node of
// the cluster to join; empty: this node founds a cluster, with the shelf number *shelf.
func (f *nodeFlags) find(cmd *cobra.Command, member string, cluster string, shelf *uint) error {
	fmt.Fprintln(cmd.ErrOrStderr(), "looking at this machine's networks and disks ...")
	if err := f.askCluster(cmd); err != nil {
		return err
	}
	member, _, _ = strings.Cut(member, "/") // a token goes on with secrets
	member, _, _ = strings.Cut(member, ",")
	var have findings
	var err error
	if have.nics, err = machine.NICs(); err != nil {
		return err
	}
	if !f.transports.withoutSAN() {
		if err := machine.Listen(cmd.Context(), have.nics); err != nil {
			return err
		}
	}
	if !f.witness {
		if have.disks, err = drives.List(); err != nil {
			return err
		}
	}
	text, err := f.choose(cmd, &have, member, cluster, shelf)
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), text)
	if f.dryRun {
		return nil
	}
	if len(f.disks) > 0 {
		return cli.Confirm(cmd, f.script.yes, "The disks will be formatted.")
	}
	return cli.Confirm(cmd, f.script.yes, "")
}

// askCluster takes defaults from the cluster to join. Unless the wait for the cluster times out, a
// failure is left to the join itself to report.
func (f *nodeFlags) askCluster(cmd *cobra.Command) error {
	if f.joins.addr == "" {
		return nil
	}
	err := f.retry(cmd, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		cluster, err := setup.Describe(ctx, f.joins.addr, f.script.secret)
		if err == nil {
			f.followCluster(cluster)
		}
		return err
	})
	if f.waits(cmd) && setup.Temporary(err) {
		return ctl.LocalError(err)
	}
	return nil
}

// choose fills in the flags that were left out and returns the screen that shows all of them.
func (f *nodeFlags) choose(cmd *cobra.Command, have *findings, member, cluster string, shelf *uint) (string, error) {
	var out strings.Builder
	line := func(what, flag, format string, args ...any) {
		fmt.Fprintf(&out, "  %-9s %-12s %s\n", what, flag, fmt.Sprintf(format, args...))
	}
	also := func(flag string, others []string) {
		if len(others) > 0 {
			line("", "", "or %s %s", flag, strings.Join(others, ", "))
		}
	}
	if member == "" {
		fmt.Fprintf(&out, "\nThis machine creates a cluster:\n\n")
		line("cluster", "--cluster", "%s", cluster)
		if !cmd.Flags().Changed("shelf") {
			*shelf = machine.RandomShelf(machine.Shelves(have.nics))
		}
		line("shelf", "--shelf", "%d: its volumes will be e%d.1, e%d.2, ...", *shelf, *shelf, *shelf)
	} else {
		fmt.Fprintf(&out, "\nThis machine joins the cluster at %s:\n\n", member)
	}
	line("node", "--node", "%s", f.node)

	san, otherSAN := machine.ChooseSAN(have.nics)
	if f.transports.withoutSAN() {
		san = nil
	}
	address, otherAddrs := machine.ChooseAddress(have.nics, san)
	if near := nearest(member); near.IsValid() {
		address, otherAddrs = near, nil
	}
	if !address.IsValid() {
		return "", refusal.Fail(refusal.Refused, "Give an interface an address, or name one: --advertise host:port",
			"no network interface of this machine has an address that other nodes could connect to")
	}
	f.advertise = net.JoinHostPort(address.String(), config.ClusterPort)
	line("address", "--advertise", "%s", f.advertise)
	also("--advertise", cli.Texts(otherAddrs, func(a netip.Addr) string { return net.JoinHostPort(a.String(), config.ClusterPort) }))

	if !cmd.Flags().Changed("san") && !f.transports.withoutSAN() && !f.witness {
		for _, n := range san {
			f.transports.san = append(f.transports.san, n.Name)
			line("SAN", "--san", "%s", n.Say())
		}
		also("--san", cli.Texts(otherSAN, func(n machine.NIC) string { return n.Name }))
		if small := slices.IndexFunc(san, func(n machine.NIC) bool { return n.MTU < machine.JumboMTU }); small >= 0 && member == "" {
			line("", "", "Its MTU limits all requests to %d KiB, which is slow. For 8 KiB, say no and first",
				aoe.MaxSectors(san[small].MTU)/2)
			line("", "", "set MTU 9000 on the switch and here: ip link set %s mtu 9000", san[small].Name)
		}
	} else if !f.witness {
		line("SAN", "--san", "%s", strings.Join(f.transports.san, ", "))
	}
	if err := f.defaultListener(cmd); err != nil {
		return "", err
	}
	if len(f.transports.nvme) > 0 {
		line("NVMe/TCP", "--nvme", "%s", strings.Join(f.transports.nvme, ", "))
	}
	if f.strict {
		line("volumes", "--strict", "strict by default")
	}
	f.chooseDisks(cmd, have.disks, line)
	if member == "" && slices.ContainsFunc(have.nics, func(n machine.NIC) bool { return len(n.Paths) > 0 }) {
		fmt.Fprintf(&out, "\n  There is a Clade cluster on this network already. To add this machine to it, say no,\n"+
			"  and run the command that this prints on one of its nodes: clade node invite\n")
	}
	return out.String(), nil
}

func (f *nodeFlags) chooseDisks(cmd *cobra.Command, disks []drives.Disk, line func(what, flag, format string, args ...any)) {
	switch {
	case f.witness:
		line("disks", "--witness", "none: it only votes")
		return
	case cmd.Flags().Changed("disk"):
		line("disks", "--disk", "%s", strings.Join(f.disks, ", "))
		return
	}
	about := func(d *drives.Disk) string {
		return strings.TrimSpace(strings.Replace(humanize.IBytes(d.Bytes), " ", "", 1) + " " + d.Model)
	}
	for i := range disks {
		if d := &disks[i]; d.Why == "" {
			f.disks = append(f.disks, d.Path)
			line("disk", "--disk", "%s (%s, %s)", d.Path, d.Name, about(d))
		}
	}
	if len(f.disks) == 0 {
		line("disks", "--disk", "none is free; add one later: clade disk add PATH")
	}
	left := false
	for i := range disks {
		if d := &disks[i]; d.Why != "" {
			line("not taken", "", "/dev/%s (%s): %s", d.Name, about(d), d.Why)
			left = true
		}
	}
	if left {
		line("", "", "to use one of them anyway, say no, and name it: --disk PATH")
	}
}

// nearest returns the address of this machine from which a member is reached; invalid: there is none, or no member.
func nearest(member string) netip.Addr {
	c, err := net.Dial("udp", config.WithPort(member)) // sends nothing
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close() //nolint:errcheck // nothing was sent
	at, err := netip.ParseAddrPort(c.LocalAddr().String())
	if err != nil {
		return netip.Addr{}
	}
	return at.Addr().Unmap()
}

// errDryRun stops an undo after its checks.
var errDryRun = errors.New("dry run")

// undo undoes init.
func (f *nodeFlags) undo(cmd *cobra.Command) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil {
		return refusal.Fail(refusal.Usage, "", "%w", err)
	}
	printer := cli.Printer{JSON: f.json}
	var effect string
	out, err := setup.Undo(dir, func(u *setup.Undone) error {
		disks := "It has no disks."
		if len(u.Disks) > 0 {
			disks = "Its disks become blank: " + strings.Join(u.Disks, ", ") + "."
		}
		effect = fmt.Sprintf("This deletes cluster %s and its only node, %s. %s", u.Cluster, u.Node, disks)
		if f.dryRun {
			return errDryRun
		}
		return cli.Confirm(cmd, f.script.yes, "%s", effect)
	})
	if errors.Is(err, errDryRun) {
		return cli.PrintDryRun(cmd, f.json, cli.Effects(effect))
	}
	if err != nil {
		return ctl.LocalError(err)
	}
	return printer.Print(cmd, out, func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s is deleted; to use %s again: %s\n",
			out.Cluster, dir, refusal.Command("init", "--dir", dir))
	})
}
