package aoe

import "encoding/binary"

// beaconShelvesAt is where the lists of shelves begin in a node beacon: two counts, then the
// numbers. Earlier releases send zeros there, and ignore what they receive.
const beaconShelvesAt = 53

// A byte with these flags of a NodeBeacon may follow the lists of shelves.
const (
	beaconQuorum byte = 1 << iota
	beaconSendsAlerts
)

// BeaconShelves are the shelves of a cluster besides NodeBeacon.Shelf. Each list has at most 255.
type BeaconShelves struct {
	Claimed []uint16
	Sought  []uint16 // the cluster claims these unless it hears of another user
}

// AppendNodeBeaconShelves is AppendNodeBeacon for a cluster that may have further shelves.
func AppendNodeBeaconShelves(dst []byte, src MAC, b NodeBeacon, shelves BeaconShelves) []byte {
	from := len(dst)
	dst = AppendNodeBeacon(dst, src, b)[:from+beaconShelvesAt]
	return pad(appendBeaconEnd(dst, b, shelves), from)
}

// appendBeaconEnd appends the lists of shelves and the flags.
func appendBeaconEnd(dst []byte, b NodeBeacon, shelves BeaconShelves) []byte {
	dst = append(dst, uint8(len(shelves.Claimed)), uint8(len(shelves.Sought)))
	for _, list := range [][]uint16{shelves.Claimed, shelves.Sought} {
		for _, number := range list {
			dst = binary.BigEndian.AppendUint16(dst, number)
		}
	}
	var flags byte
	if b.Quorum {
		flags |= beaconQuorum
	}
	if b.SendsAlerts {
		flags |= beaconSendsAlerts
	}
	if flags == 0 {
		return dst
	}
	return append(dst, flags)
}

// beaconFlags returns the flags of a node beacon, or 0 if it has none.
func beaconFlags(f []byte) byte {
	if len(f) < beaconShelvesAt+2 {
		return 0
	}
	at := beaconShelvesAt + 2 + 2*(int(f[beaconShelvesAt])+int(f[beaconShelvesAt+1]))
	if at >= len(f) {
		return 0
	}
	return f[at]
}

// ParseBeaconShelves reads the further shelves from a frame that ParseNodeBeacon accepts.
func ParseBeaconShelves(f []byte) (shelves BeaconShelves) {
	if len(f) < beaconShelvesAt+2 {
		return shelves
	}
	claimed, sought, numbers := int(f[beaconShelvesAt]), int(f[beaconShelvesAt+1]), f[beaconShelvesAt+2:]
	if len(numbers) < 2*(claimed+sought) {
		return shelves
	}
	for i := range claimed + sought {
		list := &shelves.Claimed
		if i >= claimed {
			list = &shelves.Sought
		}
		*list = append(*list, binary.BigEndian.Uint16(numbers[2*i:]))
	}
	return shelves
}
