//go:build linux

package host

import (
	"cmp"
	"context"
	"errors"
	"os"

	"clade/cluster/host/fabrics"
	"clade/cluster/host/machine"
	"clade/cluster/refusal"
)

// claimName handles a connected volume that has been renamed, and whose name the cluster has since
// given to v. Its record follows the rename, unless it is persistent: fstab relies on that name.
func (v *nvmeVolume) claimName(ctx context.Context, persistent bool) error {
	other, err := v.namesake()
	if other == nil {
		return err
	}
	if other.currentCluster() != v.Cluster {
		return v.nameTaken()
	}
	renamed, err := v.cluster().Locate(ctx, fabrics.Host{NQN: fabrics.LocalNQN()}, other.NGUID)
	if refusal.CodeOf(err) == refusal.NotFound { // it was deleted or detached
		return v.nameTaken()
	}
	if err != nil {
		return err
	}
	newName := cmp.Or(renamed.Name, renamed.Address)
	switch {
	case !other.persistent():
		return exclusively(nvmeLock, func() error { return other.rename(newName) })
	case persistent:
		return refusal.Refuse(refusal.Exists, "Omit --persistent, or first unmount that volume, and run: "+
			refusal.Command("host", "disconnect", v),
			"%s belongs to the volume that is now called %s", stableName(v), newName)
	}
	v.Name = v.Address
	return nil
}

// namesake returns the record of another volume with the same name, or nil.
func (v *nvmeVolume) namesake() (*nvmeVolume, error) {
	all, err := nvmeVolumes()
	for _, other := range all {
		if other.Name == v.Name && other.NGUID != v.NGUID {
			return other, nil
		}
	}
	return nil, err
}

func (v *nvmeVolume) nameTaken() error {
	return refusal.Refuse(refusal.Exists, "See: clade host devices. First disconnect it: "+
		refusal.Command("host", "disconnect", v), "another volume is connected as %s", v)
}

// rename needs nvmeLock. If the name is taken too, the volume is called by its address.
func (v *nvmeVolume) rename(name string) error {
	v, err := v.reload()
	if v == nil || v.persistent() {
		return err
	}
	previous := v.file(nvmeConnected)
	for _, v.Name = range []string{name, v.Address} {
		if !machine.Exists(v.file(nvmeConnected)) && !v.persistent() {
			return errors.Join(os.Rename(previous, v.file(nvmeConnected)), v.update())
		}
	}
	return v.nameTaken()
}
