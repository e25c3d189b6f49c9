package service

import (
	"cmp"
	"context"
	"slices"
	"time"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// contentionLimit is how long an attach or detach is retried while others change the same volume.
const contentionLimit = 30 * time.Second

func macTexts(macs []aoe.MAC) []string { return collect(macs, (*aoe.MAC).String) }

func (st *Status) hostOf(h *report.HostStatus) api.Host {
	return api.Host{Name: h.Name, MACs: macTexts(h.MACs), Volumes: st.volumeNames(h.Volumes),
		NQN: h.NQN, Auth: h.Auth, From: h.From, OldKeys: h.OldKeys, Sources: h.Sources, Refused: h.Refused}
}

// Hosts lists the registered hosts.
func (s *Service) Hosts(ctx context.Context) ([]api.Host, error) {
	st, err := s.cluster.status(ctx)
	if err != nil {
		return nil, err
	}
	return collect(st.Cluster.Hosts, st.hostOf), nil
}

// HostsWithoutVolumes is Hosts without judging every volume.
func (s *Service) HostsWithoutVolumes(ctx context.Context) ([]api.Host, error) {
	st, err := s.cluster.withoutVolumes().status(ctx)
	if err != nil {
		return nil, err
	}
	return collect(st.Cluster.Hosts, st.hostOf), nil
}

// Host returns one host.
func (s *Service) Host(ctx context.Context, name string) (*api.Host, error) {
	st, h, err := lookUp(ctx, s.cluster.status, findHost, name)
	if err != nil {
		return nil, err
	}
	return new(st.hostOf(h)), nil
}

// HostCommand validates a specification, and returns the command that registers the host. It
// generates a key if the specification requests one.
func HostCommand(spec api.HostSpec, replace bool) (c *membership.HostAdd, err error) {
	c = &membership.HostAdd{Name: spec.Name, Replace: replace}
	for _, text := range spec.MACs {
		mac, err := aoe.ParseMAC(text)
		if err != nil {
			return nil, invalid("%.40q is not a MAC address such as 52:54:00:12:34:56", text)
		}
		c.MACs = append(c.MACs, mac)
	}
	if spec.NVMe != nil {
		c.Revoke = spec.NVMe.Revoke
		if c.NVMe, err = parseLogin(spec.NVMe); err != nil {
			return nil, err
		}
	}
	if err := c.Valid(); err != nil {
		return nil, invalid("%v", err)
	}
	return c, nil
}

// PutHost registers a host and reports whether it is new. A host that is registered differently
// is an error, unless replace is set.
func (s *Service) PutHost(ctx context.Context, spec api.HostSpec, replace bool) (_ *api.Host, created bool, _ error) {
	c, err := HostCommand(spec, replace)
	if err != nil {
		return nil, false, err
	}
	st, err := s.cluster.latest(ctx)
	if err == nil && spec.NVMe != nil {
		c.Seen = st.Cluster.Applied
	}
	exposed := replace && c.Revoke // the present key must not be kept
	if err == nil && spec.NVMe.RequestsKey() && !exposed {
		err = s.cluster.keepKey(ctx, c)
	}
	if err != nil {
		return nil, false, err
	}
	if _, err := s.cluster.propose(ctx, c); err != nil {
		return nil, false, err
	}
	h, err := s.Host(ctx, spec.Name)
	if err == nil && spec.NVMe.RequestsKey() {
		h.Key = c.NVMe.Key
	}
	return h, !slices.ContainsFunc(st.Cluster.Hosts, func(h report.HostStatus) bool { return h.Name == spec.Name }), err
}

// DeleteHost unregisters a host that is attached to no volume. A volume in the trash counts,
// because it would return without the host.
func (s *Service) DeleteHost(ctx context.Context, name string, opt api.ActionOptions) (*api.Result, error) {
	_, h, err := lookUp(ctx, s.cluster.latest, findHost, name)
	if err != nil {
		return nil, err
	}
	state, err := s.node.State(ctx)
	if err != nil {
		return nil, err
	}
	for _, v := range state.Volumes {
		if v.Trash != nil && v.Trash.Hosts.Named(h.Name) != nil {
			return nil, fail(api.CodeInUse, "detach it first: "+refusal.Command("volume", "detach", v.Name, h.Name),
				"host %s is attached to volume %s, which is in the trash", h.Name, v.Trash.Name)
		}
	}
	result := newResult(opt.DryRun, "Host "+h.Name+" is unregistered.")
	return result, s.cluster.apply(ctx, &membership.HostRemove{Name: h.Name}, result)
}

func (st *Status) attachmentOf(v *report.VolumeStatus, h *report.HostStatus) api.Attachment {
	if x := v.NVMeOf(h.Name); x != nil {
		return api.Attachment{Volume: v.Name, Host: h.Name, MACs: []string{}, Open: true, Transport: api.TransportNVMe,
			NQN: x.NQN, NGUID: x.NGUID, Addresses: st.Cluster.NVMeAddresses()}
	}
	open := slices.ContainsFunc(v.Clients, func(c report.ClientStatus) bool {
		return c.Host == h.Name && c.Open && !c.Former
	})
	return api.Attachment{Volume: v.Name, Host: h.Name, MACs: macTexts(h.MACs), Open: open, Transport: api.TransportAoE}
}

// Attachments lists the hosts that are attached to a volume.
func (s *Service) Attachments(ctx context.Context, volume string) ([]api.Attachment, error) {
	st, v, err := lookUp(ctx, s.cluster.about(volume).status, findVolume, volume)
	if err != nil {
		return nil, err
	}
	out := []api.Attachment{}
	for i := range st.Cluster.Hosts {
		if h := &st.Cluster.Hosts[i]; slices.Contains(v.Attached, h.Name) {
			out = append(out, st.attachmentOf(v, h))
		}
	}
	return out, nil
}

// Attach lets a host use a volume, and reports whether the attachment is new.
func (s *Service) Attach(ctx context.Context, volume, host string, opt api.AttachOptions) (
	_ *api.Attachment, created bool, _ error) {
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return nil, false, err
	}
	h, err := findHost(st, host)
	if err != nil {
		return nil, false, err
	}
	c := &membership.VolumeAttach{Vol: v.ID, Hosts: []string{h.Name}, Force: opt.Force, Exclusive: opt.Exclusive,
		NVMe: opt.NVMe, Shared: opt.Shared}
	if err := s.cluster.changeAccess(ctx, st, opt.Seen, c); err != nil {
		return nil, false, err
	}
	created = !slices.Contains(v.Attached, h.Name)
	if h.NQN != "" { // the command has named the subsystem
		id := api.VolumeByID(uint64(v.ID))
		if st, v, err = lookUp(ctx, s.cluster.about(id).latest, findVolume, id); err != nil {
			return nil, false, err
		}
		if !slices.Contains(v.Attached, h.Name) {
			return nil, false, fail(api.CodeChanged, "", "host %s has just been detached again", h.Name)
		}
	}
	return new(st.attachmentOf(v, h)), created, nil
}

// Detach returns when no write of the host can take effect any more. It proposes the command even
// if the host is not attached, because an earlier attempt may have ended before the host's writes.
func (s *Service) Detach(ctx context.Context, volume, host string, opt api.DetachOptions) error {
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return err
	}
	h, err := findHost(st, host)
	if err != nil {
		return err
	}
	if opt.By != "" {
		if _, err := findHost(st, opt.By); err != nil {
			return err
		}
	}
	c := &membership.VolumeDetach{Vol: v.ID, Hosts: []string{h.Name}, By: opt.By}
	return s.cluster.changeAccess(ctx, st, opt.Seen, c)
}

// ChangeAccess attaches or detaches several hosts atomically. It returns when no write of a host
// that has lost its access can take effect any more.
func (s *Service) ChangeAccess(ctx context.Context, volume string, change api.AccessUpdate) error {
	switch {
	case change.Everybody == (len(change.Hosts) > 0):
		return invalid("give either hosts or everybody")
	case change.Detach && (change.Exclusive || change.Shared || change.NVMe), !change.Detach && change.By != "":
		return invalid("exclusive, shared and nvme are options of an attach, and by of a detach")
	}
	st, v, err := lookUp(ctx, s.cluster.about(volume).latest, findVolume, volume)
	if err != nil {
		return err
	}
	return s.cluster.changeAccess(ctx, st, change.DecidedAt, AccessCommand(v.ID, &change))
}

// AccessCommand returns the command that makes a change to the access of a volume.
func AccessCommand(vol raid.VolumeID, change *api.AccessUpdate) membership.AccessChange {
	if change.Detach {
		return &membership.VolumeDetach{Vol: vol, Hosts: change.Hosts,
			Everybody: change.Everybody, Force: change.Force, By: change.By}
	}
	return &membership.VolumeAttach{Vol: vol, Hosts: change.Hosts, Shared: change.Shared,
		Everybody: change.Everybody, Force: change.Force, Exclusive: change.Exclusive, NVMe: change.NVMe}
}

// changeAccess proposes an attach or a detach that was decided at the log index seen, or else on
// the status st. However late the command arrives, it cannot undo a change that was made after
// that. Without seen, it is proposed again on a newer status while the caller is still waiting.
func (g gateway) changeAccess(ctx context.Context, st *Status, seen uint64, c membership.AccessChange) error {
	if seen > st.Cluster.Applied { // the node would wait for that index
		return invalid("seen is %d, but the cluster has committed only %d changes", seen, st.Cluster.Applied)
	}
	if attach, ok := c.(*membership.VolumeAttach); ok {
		if err := CheckTransport(&st.Cluster, attach.Hosts, attach.NVMe); err != nil {
			return err
		}
		if err := CheckSharing(&st.Cluster, st.volumeByID(attach.Vol), attach); err != nil {
			return err
		}
	}
	for deadline := time.Now().Add(contentionLimit); ; {
		c.After(cmp.Or(seen, st.Cluster.Applied))
		_, err := g.propose(ctx, c)
		if seen != 0 || !rejectedAs(err, refusal.Changed) || time.Now().After(deadline) {
			return err
		}
		if st, err = g.withoutVolumes().status(ctx); err != nil {
			return err
		}
	}
}
