package fence

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"clade/aoe"
	"clade/cluster/report"
	"clade/cluster/runtime"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
)

// agent has the actions about one host and its volumes. Each is a step.
type agent struct {
	Cluster
	host    string
	self    string // what this machine is called
	volumes []string
	records records
	out     io.Writer
}

// hostNamed returns the host of a name, or nil. Pacemaker often has the short name of a machine that calls itself by its full one.
func hostNamed(s *runtime.Status, name string) *report.HostStatus {
	short, _, _ := strings.Cut(name, ".")
	for _, name := range []string{name, short} {
		if i := slices.IndexFunc(s.Hosts, func(h report.HostStatus) bool { return h.Name == name }); i >= 0 {
			return &s.Hosts[i]
		}
	}
	return nil
}

// find returns the agent's volumes, sorted by id: two hosts that fence each other then meet at the same volume first, where one of them loses.
func (a *agent) find(s *runtime.Status) (out []*report.VolumeStatus, _ error) {
	for _, name := range a.volumes {
		v, err := ctl.FindVolume(s, name)
		if err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	slices.SortFunc(out, func(x, y *report.VolumeStatus) int { return cmp.Compare(x.ID, y.ID) })
	return out, nil
}

// subject returns the host, by its exact name, and the volumes.
func (a *agent) subject(s *runtime.Status) (*report.HostStatus, []*report.VolumeStatus, error) {
	h := hostNamed(s, a.host)
	if h == nil || h.Name != a.host {
		return nil, nil, fmt.Errorf("there is no host %q; see: clade host list", a.host)
	}
	volumes, err := a.find(s)
	return h, volumes, err
}

// admits reports whether a host may use a volume. Only a node that says that it may not is believed.
func admits(v *report.VolumeStatus, host string) bool {
	return v.Access != report.AccessNobody && (v.Access != report.AccessHosts || slices.Contains(v.Attached, host))
}

// on attaches the host. It never forces: a volume that is open to all may be in use by hosts that Pacemaker does not know.
func (a *agent) on(ctx context.Context, t *ctl.Target, s *runtime.Status) error {
	h, volumes, err := a.subject(s)
	if err != nil {
		return err
	}
	for _, v := range volumes {
		if err := t.ChangeAccess(ctx, s, &membership.VolumeAttach{Vol: v.ID, Hosts: []string{a.host}}); err != nil {
			return err
		}
	}
	if hostNamed(s, a.self) == h || hasInterface(h.MACs) {
		if s, err = t.Status(ctx); err != nil {
			return err
		}
		if err := a.records.keep(a.Cluster, a.host, s, volumes); err != nil {
			return fmt.Errorf("host %s is attached, but the watchdog would not notice its fencing: %w", a.host, err)
		}
	}
	fmt.Fprintln(a.out, "Success: ON")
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
func (a *agent) off(ctx context.Context, t *ctl.Target, s *runtime.Status) error {
	h, volumes, err := a.subject(s)
	if err != nil {
		return err
	}
	by := ""
	if self := hostNamed(s, a.self); self == h {
		return fmt.Errorf("host %s is this machine, which does not fence itself", a.host)
	} else if self != nil {
		by = self.Name
	}
	for _, v := range volumes {
		if err := t.ChangeAccess(ctx, s, &membership.VolumeDetach{Vol: v.ID, Hosts: []string{a.host}, By: by}); err != nil {
			return err
		}
	}
	if s, err = t.Status(ctx); err != nil {
		return err
	}
	if on, err := a.isOn(s); err != nil || on {
		return cmp.Or(err, fmt.Errorf("host %s was attached again at once", a.host))
	}
	fmt.Fprintln(a.out, "Success: OFF")
	return nil
}

// isOn reports whether the host may use any of the volumes.
func (a *agent) isOn(s *runtime.Status) (bool, error) {
	_, volumes, err := a.subject(s)
	return slices.ContainsFunc(volumes, func(v *report.VolumeStatus) bool { return admits(v, a.host) }), err
}

func (a *agent) status(_ context.Context, _ *ctl.Target, s *runtime.Status) error {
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
func (a *agent) monitor(_ context.Context, _ *ctl.Target, s *runtime.Status) error {
	if err := membership.FitsLevel(&membership.VolumeDetach{}, s.FeatureLevel); err != nil {
		return err
	}
	_, err := a.find(s)
	return err
}

// list prints the hosts that can be fenced, each with an empty alias.
func (a *agent) list(_ context.Context, _ *ctl.Target, s *runtime.Status) error {
	for _, h := range s.Hosts {
		fmt.Fprintf(a.out, "%s,\n", h.Name)
	}
	return nil
}
