package config

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestNVMeAddresses(t *testing.T) {
	for _, x := range []struct{ listen, advertise, listeners, problem string }{
		{"10.0.1.1 fd00::1", "", "10.0.1.1:4420,[fd00::1]:4420", ""},
		{"0.0.0.0", "192.0.2.1:9", "192.0.2.1:9", ""},
		{"0.0.0.0", "", "", "hosts cannot connect"},
		{"10.0.0.1:7770", "", "", "already used by listen"},
		{"10.0.1.1:7770", "", "10.0.1.1:7770", ""},
		{"n1:4420 n1.example", "", "n1:4420,n1.example:4420", ""},
		{"eth1", "", "", "not an IP address"},
		{"n1:0", "", "", "not an IP address"},
		{"10.0.1:4420", "", "", "not an IP address"},
		{"10.0.1.1:0", "", "", "not an IP address"},
		{"10.0.1.1 10.0.1.1:4420", "", "", "listed twice"},
		{"", "192.0.2.1", "", "as many addresses"},
		{"::1 ::2 ::3 ::4", "", "[::1]:4420,[::2]:4420,[::3]:4420,[::4]:4420", ""},
		{"::1 ::2 ::3 ::4 ::5", "", "", "at most 4"},
	} {
		c := Config{Node: "n1", Listen: "10.0.0.1",
			NVMe: NVMe{Listen: strings.Fields(x.listen), Advertise: strings.Fields(x.advertise)}}
		c = c.WithDefaults()
		err := c.Validate()
		if (err == nil) != (x.problem == "") || !strings.Contains(fmt.Sprint(err), x.problem) {
			t.Errorf("%+v: %v", x, err)
		}
		if err == nil && (string(c.NVMe.Listeners()) != x.listeners || c.DrainBound() != 20*time.Second) {
			t.Errorf("%+v: listeners %s, drain %s", x, c.NVMe.Listeners(), c.DrainBound())
		}
	}
}

func TestDiscoveryAddresses(t *testing.T) {
	for _, x := range []struct {
		listen, metrics string
		port            *int
		want            string
	}{
		{"", "", nil, ""},
		{"10.0.1.1 10.0.1.1:4421 fd00::1", "", nil, "10.0.1.1:8009 [fd00::1]:8009"},
		{"10.0.1.1:8009 10.0.2.1", "", nil, "10.0.2.1:8009"},
		{"10.0.1.1", "n1:8009", nil, ""},
		{"10.0.1.1", "", new(8010), "10.0.1.1:8010"},
		{"10.0.1.1", "", new(0), ""},
	} {
		c := Config{Admin: Admin{Metrics: x.metrics}}
		c.NVMe = NVMe{Listen: strings.Fields(x.listen), DiscoveryPort: x.port}
		c = c.WithDefaults()
		if got := strings.Join(c.DiscoveryAddresses(), " "); got != x.want {
			t.Errorf("%+v: %s", x, got)
		}
	}
}
