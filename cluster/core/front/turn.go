package front

import (
	"clade/cluster/core/hostio"
	"clade/raid"
)

// TxFrame is a frame to send: Header and the slices of Payload, gathered.
type TxFrame struct {
	Path    int
	Header  []byte
	Payload [][]byte
}

// txQueue holds the frames staged since the last Turn. There are two sets of buffers: one is filled
// while the caller uses the other.
type txQueue struct {
	answers []answer        // emitted only under the serving rule
	staged  []stagedResult  // likewise
	results []hostio.Result // that have passed it
	buffers
	free buffers // those of the last Turn, once the next one ends
}

type buffers struct {
	buf   []byte   // headers
	parts [][]byte // payloads
}

// answer is a staged frame of a volume.
type answer struct {
	v       *Volume
	counted Op    // as what it is counted; 0: not at all
	rxNs    int64 // when the request came
	probe   bool  // see AnswerProbe
	frame   TxFrame
}

// Turn appends the frames that may leave now. For every answer and announcement the serving rule of
// A.2 is evaluated here, when its content is complete. So nowNs must have been read after the last
// input returned, and nothing is checked after that. The same holds for Results.
func (fr *Front) Turn(nowNs int64, out []TxFrame) []TxFrame {
	fr.announce()
	doubtful := fr.InDoubt()
	if doubtful {
		fr.tx.answers = fr.doubt.withhold(fr.tx.answers)
	}
	valid := fr.lease.Valid(fr.now)
	if !doubtful {
		fr.releaseResults(nowNs, valid)
	}
	for i := range fr.tx.answers {
		a := &fr.tx.answers[i]
		if !fr.may(a, valid) {
			fr.Stats.DropLease++
			continue
		}
		fr.Stats.FramesOut++
		if a.counted != 0 {
			a.observe(nowNs, &fr.Latencies)
		}
		out = append(out, a.frame)
	}
	clear(fr.tx.answers)
	fr.tx.answers = fr.tx.answers[:0]
	return out
}

// HandOver ends a turn: the frames that Turn returned are valid until the end of the next one.
func (fr *Front) HandOver() {
	fr.tx.copyBorrowed()
	last := fr.tx.free
	fr.tx.free = fr.tx.buffers
	clear(last.parts) // so that payloads can be freed
	fr.tx.buffers = buffers{last.buf[:0], last.parts[:0]}
}

// may reports whether the serving rule lets a staged frame leave now. The answer to a probe always
// may, but then from the port's own address.
func (fr *Front) may(a *answer, valid bool) bool {
	switch {
	case valid && a.v != nil && a.v.Serving():
		return true
	case a.probe:
		copy(a.frame.Header[6:12], fr.cfg.PathMACs[a.frame.Path][:])
		return true
	}
	return false
}

// stage keeps a frame until Turn decides whether it may leave.
func (t *txQueue) stage(a answer) { t.answers = append(t.answers, a) }

// payload keeps a list of slices for a frame that is staged now. The bytes they point to are
// immutable.
func (t *txQueue) payload(parts [][]byte) [][]byte {
	at := len(t.parts)
	t.parts = append(t.parts, parts...)
	return t.parts[at:len(t.parts):len(t.parts)]
}

// joinedPayload is payload for at least one slice. It merges those that are adjacent in memory.
func (t *txQueue) joinedPayload(parts [][]byte) [][]byte {
	at := len(t.parts)
	t.parts = append(t.parts, parts[0])
	for _, part := range parts[1:] {
		t.parts = raid.AppendJoined(t.parts, part)
	}
	return t.parts[at:len(t.parts):len(t.parts)]
}

// header returns an empty buffer of capacity c for a frame that is staged now. If the current block
// is full a new one begins; frames keep the old one alive.
func (t *txQueue) header(c int) []byte {
	if cap(t.buf)-len(t.buf) < c {
		t.buf = make([]byte, 0, min(max(headerBlockMin, 2*cap(t.buf), c), headerBlockMax+c))
	}
	at := len(t.buf)
	t.buf = t.buf[:at+c]
	return t.buf[at : at : at+c]
}

// Headers are built in blocks that grow with the load, up to what a burst of 1000 answers needs.
const (
	headerBlockMin = 4 << 10
	headerBlockMax = 64 << 10
)

// giveBack takes back the newest buffer of header, unused.
func (t *txQueue) giveBack(h []byte) { t.buf = t.buf[:len(t.buf)-cap(h)] }

// NextNs returns when an owner needs a Tick, or a volume is to be announced. formNs is when writes
// that wait for group commit need a Turn; 0: none do.
func (fr *Front) NextNs() (tickNs, formNs int64) {
	tickNs = fr.Schedule.nextNs()
	for v := range fr.Schedule.targets() {
		if v.Owner != nil {
			tickNs = min(tickNs, v.Owner.NextTickNs(), v.reservations.nextNs())
			if ns := v.Owner.FormNs(); ns != 0 && (formNs == 0 || ns < formNs) {
				formNs = ns
			}
		}
		if m := v.Map; m != nil {
			tickNs = min(tickNs, m.NextNs())
			if m.Woken() {
				formNs = fr.now
			}
		}
		if ns := v.limiter.nextNs(); ns != 0 {
			tickNs = min(tickNs, ns)
		}
		if v.announcements.nextNs != 0 && v.Serving() { // others do not announce
			tickNs = min(tickNs, v.announcements.nextNs)
		}
	}
	return tickNs, formNs
}

// RestNs returns for how long frames may stay in the kernel: more than 0 if all initiators heard in
// the last millisecond only write, and new writes could not be batched yet.
func (fr *Front) RestNs() int64 {
	rest := int64(0)
	for v := range fr.Schedule.targets() {
		if v.Owner == nil || fr.now-v.heard.spokeNs > ms {
			continue
		}
		ns := v.Owner.RestNs()
		if ns == 0 || fr.now-v.heard.askedNs <= ms {
			return 0
		}
		if rest == 0 || ns < rest {
			rest = ns
		}
	}
	return rest
}
