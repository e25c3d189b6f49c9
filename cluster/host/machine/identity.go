package machine

import (
	"net"
	"os"

	"clade/aoe"
	"clade/cluster/refusal"
)

// HostName returns this machine's name; empty: it is unknown.
func HostName() string {
	name, err := os.Hostname()
	if err != nil {
		return ""
	}
	return name
}

// ParseMAC reads the MAC address of an Ethernet interface.
func ParseMAC(s string) (aoe.MAC, error) {
	hw, err := net.ParseMAC(s)
	if err != nil || len(hw) != 6 {
		return aoe.MAC{}, refusal.UsageError("%q is not a MAC address: write six bytes, as in 02:00:00:00:00:01", s)
	}
	return aoe.MAC(hw), nil
}
