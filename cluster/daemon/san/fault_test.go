package san

import (
	"testing"

	"clade/cluster/core/wire"
)

func TestAMissingInterfaceIsNotALostCarrier(t *testing.T) {
	for _, spec := range []string{"no-such-nic", "02:00:00:c1:ad:e0", "192.0.2.77/32"} {
		if s := (&path{spec: spec}).look(nil); s.Fault != wire.InterfaceMissing || s.Interface != spec {
			t.Errorf("%s: %+v", spec, s)
		}
	}
}
