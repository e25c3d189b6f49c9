package front

import (
	"encoding/binary"
	"slices"

	"clade/aoe"
	"clade/cluster/core/sanpaths"
)

// Initiators repeat unanswered requests, each time under a new tag. When a slow disk has delayed a
// volume, a request waits together with its repeats. To the initiator, an answer to any but the
// newest tag is just a very long round trip: fifteen of them raise the Linux driver's time-out from
// 20 ms to 3 s, and the next lost frame waits that long. So requests that repeat a waiting one are
// handled together with it.

// sentBefore is a frame of a request that was sent again since.
type sentBefore struct {
	path   uint8
	rxNs   int64
	header aoe.ATAHeader
}

// beforeMax bounds the frames that are remembered of a request.
const beforeMax = 16

// repeatNs is how long a request has to wait before an equal one counts as its repeat. Hardly any
// initiator has a shorter time-out. Earlier ones are executed separately.
const repeatNs = 5 * ms

// tagTable finds the newest request, whatever its tag, that asks the same: index+1 of its row,
// which may have been reused. Requests that share an entry hide each other, and are then both
// executed.
type tagTable [1024]int

// of returns the entry of a request, by source, address, command, count and first sector.
func (t *tagTable) of(h *aoe.ATAHeader) *int {
	sum := binary.LittleEndian.Uint32(h[28:]) ^ binary.BigEndian.Uint32(h[8:])<<8 ^
		uint32(h[18])<<24 ^ uint32(binary.BigEndian.Uint16(h[16:]))*0x85EBCA6B ^ uint32(h[26])<<16 ^ uint32(h[27])<<20
	return &t[sum*0x9E3779B1>>22]
}

// repeats reports whether a frame repeats the waiting request of a row, as found in a tagTable. The
// answer then goes to the newest frame, and to others not older than IntakeAgeNs: so nothing is
// lost if it was a different request after all. A write must have the same data. For a read,
// nothing may have been committed since the first frame came. A strict volume never does this: it
// does not trust its lease, and the disks have to confirm the epoch after each request (B: C18).
func (fr *Front) repeats(row int, v *Volume, f *SANFrame, act *aoe.Action) bool {
	said := sanpaths.PassageUnknown
	if len(f.Data) > len(act.Data) { // zeros come in small frames, which show nothing
		said = fr.Clients.ports.Asked(fr.now, f.Path, aoe.MAC(f.Data[6:12]), v.ID, act)
	}
	if said != sanpaths.PassageUnknown && !FromOwnHost(fr.cfg.PathMACs, f) {
		fr.Wants.Shown = append(fr.Wants.Shown, Shown{f.Path, said})
	}
	if row == 0 || v.Conf.Strict {
		return false
	}
	t, h := &fr.tokens.rows[row-1], (*aoe.ATAHeader)(f.Data)
	if t.v != v || t.kind != act.Kind || fr.now-t.rxNs < repeatNs ||
		[6]byte(t.header[6:]) != [6]byte(h[6:]) || [12]byte(t.header[24:]) != [12]byte(h[24:]) {
		return false
	}
	switch {
	case act.Kind == aoe.ActionRead && t.seen == v.Owner.Committed():
	case act.Kind == aoe.ActionWrite && v.WaitsWith(uint64(row-1), act.Data):
	default:
		return false
	}
	if t.header != *h { // iPXE keeps the tag
		if fr.Clients.tagsOfPlan9(v, aoe.MAC(h[6:])) {
			fr.strays.again(&t.header, h, fr.now)
		}
		t.before = slices.DeleteFunc(t.before, func(c sentBefore) bool { return fr.now-c.rxNs > IntakeAgeNs })
		if len(t.before) == beforeMax {
			return false
		}
		t.before = append(t.before, sentBefore{t.path, t.newestNs, t.header})
	}
	t.path, t.newestNs, t.header = uint8(f.Path), f.RxNs, *h
	return true
}
