package front

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"clade/aoe"
	"clade/raid"
)

// strays keeps the driver of Plan 9 and 9front from writing to the wrong place. After losing many
// large frames it splits requests, also those in flight, into frames of two sectors; but each piece
// carries the address and tag of the first. So a write of two sectors that is repeated with other
// data belongs elsewhere. It gets no answer, and the driver reports an error after 45 s or four
// minutes, where it would have reported success. Pieces with equal data, such as zeros, cannot be
// recognised.
//
// Clients may reuse a tag as soon as it is answered, and tools do. So this applies only to hosts
// whose tags look like those of this driver. Linux' may look alike on some CPUs, but Linux reuses a
// tag after 32768 frames at the earliest, and then repeats the request under another one.
type strays struct {
	table []strayWrite // made when it is first needed
	hosts []strayHost
}

type strayWrite struct {
	src aoe.MAC
	tag [4]byte
	vol raid.VolumeID
	lba uint64
	sum uint64
	ns  int64
}

// strayHost is a host that runs that driver with large frames.
type strayHost struct {
	mac aoe.MAC
	ns  int64
}

// tagClock recognises tags whose lower half is a 100 Hz clock and whose upper half counts, as those
// of Plan 9's driver. The other nodes are told, because the next owner has to know it immediately.
type tagClock struct {
	tag  uint32
	ns   int64 // when it came; 0: none has
	fits int   // samples in a row that fit
}

const (
	tagTickNs  = 10 * ms
	tagEachNs  = 500 * ms
	tagLateNs  = 60 * second // the clock may have wrapped around since
	tagFits    = 3
	tagTickOff = 3
)

func (c *tagClock) sample(tag [4]byte, nowNs int64) {
	since := nowNs - c.ns
	if c.ns != 0 && since < tagEachNs {
		return
	}
	t := binary.BigEndian.Uint32(tag[:])
	off := int64(uint16(t)-uint16(c.tag)) - since/tagTickNs
	switch {
	case c.fits >= tagFits:
	case c.ns != 0 && since < tagLateNs && max(off, -off) <= tagTickOff+since/tagTickNs/50 && t>>16 != c.tag>>16:
		c.fits++
	default:
		c.fits = 0
	}
	c.tag, c.ns = t, nowNs
}

// tagsOfPlan9 reports whether a host's tags look like those of Plan 9's driver.
func (t *Clients) tagsOfPlan9(v *Volume, mac aoe.MAC) bool {
	c := t.slots.at(v.Conf.Slot).find(mac)
	return c != nil && c.tags.fits >= tagFits
}

const (
	strayPlaces   = 4096
	strayWays     = 8 // number of table entries in which a write may be stored
	straySectors  = 2
	strayGoneNs   = 300 * second // the driver of Bell Labs gives up after 240
	strayHostsMax = 16
	strayToldNs   = 3600 * second
)

// hostSums spreads hosts and their tags over the table.
var hostSums = crc32.MakeTable(crc32.Castagnoli)

// stray reports whether a write belongs to another place than its address says.
func (s *strays) stray(v *Volume, r *Request, nowNs int64) bool {
	if r.Op != OpWrite || r.Bytes != straySectors*raid.SectorBytes || v.target.Identity.SectorCount <= straySectors {
		return false
	}
	if s.table == nil {
		s.table = make([]strayWrite, strayPlaces)
	}
	now := strayWrite{src: r.Host.mac(), tag: [4]byte(r.frame.header[20:]), vol: v.ID,
		lba: r.Offset / raid.SectorBytes, sum: sumOf(r.Data), ns: nowNs}
	// crc32 makes what it reads escape, which for r would cost every frame of every host an
	// allocation.
	tag, src := now.tag, now.src
	at := (crc32.Update(crc32.Checksum(tag[:], hostSums), hostSums,
		src[:]) ^ uint32(now.lba)) % (strayPlaces / strayWays) * strayWays
	oldest := &s.table[at]
	for i := range s.table[at : at+strayWays] {
		w := &s.table[int(at)+i]
		if w.src == now.src && w.tag == now.tag && w.vol == now.vol && w.lba == now.lba && nowNs-w.ns < strayGoneNs {
			w.ns = nowNs
			if w.sum != now.sum {
				s.met(now.src, nowNs)
			}
			return w.sum != now.sum
		}
		if w.ns < oldest.ns {
			oldest = w
		}
	}
	*oldest = now
	return false
}

// sumOf returns a checksum to compare data. A CRC would not do: blocks that end with their own CRC
// all have the same.
func sumOf(data []byte) uint64 {
	h := uint64(0x9E3779B97F4A7C15)
	for ; len(data) >= 8; data = data[8:] {
		h = (h ^ binary.LittleEndian.Uint64(data)) * 0x100000001B3
		h ^= h >> 32
	}
	return h
}

// again compares two copies of a large request: only this driver keeps the tag while it switches to
// another MAC of the volume.
func (s *strays) again(was, now *aoe.ATAHeader, nowNs int64) {
	const tag, count = 20, 26
	if now[count] > straySectors && [4]byte(was[tag:]) == [4]byte(now[tag:]) && aoe.MAC(was[:]) != aoe.MAC(now[:]) {
		s.met(aoe.MAC(now[6:]), nowNs)
	}
}

func (s *strays) met(mac aoe.MAC, nowNs int64) {
	i := slices.IndexFunc(s.hosts, func(h strayHost) bool { return h.mac == mac })
	if i < 0 {
		if len(s.hosts) == strayHostsMax {
			s.hosts = s.hosts[1:]
		}
		i = len(s.hosts)
		s.hosts = append(s.hosts, strayHost{mac: mac})
	}
	s.hosts[i].ns = nowNs
}

// Plan9 returns the hosts whose driver has lost large frames recently, for status.
func (fr *Front) Plan9(nowNs int64) (out []aoe.MAC) {
	for _, h := range fr.strays.hosts {
		if nowNs-h.ns < strayToldNs {
			out = append(out, h.mac)
		}
	}
	return out
}
