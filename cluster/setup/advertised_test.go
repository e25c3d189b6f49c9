package setup

import (
	"strings"
	"testing"
)

func TestAMistypedAddressIsNoticed(t *testing.T) {
	for advertise, want := range map[string]string{
		"127.0.0.1:7770":  "",
		"localhost:7770":  "",
		"192.0.2.77:7770": "not an address of this machine",
		"n1.invalid:7770": "cannot be resolved",
	} {
		got := strings.Join(advertiseWarnings(t.Context(), advertise), "\n")
		if (want == "") != (got == "") || !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q", advertise, got, want)
		}
	}
}
