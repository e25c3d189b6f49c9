//go:build race

package link_test

import "clade/aoe/link/linktest"

// A lost wake-up takes many tries to show, and the run without the race detector makes them. The
// detector needs few, and is slow at them.
func init() { linktest.WakeRaces /= 20 }
