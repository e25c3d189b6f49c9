package membership

import (
	"cmp"
	"slices"

	"clade/raid/clustertime"
)

// A repository has lanes for runs of different sizes, and each lane holds RunsPerLane runs. So a
// run waits only for runs of a similar size (B19). A backup begins in lane 0, and moves to its own
// lane when it knows how much it has to read. Before feature level 13, all runs stay in lane 0.

// laneBytes has the largest backup of each lane, except for the last lane.
var laneBytes = [...]uint64{2 << 20, 8 << 20, 64 << 20, 2 << 30, 64 << 30}

const (
	// RunsPerLane is how many runs of a similar size use a repository simultaneously.
	RunsPerLane = 2
	// MaxRunsPerRepository is how many runs all lanes hold.
	MaxRunsPerRepository = (verifyLane + 1) * RunsPerLane

	verifyLane = len(laneBytes) + 1 // agents keep verifications short
)

// LaneOf returns the lane of a backup that reads this many bytes.
func LaneOf(bytes uint64) int {
	lane, _ := slices.BinarySearch(laneBytes[:], bytes)
	return lane
}

// Lanes counts the runs in the lanes of a repository.
type Lanes struct {
	state *State
	runs  map[int]int // only for lookups
}

// Lanes returns the lanes of a repository, without the run of the series with the id except.
func (s *State) Lanes(repository, except string) Lanes {
	lanes := Lanes{s, map[int]int{}}
	for _, x := range s.Backups().AllSeries() {
		if x.Repository == repository && x.ID != except && x.Claim.Held(s) {
			lanes.Add(x, x.Claim.Kind)
		}
	}
	return lanes
}

func (l Lanes) of(x *Series, kind RunKind) int {
	switch {
	case kind.backsUp():
		return x.Lane
	case kind == RunVerify && l.state.Has(capBackupCare):
		return verifyLane
	}
	return 0
}

// Add counts a run.
func (l Lanes) Add(x *Series, kind RunKind) { l.runs[l.of(x, kind)]++ }

// Next returns the most urgent run of a series whose lane is not full, or "".
func (l Lanes) Next(x *Series, clock clustertime.Clock) RunKind {
	for _, kind := range x.dueRuns(clock) {
		if l.runs[l.of(x, kind)] < RunsPerLane {
			return kind
		}
	}
	return ""
}

// rivals counts the other runs in the lane of a run.
func (s *State) rivals(x *Series, kind RunKind, nowMs int64) int {
	if s.Has(capBackupCare) {
		lanes := s.Lanes(x.Repository, x.ID)
		return lanes.runs[lanes.of(x, kind)]
	}
	return len(without(s.Backups().Series, func(y *Series) bool {
		return y.Repository != x.Repository || y.ID == x.ID || !y.Claim.Live(s, nowMs)
	}))
}

// BackupAdmit moves a backup to its lane. If that is full, the run loses its claim, and a later run
// continues with the same set.
type BackupAdmit struct {
	RunRef
	Bytes uint64 `json:"bytes"`
}

// CommandType returns the tag on the wire.
func (*BackupAdmit) CommandType() string { return "backup_admit" }

func (c *BackupAdmit) apply(s *State, _ Header) Result {
	x, err := c.running(s)
	if err := cmp.Or(FitsLevel(c, s.FeatureLevel), err); err != nil {
		return Result{Err: err}
	}
	x.Lane = LaneOf(c.Bytes)
	if s.rivals(x, x.Claim.Kind, c.TimeMs) >= RunsPerLane {
		x.Claim = nil
	}
	s.Groups.putSeries(x)
	return Result{}
}
