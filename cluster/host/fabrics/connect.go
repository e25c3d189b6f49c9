package fabrics

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

const deleteMax = 90 * time.Second // longer than the timeout of an admin command

// Connect gives a volume a path to every node that answers, and waits until its device works. It
// first disconnects the volume's predecessor, even if that is in use. Repeating it is harmless.
// After a failure, paths may remain.
//
// The limit applies to each wait, but not to the time in a moving queue of other connects.
func Connect(ctx context.Context, h Host, v *Volume, digests Digests, limit time.Duration) (*Subsystem, error) {
	if err := Load(); err != nil {
		return nil, err
	}
	switch {
	case v.usedByClone():
		return nil, v.refuseClone(h)
	case !v.NeedsKey:
		h.Key = nvme.Key{}
	case !CanAuthenticate(): // such a driver may write the key to the kernel's log
		return nil, refusal.Fail(refusal.Failed, "Use a kernel with CONFIG_NVME_HOST_AUTH, such as Debian's 6.12, "+
			"or register this host with --no-auth --from PREFIX.",
			"this host is registered with a key, but its kernel lacks NVMe authentication")
	case h.Key.IsZero():
		return nil, ErrNoKey
	}
	if err := v.prepare(ctx, h, limit); err != nil {
		return nil, err
	}
	login := loginOf(h.NQN, v.NQN)
	up := login.answering(ctx, v.Missing(Find(v.NQN)))
	probed := time.Now()
	var pathErr error
	err := exclusively(ctx, limit, func() error {
		if err := setDigests(v.NQN, digests); err != nil {
			return err
		}
		if time.Since(probed) > answerMax { // a node that has died since would block each connect in the queue
			up = login.answering(ctx, up)
		}
		pathErr = addPaths(ctx, h, v.NQN, up)
		return nil
	})
	if err != nil {
		return nil, err
	}
	var s *Subsystem
	poll.Until(ctx, limit, func() bool {
		s = Find(v.NQN)
		return s == nil || s.Serves()
	})
	switch {
	case s != nil && s.Serves():
		return s, nil // Follow adds the other paths
	case pathErr != nil:
		return nil, pathErr
	}
	return nil, refusal.Fail(refusal.Failed, "Check the route to each node. On a node, see: clade status",
		"%s is offline or an unpromoted replica, or this host cannot reach its owner among %v", v.Address, v.Ports)
}

// prepare deals with what earlier connects of the volume have left.
func (v *Volume) prepare(ctx context.Context, h Host, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := removePredecessor(ctx, h, v); err != nil {
		return err
	}
	if err := awaitDeletion(ctx, v.NQN); err != nil {
		return err
	}
	return replaceKey(ctx, h, v.NQN)
}

// Predecessor returns the subsystem of an earlier attachment of the volume, or nil. While that is
// connected, Linux ignores the new namespace, because both have the same NGUID.
func (v *Volume) Predecessor() *Subsystem {
	volume := target.VolumeOf(v.NQN) // other IDs have other NGUIDs, and reading their paths takes long
	for _, s := range list(systemRoot, func(nqn string) bool { return target.VolumeOf(nqn) == volume }) {
		// An ended subsystem may have lost its namespace, and with it the NGUID.
		sameVolume := s.NGUID == v.NGUID || target.SameVolumeAndHost(s.NQN, v.NQN)
		if sameVolume && s.NQN != v.NQN {
			return s
		}
	}
	return nil
}

func removePredecessor(ctx context.Context, h Host, v *Volume) error {
	old := v.Predecessor()
	if old == nil {
		return nil
	}
	if old.HostNQN != h.NQN || target.ClusterOf(old.NQN) != target.ClusterOf(v.NQN) { // it may still be attached
		if ended, _ := old.Ended(ctx); !ended && old.Serves() {
			disconnect := refusal.Shell("nvme", "disconnect", "-n", old.NQN)
			return refusal.Refuse(refusal.Exists, "First disconnect it: "+disconnect,
				"%s is already connected as %s, with another host NQN or from another cluster", v.Address, old.Device)
		}
	}
	if err := Disconnect(ctx, old.NQN); err != nil {
		return err
	}
	if hidden := Find(v.NQN); hidden != nil {
		return hidden.Rescan()
	}
	return nil
}

// Missing returns the listeners to which a subsystem, which may be nil, has no path.
func (v *Volume) Missing(s *Subsystem) []netip.AddrPort {
	if s == nil {
		return v.Ports
	}
	return except(v.Ports, s.Addresses())
}

func except(all, unwanted []netip.AddrPort) []netip.AddrPort {
	return slices.DeleteFunc(slices.Clone(all), func(at netip.AddrPort) bool { return slices.Contains(unwanted, at) })
}

// addPaths needs the lock. It tries every listener, and returns the last failure.
func addPaths(ctx context.Context, h Host, nqn string, listeners []netip.AddrPort) (failure error) {
	for _, at := range listeners {
		if err := addPath(h, nqn, at); err != nil {
			failure = explain(ctx, h, nqn, at, err)
		}
	}
	if s := Find(nqn); s != nil {
		for _, p := range s.Paths {
			p.adopt()
		}
	}
	return failure
}

// addPath repeats a connect that Linux has rejected for a duplicate controller ID. The path to a
// node's previous address keeps its ID, which the restarted node can issue again. Each attempt
// gets the next ID, so a dead path can spoil only one.
func addPath(h Host, nqn string, at netip.AddrPort) error {
	err := createController(h, nqn, at)
	if err == nil {
		return nil
	}
	if s := Find(nqn); s != nil {
		for _, p := range s.Paths {
			if !p.Live() && errors.Is(err, syscall.EINVAL) {
				err = createController(h, nqn, at)
			}
		}
	}
	return err
}

// adopt also takes over a path that nvme-cli has made. It fails only if the path has just gone.
func (p Path) adopt() {
	_ = p.write("reconnect_delay", "1")
	_ = p.write("ctrl_loss_tmo", "-1")
	_ = os.Chmod(p.file(keyAttribute), 0o600) // Linux shows the key to every user
}

func (p Path) adopted() bool {
	return !p.deleting() && !p.GivesUp() && p.read("reconnect_delay") == "1"
}

// explain repeats a failed login in user space, because error numbers differ between kernels.
func explain(ctx context.Context, h Host, nqn string, at netip.AddrPort, failure error) error {
	switch err := h.probe(ctx, nqn, at); {
	case errors.Is(err, nvme.ErrAuthentication):
		return ErrWrongKey
	case errors.Is(err, nvme.ConnectInvalidHost):
		return refusal.Fail(refusal.Refused, "On a node, see: clade host list",
			"%s refuses this host: it was detached, or connects from an address outside its --from prefix", at)
	}
	advice := "See dmesg. Nodes refuse a second machine with the same NQN. On a node, see: clade status"
	if digestsOf(nqn) != (Digests{}) {
		advice += "\nDigests need nodes that support feature level 13."
	}
	return refusal.Fail(refusal.Failed, advice, "the kernel cannot connect to %s: %w", at, failure)
}

// Disconnect deletes a subsystem's paths, if it has any, and so its device. Waiting I/O fails.
func Disconnect(ctx context.Context, nqn string) error {
	if Find(nqn) == nil {
		return nil
	}
	err := exclusively(ctx, poll.Forever, func() error {
		if s := Find(nqn); s != nil {
			for _, p := range s.Paths {
				p.trigger("delete_controller")
			}
		}
		begun := func() bool { s := Find(nqn); return s == nil || s.deleting() }
		if !poll.Until(ctx, deleteMax, begun) {
			return notDeleted(nqn)
		}
		return setDigests(nqn, Digests{})
	})
	if err != nil {
		return err
	}
	return awaitDeletion(ctx, nqn)
}

// awaitDeletion can take a minute if a node is silent, so it must not hold the lock.
func awaitDeletion(ctx context.Context, nqn string) error {
	ended := func() bool { s := Find(nqn); return s == nil || !s.deleting() }
	if !poll.Until(ctx, deleteMax, ended) {
		return notDeleted(nqn)
	}
	return nil
}

func notDeleted(nqn string) error {
	return fmt.Errorf("the kernel has not deleted the controllers of %s: see dmesg", nqn)
}
