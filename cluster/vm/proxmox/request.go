//go:build linux

// Package proxmox has the rules of the storage plugin for Proxmox VE. The plugin's Perl file,
// cmd/clade/package/proxmox/CladePlugin.pm, turns each method into one Request.
//
// Proxmox has its own locks, and nothing tells a live migration from a start, so every attachment
// is shared. It repeats activations, and often never undoes them.
//
// Start with Serve in request.go. names.go maps Proxmox's names to volumes.
package proxmox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"clade/cluster/admin/lowlevel"
	"clade/cluster/api"
	"clade/cluster/client"
	"clade/cluster/core/report"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cluster/vm"
)

const (
	membersFile = "/etc/pve/.members"
	guestsFile  = "/etc/pve/.vmlist"
	secretsDir  = "/etc/pve/priv/storage"

	// statusMax leaves time to start the process. Proxmox asks all storages in turn, every 10 s.
	statusMax = 1700 * time.Millisecond
)

// Request is one call of the plugin.
type Request struct {
	Method  string `json:"method"`
	Storage string `json:"storage"`

	// The storage's properties:
	API    string  `json:"api"`
	Prefix string  `json:"prefix"`
	Layout string  `json:"layout"`
	Class  string  `json:"class"`
	Token  *string `json:"token"` // only if it changes; empty removes it

	Disk     string `json:"disk"` // Proxmox's name, such as base-100-disk-0/vm-101-disk-0
	Snapshot string `json:"snapshot"`
	VMID     string `json:"vmid"` // of a new or renamed volume
	NewName  string `json:"name"` // likewise; empty: the next free one
	Bytes    uint64 `json:"bytes"`
	Rename   bool   `json:"rename"` // an import may choose another name
}

// Connect returns the client for comma-separated API addresses, or without any for the local node.
type Connect func(addresses, tokenFile string) (*client.Client, error)

type storage struct {
	*vm.Host
	Request
}

// Serve reads one request, and writes an answer with the key result or error.
func Serve(ctx context.Context, h vm.Host, connect Connect, in io.Reader, out io.Writer) error {
	s := &storage{Host: &h}
	var result any
	err := json.NewDecoder(in).Decode(&s.Request)
	if err == nil {
		result, err = s.execute(ctx, connect)
	}
	if err != nil {
		return json.NewEncoder(out).Encode(map[string]string{"error": refusal.ForPeople(err.Error())})
	}
	return json.NewEncoder(out).Encode(map[string]any{"result": result})
}

func (s *storage) execute(ctx context.Context, connect Connect) (_ any, err error) {
	if err := s.checkNames(); err != nil {
		return nil, err
	}
	if err := s.storeToken(); err != nil || s.Method == "configure" {
		return nil, err
	}
	if s.Cluster, err = connect(s.API, s.tokenFile()); err != nil {
		return nil, err
	}
	switch s.Method {
	case "add":
		return s.add(ctx)
	case "status":
		return s.status(ctx), nil
	case "list":
		return s.list(ctx)
	case "info":
		v, err := s.find(ctx, s.Disk)
		if err != nil {
			return nil, err
		}
		return s.describe(v), nil
	case "alloc":
		return s.alloc(ctx)
	case "import":
		return s.allocImport(ctx)
	case "clone":
		return s.clone(ctx)
	case "template":
		return s.template(ctx)
	case "rename":
		return s.rename(ctx)
	case "resize":
		return s.resize(ctx)
	case "free":
		return nil, remove(ctx, s.free)
	case "activate":
		return nil, s.activate(ctx)
	case "deactivate":
		return nil, remove(ctx, s.deactivate)
	case "snapshot":
		return nil, s.snapshot(ctx)
	case "check-rollback":
		_, _, err := s.checkRollback(ctx)
		return nil, err
	case "rollback":
		return nil, s.rollback(ctx)
	case "delete-snapshot":
		return nil, remove(ctx, s.deleteSnapshot)
	}
	return nil, fmt.Errorf("unknown method %q: install clade and clade-proxmox of the same release", s.Method)
}

func (s *storage) tokenFile() string { return s.Path(secretsDir, s.Storage+".clade") }

// storeToken uses no temporary file, because Proxmox's file system has no chmod.
func (s *storage) storeToken() error {
	switch {
	case s.Token == nil:
		return nil
	case *s.Token == "":
		return vm.RemoveFile(s.tokenFile())
	}
	if err := os.MkdirAll(filepath.Dir(s.tokenFile()), 0o700); err != nil {
		return err
	}
	return os.WriteFile(s.tokenFile(), []byte(*s.Token+"\n"), 0o600)
}

// add checks a new storage, and returns its prefix, which must not change when the host joins a
// Proxmox cluster later.
func (s *storage) add(ctx context.Context) (_ string, err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, vm.RemoveFile(s.tokenFile()))
		}
	}()
	nodes, err := s.Cluster.Nodes(ctx)
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(nodes, func(n api.Node) bool { return len(n.NVMe) > 0 }) {
		return "", errors.New(`no node listens for NVMe/TCP: on each node in turn, add listen = ["IP:4420"] ` +
			"under [nvme] in config.toml, and restart the node")
	}
	if _, err := s.capacity(ctx); err != nil { // it rejects a wrong layout or class
		return "", err
	}
	if _, err := s.Register(ctx); err != nil {
		return "", err
	}
	return s.Prefix, s.allowManyVolumes(ctx)
}

// allowManyVolumes lifts the limit of one shelf, which 64 guests can fill. On a SAN, that is the
// operator's decision, because other targets may use shelf numbers.
func (s *storage) allowManyVolumes(ctx context.Context) error {
	var status report.LocalStatus
	if err := s.Cluster.Do(ctx, http.MethodGet, lowlevel.PathStatus, nil, &status); err != nil || status.HasSAN() {
		return err
	}
	_, err := s.Cluster.Settings().Update(ctx, api.Settings{AutoShelves: "on"})
	return err
}

func (s *storage) capacity(ctx context.Context) (*api.Capacity, error) {
	return s.Cluster.CapacityFor(ctx, api.CapacityOptions{Layout: s.Layout, Class: s.Class})
}

type usage struct {
	Free   uint64 `json:"free"`
	Used   uint64 `json:"used"`
	Active bool   `json:"active"`
}

// status never fails, and never waits for long. It also drops this host's dead devices.
func (s *storage) status(ctx context.Context) usage {
	ctx, cancel := context.WithTimeout(ctx, statusMax)
	defer cancel()
	c, err := s.capacity(ctx)
	if err != nil || s.Cluster.Sync(ctx) != nil { // without a quorum, a node still knows the capacity
		return usage{}
	}
	_ = s.Sweep(ctx, s.user()) // the next status tries again
	return usage{Free: c.FreeBytes, Used: c.AllocatedBytes, Active: true}
}

// members is what Proxmox's cluster file system says about its hosts.
type members struct {
	Self    string `json:"nodename"`
	Cluster struct {
		Name    string `json:"name"`
		Quorate int    `json:"quorate"`
	} `json:"cluster"`
	Hosts map[string]struct {
		Online int `json:"online"`
	} `json:"nodelist"`
}

func (s *storage) members() (m members) {
	_ = datadir.ReadJSON(s.Path(membersFile), &m) // without the file, no host is known to be offline
	return m
}

// defaultPrefix keeps two storages, and two sites, from sharing vm-100-disk-0.
func (s *storage) defaultPrefix() string {
	m := s.members()
	return cmp.Or(m.Cluster.Name, m.Self, "pve") + "-" + s.Storage
}
