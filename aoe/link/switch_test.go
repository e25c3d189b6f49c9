package link_test

import (
	"testing"

	"clade/aoe"
	"clade/aoe/link"
	"clade/aoe/link/linktest"
	"clade/integration/need"
)

// runSuite tests one kind of port.
func runSuite(t *testing.T, newSegment func(*testing.T) *linktest.Segment) {
	linktest.Run(t, newSegment)
	t.Run("stress", func(t *testing.T) {
		need.NoRace(t, "the race detector needs few wake-ups, and is slow at them")
		if testing.Short() {
			t.Skip("it takes thousands of wake-ups")
		}
		linktest.StressPollers(t, newSegment)
	})
}

func TestConformanceSwitch(t *testing.T) {
	runSuite(t, func(t *testing.T) *linktest.Segment {
		sw := link.NewSwitch(link.SwitchConfig{MTU: 9000})
		var ports [2]*link.SwitchPort
		return &linktest.Segment{
			Open: func(t *testing.T, end int, cfg link.Config) link.Port {
				port, err := sw.NewPort(link.SwitchPortConfig{
					MAC:    aoe.MAC{2, 0, 0, 0, 0, byte(end + 1)},
					Filter: cfg.Filter, Beacons: cfg.Beacons, BatchFrames: cfg.BatchFrames,
				})
				if err != nil {
					t.Fatal(err)
				}
				ports[end] = port
				return port
			},
			SetUp: func(t *testing.T, end int, up bool) {
				state := link.StateDown
				if up {
					state = link.StateUp
				}
				sw.SetState(ports[end], state)
			},
			Remove:     func(t *testing.T, end int) { sw.SetState(ports[end], link.StateGone) },
			Restore:    func(t *testing.T, end int) { sw.SetState(ports[end], link.StateUp) },
			At:         func(end int, do func()) { do() },
			KernelTime: true, NoAllocations: true,
		}
	})
}
