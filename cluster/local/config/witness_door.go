package config

import (
	"net"
	"net/netip"
	"path/filepath"
	"strings"

	"clade/cluster/local/datadir"
	"clade/membership"
)

// Two nodes on a direct cable have cluster addresses that a witness cannot reach. That is harmless
// once the witness is a member, because the nodes connect to it. To let it join, a token also lists
// the node's other addresses, and the node accepts witnesses there while the token is valid.

// WitnessDoor says whether a node may accept witnesses beside its cluster address.
type WitnessDoor struct {
	Allowed bool `json:"allowed,omitempty"` // the operator has not named an address to listen on
}

// LoadWitnessDoor returns the zero value if a data directory has no readable record.
func LoadWitnessDoor(dir string) WitnessDoor {
	var c struct {
		WitnessDoor WitnessDoor `json:"witness_door"`
	}
	if datadir.ReadJSON(filepath.Join(dir, datadir.SetupFile), &c) != nil {
		return WitnessDoor{}
	}
	return c.WitnessDoor
}

// nodesOnACable is the largest cluster that has a use for the door.
const nodesOnACable = 2

// Secrets returns the hashes of the tokens that open the door now.
func (w WitnessDoor) Secrets(s *membership.State, nowMs int64) (valid []membership.Hash) {
	nodes, hasWitness := 0, false
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Witness {
			hasWitness = hasWitness || n.Term != 0 // until it has run, its join may be repeated
		} else {
			nodes++
		}
	}
	if !w.Allowed || nodes > nodesOnACable {
		return nil
	}
	for _, i := range s.Credentials.Invites {
		// The second node has used the token of init, and one witness needs it too.
		if !i.Reusable && s.Valid(i, nowMs) && (!i.Used || !hasWitness) {
			valid = append(valid, i.Secret)
		}
	}
	return valid
}

// otherAddressesMax keeps tokens short.
const otherAddressesMax = 3

// OtherAddresses returns the cluster port on this machine's other interfaces. It leaves out public
// addresses, and returns nothing unless the cluster address is an IP address of an interface.
func OtherAddresses(advertise string) (others []string) {
	own, err := netip.ParseAddrPort(advertise)
	if err != nil || own.Addr().IsLoopback() {
		return nil
	}
	interfaces, _ := net.Interfaces() // then there are none
	found := false
	for _, ifi := range interfaces {
		addresses, _ := ifi.Addrs() // likewise
		var private []string
		isOwn := false
		for _, a := range addresses {
			prefix, _ := netip.ParsePrefix(a.String())
			isOwn = isOwn || prefix.Addr() == own.Addr()
			if prefix.Addr().IsPrivate() {
				private = append(private, netip.AddrPortFrom(prefix.Addr(), own.Port()).String())
			}
		}
		found = found || isOwn
		if !isOwn && len(private) > 0 && ifi.Flags&net.FlagRunning != 0 {
			others = append(others, private[0])
		}
	}
	if !found {
		return nil
	}
	return others[:min(len(others), otherAddressesMax)]
}

// TokenAddresses returns what a token of this machine's node begins with, in a cluster with that
// many nodes, not counting witnesses.
func (w WitnessDoor) TokenAddresses(advertise string, nodes int) string {
	if !w.Allowed || nodes > nodesOnACable {
		return advertise
	}
	return strings.Join(append([]string{advertise}, OtherAddresses(advertise)...), ",")
}
