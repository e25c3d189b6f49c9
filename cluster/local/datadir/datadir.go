// Package datadir defines the files of a node's data directory, and the identity of the node that
// it belongs to.
//
// A directory belongs to a node only while it has node.json, so that file is written last and
// removed first. Small files are replaced as a whole (WriteDurably), so a crash leaves either the
// old or the new version.
//
// Start with datadir.go.
package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/membership"
	"clade/raid"
	"clade/store"
	"clade/store/device"
)

// Names of the files in a data directory.
const (
	IdentityFile  = "node.json"         // Identity
	ConfigFile    = "config.toml"       // see package config
	RaftFile      = "raft.db"           // Raft's log: see package raftlog
	RaftNewest    = "raft.db.newest"    // which transaction of it is the newest
	StateFile     = "state"             // proves the death of a term (A.2 Proof of death)
	DisksFile     = "disks.json"        // paths of disks that are not in config.toml
	HeldFile      = "disks-held.json"   // which disk each path last held
	ListedFile    = "disks-listed.json" // which disk each --disk of 'join --peers' stands for
	PeersFile     = "peers.json"        // addresses of the other nodes, for the guardian
	NamesFile     = "names.json"        // the last known addresses of host names
	ClientsFile   = "clients.json"      // which hosts have volumes open
	AlertsFile    = "alerts.json"       // recent alerts, and how far they have been delivered
	ServedFile    = "served.json"       // when the node last served: reveals an outage afterwards
	ClockFile     = "clock.json"        // recent jumps of the cluster's time
	SetupFile     = "setup.json"        // what init or join was asked for
	OwnKeyFile    = "node.key"
	OtherKeysFile = "node.key.other" // all keys by which the cluster may know the node: see mesh.Keys
	KeysFile      = "keys.json"      // keys of all members, once the cluster uses them
	SocketFile    = "admin.sock"
	HistoryFile   = "history.db"     // I/O and used space over time: see package history
	PageFile      = "page.json"      // the port that the web UI had last
	EventsFile    = "events.jsonl"   // the cluster's newest events: see package eventlog
	OldEventsFile = "events.jsonl.1" // the events before those
)

// Identity says which node of which cluster a data directory belongs to. It never changes.
type Identity struct {
	Cluster     membership.UUID `json:"cluster"`
	ClusterName string          `json:"cluster_name"`
	Shelf       uint16          `json:"shelf"`
	SectorCount uint8           `json:"sector_count"`
	Node        raid.NodeID     `json:"node"`
	Name        string          `json:"name"`
	Key         membership.UUID `json:"key"`
	Witness     bool            `json:"witness"`
	Seeds       []mesh.Peer     `json:"seeds"` // members at the time of joining
}

// LoadIdentity reads a data directory's identity.
func LoadIdentity(dir string) (Identity, error) {
	var id Identity
	err := ReadJSON(filepath.Join(dir, IdentityFile), &id)
	if errors.Is(err, fs.ErrNotExist) {
		return id, fmt.Errorf("%s holds no node: run 'clade init' or 'clade join' with --dir %s first",
			dir, refusal.Quote(dir))
	}
	if err == nil && (id.Node == 0 || id.Cluster == membership.UUID{}) {
		err = fmt.Errorf("%s: no node or no cluster in it", filepath.Join(dir, IdentityFile))
	}
	if pathErr := (*fs.PathError)(nil); err != nil && !errors.As(err, &pathErr) { // what cannot be read now may be later
		return id, refusal.New("restore "+dir+" from a backup, or join a new node and give it this one's disks: clade disk attach", "%v", err)
	}
	return id, err
}

// Self returns how this node introduces itself to others.
func (id *Identity) Self() mesh.Self {
	return mesh.Self{Cluster: id.Cluster, ClusterName: id.ClusterName, Node: id.Node, Name: id.Name}
}

// Disks returns the paths of a node's disks, and which disk each path last held as far as that is known.
func Disks(dir string) (paths []string, held map[string]store.Identity, err error) {
	if err := ReadJSON(filepath.Join(dir, HeldFile), &held); err != nil || held == nil {
		held = map[string]store.Identity{} // it is filled in again when the disks are opened
	}
	if err := ReadJSON(filepath.Join(dir, DisksFile), &paths); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, held, err
	}
	return paths, held, nil
}

// ReadJSON reads a file that people may have edited.
func ReadJSON(path string, v any) error {
	raw, err := ReadFile(path, jsonFileBytes)
	if err != nil {
		return err
	}
	text, _ := Text(raw) // people edit disks.json, too
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// WriteJSON replaces a file durably.
func WriteJSON(path string, v any) error {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return WriteDurably(path, append(raw, '\n'))
}

// Text returns a file's text as UTF-8 without a byte-order mark: Windows editors write other encodings.
func Text(raw []byte) (text []byte, notes []string) {
	unmarked := transform.Transformer(transform.Nop)
	if !utf8.Valid(raw) {
		unmarked = charmap.Windows1252.NewDecoder()
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(unmarked), raw)
	if err != nil {
		return raw, nil
	}
	if unmarked != transform.Nop && !bytes.HasPrefix(raw, []byte{0xff, 0xfe}) && !bytes.HasPrefix(raw, []byte{0xfe, 0xff}) {
		notes = append(notes, "it is not in UTF-8 and was read as Windows-1252: save it as UTF-8")
	}
	return text, notes
}

// WriteDurably replaces a file so that a crash leaves the old or the new one.
func WriteDurably(path string, data []byte) error {
	if err := device.ReplaceFile(path, data, 0o600); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
