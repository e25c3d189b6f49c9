package plan

import (
	"cmp"
	"fmt"
	"slices"

	"clade/membership"
	"clade/membership/placement"
	"clade/raid"
)

// Migrations decides which shards migrate where. It is a pure function of the state, plans to the
// end, and finds nothing more to do once its schedule is carried out. Volumes that change their
// layout come first: they are rebuilt and then placed from scratch, whatever else is due for their
// shards (layout.go). Next come the shards that must leave their disks, each to where a new extent
// would go, and then those of volumes for which an operator has chosen other disks. Rebalancing
// comes last (rebalance.go). If a rebuild then lacks space, the layout changes yield theirs.
//
// Free space is ranked as for new volumes: by machine, then by disk. If only disks counted, every
// second new cluster would immediately start to migrate data.

// Step is the migration of one shard.
type Step struct {
	membership.ShardMove
	Vol raid.VolumeID
	MiB uint64
	Why membership.MoveReason
}

// Blocked describes shards of a volume that cannot leave a disk until an operator acts.
type Blocked struct {
	Vol     raid.VolumeID
	Disk    raid.DiskID
	MiB     uint64
	Reason  membership.MoveReason // why they should migrate
	Why     Obstacle              // why they cannot, and what to do
	NoSpace bool                  // there are too few disks, or too little free space
}

// Deferred describes shards that stay on a disk that is being evacuated until their volume has its
// new layout.
type Deferred struct {
	Vol  raid.VolumeID
	Disk raid.DiskID
	MiB  uint64
}

// Schedule lists all migrations in order. A step may need the space that an earlier one frees.
type Schedule struct {
	Moves    []Step
	Blocked  []Blocked
	Deferred []Deferred
	// Weakened is true for the volumes that survive the loss of a rack now, but not afterwards.
	Weakened map[raid.VolumeID]bool

	discarded []raid.VolumeID // rebuilds need the space of these volumes' new layouts
}

// Rebuilds reports whether the plan rebuilds shards of a volume that are on a lost disk.
func (p *Schedule) Rebuilds(vol raid.VolumeID) bool {
	return slices.ContainsFunc(p.Moves, func(m Step) bool { return m.Vol == vol && m.Why == membership.MoveLost })
}

// Options says what to plan.
type Options struct {
	Lost        raid.DiskSet // disks that are long lost and that no spare replaces
	Avoid       raid.DiskSet // disks that get shards only as a last resort
	Rebalance   bool         // automatic rebalancing may run
	Rebalancing bool         // it is in progress, so the lower threshold applies
	Limit       int          // stop after this many steps; 0: no limit
}

// searchMax limits the search for shards that could free space or be rebalanced. Otherwise a full
// cluster with hundreds of thousands of extents would stall its leader.
const searchMax = 1 << 20

// Migrations returns the schedule of all migrations that are due.
func Migrations(s *membership.State, opt Options) *Schedule {
	best := schedule(s, opt, yieldNothing)
	if !slices.ContainsFunc(s.Volumes, (*membership.Volume).WantsLayout) {
		return best
	}
	starved := func(x Blocked) bool { return x.Reason == membership.MoveLost && x.NoSpace }
	for y := yieldUnallocated; y <= yieldAll && slices.ContainsFunc(best.Blocked, starved); y++ {
		if other := schedule(s, opt, y); other.rebuiltMiB() > best.rebuiltMiB() {
			best = other
		}
	}
	return best
}

func (p *Schedule) rebuiltMiB() (mib uint64) {
	for _, m := range p.Moves {
		if m.Why == membership.MoveLost {
			mib += m.MiB
		}
	}
	return mib
}

func schedule(s *membership.State, opt Options, y yield) *Schedule {
	p := newScheduler(s, opt.Lost)
	lost := opt.Lost
	p.limit = opt.Limit
	for _, x := range p.list {
		x.avoided = opt.Avoid.Has(x.ID)
	}
	for _, v := range s.Volumes {
		p.converting[v] = v.WantsLayout() // their shards do not free space for others
	}
	for _, v := range s.Volumes {
		p.converting[v] = p.relayout(v, lost, y)
	}
	for _, v := range s.Volumes {
		p.leave(v, lost, membership.MoveLost)
	}
	var leaving raid.DiskSet
	for i := range s.Disks {
		if d := &s.Disks[i]; d.Leaving(s) && !lost.Has(d.ID) {
			leaving = append(leaving, d.ID)
		}
	}
	for _, v := range s.Volumes {
		p.leave(v, leaving, membership.MoveEvacuate)
	}
	for _, v := range s.Volumes {
		if p.converting[v] {
			p.deferEvacuation(v)
			continue
		}
		if v.Choice.Moves {
			p.leave(v, v.Data.Disks().Minus(v.Choice.Disks).Minus(lost).Minus(leaving), membership.MoveChosen)
		}
		p.separate(v)
		p.parity(v)
	}
	for _, v := range s.Volumes {
		p.spreadOverRacks(v)
	}
	p.returnBorrowed()
	if opt.Rebalance && len(p.plan.Blocked) == 0 && !p.enough() && !p.detecting() {
		p.releaseOldLayouts()
		newRebalancer(p).rebalance(opt.Rebalancing)
	}
	for k, disks := range p.moved {
		if k.vol.MissingParity() == 0 && !p.converting[k.vol] {
			p.noteWeakened(k.vol, disks, k.vol.Data.Layout.M)
		}
	}
	return &p.plan
}

// scheduler models the cluster as it will be after the steps scheduled so far.
type scheduler struct {
	s          *membership.State
	disks      []*diskState // indexed by id; nil: no such disk
	list       []*diskState // the disks that may receive shards, sorted by id
	groups     []*machineState
	working    raid.DiskSet
	lost       raid.DiskSet                // see Options.Lost
	before     membership.Space            // all disks, before any step
	racks      int                         // see countRacks
	moved      map[extentKey][]raid.DiskID // extents whose disks differ from the state
	converting map[*membership.Volume]bool // volumes that change their layout, and so all disks
	indexed    bool                        // see index
	limit      int
	steps      int // work done by searches: see searchMax
	plan       Schedule
}

// machineState holds the disks of one machine and one class that may receive shards.
type machineState struct {
	class      membership.DiskClass
	disks      []*diskState
	free, size int64 // MiB
}

type diskState struct {
	placement.Disk
	row   *membership.Disk
	size  int64
	group *machineState // nil: it receives no shards
	away  bool          // it could receive shards, but is down or draining
	on    []extentKey   // extents that migrated here; after index, all that were ever here

	avoided bool // see Options.Avoid
}

type extentKey struct {
	vol *membership.Volume
	no  int
}

// temporary are the obstacles that are worth waiting for.
const temporary = membership.DiskUnusable | membership.NodeDown | membership.NodeDraining

// spaceOf returns the free space that disks have at this point of a plan.
func spaceOf(disks []*diskState) (out membership.Space) {
	for _, x := range disks {
		if x != nil {
			out = append(out, x.Disk)
		}
	}
	return out
}

func newScheduler(s *membership.State, lost raid.DiskSet) *scheduler {
	p := &scheduler{s: s, disks: make([]*diskState, s.NextDisk), moved: map[extentKey][]raid.DiskID{},
		converting: map[*membership.Volume]bool{}}
	p.working, p.lost, p.before = s.Working(), lost, s.Space()
	p.racks = countRacks(s, p.before)
	for i, free := range p.before {
		d := &s.Disks[i]
		x := &diskState{Disk: free, row: d, size: int64(d.CapacityMiB)}
		p.disks[d.ID] = x
		switch {
		case s.Blocked(d, membership.BlocksMigration&^temporary) || lost.Has(d.ID):
		case s.Blocked(d, temporary):
			x.away = true
		default:
			p.admit(x)
		}
	}
	for _, v := range s.Volumes { // treat running migrations as complete
		if v.ChangingLayout() {
			continue
		}
		dests, _ := v.CurrentMigration()
		for _, t := range dests {
			if v.SourceDisk(t) == 0 {
				continue
			}
			k := extentKey{v, int(t.Extent)}
			disks := slices.Clone(p.at(k))
			p.take(disks[t.Position], -p.mib(k))
			disks[t.Position] = t.Disk
			p.moved[k] = disks
			if x := p.disk(t.Disk); x != nil {
				x.on = append(x.on, k)
			}
		}
		if len(dests) == 0 { // dropped destinations and old sources are deleted shortly
			for _, t := range v.Data.Dests {
				p.take(t.Disk, -p.mib(extentKey{v, int(t.Extent)}))
			}
		}
	}
	return p
}

// admit adds a disk to those that may receive shards.
func (p *scheduler) admit(x *diskState) {
	class := x.row.Class
	i := slices.IndexFunc(p.groups, func(g *machineState) bool {
		return g.disks[0].Machine == x.Machine && g.class == class
	})
	if i < 0 {
		i, p.groups = len(p.groups), append(p.groups, &machineState{class: class})
	}
	g := p.groups[i]
	g.disks, g.free, g.size = append(g.disks, x), g.free+x.FreeMiB, g.size+x.size
	x.group, p.list = g, append(p.list, x)
}

func (p *scheduler) disk(d raid.DiskID) *diskState {
	if int(d) >= len(p.disks) {
		return nil
	}
	return p.disks[d]
}

func (p *scheduler) enough() bool { return p.limit > 0 && len(p.plan.Moves) >= p.limit }

// take allocates space on a disk, or frees it if mib is negative.
func (p *scheduler) take(d raid.DiskID, mib int64) {
	if x := p.disk(d); x != nil {
		x.FreeMiB -= mib
		if x.group != nil {
			x.group.free -= mib
		}
	}
}

// at returns the disks of an extent by position.
func (p *scheduler) at(k extentKey) []raid.DiskID {
	if d := p.moved[k]; d != nil {
		return d
	}
	return membership.ShardDisks(k.vol.Data.Extents[k.no].Shards)
}

// apart reports whether a shard may migrate from one disk to another, given that the shards of its
// extent are on the disks in at.
func (p *scheduler) apart(v *membership.Volume, at []raid.DiskID, from raid.DiskID, to *diskState) bool {
	if v.MissingParity() > 0 && slices.ContainsFunc(v.Choice.For, func(d raid.DiskID) bool {
		return d == to.ID || p.aside(v, d, from, to)
	}) {
		return false
	}
	for _, d := range at {
		if x := p.disk(d); d == to.ID || (d != from && x != nil && x.shares(v.Domain, to)) {
			return false
		}
	}
	return true
}

// shardsOnMachine returns how many shards of an extent would be on the machine of disk to if the
// shard on disk from migrated there, and the most that any machine has without that shard. Both are
// 0 if the volume needs no such care. A volume whose failure domain is the node or the disk has no
// guarantee about machines, but survives the failure of one if its shards are spread well.
func (p *scheduler) shardsOnMachine(v *membership.Volume, at []raid.DiskID, from raid.DiskID,
	to *diskState) (there, most int) {
	if v.Domain.SpansMachines() {
		return 0, 0
	}
	others := make([]*placement.Disk, 0, raid.ShardsMax)
	for _, d := range at {
		if x := p.disk(d); x != nil && d != from {
			others = append(others, &x.Disk)
			most = max(most, placement.OnMachine(others, x.Machine))
		}
	}
	return placement.OnMachine(others, to.Machine) + 1, max(most, 1)
}

// concentrates reports whether a migration would put more shards of an extent on one machine than
// any machine has now, and whether the shard would be the one that makes a machine the most
// crowded.
func (p *scheduler) concentrates(v *membership.Volume, at []raid.DiskID, from raid.DiskID,
	to *diskState) (worse, most bool) {
	was := p.disk(from)
	there, others := p.shardsOnMachine(v, at, from, to)
	if was == nil || there <= others {
		return false, false
	}
	now, _ := p.shardsOnMachine(v, at, from, was)
	return there > now, true
}

// aside reports whether a shard would enter the failure domain of disk d, which is reserved for
// added parity.
func (p *scheduler) aside(v *membership.Volume, d, from raid.DiskID, to *diskState) bool {
	x, was := p.disk(d), p.disk(from)
	return x != nil && x.shares(v.Domain, to) && (v.Choice.For.Has(from) || was == nil || !was.shares(v.Domain, to))
}

func (p *scheduler) mib(k extentKey) int64 { return int64(k.vol.Data.Extents[k.no].Regions) }

// best returns the destination for a shard, chosen as for a new extent, or nil if no disk has
// space. Disks are compared by class, by rank, by their machine's free space, and by their own. The
// result is outside the volume's class if no disk in it can take the shard.
func (p *scheduler) best(k extentKey, from, replacement raid.DiskID) (out *diskState) {
	at, outRank := p.at(k), 0
	for _, x := range p.list {
		if x.ID == from || x.FreeMiB < p.mib(k) {
			continue
		}
		worse, most := p.concentrates(k.vol, at, from, x)
		rank := x.rank(k.vol, replacement, p.shardsInRack(at, from, x), worse, most)
		better := out == nil ||
			cmp.Or(cmp.Compare(x.suits(k.vol, replacement), out.suits(k.vol, replacement)), cmp.Compare(rank, outRank),
				cmp.Compare(p.sameClass(from, x), p.sameClass(from, out)), cmp.Compare(x.group.free, out.group.free),
				cmp.Compare(x.FreeMiB, out.FreeMiB), cmp.Compare(out.ID, x.ID)) > 0
		if better && p.apart(k.vol, at, from, x) {
			out, outRank = x, rank
		}
	}
	return out
}

// rank is higher the better a disk suits a shard. Operators' choices weigh most, then how few
// shards of the extent its rack would have. Whether the disk can take a shard of the volume
// immediately weighs least.
func (x *diskState) rank(v *membership.Volume, replacement raid.DiskID, inRack int, worse, most bool) (n int) {
	row := v.Data.Member(x.ID)
	for _, good := range [...]bool{x.ID == replacement, v.Choice.Disks.Has(x.ID), !x.avoided} {
		n = 2*n + boolRank(good)
	}
	n = n*(raid.ShardsMax+1) + raid.ShardsMax - inRack
	for _, good := range [...]bool{!worse, !most, row == nil || row.InSync} {
		n = 2*n + boolRank(good)
	}
	return n
}

func (p *scheduler) move(k extentKey, from, to raid.DiskID, why membership.MoveReason) {
	disks := slices.Clone(p.at(k))
	disks[slices.Index(disks, from)] = to
	p.moved[k] = disks
	p.take(from, -p.mib(k))
	p.take(to, p.mib(k))
	p.disks[to].on = append(p.disks[to].on, k)
	p.plan.Moves = append(p.plan.Moves,
		Step{membership.ShardMove{Extent: uint32(k.no), From: from, To: to}, k.vol.ID(), uint64(p.mib(k)), why})
}

// leave schedules all shards of a volume off the given disks.
func (p *scheduler) leave(v *membership.Volume, disks raid.DiskSet, why membership.MoveReason) {
	if p.converting[v] || !slices.ContainsFunc(disks, v.Uses) {
		return
	}
	blocked := map[raid.DiskID]*Blocked{}
	still := p.whyImmobile(v)
	for no := range v.Data.Extents {
		k := extentKey{v, no}
		if p.enough() {
			break
		}
		if p.moved[k] == nil && !slices.ContainsFunc(v.Data.Extents[no].Shards, func(x raid.Placement) bool {
			return disks.Has(x.Disk)
		}) {
			continue
		}
		for _, from := range p.at(k) {
			if !disks.Has(from) || (!still.exists() && p.place(k, from, why)) {
				continue
			}
			if blocked[from] == nil {
				blocked[from] = &Blocked{Vol: v.ID(), Disk: from, Reason: why, Why: still}
				if !still.exists() {
					blocked[from].Why, blocked[from].NoSpace = p.whyBlocked(k, from, why)
					if blocked[from].NoSpace && why != membership.MoveLost {
						blocked[from].Why = inClass(&v.Choice, blocked[from].Why)
					}
					if blocked[from].NoSpace {
						blocked[from].Why.Remedy += membership.Racks(p.s.Nodes).MissingAdvice()
					}
				}
			}
			blocked[from].MiB += uint64(p.mib(k))
		}
	}
	for _, d := range disks {
		if x := blocked[d]; x != nil {
			p.plan.Blocked = append(p.plan.Blocked, *x)
		}
	}
}

// replacement returns the disk that an operator has chosen for the shards of another, or nil.
func (p *scheduler) replacement(from raid.DiskID) *diskState {
	if d := p.s.Disk(from); d != nil && d.Evacuating {
		return p.disk(d.Replacement)
	}
	return nil
}

// place schedules a shard that must leave its disk, and reports whether it has a destination. The
// shard waits for a replacement disk that is away, unless its own disk is long lost.
func (p *scheduler) place(k extentKey, from raid.DiskID, why membership.MoveReason) bool {
	replacement := raid.DiskID(0)
	if x := p.replacement(from); x != nil && x.away && why != membership.MoveLost {
		return false
	} else if x != nil && p.mayMigrate(k.vol, from, x) {
		replacement = x.ID
	}
	to := p.best(k, from, replacement)
	if to != nil &&
		(!p.mayMigrate(k.vol, from, to) || (why == membership.MoveChosen && !k.vol.Choice.Disks.Has(to.ID))) {
		to = nil
	}
	if (to == nil || to.suits(k.vol, replacement) < membership.Suitable) && p.freeSpace(k, from, why, false) {
		return true
	}
	if to == nil {
		return p.severalClasses() && p.freeSpace(k, from, why, true)
	}
	p.move(k, from, to.ID, why)
	return true
}

// freeSpace first migrates another shard off a full disk, and then places the shard there. For an
// operator's choice of disks, only the volume's own shards give way. Both shards stay in their
// class, unless fallback is set.
func (p *scheduler) freeSpace(k extentKey, from raid.DiskID, why membership.MoveReason, fallback bool) bool {
	at := p.at(k)
	may := func(v *membership.Volume, from raid.DiskID, to *diskState) bool {
		return to.suits(v, 0) == membership.Suitable || (fallback && p.mayMigrate(v, from, to))
	}
	for _, x := range p.list {
		notChosen := why == membership.MoveChosen && !k.vol.Choice.Disks.Has(x.ID)
		if x.ID == from || p.steps > searchMax || notChosen || !may(k.vol, from, x) || !p.apart(k.vol, at, from, x) {
			continue
		}
		p.index()
		for _, other := range x.on {
			if p.steps += len(p.list); p.steps > searchMax {
				return false
			}
			v := other.vol
			notChosen := why == membership.MoveChosen && v != k.vol
			if other == k || p.converting[v] || notChosen {
				continue
			}
			if x.FreeMiB+p.mib(other) < p.mib(k) || v.Frozen() || !slices.Contains(p.at(other), x.ID) {
				continue
			}
			to := p.best(other, x.ID, 0)
			if to != nil && may(v, x.ID, to) && (len(v.Choice.Disks) == 0 || v.Choice.Disks.Has(to.ID)) {
				p.move(other, x.ID, to.ID, membership.MoveMakeSpace)
				p.move(k, from, x.ID, why)
				return true
			}
		}
	}
	return false
}

// index lists the extents of each disk. Extents that leave a disk later stay in its list.
func (p *scheduler) index() {
	if p.indexed {
		return
	}
	p.indexed = true
	shards := 0
	for _, v := range p.s.Volumes {
		shards += len(v.Data.Extents) * v.Data.Layout.Width()
	}
	for _, x := range p.list { // most disks have about the average; regrowing would dominate
		x.on = slices.Grow(x.on, shards/len(p.list)*5/4)
	}
	for _, v := range p.s.Volumes {
		for no := range v.Data.Extents {
			for _, at := range v.Data.Extents[no].Shards {
				if x := p.disk(at.Disk); x != nil && x.group != nil {
					x.on = append(x.on, extentKey{v, no})
				}
			}
		}
	}
}

func (p *scheduler) name(v *membership.Volume) string {
	return fmt.Sprintf("%s (%d+%d)", p.s.Address(v.Slot), v.Data.Layout.K, v.Data.Layout.M)
}

// whyImmobile returns why no shard of a volume can migrate, if so. The volume must be served,
// because its owner does the copying.
func (p *scheduler) whyImmobile(v *membership.Volume) Obstacle {
	switch {
	case v.Resting():
		return Obstacle{Cause: p.name(v) + " is switched off, and can be migrated only while it is served",
			Remedy: "clade site on"}
	case v.Frozen():
		return Obstacle{
			Cause:  p.name(v) + " may have lost disks permanently, and cannot be migrated until it is fully redundant",
			Remedy: "see clade status"}
	case !v.Data.EveryExtentKeeps(v.Whole().And(p.working)):
		return Obstacle{Cause: p.name(v) + " has too few working disks, and can be migrated only while it is served",
			Remedy: "bring them back first"}
	}
	return Obstacle{}
}

// whyBlocked says what an operator must do so that a shard can be placed, and whether that takes
// more disks.
func (p *scheduler) whyBlocked(k extentKey, from raid.DiskID, why membership.MoveReason) (_ Obstacle, noSpace bool) {
	v, at := k.vol, p.at(k)
	if x := p.replacement(from); x != nil && x.away {
		return Obstacle{
			Cause: fmt.Sprintf("the disk that replaces disk %d does not work, or node %s is down or drained",
				from, p.s.NodeName(x.Node)),
			Remedy: fmt.Sprintf("bring it back, or migrate the data to other disks: clade disk evacuate %d", from),
		}, false
	}
	var nodes []raid.NodeID
	disks := 0
	for _, x := range p.disks {
		if x == nil || (x.group == nil && !x.away) {
			continue
		}
		notChosen := why == membership.MoveChosen && !v.Choice.Disks.Has(x.ID)
		if notChosen || !p.mayMigrate(v, from, x) {
			continue
		}
		if x.away && x.ID != from && x.FreeMiB >= p.mib(k) && p.apart(v, at, from, x) {
			cause := fmt.Sprintf("%s needs space on disk %d, but that disk is unavailable, "+
				"or node %s is down or drained", p.name(v), x.ID, p.s.NodeName(x.Node))
			return Obstacle{Cause: cause, Remedy: "bring it back, or add a disk first", Lacks: LacksAbsentDisk}, true
		}
		disks++
		if !slices.Contains(nodes, x.Node) {
			nodes = append(nodes, x.Node)
		}
	}
	width := v.Data.Layout.Width()
	has := disks
	unit := "disk"
	units := "disks"
	if v.Domain != membership.DomainDisk {
		has, unit = v.Domain.Count(p.s, nodes), v.Domain.Noun(p.s)
		units = "disks on %d " + unit + "s"
	}
	needs := fmt.Sprintf("%d disks", width)
	if unit != "disk" {
		needs = fmt.Sprintf(units, width)
	}
	without := fmt.Sprintf("disk %d", from)
	if d := p.s.Disk(from); d != nil && unit != "disk" && !slices.Contains(nodes, d.Node) && !p.inService(d.Node) {
		without = p.s.NodeName(d.Node)
	} else if has+1 == width {
		unit = "disk" // another disk in the same domain is enough
	}
	switch {
	case why == membership.MoveChosen && has < width:
		return tooFewChosenDisks(p.name(v), needs, has), true
	case why == membership.MoveChosen:
		return lacksChosenDisks("", " have too little space for "+p.name(v)), true
	case has < width:
		return lacksDomain(v, unit, "%s needs %s, without %s there are %d", p.name(v), needs, without, has), true
	}
	return lacksSpace("the other disks that %s may use have too little space for its data on disk %d",
		p.name(v), from), true
}

// inService reports whether a node is up and not retiring.
func (p *scheduler) inService(id raid.NodeID) bool {
	n := p.s.Node(id)
	return n != nil && n.Held && !n.Retires
}
