package front

import (
	"bytes"
	"encoding/binary"
	"slices"

	"clade/aoe"
	"clade/cluster/core/sanpaths"
	"clade/raid"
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
func (t *tagTable) of(r *Request) *int {
	h := &r.frame.header
	sum := binary.LittleEndian.Uint32(h[28:]) ^ binary.BigEndian.Uint32(h[8:])<<8 ^
		uint32(h[18])<<24 ^ uint32(binary.BigEndian.Uint16(h[16:]))*0x85EBCA6B ^ uint32(h[26])<<16 ^ uint32(h[27])<<20
	return &t[sum*0x9E3779B1>>22]
}

// repeats reports whether a frame repeats a request that was admitted and has not ended. The
// answer then goes to the newest frame, and to others not older than IntakeAgeNs: so nothing is
// lost if it was a different request after all. A write must have the same data. For a read,
// nothing may have been committed since the first frame came. A strict volume never does this: it
// does not trust its lease, and the disks have to confirm the epoch after each request (B: C18).
func (fr *Front) repeats(v *Volume, r *Request) bool {
	fr.notePassage(v, r)
	row, found := fr.tokens.like(v, r)
	if !found || v.Conf.Strict {
		return false
	}
	t := &fr.tokens.rows[row]
	switch {
	case t.Op != r.Op || fr.now-t.admittedNs < repeatNs:
		return false
	case r.Op == OpRead && t.seen == v.Owner.Committed():
	case r.Op == OpWrite && v.WaitsWith(uint64(row), r.Data):
	default:
		return false
	}
	if fr.Clients.tagsOfPlan9(v, r.Host.mac()) {
		fr.strays.again(&t.frame.header, &r.frame.header, fr.now)
	}
	return fr.merge(v, &t.Request, r)
}

// repeatKey is what a request and its repeats have in common, besides their data.
type repeatKey struct {
	host      Host
	registers [aoe.ATAHeaderBytes - aoe.HeaderBytes]byte
}

func (r *Request) repeatKey() repeatKey {
	return repeatKey{r.Host, [12]byte(r.frame.header[aoe.HeaderBytes:])}
}

// like returns the row of the newest admitted request that asks the same as a frame.
func (t *tokenTable) like(v *Volume, r *Request) (row int, found bool) {
	row = *t.tags.of(r) - 1
	return row, row >= 0 && t.rows[row].v == v && t.rows[row].repeatKey() == r.repeatKey()
}

// repeatsUnderLimit is repeats for a volume with a limit, whose requests may also wait for that. A
// repeat costs nothing: otherwise a host whose time-out is shorter than the wait would spend its
// limit on copies.
func (fr *Front) repeatsUnderLimit(v *Volume, r *Request) bool {
	// It may be a new write of the same data, which has to follow the writes that wait.
	overtakes := func(original *heldRequest) bool { return r.Op == OpWrite && v.limiter.overwritten(r, original) }
	if _, admitted := fr.tokens.like(v, r); admitted && !overtakes(nil) && fr.repeats(v, r) {
		return true
	}
	h := v.limiter.newest[r.repeatKey()]
	if h == nil || fr.now-h.firstNs < repeatNs || !bytes.Equal(h.Data, r.Data) {
		return false
	}
	return !overtakes(h) && fr.merge(v, &h.Request, r)
}

// merge lets a waiting request answer its repeat too, unless it has too many frames already.
func (fr *Front) merge(v *Volume, waiting, repeat *Request) bool {
	f := &waiting.frame
	if f.header != repeat.frame.header { // iPXE keeps the tag
		f.before = slices.DeleteFunc(f.before, func(c sentBefore) bool { return fr.now-c.rxNs > IntakeAgeNs })
		if len(f.before) == beforeMax {
			return false
		}
		f.before = append(f.before, sentBefore{f.path, waiting.rxNs, f.header})
	}
	f.path, f.header = repeat.frame.path, repeat.frame.header
	waiting.rxNs = repeat.rxNs
	fr.Stats.Repeats++
	fr.Clients.slots.at(v.Conf.Slot).resent(repeat.Host.mac())
	return true
}

// notePassage tells the node what a frame shows about its path's ability to carry large frames.
func (fr *Front) notePassage(v *Volume, r *Request) {
	if r.Zeros { // they come in small frames
		return
	}
	path, src := int(r.frame.path), r.Host.mac()
	act := aoe.Action{Kind: aoe.ActionKind(r.Op), LBA: r.Offset / raid.SectorBytes, Sectors: r.Bytes / raid.SectorBytes}
	said := fr.Clients.ports.Asked(fr.now, path, src, v.ID, &act)
	if said != sanpaths.PassageUnknown && !isOwnPort(fr.cfg.PathMACs, path, src) {
		fr.Wants.Shown = append(fr.Wants.Shown, Shown{path, said})
	}
}
