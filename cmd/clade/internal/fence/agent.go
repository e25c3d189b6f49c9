package fence

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
	"clade/raid"
)

// agent has the actions about one host and its volumes. All but on are steps.
type agent struct {
	Cluster
	host    string
	self    string // what this machine is called
	volumes []string
	records records
	out     io.Writer

	transport string
	keyFile   string
	pending   connections // set by attach
}

// hostNamed returns the host of a name, or nil. Pacemaker ignores case, so a name in another case
// counts too, unless it fits several hosts.
func hostNamed(s *report.LocalStatus, name string) *report.HostStatus {
	var found []*report.HostStatus
	for i := range s.Hosts {
		if h := &s.Hosts[i]; h.Name == name {
			return h
		} else if strings.EqualFold(h.Name, name) {
			found = append(found, h)
		}
	}
	if len(found) != 1 {
		return nil
	}
	return found[0]
}

// ownHost returns the host that this machine is, or nil if it is none. Pacemaker often has the
// short name of a machine that calls itself by its full one, or the other way round. An ambiguous
// name is an error: a machine that does not recognize itself could fence the survivor of a split.
func (a *agent) ownHost(s *report.LocalStatus) (*report.HostStatus, error) {
	if h := hostNamed(s, a.self); h != nil {
		return h, nil
	}
	for i := range s.Hosts {
		if h := &s.Hosts[i]; hasNQN(h) {
			return h, nil
		}
	}
	short, _, _ := strings.Cut(a.self, ".")
	var found *report.HostStatus
	for i := range s.Hosts {
		h := &s.Hosts[i]
		hostShort, _, _ := strings.Cut(h.Name, ".")
		if !strings.EqualFold(h.Name, short) && !strings.EqualFold(hostShort, a.self) &&
			!strings.EqualFold(h.Name, a.self) {
			continue
		}
		if found != nil {
			return nil, fmt.Errorf("this machine, %q, may be host %s or host %s: name it with --self",
				a.self, found.Name, h.Name)
		}
		found = h
	}
	return found, nil
}

// lookups returns the agent's volumes as the status spells them.
func (a *agent) lookups() []string {
	out := slices.Clone(a.volumes)
	for i, name := range out {
		address, err := volref.ParseAddress(name)
		if err == nil {
			out[i] = address.String()
		}
	}
	return out
}

// afterBarrier gives a step a status with all committed changes. Even a node with a valid lease may
// lag, and then resolve a name to the wrong volume, or report an attached host as fenced.
func (a *agent) afterBarrier(do step) step {
	return func(ctx context.Context, node *client.Client, _ *report.LocalStatus) error {
		if err := node.Sync(ctx); err != nil {
			return err
		}
		s, err := ctl.ReadStatus(ctx, node, a.lookups())
		if err != nil {
			return err
		}
		return do(ctx, node, s)
	}
}

// find returns the agent's volumes, sorted by id: two hosts that fence each other then meet at the same volume first, where one of them loses.
func (a *agent) find(s *report.LocalStatus) (out []*report.VolumeStatus, _ error) {
	for _, name := range a.volumes {
		v, err := ctl.FindVolume(s, name, volref.Commands)
		if refusal.CodeOf(err) == refusal.NotFound { // its advice assumes that s lists all volumes
			err = fmt.Errorf("there is no volume %q; see: clade volume list", name)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	slices.SortFunc(out, func(x, y *report.VolumeStatus) int { return cmp.Compare(x.ID, y.ID) })
	return out, nil
}

// subject returns the host, by its whole name, and the volumes.
func (a *agent) subject(s *report.LocalStatus) (*report.HostStatus, []*report.VolumeStatus, error) {
	h := hostNamed(s, a.host)
	if h == nil {
		return nil, nil, fmt.Errorf("there is no host %q; see: clade host list", a.host)
	}
	volumes, err := a.find(s)
	return h, volumes, err
}

// admits reports whether a host may use a volume. Only a node that says that it may not is believed.
func admits(v *report.VolumeStatus, host string) bool {
	return v.Access != report.AccessNobody && (v.Access != report.AccessHosts || slices.Contains(v.Attached, host))
}

// on attaches the host. If that is this machine, it also connects the volumes that use NVMe/TCP.
func (a *agent) on(ctx context.Context) error {
	if err := a.insist(ctx, a.lookups(), a.afterBarrier(a.attach)); err != nil {
		return err
	}
	if err := a.pending.connect(ctx, a.keyFile); err != nil {
		return fmt.Errorf("host %s is attached, but not connected: %w", a.host, err)
	}
	fmt.Fprintln(a.out, "Success: ON")
	return nil
}

// attach never forces: a volume that is open to all may have users that Pacemaker does not know.
func (a *agent) attach(ctx context.Context, node *client.Client, s *report.LocalStatus) error {
	h, volumes, err := a.subject(s)
	if err != nil {
		return err
	}
	overNVMe, err := a.overNVMe(s, h, volumes)
	if err != nil {
		return err
	}
	self, _ := a.ownHost(s) // off reports an ambiguous name
	local := self == h || hasInterface(h.MACs) || hasNQN(h)
	if local && overNVMe && !hasNQN(h) {
		return fmt.Errorf("host %s is registered with the NQN %q, but %s has %q; see: clade host list",
			h.Name, h.NQN, nqnFile, localNQN())
	}
	subsystems := map[raid.VolumeID]string{}
	for _, v := range volumes {
		attachment, err := node.Attach(ctx, api.VolumeByID(uint64(v.ID)), h.Name, api.AttachOptions{NVMe: overNVMe})
		if err != nil {
			return err
		}
		if overNVMe {
			subsystems[v.ID] = attachment.NQN
		}
	}
	if !local {
		return nil
	}
	if s, err = ctl.ReadStatus(ctx, node, a.lookups()); err != nil {
		return err
	}
	if err := a.records.keep(a.Cluster, h.Name, s, volumes, subsystems); err != nil {
		return fmt.Errorf("host %s is attached, but the watchdog would not notice its fencing: %w", a.host, err)
	}
	a.pending = connections{s.NVMeAddresses(), slices.Sorted(maps.Values(subsystems))}
	return nil
}

// hasInterface reports whether one of the addresses is this machine's.
func hasInterface(macs []aoe.MAC) bool {
	all, _ := net.Interfaces() // then the host name alone decides
	return slices.ContainsFunc(all, func(i net.Interface) bool {
		return len(i.HardwareAddr) == len(aoe.MAC{}) && slices.Contains(macs, aoe.MAC(i.HardwareAddr))
	})
}

// off detaches the host, also if it seems detached: an earlier attempt may have ended before its last writes did. A machine that is a host itself
// fences only while it is attached, so one side of a split survives.
func (a *agent) off(ctx context.Context, node *client.Client, s *report.LocalStatus) error {
	h, volumes, err := a.subject(s)
	if err != nil {
		return err
	}
	by := ""
	if self, err := a.ownHost(s); err != nil {
		return err
	} else if self == h || hasNQN(h) {
		return fmt.Errorf("host %s is this machine, which does not fence itself", a.host)
	} else if self != nil {
		by = self.Name
	}
	for _, v := range volumes {
		if err := node.Detach(ctx, api.VolumeByID(uint64(v.ID)), h.Name, api.DetachOptions{By: by}); err != nil {
			return err
		}
	}
	if s, err = ctl.ReadStatus(ctx, node, a.lookups()); err != nil {
		return err
	}
	if on, err := a.isOn(s); err != nil || on {
		return cmp.Or(err, fmt.Errorf("host %s was attached again immediately", a.host))
	}
	fmt.Fprintln(a.out, "Success: OFF")
	return nil
}

// isOn reports whether the host may use any of the volumes.
func (a *agent) isOn(s *report.LocalStatus) (bool, error) {
	h, volumes, err := a.subject(s)
	return slices.ContainsFunc(volumes, func(v *report.VolumeStatus) bool { return admits(v, h.Name) }), err
}

func (a *agent) status(_ context.Context, _ *client.Client, s *report.LocalStatus) error {
	on, err := a.isOn(s)
	switch {
	case err != nil:
		return err
	case on:
		fmt.Fprintln(a.out, "Status: ON")
		return nil
	}
	fmt.Fprintln(a.out, "Status: OFF")
	return errOff
}

// monitor checks what fencing needs. The volumes need not be served for it.
func (a *agent) monitor(_ context.Context, _ *client.Client, s *report.LocalStatus) error {
	if err := membership.FitsLevel(&membership.VolumeDetach{}, s.FeatureLevel); err != nil {
		return err
	}
	_, err := a.find(s)
	return err
}

// list prints the hosts that can be fenced, each with an empty alias.
func (a *agent) list(_ context.Context, _ *client.Client, s *report.LocalStatus) error {
	for _, h := range s.Hosts {
		fmt.Fprintf(a.out, "%s,\n", h.Name)
	}
	return nil
}
