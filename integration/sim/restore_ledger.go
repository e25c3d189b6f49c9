package sim

import (
	"fmt"
	"slices"

	"clade/aoe/initiator"
	"clade/raid"
)

// A ledger is the load and the oracle of one volume in a run with restores. Hosts write each sector
// at most once, so a read shows whether a write has survived, even if epochs and seqs have been
// reused. Neighbouring writes share blocks and stripes, which exposes a mix of two histories.
type ledger struct {
	w        *world
	rnd      random
	vol      raid.VolumeID
	sessions []*session
	unused   []*ledgerEntry // in random order
	entries  []*ledgerEntry // in order of submission
	paused   bool
	lastNs   int64 // when the newest request began that has succeeded

	intact bool        // enough in-sync disks were not restored, or a preview has said so
	forced bool        // an operator has kept the copy that a preview has promised
	fork   *ledgerFork // nil: every acknowledged write must survive
}

// ledgerFork divides the writes at a restore that may have lost some.
type ledgerFork struct {
	imageNs    int64      // of the oldest image: both histories have the writes before it
	staleAt    []raid.Seq // except for those after these batches, which stale disks had missed
	recentNs   int64      // floors reveal an image that lacks an earlier write
	restoredNs int64
	metNs      int64 // from then on, the nodes can reach all evidence

	// The evidence: a disk knows this commit point, and a Raft log the writes up to that time.
	commit     raid.Seq
	recordedNs int64
	known      map[*hostDisk]raid.Seq // each disk's commit point; it counts once its machine starts
	unreached  map[*host]raid.Seq     // these count once the machine rejoins, or takes part in a recovery

	keptFromNs int64 // no operator has discarded the writes that were sent since
}

// required reports whether a read that begins now must return a write.
func (l *ledger) required(e *ledgerEntry) bool {
	switch f := l.fork; {
	case e.ackedNs == forever:
		return false
	case f == nil || (e.ackedNs < f.imageNs && !l.missedByImage(e)):
		return true
	case l.w.sched.nowNs < f.metNs:
		return false
	case e.ackedNs <= f.restoredNs:
		return e.commit <= f.commit || e.ackedNs <= f.recordedNs
	default:
		return e.sentNs > f.keptFromNs
	}
}

// missedByImage reports whether a restored disk was stale when a write was acknowledged, and still
// when its image was taken. The write then counts like one that followed the image.
func (l *ledger) missedByImage(e *ledgerEntry) bool {
	missed := len(l.fork.staleAt) > 0 && e.commit > slices.Min(l.fork.staleAt)
	return l.w.history.exempt.when(staleImage, missed && e.ackedNs > l.fork.recentNs)
}

// discardOriginal notes that an operator gives up the writes between the images and the restore.
func (l *ledger) discardOriginal() {
	l.fork.commit, l.fork.recordedNs = 0, 0
	clear(l.fork.unreached)
	l.intact = false
}

// discardRestored notes that an operator gives up the writes since the restore.
func (l *ledger) discardRestored() { l.fork.keptFromNs = l.w.sched.nowNs }

// ledgerEntry is a range of sectors, and the only write to it.
type ledgerEntry struct {
	lba, sectors, value uint64

	sentNs, ackedNs int64    // ackedNs is forever until then
	commit          raid.Seq // at least the seq of its last batch; only valid before the restore
}

func (e *ledgerEntry) String() string {
	return fmt.Sprintf("write %s to lba %d+%d (acknowledged at %.3f s, commit point %d)",
		valueName(e.value), e.lba, e.sectors, float64(e.ackedNs)/1e9, e.commit)
}

// ledgerThinkNs is long, because these runs last about a minute.
const ledgerThinkNs = 150 * ms

func (w *world) startLedger(v volumeShape) *ledger {
	l := &ledger{w: w, rnd: newRandom(w.shape.seed, fmt.Sprint("ledger", v.slot)),
		vol: w.newestState().Slot(v.slot).ID()}
	for lba, end := uint64(0), uint64(v.sizeMiB)<<20/sectorBytes; lba < end; {
		sectors := pick[uint64](l.rnd, 1, 1, 2, 4, 8)
		if l.rnd.chance(0.005) {
			sectors = streamSectors
		}
		l.unused = append(l.unused, &ledgerEntry{lba: lba, sectors: min(sectors, end-lba), ackedNs: forever})
		lba += sectors
	}
	l.rnd.Shuffle(len(l.unused), func(i, j int) { l.unused[i], l.unused[j] = l.unused[j], l.unused[i] })
	for _, c := range w.clients {
		s := c.sessions[position(v.slot)]
		s.stopped = true // it has no random load
		l.sessions = append(l.sessions, s)
		l.work(s)
	}
	return l
}

// work lets a host read and write, one request at a time.
func (l *ledger) work(s *session) {
	l.w.sched.after(l.rnd.delay(ledgerThinkNs), func() { l.work(s) })
	switch {
	case l.paused || len(s.out) > 0:
	case len(l.entries) == 0 || (len(l.unused) > 0 && l.rnd.chance(0.5)):
		l.write(s)
	default:
		e := pick(l.rnd, l.entries...)
		required := l.required(e)
		op := s.readOf(e.lba, e.sectors)
		l.submit(s, op, func() {
			if !l.holds(op.Data, e) && required && l.required(e) {
				l.w.fail("volume %d: host %d reads older data than %s", l.vol, s.c.index, e)
			}
		})
	}
}

func (l *ledger) write(s *session) {
	e := l.unused[0]
	l.unused, l.entries = l.unused[1:], append(l.entries, e)
	op := s.writeOf(e.lba, e.sectors)
	e.sentNs, e.value = l.w.sched.nowNs, readSector(op.Data, uint64(position(s.vol.slot)), e.lba)
	l.submit(s, op, func() {
		e.ackedNs = l.w.sched.nowNs
		for _, h := range l.w.hosts {
			if h.proc != nil && h.proc.judged() {
				l.w.checks.owner(h.proc)
			}
		}
		e.commit = raid.Seq(len(l.w.checks.committed[l.vol]))
	})
}

func (l *ledger) submit(s *session, op *initiator.Op, succeeded func()) {
	sentNs := l.w.sched.nowNs
	s.then = func() {
		if op.Err != nil {
			l.w.fail("volume %d: a %s of lba %d fails: %v", l.vol, op.Kind, op.LBA, op.Err)
		}
		l.lastNs = max(l.lastNs, sentNs)
		succeeded()
	}
	s.begin(op)
}

// holds reports whether the sectors of an entry have its value. Any other sector must be zeros.
func (l *ledger) holds(data []byte, e *ledgerEntry) bool {
	all := true
	for i := range e.sectors {
		value := readSector(data[i*sectorBytes:], uint64(position(l.sessions[0].vol.slot)), e.lba+i)
		if value != e.value && value != 0 {
			l.w.fail("volume %d: sector %d has %s, which nobody wrote there", l.vol, e.lba+i, valueName(value))
		}
		all = all && value == e.value
	}
	return all
}

// awaitWrite waits until a write that begins from now on is acknowledged.
func (l *ledger) awaitWrite() {
	first := len(l.entries)
	l.w.await("a write is acknowledged", 30*second, func() bool {
		return slices.ContainsFunc(l.entries[first:], func(e *ledgerEntry) bool { return e.ackedNs < forever })
	})
}

// audit reads the whole volume, which must have every required write. All ledgers must be paused.
func (l *ledger) audit() {
	l.w.idle()
	s := pick(l.rnd, l.sessions...)
	op := s.readOf(0, uint64(s.vol.sizeMiB)<<20/sectorBytes)
	l.submit(s, op, func() {})
	l.w.idle()
	for _, e := range slices.Concat(l.entries, l.unused) {
		if !l.holds(op.Data[e.lba*sectorBytes:], e) && l.required(e) {
			l.w.fail("volume %d has lost %s", l.vol, e)
		}
	}
}
