package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"clade/cluster/core/wire"
	"clade/cluster/refusal"
	"clade/membership"
)

// Shrinking describes unused space that a volume is returning to the disks.
type Shrinking struct {
	Bytes       uint64 `json:"bytes"`
	State       string `json:"state"`   // pending, running, waiting or blocked
	Percent     int    `json:"percent"` // of the volume that was scanned for blocks to move
	SecondsLeft int64  `json:"seconds_left,omitempty"`
	Obstacle    string `json:"obstacle,omitempty"` // why it is waiting or blocked

	slow bool
}

// The values of Shrinking.State.
const (
	shrinkPending = "pending"
	shrinkRunning = "running"
	shrinkWaiting = "waiting"
	shrinkBlocked = "blocked"
)

// slowShrinkSeconds is how long a volume moves blocks before status mentions that.
const slowShrinkSeconds = 10

func shrinkingOf(v *membership.Volume, r wire.ShrinkReport) *Shrinking {
	out := &Shrinking{Bytes: r.Bytes, State: shrinkPending, Percent: r.Percent, SecondsLeft: r.Left,
		slow: r.Seconds >= slowShrinkSeconds}
	switch {
	case r.Bytes == 0:
		return nil
	case r.Moving:
		out.State = shrinkRunning
	case !v.MayShrink():
		out.State, out.Obstacle = shrinkWaiting, "the volume is degraded, migrating or growing"
	case r.Obstacle != "":
		out.State, out.Obstacle = shrinkBlocked, r.Obstacle
	}
	return out
}

// Text continues a sentence that begins with the volume.
func (x *Shrinking) Text() string {
	space := humanize.IBytes(x.Bytes) + " of unused space"
	switch {
	case x.Obstacle != "":
		return fmt.Sprintf("cannot return %s now: %s", space, x.Obstacle)
	case x.State == shrinkPending:
		return fmt.Sprintf("will return %s shortly", space)
	case x.SecondsLeft > 0:
		return fmt.Sprintf("is returning %s: %d %% scanned, %s left", space, x.Percent, About(x.SecondsLeft*1e9))
	}
	return fmt.Sprintf("is returning %s: %d %% scanned", space, x.Percent)
}

// Fragmentation says how scattered a volume's live data is, and what is being done about that.
type Fragmentation struct {
	Percent   *int `json:"percent"`   // estimated from a sample; null: not measured yet
	Automatic bool `json:"automatic"` // the volume is defragmented as it is written

	Running    bool   `json:"running"`
	DoneBytes  uint64 `json:"done_bytes,omitempty"` // of the volume's size
	Compacting bool   `json:"compacting,omitempty"` // the run is making contiguous free space
	Waiting    string `json:"waiting,omitempty"`    // why the run cannot continue now

	Requested bool   `json:"requested,omitempty"` // an operator has started the run
	Requests  uint32 `json:"requests,omitempty"`  // the number of the latest such run
	Outcome   string `json:"outcome,omitempty"`   // see wire.DefragmentReport
}

func fragmentationOf(s *membership.State, v *membership.Volume, r wire.DefragmentReport) *Fragmentation {
	out := &Fragmentation{Automatic: v.AutoDefragments(s), Running: r.Running, DoneBytes: r.DoneBytes,
		Compacting: r.Evacuating, Requested: r.Requested, Requests: r.Requests, Outcome: r.Outcome}
	if r.Measured {
		out.Percent = &r.Percent
	}
	if r.Running {
		out.Waiting = cmp.Or(v.DefragmentWaitsFor(), r.Obstacle)
	}
	return out
}

// sweepNotices reports the volumes whose unused space returns slowly, or not at all.
func sweepNotices(s *Status) {
	for i := range s.Volumes {
		v := &s.Volumes[i]
		if v.Space == nil {
			continue
		}
		x, key := v.Space.Shrinking, volumeKey(v.ID)
		check := "check the volume: " + refusal.Command("volume", "scrub", v.Address)
		if v.Space.upkeep.stuckMove != "" {
			s.notice(key+"-move-stuck", check, "volume %s (%s) can neither return unused space nor be defragmented: %s",
				v.Address, v.Name, v.Space.upkeep.stuckMove)
			continue
		}
		switch {
		case x == nil:
		case x.State == shrinkBlocked:
			do := "it tries again after a repair, and at least every hour; " + check
			s.notice(key+"-shrink-blocked", do, "volume %s (%s) %s", v.Address, v.Name, x.Text())
		case x.slow && slices.ContainsFunc(s.Volumes, x.tooLateFor):
			s.notice(key+"-shrink-late", "add disks (clade disk add), or free other space (clade df)",
				"volume %s (%s) %s; other volumes may run out of space first",
				v.Address, v.Name, x.Text())
		case x.slow:
			s.inform(key+"-shrink", "follow it with: clade df", "volume %s (%s) %s", v.Address, v.Name, x.Text())
		}
	}
}

// tooLateFor reports whether a volume is expected to be full before the space has returned.
func (x *Shrinking) tooLateFor(v VolumeStatus) bool {
	r := v.Space
	return r != nil && (r.Full || (r.DaysLeft > 0 && r.DaysLeft*24*3600 < float64(x.SecondsLeft)))
}

// Fragmentation returns nil if the volume has no block map, or its owner has not reported.
func (v *VolumeStatus) Fragmentation() *Fragmentation {
	if v.Space == nil {
		return nil
	}
	return v.Space.Fragmentation
}
