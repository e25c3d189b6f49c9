package node

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"clade/cluster/daemon"
	"clade/cluster/local/logind"
	"clade/cmd/clade/internal/cli"
)

func addStopWaitFlag(fl *pflag.FlagSet, limit *time.Duration) {
	fl.DurationVar(limit, "stop-wait", 0, "after SIGTERM, keep serving for up to this long while hosts need this node")
}

func checkStopWait(cmd *cobra.Command, limit time.Duration) error {
	if limit < 0 {
		return cli.WrongUsage(cmd, "--stop-wait %s is negative; give a limit such as 2m, or 0 not to wait", limit)
	}
	return nil
}

// shuttingDown reports whether the machine is shutting down. systemd forbids logins before it stops
// remote-fs-pre.target, and so before it stops the node. D-Bus may be gone by then. The kubelet
// stops pods earlier, while only logind knows of the shutdown.
func shuttingDown() bool {
	_, err := os.Stat("/run/nologin")
	return err == nil || logind.ShuttingDown(context.Background())
}

// stopNode waits while the node is needed, hands off its volumes, and stops it. Each of the first
// two steps is skipped unless its limit is positive. Only SIGINT cuts them short: systemd sends
// SIGTERM to the worker as well as to the guardian, which passes its own on.
func stopNode(r *daemon.Runtime, waitLimit, drainLimit time.Duration, log *slog.Logger) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT)
	defer stop()
	defer r.Stop()
	if waitLimit > 0 {
		waiting, cancel := context.WithTimeout(ctx, waitLimit)
		defer cancel()
		if err := r.AwaitStop(waiting, shuttingDown); err != nil {
			log.Warn("no longer waiting for the hosts that need this node", "limit", waitLimit, "err", err)
		}
	}
	if drainLimit > 0 {
		draining, cancel := context.WithTimeout(ctx, drainLimit)
		defer cancel()
		if err := r.Drain(draining); err != nil {
			log.Warn("stopping before all volumes were handed over", "err", err)
		}
	}
}
