package fence

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/poll"
	"clade/membership"
)

// Before feature level 15, a volume has only the standard reservation commands. They show keys but
// no hosts, so a missing key has to count as a fence.

// keyOf derives a host's key from its short name. It must never change: an agent would take a host
// for fenced that has registered with another release.
func keyOf(host string) uint64 {
	short, _, _ := strings.Cut(strings.ToLower(host), ".")
	sum := sha256.Sum256([]byte(short))
	return membership.FenceKeyPrefix<<48 | binary.BigEndian.Uint64(sum[:])>>16
}

func isRegistered(r *membership.Reservation, host string) bool {
	key := keyOf(host)
	return slices.ContainsFunc(r.Registrants, func(x membership.Registrant) bool { return x.Key == key })
}

func isFenced(r *membership.Reservation, host string) bool {
	return r.Type != membership.NotReserved && !isRegistered(r, host)
}

// checkManaged rejects a reservation that another program uses: its keys may be the victim's.
func checkManaged(r *membership.Reservation) error {
	foreign := func(x membership.Registrant) bool { return !membership.IsFenceKey(x.Key) }
	otherType := r.Type != membership.NotReserved && r.Type != membership.FenceType
	if otherType || slices.ContainsFunc(r.Registrants, foreign) {
		return errors.New("another program uses the volume's reservation; see: clade volume show VOLUME")
	}
	return nil
}

// registrant is this host on one volume.
type registrant struct {
	namespace
	host     string
	unfenced bool          // 'on' has succeeded since the boot, so the host may have cached data
	pause    time.Duration // before a retry
}

// read returns the reservation. Linux does not retry the command after a failover.
func (g *registrant) read(ctx context.Context) (*membership.Reservation, error) {
	for {
		r, err := g.report()
		switch {
		case err == nil:
			return &r, checkManaged(&r)
		case errors.Is(err, nvme.InvalidOpcode):
			return nil, errors.New("the cluster has no NVMe reservations until its upgrade is finished")
		case errors.Is(err, fs.ErrPermission):
			return nil, fmt.Errorf("reservations need root: %w", err)
		case !poll.Sleep(ctx, g.pause):
			return nil, fmt.Errorf("cannot read the reservation: %w; see: clade host check", err)
		}
	}
}

// change sends a command that was chosen from the state in r, and updates r. It reports whether the
// command has succeeded, and returns an error only if a retry is useless.
func (g *registrant) change(ctx context.Context, r *membership.Reservation, action membership.ReservationAction,
	subject string) (bool, error) {
	q := membership.ReservationRequest{Action: action, OtherKey: keyOf(subject)}
	if action != membership.ReservationRegister {
		q.Key, q.Type = keyOf(g.host), membership.FenceType
	}
	failure := g.reserve(q)
	if failure != nil && !poll.Sleep(ctx, g.pause) {
		return false, fmt.Errorf("cannot %s: %w; see: clade host check", action, failure)
	}
	now, err := g.read(ctx)
	if err != nil {
		return false, err
	}
	if errors.Is(failure, nvme.ReservationConflict) && now.Generation == r.Generation {
		return false, fmt.Errorf("cannot %s as host %s: the volume admits AoE hosts, this machine has registered "+
			"under another name, or another machine under this name; see: clade volume show VOLUME", action, g.host)
	}
	*r = *now
	return failure == nil, nil
}

// unfence registers this host. It acquires the reservation even if that exists, which proves that
// the key in the report is this machine's.
func (g *registrant) unfence(ctx context.Context) error {
	r, err := g.read(ctx)
	for acquired := false; err == nil; {
		switch {
		case g.unfenced && isFenced(r, g.host):
			return errStale(g.host, "the volume")
		case !isRegistered(r, g.host):
			acquired = false
			_, err = g.change(ctx, r, membership.ReservationRegister, g.host)
		case !acquired:
			acquired, err = g.change(ctx, r, membership.ReservationAcquire, g.host)
		default:
			return nil
		}
	}
	return err
}

// fence removes a host's key. A report shows that only when the host's last writes have ended.
func (g *registrant) fence(ctx context.Context, victim string) error {
	r, err := g.read(ctx)
	for err == nil {
		switch {
		case !isRegistered(r, g.host):
			return g.errUnregistered()
		case r.Type == membership.NotReserved:
			_, err = g.change(ctx, r, membership.ReservationAcquire, g.host)
		case isRegistered(r, victim):
			_, err = g.change(ctx, r, membership.ReservationPreempt, victim)
		default:
			return nil
		}
	}
	return err
}

func (g *registrant) errUnregistered() error {
	return fmt.Errorf("this machine, %s, is not registered, so it cannot fence: it needs the action on, "+
		"after a restart if it was fenced", g.host)
}
