package front

import (
	"bytes"
	"slices"

	"clade/aoe"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
	"clade/raid/rule"
)

// A volume's limit holds frames back before they are admitted. To the owner they have not arrived
// yet: no barrier and no takeover waits for them, and whether their host may still write is checked
// again when their turn comes. They leave in the order of their arrival, and no later read or write
// overtakes them, so a late copy of a write can undo no newer one. The frames of an owner that ends
// are dropped, and their hosts repeat them.

const (
	// limitCreditNs is how much unused time a volume may save up. It makes up for turns that come
	// late, and is the only way in which a rate can exceed its limit.
	limitCreditNs = 40 * ms
	// limitPauseNs is the shortest wait. Frames then leave in groups, whose writes share a batch as
	// they would without a limit. One by one, they would cost the disks and the other volumes
	// several times as much.
	limitPauseNs = 10 * ms

	heldBytesMax   = 16 << 20 // of one volume
	heldBytesLeast = 1 << 10  // that a frame counts as

	requestBytesMax = 256 << 10 // of consecutive frames that count as one request
	smallSectors    = 2         // of a full frame at MTU 1500
)

// budget is a pair of token buckets, each kept as the time up to which it is spent.
type budget struct {
	limit          membership.Limit
	opsNs, bytesNs int64
	runs           [8]run // the requests that were seen last
	oldest         int    // index into runs
}

// run is a host's request that may continue in the next frame. AoE does not mark the end of a
// request, but all its other frames are full.
type run struct {
	src   aoe.MAC
	kind  aoe.ActionKind
	next  uint64 // sector
	bytes int
}

// dueNs returns from when on the next frame may pass.
func (b *budget) dueNs() int64 { return max(b.opsNs, b.bytesNs) }

// spend pays for a frame that passes now. full is the number of sectors of the volume's largest
// frames.
func (b *budget) spend(nowNs int64, r *aoe.Request, act *aoe.Action, full int) {
	if act.Kind == aoe.ActionFlush {
		return
	}
	src, size := r.Src, 0
	switch {
	case len(act.Data) > len(r.Frame): // a trim carries no data, and changes only the block map
		size = raid.SectorBytes
	case act.Kind == aoe.ActionRead || act.Kind == aoe.ActionWrite || act.Kind == aoe.ActionVerify:
		size = act.Sectors * raid.SectorBytes
	}
	if b.limit.MBps > 0 {
		b.bytesNs = max(b.bytesNs, nowNs-limitCreditNs) + int64(float64(size)*1000/b.limit.MBps)
	}
	if b.limit.IOPS == 0 {
		return
	}
	now := run{src, act.Kind, act.LBA, 0}
	i := slices.IndexFunc(b.runs[:],
		func(r run) bool { return r.src == src && r.kind == act.Kind && r.next == act.LBA })
	if i >= 0 {
		now, b.runs[i] = b.runs[i], run{}
	} else {
		b.opsNs = max(b.opsNs, nowNs-limitCreditNs) + second/int64(b.limit.IOPS)
	}
	now.next, now.bytes = now.next+uint64(act.Sectors), now.bytes+size
	if size > 0 && (act.Sectors >= full || act.Sectors == smallSectors) && now.bytes < requestBytesMax {
		if i < 0 {
			i, b.oldest = b.oldest, (b.oldest+1)%len(b.runs)
		}
		b.runs[i] = now
	}
}

// heldFrame is a request that waits for the limit. Like a token, it stands for its repeats too, and
// has the header of the newest.
type heldFrame struct {
	earlyFrame
	firstNs int64
	before  []sentBefore

	from, to uint64 // the sectors of a write
}

// heldKey is what a request and its repeats have in common, besides their data: the source and the
// ATA registers.
type heldKey [18]byte

func heldKeyOf(frame []byte) (k heldKey) {
	copy(k[:6], frame[6:12])
	copy(k[6:], frame[aoe.HeaderBytes:aoe.ATAHeaderBytes])
	return k
}

func (h *heldFrame) src() aoe.MAC { return aoe.MAC(h.data[6:12]) }

func (h *heldFrame) size() int { return max(len(h.data), heldBytesLeast) }

// limiter is a volume's limit, and the requests that wait for it.
type limiter struct {
	budget
	held     []*heldFrame // in the order of their arrival
	newest   map[heldKey]*heldFrame
	each     map[aoe.MAC]int
	bytes    int
	pausedNs int64 // when the present wait began

	delayed, delayedNs uint64 // requests that have waited, and for how long together
}

// on reports whether requests have to go through the limiter. After a limit has ended they do until
// none waits.
func (l *limiter) on() bool { return l.limit != (membership.Limit{}) || len(l.held) > 0 }

// follow takes the volume's limit. What was spent under another one is forgotten.
func (l *limiter) follow(limit membership.Limit) {
	if limit != l.limit {
		l.budget = budget{limit: limit}
	}
}

// nextNs returns when the next requests may leave; 0: none waits.
func (l *limiter) nextNs() int64 {
	if len(l.held) == 0 {
		return 0
	}
	return max(l.dueNs(), l.pausedNs+limitPauseNs)
}

// drop forgets the waiting requests of the hosts that match.
func (l *limiter) drop(matches func(aoe.MAC) bool) {
	l.held = slices.DeleteFunc(l.held, func(h *heldFrame) bool {
		if !matches(h.src()) {
			return false
		}
		l.forget(h)
		return true
	})
}

// clear forgets all waiting requests.
func (l *limiter) clear() { l.held, l.newest, l.each, l.bytes = nil, nil, nil, 0 }

// forget takes a request that leaves the queue out of the indexes.
func (l *limiter) forget(h *heldFrame) {
	if k := heldKeyOf(h.data); l.newest[k] == h {
		delete(l.newest, k)
	}
	l.each[h.src()]--
	if l.each[h.src()] == 0 {
		delete(l.each, h.src())
	}
	l.bytes -= h.size()
}

// joins reports whether a frame repeats a request that waits, and then shares its answer, like
// Front.repeats. A repeat costs nothing: otherwise a host whose time-out is shorter than the wait
// would spend its limit on copies.
func (l *limiter) joins(nowNs int64, f *SANFrame, act *aoe.Action) bool {
	h := l.newest[heldKeyOf(f.Data)]
	if h == nil || nowNs-h.firstNs < repeatNs || rule.Off("LIMIT_REPEATS") {
		return false
	}
	if len(f.Data) > len(act.Data) && !bytes.HasPrefix(h.data[aoe.ATAHeaderBytes:], act.Data) {
		// A request for zeros has none in its frame.
		return false
	}
	if act.Kind == aoe.ActionWrite && l.overwritten(h) {
		return false // it may be a new write of the same data, which has to come last
	}
	if was := aoe.ATAHeader(h.data); was != aoe.ATAHeader(f.Data) {
		h.before = slices.DeleteFunc(h.before, func(c sentBefore) bool { return nowNs-c.rxNs > IntakeAgeNs })
		if len(h.before) == beforeMax {
			return false
		}
		h.before = append(h.before, sentBefore{h.path, h.rxNs, was})
	}
	h.path, h.rxNs = uint8(f.Path), f.RxNs
	copy(h.data, f.Data[:aoe.ATAHeaderBytes])
	return true
}

// overwritten reports whether another write to some of its sectors waits behind a write.
func (l *limiter) overwritten(h *heldFrame) bool {
	for _, x := range slices.Backward(l.held) {
		if x == h {
			break
		}
		if x.from < h.to && h.from < x.to {
			return true
		}
	}
	return false
}

// hold puts a frame at the end of the queue.
func (l *limiter) hold(nowNs int64, f *SANFrame, act *aoe.Action) {
	if l.newest == nil {
		l.newest, l.each = map[heldKey]*heldFrame{}, map[aoe.MAC]int{}
	}
	if len(l.held) == 0 {
		l.pausedNs = nowNs
	}
	h := &heldFrame{earlyFrame: earlyFrame{uint8(f.Path), f.RxNs, bytes.Clone(f.Data)}, firstNs: nowNs}
	if act.Kind == aoe.ActionWrite {
		h.from, h.to = act.LBA, act.LBA+uint64(act.Sectors)
	}
	l.held, l.newest[heldKeyOf(h.data)] = append(l.held, h), h
	l.each[h.src()]++
	l.bytes += h.size()
}

// take passes a request of a volume with a limit to the owner, or queues it.
func (l *limiter) take(fr *Front, v *Volume, r *aoe.Request, f *SANFrame, act *aoe.Action) {
	row := *fr.tokens.tags.of((*aoe.ATAHeader)(f.Data))
	admitted := row != 0 && fr.tokens.rows[row-1].v == v &&
		heldKeyOf(fr.tokens.rows[row-1].header[:]) == heldKeyOf(f.Data)
	switch mine := l.each[r.Src]; {
	case admitted && fr.repeats(row, v, f, act) || l.joins(fr.now, f, act):
		fr.Stats.Repeats++
		fr.Clients.slots.at(v.Conf.Slot).resent(r.Src)
	case (len(l.held) == 0 || rule.Off("LIMIT_OVERTAKES")) && l.dueNs() <= fr.now:
		l.spend(fr.now, r, act, int(v.target.Identity.SectorCount))
		fr.submit(v, r, f, act)
	case mine >= v.framesMax() || l.bytes >= heldBytesMax ||
		mine >= int(v.target.Identity.BufCount) && l.bytes >= heldBytesMax/2:
		fr.Stats.DropInitiator++
	default:
		l.hold(fr.now, f, act)
	}
}

// release passes the waiting requests whose time has come to the owner, or all of them. It reports
// whether there were any.
func (l *limiter) release(fr *Front, v *Volume, all bool) (some bool) {
	switch {
	case len(l.held) == 0 || fr.InDoubt():
		return false
	case !v.Serving() || !fr.lease.Valid(fr.now): // as with the owner's queue (A.4.1)
		l.clear()
		return false
	case fr.now < l.nextNs() && !all:
		return false
	}
	for l.pausedNs = fr.now; len(l.held) > 0 && (all || l.dueNs() <= fr.now); some = true {
		h := l.held[0]
		l.held[0], l.held = nil, l.held[1:]
		l.forget(h)
		l.delayed, l.delayedNs = l.delayed+1,
			l.delayedNs+uint64(fr.now-h.firstNs) //nolint:gosec // time does not go back
		l.admit(fr, v, h)
	}
	return some
}

// admit passes a request that has waited to the owner.
func (l *limiter) admit(fr *Front, v *Volume, h *heldFrame) {
	var r aoe.Request
	if h.rxNs < fr.doubt.notBefore || aoe.ParseRequest(h.data, &r) != nil {
		fr.Stats.DropOld++
		return
	}
	act := fr.wanted(v, &r, int(h.path))
	if act.Kind == aoe.ActionReply || act.Kind == aoe.ActionDrop { // its host hears why when it repeats the request
		fr.Stats.DropOther++
		return
	}
	l.spend(fr.now, &r, &act, int(v.target.Identity.SectorCount))
	queued := v.queued[r.Src]
	fr.submit(v, &r, &SANFrame{Path: int(h.path), RxNs: h.rxNs, Data: h.data}, &act)
	if row := *fr.tokens.tags.of((*aoe.ATAHeader)(h.data)); v.queued[r.Src] > queued && row != 0 {
		// The latencies tell how well the cluster works, so they leave out the wait.
		t := &fr.tokens.rows[row-1]
		t.rxNs, t.before = fr.now, h.before
	}
}

// Throttle says how much the volume's limit has held back in this process.
func (v *Volume) Throttle(nowNs int64) wire.Throttle {
	l := &v.limiter
	return wire.Throttle{Waiting: len(l.held), Delayed: l.delayed, DelayedNs: l.delayedNs,
		Lately: len(l.held) > 0 || l.delayed > 0 && nowNs-l.pausedNs < second}
}
