package front

import (
	"slices"

	"clade/aoe"
)

var nothing [64 << 10]byte

// Filling returns the zeros that make a probe so much longer. They are valid until the second Turn
// from now.
func (fr *Front) Filling(bytes int) [][]byte {
	if bytes <= 0 {
		return nil
	}
	return fr.tx.payload([][]byte{nothing[:min(bytes, len(nothing))]})
}

// AnswerProbe answers a probe from the serving MAC that it was sent to, so that the way back is
// tested as well. If this node does not serve that MAC, its port's own address answers. All answers
// go through the same queue: they must not overtake each other.
func (fr *Front) AnswerProbe(f *SANFrame, p *aoe.Probe) {
	a := answer{probe: true}
	src := fr.cfg.PathMACs[f.Path]
	if v := fr.servedAt(f.Path, p.MAC); v != nil {
		a.v, src = v, p.MAC
	}
	p.Kind = aoe.ProbeAnswer
	a.frame = TxFrame{Path: f.Path,
		Header: aoe.AppendProbe(fr.tx.header(aoe.ProbeBytesMin), aoe.MAC(f.Data[6:12]), src, p)}
	a.frame.Payload = fr.Filling(len(f.Data) - aoe.ProbeBytesMin)
	fr.tx.stage(a)
}

// servedAt returns the volume that this node serves at a MAC of a path, nil if there is none.
func (fr *Front) servedAt(path int, mac aoe.MAC) *Volume {
	slot, ours := fr.Known.Addresses.SlotOf(mac)
	v := fr.slots.get(slot)
	if !ours || v == nil || !slices.Contains(v.macs[path], mac) || !v.Serving() {
		return nil
	}
	return v
}

// ReceivedAt returns the volume for which this node receives what is sent to a MAC of a path, nil
// if there is none.
func (fr *Front) ReceivedAt(path int, mac aoe.MAC) *Volume {
	if v := fr.servedAt(path, mac); v != nil && v.joined {
		return v
	}
	return nil
}
