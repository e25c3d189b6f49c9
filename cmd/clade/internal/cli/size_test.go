package cli

import (
	"testing"

	"clade/cluster/local/config"
)

// TestUnitsThatMustBeBinary: a stripe unit of 64K cannot be 64000 bytes.
func TestUnitsThatMustBeBinary(t *testing.T) {
	for _, c := range []struct {
		text string
		n    uint64
		fits func(uint64) bool
		want uint64
	}{{"64K", 64000, config.PowerOfTwo, 65536}, {"64kB", 64000, config.PowerOfTwo, 65536}, {"512K", 512000, config.PowerOfTwo, 512 << 10},
		{"256M", 256e6, config.MultipleOf(1 << 20), 256 << 20},
		{"64KiB", 65536, config.PowerOfTwo, 65536}, {"3K", 3000, config.PowerOfTwo, 3000}, {"4096", 4096, config.PowerOfTwo, 4096}, {"1G", 1e9, config.MultipleOf(512), 1e9}} {
		if got := config.AsBinary(c.text, c.n, c.fits); got != c.want {
			t.Errorf("%s: %d, want %d", c.text, got, c.want)
		}
	}
}

func TestBandwidthAcceptsUnits(t *testing.T) {
	for text, want := range map[string]Bandwidth{"20": 20, "0.5": 0.5, "20MiB": 20.97152, "20MB/s": 20, "1G": 1000,
		"100Mbit": 12.5, "1gbit/s": 125, "1Gbps": 125, "20MBps": 20, "20mb": 20} {
		var got Bandwidth
		if err := got.Set(text); err != nil || got != want {
			t.Errorf("%s: %v (%v), want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "fast", "20/s", "1,5", "1Gb", "1Gb/s", "bit", "-1MiB"} {
		if b := new(Bandwidth); b.Set(text) == nil {
			t.Errorf("%q is accepted as %v", text, b)
		}
	}
}
