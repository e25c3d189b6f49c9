package fence

import (
	"strings"
	"testing"
)

func TestKeysNeverChange(t *testing.T) {
	for _, name := range []string{"db1", "DB1.example.com"} {
		if key := keyOf(name); key != 0xc1ad82e64648d9ab {
			t.Errorf("%s has the key %#x", name, key)
		}
	}
}

func TestReservationsNeedAnNVMeDevice(t *testing.T) {
	code, out := run("-o monitor --via reservation --volumes "+t.TempDir(), "")
	if code != exitFailed || !strings.Contains(out, "via=api") {
		t.Errorf("exit %d: %s", code, out)
	}
}
