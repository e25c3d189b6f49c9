//go:build linux

package csi

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/poll"
	"clade/cluster/refusal"
)

// listenersKey is the key of the nodes' NVMe/TCP addresses in a publish context. The context lacks
// the subsystem's NQN, which a recovery of the cluster changes.
const listenersKey = "nvme"

// parseListeners returns the values of --nvme-nodes as IP:PORT.
func parseListeners(texts []string) (listeners []string, _ error) {
	for _, text := range texts {
		text = strings.TrimSpace(text)
		if ip, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
			text = netip.AddrPortFrom(ip, config.NVMePort).String()
		}
		if at, err := netip.ParseAddrPort(text); err != nil || at.Port() == 0 {
			return nil, refusal.UsageError("--nvme-nodes %q: give IP addresses, as in 10.0.1.11,10.0.1.12:4420", text)
		}
		listeners = append(listeners, text)
	}
	return listeners, nil
}

// nvmeDevice is a session's device of the NVMe/TCP driver. Linux removes it with the last
// controller, even while it is mounted, so the session remembers it.
type nvmeDevice struct {
	NQN    string `json:"nqn"` // of the subsystem
	Name   string `json:"name"`
	Number uint64 `json:"number"`

	found *fabrics.Volume // only in a new session
}

// discover returns a new session for the volume's current attachment to this host.
func (n *node) discover(ctx context.Context, volume, listeners, staging string) (*session, error) {
	// Other volumes know the nodes that have joined since the publish context was made.
	nodes := fabrics.AddressesOf(n.ownSubsystems())
	for _, text := range slices.Concat(n.listeners, strings.Split(listeners, ",")) {
		if at, err := netip.ParseAddrPort(text); err == nil && !slices.Contains(nodes, at) {
			nodes = append(nodes, at)
		}
	}
	cluster := fabrics.Cluster{Nodes: nodes, Volumes: []string{volume}}
	volumes, err := cluster.Discover(ctx, fabrics.Host{NQN: n.host.nqn})
	if err != nil && len(nodes) > 0 {
		return nil, refusal.WithCode(refusal.NoAnswer, err)
	}
	i := slices.IndexFunc(volumes, func(v *fabrics.Volume) bool { return v.Serial == volume })
	if i < 0 {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %q is not published to node %s over NVMe/TCP, "+
			"or this host is outside the controller's --nvme-from. Stop the workload until the volume is "+
			"detached, then start it again. See: clade host list", volume, n.host.id())
	}
	at, err := volref.ParseAddress(volumes[i].Address)
	s := n.newSession(volume, at, staging)
	s.NVMe = &nvmeDevice{NQN: volumes[i].NQN, found: volumes[i]}
	return s, err
}

func (n *node) connectNVMe(ctx context.Context, s *session) error {
	key, err := n.logins.keyOf(n.host.nqn)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterMax)
	defer cancel()
	self := fabrics.Host{NQN: n.host.nqn, Key: key}
	subsystem, err := fabrics.Connect(ctx, self, s.NVMe.found, fabrics.Digests{}, clusterMax)
	badKey := errors.Is(err, fabrics.ErrNoKey) || errors.Is(err, fabrics.ErrWrongKey)
	if e, ok := errors.AsType[*refusal.Failure](err); ok && badKey {
		return status.Errorf(codes.FailedPrecondition, "%v: give both services the same --nvme-secret-file. "+
			"After changing the secret, drain this host", e.Err)
	}
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	s.NVMe.Name = subsystem.Device
	s.NVMe.Number = blockdev.Number(subsystem.Device)
	if err := s.save(); err != nil || !s.Block || s.Encrypted {
		return err
	}
	// A container may keep its device file after the device is gone. The read-only view holds the
	// device open, like a mount or a mapping, so that no other volume gets its number.
	_, err = s.source(true)
	return err
}

// subsystem returns nil if the device is gone.
func (d *nvmeDevice) subsystem() *fabrics.Subsystem {
	if s := fabrics.Find(d.NQN); s != nil && d.Name != "" && s.Device == d.Name {
		return s
	}
	return nil
}

// orphanedView returns the read-only view of a device that is gone, or "".
func (d *nvmeDevice) orphanedView() string {
	if d.Name == "" {
		return ""
	}
	return blockdev.ReadOnlyView(d.Name + " (deleted)")
}

// release lets Linux reuse the number of a device that is gone.
func (d *nvmeDevice) release(block bool) error {
	if view := d.orphanedView(); block && view != "" {
		if _, err := machine.Run("losetup", "--detach", view); err != nil {
			return err
		}
	}
	d.Name, d.Number = "", 0
	return nil
}

// fenced reports whether a node says that the attachment has ended.
func (d *nvmeDevice) fenced(ctx context.Context) bool {
	s := d.subsystem()
	if s == nil {
		return false
	}
	ended, _ := s.Ended(ctx) // probe reports nodes that do not answer
	return ended
}

// probe fails if I/O waits for a path.
func (d *nvmeDevice) probe(ctx context.Context) error {
	if poll.Until(ctx, silenceMax, func() bool {
		s := d.subsystem()
		return s == nil || s.Serves()
	}) {
		return nil
	}
	return fmt.Errorf("%s has no path to the volume's owner. Check the network, and on a node: clade status", d.Name)
}

// grow waits until the device has at least the wanted size, and returns its size.
func (d *nvmeDevice) grow(ctx context.Context, wanted int64) (int64, error) {
	if s := d.subsystem(); s != nil {
		_ = s.Rescan() // only in case the nodes' notices were lost
	}
	if !poll.Until(ctx, blockdev.AnswerMax, func() bool { return blockdev.Bytes(d.Name) >= wanted }) {
		return 0, status.Errorf(codes.Unavailable, "%s still has %d bytes, not %d: ControllerExpandVolume comes first",
			d.Name, blockdev.Bytes(d.Name), wanted)
	}
	return blockdev.Bytes(d.Name), growView(d.Name)
}

func (n *node) followPaths(ctx context.Context) {
	configured := func(string) []string { return n.listeners }
	if err := fabrics.Follow(ctx, n.host.nqn, configured, n.log); err != nil {
		n.log.Error("NVMe paths to new nodes are no longer added: restart the plugin", "err", err)
	}
}
