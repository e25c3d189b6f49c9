package lab

import (
	"context"
	"slices"
	"strings"
	"testing"

	"clade/cluster/core/report"
)

// TestDisksThatFail: the owner's disk fails every write, or every read, or the file system that holds all of the owner's files
// is full. The load goes on without an error while that lasts, and after a restart of the node all is complete again.
func TestDisksThatFail(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	l := newLab(t, Spec{Nodes: 3, DiskFaults: true, Hardware: Hardware{SmallFS: 512 * mib}, VolatileCache: true})
	h := openHost(t, l)
	v := startLoad(t, h, l, 1, nil)
	for _, c := range []struct {
		what       string
		hurt, heal func(node string) error
	}{
		{"writes fail", func(n string) error { return l.DiskFault(ctx, n, 0, false, true, true) }, nil},
		{"reads fail", func(n string) error { return l.DiskFault(ctx, n, 0, true, false, false) },
			func(n string) error { return l.DiskFault(ctx, n, 0, false, false, false) }},
		{"full", l.Fill, l.Unfill},
	} {
		v.progress(500)
		name := owner(t, l, 1)
		if c.what == "full" {
			name = l.SmallFSNode()
			handOff(t, l, name) // it shall be the one that serves
		}
		t.Logf("%s: %s", name, c.what)
		must(t, c.hurt(name))
		v.progress(500)
		if c.heal != nil {
			must(t, c.heal(name))
		}
		// A node that has no room for its own state ends by itself, as soon as it has something to write there.
		if err := l.Do(FaultPowerLoss, name); err != nil && c.what == "full" {
			must(t, l.AwaitExit(name, killMax))
		} else {
			must(t, err)
		}
		must(t, l.Do(FaultRestart, name))
		healthyAgain(t, l)
	}
	v.progress(200)
	v.stop()
}

// TestANodeIsReplaced: a machine is lost with its disks, under load. Another one takes its place, its disks are filled, and then the
// cluster stands the loss of a further node.
func TestANodeIsReplaced(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3, Disks: 2, SizeBytes: 64 << 20})
	h := openHost(t, l)
	v := startLoad(t, h, l, 1, nil)
	for round := range rounds(2, 6) { // the owner each time
		v.progress(300)
		lost := owner(t, l, 1)
		if round%2 == 0 {
			must(t, l.Do(FaultPowerLoss, lost))
		}
		name, err := l.Replace(within(t, ample), lost)
		must(t, err)
		must(t, Await(within(t, ample), l, name+" in the place of "+lost, func(s *NodeStatus) bool {
			return IsHealthy(l.Spec, s) && len(s.Volumes[0].InSync) == 3 &&
				!slices.ContainsFunc(s.Nodes, func(n report.NodeStatus) bool { return n.Name == lost })
		}))
		v.progress(300)
		must(t, l.Do(FaultKillAll, owner(t, l, 1)))
		v.progress(300)
		must(t, l.Do(FaultRestart, AllNodes))
		healthyAgain(t, l)
	}
	v.stop()
}

// TestNoNodeTooManyIsReplaced: one is not lost together with what nobody else has, nor when the new one could not join.
func TestNoNodeTooManyIsReplaced(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3, SizeBytes: 64 << 20})
	refused := func(why string) {
		t.Helper()
		if _, err := l.Replace(within(t, ample), "n2"); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("n2 was replaced: %v; want %q", err, why)
		}
	}
	must(t, l.Do(FaultKill, "n3"))
	everywhere := func(what string, ok func(*NodeStatus) bool) { // Replace asks any of them
		t.Helper()
		for _, node := range []string{"n1", "n2"} {
			must(t, awaitAt(within(t, ample), l, node, what, ok))
		}
	}
	everywhere("the end of n3", func(s *NodeStatus) bool {
		return slices.ContainsFunc(s.Nodes, func(n report.NodeStatus) bool { return n.Name == "n3" && n.State == "down" })
	})
	refused("n3 is down")
	must(t, l.Do(FaultRestart, "n3"))
	healthyAgain(t, l)
	_, err := l.Run(within(t, ample), 2, append([]string{"disk", "detach", "3", "--yes"}, l.via("n3")...))
	must(t, err)
	everywhere("disk 3 is detached", func(s *NodeStatus) bool {
		return slices.ContainsFunc(s.Disks, func(d report.DiskStatus) bool { return d.ID == 3 && d.State == "detached" })
	})
	refused("would be lost")
}
