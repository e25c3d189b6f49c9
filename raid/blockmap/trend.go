package blockmap

import "encoding/binary"

// trend holds two samples of the number of blocks in use, a day apart. It is stored in the head, so
// the next owner has it too.
type trend [2]struct{ ms, taken int64 }

func (t *trend) encode(b []byte) {
	for i, x := range t {
		binary.LittleEndian.PutUint64(b[16*i:], uint64(x.ms))
		binary.LittleEndian.PutUint64(b[16*i+8:], uint64(x.taken))
	}
}

func (t *trend) decode(b []byte) {
	for i := range t {
		t[i].ms, t[i].taken = int64(binary.LittleEndian.Uint64(b[16*i:])), int64(binary.LittleEndian.Uint64(b[16*i+8:]))
	}
}

// Sampling restarts when more than 1/freedShare of the blocks in use was freed; otherwise the old
// samples would hide growth for two days. A schedule routinely frees less than that, and a trend
// measured from that low point would be too steep.
const freedShare = 8

// Trend returns the growth of the used space over the last one or two days, in blocks per day. It
// returns 0 if there was no growth, or if the samples cover less than an hour. Trend takes its
// samples when it is called, and they are written with the next change of the map.
func (m *Map) Trend(nowMs int64) (blocksPerDay uint64) {
	t := &m.head.trend
	switch {
	case !m.known || nowMs <= 0:
		return 0
	case t[1].ms == 0 || nowMs < t[1].ms-hourMs, // the first sample, or a clock was wrong
		m.head.taken < t[0].taken-(t[0].taken+int64(m.cfg.Home))/freedShare:
		t[1].ms, t[1].taken = nowMs, m.head.taken
		t[0] = t[1]
	case nowMs-t[1].ms >= dayMs:
		t[0] = t[1]
		t[1].ms, t[1].taken = nowMs, m.head.taken
	}
	if nowMs-t[0].ms < hourMs || m.head.taken <= t[0].taken {
		return 0
	}
	return uint64(float64(m.head.taken-t[0].taken) * dayMs / float64(nowMs-t[0].ms))
}
