package fence

import (
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"clade/aoe"
	"clade/cluster/core/nvme"
	"clade/cluster/core/report"
	"clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// site is the real cluster metadata with the hosts a, b and c, which share the volumes v1 and v2.
type site struct {
	*statetest.Cluster
	via string
	use deviceUse // of all devices

	refused raid.VolumeID // its attachments fail
}

func newSite(t *testing.T, via string) *site {
	s := &site{Cluster: statetest.New(t, membership.MaxFeatureLevel, 3, 1), via: via}
	for _, h := range contenders() {
		add := &membership.HostAdd{Name: h.name, MACs: []aoe.MAC{h.mac}}
		if via == viaReservation {
			add = &membership.HostAdd{Name: h.name,
				NVMe: membership.NVMeLogin{NQN: "nqn." + h.name, From: netip.MustParsePrefix("192.0.2.0/24")}}
		}
		s.Must(1, add)
	}
	for slot := range membership.Slot(2) {
		id := s.Must(1, statetest.Create(slot+1, 2, 1, 16)).Volume
		s.Must(1, &membership.VolumeAttach{Vol: id, Hosts: []string{"a", "b", "c"}})
	}
	return s
}

// connection is a host's path to a volume.
type connection struct {
	site   *site
	volume raid.VolumeID
	host   string
	lost   func() bool // called for each command, and for its answer
}

func (c connection) state() *membership.Volume { return c.site.State.Volume(c.volume) }

func (c connection) reserve(q membership.ReservationRequest) error {
	if c.lost() {
		return nvme.PathInaccessible
	}
	cmd, data := nvme.NewReservation(q)
	q, _ = cmd.Reservation(data)
	q.Host = c.host
	v := c.state()
	c.site.Must(1, &membership.Reserve{Vol: c.volume, Epoch: v.Data.Epoch, Previous: v.Access.Decision.Index,
		Attachment: v.Access.Hosts.Named(c.host).NVMeIndex, Request: q})
	switch outcome := c.state().Access.Decision.Outcome; {
	case c.lost():
		return nvme.PathInaccessible
	case outcome != membership.ReservationDone:
		return nvme.ReservationConflict
	}
	return nil
}

func (c connection) hosts() (*nvme.FenceReport, error) {
	switch v := c.state(); {
	case v.Access.Hosts.Named(c.host) == nil:
		return nil, nvme.HostDetached
	case c.lost():
		return nil, nvme.PathInaccessible
	default:
		return nvme.NewFenceReport(v, c.host, c.site.State.Volumes), nil
	}
}

func (c connection) use() deviceUse { return c.site.use }

func (s *site) connect(host string, volume raid.VolumeID) connection {
	return connection{s, volume, host, func() bool { return false }}
}

// serve returns a node whose API executes commands on the site.
func (s *site) serve() *node {
	n := newNode(s.T)
	n.execute = func(c membership.Body) error {
		if attach, ok := c.(*membership.VolumeAttach); ok && attach.Vol == s.refused {
			return membership.ErrInUse
		}
		return s.Apply(1, c).Err
	}
	n.update = func(st *report.Status) {
		st.Applied, st.Hosts, st.Volumes = s.State.Applied, nil, nil
		attached := map[string][]string{}
		for _, v := range s.State.Volumes {
			x := report.VolumeStatus{ID: v.ID(), Name: v.Name, Slot: v.Slot, Address: fmt.Sprint("e7.", v.ID()),
				Access: report.AccessHosts, Attached: v.Access.Hosts.Names(), FormerHosts: v.Access.FormerHosts()}
			if len(x.Attached) == 0 {
				x.Access = report.AccessNobody
			}
			st.Volumes = append(st.Volumes, x)
			for _, host := range x.Attached {
				attached[host] = append(attached[host], x.Address)
			}
		}
		for _, h := range s.State.Hosts {
			st.Hosts = append(st.Hosts, report.HostStatus{Name: h.Name, MACs: h.MACs, Volumes: attached[h.Name]})
		}
	}
	return n
}

// writers returns the hosts that can write to any volume.
func (s *site) writers() (names string) {
	for _, h := range s.State.Hosts {
		if slices.ContainsFunc(s.State.Volumes, func(v *membership.Volume) bool {
			return v.Access.Hosts.Named(h.Name) != nil && v.Access.Reservation.MayWrite(h.Name)
		}) {
			names += h.Name
		}
	}
	return names
}

// event changes the site without the agent.
// It concerns all volumes, unless a name follows the host.
func (s *site) event(what, args string) {
	host, only, _ := strings.Cut(args, " ")
	switch what {
	case "add-host":
		s.Must(1, &membership.HostAdd{Name: host, MACs: []aoe.MAC{{2, 9}}})
		return
	case "rename-v1":
		s.Must(1, &membership.VolumeRename{Vol: 1, Name: "old"})
		return
	case "create-v1":
		create := statetest.Create(3, 2, 1, 16)
		create.Name = "v1"
		s.Must(1, &membership.VolumeAttach{Vol: s.Must(1, create).Volume, Hosts: []string{"a", "b", "c"}})
		return
	}
	for _, v := range s.State.Volumes {
		if only != "" && v.Name != only {
			continue
		}
		switch id := v.ID(); what {
		case "clear":
			s.Must(1, &membership.ClearReservation{Vol: id, Seen: s.State.Applied})
		case "detach":
			s.Must(1, &membership.VolumeDetach{Vol: id, Hosts: []string{host}, Seen: s.State.Applied})
		case "attach":
			s.Must(1, &membership.VolumeAttach{Vol: id, Hosts: []string{host}, Seen: s.State.Applied})
		case "foreign-key":
			q := membership.ReservationRequest{Action: membership.ReservationRegister, OtherKey: 3}
			s.connect(host, id).reserve(q)
		case "refuse-last-volume":
			s.refused = id
		case "mount":
			s.use = useClaimed
		case "unmount":
			s.use = useIdle
		case "disconnect":
			s.use = useUnknown
		default:
			s.T.Fatalf("there is no event %q", what)
		}
	}
}

// play runs the lines of a story. A line is an event, or "MACHINE ACTION FLAGS => EXIT-CODE TEXT".
func (s *site) play(story string) {
	t, n, dir := s.T, s.serve(), s.T.TempDir()
	useOf = func(...string) deviceUse { return s.use }
	defer func() { openNamespace, useOf = openDevice, useOfDevices }()
	for line := range strings.Lines(strings.TrimSpace(story)) {
		command, want, isAction := strings.Cut(strings.TrimSpace(line), " => ")
		first, rest, _ := strings.Cut(command, " ")
		switch {
		case isAction:
			openNamespace = s.devicesOf(first)
			code, out := run(fmt.Sprintf("--via %s --api %s --volumes v2,v1 --self %s --state-dir %s/%[3]s -o %[5]s",
				s.via, n.url, first, dir, rest), "")
			deviceChecks.Wait()
			if fmt.Sprint(code) != want[:1] || !strings.Contains(out, strings.TrimSpace(want[1:])) {
				t.Fatalf("%s: exit %d, want %s: %s", command, code, want, out)
			}
		case first == "reboot":
			os.RemoveAll(dir + "/" + rest)
		case first == "writers":
			n.with(func() {
				if got := s.writers(); got != rest {
					t.Fatalf("%s can write, want %s", got, rest)
				}
			})
		default:
			n.with(func() { s.event(first, rest) })
		}
	}
}

func (s *site) devicesOf(host string) func(string) (namespace, string, error) {
	return func(path string) (namespace, string, error) {
		for _, v := range s.State.Volumes {
			if path == "/dev/clade/"+v.Name {
				return s.connect(host, v.ID()), v.Name, nil
			}
		}
		return nil, "", fs.ErrNotExist
	}
}
