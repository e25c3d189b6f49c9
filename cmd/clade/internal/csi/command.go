//go:build linux

package csi

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/refusal"
	"clade/cmd/clade/internal/blockdev"
	"clade/cmd/clade/internal/cli"
)

// options are the flags of the plugin.
type options struct {
	endpoint, mode, driver string

	dir    string
	apis   []string
	logins logins

	interfaces                     []string
	name, transport, state, cgroup string
}

// NewCommand returns 'clade csi'.
func NewCommand() *cobra.Command {
	o := &options{}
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

The id of a volume is its serial number. For more than 255 volumes, see 'clade shelf'.`,
		Example: `  clade csi --endpoint unix:///run/csi.sock -i eth1
  clade csi --endpoint unix:///csi/csi.sock --mode node -i 10.7.0.0/24
  CLADE_TOKEN_FILE=token clade csi --endpoint unix:///csi/csi.sock --mode controller \
    --api https://10.0.0.1:7772,https://10.0.0.2:7772`,
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return o.run(cmd) },
	}
	f := cmd.Flags()
	f.StringVar(&o.endpoint, "endpoint", os.Getenv("CSI_ENDPOINT"), "the socket to listen on, as in unix:///csi/csi.sock (also CSI_ENDPOINT)")
	f.StringVar(&o.mode, "mode", "all", "the services to run: controller, node or all")
	f.StringVar(&o.driver, "driver-name", "csi.clade", "the plugin's name; each Clade cluster needs its own")
	f.StringVar(&o.dir, "dir", cli.EnvOr("CLADE_DIR", cli.DefaultDir), "data directory of the node on this host to talk to (also CLADE_DIR)")
	f.StringSliceVar(&o.apis, "api", strings.FieldsFunc(os.Getenv("CLADE_API"), func(r rune) bool { return r == ',' }),
		"talk to nodes on other machines, https://host:port; name several, and one that answers is used (also CLADE_API)")
	f.StringSliceVarP(&o.interfaces, "interface", "i", nil,
		"SAN interface: a name, its MAC, or an IP prefix on it; repeat for several paths (default: those on which nodes are heard)")
	f.StringVar(&o.name, "node-id", "",
		"this host's name in the cluster; the CSI node id is NAME@MAC,... or NAME@NQN (default: the host name)")
	f.StringVar(&o.transport, "transport", "auto",
		"how volumes become block devices: aoe, nbd, nbdfuse, auto for the first of these that works, or nvme")
	f.StringVar(&o.logins.secretFile, "nvme-secret-file", "",
		"file with at least 32 random bytes, from which the keys of NVMe hosts are derived")
	f.StringVar(&o.logins.from, "nvme-from", "",
		"admit NVMe hosts only from this IP prefix; without a secret, they do not authenticate")
	f.StringVar(&o.state, "state-dir", "/var/lib/clade-csi", "where the node service keeps its notes; they must survive a restart of the host")
	f.StringVar(&o.cgroup, "cgroup", "", "put NBD servers into this cgroup (v2) so that they outlive a container, as in /sys/fs/cgroup/clade-csi")
	cmd.AddCommand(newServerCommand(), newPingCommand())
	return cmd
}

var driverName = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,61}[a-zA-Z0-9])?$`)

// socketPathMax is the longest path that the kernel takes for a Unix socket.
const socketPathMax = 107

// socketOf returns the path of an endpoint.
func socketOf(endpoint string) (string, error) {
	socket := strings.TrimPrefix(strings.TrimPrefix(endpoint, "unix:"), "//")
	switch {
	case socket == "":
		return "", cli.UsageError("which socket? Give --endpoint unix:///PATH, or set CSI_ENDPOINT")
	case strings.Contains(socket, "://"):
		return "", cli.UsageError(
			"--endpoint %s: CSI has no authentication, so only a Unix socket is served: write unix:///PATH", endpoint)
	case len(socket) > socketPathMax:
		return "", cli.UsageError("--endpoint: the path of a socket has at most %d bytes, this one has %d", socketPathMax, len(socket))
	}
	return socket, nil
}

// socket checks the flags that need no look at the machine, and returns the path of the endpoint.
func (o *options) socket() (string, error) {
	socket, err := socketOf(o.endpoint)
	switch {
	case err != nil:
		return "", err
	case !slices.Contains([]string{"all", "controller", "node"}, o.mode):
		return "", cli.UsageError("--mode %q: choose controller, node or all", o.mode)
	case !driverName.MatchString(o.driver):
		return "", cli.UsageError("--driver-name %q: up to 63 letters and digits, with '-' and '.' between them", o.driver)
	case o.name != "" && !hostName.MatchString(o.name):
		return "", cli.UsageError("--node-id %q: up to 253 letters, digits, '-', '_' and '.', beginning with a letter or digit", o.name)
	}
	if err := blockdev.CheckTransport(&o.transport); err != nil {
		return "", err
	}
	if o.overNVMe() && o.mode != "node" && o.logins == (logins{}) {
		return "", cli.UsageError("--transport nvme needs --nvme-secret-file, or --nvme-from PREFIX for kernels " +
			"without NVMe authentication")
	}
	return socket, nil
}

func (o *options) overNVMe() bool { return o.transport == string(blockdev.NVMe) }

func (o *options) run(cmd *cobra.Command) error {
	socket, err := o.socket()
	if err != nil {
		return err
	}
	if err := o.logins.check(); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	server := grpc.NewServer(grpc.UnaryInterceptor(logCalls(log)))
	id := &identity{name: o.driver}
	spec.RegisterIdentityServer(server, id)
	var n *node
	if o.mode != "controller" {
		if n, err = newNode(ctx, o, log); err != nil {
			return err
		}
		spec.RegisterNodeServer(server, n)
	}
	if o.mode != "node" {
		if id.cluster, err = newCluster(ctx, o, log); err != nil {
			return err
		}
		c := &controller{cluster: id.cluster, log: log, logins: o.logins}
		if n != nil {
			c.own = &n.host
		}
		spec.RegisterControllerServer(server, c)
		spec.RegisterGroupControllerServer(server, &groupController{cluster: id.cluster})
		spec.RegisterSnapshotMetadataServer(server, &snapshotMetadata{cluster: id.cluster})
	}
	l, err := listen(socket)
	if err != nil {
		return err
	}
	if n != nil {
		log.Info("node service", "node_id", n.host.id(), "interfaces", strings.Join(n.interfaces, ","), "transport", n.transport)
		go n.sweep(ctx)
		go n.monitor(ctx)
		if o.overNVMe() {
			go n.followPaths(ctx)
		}
	}
	log.Info("listening", "endpoint", "unix://"+socket, "driver", o.driver, "mode", o.mode)
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	stop()
	stopped := make(chan struct{})
	go func() { server.GracefulStop(); close(stopped) }()
	select {
	case <-stopped:
	case <-time.After(stopMax):
	}
	return nil
}

// stopMax is how long calls may take to finish when the plugin ends. Their callers repeat the others.
const stopMax = 5 * time.Second

// listen makes the socket, for its owner alone. It replaces the socket of a plugin that was killed.
func listen(socket string) (net.Listener, error) {
	if st, err := os.Lstat(socket); err == nil {
		if st.Mode()&fs.ModeSocket == 0 {
			return nil, cli.Fail(cli.Failed, "Choose another --endpoint.", "%s exists and is not a socket", socket)
		}
		if c, err := net.Dial("unix", socket); err == nil {
			_ = c.Close() // nothing was sent
			return nil, cli.Fail(cli.Failed, "End it, or choose another --endpoint.", "another program serves %s", socket)
		}
		if err := os.Remove(socket); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(filepath.Dir(socket), 0o750); err != nil {
		return nil, err
	}
	defer syscall.Umask(syscall.Umask(0o077))
	return net.Listen("unix", socket)
}

// nodeCodes translates the errors of package blockdev.
var nodeCodes = map[refusal.Code]codes.Code{
	refusal.NoAnswer: codes.Unavailable, refusal.NotFound: codes.NotFound, refusal.InUse: codes.FailedPrecondition,
}

// logCalls logs failures and changes, and gives every error a code. It logs no whole request: secrets and mount options may be in there.
func logCalls(log *slog.Logger) grpc.UnaryServerInterceptor {
	asks := regexp.MustCompile(`Get|List|Probe|Validate`)
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		began := time.Now()
		answer, err := handle(ctx, req)
		call := path.Base(info.FullMethod)
		about := log
		if r, ok := req.(interface{ GetName() string }); ok {
			about = about.With("name", r.GetName())
		}
		if r, ok := req.(interface{ GetVolumeId() string }); ok {
			about = about.With("volume", r.GetVolumeId())
		}
		if r, ok := req.(interface{ GetNodeId() string }); ok {
			about = about.With("node_id", r.GetNodeId())
		}
		if err == nil {
			if !asks.MatchString(call) {
				about.Info(call, "took", time.Since(began).Round(time.Millisecond))
			}
			return answer, nil
		}
		s, coded := status.FromError(err)
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			s = status.FromContextError(err)
		} else if !coded {
			s = status.New(cmp.Or(nodeCodes[refusal.CodeOf(err)], codes.Internal), cli.ForPeople(err.Error()))
		}
		about.Warn(call, "code", s.Code(), "err", s.Message())
		return nil, s.Err()
	}
}
