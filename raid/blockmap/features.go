package blockmap

import (
	"bytes"
	"encoding/binary"
)

// Version 2 of the head adds optional features. Each has a fixed region of the head, and a bit in a
// mask that is set while the region is in use. A head without features is written as version 1, so
// earlier releases can still open it. A head with an unknown feature is refused: ignoring the
// feature could return wrong data, and the next change of the map would erase its region.
const (
	versionPlain    = 1
	versionFeatures = 2

	atFeatures    = 12
	atClone       = 256
	atReplication = 512
	atMove        = 1024
	atSealedFrom  = 3064
	atFrozen      = 3068
	atSweep       = 3072 // from here on, the head holds only hints, which need no feature
)

// featureRegions lists where each feature's region begins and ends. The index is its bit.
var featureRegions = [...][2]int{{atClone, atReplication}, {atReplication, atMove}, {atMove, atSealedFrom},
	{atSealedFrom, atSweep}}

// featuresUsed returns the mask of the regions of an encoded head that are not all zeros.
func featuresUsed(b []byte) (mask uint32) {
	for bit, r := range featureRegions {
		if !bytes.Equal(b[r[0]:r[1]], zeroBlock[r[0]:r[1]]) {
			mask |= 1 << bit
		}
	}
	return mask
}

// versionFor returns the lowest version that can hold the given features.
func versionFor(mask uint32) uint32 {
	if mask == 0 {
		return versionPlain
	}
	return versionFeatures
}

// sealFeatures completes an encoded head with its version and its feature mask.
func sealFeatures(b []byte) {
	mask := featuresUsed(b)
	binary.LittleEndian.PutUint32(b[atVersion:], versionFor(mask))
	binary.LittleEndian.PutUint32(b[atFeatures:], mask)
}

// featuresKnown reports whether this release understands the version and all features of a head.
func featuresKnown(b []byte) bool {
	mask := binary.LittleEndian.Uint32(b[atFeatures:])
	return mask == featuresUsed(b) && binary.LittleEndian.Uint32(b[atVersion:]) == versionFor(mask)
}
