//go:build linux

package csi

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/aoe/initiator"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/blockdev"
	"clade/cmd/clade/internal/cli"
)

// newServerCommand returns the command that serves one session's volume.
func newServerCommand() *cobra.Command {
	return &cobra.Command{
		Use: "server DIR CGROUP", Short: "Serve one volume for the CSI plugin, which runs this",
		Hidden: true, Args: cli.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := blockdev.Load(args[0])
			if err != nil {
				return err
			}
			syscall.CloseOnExec(blockdev.InheritedLock)
			if args[1] != "" {
				procs := filepath.Join(args[1], "cgroup.procs")
				if err := os.WriteFile(procs, []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
					return err
				}
			}
			return d.Serve(cmd.Context(), slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil)), nil)
		},
	}
}

// ask runs a request on a session's volume, and returns the volume's size.
func (n *node) ask(ctx context.Context, s *session, request blockdev.Request) (int64, error) {
	size, err := s.Ask(ctx, blockdev.AnswerMax, request)
	if errors.Is(err, initiator.ErrReserved) {
		return 0, status.Errorf(codes.FailedPrecondition,
			"%s refuses this host: it is not published to node %s, or is reserved. See: %s",
			s.Address, n.host.id(), refusal.Command("volume", "show", s.Address))
	}
	return size, err
}

// newSession returns a session that is not connected yet.
func (n *node) newSession(volume string, at cli.Address, staging string) *session {
	return &session{Device: blockdev.Device{Volume: volume, Address: at, Interfaces: n.interfaces}, Staging: staging}
}
