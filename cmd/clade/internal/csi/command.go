//go:build linux

package csi

import (
	"encoding/json"
	"log/slog"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"clade/cluster/csi"
	"clade/cluster/csi/preflight"
	"clade/cluster/daemon"
	"clade/cluster/host/machine"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// NewCommand returns 'clade csi'.
func NewCommand() *cobra.Command {
	o := &csi.Options{Version: daemon.Version, Connect: ctl.ConnectWithToken}
	cmd := &cobra.Command{
		Use:   "csi --endpoint unix:///PATH",
		Short: "Run the CSI plugin for Kubernetes and Nomad",
		Long: `Run the CSI plugin for Kubernetes and Nomad, until interrupted.

The controller service creates, grows, attaches and deletes volumes. It needs the
cluster's admin API: that of a node on this machine (--dir), or --api with a token
of the role admin in CLADE_TOKEN_FILE or CLADE_TOKEN.

The node service makes volumes block devices of this host, formats blank ones, and
mounts them. It needs root and an interface on the SAN, but no admin API. Mounted
volumes keep working while the plugin is restarted.

With --transport nvme, a host needs a route to the nodes instead of a SAN. Give both
services the same --nvme-secret-file, or give the controller --nvme-from.

The id of a volume is its serial number, or luks:SERIAL if the plugin encrypts it.
For more than 255 volumes, see 'clade shelf'.`,
		Example: `  clade csi --endpoint unix:///run/csi.sock -i eth1
  clade csi --endpoint unix:///csi/csi.sock --mode node -i 10.7.0.0/24
  CLADE_TOKEN_FILE=token clade csi --endpoint unix:///csi/csi.sock --mode controller \
    --api https://10.0.0.1:7772,https://10.0.0.2:7772`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := cli.Interruptible(cmd.Context())
			defer stop()
			return o.Run(ctx, logger(cmd))
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Endpoint, "endpoint", os.Getenv("CSI_ENDPOINT"),
		"the socket to listen on, as in unix:///csi/csi.sock (also CSI_ENDPOINT)")
	f.StringVar(&o.Mode, "mode", "all", "the services to run: controller, node or all")
	f.StringVar(&o.Driver, "driver-name", "csi.clade", "the plugin's name; each Clade cluster needs its own")
	f.StringVar(&o.Dir, "dir", cli.EnvOr("CLADE_DIR", machine.DefaultDir), "data directory of the node on this host to talk to (also CLADE_DIR)")
	f.StringSliceVar(&o.APIs, "api", strings.FieldsFunc(os.Getenv("CLADE_API"), func(r rune) bool { return r == ',' }),
		"talk to nodes on other machines, https://host:port; name several, and one that answers is used (also CLADE_API)")
	f.StringSliceVarP(&o.Interfaces, "interface", "i", nil,
		"SAN interface: a name, its MAC, or an IP prefix on it; repeat for several paths (default: those on which nodes are heard)")
	f.StringVar(&o.NodeName, "node-id", "",
		"this host's name in the cluster; the CSI node id is NAME@MAC,... or NAME@NQN (default: the host name)")
	f.StringVar(&o.Transport, "transport", "auto",
		"how volumes become block devices: aoe, nbd, nbdfuse, auto for the first of these that works, or nvme")
	f.StringVar(&o.NVMeSecretFile, "nvme-secret-file", "",
		"file with at least 32 random bytes, from which the keys of NVMe hosts are derived")
	f.StringVar(&o.NVMeFrom, "nvme-from", "",
		"admit NVMe hosts only from this IP prefix; without a secret, they do not authenticate")
	f.StringSliceVar(&o.NVMeNodes, "nvme-nodes", nil,
		"the nodes' current NVMe/TCP addresses, IP[:PORT], so that attached volumes survive a change of all of them")
	f.StringVar(&o.StateDir, "state-dir", "/var/lib/clade-csi",
		"where the node service keeps its notes; they must survive a restart of the host")
	f.StringVar(&o.Cgroup, "cgroup", "",
		"put NBD servers into this cgroup (v2) so that they outlive a container, as in /sys/fs/cgroup/clade-csi")
	cmd.AddCommand(newServerCommand(), newPingCommand(), newPreflightCommand(), newMarkCreatedCommand())
	return cmd
}

// newPingCommand returns the liveness probe. Unlike the Probe call, it does not depend on the
// cluster: restarting the plugin would not end an outage.
func newPingCommand() *cobra.Command {
	return &cobra.Command{
		Use: "ping unix:///PATH", Short: "Check that a CSI plugin answers on its socket",
		Hidden: true, Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return csi.Ping(cmd.Context(), args[0])
		},
	}
}

func newPreflightCommand() *cobra.Command {
	return &cobra.Command{
		Use: "preflight RELEASE", Short: "Check a change and create Secrets for the Helm chart, which runs this",
		Hidden: true, Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var release preflight.Release
			if err := json.Unmarshal([]byte(args[0]), &release); err != nil {
				return cli.WrongUsage(cmd, "RELEASE is not the chart's JSON: %v", err)
			}
			api, err := preflight.InCluster()
			if err != nil {
				return err
			}
			return release.Run(cmd.Context(), api, cmd.OutOrStdout())
		},
	}
}

func newMarkCreatedCommand() *cobra.Command {
	return &cobra.Command{
		Use: "mark-created NAMESPACE", Short: "Record that the cluster exists for the Helm chart, which runs this",
		Hidden: true, Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			api, err := preflight.InCluster()
			if err != nil {
				return err
			}
			return api.MarkCreated(cmd.Context(), args[0])
		},
	}
}

// newServerCommand returns the command that serves one session's volume.
func newServerCommand() *cobra.Command {
	return &cobra.Command{
		Use: "server DIR CGROUP", Short: "Serve one volume for the CSI plugin, which runs this",
		Hidden: true, Args: cli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			return csi.ServeSession(cmd.Context(), args[0], args[1], logger(cmd))
		},
	}
}

func logger(cmd *cobra.Command) *slog.Logger {
	return slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
}
