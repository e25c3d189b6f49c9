package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/pelletier/go-toml/v2"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/guardian"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
	"clade/store/raftlog"
)

// Options says where to look on this machine for the remains of a cluster that is to be founded anew.
type Options struct {
	Dir       string
	Disks     []string      // in addition to those listed in the directory; if there are none, all block devices with disks of a cluster
	State     string        // file of clade state export; empty: none
	Config    config.Config // fields that are set take precedence over the directory and the disks
	Witness   bool
	Transport mesh.Transport

	KeepHistory bool // if the cluster has two histories, keep that of this machine, or of Disks[0]
}

// remains is what one machine still has of a cluster. It is sent to the others.
type remains struct {
	Name    string              `json:"name"`
	Key     membership.UUID     `json:"key"`
	Info    membership.NodeInfo `json:"info"`
	Witness bool                `json:"witness"`
	Sources []remainingState    `json:"sources"`
	Disks   []remainingDisk     `json:"disks"`
	Notes   []string            `json:"notes"` // what exists but could not be read

	Public membership.PublicKey `json:"public"`

	cfg config.Config
	key *secure.Key // of Public
}

// remainingState is a log or a copy of the control state.
type remainingState struct {
	Where   string          `json:"where"`
	Cluster membership.UUID `json:"cluster"` // of a log, as is Node: whose it is
	Node    raid.NodeID     `json:"node,omitempty"`
	Log     []byte          `json:"log,omitempty"`
	Copy    []byte          `json:"copy,omitempty"`
	File    bool            `json:"file,omitempty"` // Copy is from a file of clade state export

	Disk       membership.UUID `json:"disk,omitzero"`        // that holds Copy
	Divergence []byte          `json:"divergence,omitempty"` // stored beside Log
}

// where names a source among those of all machines.
func (m *remains) where(s remainingState) string { return m.Name + ": " + s.Where }

type remainingDisk struct {
	Path    string                   `json:"path"`
	Ident   store.Identity           `json:"ident"`
	Volumes []membership.FoundVolume `json:"volumes"`
}

// findRemains reads what this machine has, and changes nothing. The node of the directory must not be running.
func findRemains(opt *Options) (*remains, error) {
	out := &remains{Witness: opt.Witness}
	var cfg config.Config
	paths := slices.Clone(opt.Disks)
	var id datadir.Identity
	switch err := datadir.ReadJSON(filepath.Join(opt.Dir, datadir.IdentityFile), &id); {
	case err == nil:
		out.Witness = id.Witness
		if c, err := config.LoadTolerant(opt.Dir); err == nil {
			cfg = c
		}
		var known []string
		if err := datadir.ReadJSON(filepath.Join(opt.Dir, datadir.DisksFile), &known); err == nil {
			paths = append(paths, known...)
		}
		paths = append(paths, cfg.Disks...)
		out.readLog(opt.Dir, id)
	case !errors.Is(err, fs.ErrNotExist):
		out.Notes = append(out.Notes, fmt.Sprintf("%s cannot be read: %v", opt.Dir, err))
	}
	if opt.State != "" {
		raw, err := readStateFile(opt.State)
		if err != nil {
			return nil, err
		}
		out.Sources = append(out.Sources, remainingState{Where: opt.State, Copy: raw, File: true})
	}
	rest := listedDisk
	if len(paths) == 0 && !out.Witness {
		paths, rest = cladeDevices(), seenDisk
	}
	slices.Sort(paths)
	var newest *membership.Backup
	until := time.Now().Add(guardian.LockWait) // one deadline for all disks that are in use
	for _, path := range slices.Compact(paths) {
		from := rest
		if slices.Contains(opt.Disks, path) {
			from = namedDisk
		}
		c, err := out.readDisk(path, from, until)
		if err != nil {
			return nil, err
		}
		if c != nil && len(c.Setup) > 0 && (newest == nil || c.WallMs > newest.WallMs) {
			newest = c
		}
	}
	if opt.KeepHistory && len(opt.Disks) > 0 {
		out.preferSource(opt.Disks[0])
	}
	if cfg.Node == "" && newest != nil {
		cfg = setupOf(newest)
	}
	out.setUp(opt, cfg)
	key, err := keyring.LoadKey(filepath.Join(opt.Dir, datadir.OwnKeyFile))
	if err != nil { // the key was lost with the directory, so a new one will do
		if key, err = secure.NewKey(); err != nil {
			return nil, err
		}
	}
	out.key, out.Public = key, key.Public
	return out, nil
}

// saveKey stores the key by which the new cluster will know this machine.
func (m *remains) saveKey(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	return datadir.WriteDurably(filepath.Join(dir, datadir.OwnKeyFile), m.key.Marshal())
}

// setupOf returns the node settings that are stored on a disk.
func setupOf(c *membership.Backup) (cfg config.Config) {
	if err := toml.NewDecoder(bytes.NewReader(c.Setup)).Decode(&cfg); err != nil { // written by a newer release: the flags have to say it
		return config.Config{}
	}
	cfg.Disks = nil
	return cfg
}

// setUp determines this node's settings: the old ones, overridden by flags.
func (m *remains) setUp(opt *Options, was config.Config) {
	now := opt.Config
	was.Node = firstOf(now.Node, was.Node)
	if now.Listen != "" || now.Advertise != "" {
		was.Listen, was.Advertise = now.Listen, now.Advertise
	}
	if now.SAN != nil { // empty: none
		was.SAN = now.SAN
	}
	if len(now.NVMe.Listen) > 0 {
		was.NVMe = now.NVMe
	}
	if now.Admin != (config.Admin{}) {
		was.Admin = now.Admin
	}
	was.Found = now.Found
	m.cfg = was.WithDefaults()
	m.Name, m.Key, m.Info = m.cfg.Node, membership.UUID(uuid.New()), m.cfg.NodeInfo(len(m.cfg.SAN))
}

func firstOf(values ...string) string {
	for _, v := range values {
		if v != "" {
			return v
		}
	}
	return ""
}

// readLog reads the log of a directory, if it can be opened.
func (m *remains) readLog(dir string, id datadir.Identity) {
	note := func(err error) {
		m.Notes = append(m.Notes, fmt.Sprintf("the log in %s is ignored: %v", dir, err))
	}
	path := datadir.LogPath(dir)
	if _, err := os.Stat(path); err != nil { // opening it would create it
		note(err)
		return
	}
	log, err := raftlog.Open(path)
	if err != nil {
		note(err)
		return
	}
	l, err := membership.ReadLog(log)
	if err == nil {
		var raw []byte
		if raw, err = l.Encode(); err == nil {
			x := remainingState{Where: dir, Cluster: id.Cluster, Node: id.Node, Log: raw}
			x.Divergence, _ = log.Meta(membership.DivergenceKey)
			m.Sources = append(m.Sources, x)
		}
	}
	if err = errors.Join(err, log.Close()); err != nil {
		note(err)
	}
}

// diskFrom says how a disk was found.
type diskFrom uint8

const (
	seenDisk   diskFrom = iota // found among all devices: this includes the paths of a multipath device, which are in use by it
	listedDisk                 // listed in the directory
	namedDisk                  // named in the command
)

// errOverwritten is the error of a disk that clade disk repair makes whole.
var errOverwritten = errors.New("its beginning was overwritten, its data is intact")

// readDisk adds a disk, and returns the newest control state on it. A disk that the operator named must belong to a cluster. A node that was just
// stopped may still hold the disk: it counts as in use after until.
func (m *remains) readDisk(path string, from diskFrom, until time.Time) (*membership.Backup, error) {
	dev, err := openSoon(path, until)
	var found *store.Survey
	if err == nil {
		if found, err = store.ReadSurvey(dev); err != nil && store.FindRemains(dev) != nil {
			err = errOverwritten
		}
		err = errors.Join(err, dev.Close())
	}
	switch {
	case errors.Is(err, errOverwritten) && from == namedDisk:
		return nil, refusal.New("restore it: clade disk repair "+refusal.Quote(path), "disk %s: %v", path, err)
	case errors.Is(err, errOverwritten):
		m.Notes = append(m.Notes, fmt.Sprintf("disk %s is left out: %v. To restore it: %s",
			path, err, refusal.Command("disk", "repair", path)))
		return nil, nil
	case errors.Is(err, device.ErrLocked) && from != seenDisk:
		return nil, refusal.New(refusal.EndUse(path), "disk %s is %v", path, device.ErrLocked)
	case err != nil && from == namedDisk:
		return nil, refusal.New("name a disk of the cluster, or leave it out", "disk %s: %v", path, err)
	case err != nil:
		m.Notes = append(m.Notes, fmt.Sprintf("disk %s is ignored: %v", path, err))
		return nil, nil
	}
	d := remainingDisk{Path: path, Ident: found.Identity}
	for _, v := range found.Volumes {
		x := membership.FoundVolume{ID: v.ID, Fence: v.Fence, Damaged: v.Damaged, InSyncList: v.InSyncList,
			Shards: len(v.Shards), LastSeq: v.LastSeq}
		for _, s := range v.Shards {
			x.Gen = max(x.Gen, s.Gen)
		}
		d.Volumes = append(d.Volumes, x)
	}
	m.Disks = append(m.Disks, d)
	for _, raw := range found.Copies {
		c, err := membership.DecodeBackup(raw)
		if errors.Is(err, membership.ErrSnapshotLevel) {
			return nil, refusal.New("install the release that wrote it", "disk %s: %v", path, err)
		}
		if err == nil {
			m.Sources = append(m.Sources, remainingState{Where: path, Copy: raw, Disk: found.Identity.UUID})
			return c, nil
		}
	}
	return nil, nil
}

// cladeDevices returns the block devices of this machine that are disks of a cluster, or were until their beginning was overwritten.
func cladeDevices() (out []string) {
	all, err := os.ReadDir("/sys/class/block")
	if err != nil {
		return nil
	}
	for _, e := range all {
		if slices.ContainsFunc([]string{"loop", "ram", "sr", "fd", "zram"}, func(x string) bool { return strings.HasPrefix(e.Name(), x) }) {
			continue
		}
		path := "/dev/" + e.Name()
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		head := make([]byte, diskHeadBytes)
		if _, err := io.ReadFull(f, head); err == nil && (store.IsDisk(head) || overwritten(path)) {
			out = append(out, path)
		}
		_ = f.Close() // nothing was written
	}
	return out
}

func overwritten(path string) bool {
	dev, err := device.OpenFile(path)
	if err != nil { // something else uses it
		return false
	}
	defer dev.Close() //nolint:errcheck // nothing was written
	return store.FindRemains(dev) != nil
}

// sourcesOf returns the control states that the machines have.
func sourcesOf(machines []*remains) (out []membership.Source, notes []string) {
	notes = []string{}
	for i, m := range machines {
		for _, s := range m.Sources {
			x := membership.Source{Where: m.where(s), Cluster: s.Cluster, Node: s.Node, Machine: i, Disk: s.Disk}
			err := error(nil)
			if s.Log != nil {
				x.Log, err = membership.DecodeLog(s.Log)
			} else {
				x.Copy, err = membership.DecodeBackup(s.Copy)
			}
			if err == nil {
				x.Divergence, err = membership.DecodeDivergence(s.Divergence)
			}
			if err != nil {
				notes = append(notes, fmt.Sprintf("%s is ignored: %v", x.Where, err))
				continue
			}
			out = append(out, x)
		}
		for _, n := range m.Notes {
			notes = append(notes, m.Name+": "+n)
		}
	}
	return out, notes
}

// foundingOf returns the data from which a cluster is founded anew. The first machine founds it.
func foundingOf(machines []*remains, cluster membership.UUID) *membership.Recovery {
	f := &membership.Recovery{Cluster: cluster}
	for i, m := range machines {
		f.Nodes = append(f.Nodes,
			membership.RecoveryNode{Name: m.Name, Key: m.Key, Witness: m.Witness, Info: m.Info, Public: m.Public})
		for _, d := range m.Disks {
			f.Disks = append(f.Disks, membership.FoundDisk{UUID: d.Ident.UUID, Cluster: d.Ident.Cluster, Gen: d.Ident.AttachGen, Node: i, Label: membership.DiskLabel(d.Path), Volumes: d.Volumes})
		}
	}
	return f
}

// disksOf returns the numbers that a state gives to the disks of a machine.
func disksOf(s *membership.State, m *remains) []raid.DiskID {
	out := []raid.DiskID{}
	for _, d := range m.Disks {
		if row := s.DiskUUID(d.Ident.UUID); row != nil {
			out = append(out, row.ID)
		}
	}
	slices.Sort(out)
	return out
}
