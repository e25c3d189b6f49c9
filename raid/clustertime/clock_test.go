package clustertime

import "testing"

const (
	dayMs   = 24 * hourMs
	yearMs  = 365 * dayMs
	startMs = 1_800_000_000_000
)

// machine has a wall clock that can be set, and a monotonic one.
type machine struct {
	watch           Watch
	wallMs, elapsed int64
}

func newMachine() *machine {
	m := &machine{wallMs: startMs}
	m.jump(0)
	return m
}

func (m *machine) jump(byMs int64) {
	m.wallMs += byMs
	m.watch.Observe(m.wallMs, m.elapsed*1e6)
}

func (m *machine) wait(ms int64) {
	m.elapsed += ms
	m.jump(ms)
}

func (m *machine) restartAfter(ms int64) {
	m.watch, m.elapsed = Watch{Record: m.watch.Record}, 0
	m.jump(ms)
}

func (m *machine) clock() Clock { return Clock{NowMs: m.wallMs, Jumps: m.watch.Jumps} }

func TestLifetimeEndsOnTimeWhateverTheClockDoes(t *testing.T) {
	for name, upset := range map[string]func(*machine){
		"nothing":             func(*machine) {},
		"an hour ahead":       func(m *machine) { m.jump(hourMs) },
		"a year ahead":        func(m *machine) { m.jump(yearMs) },
		"ahead, then restart": func(m *machine) { m.jump(yearMs); m.restartAfter(0) },
		"wrong at boot":       func(m *machine) { m.restartAfter(yearMs) },
		"many jumps": func(m *machine) {
			for range 3 * jumpsMax {
				m.jump(dayMs)
			}
		},
	} {
		m := newMachine()
		m.wait(2 * dayMs)
		upset(m)
		if m.wait(5 * dayMs); m.clock().Passed(startMs, 7*dayMs) {
			t.Errorf("%s: it expired early", name)
		}
		if m.wait(1); !m.clock().Passed(startMs, 7*dayMs) || len(m.watch.Jumps) > jumpsMax {
			t.Errorf("%s: it did not expire; jumps: %v", name, m.watch.Jumps)
		}
	}
}

func TestStampOfAClockThatWasBehindLastsItsLifetime(t *testing.T) {
	m := newMachine()
	m.jump(-yearMs)
	stampMs := m.wallMs
	m.jump(yearMs)
	if m.wait(dayMs); m.clock().Passed(stampMs, dayMs) {
		t.Error("it expired early")
	}
	if m.wait(1); !m.clock().Passed(stampMs, dayMs) {
		t.Error("it did not expire")
	}
}

func TestOfTwoClocksTheEarlierOneEndsALifetime(t *testing.T) {
	c := Clock{NowMs: startMs + yearMs, DoubtMs: yearMs}
	if c.Passed(startMs, dayMs) || !c.At(c.NowMs+dayMs+1).Passed(startMs, dayMs) || c.ExtraPeriods(7, dayMs) != 1 {
		t.Errorf("%+v follows the later clock", c)
	}
	if (Clock{}).Passed(-yearMs, dayMs) {
		t.Error("an unknown time ended a lifetime")
	}
}

func TestExtraPeriods(t *testing.T) {
	for name, c := range map[string]struct {
		history func(*machine)
		want    int
	}{
		"a small correction":  {func(m *machine) { m.jump(jumpMinMs - 1) }, 0},
		"a reboot":            {func(m *machine) { m.restartAfter(gapMinMs - 1) }, 0},
		"an hour's downtime":  {func(m *machine) { m.restartAfter(hourMs) }, 0},
		"the smallest jump":   {func(m *machine) { m.jump(jumpMinMs) }, 1},
		"there and back":      {func(m *machine) { m.jump(yearMs); m.jump(-yearMs) }, 2},
		"a jump a week ago":   {func(m *machine) { m.jump(yearMs); m.wait(7 * dayMs) }, 1},
		"a jump before that":  {func(m *machine) { m.jump(yearMs); m.wait(7*dayMs + 1) }, 0},
		"off on two weekends": {func(m *machine) { m.restartAfter(2 * dayMs); m.restartAfter(2 * dayMs) }, 1},
	} {
		m := newMachine()
		c.history(m)
		if got := m.clock().ExtraPeriods(7, dayMs); got != c.want || m.clock().ExtraPeriods(0, dayMs) != 0 {
			t.Errorf("%s: %d extra days, want %d", name, got, c.want)
		}
	}
}

// A node has no reading until it has heard from the cluster.
func TestAnUnknownTimeIsNoJump(t *testing.T) {
	m := newMachine()
	m.watch.Observe(0, 0)
	m.wait(hourMs)
	if len(m.watch.Jumps) > 0 {
		t.Errorf("jumps: %v", m.watch.Jumps)
	}
}

func TestABurstOfJumpsDoesNotRenewAnOldOne(t *testing.T) {
	m := newMachine()
	m.jump(yearMs)
	m.wait(30 * dayMs)
	for range jumpsMax {
		m.wait(1000)
		m.jump(jumpMinMs)
		m.jump(-jumpMinMs)
	}
	if got := m.clock().ExtraPeriods(7, dayMs); got != 2*jumpsMax {
		t.Errorf("%d extra days for %d recent jumps", got, 2*jumpsMax)
	}
}

func TestWherePeriodsBeginInATimeZone(t *testing.T) {
	const offsetMs = 5*hourMs + hourMs/2
	india := Clock{Zones: func(string, int64) int64 { return offsetMs }}
	for name, c := range map[string]struct {
		clock             Clock
		zone              string
		lengthMs, shiftMs int64
	}{
		"days":               {india, "Asia/Kolkata", dayMs, offsetMs},
		"hours":              {india, "Asia/Kolkata", hourMs, hourMs / 2},
		"no zone is set":     {india, "", dayMs, 0},
		"no zones are known": {Clock{}, "Asia/Kolkata", dayMs, 0},
	} {
		if got := c.clock.Local(c.zone, startMs, c.lengthMs) - startMs; got != c.shiftMs {
			t.Errorf("%s: shifted by %d ms, want %d", name, got, c.shiftMs)
		}
	}
}
