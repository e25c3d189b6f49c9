package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"clade/aoe/link"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/local/guardian"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/consensus"
	"clade/store"
	"clade/store/device"
	"clade/store/raftlog"
)

// Unprepared returns an error if a directory already holds a node, and says what to do about it.
func Unprepared(dir string) error {
	var id datadir.Identity
	err := datadir.ReadJSON(filepath.Join(dir, datadir.IdentityFile), &id)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	next := "run 'clade serve --dir " + refusal.Quote(dir) + "', or choose another directory; " +
		"a script that repeats this command adds --if-not-exists"
	if id.Node == 1 {
		next += "; if the cluster was created by mistake and has no volumes yet: " +
			refusal.Command("init", "--undo", "--dir", dir)
	}
	return refusal.New(next, "%s already holds node %q of cluster %q", dir, id.Name, id.ClusterName)
}

// Undone describes what UndoInit undoes.
type Undone struct {
	Cluster string   `json:"cluster"`
	Node    string   `json:"node"`
	Disks   []string `json:"disks"` // disks that are blank again
}

// Undo undoes Init, as long as the cluster has one node, which is stopped, and no volume. It calls agreed before it changes anything. After a
// power cut it can be repeated.
func Undo(dir string, agreed func(*Undone) error) (*Undone, error) {
	id, err := datadir.LoadIdentity(dir)
	if err != nil {
		return nil, err
	}
	lock, err := guardian.OpenState(dir, 0)
	if errors.Is(err, guardian.ErrLocked) {
		return nil, refusal.New("stop it: systemctl stop clade", "node %s is running", id.Name)
	}
	if err != nil {
		return nil, err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	if err := aloneAndEmpty(dir, id); err != nil {
		return nil, err
	}
	var paths []string
	if err := datadir.ReadJSON(filepath.Join(dir, datadir.DisksFile), &paths); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	out := &Undone{Cluster: id.ClusterName, Node: id.Name, Disks: []string{}}
	var probes []*diskformat.Device
	defer func() { diskformat.CloseAll(probes) }()
	for _, path := range paths {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			continue // the cluster has no volume, so the disk has no data
		}
		p, err := diskformat.Probe(path, id.Cluster)
		if err != nil {
			return nil, err
		}
		probes = append(probes, p)
		if p.Ident.Cluster != [16]byte(id.Cluster) {
			continue // an earlier attempt made it blank, or it belongs to another node now
		}
		if n, err := store.VolumesOn(p.Dev); err != nil || n > 0 {
			return nil, refusal.New("keep the cluster, or delete its volumes first: clade volume delete", "disk %s holds data of %d volumes", path, n)
		}
		out.Disks = append(out.Disks, path)
	}
	if err := agreed(out); err != nil {
		return nil, err
	}
	for _, p := range probes {
		if p.Ident.Cluster == [16]byte(id.Cluster) {
			if err := store.Wipe(p.Dev); err != nil {
				return nil, fmt.Errorf("disk %s: %w", p.Path, err)
			}
		}
	}
	return out, removeNodeFiles(dir)
}

// nodeFiles begins with the identity, without which a directory no longer holds a node. A new node
// overwrites whatever is left.
var nodeFiles = []string{datadir.IdentityFile, datadir.RaftFile, datadir.RaftNewest, datadir.DisksFile,
	datadir.EventsFile, datadir.OldEventsFile, choicesFile, datadir.NamesFile, datadir.HeldFile, datadir.PeersFile,
	datadir.AlertsFile, datadir.ServedFile, datadir.ClockFile, datadir.HistoryFile, datadir.PageFile,
	datadir.ClientsFile, datadir.ConfigFile, datadir.KeysFile, datadir.OwnKeyFile, datadir.OtherKeysFile}

func removeNodeFiles(dir string) error {
	for _, name := range nodeFiles {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("data directory: %w", err)
		}
	}
	return device.SyncDir(dir)
}

// aloneAndEmpty returns an error if the cluster has more than its first node, or a volume.
func aloneAndEmpty(dir string, id datadir.Identity) error {
	s, err := stateOf(dir, id)
	if err != nil {
		return err
	}
	var others, volumes []string
	for i := range s.Nodes {
		if s.Nodes[i].ID != id.Node {
			others = append(others, s.Nodes[i].Name)
		}
	}
	for _, v := range s.Volumes {
		volumes = append(volumes, v.Name)
	}
	if len(others) > 0 {
		return refusal.New("to remove only this node: clade node remove "+refusal.Quote(id.Name),
			"cluster %s has other nodes: %s", id.ClusterName, strings.Join(others, ", "))
	}
	if len(volumes) > 0 {
		return refusal.New("start the node, then: clade volume delete "+refusal.Quote(volumes[0]),
			"cluster %s has volumes: %s", id.ClusterName, strings.Join(volumes, ", "))
	}
	return nil
}

// stateOf reads the cluster's state from a copy of a stopped node's log, which stays unchanged.
func stateOf(dir string, id datadir.Identity) (*membership.State, error) {
	tmp, err := os.MkdirTemp(dir, "undo-")
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	defer os.RemoveAll(tmp) //nolint:errcheck // the next process to look there sees what it is
	raw, err := os.ReadFile(filepath.Join(dir, datadir.RaftFile))
	if err == nil {
		err = os.WriteFile(filepath.Join(tmp, datadir.RaftFile), raw, 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("log: %w", err)
	}
	log, err := raftlog.Open(filepath.Join(tmp, datadir.RaftFile))
	if err != nil {
		return nil, err
	}
	defer log.Close() //nolint:errcheck // it goes
	f := founder{log: log, id: &id, nowNs: link.BoottimeNs()}
	if f.group, err = consensus.NewGroup(f.nowNs, consensus.Options{Node: id.Node, Storage: log}); err != nil {
		return nil, err
	}
	if alone := len(f.group.View().Members) < 2; alone { // otherwise this node may miss recent changes, but knows enough to refuse
		f.group.Campaign()
		if _, err := f.propose(&membership.SetDraining{Node: id.Node}); err != nil {
			return nil, err
		}
	}
	return f.group.State(), nil
}
