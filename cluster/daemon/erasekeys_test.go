package daemon

import (
	"path/filepath"
	"testing"

	"clade/cluster/local/clock"
	"clade/cluster/local/diskformat"
	"clade/integration/wait"
	"clade/membership"
)

func TestDisksThatLeaveTakeNoKeyAlong(t *testing.T) {
	t.Parallel()
	l := readyLab(t, 4, 4)
	l.awaitBackups()
	hasKeys := func(node int) bool {
		_, _, err := diskformat.ReadState(filepath.Join(l.nodes[node].dir, "disk"))
		return err == nil
	}
	l.nodes[0].propose(&membership.DiskSetState{Disk: 2, Gen: 1, State: membership.DiskDetached})
	l.nodes[0].propose(&membership.DiskRemove{Disk: 3})
	wait.Until(t, "the removed disk has no keys", func() bool { return !hasKeys(2) })
	l.nodes[0].propose(&membership.NodeLeave{Node: 4})
	// The members may disconnect before the node has heard that its removal is committed.
	isCutOff := func() (yes bool) {
		l.nodes[3].inspect(func(r *Runtime) {
			yes = r.node.Removed() == nil && !r.node.Hears(r.id.Node, clock.BootNs())
		})
		return yes
	}
	wait.Until(t, "a node that knows of its removal has erased its keys", func() bool {
		return !hasKeys(3) || isCutOff()
	})
	if !hasKeys(0) || !hasKeys(1) {
		t.Error("a disk that is in use, or only detached, has lost its metadata backup")
	}

	l.nodes[1].kill()
	l.nodes[0].propose(&membership.DiskRemove{Disk: 2})
	l.nodes[1].start()
	wait.Until(t, "a disk that was removed while its node was down has no keys", func() bool { return !hasKeys(1) })
}
