package config

import (
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"clade/cluster/local/datadir"
	"clade/cluster/mesh"
	"clade/cluster/refusal"
	"clade/cluster/resolve"
	"clade/membership"
)

// ListenTo opens the node's cluster address.
func (c *Config) ListenTo(t mesh.Transport) (net.Listener, error) {
	if t.Listen != nil {
		return t.Listen(c.Listen)
	}
	l, err := resolve.Listen(c.Listen, resolve.ForNodes)
	if err != nil {
		return nil, ListenError("listen", c.Listen, err)
	}
	return l, nil
}

// ListenError explains why an address cannot be listened on: another program uses it, or its interface is not up yet. setting is its key in
// config.toml.
func ListenError(setting, addr string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return refusal.New("find the process that uses it (ss -ltnp) and stop that, "+
			"or change "+setting+" in "+datadir.ConfigFile, "the port of %s is in use", addr)
	}
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return fmt.Errorf("no interface of this machine has the address %s now: bring it up, or change %s in %s", addr, setting, datadir.ConfigFile)
	}
	return fmt.Errorf("%s: %w", setting, err)
}

// NodeInfo returns what the cluster is told of the node, which has so many SAN paths.
func (c *Config) NodeInfo(paths int) membership.NodeInfo {
	host, err := os.Hostname()
	if err != nil {
		host = "" // it is only for people
	}
	return membership.NodeInfo{Addr: c.Advertise, Host: host, MaxFeature: membership.MaxFeatureLevel, SANPaths: paths, Machine: c.machine()}
}
