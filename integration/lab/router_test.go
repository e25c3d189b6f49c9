package lab

import (
	"bytes"
	"testing"
	"time"

	"clade/cluster/host/nvmehost"
)

// A volume leaves a node that its host cannot reach. After a recovery from the disks alone, the
// nodes listen as before.
func TestHostsBehindARouter(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{NoSAN: true})
	ctx := within(t, ample)
	opt, err := l.AddNVMeHost(ctx, "web1", 1)
	must(t, err)
	opt.KeepAlive = 2 * time.Second
	connect := func() (h *nvmehost.Host) {
		found, err := nvmehost.Discover(ctx, opt, l.NVMeAddrs()[0])
		if len(found) != 1 {
			t.Fatalf("discovered %v: %v", found, err)
		}
		h, err = nvmehost.Connect(ctx, opt, found[0].NQN, l.NVMeAddrs())
		must(t, err)
		t.Cleanup(h.Close)
		return h
	}
	h := connect()
	cut := owner(t, l, 1)
	must(t, l.Do(FaultCutHosts, cut))
	want := bytes.Repeat([]byte("routed.."), mib/8)
	must(t, h.Write(ctx, 0, want))
	if owner(t, l, 1) == cut {
		t.Errorf("%s has served the host without a cable", cut)
	}
	must(t, l.Do(FaultHeal, cut))
	healthyAgain(t, l)

	must(t, l.AwaitCopies(ctx))
	_, err = l.LoseAndRecover(ctx, 0)
	must(t, err)
	got := make([]byte, len(want))
	if err := h.Read(ctx, 0, got); err == nil || ctx.Err() != nil {
		t.Fatalf("a connection from before the recovery must fail: %v", err)
	}
	must(t, connect().Read(ctx, 0, got))
	if !bytes.Equal(got, want) {
		t.Error("the volume does not hold what was written")
	}
}
