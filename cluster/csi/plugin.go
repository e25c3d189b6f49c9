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
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/client"
	"clade/cluster/host/blockdev"
	"clade/cluster/local/logind"
	"clade/cluster/refusal"
)

// Options configure the plugin. Most are the flags of 'clade csi', whose help explains them.
type Options struct {
	Endpoint, Mode, Driver   string
	Version                  string // reported to the orchestrator
	NVMeSecretFile, NVMeFrom string

	// For the controller service.
	Dir     string
	APIs    []string
	Connect func(dir string, apis []string) (*client.Client, error)

	// For the node service.
	Interfaces, NVMeNodes                 []string
	NodeName, Transport, StateDir, Cgroup string
}

func (o *Options) logins() logins { return logins{secretFile: o.NVMeSecretFile, from: o.NVMeFrom} }

var driverName = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,61}[a-zA-Z0-9])?$`)

// socketPathMax is the longest path that the kernel takes for a Unix socket.
const socketPathMax = 107

// socketOf returns the path of an endpoint.
func socketOf(endpoint string) (string, error) {
	socket := strings.TrimPrefix(strings.TrimPrefix(endpoint, "unix:"), "//")
	switch {
	case socket == "":
		return "", refusal.UsageError("which socket? Give --endpoint unix:///PATH, or set CSI_ENDPOINT")
	case strings.Contains(socket, "://"):
		return "", refusal.UsageError(
			"--endpoint %s: CSI has no authentication, so only a Unix socket is served: write unix:///PATH", endpoint)
	case len(socket) > socketPathMax:
		return "", refusal.UsageError("--endpoint: the path of a socket has at most %d bytes, this one has %d", socketPathMax, len(socket))
	}
	return socket, nil
}

// socket checks the flags that need no look at the machine, and returns the path of the endpoint.
func (o *Options) socket() (string, error) {
	socket, err := socketOf(o.Endpoint)
	switch {
	case err != nil:
		return "", err
	case !slices.Contains([]string{"all", "controller", "node"}, o.Mode):
		return "", refusal.UsageError("--mode %q: choose controller, node or all", o.Mode)
	case !driverName.MatchString(o.Driver):
		return "", refusal.UsageError("--driver-name %q: up to 63 letters and digits, with '-' and '.' between them",
			o.Driver)
	case o.NodeName != "" && !hostName.MatchString(o.NodeName):
		return "", refusal.UsageError("--node-id %q: up to 253 letters, digits, '-', '_' and '.', "+
			"beginning with a letter or digit", o.NodeName)
	}
	if err := blockdev.CheckTransport(&o.Transport); err != nil {
		return "", err
	}
	if len(o.NVMeNodes) > 0 && !o.overNVMe() {
		return "", refusal.UsageError("--nvme-nodes needs --transport nvme")
	}
	if o.NVMeNodes, err = parseListeners(o.NVMeNodes); err != nil {
		return "", err
	}
	if o.overNVMe() && o.Mode != "node" && o.logins() == (logins{}) {
		return "", refusal.UsageError("--transport nvme needs --nvme-secret-file, or --nvme-from PREFIX for kernels " +
			"without NVMe authentication")
	}
	return socket, nil
}

func (o *Options) overNVMe() bool { return o.Transport == string(blockdev.NVMe) }

// Run serves the endpoint until ctx ends.
func (o *Options) Run(ctx context.Context, log *slog.Logger) error {
	socket, err := o.socket()
	if err != nil {
		return err
	}
	if err := o.logins().check(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	server := grpc.NewServer(grpc.UnaryInterceptor(logCalls(log)))
	id := &identity{name: o.Driver, version: o.Version}
	spec.RegisterIdentityServer(server, id)
	var n *node
	if o.Mode != "controller" {
		if n, err = newNode(ctx, o, log); err != nil {
			return err
		}
		spec.RegisterNodeServer(server, n)
	}
	if o.Mode != "node" {
		if id.cluster, err = newCluster(ctx, o, log); err != nil {
			return err
		}
		c := &controller{cluster: id.cluster, log: log, logins: o.logins()}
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
		if logind.Configured() {
			go n.watchShutdown(ctx)
		}
	}
	log.Info("listening", "endpoint", "unix://"+socket, "driver", o.Driver, "mode", o.Mode)
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	if ctx := context.WithoutCancel(ctx); n != nil && logind.ShuttingDown(ctx) {
		n.releaseForShutdown(ctx)
	}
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
			return nil, refusal.Fail(refusal.Failed, "Choose another --endpoint.",
				"%s exists and is not a socket", socket)
		}
		if c, err := net.Dial("unix", socket); err == nil {
			_ = c.Close() // nothing was sent
			return nil, refusal.Fail(refusal.Failed, "End it, or choose another --endpoint.", "another program serves %s", socket)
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
			s = status.New(cmp.Or(nodeCodes[refusal.CodeOf(err)], codes.Internal), refusal.ForPeople(err.Error()))
		}
		about.Warn(call, "code", s.Code(), "err", s.Message())
		return nil, s.Err()
	}
}
