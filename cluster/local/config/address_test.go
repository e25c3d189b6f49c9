package config

import "testing"

func TestAddressesWithoutPort(t *testing.T) {
	for written, want := range map[string]string{
		"10.0.0.1":              "10.0.0.1:7770",
		"10.0.0.1:7771":         "10.0.0.1:7771",
		"fd00::1":               "[fd00::1]:7770",
		"[fd00::1]":             "[fd00::1]:7770",
		"[fd00::1]:7771":        "[fd00::1]:7771",
		"n1.example.org":        "n1.example.org:7770",
		"10.0.0":                "10.0.0",
		"10.0.0.256":            "10.0.0.256",
		"nowhere":               "nowhere",
		"10.0.0.1:7770/VnJ2wQ_": "10.0.0.1:7770/VnJ2wQ_",
		"10.0.0.1,10.0.0.2":     "10.0.0.1,10.0.0.2",
		"":                      "",
	} {
		if got := WithPort(written); got != want {
			t.Errorf("%q: %q, want %q", written, got, want)
		}
	}
}

func TestAnIPv6AddressThatEndsLikeAPort(t *testing.T) {
	for written, want := range map[string][2]string{
		"fd77::1:7790":       {"fd77::1", "7790"},
		"[fd77::1]:7790":     {},
		"fd77::1":            {},
		"fd77::7790":         {},
		"fd77::1:77f0":       {},
		"10.0.0.1:7790":      {},
		"2001:db8::1a2b:300": {},
		"":                   {},
	} {
		if host, port := UnclearPort(written); host != want[0] || port != want[1] {
			t.Errorf("%q: host %q, port %q; want %q", written, host, port, want)
		}
	}
}
