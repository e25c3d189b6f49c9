package link

import (
	"errors"
	"os"
	"testing"

	"clade/integration/need"
	"clade/integration/wait"
)

// TestRawPortWithoutReader: whatever ended the reader of a portable port, only Reopen brings another one, so the port has to ask for it.
func TestRawPortWithoutReader(t *testing.T) {
	port, err := OpenRaw(Config{Interface: "lo"})
	if errors.Is(err, os.ErrPermission) {
		need.Missing(t, "CAP_NET_RAW")
	}
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	if s := port.State(); s != StateUp {
		t.Fatalf("lo is %v", s)
	}
	_ = port.(*rawPort).conns.Load().aoe.Close()
	wait.Until(t, "the port is gone", func() bool { return port.State() == StateGone })
	if err := port.Reopen(); err != nil || port.State() != StateUp {
		t.Errorf("reopened: %v, %v", err, port.State())
	}
}
