package fabrics

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/poll"
)

const (
	probeEvery    = time.Second
	discoverEvery = time.Minute // in case a notice was lost
	outageRounds  = 10          // of probeEvery between two looks at the paths, which a host may have by the thousand
)

// Follow maintains the paths of the subsystems that Connect has made, until ctx ends. Linux alone
// never finds a new node, and notices a silent one only after seconds. If hostNQN is not empty,
// Follow adds and deletes only the paths of that host. namesOf is Cluster.Names.
func Follow(ctx context.Context, hostNQN string, namesOf func(cluster string) []string, log *slog.Logger) error {
	f := &follower{log: log, hostNQN: hostNQN, namesOf: namesOf, changed: make(chan struct{}, 1),
		connected: make(chan controller, 256)}
	workers, ctx := errgroup.WithContext(ctx)
	workers.Go(func() error { return watchUevents(ctx, f.handle) })
	for ctx.Err() == nil {
		f.silent = map[login][]netip.AddrPort{}
		f.failed = false
		f.pass(ctx, List())
		f.awaitChange(ctx)
	}
	return workers.Wait()
}

type follower struct {
	log     *slog.Logger
	hostNQN string
	namesOf func(cluster string) []string

	changed   chan struct{}   // asks for a pass over all subsystems
	connected chan controller // asks for a pass over that controller's subsystem

	// Of the last pass:
	silent map[login][]netip.AddrPort // listeners without a path, which did not answer
	failed bool
}

// ByLogin groups the subsystems that one discovery covers: those of one cluster and host NQN.
func ByLogin(all []*Subsystem) (groups [][]*Subsystem) {
	for _, s := range all {
		i := slices.IndexFunc(groups, func(g []*Subsystem) bool {
			return loginOf(g[0].HostNQN, g[0].NQN) == loginOf(s.HostNQN, s.NQN)
		})
		if i < 0 {
			groups = append(groups, []*Subsystem{s})
		} else {
			groups[i] = append(groups[i], s)
		}
	}
	return groups
}

// AddressesOf returns the listeners to which any of the subsystems has a path.
func AddressesOf(subsystems []*Subsystem) (all []netip.AddrPort) {
	for _, s := range subsystems {
		all = append(all, except(s.Addresses(), all)...)
	}
	return all
}

func (f *follower) pass(ctx context.Context, all []*Subsystem) {
	for _, subsystems := range ByLogin(all) {
		if f.hostNQN == "" || f.hostNQN == subsystems[0].HostNQN {
			f.update(ctx, subsystems)
		}
	}
}

// newlyConnected returns the subsystems in which a path has connected since the last call. Reading
// all others too would slow down a host that is starting many guests.
func (f *follower) newlyConnected() []*Subsystem {
	if len(f.connected) == 0 {
		return nil
	}
	nqns := map[string]bool{}
	for range len(f.connected) {
		nqn := (<-f.connected).read("subsysnqn")
		nqns[nqn] = target.ClusterOf(nqn) != ""
	}
	return list(systemRoot, func(nqn string) bool { return nqns[nqn] })
}

// awaitChange returns when all subsystems need a pass.
func (f *follower) awaitChange(ctx context.Context) {
	began := time.Now()
	for round := 1; !f.failed && time.Since(began) < discoverEvery && poll.Sleep(ctx, probeEvery); round++ {
		select {
		case <-f.changed:
			return
		default:
		}
		if round%outageRounds == 0 && anyCutOff() {
			return // no notice can arrive, and the nodes may have moved
		}
		for l, listeners := range f.silent {
			if len(l.answering(ctx, listeners)) > 0 {
				return
			}
		}
		f.pass(ctx, f.newlyConnected())
	}
	if f.failed { // a failed connect causes uevents, too
		poll.Sleep(ctx, 5*probeEvery)
	}
}

// update compares one group of ByLogin with discovery.
func (f *follower) update(ctx context.Context, subsystems []*Subsystem) {
	l := loginOf(subsystems[0].HostNQN, subsystems[0].NQN)
	cluster := ClusterOf(subsystems...)
	cluster.Names = f.namesOf
	volumes, err := cluster.rediscover(ctx, l.hostNQN)
	if err != nil { // the kernel logs the outage
		f.failed = true
		return
	}
	for _, s := range subsystems {
		i := slices.IndexFunc(volumes, func(v *Volume) bool { return v.NQN == s.NQN })
		if !slices.ContainsFunc(s.Paths, Path.adopted) {
			continue
		}
		if i < 0 {
			f.deleteRefusedPaths(ctx, s)
			continue
		}
		v := volumes[i]
		missing := except(v.Missing(s), f.silent[l])
		up := l.answering(ctx, missing)
		f.silent[l] = append(f.silent[l], except(missing, up)...)
		if len(up) == 0 && len(except(s.Addresses(), v.Ports)) == 0 {
			continue
		}
		if err := exclusively(ctx, poll.Forever, func() error { return f.changePaths(ctx, v, up) }); err != nil {
			f.log.Warn("cannot add an NVMe path", "device", s.Device, "error", err)
			f.failed = true
		}
	}
}

// deleteRefusedPaths does what Linux 6.12 does itself. 6.1 would reconnect forever, so the I/O of a
// host that was detached during an outage would hang instead of failing.
func (f *follower) deleteRefusedPaths(ctx context.Context, s *Subsystem) {
	for _, p := range s.Paths {
		if !p.Live() && errors.Is(s.host().probe(ctx, s.NQN, p.Address), nvme.ConnectInvalidHost) {
			f.deletePath(s, p, "the attachment has ended")
		}
	}
}

func (f *follower) deletePath(s *Subsystem, p Path, reason string) {
	if p.read("subsysnqn") == s.NQN { // controller numbers are reused
		f.log.Info("deleting an NVMe path", "device", s.Device, "address", p.Address, "reason", reason)
		p.trigger("delete_controller")
	}
}

// changePaths adds paths, and deletes those to nodes that have left the cluster.
func (f *follower) changePaths(ctx context.Context, v *Volume, add []netip.AddrPort) error {
	s := Find(v.NQN)
	if s == nil || s.deleting() { // it was disconnected meanwhile
		return nil
	}
	for _, p := range s.Paths {
		if s.Serves() && !p.Live() && !slices.Contains(v.Ports, p.Address) {
			f.deletePath(s, p, "the listener was removed")
		}
	}
	add = except(add, s.Addresses())
	if len(add) == 0 {
		return nil
	}
	f.log.Info("adding NVMe paths", "device", s.Device, "addresses", add)
	return addPaths(ctx, s.host(), v.NQN, add)
}
