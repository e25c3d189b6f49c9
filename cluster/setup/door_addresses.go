package setup

import (
	"context"
	"time"

	"clade/cluster/mesh"
	"clade/cluster/poll"
	"clade/membership"
)

// probeTimeout is short, because a router may silently drop what is meant for the cable.
const probeTimeout = 2 * time.Second

// findAddress switches to the first of a token's addresses at which its node answers. It tries
// twice, because a node opens the other addresses shortly after an invitation.
func (d *door) findAddress(ctx context.Context) {
	if len(d.addresses) < 2 {
		return
	}
	answered, probe := false, *d
	probe.Want = func(public membership.PublicKey) error {
		err := d.Want(public)
		answered = err == nil
		return err
	}
	for range 2 {
		for _, probe.addr = range d.addresses {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			_, _ = probe.call(ctx, mesh.Hello{}) // the next call reports a refusal
			cancel()
			if answered {
				d.addr = probe.addr
				return
			}
		}
		poll.Sleep(ctx, time.Second)
	}
}
