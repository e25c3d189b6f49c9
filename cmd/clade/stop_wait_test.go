package main

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"clade/integration/need"
)

// TestANeededNodeWaitsBeforeItStops runs real processes, with host names, as containers do.
func TestANeededNodeWaitsBeforeItStops(t *testing.T) {
	t.Parallel()
	s, bin := scriptedSite(t), need.Clade(t)
	named := strings.NewReplacer("127.0.0.1", "localhost")
	var peers, listeners []string
	for range 3 {
		peers = append(peers, freeAddress(t))
		listeners = append(listeners, freeAddress(t))
	}
	serve := func(n int, flags ...string) *serving {
		command := fmt.Sprintf("join --serve --dir %s/n%d --node n%[2]d --machine m%[2]d --secret-file %[1]s/secret "+
			"--disk %[1]s/d%[2]d --disk-size 128MiB --san none --admin-page none --peers %s --advertise %s --nvme %s",
			s.work, n, strings.Join(peers, ","), peers[n-1], listeners[n-1])
		return startServing(t, bin, append(strings.Fields(named.Replace(command)), flags...)...)
	}
	serve(1)
	n2, n3 := serve(2, "--stop-wait", "1s"), serve(3, "--stop-wait", "1h")
	s.expect("n1", "status --wait --nodes 3")
	const nqn = "nqn.2026-01.com.example:web"
	s.expect("n1", "host add web --no-auth --from 127.0.0.0/8 --nqn "+nqn)
	s.expect("n1", "volume create db --size 8MiB --attach web")
	startServing(t, bin, "initiator", "probe", "db", "--nvme", listeners[0], "--nqn", nqn, "--offset", "0")
	s.await("n1", "events", "web has connected")
	n3.stop(t)
	if n2.stop(t); !strings.Contains(n2.out.String(), "no longer waiting") {
		t.Errorf("n2 has not waited until its limit:\n%s", n2.out.String())
	}

	n2 = serve(2, "--stop-wait", "1h", "--disk", s.work+"/later")
	s.await("n2", "disk list", "later")
	s.check(n2.cmd.Process.Signal(syscall.SIGTERM))
	s.await("n1", "status", "n2 was told to stop")
	s.check(n2.cmd.Process.Signal(syscall.SIGINT))
	s.check(n2.cmd.Wait())
}
