package fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"clade/aoe"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/ctl"
	"clade/membership"
	"clade/raid"
)

// apiBackend is via=api: it attaches and detaches hosts through the admin API.
type apiBackend struct {
	Cluster
	self    string // what this machine is called
	volumes []string
	retries bool // the action waits for a cluster that does not answer

	records records
	kept    []record // when the action began

	transport string
	keyFile   string

	// What Clade calls the volumes and the host of the action.
	names    []string
	hostName string
}

func newAPIBackend(o *options) (*apiBackend, error) {
	kept, err := readRecords[record](records(o.stateDir), recordSuffix)
	if o.action != actionOn {
		err = nil // only 'on' must know all records, and other actions need not run as root
	}
	return &apiBackend{Cluster: o.cluster, self: o.self, volumes: o.volumes(), records: records(o.stateDir), kept: kept,
		retries: o.action == actionOn || o.action == actionOff, transport: o.transport, keyFile: o.keyFile}, err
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
func (a *apiBackend) ownHost(s *report.LocalStatus) (*report.HostStatus, error) {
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

// current gives a step a status with all committed changes. Even a node with a valid lease may
// lag, and then resolve a name to the wrong volume, or report an attached host as fenced.
func (a *apiBackend) current(ctx context.Context, do step) error {
	ask := a.ask
	if a.retries {
		ask = a.insist
	}
	return ask(ctx, a.lookups(), func(ctx context.Context, node *client.Client, _ *report.LocalStatus) error {
		if err := node.Sync(ctx); err != nil {
			return err
		}
		s, err := ctl.ReadStatus(ctx, node, a.lookups())
		if err != nil {
			return err
		}
		return do(ctx, node, s)
	})
}

// subject returns the host, by its whole name, and the volumes.
func (a *apiBackend) subject(s *report.LocalStatus, host string) (*report.HostStatus, []listedVolume, error) {
	h := hostNamed(s, host)
	if h == nil {
		return nil, nil, fmt.Errorf("there is no host %q; see: clade host list", host)
	}
	a.hostName = h.Name
	volumes, err := a.find(s)
	return h, volumes, err
}

// admits reports whether a host may use a volume. Only a node that says that it may not is
// believed.
func admits(v *report.VolumeStatus, host string) bool {
	return v.Access != report.AccessNobody && (v.Access != report.AccessHosts || slices.Contains(v.Attached, host))
}

// sender returns the host on whose behalf this machine fences, or "" if it is none. 'on' may have
// recognized the machine by a MAC address alone.
func (a *apiBackend) sender(s *report.LocalStatus, victim string) (string, error) {
	self, err := a.ownHost(s)
	if self != nil {
		return self.Name, nil
	}
	if r := find(a.kept, func(r record) bool { return r.UUID == s.Cluster && r.Host != victim }); r != nil {
		return r.Host, err
	}
	return "", err
}

func (a *apiBackend) recorded(s *report.LocalStatus, host string, v listedVolume) bool {
	return slices.ContainsFunc(a.kept, func(r record) bool {
		return r.UUID == s.Cluster && r.Host == host && r.has(v.ID)
	})
}

func (a *apiBackend) inspect(ctx context.Context, host string) (all []evidence, _ error) {
	err := a.current(ctx, func(_ context.Context, _ *client.Client, s *report.LocalStatus) (err error) {
		if host == "" {
			if host, err = a.sender(s, ""); host == "" || err != nil {
				return err
			}
		}
		h, volumes, err := a.subject(s, host)
		self, _ := a.ownHost(s) // exclude reports an ambiguous name
		for _, v := range volumes {
			e := evidence{volume: v.Address, isSelf: h == self || hasNQN(h)}
			e.mayWrite = admits(v.VolumeStatus, h.Name)
			e.fenced = !e.mayWrite
			e.stranger = neverAttached(v.VolumeStatus, h.Name)
			e.used = a.recorded(s, h.Name, v) || (e.fenced && a.isLocal(s, h) && mountedOverAoE(v))
			all = append(all, e)
		}
		return err
	})
	return all, err
}

// admit attaches the host. If that is this machine, it also connects the volumes that use NVMe/TCP.
// An earlier record stays until then, because it shows that the previous devices are dead.
func (a *apiBackend) admit(ctx context.Context, host string) error {
	own := record{Subsystems: map[raid.VolumeID]string{}, Listed: map[raid.VolumeID][]string{}}
	var listeners []string
	err := a.current(ctx, func(ctx context.Context, node *client.Client, s *report.LocalStatus) error {
		listeners = s.NVMeAddresses()
		return a.attach(ctx, node, s, host, &own)
	})
	if len(own.Volumes) == 0 {
		return err
	}
	if !slices.ContainsFunc(a.kept, func(r record) bool { return r.fileName() == own.fileName() }) {
		err = errors.Join(err, a.records.keep(own)) // even if a later volume has failed
	}
	if err != nil {
		return err
	}
	if err := connect(ctx, listeners, slices.Sorted(maps.Values(own.Subsystems)), a.keyFile); err != nil {
		return fmt.Errorf("host %s is attached, but not connected: %w", host, err)
	}
	return a.records.supersede(a.kept, own, a.volumes)
}

// attach adds each volume to own if the host is this machine. It never forces: a volume that is
// open to all may have users that Pacemaker does not know.
func (a *apiBackend) attach(ctx context.Context, node *client.Client, s *report.LocalStatus, host string,
	own *record) error {
	h, volumes, err := a.subject(s, host)
	if err != nil {
		return err
	}
	overNVMe, err := a.overNVMe(s, h, volumes)
	if err != nil {
		return err
	}
	local := a.isLocal(s, h)
	if local && overNVMe && !hasNQN(h) {
		return fmt.Errorf("host %s is registered with the NQN %q, but %s has %q; see: clade host list",
			h.Name, h.NQN, nqnFile, localNQN())
	}
	if local {
		own.Cluster, own.UUID, own.Host = a.Cluster, s.Cluster, h.Name
		if err := a.records.create(); err != nil {
			return err
		}
	}
	for _, v := range volumes {
		id, opt := api.VolumeByID(uint64(v.ID)), api.AttachOptions{NVMe: overNVMe}
		opt.Shared = membership.CapShared.At(s.FeatureLevel) // older nodes reject the option
		if a.recorded(s, h.Name, v) {
			if !admits(v.VolumeStatus, h.Name) {
				return errStale(h.Name, v.Address)
			}
			opt.Seen = s.Applied // so that the attach cannot undo a later fence
		}
		attachment, err := node.Attach(ctx, id, h.Name, opt)
		if err != nil {
			return fmt.Errorf("%s: %w", v.Address, err)
		}
		if local {
			after, err := ctl.ReadStatus(ctx, node, []string{id})
			if err != nil {
				return err
			}
			own.add(v, attachment.NQN, after.Applied)
		}
	}
	return nil
}

// isLocal goes by a MAC address only if no name identifies this machine, because a hypervisor can
// have the addresses of its guests.
func (a *apiBackend) isLocal(s *report.LocalStatus, h *report.HostStatus) bool {
	self, _ := a.ownHost(s) // exclude reports an ambiguous name
	unnamed := self == nil && a.self == machine.HostName()
	return self == h || hasNQN(h) || (unnamed && hasInterface(h.MACs))
}

// useOf is a variable for tests.
var useOf = useOfDevices

// mountedOverAoE finds a volume that is in use although 'on' has never run here, or its record was
// removed. A host that has booted while fenced cannot mount it.
func mountedOverAoE(v listedVolume) bool { return useOf(aoeDevices(v.VolumeStatus)...) == useClaimed }

// hasInterface reports whether one of the addresses is this machine's.
func hasInterface(macs []aoe.MAC) bool {
	all, _ := net.Interfaces() // then the host name alone decides
	return slices.ContainsFunc(all, func(i net.Interface) bool {
		return len(i.HardwareAddr) == len(aoe.MAC{}) && slices.Contains(macs, aoe.MAC(i.HardwareAddr))
	})
}

// exclude detaches the host. A machine that is a host itself fences only while it is attached, so
// one side of a split survives.
func (a *apiBackend) exclude(ctx context.Context, host string) error {
	return a.current(ctx, func(ctx context.Context, node *client.Client, s *report.LocalStatus) error {
		h, volumes, err := a.subject(s, host)
		if err != nil {
			return err
		}
		by, err := a.sender(s, h.Name)
		if err != nil {
			return err
		}
		for _, v := range volumes {
			if err := node.Detach(ctx, api.VolumeByID(uint64(v.ID)), h.Name, api.DetachOptions{By: by}); err != nil {
				return err
			}
		}
		return nil
	})
}

// noHost is not a valid name. Detaching it tests the token, and changes nothing.
const noHost = "-"

// ready does not need the volumes to be served, and neither does a detach.
func (a *apiBackend) ready(ctx context.Context) error {
	return a.ask(ctx, a.lookups(), func(ctx context.Context, node *client.Client, s *report.LocalStatus) error {
		if len(a.volumes) == 0 {
			return errNoVolume
		}
		volumes, err := a.find(s)
		for _, v := range volumes {
			if v.renamed {
				return v.errRenamed()
			}
			if v.Access == report.AccessOpen {
				return fmt.Errorf("volume %s is open to all hosts, so none can be fenced; attach its hosts: %s",
					v.Address, refusal.Command("volume", "attach", v.Address, "HOST"))
			}
			err := node.Detach(ctx, api.VolumeByID(uint64(v.ID)), noHost, api.DetachOptions{})
			if api.HasCode(err, api.CodeForbidden) {
				return fmt.Errorf("the token may not fence the hosts of %s; create another: %s", v.Address,
					refusal.Command("token", "create", "NAME", "--role", "fence",
						"--volumes", strings.Join(a.names, ",")))
			}
			if err != nil && !api.HasCode(err, api.CodeNotFound) {
				return err
			}
		}
		return err
	})
}

// unlistedTimeout is short, because a takeover waits for the action.
const unlistedTimeout = 2 * time.Second

func (a *apiBackend) unlisted(ctx context.Context) (shared []string) {
	ctx, cancel := context.WithTimeout(ctx, unlistedTimeout)
	defer cancel()
	hosts, _ := a.nodes.Hosts(ctx) // only a warning depends on it
	users := map[string]int{}
	listed := func(name string) bool { return slices.Contains(a.names, name) }
	for _, h := range hosts {
		if h.Name != a.hostName && !slices.ContainsFunc(h.Volumes, listed) {
			continue
		}
		for _, name := range h.Volumes {
			users[name]++
			if users[name] > 1 && !listed(name) {
				shared = append(shared, name)
			}
		}
	}
	return shared
}

// list prints the hosts that can be fenced, each with an empty alias.
func (c *Cluster) list(ctx context.Context, volumes []string, out io.Writer) error {
	return c.ask(ctx, volumes, func(_ context.Context, _ *client.Client, s *report.LocalStatus) error {
		for _, h := range s.Hosts {
			fmt.Fprintf(out, "%s,\n", h.Name)
		}
		return nil
	})
}
