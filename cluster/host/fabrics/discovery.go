//go:build linux

package fabrics

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/cluster/core/nvme"
	"clade/cluster/local/config"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

const (
	// headStart is how long a node may take before the next one is asked as well.
	headStart = 200 * time.Millisecond

	entriesMax = 1 << 16
)

// Volume is a volume that is attached to a host.
type Volume struct {
	nvme.VolumeEntry

	Ports []netip.AddrPort // the listeners of all nodes
}

// ParseNodes parses the values of --nvme, and resolves host names.
func ParseNodes(ctx context.Context, texts []string) (nodes []netip.AddrPort, err error) {
	for _, text := range texts {
		name, service, err := net.SplitHostPort(text)
		if err != nil {
			name, service = strings.Trim(text, "[]"), strconv.Itoa(config.NVMePort)
		}
		port, err := strconv.ParseUint(service, 10, 16)
		if err != nil || port == 0 || name == "" {
			return nil, refusal.UsageError("--nvme %q: give a node's address, as in 10.0.1.11 or 10.0.1.11:4420", text)
		}
		addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		if err != nil {
			return nil, refusal.UsageError("--nvme %q: %v", text, err)
		}
		for _, ip := range addresses {
			nodes = append(nodes, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
		}
	}
	return nodes, nil
}

// Locate asks the nodes of one cluster for the attached volume that has an NQN, an NGUID in
// hexadecimal, a name, an address or a serial number. One node that answers is enough.
func Locate(ctx context.Context, h Host, nodes []netip.AddrPort, which string) (*Volume, error) {
	volumes, err := Discover(ctx, h, nodes)
	if err != nil {
		return nil, err
	}
	volumes = slices.DeleteFunc(volumes, func(v *Volume) bool {
		names := []string{v.NQN, hex.EncodeToString(v.NGUID[:]), v.Name, v.Address, v.Serial}
		return which == "" || !slices.Contains(names, which)
	})
	switch len(volumes) {
	case 0:
		return nil, refusal.Refuse(refusal.NotFound, "On a node, register this host, and attach the volume:\n  "+
			refusal.Command("host", "add", "HOST", "--nqn", h.NQN)+"\n  clade volume attach VOLUME HOST --nvme\n"+
			"A host that was registered with --from must connect from those addresses.",
			"no volume %q is attached to this host over NVMe", which)
	case 1:
		return volumes[0], nil
	}
	return nil, refusal.Fail(refusal.Refused, "Give its address: "+volumes[0].Address+" or "+volumes[1].Address,
		"%q matches several volumes", which)
}

// Ended asks the nodes whether a detach, rollback or recovery has ended the subsystem permanently.
func (s *Subsystem) Ended(ctx context.Context) (bool, error) {
	_, err := Locate(ctx, Host{NQN: s.HostNQN}, s.Addresses(), s.NQN)
	if refusal.CodeOf(err) == refusal.NotFound {
		return true, nil
	}
	return false, err
}

// Discover returns a host's volumes, according to the first node that answers. No node answers
// from outdated metadata (N9).
func Discover(ctx context.Context, h Host, nodes []netip.AddrPort) ([]*Volume, error) {
	if len(nodes) == 0 {
		return nil, refusal.Fail(refusal.Failed, "On a node, see: clade status", "no node's NVMe address is known")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan []*Volume, len(nodes))
	failed := make(chan error, len(nodes))
	for i, at := range nodes {
		go func() {
			poll.Sleep(ctx, time.Duration(i)*headStart)
			if volumes, err := discoverAt(ctx, h, at); err != nil {
				failed <- fmt.Errorf("%s: %w", at, err)
			} else {
				found <- volumes
			}
		}()
	}
	var failures error
	for range nodes {
		select {
		case volumes := <-found:
			return volumes, nil
		case err := <-failed:
			failures = errors.Join(failures, err)
		}
	}
	return nil, refusal.Fail(refusal.Failed,
		"Check the address, the route and the firewall. On a node, see: clade status",
		"no node answers over NVMe/TCP, or the cluster has no quorum:\n%w", failures)
}

func discoverAt(ctx context.Context, h Host, at netip.AddrPort) (volumes []*Volume, err error) {
	err = withSession(ctx, h, nvme.DiscoveryNQN, at, func(s session) error {
		volumes, err = s.discover()
		return err
	})
	return volumes, err
}

// discover reads the logs until they have not changed meanwhile.
func (s session) discover() ([]*Volume, error) {
	if _, _, err := s.exchange(nvme.NewSetProperty(nvme.PropertyConfig, nvme.ConfigEnable), nil); err != nil {
		return nil, err
	}
	for range 20 {
		before, err := s.header(nvme.LogVolumes)
		if err != nil || before.Entries == 0 {
			return nil, err
		}
		volumes, readErr := s.volumes(before.Entries)
		after, err := s.header(nvme.LogVolumes)
		if err != nil || after == before {
			return volumes, errors.Join(readErr, err)
		}
	}
	return nil, errors.New("the discovery log keeps changing")
}

func (s session) header(page uint8) (nvme.DiscoveryHeader, error) {
	_, record, err := s.exchange(nvme.NewGetLog(page, 0, nvme.DiscoveryRecordBytes), nil)
	if err != nil {
		return nvme.DiscoveryHeader{}, err
	}
	return nvme.ParseDiscoveryHeader(record)
}

// entries reads the first entries of a log.
func entries[T any](s session, page uint8, count uint64, parse func([]byte) (T, error)) (all []T, err error) {
	if count > entriesMax {
		return nil, errProtocol
	}
	const size = nvme.DiscoveryRecordBytes
	for len(all) < int(count) {
		length := min((int(count)-len(all))*size, nvme.AdminDataBytesMax)
		_, data, err := s.exchange(nvme.NewGetLog(page, uint64(1+len(all))*size, length), nil)
		if err != nil {
			return nil, err
		}
		for record := range slices.Chunk(data, size) {
			entry, err := parse(record)
			if err != nil {
				return nil, err
			}
			all = append(all, entry)
		}
	}
	return all, nil
}

// plainName matches what is safe in a file name, a udev rule and the driver's options. Nodes do not
// authenticate themselves, so their answers are not trusted.
var plainName = regexp.MustCompile(`^(\w[\w.:-]*)?$`).MatchString

func (s session) volumes(count uint64) (volumes []*Volume, err error) {
	header, err := s.header(nvme.LogDiscovery)
	if err != nil {
		return nil, err
	}
	// All subsystems have the same ports, so those of the first are enough.
	paths, err := entries(s, nvme.LogDiscovery, header.Entries/count, nvme.ParseDiscoveryEntry)
	if err != nil {
		return nil, err
	}
	var ports []netip.AddrPort
	for _, p := range paths {
		at := p.Port.Address
		ports = append(ports, netip.AddrPortFrom(at.Addr().WithZone(""), at.Port()))
	}
	listed, err := entries(s, nvme.LogVolumes, count, nvme.ParseVolumeEntry)
	for _, e := range listed {
		if clusterOf(e.NQN) == "" || !plainName(e.NQN) || !plainName(e.Name) || !plainName(e.Address) {
			return nil, errProtocol
		}
		volumes = append(volumes, &Volume{e, ports})
	}
	return volumes, err
}
