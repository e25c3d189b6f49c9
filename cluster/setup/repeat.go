package setup

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/dustin/go-humanize"

	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/local/diskformat"
	"clade/cluster/local/keyring"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/membership"
)

const choicesFile = datadir.SetupFile

// choices are the settings of Init and Join that only the cluster metadata holds otherwise. A node
// has no copy of that before its first start.
type choices struct {
	Rack     string               `json:"rack,omitempty"`
	Class    membership.DiskClass `json:"class,omitempty"`
	SecretID membership.Hash      `json:"secret_id,omitzero"`
	Strict   bool                 `json:"strict,omitempty"`
	Disks    []string             `json:"disks"` // nil: not recorded

	WitnessDoor config.WitnessDoor `json:"witness_door,omitzero"`
}

func saveChoices(dir string, c choices) error {
	c.Disks = append([]string{}, c.Disks...)
	return datadir.WriteJSON(filepath.Join(dir, choicesFile), c)
}

// secretID identifies a join secret. Unlike the secret's hash, it proves nothing.
func secretID(secret membership.Hash) membership.Hash { return sha256.Sum256(secret[:]) }

// Existing is a prepared node, with which a repeated init or join is compared. For a setting that
// was changed in the cluster since, both the original and the present value count as the same.
type Existing struct {
	Identity datadir.Identity
	Config   config.Config
	Disks    []string

	dir    string
	chosen *choices          // nil: an older release or a recovery has prepared the directory
	state  *membership.State // from the disks; nil: they have no metadata backup

	replaced bool // a disk or a member has said that a later node has this one's name
}

// Inspect reads a prepared data directory. It writes nothing, and the node may be running.
func Inspect(dir string) (_ *Existing, err error) {
	x := &Existing{dir: dir}
	if x.Identity, err = datadir.LoadIdentity(dir); err != nil {
		return nil, err
	}
	if x.Config, err = config.LoadTolerant(dir); err != nil {
		return nil, err
	}
	x.Config = x.Config.WithDefaults()
	if datadir.ReadJSON(filepath.Join(dir, choicesFile), &x.chosen) != nil {
		x.chosen = nil
	}
	listed, held, err := datadir.Disks(dir)
	if err != nil { // the node rebuilds the list in the same way
		listed = slices.Sorted(maps.Keys(held))
	}
	x.Disks = append(listed, x.Config.Disks...)
	var newest *membership.Backup
	for _, path := range x.Disks {
		_, b, err := diskformat.ReadState(path)
		if err != nil {
			continue
		}
		if n := b.State.NodeNamed(x.Identity.Name); n != nil && b.State.ID() == x.Identity.Cluster {
			x.replaced = x.replaced || n.ID > x.Identity.Node
		}
		if b.State.Node(x.Identity.Node) != nil && (newest == nil || b.Newer(newest)) {
			newest, x.state = b, b.State
		}
	}
	return x, nil
}

// Racks returns the node's original and present rack, as far as they are known.
func (x *Existing) Racks() (racks []string) {
	if x.chosen != nil {
		racks = append(racks, x.chosen.Rack)
	}
	if x.state != nil {
		racks = append(racks, x.state.Node(x.Identity.Node).Rack)
	}
	return racks
}

// HasDisk reports whether a path is one of the node's original or present disks.
func (x *Existing) HasDisk(path string) bool {
	original := x.chosen != nil && slices.Contains(x.chosen.Disks, path)
	return original || slices.ContainsFunc(x.Disks, func(own string) bool { return SameDevice(own, path) })
}

// MayHaveReplaced reports whether disks outside a list may have replaced the listed disks that the
// node lacks. Releases before feature level 14 did not record a node's original disks.
func (x *Existing) MayHaveReplaced(listed []string) bool {
	unlisted := func(own string) bool {
		return !slices.ContainsFunc(listed, func(path string) bool { return SameDevice(own, path) })
	}
	return (x.chosen == nil || x.chosen.Disks == nil) && slices.ContainsFunc(x.Disks, unlisted)
}

// HasStrict reports whether on is the original or the present default of new volumes.
func (x *Existing) HasStrict(on bool) bool {
	original := x.chosen != nil && x.chosen.Strict
	return original == on || (x.state != nil && x.state.Defaults.Strict == on)
}

// Classes returns the original and present classes of the node's disks, as far as they are known.
func (x *Existing) Classes() (classes []string) {
	if x.chosen != nil {
		classes = append(classes, string(x.chosen.Class))
	}
	if x.state != nil {
		for _, id := range x.state.DisksOf(x.Identity.Node) {
			classes = append(classes, string(x.state.Disk(id).Class))
		}
	}
	return classes
}

// HasSecret reports whether a secret is the cluster's original or present join secret. known is
// false if the cluster has none, and may have been created before join secrets existed.
func (x *Existing) HasSecret(secret secure.Secret) (has, known bool) {
	var ids []membership.Hash
	if x.chosen != nil && x.chosen.SecretID != (membership.Hash{}) {
		ids = append(ids, x.chosen.SecretID)
	}
	if x.state != nil && x.state.Credentials.JoinSecret().Reusable {
		ids = append(ids, secretID(x.state.Credentials.JoinSecret().Secret))
	}
	return slices.Contains(ids, secretID(secret.Hash())), len(ids) > 0
}

// CheckCluster returns an error unless a token or an address leads to the node's own cluster. It
// asks there only if the data directory does not know that member, which may be down.
func (x *Existing) CheckCluster(ctx context.Context, addr string) error {
	keys, err := keyring.Open(x.dir)
	if err != nil {
		return err
	}
	d, err := doorAt(mesh.Caller{Key: keys.Own()}, addr)
	if err != nil {
		return err
	}
	for _, seed := range x.Identity.Seeds {
		if seed.Addr == d.addr && (!secure.IsToken(addr) || d.Want(keys.Of(seed.Node)) == nil) {
			return nil
		}
	}
	d.Want, d.secret = nil, secure.Secret{} // the member may have a new key
	w, err := d.ask(ctx, mesh.Hello{})
	if Temporary(err) {
		return err
	}
	if err != nil || w.Cluster != x.Identity.Cluster {
		return fmt.Errorf("the node at %s is not in this node's cluster", d.addr)
	}
	return nil
}

// SameDevice reports whether two paths lead to the same block device or file.
func SameDevice(a, b string) bool {
	one, errOne := os.Stat(a)
	other, errOther := os.Stat(b)
	return a == b || (errOne == nil && errOther == nil && os.SameFile(one, other))
}

// CheckFileSize returns an error if a disk file exists with another size than the requested one.
func CheckFileSize(path string, sizeBytes uint64) error {
	info, err := os.Stat(path)
	if err == nil && sizeBytes > 0 && info.Mode().IsRegular() && uint64(info.Size())>>20 != sizeBytes>>20 {
		return fmt.Errorf("the size of %s is %s, not %s", path, humanize.IBytes(uint64(info.Size())),
			humanize.IBytes(sizeBytes))
	}
	return nil
}
