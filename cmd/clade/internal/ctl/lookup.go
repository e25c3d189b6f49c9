package ctl

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/spf13/cobra"

	"clade/cluster/core/report"
	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
)

// ErrNoAPI means that this host is not a node, and that no node was named.
var ErrNoAPI = errors.New("a host sees volume names only through the admin API")

// VolumeFinder resolves volume names for commands that also work without the admin API.
type VolumeFinder struct{ env *commandEnv }

// NewVolumeFinder gives a command the flags --dir, --api and --json.
func NewVolumeFinder(cmd *cobra.Command) *VolumeFinder {
	f := &VolumeFinder{newCommandEnv()}
	f.env.addFlags(cmd)
	return f
}

// JSON reports whether --json was given.
func (f *VolumeFinder) JSON() bool { return f.env.out.json }

// Find looks a volume up as all commands do, or else by its serial number.
func (f *VolumeFinder) Find(ctx context.Context, arg string) (*report.VolumeStatus, error) {
	_, v, err := f.find(ctx, arg)
	return v, err
}

// FindNVMe returns the cluster's NVMe listeners, and the volume.
func (f *VolumeFinder) FindNVMe(ctx context.Context, arg string) ([]string, *report.VolumeStatus, error) {
	s, v, err := f.find(ctx, arg)
	if err != nil {
		return nil, nil, err
	}
	return s.NVMeAddresses(), v, nil
}

func (f *VolumeFinder) find(ctx context.Context, arg string) (currentStatus, *report.VolumeStatus, error) {
	t := f.env.node
	if t.addr == "" && t.Dir == machine.DefaultDir && !machine.Exists(filepath.Join(t.Dir, "config.toml")) {
		return currentStatus{}, nil, ErrNoAPI
	}
	return lookUp(ctx, t, arg, findVolumeOrSerial)
}

func findVolumeOrSerial(s currentStatus, arg string) (*report.VolumeStatus, error) {
	return FindVolume(s.LocalStatus, arg, volref.Commands|volref.BySerial)
}
