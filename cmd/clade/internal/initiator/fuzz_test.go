package initiator

import (
	"math"
	"testing"

	"clade/cluster/core/volref"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
)

// FuzzValues feeds arbitrary text to the parsers of the initiator commands' arguments.
func FuzzValues(f *testing.F) {
	for _, s := range []string{"e7.1", "e65534.254", "e4095.0", "02:00:00:00:00:01", "64KiB", "1e30", "-1", "9EiB", "0x10"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if a, err := volref.ParseAddress(s); err == nil {
			if b, err := volref.ParseAddress(a.String()); err != nil || b != a {
				t.Fatalf("%q became %v, then %v", s, a, b)
			}
		}
		if m, err := machine.ParseMAC(s); err == nil {
			if again, err := machine.ParseMAC(m.String()); err != nil || again != m {
				t.Fatalf("%q became %v, then %v", s, m, again)
			}
		}
		if n, err := parseBytes("chunk", s); err == nil && n < 0 {
			t.Fatalf("%q became %d", s, n)
		}
		if n, err := config.ParseSize(s); err == nil && n == math.MaxUint64 {
			t.Fatalf("%q overflowed", s)
		}
	})
}
