package daemon

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store/raftlog"
)

// diskAnswers is how long a starting node waits for its disks' copies of the control state. A disk that hangs must not stop it.
const diskAnswers = 2 * time.Second

// catchUp checks whether this node's disks have a newer control state than its directory. Then the directory comes from a backup, and the node goes
// on from the newer state, and caught is true. A directory from before the cluster was founded anew cannot do that, and is refused.
func (r *Runtime) catchUp() (caught bool, err error) {
	newest := newestCopy(r.opt.Dir, r.cfg.Disks, r.id.Cluster)
	if newest == nil {
		return false, nil
	}
	if s := newest.State; s.ID() != r.id.Cluster {
		return false, refusal.New(fmt.Sprintf("move %s away, then join the cluster as a new node and attach the disks there: clade join, clade disk attach; if that was a drill, start this node without the disk that was used for it", r.opt.Dir),
			"cluster %s was recovered after this directory was written (clade recover)", s.Name)
	}
	if n := newest.State.NodeNamed(r.id.Name); n != nil && n.ID > r.id.Node {
		return false, r.superseded()
	}
	l, err := membership.ReadLog(r.raft)
	if err != nil {
		return false, err
	}
	snap, hard := l.CatchUp(newest, r.id.Node)
	if snap == nil {
		return false, nil
	}
	r.log.Warn("data directory is outdated; continuing from the metadata backup on the disks",
		"written", time.UnixMilli(newest.WallMs).Format(time.RFC3339))
	return true, r.raft.Write(raftlog.Batch{Snapshot: snap, HardState: hard})
}

// damagedLog returns the error of a node whose log is damaged. It may have forgotten a vote, so it must not go on under its name.
func (r *Runtime) damagedLog(err error) error {
	var known []mesh.Peer
	rerr := datadir.ReadJSON(filepath.Join(r.opt.Dir, datadir.PeersFile), &known)
	if rerr == nil && !slices.ContainsFunc(known, func(p mesh.Peer) bool { return p.Node != r.id.Node }) {
		return refusal.New("its disks have a metadata backup: clade recover",
			"the log of this node is damaged: %v", err)
	}
	return refusal.New(r.replaceAdvice()+
		"\nBefore clade upgrade finish, join the cluster as a new node, under another name and "+
		"address, and attach this node's disks: clade disk attach. "+
		"If a majority of the nodes cannot start: clade recover", "the log of this node is damaged: %v", err)
}

// newestCopy returns the newest control state of a cluster, or of its successor, on the disks that a node knows; nil if there is none. Disks of other
// clusters are refused when they are opened.
func newestCopy(dir string, configured []string, own membership.UUID) (newest *membership.Backup) {
	var paths []string
	if err := datadir.ReadJSON(filepath.Join(dir, datadir.DisksFile), &paths); err != nil {
		paths = nil // a witness has none
	}
	paths = append(paths, configured...)
	found := make(chan *membership.Backup, len(paths))
	for _, path := range paths {
		go func() {
			_, c, _ := diskformat.ReadState(path) // an unreadable copy is ignored
			found <- c
		}()
	}
	late := time.After(diskAnswers)
	for range paths {
		select {
		case c := <-found:
			if c != nil && c.Supersedes(own, newest) {
				newest = c
			}
		case <-late:
			return newest
		}
	}
	return newest
}
