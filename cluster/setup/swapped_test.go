package setup

import (
	"net/netip"
	"strings"
	"testing"
)

func TestSwappedNetworksAreRecognised(t *testing.T) {
	all := []port{{"eth0", 1500, []netip.Addr{netip.MustParseAddr("10.0.0.2")}}, {"eth1", 9000, []netip.Addr{netip.MustParseAddr("10.1.0.2")}}, {"eth2", 9000, nil}}
	for _, c := range []struct {
		advertise string
		san       []string
		want      string
	}{
		{"10.1.0.2:7770", []string{"eth0"}, "--san eth1 --advertise 10.0.0.2:7770"},
		{"10.0.0.2:7770", []string{"eth1"}, ""},
		{"10.0.0.2:7770", []string{"eth0"}, ""}, // one network for both
		{"10.1.0.2:7770", []string{"eth2"}, ""},
		{"10.9.0.2:7770", []string{"eth0"}, ""},
		{"n1.example.org:7770", []string{"eth0"}, ""},
	} {
		if got := swapped(c.advertise, c.san, all); (c.want == "" && got != "") || !strings.Contains(got, c.want) {
			t.Errorf("%s, %v: %q, want %q", c.advertise, c.san, got, c.want)
		}
	}
}
