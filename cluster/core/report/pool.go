package report

import (
	"fmt"
	"math"
	"slices"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/replication"
	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
)

// VolumeSpace is the space usage of a volume that is thin, or has had snapshots. Bytes are counted
// as hosts count them, without parity.
type VolumeSpace struct {
	// Allocated on the disks: for all of a thin volume, otherwise for its snapshots.
	PoolBytes uint64 `json:"pool_bytes"`
	Known     bool   `json:"known"` // its owner has reported the following fields

	UsedBytes uint64 `json:"used_bytes"` // of the pool, by data and the block map
	FreeBytes uint64 `json:"free_bytes"` // the rest
	// that, and what the disks can still give. All volumes share the latter.
	AvailableBytes uint64 `json:"available_bytes"`
	Percent        int    `json:"percent"` // used / (used + available)
	// Safe says that the volume cannot run out of space as it is: it has no snapshots and no
	// schedule, and space for all of its size.
	Safe bool `json:"safe"`
	Full bool `json:"full"` // writes that need space wait, and fail after two minutes
	// Until then, if all volumes continue growing as they did recently; missing: it does not grow.
	DaysLeft float64 `json:"days_left,omitempty"`
	MapLoss

	Snapshots int           `json:"snapshots"`
	NewestMs  int64         `json:"newest_ms,omitempty"` // when the newest snapshot was taken
	Schedule  wire.Schedule `json:"schedule"`
	// Ruled is what the schedules for labels and for all volumes add; nil: none selects the volume.
	Ruled    *wire.Schedule `json:"schedule_by_rules,omitempty"`
	Deleting bool           `json:"deleting"` // deleted snapshots still take space
	// It has a part of a snapshot that is being received or copied, and takes no writes of hosts.
	Receiving bool `json:"receiving"`
	// It was created as a replica, and has been promoted. This outlasts its replication.
	FormerReplica bool `json:"former_replica,omitempty"`

	Shrinking     *Shrinking     `json:"shrinking,omitempty"`
	Fragmentation *Fragmentation `json:"fragmentation,omitempty"`

	upkeep   upkeepFacts
	copyFrom string              // name of the volume from which the cluster copies a snapshot into this one
	link     *replication.Report // nil: it is not replicated
	racks    rackLimits
}

// upkeepFacts is what an owner reports about its block map that only the advice needs.
type upkeepFacts struct {
	stuckMove  string // as in wire.SweepReport
	expendable bool   // it has snapshots that are deleted when the disks are full
	headless   bool   // as in wire.PoolReport
}

// MapLoss is what a salvage has lost together with parts of a volume's block map.
type MapLoss struct {
	LostBytes     uint64 `json:"lost_bytes,omitempty"`     // that are unreadable
	LostSnapshots bool   `json:"lost_snapshots,omitempty"` // until an operator scrubs the volume
}

// rackLimits says how racks limit a volume's space.
type rackLimits struct {
	bound  bool // it would have more space if its shards could share a rack
	uneven bool // its domain is the rack, and some rack has several machines
}

// When status warns of a volume's space.
const (
	spaceWarnPercent   = 75
	spaceUrgentPercent = 90
	spaceWarnDays      = 14
)

// addSpace adds space usage to the volumes that have a pool.
func (s *Status) addSpace(w *View) {
	s.AutoDefragment = w.State.AutoDefragments()
	works := w.Working()
	space := w.wholeState().Space()
	rates := 0.0                                     // bytes of the disks that all pools take in a day
	lacks := 0.0                                     // and those that the growing ones can take at most: snapshots have no bound
	classRates := map[membership.DiskClass]float64{} // the part of rates that each class takes
	anyRate := 0.0                                   // and the part that may go to any
	for i, v := range w.State.Volumes {
		if r := w.ownerReport(i); r != nil && r.Pool != nil && r.Pool.DayBytes > 0 && !safe(v, r.Pool) {
			rates, lacks = rates+onDisks(v, r.Pool.DayBytes), lacks+onDisks(v, v.UnreservedMiB()<<20)
			if class := v.Choice.Class.Name; class.Specific() {
				classRates[class] += onDisks(v, r.Pool.DayBytes)
			} else {
				anyRate += onDisks(v, r.Pool.DayBytes)
			}
			if r.Pool.Snapshots > 0 || !r.Pool.Schedule.Off() {
				lacks = math.Inf(1)
			}
		}
	}
	for i, v := range w.State.Volumes {
		if v.Pool == nil {
			continue
		}
		x := &VolumeSpace{PoolBytes: v.Pool.MiB() << 20}
		s.Volumes[i].Thin, s.Volumes[i].Space = v.Thin(), x
		if source := w.State.Volume(v.Pool.CopyFrom); source != nil {
			x.copyFrom = source.Name
		}
		if ruled := wire.Schedule(w.State.RuledSchedule(v)); !ruled.Off() {
			x.Ruled = new(wire.WithWait(ruled))
		}
		r := w.ownerReport(i)
		if r == nil || r.Pool == nil {
			continue
		}
		p, more := r.Pool, v.PoolHeadroomIn(w.State, space, works)<<20
		x.Known, x.UsedBytes, x.FreeBytes, x.AvailableBytes = true, p.Bytes-min(p.FreeBytes, p.Bytes), p.FreeBytes,
			p.FreeBytes+more
		x.LostBytes, x.LostSnapshots, x.upkeep.headless = p.LostBytes, p.LostSnapshots, p.Headless
		x.FormerReplica = p.Promoted && v.Pool.CopyOf != [16]byte{} && v.Pool.CopyFrom == 0
		x.Percent = int(100 * float64(x.UsedBytes) / float64(max(x.UsedBytes+x.AvailableBytes, 1)))
		x.Safe, x.Full, x.Snapshots, x.NewestMs, x.Schedule, x.Deleting = safe(v, p), p.Full, p.Snapshots, p.NewestMs,
			p.Schedule, p.Deleting
		if v.Domain == membership.DomainRack {
			sharing := *v
			sharing.Domain = membership.DomainMachine
			x.racks.bound = sharing.PoolHeadroomIn(w.State, space, works)<<20 > more
			x.racks.uneven = sharing.Domain.Kind().Count(space) > v.Domain.Kind().Count(space)
		}
		x.link = p.Replication
		x.Shrinking, x.upkeep.stuckMove = shrinkingOf(v, p.Sweep.Shrink), p.Sweep.Stuck
		x.Fragmentation = fragmentationOf(w.State, v, p.Sweep.Defragment)
		x.Receiving = p.Receiving
		x.upkeep.expendable = slices.ContainsFunc(p.Holds,
			func(h wire.Holding) bool { return h.Kind == wire.HoldNewest })
		if !w.Partial() && p.DayBytes > 0 && !x.Safe && lacks > onDisks(v, more) {
			rate := rates
			if v.Choice.Class.Binds() {
				rate = classRates[v.Choice.Class.Name] + anyRate
			}
			x.DaysLeft = max(float64(p.FreeBytes)/float64(p.DayBytes)+onDisks(v, more)/rate, 0.01)
		}
	}
}

func safe(v *membership.Volume, p *wire.PoolReport) bool {
	return p.Snapshots == 0 && p.Schedule.Off() && v.UnreservedMiB() == 0
}

// onDisks returns the space that the given bytes of a volume take with their parity.
func onDisks(v *membership.Volume, bytes uint64) float64 {
	return float64(bytes) * float64(v.Data.Layout.Width()) / float64(v.Data.Layout.K)
}

// poolProblems reports the volumes that are running out of space. The early stages are notes, one
// for all volumes, which share the space. The later ones are problems of each volume.
func (s *Status) poolProblems() {
	var much, soon []Problem
	advice := map[*Capacity]string{s.Capacity: s.largestAdvice("") + s.Capacity.holderAdvice()}
	for i := range s.Classes {
		c := &s.Classes[i]
		advice[&c.Capacity] = s.largestAdvice(c.Class) + c.holderAdvice()
		capacityProblem(s, c.Class)
	}
	if len(s.Classes) == 0 {
		capacityProblem(s, "")
	}
	for i := range s.Volumes {
		v := &s.Volumes[i]
		r := v.Space
		s.receivingNotice(v)
		if r != nil && !r.Known && v.Health == "down" {
			for _, p := range s.lackOfCapacity(v.Class) {
				p.after(hourNs) // the volume may have an alert about its space, which is hidden now
			}
		}
		if r == nil || !r.Known || (r.Safe && !r.Full) || v.Trash != nil {
			continue
		}
		endsSoon := r.DaysLeft > 0 && r.DaysLeft <= spaceWarnDays
		if !r.Full && r.Percent < spaceWarnPercent && !endsSoon {
			continue
		}
		key, do := volumeKey(v.ID)+"-room-", "add disks (clade disk add), or delete a volume"
		space := s.Capacity
		if v.ClassNamed && s.Classes.Of(v.Class, nil) != nil {
			space = s.Classes.Of(v.Class, nil)
			do = fmt.Sprintf("add disks of class %s (clade disk add), let it use all disks (%s), or delete a volume",
				v.Class, refusal.Command("volume", "migrate", v.Address, "--class", "any"))
		}
		switch {
		case r.link.NeedsAllPoints():
		case r.link.KeepsSets() && v.Group != "":
			do = replication.FewerPointsLine(v.Address, v.Group) + ", " + do
		case r.Snapshots > 0 && !space.holdsLittle(v.Address):
			do = "delete snapshots (" + refusal.Command("snapshot", "list", v.Address) + "), " + do
		}
		if r.racks.bound {
			do += ". Each shard needs a rack of its own, so add the disks to the fullest racks" +
				v.Domain.SpreadAdvice(v.Address)
		} else if r.racks.uneven {
			do += ". Each shard needs free space in a rack of its own. To need it only on a machine of its own, " +
				"which may take fewer new disks: " + refusal.Command("volume", "domain", v.Address, "machine")
		}
		do = space.trashFirst(do) + advice[space]
		left := fmt.Sprintf("volume %s (%s) has used %d %% of the space available to it: %s is left", v.Address, v.Name,
			r.Percent, humanize.IBytes(r.AvailableBytes))
		if r.Full || r.Percent >= spaceUrgentPercent {
			for _, p := range s.lackOfCapacity(v.Class) {
				p.quiet(QuietInfo) // the volume's alert says it
			}
		}
		switch {
		case r.Full, r.AvailableBytes == 0 && !r.upkeep.expendable: // also after the waiting writes have failed
			s.add(key+"full", do, "volume %s (%s) is out of space: writes that need more wait, and fail after two "+
				"minutes; what was written is safe",
				v.Address, v.Name).urgent().among("volumes are out of space", v.Address)
		case r.Percent >= spaceUrgentPercent:
			s.add(key+"90", do, "%s%s", left, r.relief()).urgent().risking("writes will soon fail").
				among("volumes have used 90 % of their space", v.Address)
		case r.Percent >= spaceWarnPercent:
			much = append(much, Problem{Key: key + "75", Do: do, What: left, Of: v.Address})
		default:
			soon = append(soon, Problem{Key: key + "soon", Do: do, Of: v.Address, What: fmt.Sprintf(
				"volume %s (%s) will run out of space in %.1f days at the recent rate of growth", v.Address, v.Name,
				r.DaysLeft)})
		}
	}
	s.alertOnce(much)
	s.alertOnce(soon)
	sweepNotices(s)
}

// alertOnce merges several notices of one kind into the first, which then names the others.
func (s *Status) alertOnce(all []Problem) {
	if len(all) == 0 {
		return
	}
	var others []string
	for _, p := range all[1:] {
		others = append(others, p.Of)
	}
	what := all[0].What
	if len(others) > 0 {
		what += "; likewise " + listVolumes(others, namesByAddress(s.Volumes))
	}
	s.notice(all[0].Key, all[0].Do, "%s", what).merged = new(all[1:])
}

// relief says what becomes of scheduled snapshots when the space is used up.
func (r *VolumeSpace) relief() string {
	if !r.upkeep.expendable {
		return ""
	}
	return "; then its scheduled snapshots are deleted, the oldest first"
}
