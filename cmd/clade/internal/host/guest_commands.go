//go:build linux

package host

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"clade/cluster/client"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cluster/vm"
	"clade/cluster/vm/libvirt"
	"clade/cluster/vm/proxmox"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// bootMax is how long a guest waits for a cluster that is powered on together with its host.
const bootMax = 2 * time.Minute

// GuestCommands returns the hidden commands that hypervisors run.
func GuestCommands() []*cobra.Command {
	return []*cobra.Command{{
		Use:   "libvirt GUEST plug|unplug VOLUME",
		Short: "Give a guest of libvirt its disks; libvirt's hook runs this",
		Long: `libvirt's hook runs this command when a guest starts, migrates or stops.

libvirt has no hook for hot-plugging. Run plug before 'virsh attach-disk', and unplug
after 'virsh detach-disk'. On a host that is no node, set CLADE_API and CLADE_TOKEN_FILE.`,
		Hidden: true, Args: cli.Args(cobra.RangeArgs(3, 4)), RunE: runLibvirtHook,
	}, {
		Use: "proxmox", Short: "Answer one request of the storage plugin for Proxmox VE, which runs this",
		Hidden: true, Args: cli.Args(cobra.NoArgs), RunE: runProxmoxRequest,
	}}
}

func guestHost() vm.Host {
	name, _, _ := strings.Cut(machine.HostName(), ".") // as Proxmox names its hosts
	return vm.Host{Devices: guestDevices{}, Name: name, Root: "/", Patience: bootMax}
}

// connectAPI fails immediately if there is no node to wait for.
func connectAPI(addresses, tokenFile, advice string) (*client.Client, error) {
	dir := cli.EnvOr("CLADE_DIR", machine.DefaultDir)
	if addresses == "" && !machine.Exists(filepath.Join(dir, "config.toml")) {
		return nil, refusal.Fail(refusal.Failed, advice, "this host is not a node, and knows no API address")
	}
	return ctl.Connect(dir, strings.Fields(strings.ReplaceAll(addresses, ",", " ")), tokenFile)
}

func runLibvirtHook(cmd *cobra.Command, args []string) error {
	// libvirt always passes four arguments, so a mistake in three is an operator's.
	if len(args) == 3 && ((args[1] != "plug" && args[1] != "unplug") || args[2] == "") {
		return cli.WrongUsage(cmd, "give a guest, then plug or unplug, then a volume")
	}
	connect := func() (*client.Client, error) {
		return connectAPI(os.Getenv("CLADE_API"), "",
			"Set CLADE_API and CLADE_TOKEN_FILE in /etc/libvirt/hooks/qemu.d/clade.")
	}
	hook := libvirt.Hook{Host: guestHost(), In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Connect: connect,
		StartVirsh: startVirsh}
	return hook.Run(cmd.Context(), args[0], args[1], args[2])
}

// startVirsh starts a command that outlives the hook.
func startVirsh(args ...string) {
	_ = exec.Command("virsh", append([]string{"--connect", "qemu:///system"}, args...)...).Start()
}

func runProxmoxRequest(cmd *cobra.Command, _ []string) error {
	connect := func(addresses, tokenFile string) (*client.Client, error) {
		return connectAPI(addresses, tokenFile, "Give the storage the properties clade-api and clade-token.")
	}
	return proxmox.Serve(cmd.Context(), guestHost(), connect, cmd.InOrStdin(), cmd.OutOrStdout())
}
