package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
)

// scratchCopy returns a temporary data directory for a dry run. It has the keys of an interrupted
// attempt in dir, by which the cluster and the disks recognize a repetition.
func scratchCopy(dir string) (string, error) {
	if err := Unprepared(dir); err != nil {
		return "", err
	}
	scratch, err := os.MkdirTemp("", "clade-dry-run-")
	if err != nil {
		return "", err
	}
	for _, name := range []string{newKeyFileName, datadir.OwnKeyFile} {
		raw, err := datadir.ReadFile(filepath.Join(dir, name), datadir.SmallFileBytes)
		if err == nil {
			err = os.WriteFile(filepath.Join(scratch, name), raw, 0o600)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", errors.Join(err, os.RemoveAll(scratch))
		}
	}
	return scratch, nil
}

// foresee completes the result of a dry run with the disks that would be formatted.
func (p *Prepared) foresee(paths []string, probes []*diskformat.Device) *Prepared {
	for _, path := range paths {
		disk := diskformat.Added{Path: path}
		if i := slices.IndexFunc(probes, func(d *diskformat.Device) bool { return d.Path == path }); i >= 0 {
			disk.Destroyed = probes[i].Holds
		}
		p.Disks = append(p.Disks, disk)
	}
	p.Warnings = append(p.Warnings, "a dry run does not check that the data directory and disk files can be created")
	return p
}
