package front

import (
	"cmp"
	"encoding/binary"
	"slices"

	"clade/aoe"
	"clade/cluster/core/report"
	"clade/cluster/core/sanpaths"
	"clade/cluster/core/wire"
	"clade/membership"
)

// client is a host that uses the volume of a slot, or did.
type client struct {
	mac        aoe.MAC
	use        wire.ClientUse // of an older volume if the slot was used again since
	ioNs       int64          // its last read or write; 0: none since this node knows of it
	askedNs    int64          // its last Query Config for this slot alone
	heardNs    int64          // its last request of any kind, other than I/O; 0: none since this node knows of it
	paths      uint8
	reads      uint64
	writes     uint64
	resends    uint64
	changedNs  int64 // when it last opened or closed the volume
	reportedNs int64 // when the other nodes were last told of it
	unreported bool  // no heartbeat has carried it since changedNs
	tags       tagClock
	tag        [4]byte // of its last read or write
	counts     int     // how often in a row its tags have passed from one half to the other by counting
	refusedNs  int64   // when it was last refused because it has a deleted volume open; 0: never
}

// noteOpen notes that a host has opened or closed a volume. It is the one that is owned here,
// unless the host still has a previous one open.
func (t *Clients) noteOpen(c *client, v *Volume, driver, tools, previous bool, nowNs int64) {
	if !previous {
		c.use.Vol, c.use.Epoch, c.use.Rollbacks = v.ID, v.Epoch, v.Conf.Rollbacks()
	}
	c.use.Turn, c.use.Driver, c.use.Tools = c.use.Turn+1, driver, tools
	t.reportSoon(c, nowNs)
	t.changes++
}

// reportSoon puts a client ahead of the routine reports.
func (t *Clients) reportSoon(c *client, nowNs int64) {
	c.changedNs, c.unreported, t.unreported = nowNs, true, true
}

// Drivers of Windows count their tags from the first byte on, so that half of them look like those
// of tools. Tags of successive requests differ by countMax at most there, also where they pass from
// one half to the other; countFits such passages in a row are no accident.
const (
	countMax  = 64
	countFits = 3
)

// ofTool reports whether a request comes from a program in user space, and not of a driver that
// uses all tags, as those of Windows and Plan 9 do.
func (c *client) ofTool(r *aoe.Request) bool {
	return r.OfTool() && c.counts < countFits && c.tags.fits < tagFits
}

// sample looks at the tag of a read or write.
func (c *client) sample(r *aoe.Request, nowNs int64) {
	if (r.Tag[0]^c.tag[0])&0x80 != 0 {
		step := int32(binary.LittleEndian.Uint32(r.Tag[:]) - binary.LittleEndian.Uint32(c.tag[:])) // they wrap
		c.counts++
		if max(step, -step) > countMax {
			c.counts = 0
		}
		if c.counts == countFits {
			c.use.Driver, c.use.Tools = c.use.Open(), false
		}
	}
	c.tag = r.Tag
	c.tags.sample(r.Tag, nowNs)
}

// slotClients holds the clients of one slot. They outlive its volume: a host that still has a
// deleted volume open must not write into the next one.
type slotClients struct {
	rows []client
	last int // index of the row that was found last
}

// Clients holds the hosts that use the volumes of each slot, or did.
type Clients struct {
	slots slotTable[slotClients]
	vols  *slotTable[*Volume] // by slot: those that are there now
	ports sanpaths.Clients

	resume     int    // slot at which the next reports start
	unreported bool   // some client may be unreported
	changes    uint64 // see Changes
}

const (
	clientsMax = 64 // of one slot
	// clientsTellMax limits the reports in one heartbeat. It allows for 5,120 within clientTellNs.
	clientsTellMax = 128
	clientTellNs   = 2 * second
	clientTurnNs   = 500 * ms // after a host has opened or closed a volume, all heartbeats say so for this long
	// closeTogetherNs is the longest time between the Query Config and the IDENTIFY of a Linux host
	// that closes a device. The former leaves by all of its interfaces, the latter by one.
	closeTogetherNs = 500 * ms
	// askFrameMin is the length of a request without data, padded. Programs that only look at a
	// volume make their reads and IDENTIFYs longer, as aoetools and Clade's do: these neither open
	// nor close it.
	askFrameMin = aoe.FrameBytesMin
)

func (s *slotClients) find(mac aoe.MAC) *client {
	if s.last < len(s.rows) && s.rows[s.last].mac == mac {
		return &s.rows[s.last]
	}
	for i := range s.rows {
		if s.rows[i].mac == mac {
			s.last = i
			return &s.rows[i]
		}
	}
	return nil
}

// row is like find, but adds a row if there is none. If there are too many, the one that was closed
// or silent for longest is dropped.
func (s *slotClients) row(mac aoe.MAC) *client {
	if c := s.find(mac); c != nil {
		return c
	}
	if len(s.rows) >= clientsMax {
		open := func(c client) int {
			if c.use.Open() {
				return 1
			}
			return 0
		}
		oldest := slices.MinFunc(s.rows, func(a, b client) int {
			return cmp.Or(open(a)-open(b), cmp.Compare(a.ioNs, b.ioNs))
		})
		s.rows = slices.DeleteFunc(s.rows, func(c client) bool { return c.mac == oldest.mac })
	}
	s.last = len(s.rows)
	s.rows = append(s.rows, client{mac: mac})
	return &s.rows[s.last]
}

// mayUse notes a read or write, and reports whether it is meant for this volume. It is not if its
// sender still has the slot's previous volume open, or has had this one open since before a
// rollback.
func (t *Clients) mayUse(v *Volume, r *aoe.Request, path int, write bool, nowNs int64) bool {
	c := t.slots.at(v.Conf.Slot).row(r.Src)
	c.sample(r, nowNs)
	tool := c.ofTool(r)
	if tool && !write && len(r.Frame) > askFrameMin {
		return true // clade host check
	}
	if c.use.Open() && !v.is(c.use) {
		if tool && !c.use.Tools && !write {
			return true // it may be an operator who looks for the cause on that host
		}
		c.refusedNs = nowNs
		if nowNs-c.changedNs > clientTellNs {
			t.reportSoon(c, nowNs) // another node may have heard the host close that volume, and then says so
		}
		return false
	}
	was := c.use
	if !v.is(was) {
		was = wire.ClientUse{}
	}
	if (tool && !was.Tools) || (!tool && !was.Driver) {
		t.noteOpen(c, v, was.Driver || !tool, was.Tools || tool, false, nowNs)
	}
	c.ioNs = nowNs
	c.paths |= 1 << min(path, 7)
	if write {
		c.writes++
	} else {
		c.reads++
	}
	return true
}

// heard notes that a host looks for volumes, as Linux' driver does each minute: the host is alive.
func (t *Clients) heard(mac aoe.MAC, nowNs int64) {
	for slot := range t.slots {
		if c := t.slots[slot].find(mac); c != nil {
			c.heardNs = nowNs
		}
	}
}

// asked notes requests other than I/O. It reports whether the other nodes should hear of the change
// immediately.
func (t *Clients) asked(v *Volume, r *aoe.Request, nowNs int64) (tell bool) {
	s := t.slots.at(v.Conf.Slot)
	if c := s.find(r.Src); c != nil {
		c.heardNs = nowNs
		if r.Command == aoe.CommandConfig && !r.Wildcard() && !r.OfTool() {
			c.askedNs = nowNs
		}
	}
	a, ok := aoe.ParseATA(r.Frame)
	if r.Command == aoe.CommandConfig || !ok || a.Command != aoe.ATAIdentify {
		return false
	}
	if len(r.Frame) > askFrameMin {
		return false
	}
	// A row for an unknown host too: a node that was away may return with an older view of it.
	tool := s.row(r.Src).ofTool(r)
	for i := range s.rows {
		c := &s.rows[i]
		if c.mac != r.Src && (tool || c.askedNs == 0 || nowNs-c.askedNs > closeTogetherNs || c.ioNs > c.askedNs) {
			continue
		}
		driver, tools := c.use.Driver && tool && a.Feature != aoe.FeatureForDriver, c.use.Tools && !tool
		previous := c.use.Open() && !v.is(c.use)
		if driver == c.use.Driver && tools == c.use.Tools && (previous || v.is(c.use)) {
			continue
		}
		tell = tell || previous
		t.noteOpen(c, v, driver, tools, previous && (driver || tools), nowNs)
	}
	return tell
}

// resent notes that a request came again while it waited.
func (s *slotClients) resent(mac aoe.MAC) {
	if c := s.find(mac); c != nil {
		c.resends++
	}
}

// Reports returns the clients to be reported now: each every two seconds, and immediately when it
// has opened or closed a volume. The owner reports clients of its volumes; every node reports hosts
// that have a deleted volume open, and those of which it only knows what was kept on disk.
//
// Changes go first, and stay due until they are sent: other nodes rely on them to refuse commands
// that would cut off a host.
func (t *Clients) Reports(nowNs int64) (out []wire.ClientReport) {
	if t.unreported {
		out = t.appendReports(out, nowNs, func(c *client, _ *Volume) bool { return c.unreported })
		t.unreported = len(out) == clientsTellMax
	}
	return t.appendReports(out, nowNs, func(c *client, v *Volume) bool {
		previous := c.use.Open() && (v == nil || !v.is(c.use))
		turned := c.changedNs != 0 && nowNs-c.changedNs <= clientTurnNs
		kept := c.use.Open() && c.ioNs == 0
		// The room that a volume is rewound to may have been down when the host opened it.
		rewinding := c.use.Open() && v != nil && len(v.Conf.Data.RewindTo) > 0
		served := v != nil && v.Owner != nil && c.ioNs != 0
		mine := previous || kept || rewinding || served
		return (turned && c.reportedNs != nowNs) || (mine && nowNs-c.reportedNs >= clientTellNs)
	})
}

// appendReports adds the clients that are due, until the heartbeat is full. due also gets the
// volume of the client's slot, or nil.
func (t *Clients) appendReports(out []wire.ClientReport, nowNs int64,
	due func(*client, *Volume) bool) []wire.ClientReport {
	for i, first := 0, t.resume; i < len(t.slots); i++ {
		slot := (first + i) % len(t.slots)
		v := t.vols.get(membership.Slot(slot))
		for i := range t.slots[slot].rows {
			c := &t.slots[slot].rows[i]
			if !due(c, v) {
				continue
			}
			if len(out) == clientsTellMax {
				t.resume = slot
				return out
			}
			c.reportedNs, c.unreported = nowNs, false
			r := wire.ClientReport{Slot: membership.Slot(slot), MAC: c.mac, Use: c.use, IO: -1,
				Paths: c.paths,
				Reads: c.reads, Writes: c.writes, Resends: c.resends, Plan9: c.tags.fits >= tagFits}
			if c.ioNs != 0 {
				r.IO = nowNs - c.ioNs
			}
			if at := max(c.heardNs, c.ioNs); at != 0 {
				r.Heard = nowNs - at + 1
			}
			out = append(out, r)
		}
	}
	return out
}

// Remind makes the next reports name all hosts that have a deleted volume open. It reports whether
// there are any.
func (t *Clients) Remind(nowNs int64) (any bool) {
	for slot := range t.slots {
		v := t.vols.get(membership.Slot(slot))
		for i := range t.slots[slot].rows {
			if c := &t.slots[slot].rows[i]; c.use.Open() && (v == nil || !v.is(c.use)) {
				t.reportSoon(c, nowNs)
				any = true
			}
		}
	}
	return any
}

// Reported merges another node's reports. Older information never replaces newer.
func (t *Clients) Reported(nowNs int64, reports []wire.ClientReport) {
	for i := range reports {
		r := &reports[i]
		c := t.slots.at(r.Slot).row(r.MAC)
		later := r.Use.Compare(c.use)
		if later < 0 { // that node has missed what the host did since: tell it
			t.reportSoon(c, nowNs)
			continue
		}
		if later > 0 {
			c.use = r.Use
			t.changes++
		}
		if r.IO >= 0 {
			c.ioNs = max(c.ioNs, nowNs-r.IO)
		}
		if r.Heard > 0 {
			c.heardNs = max(c.heardNs, nowNs-r.Heard+1)
		}
		if r.Plan9 {
			c.tags.fits = tagFits
		}
		c.paths |= r.Paths
		c.reads, c.writes, c.resends = max(c.reads, r.Reads), max(c.writes, r.Writes), max(c.resends, r.Resends)
	}
}

// Of lists the hosts that use a volume or did, the most recent first.
func (t *Clients) Of(nowNs int64, v *Volume) []report.ClientStatus {
	out := []report.ClientStatus{}
	for _, c := range t.slots.get(v.Conf.Slot).rows {
		previous := !v.is(c.use)
		unused := !c.use.Open() && c.ioNs == 0
		knownOpen := c.use.Open()
		if unused || (previous && !knownOpen) {
			continue
		}
		x := report.ClientStatus{MAC: c.mac, Open: c.use.Open(), Former: previous, IOAgeNs: -1, HeardAgeNs: -1,
			Paths: []int{}, Reads: c.reads,
			Writes: c.writes, Resends: c.resends}
		if c.ioNs != 0 {
			x.IOAgeNs = max(nowNs-c.ioNs, 0)
		}
		if at := max(c.heardNs, c.ioNs); at != 0 {
			x.HeardAgeNs = max(nowNs-at, 0)
		}
		for p := range 8 {
			if c.paths&(1<<p) != 0 {
				x.Paths = append(x.Paths, p)
			}
		}
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b report.ClientStatus) int {
		return cmp.Or(cmp.Compare(uint64(a.IOAgeNs), uint64(b.IOAgeNs)),
			slices.Compare(a.MAC[:], b.MAC[:])) //nolint:gosec // -1 comes last
	})
	return out
}

// Look adds to out what status shows of the hosts that use a volume which is owned here.
func (t *Clients) Look(nowNs int64, v *Volume, out *report.KnownVolume) {
	for _, c := range t.ports.Narrow(nowNs, v.ID) {
		out.Narrow = append(out.Narrow, report.ClientPort(c))
	}
	for i := range t.slots.get(v.Conf.Slot).rows {
		if c := &t.slots[v.Conf.Slot].rows[i]; !v.is(c.use) && c.use.Open() && c.refusedNs != 0 &&
			nowNs-c.refusedNs < sanpaths.ClientGoneNs {
			out.Former = append(out.Former, c.mac)
		}
	}
}

// open returns the hosts that have a volume open.
func (t *Clients) open(v *Volume) (out []string) {
	for i := range t.slots.get(v.Conf.Slot).rows {
		if c := &t.slots[v.Conf.Slot].rows[i]; c.use.Open() && v.is(c.use) {
			out = append(out, c.mac.String())
		}
	}
	return out
}

// is reports whether what a host has opened is this volume as it is now: not a previous one of its
// slot, nor this one before a rollback.
func (v *Volume) is(u wire.ClientUse) bool {
	return u.Vol == v.ID && u.Rollbacks >= v.Conf.Rollbacks()
}
