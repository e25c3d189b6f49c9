package node

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"clade/cluster/daemon"
	"clade/cluster/daemon/disks"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/poll"
	"clade/cluster/setup"
	"clade/membership"
)

// listedDisks are the disks of 'join --peers --serve', which passes them on to serve.
type listedDisks struct {
	paths []string
	bytes uint64
	class string
}

func (l *listedDisks) addFlags(fl *pflag.FlagSet) {
	fl.StringArrayVar(&l.paths, "listed-disk", nil, "add this disk if it is blank")
	fl.Uint64Var(&l.bytes, "listed-disk-bytes", 0, "create new disk files with this size")
	fl.StringVar(&l.class, "listed-disk-class", "", "class of new disks")
	for _, name := range []string{"listed-disk", "listed-disk-bytes", "listed-disk-class"} {
		_ = fl.MarkHidden(name) // fails only for a flag that does not exist
	}
}

func (l *listedDisks) args() (args []string) {
	if len(l.paths) == 0 {
		return nil
	}
	for _, path := range l.paths {
		args = append(args, "--listed-disk", path)
	}
	return append(args, "--listed-disk-bytes", strconv.FormatUint(l.bytes, 10), "--listed-disk-class="+l.class)
}

// unused returns the listed disks that the node in dir does not have, including blank devices at
// the paths of its disks. A file that the node has used is never created again.
func (l *listedDisks) unused(dir string) []string {
	known, _, err := datadir.Disks(dir)
	return slices.DeleteFunc(slices.Clone(l.paths), func(path string) bool {
		has := slices.ContainsFunc(known, func(own string) bool { return setup.SameDevice(own, path) })
		return err != nil || (has && !diskformat.IsBlank(path))
	})
}

// add adds the disks once the node has a quorum. Like 'clade disk add', it refuses any with data.
func (l *listedDisks) add(ctx context.Context, r *daemon.Runtime, dir string, log *slog.Logger) {
	for len(l.paths) > 0 && poll.Sleep(ctx, time.Second) {
		if s, err := r.Status(ctx); err != nil || !s.LeaseValid {
			continue
		}
		for _, path := range l.unused(dir) {
			request := disks.AddRequest{Path: path, SizeBytes: l.bytes, Class: membership.DiskClass(l.class),
				Listed: true}
			if added, err := r.Disks().Add(ctx, request); err != nil {
				log.Warn("a listed disk was not added", "path", path, "err", err)
			} else {
				log.Info("a listed disk was added", "path", path, "disk", added.Disk)
			}
		}
		return
	}
}
