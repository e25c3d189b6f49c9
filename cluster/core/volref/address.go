package volref

import (
	"fmt"
	"strconv"
	"strings"

	"clade/cluster/refusal"
)

// Address is how initiators name a volume.
type Address struct {
	Shelf uint16
	Slot  uint8
}

func (a Address) String() string { return fmt.Sprintf("e%d.%d", a.Shelf, a.Slot) }

// Etherd is where Linux has the volumes that its driver has found.
const Etherd = "/dev/etherd/"

// ParseAddress reads e<shelf>.<slot>, also as the name of a device. 4095, 65535 and 255 are no addresses of
// volumes: initiators refuse the first or take the others for wildcards.
func ParseAddress(s string) (Address, error) {
	rest, ok := strings.CutPrefix(strings.ToLower(strings.TrimPrefix(s, Etherd)), "e")
	major, minor, dot := strings.Cut(rest, ".")
	shelf, err1 := strconv.ParseUint(major, 10, 16)
	slot, err2 := strconv.ParseUint(minor, 10, 8)
	if !ok || !dot || err1 != nil || err2 != nil {
		return Address{}, refusal.UsageError("%q is not a volume address: write e<shelf>.<slot>, as in e7.1", s)
	}
	return CheckAddress(int(shelf), int(slot))
}

// CheckAddress refuses numbers that no volume can have.
func CheckAddress(shelf, slot int) (Address, error) {
	if shelf < 0 || shelf >= 0xFFFF || shelf == 0xFFF || slot < 0 || slot >= 0xFF {
		return Address{}, refusal.UsageError("shelf %d, slot %d: want a shelf of 0 to 65534 but 4095, and a slot of 0 to 254", shelf, slot)
	}
	return Address{uint16(shelf), uint8(slot)}, nil
}
