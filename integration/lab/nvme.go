package lab

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"

	"clade/aoe"
	"clade/cluster/core/nvme"
	"clade/cluster/host/nvmehost"
	"clade/cluster/local/config"
	"clade/membership"
)

const (
	hostNQNPrefix = "nqn.2026-01.clade.lab:"

	// The initiators' machine is registered twice, because an attachment has one transport.
	nvmeHostName = "lab-nvme"
	aoeHostName  = "lab-aoe"
	hostKeyFile  = nvmeHostName + ".key"
)

func (l *Lab) nvmeAddr(i int) netip.AddrPort {
	n := &l.Nodes[i]
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 78, 0, byte(n.Host)}), uint16(config.NVMePort+n.Nth))
}

// NVMeAddrs returns where the storage nodes listen, in their order.
func (l *Lab) NVMeAddrs() (out []netip.AddrPort) {
	for i := 0; l.Spec.NVMe && i < l.Spec.Nodes; i++ {
		out = append(out, l.nvmeAddr(i))
	}
	return out
}

// DialAsHost connects from the initiators' machine to an IP address. Any goroutine may call it.
func (l *Lab) DialAsHost(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = inside(l.InitiatorNamespace(), func() error {
		c, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return c, err
}

// AddNVMeHost registers a host with a key, and attaches volumes to it. Those volumes then exclude
// all hosts that are not attached.
func (l *Lab) AddNVMeHost(ctx context.Context, name string, slots ...uint8) (nvmehost.Options, error) {
	opt := nvmehost.Options{NQN: hostNQNPrefix + name, Dial: l.DialAsHost}
	key, err := l.addHost(ctx, name, []string{"--nqn", opt.NQN}, slots)
	if err == nil {
		opt.Key, err = nvme.ParseKey(key)
	}
	return opt, err
}

// AddAoEHost is AddNVMeHost for a host on the SAN.
func (l *Lab) AddAoEHost(ctx context.Context, name string, macs []aoe.MAC, slots ...uint8) error {
	var args []string
	for _, mac := range macs {
		args = append(args, "--mac", mac.String())
	}
	_, err := l.addHost(ctx, name, args, slots)
	return err
}

func (l *Lab) addHost(ctx context.Context, name string, args []string, slots []uint8) (printed string, err error) {
	printed, err = l.Run(ctx, 0, l.hostArgs(name, args))
	for i := 0; err == nil && i < len(slots); i++ {
		err = l.attach(ctx, slots[i], name)
	}
	return printed, err
}

// attach shares a volume that has a host already.
func (l *Lab) attach(ctx context.Context, slot uint8, host string) error {
	s, err := l.AskNode(ctx, l.Nodes[0].Name)
	if err != nil {
		return err
	}
	args := l.attachArgs(slot, host)
	for _, v := range s.Volumes {
		if int(v.Slot) == int(slot) && len(v.Attached) > 0 && membership.CapShared.At(s.FeatureLevel) {
			args = append(args, "--shared")
		}
	}
	_, err = l.Run(ctx, 0, args)
	return err
}

// AttachInitiators lets the initiators' machine use all volumes of a new lab, over each of the
// lab's transports. Status then says how to log in.
func (l *Lab) AttachInitiators(ctx context.Context) error {
	if !l.Spec.NVMe {
		return nil // the volumes are open to all
	}
	var slots []uint8
	for i := range l.Spec.Slots {
		slots = append(slots, uint8(i+1))
	}
	opt, err := l.AddNVMeHost(ctx, nvmeHostName, slots...)
	if err != nil {
		return err
	}
	if err := os.WriteFile(l.path(hostKeyFile), []byte(opt.Key.Reveal()+"\n"), 0o600); err != nil {
		return fmt.Errorf("lab: %w", err)
	}
	ports, err := l.OpenPorts()
	var macs []aoe.MAC
	for _, p := range ports {
		macs = append(macs, p.MAC())
		_ = p.Close() // nothing was sent
	}
	if err != nil || l.Spec.NoSAN {
		return err
	}
	return l.AddAoEHost(ctx, aoeHostName, macs, slots...)
}

// NVMeReport is how the initiators' machine logs in, and where further hosts can be connected.
type NVMeReport struct {
	Addresses []netip.AddrPort `json:"addresses"`
	NQN       string           `json:"nqn"`
	KeyFile   string           `json:"key_file"`
	Netns     string           `json:"netns"`
	Bridge    string           `json:"bridge"`
	Gateway   string           `json:"gateway"`
}

func (l *Lab) nvmeReport() *NVMeReport {
	if !l.Spec.NVMe {
		return nil
	}
	return &NVMeReport{Addresses: l.NVMeAddrs(), NQN: hostNQNPrefix + nvmeHostName, KeyFile: l.path(hostKeyFile),
		Netns: l.RouterNamespace(), Bridge: HostBridge, Gateway: HostGateway}
}
