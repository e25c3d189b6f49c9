// Package keyring stores the keys of package mesh in a node's data directory: the node's own key,
// and the public keys of the other nodes.
package keyring

import (
	"bytes"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/mesh/secure"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
)

// Keyring keeps the keys that a node knows in its data directory.
type Keyring struct {
	*mesh.Keys
	// Damage says which files Open could not read. The node learns their contents again.
	Damage error

	dir string

	files   sync.Mutex         // guards the key files
	written *secure.Key        // the node's own key; nil: the directory has none yet. Only Save uses the following:
	saved   []membership.KeyOf // the members' keys
	saveErr atomic.Pointer[error]
}

// Open reads the keys of a data directory. A directory of the former release has none, and gets a new key, which Begin stores.
func Open(dir string) (*Keyring, error) {
	own, err := LoadKey(filepath.Join(dir, datadir.OwnKeyFile))
	k := &Keyring{dir: dir, written: own}
	if errors.Is(err, fs.ErrNotExist) {
		own, err = secure.NewKey()
	}
	if err != nil {
		return nil, err
	}
	others, err := loadKeys(filepath.Join(dir, datadir.OtherKeysFile))
	if !errors.Is(err, fs.ErrNotExist) {
		k.Damage = err // they matter only during a change of the key, which the peers then refuse
	}
	err = datadir.ReadJSON(filepath.Join(dir, datadir.KeysFile), &k.saved)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		// Unlike nil, an empty list trusts nobody until the Raft log has named the members.
		k.saved, k.Damage = []membership.KeyOf{}, errors.Join(k.Damage, err)
	}
	k.Keys = mesh.NewKeys(own, others, k.saved)
	return k, nil
}

// New is like Open, for a node that is being prepared: it stores the node's key at once.
func New(dir string) (*Keyring, error) {
	k, err := Open(dir)
	if err == nil {
		err = k.saveOwn()
	}
	return k, err
}

// LoadKey reads a node's own key.
func LoadKey(path string) (*secure.Key, error) {
	keys, err := loadKeys(path)
	if err != nil {
		return nil, err
	}
	return keys[0], nil
}

// loadKeys reads a file of one key or more.
func loadKeys(path string) (out []*secure.Key, err error) {
	raw, err := datadir.ReadPEM(path)
	if err != nil {
		return nil, fmt.Errorf("this node's key: %w", err)
	}
	for len(out) == 0 || len(bytes.TrimSpace(raw)) > 0 {
		key, err := secure.ParseKey(raw)
		if err != nil {
			return nil, refusal.New("restore it from a backup, or join as a new node", "%s: %v", path, err)
		}
		out = append(out, key)
		_, raw = pem.Decode(raw)
	}
	return out, nil
}

// saveKeys writes what loadKeys reads.
func saveKeys(path string, keys []*secure.Key) error {
	var raw []byte
	for _, k := range keys {
		raw = append(raw, k.Marshal()...)
	}
	return datadir.WriteDurably(path, raw)
}

// Begin prepares the keys of a starting node, before its first connection. Members refuse connections of a node that has lost its key.
func (k *Keyring) Begin(s *membership.State, self raid.NodeID) error {
	if s.Node(self) != nil || s.Former(self) { // otherwise the keys from the join are newer
		k.Follow(s, self)
	}
	if k.written != nil {
		return nil // Save writes what is new
	}
	if k.Trusts() && k.Own().Public != k.Of(self) {
		return refusal.New(fmt.Sprintf("put %s back from a newer backup, or move %s away, then join the cluster as a new node and attach the disks there: clade join, clade disk attach; "+
			"if no node of the cluster can start: clade recover", datadir.OwnKeyFile, k.dir), "%s lacks %s, the key by which the cluster knows this node", k.dir, datadir.OwnKeyFile)
	}
	return k.saveOwn()
}

// Renew makes a new key for this node. The cluster has to be told of it.
func (k *Keyring) Renew() (*secure.Key, error) {
	k.files.Lock()
	defer k.files.Unlock()
	_, all := k.All()
	if k.Full() {
		return all[0], nil
	}
	next, err := secure.NewKey()
	if err != nil {
		return nil, err
	}
	if err := saveKeys(filepath.Join(k.dir, datadir.OtherKeysFile), append([]*secure.Key{next}, all...)); err != nil {
		return nil, err
	}
	k.Propose(next)
	return next, nil
}

// Save stores the keys that Follow has learned, for the next start and for the guardian. One goroutine calls it repeatedly.
func (k *Keyring) Save(log *slog.Logger) {
	members := k.Members()
	err := k.saveOwn()
	if err == nil && !slices.Equal(members, k.saved) {
		if err = datadir.WriteJSON(filepath.Join(k.dir, datadir.KeysFile), members); err == nil {
			k.saved = members
		}
	}
	if err != nil && k.SaveError() == nil {
		log.Error("cannot save keys in the data directory; retrying", "err", err)
	}
	k.saveErr.Store(&err)
}

// SaveError returns why the last Save has failed, or nil. Any goroutine may call it.
func (k *Keyring) SaveError() error {
	if err := k.saveErr.Load(); err != nil {
		return *err
	}
	return nil
}

// saveOwn stores this node's keys if its own has changed. The file with all of them is written first, so that a crash loses none.
func (k *Keyring) saveOwn() error {
	k.files.Lock()
	defer k.files.Unlock()
	own, all := k.All()
	if own == k.written {
		return nil
	}
	if len(all) > 1 {
		if err := saveKeys(filepath.Join(k.dir, datadir.OtherKeysFile), all); err != nil {
			return err
		}
	}
	if err := saveKeys(filepath.Join(k.dir, datadir.OwnKeyFile), []*secure.Key{own}); err != nil {
		return err
	}
	k.written = own
	return nil
}
