package node

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/spf13/pflag"

	"clade/cluster/daemon"
	"clade/cluster/daemon/disks"
	"clade/cluster/poll"
	"clade/cluster/refusal"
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

// add adds the disks once the node has a quorum. Like 'clade disk add', it refuses any with data.
func (l *listedDisks) add(ctx context.Context, r *daemon.Runtime, log *slog.Logger) {
	for len(l.paths) > 0 && poll.Sleep(ctx, time.Second) {
		if s, err := r.Status(ctx); err != nil || !s.LeaseValid {
			continue
		}
		request := disks.AddRequest{SizeBytes: l.bytes, Class: membership.DiskClass(l.class), Listed: true}
		skipped, err := r.Disks().AddListed(ctx, l.paths, request)
		if err != nil {
			log.Warn("cannot compare the listed disks with those of the node", "err", err)
		}
		for path, cause := range skipped {
			log.Warn("a listed disk was not added", "path", path, "err", cause)
			go reportSkipped(ctx, r, path, cause)
		}
		return
	}
}

// reportSkipped shows a listed disk in the status, until an operator has added it.
func reportSkipped(ctx context.Context, r *daemon.Runtime, path string, cause error) {
	what, do := cause.Error(), "restart the node to try again"
	if refused, ok := errors.AsType[*refusal.Error](cause); ok {
		what, do = refused.What, cmp.Or(refused.Next, do)
	}
	key := "listed-" + path
	r.SetNotice(key, "the listed disk "+path+" was not added: "+what, do)
	for poll.Sleep(ctx, 2*time.Second) {
		if r.Disks().Has(ctx, path) {
			r.SetNotice(key, "", "")
			return
		}
	}
}
