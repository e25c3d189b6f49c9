package lab

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"clade/aoe/initiator"
	"clade/aoe/initiator/bench"
	"clade/aoe/initiator/load"
	"clade/cluster/api"
)

// TestFurtherShelves: a shelf on which another target answers is refused. Volumes with equal minors
// on three shelves keep their own data through the loss of a node, and through clade recover.
func TestFurtherShelves(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3})
	clade := func(line string) (string, error) {
		return l.Run(within(t, ample), 0, append(strings.Fields(line), l.via("n1")...))
	}
	run := func(line, want string) string {
		t.Helper()
		out, err := clade(line)
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("clade %s: %v, and no %q in:\n%s", line, err, want, out)
		}
		return out
	}
	run("shelf add 31207 --no-wait", "being added")
	run("shelf add 8 --no-wait", "being added")
	foreignTarget(t, l, 9)
	if _, err := clade("shelf add 9"); err == nil || !strings.Contains(err.Error(), "another target") {
		t.Fatalf("the shelf of another target: %v", err)
	}

	h := openHost(t, l)
	loads, checks := []*verifyingLoad{}, []func(){}
	for _, number := range []string{"31207", "8", "7"} {
		var shelf api.Shelf
		must(t, json.Unmarshal([]byte(run("shelf add --json "+number, "active")), &shelf))
		if number != "7" {
			run(fmt.Sprintf("volume create --size 64MiB --slot %d", shelf.Slots.First+1), "e"+number+".1")
			l.Spec.Slots++ // a healthy lab has that many volumes
		}
		c, err := h.NewClient(initiator.Config{MAC: initiator.NewMAC(), Shelf: uint16(shelf.Number), Slot: 1})
		must(t, err)
		t.Cleanup(func() { _ = c.Close() }) // the lab may be down already
		checks = append(checks, writeData(t, c))
		loads = append(loads, startLoad(t, h, l, 1, func(cfg *load.RunConfig) {
			cfg.Shelf, cfg.Clients, cfg.Depth = uint16(shelf.Number), 1, 1
		}))
	}
	served := func() {
		t.Helper()
		for i, v := range loads {
			v.progress(100)
			checks[i]()
		}
	}
	victim := ""
	must(t, Await(within(t, ample), l, "an owner", func(s *NodeStatus) bool {
		for _, v := range s.Volumes {
			if v.Address == "e31207.1" {
				victim = v.OwnerName
			}
		}
		return victim != ""
	}))
	must(t, l.Do(FaultKillAll, victim))
	served()
	must(t, l.Do(FaultRestart, victim))
	healthyAgain(t, l)
	must(t, l.AwaitCopies(within(t, ample)))
	_, err := l.LoseAndRecover(within(t, ample), 1)
	must(t, err)
	served()
	for _, v := range loads {
		v.stop()
	}

	run("shelf retire 7", "retired")
	run("shelf retire 8", "retired")
	run("snapshot create e31207.1 monday", "")
	run("snapshot export e31207.1@monday", "e31207.")
	run("snapshot list e31207.1", "export e31207.")
	run("volume clone e8.1 --name copy", "e31207.")
	run("events --volume e31207.1", "e31207.1")
}

// foreignTarget serves a volume that is not the lab's on its SAN.
func foreignTarget(t *testing.T, l *Lab, shelf uint16) {
	t.Helper()
	ports, err := l.OpenPorts()
	must(t, err)
	target, err := bench.NewNull(ports[0], shelf, 3, mib)
	must(t, err)
	ended := make(chan error, 1)
	go func() { ended <- target.Serve() }()
	t.Cleanup(func() {
		target.Stop()
		must(t, <-ended)
		for _, p := range ports {
			must(t, p.Close())
		}
	})
}
