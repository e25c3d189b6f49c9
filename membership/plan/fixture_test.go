package plan

import (
	"slices"
	"testing"

	. "clade/membership"
	"clade/membership/statetest"
	"clade/raid"
)

// These capabilities of membership are not exported. Their values never change.
const (
	capGrow          Capability = 3
	capSiteOff       Capability = 7
	capFormat3       Capability = 8
	capMigration     Capability = 9
	capMachineSpread Capability = 10
	capClasses       Capability = 11
	capRacks         Capability = 11
	capRooms         Capability = 12
	capFoundDisks    Capability = 12
)

// The feature levels at which tests create clusters.
const (
	levelGrow    = int(capGrow)
	levelFormat3 = int(capFormat3)
	levelMoves   = int(capMigration)
)

// machine is a cluster in which tests play the leader and the owners.
type machine struct{ *statetest.Cluster }

func newClusterAt(t *testing.T, level, nodes, disks int) *machine {
	t.Helper()
	return &machine{statetest.New(t, level, nodes, disks)}
}

func newCluster(t *testing.T, nodes, disks int) *machine { return newClusterAt(t, 1, nodes, disks) }

// levelNextCluster returns a cluster that has been upgraded to the level that knows machines.
func levelNextCluster(t *testing.T, nodes, disks int) *machine {
	m := newCluster(t, nodes, disks)
	m.State.FeatureLevel = levelMoves
	for i := range m.State.Nodes {
		m.State.Nodes[i].MaxFeature = levelMoves
	}
	return m
}

func onMachines(t *testing.T, machines string, disks int) *machine {
	m := levelNextCluster(t, len(machines), disks)
	m.SetMachines(machines)
	return m
}

func testInfo(i int) NodeInfo { return statetest.Info(i, 1) }

func volCmd(c raid.VolumeCommand) *VolumeCommand { return &VolumeCommand{VolumeCommand: c} }

// applyTo changes s by a command, without the cost of encoding it.
func applyTo(s *State, b Body) error {
	after, r := s.DryRun(b)
	*s = *after
	return r.Err
}

// replace puts a modified copy of a volume into the state.
func replace(s *State, v *Volume) {
	s.Volumes[slices.Index(s.Volumes, s.Volume(v.ID()))] = v
}

func (m *machine) vol() *Volume { return m.State.Volume(1) }

func (m *machine) do(c raid.VolumeCommand) error { return m.Own(1, c) }

func (m *machine) mustDo(c raid.VolumeCommand) {
	m.T.Helper()
	if err := m.do(c); err != nil {
		m.T.Fatal(err)
	}
}

func (m *machine) activate(disks ...raid.DiskID) {
	m.T.Helper()
	m.mustDo(raid.VolumeCommand{Kind: raid.CmdActivate, F: raid.NewDiskSet(disks...)})
}

func (m *machine) release() {
	m.T.Helper()
	m.mustDo(raid.VolumeCommand{Kind: raid.CmdRelease})
}

func (m *machine) makeRound(d raid.DiskID) {
	m.T.Helper()
	m.Must(m.State.Disk(d).Node, &Grown{Vol: 1, Gen: m.vol().Planned.Gen, Disk: d, UUID: m.State.Disk(d).UUID})
}

// catchUp returns an outdated record of a volume once its disks have reported where the shards are.
func (m *machine) catchUp(v Volume, places raid.Places) Volume {
	m.T.Helper()
	v.Data = v.Data.Clone()
	v.Data.Active, v.Data.Owner = false, 0
	s := m.State.Clone()
	replace(s, &v)
	c := raid.VolumeCommand{Kind: raid.CmdUnsure, Vol: v.ID(), Epoch: v.Data.Epoch, Ver: v.Data.Ver, Places: places}
	if err := applyTo(s, volCmd(c)); err != nil {
		m.T.Fatal(err)
	}
	return *s.Volume(v.ID())
}
