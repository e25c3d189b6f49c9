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

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/aoe/initiator"
	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/refusal"
)

// ServeSession serves the volume of the session in dir over NBD. It runs in a process of its own,
// which it moves to cgroup unless that is empty.
func ServeSession(ctx context.Context, dir, cgroup string, log *slog.Logger) error {
	d, err := blockdev.Load(dir)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(blockdev.InheritedLock)
	if cgroup != "" {
		procs := filepath.Join(cgroup, "cgroup.procs")
		if err := os.WriteFile(procs, []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
			return err
		}
	}
	return d.Serve(ctx, log, nil)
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
func (n *node) newSession(volume string, at volref.Address, staging string) *session {
	return &session{Device: blockdev.Device{Volume: volume, Address: at, Interfaces: n.interfaces}, Staging: staging}
}
