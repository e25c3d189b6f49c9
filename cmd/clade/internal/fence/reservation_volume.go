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
	"clade/cluster/refusal"
	"clade/membership"
)

// keyOf derives a host's key from its short name. It must never change, because hosts that run
// different releases have to find each other's keys.
func keyOf(host string) uint64 {
	short, _, _ := strings.Cut(strings.ToLower(host), ".")
	sum := sha256.Sum256([]byte(short))
	return membership.FenceKeyPrefix<<48 | binary.BigEndian.Uint64(sum[:])>>16
}

// reservedVolume is a connected volume. It uses Clade's vendor-specific commands.
type reservedVolume struct {
	namespace
	host     string
	unfenced bool              // 'on' has succeeded since the boot, so the host may have cached data
	pause    time.Duration     // before a retry
	last     *nvme.FenceReport // nil before the first refresh

	record   registration
	records  records
	pathUsed bool // 'on' has succeeded for this path since the boot, perhaps at another site
}

// refresh reads the report. Linux does not retry the command after a failover.
func (v *reservedVolume) refresh(ctx context.Context) error {
	for {
		r, err := v.hosts()
		switch {
		case err == nil:
			v.last = r
			return checkUsable(r)
		case errors.Is(err, nvme.InvalidOpcode):
			return errors.New("the volume is not served by Clade 0.15 or later, or its upgrade is not finished")
		case errors.Is(err, nvme.HostDetached):
			return errors.New("this machine was detached from the volume: attach and connect it again")
		case errors.Is(err, nvme.AccessDenied):
			return errors.New("access has ended with a rollback, a demotion or a detach; see: clade host check")
		case errors.Is(err, fs.ErrPermission):
			return fmt.Errorf("reservations need root: %w", err)
		case !poll.Sleep(ctx, v.pause):
			return fmt.Errorf("cannot read the reservation, because no node serves the volume to this host (%w); "+
				"see: clade host check", err)
		}
	}
}

func showCommand(r *nvme.FenceReport) string { return refusal.Command("volume", "show", r.Volume) }

func checkUsable(r *nvme.FenceReport) error {
	switch {
	case r.AoE:
		return fmt.Errorf("the volume admits AoE hosts, or has an AoE mask or reservation, so it needs via=api; "+
			"see: %s", showCommand(r))
	case r.Type != membership.NotReserved && r.Type != membership.FenceType:
		return fmt.Errorf("another program has reserved the volume; see: %s", showCommand(r))
	}
	return nil
}

func (v *reservedVolume) own() *nvme.FenceHost { return v.last.Host(v.last.Self) }

func (v *reservedVolume) isReserved() bool { return v.last.Type != membership.NotReserved }

func (v *reservedVolume) hasJoined() bool { return v.isReserved() && v.own().Registered }

func (v *reservedVolume) mayWrite(host string) bool {
	h := v.last.Host(host)
	return h != nil && !h.Detached && (h.Registered || !v.isReserved())
}

// selfIsFenced includes a key that has vanished without a trace, as by a standard preemption.
// That is enough to keep this machine out, but not to reset it.
func (v *reservedVolume) selfIsFenced() bool {
	own := v.own()
	return own.Fenced || (v.unfenced && v.isReserved() && !own.Registered && own.Key == 0)
}

// checkName keeps two machines from using one name, under which only one might be fenced.
func (v *reservedVolume) checkName() error {
	for _, h := range v.last.Hosts {
		if h.Key == keyOf(v.host) && h.Name != v.last.Self && !h.Detached {
			return fmt.Errorf("cannot register as %s: Clade knows another machine under this name, its host %s; "+
				"correct the host name, or the option self", v.host, h.Name)
		}
	}
	return nil
}

// join registers this machine. Only a machine without cached data may thereby end its own fence.
func (v *reservedVolume) join(ctx context.Context, endFence bool) error {
	q := membership.ReservationRequest{Action: membership.ReservationRejoin, OtherKey: keyOf(v.host)}
	if endFence {
		q.Action = membership.ReservationJoin
	}
	if own := v.own(); own.Registered && own.Key != 0 && !membership.IsFenceKey(own.Key) {
		q.OtherKey = own.Key // another program needs it
	}
	for !v.hasJoined() || v.own().Key != q.OtherKey {
		if !endFence && v.selfIsFenced() {
			return errStale(v.host, v.last.Volume)
		}
		if err := v.checkName(); err != nil {
			return err
		}
		if err := v.send(ctx, q); err != nil {
			return err
		}
	}
	return nil
}

// exclude fences a host, which Clade knows by the names.
func (v *reservedVolume) exclude(ctx context.Context, host string, names []string) error {
	if !v.hasJoined() && !v.selfIsFenced() { // as after a cleared reservation, or a switchover
		if err := v.join(ctx, false); err != nil {
			return err
		}
		if err := v.keepRecord(); err != nil {
			return err
		}
	}
	return v.fenceHosts(ctx, names)
}

// fenceHosts returns when a report shows the fences, which it does only after the hosts' last
// writes have ended.
func (v *reservedVolume) fenceHosts(ctx context.Context, names []string) error {
	for {
		victim := find(v.last.Hosts, func(h nvme.FenceHost) bool { return !h.Fenced && slices.Contains(names, h.Name) })
		switch {
		case !v.hasJoined():
			return fmt.Errorf("this machine, %s, is not registered, so it cannot fence: it needs the action on, "+
				"after a restart if it was fenced", v.host)
		case victim == nil:
			return nil
		}
		q := membership.ReservationRequest{Action: membership.ReservationFence, Victim: victim.Name}
		if err := v.send(ctx, q); err != nil {
			return err
		}
	}
}

// send tries a command, and reads the report that shows its outcome.
func (v *reservedVolume) send(ctx context.Context, q membership.ReservationRequest) error {
	if err := v.reserve(q); err != nil && !poll.Sleep(ctx, v.pause) {
		return fmt.Errorf("cannot %s: %w; see: clade host check", q.Action, err)
	}
	return v.refresh(ctx)
}

func (v *reservedVolume) keepRecord() error {
	return v.records.write(v.record.NGUID+registrationSuffix, v.record)
}

// registration says that this host was registered with a volume, with via=reservation.
type registration struct {
	Host    string `json:"host"`
	Device  string `json:"device"`
	NGUID   string `json:"nguid"`
	Retired bool   `json:"retired,omitempty"` // see loss
}

func (x *registration) losses(context.Context) ([]loss, error) {
	ns, nguid, err := openNamespace(x.Device)
	if x.Retired && errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil || nguid != x.NGUID {
		return nil, err
	}
	l := loss{host: x.Host, volume: x.Device, retired: x.Retired, use: ns.use}
	r, err := ns.hosts()
	switch {
	case errors.Is(err, nvme.HostDetached):
	case err == nil && r.Host(r.Self).Fenced:
		l.fenced = true
	default:
		return nil, err
	}
	return []loss{l}, nil
}
