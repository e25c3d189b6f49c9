// Package recovery restores what a cluster has lost, while its nodes are stopped. It recovers a
// cluster from disks and data directories (Recovery), rewrites the overwritten beginning of a disk
// (Repair), and saves the cluster metadata to a file (ExportState).
//
// Start with recovery.go. find.go looks for what is left, plan.go says what would be lost, and
// net.go and others.go involve the other machines. Package membership (recovery*.go) decides which
// metadata is the newest, and what becomes of each volume.
package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
	"uuid"

	"go.etcd.io/raft/v3/raftpb"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/store"
	"clade/store/raftlog"
)

// Recovery founds a cluster anew after its control state was lost on a majority of its nodes. It writes control state only: no data.
//
// Until node.json of the new directory has its name nothing has changed, and a power cut there leaves the remains as they were. After that the
// cluster is founded: what is left to do, to tell the disks their new cluster, each node also does when it opens them.
type Recovery struct {
	Plan *Plan

	opt      Options
	machines []*remains // the first is this one
	lock     *guardian.StateFile
	others   *gathering // nil: this machine is alone
	pending  pendingRecovery
	founded  bool // what is left is to tell the others
}

// Prepare looks at what this machine has, to found the cluster, or to offer it to the machine that does. It changes nothing; the caller closes
// it. Without a Plan this machine has founded the cluster before, and there are others Left to tell.
func Prepare(opt Options, offers bool) (*Recovery, error) {
	r := &Recovery{opt: opt}
	if _, err := os.Stat(filepath.Join(opt.Dir, datadir.StateFile)); err == nil { // else no node has ever run there
		r.lock, err = guardian.OpenState(opt.Dir, guardian.LockWait)
		if errors.Is(err, guardian.ErrLocked) {
			return nil, refusal.New("stop it first", "the node in %s is running", opt.Dir)
		}
		if err != nil {
			return nil, err
		}
	}
	mine, err := findRemains(&opt)
	if err == nil {
		r.machines = []*remains{mine}
		if r.founded = !offers && r.begun(); !r.founded && !offers {
			err = r.plan()
		}
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Close lets go of the directory.
func (r *Recovery) Close() error {
	if r.others != nil {
		r.others.close()
		r.others = nil
	}
	if r.lock == nil {
		return nil
	}
	lock := r.lock
	r.lock = nil
	return lock.Close()
}

func (r *Recovery) plan() (err error) {
	if r.Plan, err = planRecovery(r.machines, r.opt.KeepHistory); err == nil {
		err = mayRecover(r.Plan)
	}
	return err
}

// hearMax is how long the SAN is listened to for nodes of the former cluster: each sends ten beacons a second.
const hearMax = 3 * time.Second

// Alone returns an error if a node of the former cluster answers at its address, or another clade recover that founds the cluster.
func (r *Recovery) Alone(ctx context.Context) error {
	elsewhere := r.elsewhere()
	for _, addr := range slices.Sorted(maps.Keys(elsewhere)) {
		if _, err := (mesh.Caller{Transport: r.opt.Transport, Key: r.machines[0].key, Plain: true}).Call(ctx, addr, mesh.Hello{Hello: mesh.NewHello(mesh.ForJoin, mesh.Self{})}); err == nil || errors.As(err, new(*mesh.RefusedError)) {
			return refusal.New("if a majority of the nodes have lost their data directories, stop that node first. Otherwise the cluster still works: join it with a token of clade node invite, "+
				"under another name and address, and attach the disks again: clade disk attach", "a node runs at %s, the address of %s", addr, elsewhere[addr])
		}
	}
	if r.others == nil { // this machine accepts no offers yet, so it recovers nothing yet
		return nil
	}
	if first := r.rival(ctx); first != nil {
		return first.err()
	}
	return nil
}

// Silent returns an error if a node of the former cluster is heard on the SAN. It listens for some seconds.
func (r *Recovery) Silent(ctx context.Context) error {
	for _, spec := range r.machines[0].cfg.SAN {
		if err := r.silent(ctx, spec); err != nil {
			return err
		}
	}
	return nil
}

// silent returns an error if a node of the former cluster sends beacons on a SAN interface.
func (r *Recovery) silent(ctx context.Context, spec string) error {
	port, err := link.Open(link.Config{Interface: spec, Beacons: true})
	if err != nil {
		return refusal.New("repair it, or leave it out with --san", "SAN interface %s: %v", spec, err)
	}
	defer port.Close() //nolint:errcheck // it was only read
	frames := make([]link.RxFrame, 64)
	for until := time.Now().Add(hearMax); time.Now().Before(until) && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		n, err := port.Receive(frames)
		if err != nil {
			return refusal.New("repair it, or leave it out with --san", "SAN interface %s: %v", spec, err)
		}
		for _, f := range frames[:n] {
			if b, ok := aoe.ParseNodeBeacon(f.Data); ok {
				if err := r.Plan.heard(&b, fmt.Sprintf("SAN interface %s, from %s", spec, aoe.MAC(f.Data[6:12]))); err != nil {
					return err
				}
			}
		}
	}
	return ctx.Err()
}

// heard returns an error if a beacon comes from a node that serves the same volumes. The cluster may have been recovered on machines with other addresses
// already. The state that was found here does not know the id that it has now, but the shelf is the same.
func (p *Plan) heard(b *aoe.NodeBeacon, where string) error {
	switch {
	case b.Cluster == [16]byte(p.state.ID()):
		return refusal.New("stop it first", "a node of cluster %s is heard on %s", p.Name, where)
	case slices.Contains(p.state.Addresses().Numbers(), b.Shelf):
		return refusal.New("if cluster "+p.Name+" was recovered there, join it with a token of clade node invite, and attach the disks again: clade disk attach. "+
			"If it is a different cluster, stop its nodes first: hosts would mix up the volumes of both",
			"another cluster with shelf %d is heard on %s",
			b.Shelf, where)
	}
	return nil
}

// Recovered is what a machine is told about the cluster that was founded anew.
type Recovered struct {
	Identity datadir.Founded           `json:"identity"`
	Disks    map[string]store.Identity `json:"disks"` // by path
	Keys     []membership.KeyOf        `json:"keys"`  // of all nodes
}

// Found founds the cluster anew on this machine; Tell has the others follow.
func (r *Recovery) Found() error {
	f := foundingOf(r.machines, membership.UUID(uuid.New()))
	s, snap, err := r.Plan.chosen.Recover(f)
	if err != nil {
		return err
	}
	var seeds []mesh.Peer
	for i := range s.Nodes {
		seeds = append(seeds, mesh.Peer{Node: s.Nodes[i].ID, Addr: s.Nodes[i].Addr})
	}
	all := make([]Recovered, len(r.machines))
	for i, m := range r.machines {
		n := &s.Nodes[i]
		ancestors := append([]membership.UUID{s.Cluster}, s.Recoveries.Ancestors...)
		all[i] = Recovered{Keys: s.Keys(), Disks: map[string]store.Identity{}, Identity: datadir.Founded{
			Ancestors: ancestors, Log: fmt.Sprintf("raft-%x.db", f.Cluster[:4]),
			Identity: datadir.Identity{Cluster: f.Cluster, ClusterName: s.Name, Shelf: s.Shelf, SectorCount: s.SectorCount, Node: n.ID, Name: n.Name, Key: n.Key,
				Witness: n.Witness, Seeds: seeds}}}
		for _, d := range m.Disks {
			if row := s.DiskUUID(d.Ident.UUID); row != nil {
				all[i].Disks[d.Path] = store.Identity{Cluster: f.Cluster, UUID: row.UUID,
					Disk: row.NumberAfterRecovery(d.Ident.Disk), AttachGen: row.AttachGen}
			}
		}
	}
	r.pending = (pendingRecovery{f.Cluster, all[1:]})
	if len(all) > 1 {
		if err := os.MkdirAll(r.opt.Dir, 0o700); err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
		if err := datadir.WriteJSON(filepath.Join(r.opt.Dir, pendingFileName), r.pending); err != nil {
			return err
		}
	}
	err = r.settle(&all[0], snap)
	r.founded = err == nil
	return err
}

// settle makes the directory that of a node of the new cluster; the identity last, which is what counts. Then the disks are told.
func (r *Recovery) settle(x *Recovered, snap *raftpb.Snapshot) (err error) {
	dir, mine := r.opt.Dir, r.machines[0]
	disks, paths := mine.disksNow(x)
	held, err := mine.hold(disks)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, letGo(held)) }()
	if err := mine.saveKey(dir); err != nil {
		return err
	}
	if err := mine.cfg.Validate(); err != nil {
		return err
	}
	path := filepath.Join(dir, x.Identity.Log)
	if err := os.RemoveAll(path); err != nil { // of an attempt that has not come to its end
		return fmt.Errorf("data directory: %w", err)
	}
	log, err := raftlog.Open(path)
	if err != nil {
		return err
	}
	if snap != nil {
		err = log.Write(raftlog.Batch{Snapshot: snap})
	}
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	if err := config.Save(dir, mine.cfg); err != nil {
		return err
	}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.DisksFile), paths); err != nil {
		return err
	}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.KeysFile), x.Keys); err != nil {
		return err
	}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.IdentityFile), x.Identity); err != nil {
		return err
	}
	if err := datadir.FinishFounding(dir); err != nil {
		return err
	}
	for _, d := range held { // from now on they refuse the nodes of the former cluster
		if err := store.SetIdentity(d.dev, d.id); err != nil {
			return fmt.Errorf("the cluster is recovered, but disk %s could not be updated; its node does that when it starts: %w", d.path, err)
		}
	}
	return nil
}

// disksNow returns where the disks are that x names, and the paths that the node is to look at. Devices may have other names than when this machine
// offered them: it may have lost power since.
func (m *remains) disksNow(x *Recovered) (disks map[string]store.Identity, paths []string) {
	disks, paths = map[string]store.Identity{}, []string{}
	for path, id := range x.Disks {
		if i := slices.IndexFunc(m.Disks, func(d remainingDisk) bool { return d.Ident.UUID == id.UUID }); i >= 0 {
			path = m.Disks[i].Path
			disks[path] = id
		}
		paths = append(paths, path)
	}
	slices.Sort(paths)
	return disks, slices.Compact(paths)
}

// Result says which cluster was founded.
type Result struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	Plan    *Plan  `json:"plan,omitempty"`
}

// Result returns what has become of it.
func (r *Recovery) Result() Result {
	f := datadir.LoadFounded(r.opt.Dir)
	return Result{Name: f.ClusterName, Cluster: uuid.UUID(f.Cluster).String(), Plan: r.Plan}
}

// Addr returns where the other machines find this one.
func (r *Recovery) Addr() string { return r.machines[0].Info.Addr }
