package wire_test

import (
	"bytes"
	"testing"

	"clade/cluster/core/wire"
	"clade/cluster/core/wire/wiretest"
	"clade/raid"
)

func TestControllersAreEncodedDeterministically(t *testing.T) {
	m := &wire.PeerMessage{Heartbeat: &wire.Heartbeat{}}
	m.Heartbeat.Sync.Seq = 1
	if bytes.Contains(wiretest.Frame(t, m), []byte("Controllers")) {
		t.Error("a heartbeat without controllers has the field")
	}
	m.Heartbeat.Sync.Controllers = wire.Controllers{}
	for id := range raid.VolumeID(100) {
		m.Heartbeat.Sync.Controllers[id] = []string{"web"}
	}
	first, second := wiretest.Frame(t, m), wiretest.Frame(t, m)
	if !bytes.Equal(first, second) {
		t.Error("two encodings differ")
	}
}
