//go:build linux

package host

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"clade/aoe"
	"clade/aoe/initiator"
	"clade/cluster/api"
	"clade/cluster/host/blockdev"
	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// open checks that the volume admits this host. With mayAttach, it first tries to attach a host
// that is refused.
func (o *connectOptions) open(ctx context.Context, d *blockdev.Device, mayAttach bool) error {
	_, err := d.Ask(ctx, o.timeout, blockdev.Open)
	if !errors.Is(err, initiator.ErrReserved) {
		return err
	}
	_, macs, err := blockdev.FindInterfaces(ctx, d.Interfaces)
	if err != nil {
		return err
	}
	spec := api.HostSpec{Name: hostName(), MACs: cli.Texts(macs, aoe.MAC.String)}
	if mayAttach {
		if err := o.finder.Admit(ctx, d.Volume, spec, o.shared, nil); err != nil {
			return err
		}
		return o.open(ctx, d, false)
	}
	return refusal.Fail(refusal.Refused, o.attachAdvice(d.Address.String(), "--mac", strings.Join(spec.MACs, ",")),
		"%s refuses this host: it is not attached, or another host has reserved the volume", d.Address)
}

// locateAdmitted is locate for a host that may have to be attached first.
func (o *connectOptions) locateAdmitted(ctx context.Context, locate func() (*fabrics.Volume, error), volume string) (
	*fabrics.Volume, error) {
	found, err := locate()
	if !errors.Is(err, fabrics.ErrNotAttached) {
		return found, err
	}
	h, err := fabrics.LocalHost(o.keyFile)
	if err != nil {
		return nil, err
	}
	spec := api.HostSpec{Name: hostName(), NVMe: &api.HostLogin{NQN: h.NQN}}
	if !h.Key.IsZero() {
		spec.NVMe.Key = h.Key.Reveal()
	}
	keyFile := cmp.Or(o.keyFile, fabrics.KeyFile)
	saveKey := func(key string) error { return datadir.WriteDurably(keyFile, []byte(key+"\n")) }
	if err := o.finder.Admit(ctx, volume, spec, o.shared, saveKey); err != nil {
		return nil, err
	}
	if found, err = locate(); !errors.Is(err, fabrics.ErrNotAttached) {
		return found, err
	}
	return nil, refusal.Refuse(refusal.NotFound, o.attachAdvice(volume, "--nqn", h.NQN)+
		"\nIf that prints a key, first install it here as "+keyFile+
		".\nA host that was registered with --from must connect from those addresses.",
		"no volume %q is %w", volume, fabrics.ErrNotAttached)
}

// hostName returns the name that this host registers. Linux calls a nameless host "(none)".
func hostName() string { return cmp.Or(strings.Trim(machine.HostName(), "()"), "none") }

// attachAdvice gives the command that registers and attaches this host.
func (o *connectOptions) attachAdvice(volume, flag, identity string) string {
	command := []any{"host", "add", hostName(), flag, identity, "--attach", volume}
	if o.shared {
		command = append(command, "--shared")
	}
	return "To attach this host, run this on a node, and then connect again:\n  " + refusal.Command(command...)
}
