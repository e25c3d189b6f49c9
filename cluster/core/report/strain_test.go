package report

import (
	"strings"
	"testing"

	"clade/cluster/core/lease"
	"clade/cluster/core/wire"
	"clade/membership"
	"clade/raid"
)

// strained simulates a minute of a node that sends `beats` heartbeats per second, and has a slow
// request in each of the first `waits` intervals.
func strained(beats uint64, waits int, tookNs int64, moves bool) (s Strain, nowNs int64) {
	var id uint64
	var load wire.Load
	for turn := range 31 {
		nowNs = 1 + int64(turn)*2e9
		load.AtNs, load.Requests[0] = nowNs, load.Requests[0]+100
		if turn > 0 && turn <= waits {
			load.Requests[wire.LatencyBucket(tookNs)]++
		}
		told, epoch := load, raid.Epoch(1)
		if moves {
			epoch = raid.Epoch(turn / 2)
		}
		s.Note(nowNs, &wire.Heartbeat{Heartbeat: lease.Heartbeat{Term: 1, ID: id}, Load: &told,
			Volumes: []wire.VolumeReport{{Vol: 1, Epoch: epoch}}}, 50e6)
		id += 2 * beats
	}
	return s, nowNs
}

func TestStrain(t *testing.T) {
	for name, c := range map[string]struct {
		beats   uint64
		waits   int
		tookNs  int64
		moves   bool
		problem string
		notice  string
	}{
		"all is well":                 {beats: 20},
		"one takeover":                {beats: 20, waits: 1, tookNs: 5e9},
		"short waits":                 {beats: 20, waits: 30, tookNs: 9e8},
		"the volume moves about":      {beats: 20, waits: 30, tookNs: 2e9, moves: true},
		"long waits":                  {beats: 20, waits: 4, tookNs: 2e9, problem: "node-1-waits"},
		"too little CPU time":         {beats: 8, notice: "node-1-starved"},
		"so little that hosts notice": {beats: 8, waits: 4, tookNs: 2e9, problem: "node-1-starved"},
	} {
		s, now := strained(c.beats, c.waits, c.tookNs, c.moves)
		w := View{NowNs: now, State: &membership.State{}, BeatsPerSecond: 20, Heard: []Heard{{Node: 1, AtNs: now, Said: &wire.Heartbeat{},
			Waited: s.Waited(now), Starved: s.Starved(now), Beats: s.Beats()}}}
		out := Status{Nodes: []NodeStatus{{ID: 1, Name: "n1", State: "up"}}, Volumes: []VolumeStatus{{Owner: 1, InSync: raid.DiskSet{1}}}}
		w.strainProblems(&out, nil)
		if got := keys(out.Problems); got != c.problem {
			t.Errorf("%s: problems %q, want %q", name, got, c.problem)
		}
		if got := keys(out.Notices); got != c.notice {
			t.Errorf("%s: notices %q, want %q", name, got, c.notice)
		}
		if later := now + 61e9; s.Waited(later)+s.Starved(later) != 0 {
			t.Errorf("%s: the report does not expire", name)
		}
	}
}

// The node looks healthy between its restarts.
func TestACrashLoopIsReported(t *testing.T) {
	var s Strain
	for i := range int64(5) {
		s.Started(1 + i*12e9)
		w := View{NowNs: 2 + i*12e9, State: &membership.State{}, Heard: []Heard{{Node: 1, Said: &wire.Heartbeat{}, Starts: s.Starts(2 + i*12e9)}}}
		out := Status{Nodes: []NodeStatus{{ID: 1, Name: "n1", State: "up"}}}
		if w.strainProblems(&out, nil); len(out.Problems) != 0 || (len(out.Notices) == 1) != (i >= 2) {
			t.Errorf("after start %d: %+v, %+v", i+1, out.Problems, out.Notices)
		}
	}
	if s.Starts(700e9) != 0 {
		t.Error("the report does not expire")
	}
}

// A process that outlives its lease term has not restarted, and its log shows no start.
func TestALostLeaseIsNoRestart(t *testing.T) {
	type load struct {
		term      raid.Term
		startedNs int64
	}
	for want, loads := range map[string][]load{
		"has lost its lease 3 times":                    {{1, 1}, {3, 1}, {5, 1}, {7, 1}},
		"has lost its lease 13 times":                   {{1, 1}, {27, 1}}, // between two loads
		"has started 3 times":                           {{1, 1}, {3, 2}, {5, 3}, {7, 4}},
		"has lost its lease 1 time and started 2 times": {{1, 1}, {3, 1}, {5, 2}, {7, 3}},
		"has restarted or lost its lease 3 times":       {{1, 0}, {3, 0}, {5, 0}, {7, 0}},
		"has restarted or lost its lease 5 times":       {{1, 1}, {11, 2}},
	} {
		var s Strain
		for i, l := range loads {
			hb := &wire.Heartbeat{Load: &wire.Load{StartedNs: l.startedNs}}
			hb.Term = l.term
			s.Note(int64(i)*10e9, hb, 50e6)
		}
		h := &Heard{Starts: int(loads[len(loads)-1].term / 2), Lapses: s.Lapses(40e9), Restarts: s.Restarts(40e9)}
		if got, _ := termsText(h); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func keys(list []Problem) string {
	var out []string
	for _, p := range list {
		out = append(out, p.Key)
	}
	return strings.Join(out, " ")
}

func TestDroppedRequestsCountAsWaiting(t *testing.T) {
	var s Strain
	for i, expired := range []uint64{0, 5, 5, 9} {
		s.Note(int64(i)*2e9, &wire.Heartbeat{Load: &wire.Load{Expired: expired}}, 50e6)
	}
	if got := s.Waited(6e9); got != 2 {
		t.Errorf("hosts waited in %d intervals, want 2", got)
	}
}

// These waits have problems of their own, or cannot be told from the counters.
func TestWaitsThatAreNoStrain(t *testing.T) {
	for name, change := range map[string]func(was, is *wire.Heartbeat){
		"":                         func(_, _ *wire.Heartbeat) {},
		"a volume has come":        func(was, _ *wire.Heartbeat) { was.Volumes = nil },
		"a volume is suspended":    func(_, is *wire.Heartbeat) { is.Volumes[0].Suspended = "why" },
		"a volume was suspended":   func(was, _ *wire.Heartbeat) { was.Volumes[0].Suspended = "why" },
		"the node has a new term":  func(_, is *wire.Heartbeat) { is.Term += 2 },
		"its counters began again": func(was, _ *wire.Heartbeat) { was.Load.ReadBytes = 1 },
	} {
		was := &wire.Heartbeat{Load: &wire.Load{}, Volumes: []wire.VolumeReport{{Vol: 1}}}
		is := &wire.Heartbeat{Load: &wire.Load{Expired: 1}, Volumes: []wire.VolumeReport{{Vol: 1}}}
		change(was, is)
		var s Strain
		s.Note(1e9, was, 50e6)
		s.Note(3e9, is, 50e6)
		if counted := s.Waited(3e9) > 0; counted != (name == "") {
			t.Errorf("%q: counted is %t", name, counted)
		}
	}
}
