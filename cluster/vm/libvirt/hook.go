//go:build linux

// Package libvirt is the QEMU hook for guests whose disks are named /dev/clade/VOLUME. A disk's
// attachment is its lock: only the host that runs the guest is attached, and during a live
// migration also the destination. The hook never waits for libvirt, which would deadlock.
//
// Start with Hook.Run in hook.go. migration.go tells a live migration from a second start, and
// source.go checks that it comes from a host with the lock.
package libvirt

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/refusal"
	"clade/cluster/vm"
)

// releaseMax outlasts a node's restart, but does not delay a shutdown for long.
const releaseMax = 20 * time.Second

// Hook is one call by libvirt.
type Hook struct {
	vm.Host

	In  io.Reader // the guest's XML
	Out io.Writer // the XML that a migration is to use instead, if any

	Connect    func() (*client.Client, error) // called only for a guest with volumes
	StartVirsh func(args ...string)           // does not wait for the command
}

type guest struct {
	*Hook
	name string
}

// Run executes a hook. argument is the hook's phase, or the volume of a plug or an unplug, which
// operators run because libvirt has no hook for hot-plugging. Other operations always succeed:
// libvirt kills a running guest if its reconnect hook fails.
func (h *Hook) Run(ctx context.Context, name, operation, argument string) error {
	g := guest{h, name}
	switch operation {
	case "migrate":
		return g.noteArrival(ctx)
	case "prepare":
		return g.prepare(ctx)
	case "restore": // its QEMU would look like the destination of a migration
		return g.forgetArrival()
	case "started":
		return g.started(ctx)
	case "release":
		return errors.Join(g.forgetArrival(), g.release(ctx, ""))
	case "plug":
		return g.plug(ctx, argument)
	case "unplug":
		return g.release(ctx, argument)
	}
	return nil
}

func (g guest) user() string { return "guest " + g.name }

func (g guest) prepare(ctx context.Context) error {
	disks, err := readDisks(g.In)
	if len(disks) == 0 {
		return err
	}
	migration, err := g.arrives()
	if err != nil {
		return err
	}
	if err = g.acquire(ctx, disks, migration); err != nil {
		_ = g.release(ctx, "") // libvirt's release hook tries again, and reports a failure
	}
	return err
}

func (g guest) plug(ctx context.Context, volume string) error {
	claims, err := g.Claims()
	if err != nil {
		return err
	}
	err = g.acquire(ctx, []disk{{volume: volume}}, nil)
	if err == nil {
		g.recordHost(ctx)
		return nil
	}
	if !slices.ContainsFunc(claims, g.holds(volume)) {
		return errors.Join(err, g.release(ctx, volume))
	}
	return err
}

func (g guest) acquire(ctx context.Context, disks []disk, migration *arrival) (err error) {
	arriving := migration != nil
	if g.Cluster, err = g.Connect(); err != nil {
		return err
	}
	return g.Start(ctx, func() error {
		self, err := g.Register(ctx)
		if err != nil {
			return err
		}
		volumes, err := g.lookUp(ctx, self, disks, arriving)
		if err == nil && arriving {
			err = g.checkSource(ctx, migration.sourceNQN, volumes)
		}
		if err != nil {
			return err
		}
		for i, d := range disks {
			want := vm.Want{User: g.user(), Link: linkDir + d.volume, Shared: d.shared, Arriving: arriving}
			err := g.Acquire(ctx, self, volumes[i], want)
			if api.HasCode(err, api.CodeInUse) { // another host was quicker
				if _, refused := g.lookUp(ctx, self, disks, arriving); refused != nil {
					return refused
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// lookUp returns the disks' volumes, or an error with the command that takes all of them from the
// hosts that hold them.
func (g guest) lookUp(ctx context.Context, self string, disks []disk, arriving bool) ([]*api.Volume, error) {
	var volumes []*api.Volume
	var locked, holders []string
	for _, d := range disks {
		v, err := g.Volume(ctx, d.volume)
		if err != nil {
			return nil, err
		}
		if v.Name != d.volume { // an address is reused, so it could lead to another guest's disk
			return nil, refusal.Fail(refusal.Refused, "Write: "+linkDir+v.Name,
				"%s%s does not use the volume's name", linkDir, d.volume)
		}
		volumes = append(volumes, v)
		others := slices.DeleteFunc(slices.Clone(v.Hosts), func(host string) bool { return host == self })
		if len(others) > 0 && !d.shared && !arriving {
			locked, holders = append(locked, v.Name), append(holders, others...)
		}
	}
	if len(locked) == 0 {
		return volumes, nil
	}
	slices.Sort(holders)
	holders = slices.Compact(holders)
	fence := []any{"volume", "detach", strings.Join(slices.Compact(locked), ",")}
	for _, host := range holders {
		fence = append(fence, host)
	}
	return nil, refusal.Refuse(refusal.InUse, "If the guest runs there, migrate it or shut it down. "+
		"If that host is dead, fence it, and start the guest again:\n  "+refusal.Command(fence...),
		"the disks of %s are locked by host %s", g.user(), strings.Join(holders, " and "))
}

// holds matches the guest's claim on a volume, or with "" on any volume.
func (g guest) holds(volume string) func(*vm.Claim) bool {
	return func(c *vm.Claim) bool { return c.User == g.user() && (volume == "" || c.Volume == volume) }
}

func (g guest) release(ctx context.Context, volume string) error {
	claims, err := g.Claims()
	if !slices.ContainsFunc(claims, g.holds(volume)) {
		return err
	}
	if g.Cluster, err = g.Connect(); err != nil {
		return err
	}
	err = vm.Retry(ctx, min(releaseMax, g.Patience), func() error { return g.ReleaseAll(ctx, g.holds(volume)) })
	for _, c := range claims {
		if err == nil && g.holds(volume)(c) && !c.Shared {
			_ = g.endSharing(ctx, c) // otherwise the guest's next start does it
		}
	}
	return err
}
