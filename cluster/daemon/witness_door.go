package daemon

import (
	"context"
	"net"
	"slices"
	"time"

	"clade/aoe/link"
	"clade/cluster/daemon/inbox"
	"clade/cluster/local/config"
	"clade/cluster/mesh"
	"clade/cluster/poll"
	"clade/membership"
)

const witnessDoorEvery = 500 * time.Millisecond

// keepWitnessDoor listens on the machine's other addresses while a token permits: see
// config.WitnessDoor. A failure is no problem of the cluster, and the witness's join reports it.
func (r *Runtime) keepWitnessDoor(ctx context.Context) {
	door := config.LoadWitnessDoor(r.opt.Dir)
	if !door.Allowed || r.cfg.Listen != r.cfg.Advertise {
		return
	}
	secrets := func() []membership.Hash {
		valid, _ := inbox.Ask(ctx, &r.inbox, func() []membership.Hash { // none while the node stops
			return door.Secrets(r.node.State(), link.RealtimeNs()/1e6)
		})
		return valid
	}
	admits := func(h *mesh.Hello) bool {
		asks := h.Join == nil && h.DiskAdd == nil && h.Replace == nil
		joins := h.Join != nil && h.Join.Witness
		return (asks || joins) && slices.Contains(secrets(), h.Secret.Hash())
	}
	open := map[string]net.Listener{}
	for running := true; running; {
		running = poll.Sleep(ctx, witnessDoorEvery)
		var wanted []string
		if running && len(secrets()) > 0 {
			wanted = config.OtherAddresses(r.cfg.Advertise)
		}
		for address, l := range open {
			if !slices.Contains(wanted, address) {
				_ = l.Close() // a join in progress continues
				delete(open, address)
			}
		}
		for _, address := range wanted {
			if open[address] != nil {
				continue
			}
			if l, err := net.Listen("tcp", address); err == nil {
				open[address] = l
				r.log.Info("accepting a witness with a token", "addr", address)
				r.mesh.AcceptJoins(l, admits)
			}
		}
	}
}
