package membership

import "testing"

func TestAReplacedNodeCannotFailItsSuccessorsDisk(t *testing.T) {
	m := newClusterAt(t, int(CapReplace), 3, 1)
	disk, old := *m.s.Disk(3), m.s.Node(3)
	old.Held = false
	join := NodeJoin{Name: old.Name, Public: PublicKey{9}, Node: infoAt(3, int(CapReplace))}
	c := &NodeReplace{Old: NodeTerm{old.ID, old.Term}, Join: join}
	c.Disks = []ClaimedDisk{{UUID: disk.UUID}}
	m.must(1, c)
	m.rejects(&DiskSetState{Disk: disk.ID, Gen: disk.AttachGen, State: DiskFailed}, ErrTerm)
}
