package owner

import (
	"cmp"
	"slices"

	"clade/raid"
	"clade/raid/backoff"
	"clade/raid/rule"
)

// mover copies what the shards that move have to their twins, region by region, while the volume is served. The twins get all new writes as well, so
// nothing has to be copied twice. Regions count as in Volume.Copied.
type mover struct {
	twins []raid.Twin
	ends  []uint32  // by twin: the number behind that of its last region
	next  uint32    // the first region that was not looked at
	under []*moving // those before it that are not full yet, and those that are reopened, in order
	table regionTable

	toldNs int64 // when the progress was last proposed

	recoder *recoder // if the twins have another layout it does the copying, and twins is nil
}

// moving is a region that has to be copied.
type moving struct {
	no    uint32
	to    raid.DiskID
	key   raid.RegionKey
	last  raid.Seq // when the region changed last, before the copying began
	job   *fillJob // nil: it is to be copied at dueNs
	dueNs int64
	fails int // in a row

	recode *recodeJob // with another layout, instead of job
}

const (
	movingMax     = 64          // regions that could not be copied, and wait: no further ones begin
	moveToldNs    = 10 * second // another owner repeats at most what was copied in this time
	moveAgainNs   = second      // doubles with each failure, up to a minute: the region is locked meanwhile
	moveFailsTold = 5           // failures in a row from which on an operator is told: half a minute
	moveSkipsMax  = scrubSkips
)

var moveRetries = backoff.New(moveAgainNs, 64*moveAgainNs)

// newMover returns nil if the volume has no twins to fill.
func newMover(v *raid.Volume) *mover {
	if len(v.Twins) == 0 || v.Swapped {
		return nil
	}
	m := &mover{twins: v.Twins, next: v.Copied}
	n := uint32(0)
	for i := 0; i < len(v.Twins); i += v.Recoding.GroupSize() {
		n += v.Twins[i].MiB(v)
		m.ends = append(m.ends, n)
	}
	if v.Recodes() {
		m.twins = nil
	}
	return m
}

// full returns how many regions are full, without a gap: their disks have confirmed that they are durable (T2).
func (m *mover) full() uint32 {
	if len(m.under) == 0 || rule.Off("T2") {
		return m.next
	}
	return min(m.under[0].no, m.next)
}

// status works for nil, too.
func (m *mover) status() (s raid.MoveStatus) {
	if m == nil {
		return s
	}
	for _, r := range m.under {
		if r.fails >= moveFailsTold {
			s.Unreadable++
		}
	}
	s.Full = m.full()
	return s
}

// news returns the progress if Raft has to be told of it now. It falls when a region has to be copied again.
func (m *mover) news(v *raid.Volume, nowNs int64) (n uint32, ok bool) {
	n = m.full()
	return n, n < v.Copied || n > v.Copied && (n == m.ends[len(m.ends)-1] || nowNs-m.toldNs >= moveToldNs)
}

// again has a region copied once more. It reports false if x has no twin there, but a shard.
func (m *mover) again(x *disk, k raid.RegionKey) bool {
	from := uint32(0)
	for i, t := range m.twins {
		if no := from + k.Region; t.Disk == x.id && t.Extent == k.Extent {
			if at, known := m.find(no); no < m.next && !known {
				m.under = slices.Insert(m.under, at, &moving{no: no, to: x.id, key: k})
			}
			return true
		}
		from = m.ends[i]
	}
	return false
}

// find returns the place of a region in under, and whether it is there.
func (m *mover) find(no uint32) (at int, known bool) {
	return slices.BinarySearchFunc(m.under, no, func(r *moving, no uint32) int { return cmp.Compare(r.no, no) })
}

// open returns a region of twins with another layout, as one that has to be copied.
func (m *mover) open(k raid.RegionKey) *moving {
	no := uint32(m.recoder.geo.Firsts[k.Extent]) + k.Region
	at, known := m.find(no)
	if !known {
		m.under = slices.Insert(m.under, at, &moving{no: no, key: k})
	}
	return m.under[at]
}

// reopen is like open, but a copy that was sent already does not count. It returns the region's number.
func (m *mover) reopen(k raid.RegionKey) uint32 {
	r := m.open(k)
	if r.recode != nil {
		r.recode.failed = true
	}
	return r.no
}

// at returns a region by its number.
func (m *mover) at(no uint32) *moving {
	i, from := 0, uint32(0)
	for m.ends[i] <= no {
		from = m.ends[i]
		i++
	}
	return &moving{no: no, to: m.twins[i].Disk, key: raid.RegionKey{Extent: m.twins[i].Extent, Region: no - from}}
}

// left returns the number of regions that have not been looked at.
func (m *mover) left() int { return int(m.ends[len(m.ends)-1] - m.next) }

// busy returns the number of copies under way.
func (m *mover) busy() (n int) {
	for _, r := range m.under {
		if r.job != nil {
			n++
		}
	}
	return n
}

// choose returns the region that is to be copied next, or nil. Regions that were never written are zeros in both places, and skipped; with all that
// is not known. If ask is true, the disks of the region's extent have to be asked first when its regions changed.
func (m *mover) choose(nowNs int64, all bool) (r *moving, ask bool) {
	for _, r := range m.under {
		if r.job == nil && nowNs >= r.dueNs {
			return r, false
		}
	}
	for i := 0; i < moveSkipsMax && m.next < m.ends[len(m.ends)-1] && len(m.under) < movingMax; i++ {
		r := m.at(m.next)
		if !all && !m.table.knows(r.key.Extent) {
			if m.table.due(nowNs, r.key.Extent) {
				return r, true
			}
			return nil, false
		}
		m.next++
		if !all {
			r.last = m.table.changed[r.key.Region]
		}
		if all || r.last > 0 {
			m.under = append(m.under, r)
			return r, false
		}
	}
	return nil, false
}

// ended takes the end of a copy. One that did not succeed is tried again.
func (m *mover) ended(r *moving, full bool, nowNs int64) {
	if !full {
		r.job, r.dueNs = nil, nowNs+moveRetries.After(r.fails)
		r.fails++
		return
	}
	m.under = slices.DeleteFunc(m.under, func(x *moving) bool { return x == r })
}

// moveStep continues to fill the twins. A disk that is to be refilled goes first, as the volume lacks redundancy until then.
func (o *Owner) moveStep() {
	m := o.moves
	if m.recoder != nil {
		m.recoder.step(o)
		return
	}
	if o.release.on || o.suspendedNs != 0 {
		return
	}
	if n, ok := m.news(o.v, o.now); ok && o.mayPropose() {
		m.toldNs = o.now
		o.propose(raid.VolumeCommand{Kind: raid.CmdCopied, Copied: n})
	}
	for len(o.joins) == 0 && m.busy() < o.cfg.Pace.volumeWindow(o.cfg.ResyncWindow) {
		r, ask := m.choose(o.now, o.v.Holes)
		switch {
		case r == nil:
			return
		case ask:
			o.askRegions(&m.table, r.key.Extent)
			return
		}
		x := o.disks.find(r.to)
		if !x.readable() { // it is away: it is refilled first, and the region with it if it has changed meanwhile
			r.dueNs = o.now + moveAgainNs
			continue
		}
		u := urgencyRoutine
		if role, _ := o.geo.Held(x.id, r.key); !o.shards.disk(r.key.Row(0), role).inSync {
			u = o.shards.rebuildUrgency(o.v) // it replaces a lost shard
		}
		if !o.cfg.Pace.may(o.now, u, jobMigrate, m.left()) {
			return // choose returns r again
		}
		r.job = regionJob(jobMigrate, x, r.key)
		r.job.move, r.job.ticket = r, o.cfg.Pace.begin(u, r.job.cost())
		o.startCopy(r.job)
	}
}
