package config

import (
	"path/filepath"

	"clade/cluster/local/datadir"
)

// Admin says where the admin API listens: see package clade/cluster/admin.
type Admin struct {
	Socket  string `toml:"socket" comment:"unix socket; default: admin.sock in the data directory"`
	Page    string `toml:"page,omitempty" comment:"local web UI, or none; default: 127.0.0.1:8770 or next free port"`
	HTTPS   string `toml:"https,omitempty" comment:"address for web UI, API and metrics, with tokens; default: off"`
	Cert    string `toml:"cert,omitempty" comment:"PEM file with the certificate for https; default: self-signed"`
	Key     string `toml:"key,omitempty" comment:"PEM file with the private key of cert"`
	Metrics string `toml:"metrics,omitempty" comment:"address that serves only Prometheus metrics; default: off"`
	Peer    string `toml:"peer,omitempty" comment:"address for replication peers; default: listen, with port + 100"`
	TCP     string `toml:"tcp" comment:"address for the admin API, unencrypted and readable by anyone; prefer https"`
}

// EachAddress calls listens with each TCP address that is set.
func (c *Admin) EachAddress(listens func(key, addr, example string)) {
	page := c.Page
	if page == "none" {
		page = ""
	}
	for _, x := range []struct{ key, addr, example string }{{"admin.tcp", c.TCP, "10.0.0.1:7771"}, {"admin.https", c.HTTPS, "10.0.0.1:7772"},
		{"admin.metrics", c.Metrics, "10.0.0.1:7773"}, {"admin.page", page, "127.0.0.1:8770"},
		{"admin.peer", c.Peer, "10.0.0.1:7870"}} {
		if x.addr != "" {
			listens(x.key, x.addr, x.example)
		}
	}
}

// SocketPath returns the path of a node's admin socket.
func SocketPath(dir string, c Config) string {
	switch {
	case c.Admin.Socket == "":
		return filepath.Join(dir, datadir.SocketFile)
	case filepath.IsAbs(c.Admin.Socket):
		return c.Admin.Socket
	}
	return filepath.Join(dir, c.Admin.Socket)
}
