package offload

import "testing"

const msNs = 1_000_000

// loop has one turn in each millisecond.
type loop struct {
	Policy
	nowNs    int64
	reported uint64  // switches that Turn has returned
	occupied float64 // cores that are not idle
}

func (l *loop) run(ms, busyPercent, cores int) {
	l.Cores = func() int { return cores }
	l.IdleCores = func() float64 { return float64(cores) - l.occupied }
	for range ms {
		l.nowNs += msNs
		if l.Turn(l.nowNs-int64(busyPercent)*msNs/100, l.nowNs) {
			l.reported++
		}
	}
}

func TestOnlyABusyLoopWithSpareCoresOffloads(t *testing.T) {
	var l loop
	for _, step := range []struct {
		name                   string
		ms, busyPercent, cores int
		switches               uint64
	}{
		{"idle", 1000, 1, 64, 0},
		{"a short burst", 50, 100, 64, 0},
		{"below the upper threshold", 1000, 64, 64, 0},
		{"too few cores", 1000, 100, 3, 0},
		{"above the upper threshold", 1000, 66, 4, 1},
		{"a short pause", 50, 0, 4, 1},
		{"relieved by offloading", 1000, 31, 4, 1},
		{"below the lower threshold", 1000, 29, 4, 2},
		{"saturated", 100, 100, 4, 3},
		{"the CPU quota shrinks", 50, 100, 2, 4},
	} {
		l.run(step.ms, step.busyPercent, step.cores)
		if l.Switches() != step.switches || l.reported != step.switches || l.Active() != (step.switches%2 == 1) {
			t.Fatalf("%s: %+v, want %d switches", step.name, l, step.switches)
		}
	}
}

func TestOccupiedCoresAreNotSpare(t *testing.T) {
	var l loop
	for _, step := range []struct {
		rule     Rule
		occupied float64
		active   bool
	}{{WhenBusy, 7.1, false}, {WhenBusy, 7, true}, {WhenBusy, 7.5, true}, {WhenBusy, 7.7, false}, {AsIfIdle, 8, true}} {
		l.Rule, l.occupied = step.rule, step.occupied
		l.run(1000, 100, 8)
		if l.Active() != step.active {
			t.Errorf("%+v: the loop does the opposite", step)
		}
	}
}

func TestASteadyLoadDoesNotOscillate(t *testing.T) {
	for percent := range 101 {
		var l loop
		for range 2000 {
			if l.Active() {
				l.run(1, percent/2, 8)
			} else {
				l.run(1, percent, 8)
			}
		}
		if l.Switches() > 1 {
			t.Errorf("%d switches at %d %%", l.Switches(), percent)
		}
	}
}

func TestNever(t *testing.T) {
	l := loop{Policy: Policy{Rule: Never}}
	l.run(1000, 100, 64)
	if l.Switches() != 0 {
		t.Errorf("%d switches", l.Switches())
	}
}

func TestAlternateSpendsHalfOfTheTimeInEachMode(t *testing.T) {
	const periodMs = 3100
	l, activeMs := loop{Policy: Policy{Rule: Alternate}}, 0
	for range periodMs {
		l.run(1, 0, 1)
		if l.Active() {
			activeMs++
		}
	}
	if l.Switches() != 2*phaseLengths || activeMs != periodMs/2 {
		t.Errorf("%d switches, active for %d of %d ms", l.Switches(), activeMs, periodMs)
	}
}
