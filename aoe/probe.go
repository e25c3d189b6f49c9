package aoe

import "encoding/binary"

// Nodes probe each other's SAN ports to see whether frames like those of initiators, and the answers, arrive. Beacons do not show that: they are
// small broadcasts, and pass where larger frames or those to a serving MAC are dropped.

var probeMagic = [4]byte{'C', 'l', 'P', 'r'}

// ProbeBytesMin is the length of a small probe. Longer ones are filled with zeros.
const ProbeBytesMin = 66

// ProbeKind says what a probe is for.
type ProbeKind uint8

// The kinds. Nodes of releases that do not know a kind ignore it.
const (
	ProbeAsk    ProbeKind = iota + 1 // to be answered with a frame of the same length
	ProbeAnswer                      // a copy of the probe, except for Kind
	ProbeLost                        // probes to MAC are lost, though others arrive
	ProbeMissed                      // one probe to MAC was lost; with the port's own MAC: many were
)

// Probe is a probe from one node's port to another's, or its answer.
type Probe struct {
	Cluster  [16]byte
	Kind     ProbeKind
	Path     uint8
	From, To uint64 // sender and receiver of the probe: the same in the answer
	Seq      uint32
	MAC      MAC // the address to which the probe was sent
}

// AppendProbe appends a probe, without the zeros that fill it up.
func AppendProbe(dst []byte, to, src MAC, p *Probe) []byte {
	dst = append(dst, to[:]...)
	dst = append(dst, src[:]...)
	dst = append(dst, BeaconEtherType>>8, BeaconEtherType&0xff)
	dst = append(dst, probeMagic[:]...)
	dst = append(dst, p.Cluster[:]...)
	dst = append(dst, byte(p.Kind), p.Path)
	dst = binary.BigEndian.AppendUint64(dst, p.From)
	dst = binary.BigEndian.AppendUint64(dst, p.To)
	dst = binary.BigEndian.AppendUint32(dst, p.Seq)
	dst = append(dst, p.MAC[:]...)
	return append(dst, 0, 0, 0, 0)
}

// ParseProbe reads a probe; ok is false for anything else.
func ParseProbe(f []byte) (p Probe, ok bool) {
	if len(f) < ProbeBytesMin || binary.BigEndian.Uint16(f[12:]) != BeaconEtherType || [4]byte(f[14:18]) != probeMagic {
		return p, false
	}
	return Probe{Cluster: [16]byte(f[18:34]), Kind: ProbeKind(f[34]), Path: f[35], From: binary.BigEndian.Uint64(f[36:]),
		To: binary.BigEndian.Uint64(f[44:]), Seq: binary.BigEndian.Uint32(f[52:]), MAC: MAC(f[56:62])}, true
}

// LongestFrame returns the length of the longest frame, with its Ethernet header, for requests of up to this number of sectors.
func LongestFrame(sectors uint8) int { return ATAHeaderBytes + int(sectors)*SectorBytes }
