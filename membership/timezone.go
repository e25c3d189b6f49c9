package membership

import (
	"fmt"
	"strings"

	"clade/raid/clustertime"
)

// CheckTimezone checks the form of a schedule's time zone. Whether the zone exists is for the
// proposer to check: zone databases differ between nodes, so Apply must not depend on them.
func CheckTimezone(name string) error {
	unprintable := func(r rune) bool { return r <= ' ' || r > '~' }
	if len(name) > clustertime.ZoneBytesMax || strings.ContainsFunc(name, unprintable) {
		return fmt.Errorf("time zone %.60q: write a name such as Europe/Berlin: %w", name, ErrInvalid)
	}
	return nil
}

func timezoneFlag(name string) string {
	if name == "" {
		return ""
	}
	return fmt.Sprintf(" --timezone %.48q", name)
}
