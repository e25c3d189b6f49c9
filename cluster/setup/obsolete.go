package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/store/device"
)

// keptConfigFile holds the configuration of an archived node, until the machine has joined again.
const keptConfigFile = datadir.ConfigFile + ".kept"

// ArchiveIfReplaced frees the data directory of a replaced node for a new Join, and returns the
// subdirectory that now has the node's files. It returns "" if neither the node's disks nor the
// members know of a replacement.
//
// Nothing changes until a member with a quorum would accept the Join: without that, this directory
// may be what a recovery needs.
func (x *Existing) ArchiveIfReplaced(ctx context.Context, members []string, opt JoinOptions) (string, error) {
	opt.Dir = filepath.Join(x.dir, "replaced")
	opt.DryRun = true
	var refused, unanswered error
	for _, opt.Addr = range members {
		replaced, err := x.askIfReplaced(ctx, &opt)
		if !replaced {
			unanswered = errors.Join(unanswered, err)
			continue
		}
		x.replaced = true
		rehearsal, err := Join(ctx, opt)
		if err == nil && rehearsal.Replaced != nil {
			err = rehearsal.Replaced.early
		}
		if err == nil {
			return x.archive()
		}
		refused = cmp.Or(refused, err)
	}
	if !x.replaced {
		return "", nil
	}
	if refused == nil {
		refused = temporaryError{error: cmp.Or(unanswered, errors.New("no member confirms that yet"))}
	}
	return "", fmt.Errorf("this node was replaced; leave its directory in place, it rejoins automatically: %w", refused)
}

// askIfReplaced asks whether a later node of the same cluster has this node's name.
func (x *Existing) askIfReplaced(ctx context.Context, opt *JoinOptions) (bool, error) {
	keys, err := keyring.Open(x.dir)
	if err != nil {
		return false, err
	}
	d, err := doorAt(mesh.Caller{Transport: opt.Transport, Key: keys.Own()}, opt.Addr)
	if err == nil {
		err = d.useJoinSecret(ctx, opt.Secret)
	}
	if err != nil {
		return false, err
	}
	w, err := d.ask(ctx, mesh.Hello{Succeeds: x.Identity.Name})
	return err == nil && showsReplacement(&w, &x.Identity), err
}

func showsReplacement(w *mesh.Welcome, id *datadir.Identity) bool {
	member := slices.ContainsFunc(w.Joined.Members, func(p mesh.Peer) bool { return p.Node == id.Node })
	// A member that lags may not have heard of this node yet.
	informed := slices.ContainsFunc(w.Joined.Members, func(p mesh.Peer) bool { return p.Node > id.Node })
	return w.Cluster == id.Cluster && w.Joined.Predecessor != nil && informed && !member
}

// archive moves the node's files into a new subdirectory. It links all before it removes any, so a
// power failure leaves a complete set.
func (x *Existing) archive() (string, error) {
	lock, err := guardian.OpenState(x.dir, guardian.LockWait)
	if err != nil {
		return "", err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	to, err := os.MkdirTemp(x.dir, fmt.Sprintf("replaced-%d-", x.Identity.Node))
	if err != nil {
		return "", err
	}
	for _, name := range nodeFiles {
		err := os.Link(filepath.Join(x.dir, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	err = os.Link(filepath.Join(x.dir, datadir.ConfigFile), filepath.Join(x.dir, keptConfigFile))
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	if err := cmp.Or(device.SyncDir(to), device.SyncDir(x.dir)); err != nil {
		return "", err
	}
	return to, removeNodeFiles(x.dir)
}
