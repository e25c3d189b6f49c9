package owner

import (
	"cmp"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
)

// A migration moves shards to other disks while hosts read and write. Evacuation, rebalancing and a
// rebuild without a spare all use it.
//
// Each migrating shard gets an empty destination shard on its new disk. From the next epoch on,
// every batch of writes goes to both shards, while the owner copies the older blocks. It locks one
// region against writes, reads it from the source shard, or reconstructs it from k others, and
// writes it durably to the destination with a Fill. Regions that were never written are skipped.
// When all are copied, the owner hands the volume off to itself, and the next epoch begins with the
// cutover: each destination shard replaces its source. The source is deleted only once that epoch
// is active.
//
// Until then nothing depends on a destination shard. So the volume keeps its redundancy throughout,
// and a migration can be cancelled. The placement changes only between epochs, so no owner sees it
// change. membership/migration.go has the steps in Raft.
//
// These invariants hold. Comments and mutation tests refer to the label after each rule.
//
// At the cutover, a destination shard has everything that its source has:
//
//   - Every batch goes to the destination shards too, or a region would become outdated after it
//     was copied (T1).
//   - The progress in Raft, Volume.Copied, counts only regions whose Fill was acknowledged. The
//     next owner continues there, and a Fill in flight may be lost (T2).
//   - There is no cutover before all regions are copied (T3), nor while the volume depends on a
//     copy that a volatile cache may lose (cutover.go).
//   - A disk that has missed batches resyncs its destination shards like its other shards (T4).
//   - A region that cannot be read or reconstructed is retried forever, and its source stays. A
//     block is marked as lost on the destination only if all disks answer, and the source has lost
//     it permanently. No migration is cancelled while the volume has too few disks without its
//     destination shards (T14).
//
// A migration never lowers the redundancy:
//
//   - A destination shard is never read, and does not count towards the k shards that an extent
//     needs (T5).
//   - Its disk has no other shard of the extent, and its failure domain has at most the source. The
//     disk counts as in use as soon as the migration is planned (T13).
//   - The new epoch begins only if all destination disks answer within 0.3 s. Otherwise the
//     previous placement is restored, so that no complete shard is discarded for one on a disk that
//     has just died (T7).
//
// Takeovers stay correct although the set of disks changes:
//
//   - Only an active owner's own handoff causes a cutover, never a takeover. Otherwise the new
//     owner might fence none of the disks that a paused owner knows, and these would still confirm
//     that owner's epoch (T6).
//   - Likewise, a disk that joins a volume is fenced for the current epoch when it creates its
//     shards (T12).
//   - A takeover expects a batch only from disks that belonged to the volume when the batch's epoch
//     began. A disk that has left and joined again counts as in sync without the earlier batches,
//     and would make the takeover discard an acknowledged write (T9).
//
// A cluster that is recovered from older metadata does not destroy migrated data:
//
//   - No migration begins before more disks than may fail have a metadata backup that knows it.
//     Otherwise no surviving state might say where the data is (T10).
//   - The on-disk in-sync lists name the last completed migration and the running one, so a
//     recovery can tell that its placement is outdated (T11).
//   - A disk deletes no shard for a state that is older than the last epoch in which the disk was
//     started. A missing shard is only reported while a takeover fences the disk, and becomes
//     permanent damage when an epoch starts (T8).
//
// Adding parity needs no destination shards, because a row's first parities do not depend on how
// many follow. The new shards are stored on disks that join the volume as entirely stale, so a
// resync fills them (T15). For a change of layout, see recoder.

// migrator copies migrating shards to their destination shards, region by region, while the volume
// is served. The destination shards get all new writes as well, so nothing has to be copied twice.
// Regions count as in Volume.Copied.
type migrator struct {
	destinations []raid.DestShard
	ends         []uint32         // by destination shard: the number after its last region
	next         uint32           // the first region that was not looked at
	pending      []*pendingRegion // earlier regions that have yet to be copied, or copied again, in order
	table        regionTable

	proposedNs int64 // when the progress was last proposed
	hasData    bool  // a region was copied, perhaps by another owner
	settling   settling

	recoder *recoder // copies instead if the layout changes; destinations is then nil
}

// pendingRegion is a region that has to be copied.
type pendingRegion struct {
	no    uint32
	to    raid.DiskID
	key   raid.RegionKey
	last  raid.Seq // when the region changed last, before the copying began
	job   *fillJob // nil: it is to be copied at dueNs
	dueNs int64
	fails int // in a row

	corrupt bool // the source shard has last answered with raid.ReadCorrupt

	recode *recodeJob // with another layout, instead of job
}

const (
	pendingRegionsMax = 64          // while this many regions wait for a retry, no further copy begins
	progressEveryNs   = 10 * second // another owner repeats at most what was copied in this time
	recopyAfterNs     = second      // doubles with each failure, up to a minute: the region is locked meanwhile
	failuresReported  = 5           // consecutive failures (half a minute) after which status reports them

	failuresConfirmLoss = failuresReported - 1 // consecutive failures after which corrupt blocks count as lost
)

var moveRetries = backoff.New(recopyAfterNs, 64*recopyAfterNs)

// newMigrator returns nil if the volume has no destination shards to fill.
func newMigrator(v *raid.Volume) *migrator {
	if len(v.Dests) == 0 || v.Swapped {
		return nil
	}
	m := &migrator{destinations: v.Dests, next: v.Copied, hasData: v.Copied > 0 || v.Recodes()}
	n := uint32(0)
	for i := 0; i < len(v.Dests); i += v.Recoding.GroupSize() {
		n += v.Dests[i].MiB(v)
		m.ends = append(m.ends, n)
	}
	if v.Recodes() {
		m.destinations = nil
	}
	return m
}

// full returns how many regions, from the first without a gap, are durable on their destination
// disks (T2).
func (m *migrator) full() uint32 {
	if len(m.pending) == 0 {
		return m.next
	}
	return min(m.pending[0].no, m.next)
}

// status works for nil, too.
func (m *migrator) status() (s raid.MoveStatus) {
	if m == nil {
		return s
	}
	for _, r := range m.pending {
		if r.fails >= failuresReported {
			s.Unreadable++
		}
	}
	s.Full = m.full()
	return s
}

// progressDue returns the progress, and whether to propose it now. The progress falls when a region
// has to be copied again.
func (m *migrator) progressDue(v *raid.Volume, nowNs int64) (n uint32, ok bool) {
	if n = m.full(); n < m.ends[len(m.ends)-1] {
		m.settling = settling{} // a region is copied again
	}
	return n, n < v.Copied || (n > v.Copied && (n == m.ends[len(m.ends)-1] || nowNs-m.proposedNs >= progressEveryNs))
}

// recopy schedules a region to be copied again. It reports false if x holds an ordinary shard
// there, not a destination shard.
func (m *migrator) recopy(x *disk, k raid.RegionKey) bool {
	from := uint32(0)
	for i, t := range m.destinations {
		if no := from + k.Region; t.Disk == x.id && t.Extent == k.Extent {
			if at, known := m.find(no); no < m.next && !known {
				m.pending = slices.Insert(m.pending, at, &pendingRegion{no: no, to: x.id, key: k})
			}
			return true
		}
		from = m.ends[i]
	}
	return false
}

// find returns the index of a region in pending, and whether it is there.
func (m *migrator) find(no uint32) (at int, known bool) {
	return slices.BinarySearchFunc(m.pending, no,
		func(r *pendingRegion, no uint32) int { return cmp.Compare(r.no, no) })
}

// open returns a region of destination shards with another layout, as one that has to be copied.
func (m *migrator) open(k raid.RegionKey) *pendingRegion {
	no := uint32(m.recoder.geo.Firsts[k.Extent]) + k.Region
	at, known := m.find(no)
	if !known {
		m.pending = slices.Insert(m.pending, at, &pendingRegion{no: no, key: k})
	}
	return m.pending[at]
}

// reopen is like open, but a copy that was sent already does not count. It returns the region's
// number.
func (m *migrator) reopen(k raid.RegionKey) uint32 {
	r := m.open(k)
	if r.recode != nil {
		r.recode.failed = true
	}
	return r.no
}

// at returns a region by its number.
func (m *migrator) at(no uint32) *pendingRegion {
	i, _ := slices.BinarySearch(m.ends, no+1)
	from := uint32(0)
	if i > 0 {
		from = m.ends[i-1]
	}
	return &pendingRegion{no: no, to: m.destinations[i].Disk,
		key: raid.RegionKey{Extent: m.destinations[i].Extent, Region: no - from}}
}

// left returns the number of regions that have not been looked at.
func (m *migrator) left() int { return int(m.ends[len(m.ends)-1] - m.next) }

// busy returns the number of copies in flight.
func (m *migrator) busy() (n int) {
	for _, r := range m.pending {
		if r.job != nil {
			n++
		}
	}
	return n
}

// choose returns the region that is to be copied next, or nil. Regions that were never written are
// zeros on both sides, and are skipped unless all is true. If ask is true, the disks of the
// region's extent have to be asked first when its regions changed.
func (m *migrator) choose(nowNs int64, all bool) (r *pendingRegion, ask bool) {
	for _, r := range m.pending {
		if r.job == nil && nowNs >= r.dueNs {
			return r, false
		}
	}
	for m.left() > 0 && len(m.pending) < pendingRegionsMax {
		r := m.at(m.next)
		if !all && !m.table.knows(r.key.Extent) {
			if m.table.due(nowNs, r.key.Extent) {
				return r, true
			}
			return nil, false
		}
		if !all {
			r.last = m.table.changed[r.key.Region]
		}
		if all || r.last > 0 {
			m.next++
			m.pending = append(m.pending, r)
			return r, false
		}
		m.next += m.table.unwritten(r.key.Region)
	}
	return nil, false
}

// ended takes the end of a copy. One that did not succeed is tried again.
func (m *migrator) ended(r *pendingRegion, full bool, nowNs int64) {
	if !full {
		r.job, r.dueNs = nil, nowNs+moveRetries.After(r.fails)
		r.fails++
		return
	}
	m.hasData = true
	m.pending = slices.DeleteFunc(m.pending, func(x *pendingRegion) bool { return x == r })
}

// migrationStep continues to fill the destination shards. A resync has priority, as the volume
// lacks redundancy until then.
func (o *Owner) migrationStep() {
	if !o.mayCopy() {
		return
	}
	m := o.migration
	if m.recoder != nil {
		m.recoder.step(o)
		return
	}
	if o.release.on || o.suspendedNs != 0 {
		return
	}
	if n, ok := m.progressDue(o.v, o.now); ok && o.mayPropose() {
		if command, news := o.copiedCommand(n); news {
			m.proposedNs = o.now
			o.propose(command)
		}
	}
	for len(o.joins) == 0 && m.busy() < o.cfg.Scheduler.volumeWindow(o.cfg.ResyncWindow) {
		r, ask := m.choose(o.now, o.v.Holes)
		switch {
		case r == nil:
			return
		case ask:
			o.askRegions(&m.table, r.key.Extent)
			return
		}
		x := o.disks.find(r.to)
		if !x.readable() { // the disk is absent; its resync comes first, and includes this region if it has changed
			r.dueNs = o.now + recopyAfterNs
			continue
		}
		u := urgencyRoutine
		if role, _ := o.geo.Held(x.id, r.key); !o.shards.disk(r.key.Row(0), role).inSync {
			u = o.shards.rebuildUrgency(o.v) // it replaces a lost shard
		}
		if !o.cfg.Scheduler.budgets.mayCopy(m.busy() == 0) ||
			!o.cfg.Scheduler.may(o.now, u, jobMigrate, m.left(), o.queue.hosts.disks) {
			return // choose returns r again
		}
		r.job = regionJob(jobMigrate, x, r.key)
		r.job.move, r.job.ticket = r, o.cfg.Scheduler.begin(u, r.job.cost())
		o.startCopy(r.job)
	}
}
