package daemon

import (
	"strings"
	"testing"
	"time"
)

func TestWhyGracefulShutdownIsOff(t *testing.T) {
	for limit, blamesLogind := range map[time.Duration]bool{5 * time.Second: false, 30 * time.Second: true,
		179 * time.Second: true, 3 * time.Minute: false} {
		s, do := whyNotGraceful(limit)
		if strings.Contains(s.Missing, "InhibitDelayMaxSec") != blamesLogind ||
			strings.Contains(do, "logind.conf.d") != blamesLogind {
			t.Errorf("with a limit of %s: %s: %s", limit, s.Missing, do)
		}
	}
}
