package lab

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/manual"
)

// A drill surrounds a procedure of docs/operate/recovery.md with what a real disaster has: a
// cluster with a history, a second failure during the procedure, and work that continues
// afterwards.
type drill struct {
	*dialogue
	console   string // the node on which commands are run; default: n1
	host      *Host
	random    *rand.ChaCha8
	volumes   []*drillVolume
	snapshots []drillSnapshot
}

type drillVolume struct {
	name   string
	client *initiator.Client
	data   []byte // all that it holds
}

type drillSnapshot struct {
	name string // VOLUME@SNAPSHOT
	data []byte
}

const (
	drillBytes = 2 * mib
	exportSlot = 100 // and the following ones
)

// makeHistory adds a thin and a thick volume in a group, their snapshots and a clone. It also
// deletes a snapshot, so that later writes reuse blocks, and nearly fills the disks.
func (d *drill) makeHistory() {
	d.host = openHost(d.t, d.l)
	d.random = rand.NewChaCha8([32]byte{})
	empty := make([]byte, drillBytes)
	thin := d.add("volume create --size 2MiB --thin", "thin", empty)
	thick := d.add("volume create --size 2MiB", "thick", empty)
	d.clade("group create app thin thick")
	d.write()
	d.clade("snapshot create thin deleted")
	d.write()
	d.snapshot("before", thin, thick)
	d.add("volume clone thin@before", "clone", thin.data)
	d.write()
	d.clade("snapshot delete thin@deleted --yes")
	awaitVolumes(d.t, d.l)
	fillDisks(d.t, d.l, d.clade, 9)
	awaitVolumes(d.t, d.l)
}

// fillDisks creates a thick volume that leaves only a percentage of the capacity free.
func fillDisks(t *testing.T, l *Lab, clade func(string), percent uint64) {
	awaitRedundancy(t, l)
	s, err := l.AskNode(t.Context(), l.Nodes[0].Name)
	must(t, err)
	sizeMiB := (s.Capacity.FreeBytes - s.Capacity.UsableBytes*percent/100) / mib
	clade(fmt.Sprintf("volume create ballast --slot 9 --size %dMiB", sizeMiB))
	awaitRedundancy(t, l)
}

// awaitRedundancy waits until all volumes are healthy. The cluster may have other problems, such as
// abandoned replicas.
func awaitRedundancy(t *testing.T, l *Lab) {
	t.Helper()
	must(t, Await(within(t, ample), l, "healthy volumes", func(s *NodeStatus) bool {
		return len(s.Volumes) > 0 &&
			!slices.ContainsFunc(s.Volumes, func(v report.VolumeStatus) bool { return v.Health != "healthy" })
	}))
}

// secondFailure cuts the power of all nodes after a step that starts a node or changes a disk. That
// is when the rebuild, or the recovered cluster, has just begun.
func (d *drill) secondFailure(s manual.Step) {
	commands := s.Script()
	if !strings.Contains(commands, service) && !strings.Contains(commands, "clade disk ") {
		return
	}
	d.powerCut()
}

func (d *drill) powerCut() {
	must(d.t, d.l.Do(FaultPowerLoss, AllNodes))
	must(d.t, d.l.Do(FaultRestart, AllNodes))
	must(d.t, AwaitLeases(within(d.t, ample), d.l))
}

// continueWork uses the repaired cluster in ways that allocate space, and then compares every byte
// of the drill's volumes and snapshots.
func (d *drill) continueWork() {
	d.compareVolumes()
	thin, thick := d.volumes[0], d.volumes[1]
	d.snapshot("after", thin, thick)
	d.add("volume clone thick@after", "late", thick.data)
	d.clade("volume flatten clone")
	d.write()
	d.compareVolumes()
	for i, s := range d.snapshots {
		d.clade(fmt.Sprintf("snapshot export %s --slot %d", s.name, exportSlot+i))
		d.compare(s.name, clientOf(d.t, d.host, d.l, uint8(exportSlot+i)), s.data)
	}
}

// spec returns the lab's shape, including the drill's volumes.
func (d *drill) spec() Spec {
	spec := d.l.Spec
	spec.Slots += len(d.volumes) + 1 // and the ballast
	return spec
}

func (d *drill) clade(command string) {
	d.t.Helper()
	d.on(cmp.Or(d.console, "n1"), command)
}

func (d *drill) on(node, command string) string {
	d.t.Helper()
	text, err := d.try(node, command)
	if err != nil {
		d.t.Fatalf("%s# clade %s: %v\n%s", node, command, err, text)
	}
	return text
}

// remount opens the volumes with new MACs, because a rewind fences the hosts that had them open.
func (d *drill) remount() {
	for i, v := range d.volumes {
		v.client = clientOf(d.t, d.host, d.l, uint8(d.l.Spec.Slots+1+i))
	}
}

// add runs a command that creates a volume with the given contents in the next slot.
func (d *drill) add(command, name string, data []byte) *drillVolume {
	slot := d.spec().Slots
	d.clade(fmt.Sprintf("%s %s --slot %d", command, name, slot))
	v := &drillVolume{name, clientOf(d.t, d.host, d.l, uint8(slot)), bytes.Clone(data)}
	d.volumes = append(d.volumes, v)
	return v
}

func (d *drill) snapshot(name string, members ...*drillVolume) {
	d.clade("group snapshot app " + name)
	for _, v := range members {
		d.snapshots = append(d.snapshots, drillSnapshot{v.name + "@" + name, bytes.Clone(v.data)})
	}
}

// write overwrites a quarter of each volume, from any sector on.
func (d *drill) write() {
	const length = drillBytes / 4
	for _, v := range d.volumes {
		at := d.random.Uint64() % (drillBytes - length) &^ (initiator.SectorBytes - 1)
		data := v.data[at:][:length]
		_, _ = d.random.Read(data) // never fails
		must(d.t, v.client.WriteAt(within(d.t, ample), data, int64(at)))
	}
}

func (d *drill) compareVolumes() {
	for _, v := range d.volumes {
		d.compare(v.name, v.client, v.data)
	}
}

func (d *drill) compare(name string, c *initiator.Client, want []byte) {
	if err := hasData(within(d.t, ample), c, want, 0); err != nil {
		d.t.Fatalf("%s: %v", name, err)
	}
}
