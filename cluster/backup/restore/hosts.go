package restore

import (
	"context"
	"slices"

	"clade/cluster/api"
	"clade/cluster/backup"
	"clade/cluster/refusal"
	"clade/membership"
)

// Unless the user chooses its access, a restored volume admits only hosts that the original has
// admitted both at the time of the backup and when it was last seen (BR6).

func (p *Plan) accessChosen() bool { return p.Chosen.Access != "" || len(p.Chosen.Hosts) > 0 }

// admitted returns whether a volume may be open to all hosts, or else the hosts that it may admit.
func (p *Plan) admitted(m *Member) (open bool, attachments []backup.Attachment) {
	then, last := m.source.Settings, p.history.volumes[m.source.Serial]
	switch {
	case then.Masked || last.Masked: // the mask may have excluded attached hosts
		return false, nil
	case then.Restricted && last.Restricted:
		return false, slices.DeleteFunc(slices.Clone(last.Attachments), func(x backup.Attachment) bool {
			return !slices.Contains(then.Attachments, x)
		})
	case then.Restricted || last.Restricted:
		return false, slices.Concat(then.Attachments, last.Attachments)
	}
	return !p.history.site.NoSAN || !p.status.HasSAN(), nil
}

// access returns the access of a new volume. "" stands for the cluster's default.
func (p *Plan) access(m *Member) string {
	if open, _ := p.admitted(m); !open && !p.accessChosen() {
		return api.AccessNobody
	}
	return p.Chosen.Access
}

// planHosts decides which hosts to register and to attach. Without Hosts, it offers to do so.
func (p *Plan) planHosts() {
	if p.accessChosen() {
		return
	}
	present := backup.SiteOf(p.status).Hosts
	needed := map[string]bool{}
	for _, m := range p.members() {
		_, allowed := p.admitted(m)
		var offered []string
		for _, x := range allowed {
			switch obstacle := p.hostObstacle(x, present); {
			case slices.Contains(m.Hosts, x.Host), m.Access == api.AccessOpen: // as an earlier command left it
			case obstacle != "":
				m.differs("it is not attached to %s: %s", x.Host, obstacle)
			case m.Skipped && len(m.Hosts) > 0: // a fenced host must not join the one that has taken over
				m.differs("it is not attached to %s, which may have been detached since the restore; "+
					"see clade volume attach", x.Host)
			case p.Hosts:
				m.attachments = append(m.attachments, x)
				needed[x.Host] = true
			default:
				offered = append(offered, x.Host)
			}
		}
		if len(offered) > 0 {
			m.differs("it is not attached to %s; --hosts restores hosts and attachments", membership.ShortList(offered))
		}
		m.noteLostAccess(allowed)
	}
	for _, h := range p.history.site.Hosts {
		switch wanted := needed[h.Name] || p.Scope == WholeSite; {
		case !wanted || findHost(present, h.Name) != nil:
		case slices.ContainsFunc(present, func(other backup.Host) bool { return overlap(h, other) }):
			p.warn("host %s is not restored, because another host has its address or NQN", h.Name)
		case p.Hosts:
			p.planHost(h)
		default:
			p.warn("hosts and attachments are not restored; --hosts does that, also if you repeat the command later")
		}
	}
}

func (m *Member) noteLostAccess(allowed []backup.Attachment) {
	old := m.source.Settings
	switch {
	case old.Masked:
		m.differs("the original's AoE mask list and attachments are not restored")
		return
	case old.Restricted && old.Address == "" && m.Access == api.AccessNobody && !m.replacesOriginal():
		m.differs("an older release took its backup, without its hosts")
	case !old.Restricted && m.Access != api.AccessOpen:
		m.differs("the original was open to all hosts at that time, but this volume is not")
	}
	for _, x := range old.Attachments {
		if !slices.Contains(allowed, x) {
			m.differs("it is not attached to %s, whose access has changed since the backup", x.Host)
		}
	}
}

// Attaches returns the hosts that the plan attaches to the volume.
func (m *Member) Attaches() (hosts []string) {
	for _, x := range m.attachments {
		hosts = append(hosts, x.Host)
	}
	return hosts
}

func findHost(hosts []backup.Host, name string) *backup.Host {
	if i := slices.IndexFunc(hosts, func(h backup.Host) bool { return h.Name == name }); i >= 0 {
		return &hosts[i]
	}
	return nil
}

// hostObstacle says why an attachment cannot be restored, or returns "". A name proves nothing: in
// this cluster, it may stand for another machine.
func (p *Plan) hostObstacle(x backup.Attachment, present []backup.Host) string {
	old, now := findHost(p.history.site.Hosts, x.Host), findHost(present, x.Host)
	switch {
	case old == nil:
		return "that host has been removed"
	case x.NVMe && len(p.status.NVMeAddresses()) == 0:
		return "no node listens for NVMe/TCP"
	case !x.NVMe && !p.status.HasSAN():
		return "no node has a SAN"
	case now == nil:
		if i := slices.IndexFunc(present, func(h backup.Host) bool { return overlap(h, *old) }); i >= 0 {
			return "host " + present[i].Name + " has its address or NQN"
		}
	case x.NVMe && (now.NQN != old.NQN || now.From != old.From || now.NoAuth != old.NoAuth),
		!x.NVMe && !slices.Equal(slices.Sorted(slices.Values(now.MACs)), slices.Sorted(slices.Values(old.MACs))):
		return "this cluster has a different host of that name"
	}
	return ""
}

func overlap(a, b backup.Host) bool {
	shared := func(mac string) bool { return slices.Contains(b.MACs, mac) }
	return slices.ContainsFunc(a.MACs, shared) || (a.NQN != "" && a.NQN == b.NQN)
}

func (p *Plan) planHost(h backup.Host) {
	spec := api.HostSpec{Name: h.Name, MACs: h.MACs}
	if h.NQN != "" {
		spec.NVMe = &api.HostLogin{NQN: h.NQN, From: h.From, NoAuth: h.NoAuth}
	}
	if spec.NVMe.RequestsKey() {
		command := []any{"host", "add", h.Name, "--nqn", h.NQN}
		for _, mac := range h.MACs {
			command = append(command, "--mac", mac)
		}
		if h.From != "" {
			command = append(command, "--from", h.From)
		}
		p.warn("host %s gets a new NVMe key; to print it afterwards: %s", h.Name, refusal.Command(command...))
	}
	p.before = append(p.before, step{what: "host " + h.Name, apply: func(ctx context.Context) error {
		return errorOf(p.cluster.CreateHost(ctx, spec))
	}})
}
