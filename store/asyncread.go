package store

import (
	"cmp"
	"slices"

	"clade/raid"
	"clade/store/device"
)

// pendingRead is a Read request whose data the device is reading.
type pendingRead struct {
	io      device.Read // its Context points back here
	req     *raid.ReqRead
	loan    *raid.Loan // the loan behind P; nil: a reply refers to it
	written uint64     // pages of checksums until it began
	beganNs int64
	alone   bool // no other read was in flight when it began
	passed  bool // something was written there since, so the data may be old
}

const (
	// A holder in a hurry executes all Reads up to readNowBytesMax, and longNowBytesMax of longer
	// ones in each call. It leaves the rest to a goroutine that may take its time.
	readNowBytesMax = 64 << 10
	longNowBytesMax = 2 << 20

	streamBytesMin   = 64 << 10 // such reads bypass the page cache: caching them would read them twice
	onceReadBitsMax  = 1 << 25  // 4 MiB for 128 GiB
	onceReadBitsWord = 64
)

// reader executes Reads, and holds those that were left to the device.
type reader struct {
	dev   device.Device
	super *super
	pages *checksums
	left  *deferredWork
	cache int64              // bytes of the device that the kernel should be able to cache
	async device.AsyncReader // nil: the device does not read by itself
	bell  int
	under int
	next  []*device.Read     // to be started at the end of this Step
	begun []*pendingRead     // started, and not executed yet
	ended []*device.Read     // to be executed
	free  []*pendingRead     // for reuse
	again []raid.DiskRequest // to be executed by a goroutine that may wait
	wait  bool               // set while such a one is being executed
	late  bool               // the current Read arrived before requests that were executed already
	have  *pendingRead       // data that were read for the current Read; nil: none
	once  onceRead

	streams streamReads
	queue   readQueue

	slices [][]byte // for the blocks of the next answers
	bad    uint64   // blocks that were missing in replies
	why    string   // what is wrong with the first one that is missing in the reply to the current Read
	blind  blindness
	lent   *raid.Loan // pooled buffer behind the current Read reply, or nil
}

// ReadAsync lets the device read asynchronously if it can, and signal the eventfd bell at the end; then call EndReads. Call ReadAsync before the first
// Step.
func (d *Disk) ReadAsync(bell int) {
	if dev, ok := d.dev.(device.AsyncReader); ok && !device.InMemory(d.dev) {
		d.reads.async, d.reads.bell = dev, bell
		d.reads.queue.depth.limit = readDepthStart
	}
}

// kept returns n bytes at off if the page cache has them, otherwise nil. It is called for places that the device read by itself not long ago, as
// these are wanted often. Asking makes the kernel read them into its cache for the next time (Linux 5.10); this time the device is faster.
func (a *reader) kept(off int64, n int) *raid.Loan {
	if a.async == nil || a.wait || a.have != nil || a.streams.current || !a.once.has(off) || a.mustQueue(off) {
		return nil
	}
	loan := Lend(n)
	if !device.ReadCached(a.dev, loan.Bytes, off) {
		loan.Done()
		return nil
	}
	return loan
}

// mayLeave reports whether the current Read may be left to the device.
func (a *reader) mayLeave() bool {
	return a.async != nil && !a.wait && a.have == nil
}

// leave lets the device read n bytes at off for r. It returns false if that is not possible or not worthwhile.
func (a *reader) leave(r *raid.ReqRead, off int64, n int) bool {
	if !a.mayLeave() {
		return false
	}
	if !a.late {
		a.pages.vols.load.Reads++
	}
	if a.mustQueue(off) {
		if a.late {
			a.queue.resumed = append(a.queue.resumed, r)
		} else {
			a.queue.push(r)
		}
		return true
	}
	a.pages.vols.load.count(1, int64(n))
	if off < a.super.dataOffset(0) {
		a.pages.countMisses(1)
	}
	loan := Lend(n)
	if !a.streams.current {
		a.once.add(off, a.dev.Size(), a.cache)
	}
	if len(a.free) == 0 {
		a.free = append(a.free, &pendingRead{})
	}
	last := len(a.free) - 1
	x := a.free[last]
	a.free = a.free[:last]
	*x = pendingRead{req: r, loan: loan, written: a.pages.written, beganNs: a.pages.nowNs,
		alone: a.under+len(a.next) == 0}
	x.io = device.Read{P: loan.Bytes, Off: off, Context: x}
	a.next = append(a.next, &x.io)
	a.queue.depth.bytes += len(x.io.P)
	return true
}

// prefetch lets the device start reading for several Reads at once, which are then executed one after the other. Errors in a request are found when
// it is executed.
func (a *reader) prefetch(vols *volumes, reqs []raid.DiskRequest) {
	if len(reqs) < 2 || a.left.hurried {
		return
	}
	for _, r := range reqs {
		r, ok := r.(*raid.ReqRead)
		if !ok || r.Count == raid.BlocksPerRegion {
			continue
		}
		v := vols.find(r.Vol)
		if v == nil {
			continue
		}
		id := blockID{r.Gen, r.Extent, r.First}
		chunk, block, ok := v.chunkOf(id)
		if !ok || uint64(block)+uint64(r.Count) > raid.BlocksPerRegion || a.mayLeave() {
			continue
		}
		if p := a.pages.cached(chunk, id.page(v.id)); p != nil && p.has(block) && v.newest(id, r.S) == nil {
			device.Prefetch(a.dev, a.super.blockOffset(chunk, block), int64(r.Count)*raid.BlockBytes)
		}
	}
}

// got returns the n bytes at off if they were read for the current Read.
func (a *reader) got(off int64, n int) []byte {
	if a.have == nil || a.have.passed || off < a.have.io.Off || off+int64(n) > a.have.io.Off+int64(len(a.have.io.P)) {
		return nil
	}
	at := off - a.have.io.Off
	return a.have.io.P[at : at+int64(n) : at+int64(n)]
}

// pass notes that sorted blocks were written in place. Data that were read there meanwhile may be older, and no checksum tells (B: C33).
func (a *reader) pass(puts []put) {
	for _, x := range a.begun {
		i, _ := slices.BinarySearchFunc(puts, x.io.Off, func(q put, off int64) int { return cmp.Compare(q.off, off) })
		x.passed = x.passed || (i < len(puts) && puts[i].off < x.io.Off+int64(len(x.io.P)))
	}
}

// passed is like pass for n bytes that were written beside the journal.
func (a *reader) passed(off int64, n int) {
	for _, x := range a.begun {
		x.passed = x.passed || off < x.io.Off+int64(len(x.io.P)) && x.io.Off < off+int64(n)
	}
}

// gotPage returns a region's checksums if that needs no waiting: the page cache has them, or they
// were read for the current Read and are still current.
func (a *reader) gotPage(s *shard, id pageID) *page {
	chunk := s.at(id.region)
	off := a.super.pageOffset(chunk, 0)
	if loan := a.kept(off, 2*pageBytes); loan != nil {
		a.pages.adoptRun(loan.Bytes, s, id, a.pages.written)
		loan.Done()
	} else if a.have != nil && a.have.io.Off == off {
		a.pages.adoptRun(a.have.io.P, s, id, a.have.written)
	}
	return a.pages.cached(chunk, id)
}

// mustQueue reports whether a read at off has to wait before the device gets it: enough reads are
// in flight, or one of them is bringing these checksums.
func (a *reader) mustQueue(off int64) bool {
	if a.atDepth() || off >= a.super.dataOffset(0) {
		return a.atDepth()
	}
	brings := func(r *device.Read) bool { return r.Off <= off && off < r.Off+int64(len(r.P)) }
	return slices.ContainsFunc(a.next, brings) ||
		slices.ContainsFunc(a.begun, func(x *pendingRead) bool { return brings(&x.io) })
}

// depth returns how many reads the device may have in flight.
func (a *reader) depth() int {
	if a.pages.vols.hardDisk {
		return hardDiskDepth
	}
	return a.queue.depth.limit
}

func (a *reader) atDepth() bool {
	long := !a.pages.vols.hardDisk && a.queue.depth.bytes >= a.depth()*readSlotBytes
	return long || a.under+len(a.next) >= a.depth()
}

// measure takes a read that has succeeded.
func (a *reader) measure(x *pendingRead) {
	nowNs, wanted := a.pages.nowNs, a.queue.len() > 0
	if a.queue.depth.ended(nowNs-x.beganNs, x.alone, wanted) && wanted {
		a.pages.vols.load.saturated(nowNs)
	}
}

// streamReads recognizes the Reads of sequential streams, including the short ones at the edges of
// regions and of the owner's read-ahead.
type streamReads struct {
	after   [8]uint64 // the chunks that follow those of the latest long Reads
	next    int
	current bool // the current Read belongs to a stream
}

func (s *streamReads) note(chunk uint64, blocks uint32) {
	long := blocks*raid.BlockBytes >= streamBytesMin
	known := slices.Contains(s.after[:], chunk+1)
	s.current = long || known || (chunk > 0 && slices.Contains(s.after[:], chunk))
	if long && !known {
		s.after[s.next] = chunk + 1
		s.next = (s.next + 1) % len(s.after)
	}
}

// start starts the reads that were left to the device.
func (a *reader) start() {
	if len(a.next) == 0 {
		return
	}
	if a.pages.vols.hardDisk {
		slices.SortStableFunc(a.next, func(x, y *device.Read) int { return cmp.Compare(x.Off, y.Off) })
	}
	n := a.async.StartReads(a.next, a.bell)
	a.under += n
	for _, r := range a.next[:n] {
		a.begun = append(a.begun, r.Context.(*pendingRead))
	}
	for _, r := range a.next[n:] {
		x := r.Context.(*pendingRead)
		a.queue.depth.bytes -= len(r.P)
		x.loan.Done()
		a.again = append(a.again, x.req)
	}
	if clear(a.next); n == 0 && a.under == 0 {
		a.async = nil
	}
	a.next = a.next[:0]
}

// Reading reports whether the device has reads in flight.
func (d *Disk) Reading() bool { return d.reads.under > 0 }

// EndReads executes the Reads whose data the device has read, and those that were left over, and returns the replies. A holder in a hurry leaves those
// that take long.
func (d *Disk) EndReads() []raid.DiskReply {
	out := d.endReads(d.out.free())
	if !d.left.hurried {
		d.readAgainNow()
	}
	return d.out.with(out)
}

func (d *Disk) endReads(out []raid.DiskReply) []raid.DiskReply {
	a := &d.reads
	if a.under > 0 {
		was := len(a.ended)
		a.ended = a.async.EndedReads(a.ended)
		a.under -= len(a.ended) - was
		for _, r := range a.ended[was:] {
			a.queue.depth.bytes -= len(r.P)
		}
	}
	left := a.ended[:0]
	a.late = true
	longBytes := 0
	for _, r := range a.ended {
		x := r.Context.(*pendingRead)
		if d.left.hurried && len(x.io.P) > readNowBytesMax {
			copying := x.req.Count == raid.BlocksPerRegion // hosts must not wait for a resync or a scrub
			if copying || longBytes+len(x.io.P) > longNowBytesMax {
				left = append(left, r)
				continue
			}
			longBytes += len(x.io.P)
		}
		if a.have = x; x.io.Err == nil {
			a.measure(x)
			out = d.step(out, x.req)
		}
		if a.have = nil; x.io.Err != nil || d.left.waits {
			d.left.waits = false
			a.again = append(a.again, x.req)
		}
		a.giveBack(x)
	}
	out = d.resumeReads(out)
	a.late = false
	clear(a.ended[len(left):])
	a.ended = left
	a.start()
	return out
}

// giveBack keeps a pendingRead for reuse.
func (a *reader) giveBack(x *pendingRead) {
	if x.loan != nil {
		x.loan.Done()
	}
	last := len(a.begun) - 1
	a.begun[slices.Index(a.begun, x)], a.begun[last] = a.begun[last], nil
	a.begun = a.begun[:last]
	*x = pendingRead{}
	a.free = append(a.free, x)
}

// readAgainNow executes the Reads for which the device's data were outdated.
func (d *Disk) readAgainNow() {
	a := &d.reads
	reqs := a.again
	a.again, a.wait, a.late = nil, true, true
	a.prefetch(&d.vols, reqs) // there may be many, for which the device's queue had no room
	for _, r := range reqs {
		out := d.step(nil, r) // step may append to ready itself
		d.out.ready = append(d.out.ready, out...)
	}
	a.wait, a.late = false, false
}

// changed returns the newest change after r.S, up to limit, of a late Read's blocks that its region's checksums do not show; 0: there is none.
func (v *volume) changed(r *raid.ReqRead, limit raid.Seq) (newest raid.Seq) {
	if v.filledTo > r.S {
		newest = v.filledTo
	}
	for no := r.First; no < r.First+r.Count; no++ {
		v.overlay.each(blockID{r.Gen, r.Extent, no}, func(im image) {
			if im.rec.Seq > r.S && im.rec.Seq <= limit {
				newest = max(newest, im.rec.Seq)
			}
		})
	}
	return newest
}

// onceRead remembers which places were read past the page cache, until it is half full or there are more than the cache could hold. It has a bit for
// each place, or for several.
type onceRead struct {
	bits []uint64
	n    int
}

func (o *onceRead) at(off int64) (word int, bit uint64) {
	i := int(off / pageBytes % int64(len(o.bits)*onceReadBitsWord))
	return i / onceReadBitsWord, 1 << (i % onceReadBitsWord)
}

func (o *onceRead) has(off int64) bool {
	if o.bits == nil {
		return false
	}
	word, bit := o.at(off)
	return o.bits[word]&bit != 0
}

// add notes a place on a device of `size` bytes, of which the page cache can hold `kept`.
func (o *onceRead) add(off, size, kept int64) {
	if o.bits == nil {
		o.bits = make([]uint64, min(size/pageBytes, onceReadBitsMax)/onceReadBitsWord+1)
	}
	if o.n++; int64(o.n) > min(int64(len(o.bits))*onceReadBitsWord/2, kept/pageBytes) {
		clear(o.bits)
		o.n = 1
	}
	word, bit := o.at(off)
	o.bits[word] |= bit
}
