package ctl

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/membership"
)

// An admission registers a machine as a host and attaches it to a volume, in one step.
type admission struct {
	status currentStatus
	volume *report.VolumeStatus
	spec   api.HostSpec
	known  *report.HostStatus // the host that has the machine's NQN or one of its MACs; nil: none
}

// newAdmission identifies a machine by its addresses. Its name is only a suggestion, because
// machines often share one, such as localhost.
func newAdmission(s currentStatus, v *report.VolumeStatus, spec api.HostSpec) *admission {
	a := &admission{status: s, volume: v, spec: spec}
	hasMAC := func(mac aoe.MAC) bool { return slices.Contains(spec.MACs, mac.String()) }
	for i, h := range s.Hosts {
		if slices.ContainsFunc(h.MACs, hasMAC) || (spec.NVMe != nil && h.NQN == spec.NVMe.NQN) {
			a.known, a.spec.Name = &s.Hosts[i], h.Name
			a.spec.MACs = slices.Concat(spec.MACs, cli.Texts(h.MACs, aoe.MAC.String))
			a.spec.MACs = slices.Compact(slices.Sorted(slices.Values(a.spec.MACs)))
			return a
		}
	}
	if _, err := findHost(s, spec.Name); err == nil {
		identity := strings.Join(spec.MACs, ",")
		if spec.NVMe != nil {
			identity = spec.NVMe.NQN
		}
		a.spec.Name = fmt.Sprintf("%.200s-%08x", spec.Name, crc32.ChecksumIEEE([]byte(identity)))
	}
	return a
}

// register returns the host's key, if the cluster has generated one.
func (a *admission) register(ctx context.Context, t *Target) (key string, _ error) {
	register, spec := (*client.Client).CreateHost, a.spec
	if a.known != nil && (spec.NVMe == nil || spec.NVMe.NQN == a.known.NQN) {
		if len(spec.MACs) == len(a.known.MACs) {
			return "", nil
		}
		register, spec.NVMe = (*client.Client).PutHost, nil // it has a further SAN interface, and keeps its key
	}
	h, err := ask(t, func(c *client.Client) (*api.Host, error) { return register(c, ctx, spec) })
	if err != nil {
		return "", err
	}
	return h.Key, nil
}

func (a *admission) isShared() bool { return a.volume.Shared || len(a.volume.Attached) > 1 }

// change is exclusive unless the volume is shared. Nobody has looked at the volume's other host,
// which may only be rebooting, and would mount the volume again.
func (a *admission) change(shared bool) api.AccessUpdate {
	return api.AccessUpdate{Hosts: []string{a.spec.Name}, NVMe: a.spec.NVMe != nil, DecidedAt: a.status.Applied,
		Exclusive: !shared && !a.isShared(), Shared: shared && membership.CapShared.At(a.status.FeatureLevel)}
}

func (a *admission) attach(ctx context.Context, t *Target, shared bool) error {
	return t.request(func(c *client.Client) error { return c.ChangeAccess(ctx, byID(a.volume), a.change(shared)) })
}

// fenced reports whether the host was detached, and would endanger data if it returned: others
// continue without it, or it still holds writes from before.
func (a *admission) fenced() bool {
	v, name := a.volume, a.spec.Name
	detached := a.known != nil && (v.FormerHosts == nil || slices.Contains(v.FormerHosts, name))
	stale := func(c report.ClientStatus) bool { return c.Host == name && c.Open && !c.Former }
	return (detached && a.isShared()) || slices.ContainsFunc(v.Clients, stale)
}

// Admit registers this machine and attaches it to a volume, if it can reach the admin API with the
// right to do so, and has not been fenced. Otherwise it does nothing, and the caller finds that the
// volume does not answer. It passes a newly generated key to saveKey.
func (f *VolumeFinder) Admit(ctx context.Context, volume string, spec api.HostSpec, shared bool,
	saveKey func(string) error) error {
	s, v, err := f.find(ctx, volume)
	if err != nil {
		return nil //nolint:nilerr // a host needs no admin API
	}
	a := newAdmission(s, v, spec)
	if v.Access == report.AccessOpen || v.IsReplica() || slices.Contains(v.Attached, a.spec.Name) || a.fenced() {
		return nil
	}
	key, err := a.register(ctx, f.env.node)
	if err == nil && key != "" {
		err = saveKey(key)
	}
	if err == nil {
		err = a.attach(ctx, f.env.node, shared)
	}
	if refusal.CodeOf(err) == api.CodeForbidden {
		return nil
	}
	return err
}
