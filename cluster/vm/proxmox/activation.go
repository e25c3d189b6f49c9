//go:build linux

package proxmox

import (
	"context"
	"errors"
	"io/fs"
	"path"

	"clade/cluster/api"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cluster/vm"
)

func (s *storage) user() string { return "storage " + s.Storage }

// link must agree with the method path in CladePlugin.pm.
func (s *storage) link() string {
	link := path.Join("/dev/clade/pve", s.Storage, path.Base(s.Disk))
	if s.Snapshot != "" {
		link += "@" + s.Snapshot
	}
	return link
}

// activate waits for a cluster that is still booting, because Proxmox starts a guest only once.
func (s *storage) activate(ctx context.Context) error {
	return s.Start(ctx, func() error {
		err := s.acquire(ctx)
		if vm.Temporary(err) && s.Snapshot == "" && s.Works(ctx, s.link(), s.volumeName(s.Disk)) {
			return nil
		}
		return err
	})
}

func (s *storage) acquire(ctx context.Context) error {
	self, err := s.Register(ctx)
	if err != nil {
		return err
	}
	var v *api.Volume
	if s.Snapshot == "" {
		v, err = s.find(ctx, s.Disk)
	} else {
		v, err = s.view(ctx, self)
	}
	if err != nil {
		return err
	}
	if err := s.fenceDeadHosts(ctx, v, self); err != nil {
		return err
	}
	return s.Acquire(ctx, self, v, vm.Want{User: s.user(), Link: s.link(), Shared: true, ReadOnly: s.Snapshot != ""})
}

// fenceDeadHosts detaches the host that HA has recovered a guest from. That host has no connection
// to any node, and a quorum of Proxmox reports it offline. Proxmox's watchdog remains the fence.
func (s *storage) fenceDeadHosts(ctx context.Context, v *api.Volume, self string) error {
	m := s.members()
	for _, a := range v.NVMe {
		host, member := m.Hosts[a.Host]
		if a.Host != self && len(a.Paths) == 0 && member && host.Online == 0 && m.Cluster.Quorate == 1 {
			if err := s.Cluster.Detach(ctx, byID(v), a.Host, api.DetachOptions{}); err != nil {
				return err
			}
		}
	}
	return nil
}

// deactivate leaves a device that another task has open. A template stays active: parallel clones
// share its device, and one could lose it just before opening it.
func (s *storage) deactivate(ctx context.Context) error {
	if s.Snapshot != "" {
		return ignoreInUse(s.deleteOwnView(ctx))
	}
	if isTemplate(s.Disk) {
		return nil
	}
	if err := s.releaseLink(ctx); err != nil { // first, because it needs no API to disconnect
		return ignoreInUse(err)
	}
	v, err := s.find(ctx, s.Disk)
	if isMissing(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return ignoreInUse(s.release(ctx, v))
}

func (s *storage) deleteOwnView(ctx context.Context) error {
	if err := s.releaseLink(ctx); err != nil {
		return err
	}
	self, err := s.Registered(ctx)
	if err != nil {
		return err
	}
	_, x, err := s.findSnapshot(ctx)
	if isMissing(err) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.deleteViews(ctx, []string{s.viewName(x, self)})
}

func ignoreInUse(err error) error {
	if refusal.CodeOf(err) == refusal.InUse {
		return nil
	}
	return err
}

func (s *storage) releaseLink(ctx context.Context) error {
	return s.ReleaseAll(ctx, func(c *vm.Claim) bool { return c.User == s.user() && c.Link == s.link() })
}

// release takes a volume from this host, unless its device is in use. After a reboot, the host is
// attached without a claim.
func (s *storage) release(ctx context.Context, v *api.Volume) error {
	if len(v.NVMe) > 0 {
		if err := s.Devices.CheckUnused(ctx, v.NVMe[0].NGUID); err != nil {
			return err
		}
	}
	if err := s.ReleaseAll(ctx, func(c *vm.Claim) bool { return c.User == s.user() && c.Is(v) }); err != nil {
		return err
	}
	self, err := s.Registered(ctx)
	if err != nil || vm.AttachmentOf(v, self) == nil {
		return err
	}
	return s.DetachUnclaimed(ctx, self, v)
}

// checkNotUsedElsewhere protects the disk of a guest that may run on another host. Proxmox's tasks
// run on the guest's host, but 'pvesm free' accepts any disk on any host.
func (s *storage) checkNotUsedElsewhere(ctx context.Context, v *api.Volume) error {
	var guests struct {
		IDs map[string]struct {
			Host string `json:"node"`
		} `json:"ids"`
	}
	if err := datadir.ReadJSON(s.Path(guestsFile), &guests); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	id := ownerOf(s.diskOf(v))
	guest, exists := guests.IDs[id]
	if !exists || guest.Host == s.members().Self {
		return nil
	}
	self, err := s.Registered(ctx)
	if err != nil {
		return err
	}
	for _, a := range v.NVMe {
		if a.Host != self && len(a.Paths) > 0 {
			return refusal.Refuse(refusal.InUse, "Run the command on "+guest.Host+", which has guest "+id+".",
				"%s is connected to host %s", s.Disk, a.Host)
		}
	}
	return nil
}

// vacate takes a volume from all hosts, unless this one uses it. Proxmox has stopped the guest, but
// other hosts may never have deactivated the volume. They drop their devices in status.
func (s *storage) vacate(ctx context.Context, v *api.Volume) error {
	if err := s.release(ctx, v); err != nil || len(v.Hosts) == 0 {
		return err
	}
	return s.Cluster.ChangeAccess(ctx, byID(v), api.AccessUpdate{Detach: true, Hosts: v.Hosts})
}
