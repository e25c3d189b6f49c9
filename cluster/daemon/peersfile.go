package daemon

import (
	"path/filepath"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
)

// peersFile keeps the members' addresses in the data directory, for those who cannot read the Raft
// log: the guardian, and a node whose log is damaged.
type peersFile struct {
	saved  *[]mesh.Peer
	failed *[]mesh.Peer // attempts repeat, but the error is logged once
}

// save writes the file if the members have changed.
func (f *peersFile) save(r *Runtime) {
	members := r.peers.members.Load()
	if members == nil || members == f.saved {
		return
	}
	switch err := datadir.WriteJSON(filepath.Join(r.opt.Dir, datadir.PeersFile), *members); {
	case err == nil:
		f.saved = members
	case members != f.failed:
		f.failed = members
		r.log.Warn("the addresses of the other nodes could not be stored for the guardian", "err", err)
	}
}
