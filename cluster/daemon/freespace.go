package daemon

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"clade/cluster/core/wire"
	"clade/cluster/local/datadir"
)

const (
	roomEvery = 5 * time.Second
	// scantMiB is how little room a node reports, and enoughMiB where that ends again.
	scantMiB  = 200
	enoughMiB = 250
)

// roomKeeper watches the room on the file system of the data directory.
type roomKeeper struct {
	free   func(dir string) int64 // in MiB; below 0: unknown
	looked time.Time
	told   int64 // in MiB; 0: enough
}

// look tells the node when there is little room, and when there is enough again.
func (k *roomKeeper) look(r *Runtime) {
	if time.Since(k.looked) < roomEvery {
		return
	}
	k.looked = time.Now()
	free := k.free(r.opt.Dir)
	limit := int64(scantMiB)
	if k.told != 0 {
		limit = enoughMiB
	}
	var left *wire.DirSpace
	if free >= 0 && free < limit {
		left = &wire.DirSpace{Dir: r.opt.Dir, MiB: free}
	}
	now := free + 1
	if left == nil {
		now = 0
	}
	if now != k.told && r.inbox.Do(context.Background(), func() { r.node.Machine().LowSpace = left }) == nil {
		if k.told == 0 {
			r.log.Warn("low free space in the data directory", "dir", r.opt.Dir, "mib", free)
		}
		k.told = now
	}
}

// cannotStore is why a node ends that cannot write its own state.
func cannotStore(dir string, err error) error {
	why := "is its file system read-only, or is its disk failing?"
	if free := datadir.FreeMiB(dir); errors.Is(err, unix.ENOSPC) || free == 0 {
		why = "its file system is full. Free up space there, then start the node again"
	}
	return fmt.Errorf("this node must stop, because it cannot write its own state to %s: %s (%w)", dir, why, err)
}
