package node

import (
	"context"
	"log/slog"
	"os/signal"
	"syscall"
	"time"

	"clade/cluster/local/config"
	"clade/cluster/poll"
	"clade/cluster/resolve"
)

// namesWait is how long a starting node waits for its own names. Container platforms and DHCP
// servers publish a name only after the machine has started.
const namesWait = time.Minute

// awaitOwnNames returns when the cluster address leads to this machine. If it does not in time,
// the start reports why. It returns false if a signal has come.
func awaitOwnNames(ctx context.Context, c *config.Config, log *slog.Logger) bool {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	waiting, cancel := context.WithTimeout(ctx, namesWait)
	defer cancel()
	for first := true; ; first = false {
		_, err := resolve.Own(waiting, c.Listen, resolve.ForNodes)
		if err != nil && first {
			log.Warn("waiting until this node's host name resolves to this machine", "limit", namesWait, "err", err)
		}
		if err == nil || !poll.Sleep(waiting, time.Second) {
			return ctx.Err() == nil
		}
	}
}
