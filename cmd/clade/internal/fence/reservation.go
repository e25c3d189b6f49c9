package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/poll"
	"clade/membership"
)

// reservationBackend is via=reservation. A host may write while its key is registered. A fenced
// host gets a key only from its own command, and only a registered host can fence. So no command,
// however late, readmits another host, and of two hosts that fence each other, one survives.
type reservationBackend struct {
	volumes []*reservedVolume
	self    string

	// The fence on resetVolume makes the victim's watchdog check reset it. Until then, the victim
	// keeps its other volumes, so that it passes no I/O errors on to its own clients.
	resetVolume *reservedVolume // the first of volumes, or nil
	resetWait   time.Duration

	records records
	kept    []registration // when the action began
}

// These are variables for tests.
var (
	openNamespace = openDevice
	awaitReset    = poll.Sleep
)

// newReservationBackend sorts the volumes in the same order on all hosts, so that two hosts that
// fence each other meet at the first one.
func newReservationBackend(ctx context.Context, o *options) (backend, error) {
	kept, err := readRecords[registration](records(o.stateDir), registrationSuffix)
	if err != nil {
		return nil, err
	}
	b := &reservationBackend{self: o.self, records: records(o.stateDir), kept: kept}
	for _, name := range list(o.volumeList) {
		v, err := b.open(ctx, o, name)
		if err != nil {
			return nil, err
		}
		b.volumes = append(b.volumes, v)
	}
	slices.SortFunc(b.volumes, func(x, y *reservedVolume) int { return cmp.Compare(x.record.NGUID, y.record.NGUID) })
	if o.resetVolume == "" {
		return b, nil
	}
	if b.resetVolume, err = b.open(ctx, o, o.resetVolume); err != nil {
		return nil, err
	}
	b.resetWait = time.Duration(o.resetWait) * time.Second
	b.volumes = slices.DeleteFunc(b.volumes, func(v *reservedVolume) bool {
		return v.record.NGUID == b.resetVolume.record.NGUID
	})
	b.volumes = slices.Insert(b.volumes, 0, b.resetVolume)
	return b, nil
}

// open finds a volume by its name or path. 'on' waits for the device, because it runs at boot.
func (b *reservationBackend) open(ctx context.Context, o *options, path string) (*reservedVolume, error) {
	if !filepath.IsAbs(path) {
		path = "/dev/clade/" + path
	}
	ns, nguid, err := openNamespace(path)
	for errors.Is(err, fs.ErrNotExist) && o.action == actionOn && poll.Sleep(ctx, againAfter) {
		ns, nguid, err = openNamespace(path)
	}
	if err != nil {
		return nil, err
	}
	v := &reservedVolume{namespace: ns, host: o.self, pause: againAfter,
		record: registration{Host: o.self, Device: path, NGUID: nguid}, records: b.records}
	v.unfenced = slices.ContainsFunc(b.kept, func(x registration) bool { return x.NGUID == nguid })
	v.pathUsed = slices.ContainsFunc(b.kept, func(x registration) bool { return x.Device == path })
	return v, nil
}

// validViaReservation checks the options that are special to via=reservation.
func (o *options) validViaReservation() error {
	switch {
	case o.action == actionList:
		return errors.New("via=reservation has no action list (in Pacemaker: set pcmk_host_list)")
	case o.action == actionOn && keyOf(o.plug) != keyOf(o.self):
		return fmt.Errorf("a host can only unfence itself, and this machine is %s, not %s: run this there, "+
			"or name this machine with --self", o.self, o.plug)
	case o.action == actionMonitor && len(o.volumes()) == 0:
		return errNoVolume
	}
	return nil
}

func (b *reservationBackend) each(do func(*reservedVolume) error) error {
	for _, v := range b.volumes {
		if err := do(v); err != nil {
			return fmt.Errorf("%s: %w", v.record.Device, err)
		}
	}
	return nil
}

// resolve returns Clade's names for a host. A machine registers under its own host name, which
// Clade need not know, so the key counts first. The key of a detached host may be a leftover from
// a replaced machine.
func (b *reservationBackend) resolve(host string) ([]string, error) {
	var byKey, byName []string
	attached := false
	for _, v := range b.volumes {
		for _, h := range v.last.Hosts {
			if h.Key == keyOf(host) {
				byKey = append(byKey, h.Name)
				attached = attached || !h.Detached
			} else if keyOf(h.Name) == keyOf(host) && !slices.Contains(byName, h.Name) {
				byName = append(byName, h.Name)
			}
		}
	}
	switch {
	case attached:
		return byKey, nil
	case slices.Contains(byName, host):
		return append(byKey, host), nil
	case len(byName) > 1:
		return nil, fmt.Errorf("%q may be host %s or host %s: give its whole name", host, byName[0], byName[1])
	case len(byKey)+len(byName) == 0:
		return nil, fmt.Errorf("there is no host %q on these volumes; see: %s",
			host, showCommand(b.volumes[0].last))
	}
	return append(byKey, byName...), nil
}

func (b *reservationBackend) inspect(ctx context.Context, host string) (all []evidence, err error) {
	if err := b.each(func(v *reservedVolume) error { return v.refresh(ctx) }); err != nil {
		return nil, err
	}
	host = cmp.Or(host, b.self)
	isSelf := keyOf(host) == keyOf(b.self)
	var names []string
	if !isSelf {
		if names, err = b.resolve(host); err != nil {
			return nil, err
		}
	}
	err = b.each(func(v *reservedVolume) error {
		e := evidence{volume: v.record.Device, isSelf: isSelf, used: isSelf && v.unfenced}
		if isSelf {
			e.mayWrite, e.fenced = v.mayWrite(v.last.Self), v.selfIsFenced()
		} else {
			e.mayWrite, e.isSelf = slices.ContainsFunc(names, v.mayWrite), slices.Contains(names, v.last.Self)
		}
		all = append(all, e)
		return nil
	})
	return all, err
}

func (b *reservationBackend) admit(ctx context.Context, _ string) error {
	err := b.each(func(v *reservedVolume) error {
		err := v.records.create() // a host without a record must not be admitted
		if err == nil {
			err = v.join(ctx, !v.unfenced)
		}
		if err != nil {
			return err
		}
		return v.keepRecord()
	})
	if err != nil {
		return err
	}
	return b.retireUnlisted()
}

func (b *reservationBackend) retireUnlisted() error {
	for _, x := range b.kept {
		listed := slices.ContainsFunc(b.volumes, func(v *reservedVolume) bool { return v.record.NGUID == x.NGUID })
		if listed || x.Retired {
			continue
		}
		x.Retired = true
		if err := b.records.write(x.NGUID+registrationSuffix, x); err != nil {
			return err
		}
	}
	return nil
}

func (b *reservationBackend) exclude(ctx context.Context, host string) error {
	names, err := b.resolve(host)
	if err != nil {
		return err
	}
	return b.each(func(v *reservedVolume) error {
		if err := v.exclude(ctx, host, names); err != nil || v != b.resetVolume {
			return err
		}
		if !awaitReset(ctx, b.resetWait) {
			return fmt.Errorf("cannot wait for host %s to reset: %w", host, ctx.Err())
		}
		// The host may have restarted meanwhile, and fenced this machine. The first volume must
		// decide again who survives.
		if err := v.refresh(ctx); err != nil {
			return err
		}
		return v.exclude(ctx, host, names)
	})
}

// ready also fails for a host that has lost its key, because another host may exclude it.
func (b *reservationBackend) ready(context.Context) error {
	return b.each(func(v *reservedVolume) error {
		expected := v.unfenced || v.pathUsed
		if expected && !v.own().Registered {
			return errors.New("this machine is not registered any more, as after a cleared reservation or a " +
				"switchover: run the action on here")
		}
		return v.checkName()
	})
}

func (b *reservationBackend) unlisted(context.Context) (shared []string) {
	var listed []string
	for _, v := range b.volumes {
		if v.last != nil {
			listed = append(listed, v.last.Volume)
			shared = append(shared, v.last.Shared...)
		}
	}
	return slices.DeleteFunc(shared, func(name string) bool { return slices.Contains(listed, name) })
}

// namespace sends reservation commands to a volume. A command that fails may have taken effect, but
// not after the next report.
type namespace interface {
	reserve(membership.ReservationRequest) error
	hosts() (*nvme.FenceReport, error)
	use() deviceUse
}
