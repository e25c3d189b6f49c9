package cli

import (
	"fmt"
	"net"
	"strings"

	"clade/aoe"
)

// MACText prints a MAC as people write it.
func MACText(m aoe.MAC) string { return net.HardwareAddr(m[:]).String() }

// SomeMACs names the first of many.
func SomeMACs(macs []string) string {
	if len(macs) < 2 {
		return strings.Join(macs, "")
	}
	return fmt.Sprintf("%s and %d more", macs[0], len(macs)-1)
}
