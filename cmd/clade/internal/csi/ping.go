//go:build linux

package csi

import (
	"context"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"clade/cmd/clade/internal/cli"
)

// newPingCommand returns the liveness probe. Unlike the Probe call, it does not depend on the
// cluster: restarting the plugin would not end an outage.
func newPingCommand() *cobra.Command {
	return &cobra.Command{
		Use: "ping unix:///PATH", Short: "Check that a CSI plugin answers on its socket",
		Hidden: true, Args: cli.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			socket, err := socketOf(args[0])
			if err != nil {
				return err
			}
			conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
			if err != nil {
				return err
			}
			defer conn.Close() //nolint:errcheck // the process exits
			ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second)
			defer cancel()
			_, err = spec.NewIdentityClient(conn).GetPluginInfo(ctx, &spec.GetPluginInfoRequest{})
			return err
		},
	}
}
