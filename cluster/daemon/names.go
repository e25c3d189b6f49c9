package daemon

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/poll"
	"clade/cluster/resolve"
)

const refreshNamesEvery = 30 * time.Second

// keepNames stores the addresses behind host names, for the guardian and the next start. It also
// looks up the members that have connected to this node, which it may have to dial one day.
func (r *Runtime) keepNames(ctx context.Context) {
	var saved resolve.Answers
	var refreshed *[]mesh.Peer
	var due time.Time
	for poll.Sleep(ctx, time.Second) {
		if members := r.peers.members.Load(); members != nil && (members != refreshed || time.Now().After(due)) {
			for _, member := range *members {
				host, _, _ := net.SplitHostPort(member.Addr)
				r.wg.Go(func() { _, _ = resolve.Lookup(ctx, host) }) // status reports unreachable members
			}
			refreshed, due = members, time.Now().Add(refreshNamesEvery)
		}
		known := resolve.Known()
		if maps.EqualFunc(known, saved, slices.Equal[[]netip.Addr]) {
			continue
		}
		saved = known
		if err := datadir.WriteJSON(filepath.Join(r.opt.Dir, datadir.NamesFile), known); err != nil {
			r.log.Warn("cannot store the addresses of host names; the next start may need the name server", "err", err)
		}
	}
}
