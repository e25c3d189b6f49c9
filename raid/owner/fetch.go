package owner

import (
	"cmp"
	"math/bits"
	"slices"

	"clade/raid"
)

// reader fetches old blocks into the cache, and knows all Reads in flight: those of its fetches,
// and those that copy whole regions (fillJob).
type reader struct {
	*progress
	shards *shardMap
	cache  *cache
	code   *raid.Coder
	locks  *locks
	queue  *queue
	repair func(raid.RowKey, int) // starts the repair of a bad block
	ahead  sequences
	short  bool // no k in-sync disks are left: a resyncing disk may have what is missing
	away   awaited

	mirrored bool // all shards hold the same data: k is 1, and the volume was not forced
	runs     runs

	inFlight outs
	want     []readWant // blocks to request this turn
	stuck    []*fetch   // waiting: too few disks can be read now
	failed   []*fetch   // too few good blocks: their requests end after this turn's loops
	ending   []*readOut // answered, and being processed
	free     readFree
}

// fetch reads missing committed blocks of one row into the cache, from their own disks or rebuilt
// from k others, all as of one committed seq (A.4.6).
type fetch struct {
	row     *row
	want    raid.Roles
	more    raid.Roles // requested meanwhile
	src     raid.Roles
	bad     raid.Roles // bad blocks
	got     [][]byte
	asOf    raid.Seq
	tooNew  bool // the region of a reply had changed in place after asOf
	decode  bool
	waiting int
	tries   int
	locked  bool
	partly  bool // the other blocks cannot be read now
	unsent  bool // its Reads are still in reader.want

	scattered bool // it is read ahead through a block map: see reader.merge
	timeouts  int  // Reads that it has abandoned: see readOut.slackNs
}

// fetch starts to read the wanted blocks of a row into the cache.
func (l *reader) fetch(x *row, want raid.Roles) {
	if x.fetch != nil {
		x.fetch.more |= want
		return
	}
	x.fetch = l.free.fetch(l.shards.geo.Layout.Width())
	x.fetch.row, x.fetch.want, x.fetch.bad = x, want, l.away.bad(x.key, want, l.now)
	x.refs++
	l.plan(x.fetch)
}

// fetchForRead is fetch for one block. A long read usually wants all the data blocks of a row, so
// the block joins this turn's fetch of the row, unless that would need a new plan.
func (l *reader) fetchForRead(x *row, role int) {
	f, want := x.fetch, raid.Roles(0).With(role)
	direct := f != nil && f.unsent && f.waiting > 0 && !f.decode && !f.partly && f.asOf == l.commit
	if !direct || !l.usable(f, role) || l.away.bad(x.key, want, l.now) != 0 {
		l.fetch(x, want)
		return
	}
	f.want |= want
	f.src |= want
	l.request(f, role)
}

func (l *reader) request(f *fetch, role int) {
	f.waiting++
	f.unsent = true
	l.want = append(l.want, readWant{f: f, x: l.shards.disk(f.row.key, role), key: f.row.key, role: role})
}

// usable reports whether a fetch may read from the disk of a role.
func (l *reader) usable(f *fetch, role int) bool {
	return !f.bad.Has(role) && l.answers(l.shards.disk(f.row.key, role))
}

func (l *reader) answers(x *disk) bool { return x.readable() && x.readFailed <= l.now }

// sources returns the roles to read for a fetch, and whether the wanted blocks have to be rebuilt;
// ok is false if too few disks can be read now. Then src are the wanted roles whose own disks can
// be read: reads of these blocks need not wait.
func (l *reader) sources(f *fetch) (src raid.Roles, decode, ok bool) {
	k, width := l.shards.geo.Layout.K, l.shards.geo.Layout.Width()
	missing, direct := raid.Roles(0), raid.Roles(0)
	for role := range width {
		if f.want.Has(role) && f.row.comm[role] == nil { // otherwise a batch has installed it meanwhile
			missing = missing.With(role)
			if l.usable(f, role) {
				direct = direct.With(role)
			}
		}
	}
	if l.mirrored && direct == dataRole && missing == dataRole {
		role := l.nearestCopy(f.row.key, f.bad)
		return raid.Roles(0).With(role), role != 0, true
	}
	if direct == missing {
		return missing, false, true
	}
	have := 0
	for _, b := range f.row.comm {
		if b != nil {
			have++
		}
	}
	for distance := range Remote + 1 {
		for role := range width {
			x := l.shards.disk(f.row.key, role)
			if have < k && f.row.comm[role] == nil && x.distance == distance && l.usable(f, role) {
				src = src.With(role)
				have++
			}
		}
	}
	if have < k {
		return direct, false, false
	}
	return src, true, true
}

// plan chooses the disks to read from, as of the present commit point.
func (l *reader) plan(f *fetch) {
	src, decode, ok := l.sources(f)
	f.partly = !ok
	switch {
	case ok || src != 0:
	case l.exhausted(f):
		l.failed = append(l.failed, f)
		return
	default:
		l.stuck = append(l.stuck, f)
		return
	}
	f.src, f.decode, f.asOf, f.tooNew, f.waiting = src, decode, l.commit, false, 0
	clear(f.got)
	for role := range l.shards.geo.Layout.Width() {
		if src.Has(role) {
			l.request(f, role)
		}
	}
	if f.waiting == 0 {
		l.fetched(f)
	}
}

// exhausted reports whether every in-sync disk of the row has replied: only then is the row
// unreadable.
func (l *reader) exhausted(f *fetch) bool {
	if l.short {
		return false
	}
	for role := range l.shards.geo.Layout.Width() {
		if !f.bad.Has(role) && f.row.comm[role] == nil && l.shards.disk(f.row.key, role).inSync && !l.usable(f, role) {
			return false
		}
	}
	return true
}

// answered takes the blocks of a reply.
func (l *reader) answered(out *readOut, r *raid.DiskReply) {
	l.ending = append(l.ending, out)
	for i := range out.fetches {
		w := &out.fetches[i]
		b := r.Blocks[i]
		switch {
		case w.f == nil: // planned again, perhaps because of an earlier block
			continue
		case len(b) != raid.BlockBytes, r.R > l.commit:
			// Nothing above the commit point is ever in place, so this would never be old enough.
			w.f.bad = w.f.bad.With(w.role)
		default:
			w.f.got[w.role] = l.cache.memory.Copy(b)
		}
		if r.R > w.f.asOf {
			w.f.tooNew = true
		}
		w.f.waiting--
		if w.f.waiting == 0 {
			l.fetched(w.f)
		}
	}
	l.ending, l.free.endedOuts = l.ending[:len(l.ending)-1], append(l.free.endedOuts, out)
}

// fetched continues when all disks have replied.
func (l *reader) fetched(f *fetch) {
	x := f.row
	if f.src&f.bad != 0 {
		l.plan(f)
		return
	}
	mixed := f.decode && (f.tooNew || x.commSeq > f.asOf)
	parityOutdated := x.parityLostAt > f.asOf && x.parityLostAt <= l.commit
	if mixed || parityOutdated {
		l.again(f)
		return
	}
	if l.mirrored && f.want == dataRole && f.src > dataRole { // a copy needs no decoding
		role := bits.TrailingZeros64(uint64(f.src))
		f.got[0], f.got[role] = f.got[role], nil
	} else if f.decode {
		for role, b := range x.comm {
			if b != nil {
				f.got[role] = b
			} else if f.want.Has(role) && f.got[role] == nil {
				f.got[role] = l.cache.memory.Take()[:0]
			}
		}
		l.code.Rebuild(f.got, f.want)
		if len(x.queued) == 0 { // no write needs the row
			l.queue.scheduler.readDegraded()
		}
	}
	for role, b := range f.got {
		// A block that a batch has installed since is newer than what was read as of asOf (A.4.2).
		if b != nil && x.comm[role] == nil {
			l.cache.install(x, role, b, true)
		}
	}
	if f.partly {
		l.plan(f)
		return
	}
	l.done(f)
	for role := range l.shards.geo.Layout.Width() {
		if f.bad.Has(role) {
			l.repair(x.key, role)
		}
	}
}

// again reads at a newer seq. The third time it locks the region, so that it cannot continue
// forever.
func (l *reader) again(f *fetch) {
	f.tries++
	if f.tries < 2 || f.locked {
		l.plan(f)
		return
	}
	l.locks.lock(f.row.key.Region(), func() {
		f.locked = true
		l.plan(f)
	})
}

// done ends a fetch, and begins the next one if the row lacks more.
func (l *reader) done(f *fetch) {
	x := f.row
	x.fetch = nil
	x.refs--
	l.free.endedFetches = append(l.free.endedFetches, f)
	l.queue.dirty = true
	if f.locked {
		l.locks.unlock(x.key.Region())
	}
	var again raid.Roles
	for role := range l.shards.geo.Layout.Width() {
		if f.more.Has(role) && x.comm[role] == nil {
			again = again.With(role)
		}
	}
	if again != 0 {
		l.fetch(x, again)
	}
}

// replan plans the fetches of an unanswerable Read again.
func (l *reader) replan(out *readOut) {
	out.req = &raid.ReqRead{} // the old message may still be in flight
	if out.run != nil {
		l.runs.end(out.run)
	}
	l.ending = append(l.ending, out)
	for i := range out.fetches {
		if f := out.fetches[i].f; f != nil {
			// Replies of this plan's other sources must not mix with those of the next plan.
			l.forget(f)
			l.plan(f)
		}
	}
	l.ending, l.free.endedOuts = l.ending[:len(l.ending)-1], append(l.free.endedOuts, out)
}

// avoid reads elsewhere what would have been requested of x.
func (l *reader) avoid(x *disk) {
	for _, w := range slices.Clone(l.want) {
		if w.x == x {
			l.forget(w.f)
			l.plan(w.f)
		}
	}
}

// forget removes a fetch from every Read in flight.
func (l *reader) forget(f *fetch) {
	l.want = slices.DeleteFunc(l.want, func(w readWant) bool { return w.f == f })
	for _, r := range l.inFlight.list {
		if r.out != nil {
			r.out.forget(f)
		}
	}
	for _, out := range l.ending {
		out.forget(f)
	}
}

func (out *readOut) forget(f *fetch) {
	for i := range out.fetches {
		if out.fetches[i].f == f {
			out.fetches[i].f = nil
		}
	}
}

// retry plans again the fetches for which too few disks were readable.
func (l *reader) retry() {
	stuck := l.stuck
	l.stuck = nil
	for _, f := range stuck {
		f.want, f.more = f.want|f.more, 0 // some of it may be readable now
		l.plan(f)
	}
}

// otherSources reports whether all that a Read still has to bring can be read from other disks.
func (l *reader) otherSources(out *readOut) bool {
	if out.run != nil {
		sources := 0
		for role := range l.shards.geo.Layout.Width() {
			if l.answers(l.shards.disk(out.run.first, role)) {
				sources++
			}
		}
		return sources >= l.shards.geo.Layout.K
	}
	return !slices.ContainsFunc(out.fetches, func(w readWant) bool {
		if w.f == nil {
			return false
		}
		_, _, ok := l.sources(w.f)
		return !ok
	})
}

const (
	// gapRowsMax is how many unwanted blocks cost an SSD about as much as another Read.
	gapRowsMax = 8
	// seekGapsPerBlock limits the longer gaps of hard disks, which take memory and bandwidth.
	seekGapsPerBlock = 4
)

// merge makes Reads of what is wanted, each of neighbouring blocks of one disk and region. They are
// valid until the next call. Scattered blocks are joined across gaps. No fetch refers to a gap, so
// it does not matter whether a gap is readable or up to date.
func (l *reader) merge() []*readOut {
	want := l.want
	slices.SortFunc(want, func(a, b readWant) int { // no two are equal
		if a.x != b.x {
			return cmp.Compare(a.x.id, b.x.id)
		}
		return compareRows(a.key, b.key)
	})
	clear(l.free.merged)
	l.free.merged = l.free.merged[:0]
	var out *readOut
	spare := seekGapsPerBlock * len(want)
	for _, w := range want {
		w.f.unsent = false
		gap, joins := out.gapTo(&w)
		switch {
		case joins && (gap == 0 || (w.f.scattered && gap <= gapRowsMax)):
		case joins && w.f.scattered && w.x.drive.hard && gap <= min(seekCost, spare):
			spare -= gap
		default:
			out, gap = l.free.out(), 0
			out.x, out.ext, out.first, out.role = w.x, w.key.Extent, w.key.Block, w.role
			l.free.merged = append(l.free.merged, out)
		}
		out.fetches = append(out.fetches, make([]readWant, gap)...)
		out.fetches = append(out.fetches, w)
	}
	clear(want)
	l.want = want[:0]
	return l.free.merged
}

// gapTo reports whether a Read, which may be nil, can be extended to a block, and across how many
// others.
func (out *readOut) gapTo(w *readWant) (gap int, ok bool) {
	if out == nil {
		return 0, false
	}
	first := &out.fetches[0]
	gap = int(w.key.Block) - int(out.first) - len(out.fetches)
	return gap, gap >= 0 && w.x == out.x && w.f.asOf == first.f.asOf && w.key.Region() == first.key.Region()
}
