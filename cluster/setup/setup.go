// Package setup prepares the data directory from which a node starts. Init creates a cluster, Join
// adds the node to one, and Undo reverses an Init. Each can be repeated after a failure or a power
// cut.
//
// Start with setup.go.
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
	"time"
	"uuid"

	"clade/aoe"
	"clade/aoe/link"
	"clade/cluster/core/wire"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/local/guardian"
	"clade/cluster/local/keyring"
	"clade/cluster/local/ownuse"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/membership/consensus"
	"clade/raid"
	"clade/store/raftlog"
)

// SectorCounts that Init accepts: what fits a frame at MTU 1500, and at MTU 9000. There 17 would fit too, but then every second frame would begin in
// the middle of a 4 KiB block (aoe.MaxSectors).
const (
	SectorsMTU1500 = membership.StandardSectors
	SectorsMTU9000 = membership.JumboSectors
)

// UnreachableError says that a machine whose answer is needed did not answer.
type UnreachableError struct {
	Addr string
	Err  error
}

func (e *UnreachableError) Error() string {
	return fmt.Sprintf("no answer from %s: %v; is a node running there, and is this its cluster address?", e.Addr, e.Err)
}
func (e *UnreachableError) Unwrap() error { return e.Err }

// InitOptions says what cluster to found and what its first node is.
type InitOptions struct {
	Dir         string
	Cluster     string // name
	Shelf       uint16
	SectorCount uint8 // as many as fit the SAN interfaces' MTU, at most 16; 2 without interfaces
	Witness     bool
	Rack        string // empty: none
	Config      config.Config
	Disks       []string
	DiskBytes   uint64   // size of disk files that do not exist, to make them with; 0: all exist
	Force       bool     // format disks even if they hold data
	Destroy     []string // as in DiskAddRequest
	Transport   mesh.Transport
	Class       membership.DiskClass // of the disks; empty: the detected one
	// MTUs replaces the MTUs of the SAN interfaces, for nodes whose ports are injected.
	MTUs []int
	// DryRun runs the checks, and changes neither Dir nor a disk.
	DryRun bool
	// Strict and NotStrict choose the default of new volumes, which otherwise follows the nodes.
	Strict, NotStrict bool
	// OpenVolumes lets every host use new volumes, as in a lab.
	OpenVolumes bool
	// Secret is the join secret. With one, Init creates no token.
	Secret secure.Secret
	// Nodes is the number of machines that the cluster waits for: see membership.AwaitNodes.
	Nodes int

	WitnessDoor bool // see config.WitnessDoor.Allowed
}

// Prepared is the result of Init and Join.
type Prepared struct {
	Token    string             `json:"token,omitempty"` // from Init: see membership.Invite.Initial
	Identity datadir.Identity   `json:"identity"`
	Disks    []diskformat.Added `json:"disks"`
	Warnings []string           `json:"warnings"`
	Replaced *Replaced          `json:"replaced,omitempty"` // nil: the node is new
}

// Init founds a cluster of one node and prepares its data directory, so that Start needs nothing else.
func Init(opt InitOptions) (*Prepared, error) {
	cfg := opt.Config.WithDefaults()
	if err := cmp.Or(cfg.Validate(), diskformat.CheckClass(opt.Class, membership.MaxFeatureLevel)); err != nil {
		return nil, err
	}
	return inEmptyDir(opt.Dir, opt.DryRun, func(dir string) (*Prepared, error) {
		opt.Dir = dir
		return create(opt, cfg)
	})
}

func create(opt InitOptions, cfg config.Config) (*Prepared, error) {
	mtus, err := sanMTUs(cfg.SAN, opt.MTUs)
	if err != nil {
		return nil, err
	}
	warnings := transportWarnings(&cfg, mtus, opt.Witness, nil)
	if !forgoesSAN(&cfg, mtus) {
		warnings = append(warnings, requestSizeWarnings(mtus, opt.SectorCount)...)
	}
	opt.SectorCount = cmp.Or(opt.SectorCount, sectorsFor(mtus))
	swap := swappedHere(&cfg)
	if err := checkMTUs(mtus, cfg.SAN, opt.SectorCount, swap); err != nil {
		return nil, err
	}
	if swap != "" {
		warnings = append(warnings, swap+". To correct that: clade init --undo, then retry")
	}
	if opt.Witness && len(opt.Disks) > 0 {
		return nil, refusal.New("give the disks to another node", "a witness has no disks")
	}
	id := datadir.Identity{ClusterName: opt.Cluster, Shelf: opt.Shelf, SectorCount: opt.SectorCount, Node: 1, Name: cfg.Node, Witness: opt.Witness}
	id.Cluster, id.Seeds = membership.UUID(uuid.New()), []mesh.Peer{{Node: 1, Addr: cfg.Advertise}}
	if id.Key, err = newNodeKey(opt.Dir); err != nil {
		return nil, err
	}
	keys, err := keyring.New(opt.Dir)
	if err != nil {
		return nil, err
	}
	may := diskformat.Consent{Force: opt.Force, Names: opt.Destroy, DryRun: opt.DryRun}
	probes, err := diskformat.ProbeAll(opt.Disks, opt.DiskBytes, id.Cluster, id.Key, may, nil)
	if err != nil {
		return nil, err
	}
	defer diskformat.CloseAll(probes)
	log, err := raftlog.Open(filepath.Join(opt.Dir, datadir.RaftFile))
	if err != nil {
		return nil, err
	}
	warnings = append(warnings, hardwareWarnings(&cfg, opt.Witness, probes, nil)...)
	out := &Prepared{Identity: id, Disks: []diskformat.Added{}, Warnings: warnings}
	f := founder{log: log, id: &id}
	if err = f.start(); err == nil {
		_, err = f.propose(&membership.ClusterInit{Cluster: id.Cluster, Name: opt.Cluster, Shelf: opt.Shelf, SectorCount: opt.SectorCount,
			Feature: membership.MaxFeatureLevel, NodeName: cfg.Node, NodeKey: id.Key, Witness: opt.Witness, Node: cfg.NodeInfo(len(mtus)),
			Public: keys.Own().Public})
	}
	if err == nil {
		err = f.proposeSettings(&opt)
	}
	witnessDoor := config.WitnessDoor{Allowed: opt.WitnessDoor}
	if err == nil && opt.Secret != (secure.Secret{}) {
		_, err = f.propose(JoinSecretInvite(opt.Secret))
	} else if err == nil {
		var c *membership.NodeInvite
		if out.Token, c, err = NewInvite(witnessDoor.TokenAddresses(cfg.Advertise, 1), keys.Own().Public); err == nil {
			c.Initial = true
			_, err = f.propose(c)
		}
	}
	for _, p := range probes {
		if err != nil || opt.DryRun {
			break
		}
		p.Classify(opt.Class, membership.MaxFeatureLevel)
		out.Disks, err = appendDisk(out.Disks, p, id, f.addDisk)
	}
	if cerr := log.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return nil, err
	}
	if opt.DryRun {
		return out.foresee(opt.Disks, probes), nil
	}
	chosen := choices{opt.Rack, opt.Class, secretID(opt.Secret.Hash()), opt.Strict, opt.Disks, witnessDoor}
	if err := saveChoices(opt.Dir, chosen); err != nil {
		return nil, err
	}
	return out, savePrepared(opt.Dir, cfg, id, out.paths(),
		[]membership.KeyOf{{Node: id.Node, Public: keys.Own().Public}})
}

func appendDisk(done []diskformat.Added, p *diskformat.Device, id datadir.Identity, add func(*membership.DiskAdd) (wire.AdminReply, error)) ([]diskformat.Added, error) {
	r, err := p.Format(id, add)
	if err != nil {
		return done, err
	}
	return append(done, r), nil
}

// proposeSettings records the settings of the new cluster.
func (f *founder) proposeSettings(opt *InitOptions) (err error) {
	if !opt.OpenVolumes {
		_, err = f.propose(&membership.SetDefaultAccess{Closed: true})
	}
	if err == nil && opt.Nodes > 0 {
		_, err = f.propose(&membership.AwaitNodes{Count: opt.Nodes})
	}
	if err == nil && (opt.Strict || opt.NotStrict) {
		_, err = f.propose(&membership.SetDefaultStrict{On: opt.Strict})
	}
	if err == nil && opt.Rack != "" {
		_, err = f.propose(&membership.SetRack{Node: f.id.Node, Rack: opt.Rack})
	}
	return err
}

// savePrepared writes the files that Start reads. The identity comes last, since it turns the directory into a node's.
func savePrepared(dir string, cfg config.Config, id datadir.Identity, paths []string, keys []membership.KeyOf) error {
	err := os.Rename(filepath.Join(dir, keptConfigFile), filepath.Join(dir, datadir.ConfigFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = config.Save(dir, cfg)
	}
	if err != nil {
		return err
	}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.DisksFile), paths); err != nil {
		return err
	}
	path := filepath.Join(dir, datadir.KeysFile)
	if len(keys) > 0 {
		if err := datadir.WriteJSON(path, keys); err != nil {
			return err
		}
	} else if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // of a former cluster
		return fmt.Errorf("data directory: %w", err)
	}
	if err := datadir.WriteJSON(filepath.Join(dir, datadir.IdentityFile), id); err != nil {
		return err
	}
	return os.Remove(filepath.Join(dir, newKeyFileName))
}

// inEmptyDir calls prepare with the locked data directory, or for a dry run with a temporary one.
func inEmptyDir(dir string, dryRun bool, prepare func(dir string) (*Prepared, error)) (_ *Prepared, err error) {
	if dryRun {
		if dir, err = scratchCopy(dir); err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir) //nolint:errcheck // it is temporary
	}
	lock, err := emptyDir(dir)
	if err != nil {
		return nil, err
	}
	defer lock.Close() //nolint:errcheck // nothing was written
	return prepare(dir)
}

// emptyDir makes the data directory and removes the leftovers of a failed attempt. Of two simultaneous attempts one is refused: their files would be
// mixed.
func emptyDir(dir string) (lock *guardian.StateFile, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	lock, err = guardian.OpenState(dir, 0)
	if err != nil && !errors.Is(err, guardian.ErrLocked) {
		return nil, err
	}
	if err = mayPrepare(dir, lock != nil); err != nil && lock != nil {
		_ = lock.Close() // nothing was written
	}
	return lock, err
}

func mayPrepare(dir string, locked bool) error {
	var id datadir.Identity
	err := datadir.ReadJSON(filepath.Join(dir, datadir.IdentityFile), &id)
	switch {
	case err == nil:
		return refusal.New("run 'clade serve --dir "+refusal.Quote(dir)+"', or choose another directory",
			"%s already holds node %q of cluster %q", dir, id.Name, id.ClusterName)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case !locked:
		return refusal.New("wait until it is done", "another process is preparing %s", dir)
	}
	for _, name := range []string{datadir.RaftFile, datadir.RaftNewest} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("data directory: %w", err)
		}
	}
	return nil
}

// IsPrepared reports whether a directory holds a node. It returns an error if that cannot be found out.
func IsPrepared(dir string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, datadir.IdentityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("data directory: %w", err)
	}
	return true, nil
}

// sanMTUs returns the MTU of each SAN interface.
func sanMTUs(san []string, given []int) ([]int, error) {
	if given != nil {
		return given, nil
	}
	var out []int
	for _, spec := range san {
		ifi, err := link.Resolve(spec)
		if err != nil {
			return nil, refusal.New("name an interface, its MAC, or an IP prefix on it; see: ip link", "SAN interface %q: %v", spec, err)
		}
		out = append(out, ifi.MTU)
	}
	return out, nil
}

// sectorsFor returns the number of sectors per request that all these interfaces can carry.
func sectorsFor(mtus []int) uint8 {
	if len(mtus) == 0 {
		return SectorsMTU1500
	}
	return max(1, aoe.MaxSectors(slices.Min(mtus)))
}

// checkMTUs refuses SAN interfaces that cannot carry the cluster's requests. swap is what swapped says.
func checkMTUs(mtus []int, san []string, sectors uint8, swap string) error {
	for i, mtu := range mtus {
		if need := aoe.MTUFor(sectors); mtu < need {
			name := fmt.Sprintf("path %d", i)
			if i < len(san) {
				name = san[i]
			}
			do := fmt.Sprintf("raise it (ip link set %s mtu 9000, and the switch), "+
				"or use smaller requests: clade jumbo-frames off, or fewer --sectors for a new cluster", name)
			if swap != "" {
				do = swap
			}
			return refusal.New(do,
				"the MTU of SAN interface %s is %d; the cluster's requests of %d sectors need %d", name, mtu, sectors, need)
		}
	}
	return nil
}

// requestSizeWarnings warns a new cluster of small requests. chosen is --sectors, or 0.
func requestSizeWarnings(mtus []int, chosen uint8) []string {
	switch {
	case len(mtus) == 0 && chosen == 0:
		return []string{"without a SAN interface to measure, requests are limited to 1 KiB; " +
			"for 8 KiB at MTU 9000, later run: clade jumbo-frames on"}
	case len(mtus) > 0 && sectorsFor(mtus) < SectorsMTU9000:
		return []string{fmt.Sprintf("the SAN's MTU of %d limits requests to %g KiB, which slows "+
			"sequential I/O; set MTU 9000 on switches, nodes and hosts, then run: clade jumbo-frames on",
			slices.Min(mtus), float64(sectorsFor(mtus))/2)}
	}
	return nil
}

// founder runs the Raft group of a new cluster's first node without a Runtime, just long enough to commit the first commands.
type founder struct {
	log   *raftlog.Log
	id    *datadir.Identity
	group *consensus.Group
	nowNs int64
	next  uint64
}

func (f *founder) start() error {
	if err := f.log.Write(raftlog.Batch{Snapshot: consensus.Bootstrap(1)}); err != nil {
		return err
	}
	f.nowNs = link.BoottimeNs()
	var err error
	f.group, err = consensus.NewGroup(f.nowNs, consensus.Options{Node: 1, Storage: f.log})
	if err == nil {
		f.group.Campaign()
	}
	return err
}

// propose commits one command and returns its result.
func (f *founder) propose(b membership.Body) (membership.Result, error) {
	f.next++
	id, sent := f.next, false
	for range 10_000 {
		if !sent && f.group.IsLeader() {
			if err := f.group.Propose(membership.Header{ID: id, By: 1, ClockMs: f.nowNs / 1e6}, b); err != nil {
				return membership.Result{}, err
			}
			sent = true
		}
		fx := f.group.Take()
		for _, w := range fx.Writes {
			batch := raftlog.Batch{Snapshot: w.Snapshot(), Compact: w.CompactTo}
			if w.Append != nil {
				batch = raftlog.BatchOf(w.Append)
			}
			if err := f.log.Write(batch); err != nil {
				return membership.Result{}, err
			}
			f.group.Stored(w.Seq)
		}
		for _, r := range fx.Applied {
			if r.ID == id {
				if r.Err != nil {
					return r, refusal.New("", "%v", r.Err)
				}
				return r, r.Stop
			}
		}
		if len(fx.Writes) == 0 { // only time is needed
			f.nowNs += consensus.DefaultTickNs
			f.group.Tick(f.nowNs)
		}
	}
	panic("a Raft group of one does not commit")
}

// addDisk registers a disk, as a running node does through its admin requests.
func (f *founder) addDisk(c *membership.DiskAdd) (wire.AdminReply, error) {
	r, err := f.propose(c)
	if err != nil {
		return wire.AdminReply{}, err
	}
	return wire.AdminReply{Node: r.Node, Disk: r.Disk, Gen: f.group.State().Disk(r.Disk).AttachGen}, nil
}

// JoinOptions says which cluster to join and what the new node is.
type JoinOptions struct {
	Dir       string
	Addr      string // cluster address of any member, or a token
	Witness   bool
	Rack      string // empty: that of the other nodes on this machine, if any
	Config    config.Config
	Disks     []string
	DiskBytes uint64 // as in InitOptions
	Force     bool
	Destroy   []string // as in DiskAddRequest
	Transport mesh.Transport
	MTUs      []int // as in InitOptions

	Class  membership.DiskClass // as in InitOptions
	DryRun bool                 // as in InitOptions
	Secret secure.Secret        // the cluster's join secret, instead of a token

	// Replace lets the machine take over from a lost node of its name. An Applicant must listen.
	Replace   bool
	ReplaceID raid.NodeID // see membership.NodeClaim.Confirmed
	NoCreate  bool        // Applicant.Survey lets no machine create a cluster

	WitnessDoor bool // as in InitOptions

	// Complete fills in the settings whose defaults depend on the cluster. It may be nil.
	Complete func(*config.Config, *mesh.Joined) error
}

// Join makes this node a member of an existing cluster and prepares its data directory, so that Start needs nothing else. It
// can be repeated after a failure.
func Join(ctx context.Context, opt JoinOptions) (*Prepared, error) {
	cfg := opt.Config.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return inEmptyDir(opt.Dir, opt.DryRun, func(dir string) (*Prepared, error) {
		return join(ctx, opt, cfg, dir)
	})
}

// join writes to dir, which is a scratch copy in a dry run.
func join(ctx context.Context, opt JoinOptions, cfg config.Config, dir string) (*Prepared, error) {
	if opt.Witness && len(opt.Disks) > 0 {
		return nil, refusal.New("give the disks to another node", "a witness has no disks")
	}
	mtus, err := sanMTUs(cfg.SAN, opt.MTUs)
	if err != nil {
		return nil, err
	}
	out := &Prepared{Disks: []diskformat.Added{}, Warnings: advertiseWarnings(ctx, cfg.Advertise)}
	door, err := newDoor(opt.Transport, dir, opt.Addr)
	if err != nil {
		return nil, err
	}
	if opt.Witness {
		door.findAddress(ctx)
	}
	if err := door.useJoinSecret(ctx, opt.Secret); err != nil {
		return nil, err
	}
	// First ask about the cluster, so that anything that cannot work is found before the cluster has a new member.
	w, err := door.askBeforeJoin(ctx, &opt, cfg.Node)
	if err != nil {
		return nil, err
	}
	if opt.Complete != nil {
		if err := opt.Complete(&cfg, w.Joined); err != nil {
			return nil, err
		}
	}
	out.Warnings = append(transportWarnings(&cfg, mtus, opt.Witness, w.Joined), out.Warnings...)
	if err := checkFit(&opt, &cfg, mtus, &w); err != nil {
		return nil, err
	}
	if d := time.Until(time.Unix(0, w.RealNs)); d > time.Second || d < -time.Second {
		out.Warnings = append(out.Warnings, fmt.Sprintf("the wall clock there differs by %s: set both by NTP", d.Round(time.Millisecond)))
	}
	for _, path := range opt.Disks {
		if err := ownuse.RefuseDisk(path, w.Cluster, append(w.Joined.Further, w.Joined.Shelf)...); err != nil {
			return nil, err
		}
	}
	chosen := choices{Rack: opt.Rack, Class: opt.Class, Disks: opt.Disks}
	key, err := newNodeKey(dir)
	if err == nil && w.Joined.Predecessor != nil {
		opt.Disks, err = out.inherit(&opt, &w, key)
	}
	if err != nil {
		return nil, err
	}
	may := diskformat.Consent{Force: opt.Force, Names: opt.Destroy, DryRun: opt.DryRun, Listed: len(cfg.Peers) > 0}
	probes, err := diskformat.ProbeAll(opt.Disks, opt.DiskBytes, w.Cluster, key, may,
		func(p *diskformat.Device) error { return door.needed(ctx, p) })
	if err != nil {
		return nil, err
	}
	defer diskformat.CloseAll(probes)
	out.Warnings = append(out.Warnings, hardwareWarnings(&cfg, opt.Witness, probes, w.Joined.Speeds)...)
	request := mesh.Hello{Replace: out.Replaced.request(opt.DryRun), Join: &membership.NodeJoin{Name: cfg.Node,
		Key: key, Witness: opt.Witness, Rack: opt.Rack, Node: cfg.NodeInfo(len(mtus))}}
	if opt.DryRun {
		out.Identity.ClusterName = w.Joined.Name
		return out.foresee(opt.Disks, probes), door.rehearse(ctx, request, out)
	}
	if w, err = door.ask(ctx, request); err != nil {
		return nil, err
	}
	j := w.Joined
	id := datadir.Identity{Cluster: w.Cluster, ClusterName: j.Name, Shelf: j.Shelf, SectorCount: j.SectorCount, Node: j.Node, Name: cfg.Node, Key: key,
		Witness: opt.Witness, Seeds: j.Members}
	add := func(c *membership.DiskAdd) (wire.AdminReply, error) { return door.addDisk(ctx, c, key) }
	for _, p := range probes {
		p.Classify(opt.Class, j.FeatureLevel)
		if out.Disks, err = appendDisk(out.Disks, p, id, add); err != nil {
			return nil, err
		}
	}
	chosen.WitnessDoor.Allowed = opt.WitnessDoor
	if err := saveChoices(opt.Dir, chosen); err != nil {
		return nil, err
	}
	out.Identity = id
	return out, savePrepared(opt.Dir, cfg, id, out.paths(), j.Keys)
}

// askBeforeJoin asks about the cluster, and about the node that this machine may replace.
func (d *door) askBeforeJoin(ctx context.Context, opt *JoinOptions, name string) (mesh.Welcome, error) {
	var question mesh.Hello
	if opt.Replace {
		question.Succeeds = name
	}
	w, err := d.ask(ctx, question)
	if err == nil && opt.ReplaceID != 0 && w.Joined.Predecessor == nil {
		err = refusal.New("give --node the lost node's name; on a member, see: clade node list, clade upgrade status",
			"the cluster has no node %q that can be replaced", name)
	}
	return w, err
}

// addDisk registers a disk of the joining node with this key.
func (d *door) addDisk(ctx context.Context, c *membership.DiskAdd, key membership.UUID) (wire.AdminReply, error) {
	w, err := d.call(ctx, mesh.Hello{DiskAdd: c, Key: key})
	if err != nil {
		return wire.AdminReply{}, err
	}
	if w.Disk == nil {
		return wire.AdminReply{}, fmt.Errorf("%s answers without a disk", d.addr)
	}
	return *w.Disk, nil
}

// rehearse is the cluster's part of a dry run.
func (d *door) rehearse(ctx context.Context, request mesh.Hello, out *Prepared) (err error) {
	if request.Replace == nil {
		out.Warnings = append(out.Warnings, "the cluster checks the node's name and address only when it joins")
	} else if _, err = d.ask(ctx, request); Soon(err) {
		out.Replaced.early = err
		out.Warnings = append(out.Warnings, "the command first waits until the node has been silent for a minute")
		return nil
	}
	return err
}

// checkFit returns an error if the cluster cannot support the new node's settings.
func checkFit(opt *JoinOptions, cfg *config.Config, mtus []int, w *mesh.Welcome) error {
	if opt.Rack != "" && w.Feature < membership.MinServingLevel { // that node may ignore the rack
		return refusal.New("upgrade that node first, or join without --rack", "the node at %s is too old for --rack",
			opt.Addr)
	}
	if err := checkMTUs(mtus, cfg.SAN, w.Joined.SectorCount, swappedHere(cfg)); err != nil {
		return err
	}
	return diskformat.CheckClass(opt.Class, w.Joined.FeatureLevel)
}

// needed asks the cluster whether it needs a disk of its own that is about to be formatted.
func (d *door) needed(ctx context.Context, p *diskformat.Device) error {
	w, err := d.call(ctx, mesh.Hello{Formats: &p.Ident, Has: p.Has})
	if err != nil {
		return err
	}
	if w.Use == nil {
		return refusal.New("ask a node of this release, or join without the disk", "disk %s holds %s, and the node at %s is too old to say whether it is needed",
			p.Path, p.Holds, d.addr)
	}
	return p.Judge(*w.Use, "if this machine was reinstalled, join under its previous name with --replace; otherwise "+
		"join without it; to use it as it is, start the node, then: "+
		refusal.Command("disk", "attach", w.Use.Disk, p.Path))
}

// newKeyFileName is the file with the key of a node that is being prepared, by which the cluster recognises a repeated attempt.
const newKeyFileName = "join.json"

func newNodeKey(dir string) (membership.UUID, error) {
	path := filepath.Join(dir, newKeyFileName)
	var key membership.UUID
	err := datadir.ReadJSON(path, &key)
	if errors.Is(err, fs.ErrNotExist) {
		key = membership.UUID(uuid.New())
		err = datadir.WriteJSON(path, key)
	}
	return key, err
}
