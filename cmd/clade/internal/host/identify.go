//go:build linux

package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"clade/cluster/core/volref"
	"clade/cluster/host/blockdev"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// choose returns the device that an argument names, among the volumes that list returns. The admin
// API resolves names and slots where it is available. Serial numbers and slots work without it.
func choose(ctx context.Context, finder *ctl.VolumeFinder, arg string, list func() ([]*blockdev.Device, error)) (
	*blockdev.Device, error) {
	v, unresolved := finder.Find(ctx, arg)
	if unresolved == nil {
		at, err := volref.ParseAddress(v.Address)
		return &blockdev.Device{Address: at, Volume: v.Serial}, err
	}
	all, err := list()
	if err != nil {
		return nil, err
	}
	// Where a cluster should have answered, the number may be the name of one of its volumes.
	bySlot := errors.Is(unresolved, ctl.ErrNoAPI)
	var found []*blockdev.Device
	for _, d := range all {
		if d.Volume == arg || (bySlot && fmt.Sprint(d.Address.Slot) == arg) {
			found = append(found, d)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		addresses := cli.Texts(found, func(d *blockdev.Device) string { return d.Address.String() })
		return nil, refusal.Fail(refusal.Refused, "Give its address: "+strings.Join(addresses, " or "),
			"%q matches several volumes", arg)
	case bySlot:
		return nil, refusal.Refuse(refusal.NotFound, "Give the volume's address, as in e7.1. "+
			"For a name, add --api https://NODE:7772 and set CLADE_TOKEN_FILE.",
			"no volume here has the serial number or slot %q, and %w", arg, unresolved)
	}
	return nil, unresolved
}

// identify finds the volume to connect, and checks that it answers.
func (o *connectOptions) identify(ctx context.Context, arg string) (*blockdev.Device, error) {
	interfaces, _, err := blockdev.FindInterfaces(ctx, o.Interfaces)
	if noSAN, ok := errors.AsType[*refusal.Failure](err); ok && noSAN.Code == refusal.Usage {
		noSAN.Next += "\nFor NVMe/TCP, add: --transport nvme"
	}
	if err != nil {
		return nil, err
	}
	d := &blockdev.Device{}
	if d.Address, err = volref.ParseAddress(arg); err != nil {
		d, err = choose(ctx, o.finder, arg, func() ([]*blockdev.Device, error) {
			return blockdev.Discover(ctx, interfaces)
		})
		if err != nil {
			return nil, err
		}
	}
	d.Dir, d.Interfaces, d.Standalone = deviceDir(d.Address.String()), interfaces, true
	_, err = d.Ask(ctx, o.timeout, nil)
	return d, err
}

// findDevice returns the connection that an argument names. An address, a serial number and a
// device need no answer from the cluster.
func findDevice(ctx context.Context, finder *ctl.VolumeFinder, arg string) (*blockdev.Device, error) {
	all, err := connectedDevices()
	if err != nil {
		return nil, err
	}
	number := blockdev.Number(arg)
	for _, d := range all {
		isDevice := arg == stableName(d.Address) || (number != 0 && number == blockdev.Number(d.Path()))
		if isDevice || (arg != "" && d.Volume == arg) {
			return d, nil
		}
	}
	notConnected := refusal.Refuse(refusal.NotFound, "See: clade host devices", "%q is not connected on this host", arg)
	wanted := &blockdev.Device{}
	if wanted.Address, err = volref.ParseAddress(arg); err != nil {
		if len(all) == 0 || arg == "" || strings.HasPrefix(arg, "/") {
			return nil, notConnected
		}
		if wanted, err = choose(ctx, finder, arg, func() ([]*blockdev.Device, error) { return all, nil }); err != nil {
			return nil, err
		}
	}
	for _, d := range all {
		// A serial number is unknown for an address, and for a service that has not started yet.
		if d.Address == wanted.Address && cmp.Or(d.Volume, wanted.Volume) == cmp.Or(wanted.Volume, d.Volume) {
			return d, nil
		}
	}
	return nil, notConnected
}
