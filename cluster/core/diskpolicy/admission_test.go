package diskpolicy

import (
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
	"clade/store"
)

// ownDisk describes a working disk of the policy's node. Its identity is ident(id, id, 1).
func ownDisk(id raid.DiskID) membership.Disk {
	return membership.Disk{ID: id, Node: 1, UUID: membership.UUID{byte(id)}, AttachGen: 1, State: membership.DiskOK}
}

// read adds a path, and completes its probe.
func (x *table) read(path string, id store.Identity) *Disk {
	x.t.Helper()
	x.p.Use(x.now, path, store.Identity{})
	x.expect(0, "probe "+path)
	d := x.p.At(path)
	x.p.Read(x.now, x.s, d, id, nil)
	return d
}

var otherCluster = membership.UUID{8}

func foreign(id store.Identity) store.Identity {
	id.Cluster = otherCluster
	return id
}

func TestWhichDisksAreOpened(t *testing.T) {
	own := ident(3, 3, 1)
	unchanged := func(*table) {}
	beforeRecoveries := func(x *table) { x.s.FeatureLevel = int(membership.CapRecovery) - 1 }
	const noAttachAdvice = "another cluster: connect it to a node of that cluster; to make this node forget"
	for name, c := range map[string]struct {
		id           store.Identity
		prepare      func(*table)
		orders, says string
	}{
		"a disk of this node":     {own, unchanged, "recover a", ""},
		"an unknown disk":         {ident(4, 400, 1), unchanged, "", "the cluster does not know it"},
		"a removed disk":          {ident(4, 4, 1), unchanged, "close a, erase a", ""},
		"newer than the metadata": {ident(3, 3, 2), unchanged, "close a", "disk 3, generation 2; the cluster knows"},
		"a detached disk": {own, func(x *table) { x.s.Disks[0].State = membership.DiskDetached },
			"", "it is detached: to use it again: clade disk attach 3"},
		"a disk of another node": {own, func(x *table) {
			x.s.Nodes = []membership.Node{{ID: 2, Name: "n2"}}
			x.s.Disks[0].Node = 2
		}, "", "disk 3 of node n2: to move it to this node: clade disk attach 3"},
		"attached again after the backup that was recovered": {foreign(ident(3, 3, 2)), func(x *table) {
			x.p.opt.Ancestors = func() []membership.UUID { return []membership.UUID{otherCluster} }
		}, "recover a", ""},
		"an unknown disk of another cluster": {foreign(ident(4, 4, 1)), unchanged, "close a", noAttachAdvice},
		"a known disk of a lost recovery":    {foreign(own), unchanged, "close a", "here: clade disk attach 3 a"},
		"an operator has attached that disk": {foreign(own), func(x *table) { x.p.Name(own.UUID) }, "recover a", ""},
		"the feature level cannot void what the lost recovery has written": {foreign(own), func(x *table) {
			beforeRecoveries(x)
			x.p.Name(own.UUID)
		}, "close a", noAttachAdvice},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, ownDisk(3))
			c.prepare(x)
			d := x.read("a", c.id)
			x.expect(0, c.orders)
			if text := d.Err + ": " + d.Do; !strings.Contains(text, c.says) {
				t.Errorf("the status says %q", text)
			}
		})
	}
}

func TestASecondPathWithTheSameUUID(t *testing.T) {
	id := ident(3, 3, 1)
	for name, c := range map[string]struct {
		first  func(*table)
		second store.Identity
		want   string
	}{
		"the original is in use": {func(x *table) { x.open("a", id) }, id, "close b"},
		"the original is recovering": {func(x *table) {
			x.read("a", id)
			x.expect(0, "recover a")
		}, id, "close b"},
		"the device was renamed": {func(x *table) { x.unplugged("a", id) }, id, "recover b"},
		"the copy belongs to another cluster": {func(x *table) { x.read("a", id) }, foreign(id),
			"close b, recover a"},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, ownDisk(3))
			c.first(x)
			x.read("b", c.second)
			x.expect(0, c.want)
		})
	}
}

func TestAHangingProbeDelaysOtherDisksOnlyBriefly(t *testing.T) {
	x := newTable(t, ownDisk(3))
	x.p.Use(x.now, "hangs", store.Identity{})
	x.expect(0, "probe hangs")
	x.read("a", ident(3, 3, 1))
	x.expect(probeMaxNs-1, "")
	x.expect(1, "recover a")
}

func TestADiskIsReleasedWhenTheClusterReassignsIt(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*membership.State)
		now, then string
	}{
		"removed":                    {func(s *membership.State) { s.Disks = nil }, ", erase a", ""},
		"replaced":                   {func(s *membership.State) { s.Disks[0].UUID = membership.UUID{4} }, "", ""},
		"assigned to another node":   {func(s *membership.State) { s.Disks[0].Node = 2 }, "", ""},
		"detached and then attached": {func(s *membership.State) { s.Disks[0].AttachGen++ }, "", "probe a"},
	} {
		t.Run(name, func(t *testing.T) {
			x := newTable(t, ownDisk(3))
			x.open("a", ident(3, 3, 1))
			x.expect(2*missedMaxNs, "")
			c.change(x.s)
			x.expect(0, "release a"+c.now)
			x.expect(0, c.then)
		})
	}
}
