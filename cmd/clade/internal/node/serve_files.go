package node

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"clade/cluster/core/front"
	"clade/cluster/local/datadir"
	"clade/cluster/local/ownuse"
	"clade/cluster/refusal"
)

// readable refuses to start a node that cannot read its identity, its Raft log or its cluster
// address. Such files are left when root has run the node, and the directory is another user's.
func readable(dir string) error {
	for _, name := range []string{datadir.ConfigFile, datadir.IdentityFile, datadir.RaftFile, datadir.RaftNewest,
		datadir.StateFile, datadir.OwnKeyFile} {
		f, err := os.Open(filepath.Join(dir, name))
		if err == nil {
			_ = f.Close() // nothing was written
		}
		if errors.Is(err, fs.ErrPermission) && ownedBySelf(dir) {
			name := strconv.Itoa(os.Geteuid())
			if u, err := user.Current(); err == nil {
				name = u.Username
			}
			return refusal.Fail(refusal.Refused, "As root: chown -Rh "+name+" "+refusal.Quote(dir), "%w", err)
		}
	}
	return nil
}

// standsAlone refuses a data directory that lies on a volume of the node's own cluster: neither would ever begin without the other.
func standsAlone(dir string) error {
	id, err := datadir.LoadIdentity(dir)
	if err != nil {
		return nil //nolint:nilerr // the worker says what is wrong
	}
	var known front.KnownClients
	_ = datadir.ReadJSON(filepath.Join(dir, datadir.ClientsFile), &known) // it may be missing
	if v := (ownuse.Host{Cluster: id.Cluster}).Under(dir, append(known.FurtherShelves, id.Shelf)...); v != "" {
		return refusal.Fail(refusal.Refused, "Move the directory to a local disk, and name it with --dir.",
			"%s is stored on %s, a volume of this node's own cluster", dir, v)
	}
	return nil
}

func ownedBySelf(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	s, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(s.Uid) == os.Geteuid()
}
