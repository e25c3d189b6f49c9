package aoe

import "encoding/binary"

// A thin volume takes room only for what was written, and gives it back for whole blocks of zeros. AoE has no discard, and a frame at an MTU of 1500
// does not hold a block. So thin volumes know two more commands; IDENTIFY says so. Other volumes abort them, like any unknown command.
const (
	// ATAZeroExt is ZERO EXT of ACS-4: a write of zeros, without payload, of up to 255 sectors.
	ATAZeroExt = 0x44
	// ATAFindData is in the range that ATA leaves to vendors. It is answered like a read of one sector, which begins with a DataRange.
	ATAFindData = 0x8D
)

// ZeroAllocate is a vendor-specific bit in the feature register of ATAZeroExt: the zeroed blocks
// are allocated instead of freed.
const ZeroAllocate = 0x80

// FindIfBlank is a bit in the feature register of ATAFindData. With it, a volume that is not thin
// also answers, if it is known never to have been written. Otherwise it aborts the command.
const FindIfBlank = 0x80

// Allocates reports whether a request is an ATAZeroExt with ZeroAllocate.
func Allocates(h *ATAHeader) bool {
	const feature, command = 25, 27
	return h[command] == ATAZeroExt && h[feature]&ZeroAllocate != 0
}

// Words of IDENTIFY DEVICE that ATA leaves to vendors.
const (
	wordMaker     = 129
	wordFeatures  = 130
	wordRollbacks = 131 // and 132
	makerClade    = 0xC1AD

	featureThin     = 1 << 0
	featureReadOnly = 1 << 1
)

// Features are what a volume of Clade tells of itself beyond ATA. Only Rollbacks ever changes.
type Features struct {
	Thin     bool `json:"thin,omitempty"`      // it knows ATAZeroExt and ATAFindData
	ReadOnly bool `json:"read_only,omitempty"` // it aborts writes, and refuses to change its config string, mask and reservation
	// Rollbacks counts how often it was rolled back to a snapshot. What a host has cached under another count is void.
	Rollbacks uint32 `json:"rollbacks,omitempty"`
}

// put adds the features to an IDENTIFY block. That of a volume without any stays as former releases have sent it.
func (f Features) put(identify []byte) {
	bits := uint16(0)
	if f.Thin {
		bits |= featureThin
	}
	if f.ReadOnly {
		bits |= featureReadOnly
	}
	if f != (Features{}) {
		binary.LittleEndian.PutUint16(identify[2*wordMaker:], makerClade)
		binary.LittleEndian.PutUint16(identify[2*wordFeatures:], bits)
		binary.LittleEndian.PutUint32(identify[2*wordRollbacks:], f.Rollbacks)
	}
}

// ParseFeatures reads the features from an IDENTIFY block. Targets of other makes have none.
func ParseFeatures(identify []byte) Features {
	if len(identify) < SectorBytes || binary.LittleEndian.Uint16(identify[2*wordMaker:]) != makerClade {
		return Features{}
	}
	bits := binary.LittleEndian.Uint16(identify[2*wordFeatures:])
	return Features{Thin: bits&featureThin != 0, ReadOnly: bits&featureReadOnly != 0,
		Rollbacks: binary.LittleEndian.Uint32(identify[2*wordRollbacks:])}
}

// DataRange answers ATAFindData, in sectors. Those from the command's LBA up to From are zeros and take no room. Those from From up to To may have
// data. To is larger than the LBA, and may be From: a target looks only so far for one command.
type DataRange struct{ From, To uint64 }

// Sector returns the data of the answer: both numbers, little-endian, then zeros.
func (d DataRange) Sector() []byte {
	b := make([]byte, SectorBytes)
	binary.LittleEndian.PutUint64(b, d.From)
	binary.LittleEndian.PutUint64(b[8:], d.To)
	return b
}

// ParseDataRange reads the answer to ATAFindData at an LBA; ok is false if it makes no sense.
func ParseDataRange(sector []byte, lba uint64) (d DataRange, ok bool) {
	if len(sector) < SectorBytes {
		return d, false
	}
	d = DataRange{binary.LittleEndian.Uint64(sector), binary.LittleEndian.Uint64(sector[8:])}
	return d, lba <= d.From && d.From <= d.To && lba < d.To && d.To <= 1<<48
}

// zeroSectors are the data of every ZERO EXT.
var zeroSectors [255 * SectorBytes]byte

// thin checks the commands of thin volumes.
func (t *Target) thin(r *Request, a *ATA, self MAC, dst []byte) Action {
	n := int(a.Sectors)
	act := Action{Kind: ActionFind, LBA: a.address(), Sectors: n}
	blank := a.Command == ATAFindData && a.Feature&FindIfBlank != 0 && t.Blank != nil && t.Blank()
	switch {
	case !t.Identity.Thin && !blank:
		return t.ataReply(r, self, dst, StatusError, ErrRegAbort)
	case !t.Control.MayUse(r.Src):
		return t.fail(r, self, dst, ErrorReserved)
	case n == 0 || (a.Command == ATAFindData && n != 1):
		return t.fail(r, self, dst, ErrorArgument)
	case act.LBA >= t.Identity.Sectors || uint64(n) > t.Identity.Sectors-act.LBA:
		return t.ataReply(r, self, dst, StatusError, ErrRegNotFound)
	case !t.Identity.Thin:
		out := AppendATAReply(dst, (*ATAHeader)(r.Frame), self, &t.Identity, StatusReady, 0, true)
		none := DataRange{From: t.Identity.Sectors, To: t.Identity.Sectors}
		return Action{Kind: ActionReply, Reply: append(out, none.Sector()...)}
	case a.Command == ATAZeroExt && t.Identity.ReadOnly:
		return t.ataReply(r, self, dst, StatusError, ErrRegAbort)
	case a.Command == ATAZeroExt:
		act.Kind, act.Data = ActionWrite, zeroSectors[:n*SectorBytes]
	}
	return act
}
