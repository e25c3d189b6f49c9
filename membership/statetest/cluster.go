package statetest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/membership"
	"clade/raid"
)

// Cluster applies commands as one node would see them.
type Cluster struct {
	T     *testing.T
	State *membership.State

	index uint64
}

// New returns a cluster of booted nodes at a feature level, all of them voters. Each has
// disksPerNode disks of 10 GiB; disk ids go round the nodes.
func New(t *testing.T, level, nodes, disksPerNode int) *Cluster {
	t.Helper()
	c := &Cluster{T: t, State: &membership.State{}}
	c.Must(0, &membership.ClusterInit{Cluster: membership.UUID{0xAB, 0xCD}, Name: "test", Shelf: 7, SectorCount: 16,
		Feature: level, NodeName: "n1", NodeKey: membership.UUID{1}, Node: Info(1, level)})
	for i := 2; i <= nodes; i++ {
		c.Must(1, &membership.NodeJoin{Name: fmt.Sprint("n", i), Key: membership.UUID{byte(i)}, Node: Info(i, level)})
	}
	begin, end := &membership.VotersBegin{LV: 1}, &membership.VotersEnd{LV: 2}
	for i := 1; i <= nodes; i++ {
		id := raid.NodeID(i)
		c.Must(id, &membership.NodeBoot{Node: id, Info: Info(i, level), Physical: membership.CapAutoStrict.At(level)})
		begin.New, end.Reported = append(begin.New, id), append(end.Reported, membership.NodeTerm{Node: id, Term: 1})
	}
	if nodes > 1 {
		c.Must(1, begin)
		c.Must(1, end)
	}
	for j := range disksPerNode {
		for i := 1; i <= nodes; i++ {
			c.Must(1, &membership.DiskAdd{Node: raid.NodeID(i), UUID: membership.UUID{byte(i), byte(j + 1)},
				CapacityMiB: 10 << 10, Label: fmt.Sprint("/dev/disk", j)})
		}
	}
	return c
}

// Info describes node i, whose binary knows a feature level.
func Info(i, level int) membership.NodeInfo {
	return membership.NodeInfo{Addr: fmt.Sprintf("10.0.0.%d:7000", i), MaxFeature: level, SANPaths: 2}
}

// Create returns the command for a volume with k data and m parity shards.
func Create(slot membership.Slot, k, m int, sizeMiB uint64) *membership.Create {
	return &membership.Create{Slot: slot, Name: fmt.Sprint("v", slot), SizeBytes: sizeMiB << 20,
		Layout: raid.Layout{K: k, M: m, UnitBytes: 64 << 10}}
}

// Apply applies a command that node by has proposed.
func (c *Cluster) Apply(by raid.NodeID, b membership.Body) membership.Result {
	c.T.Helper()
	c.index++
	data, err := membership.Encode(membership.Header{ID: c.index, By: by, ClockMs: int64(c.index) * 10}, b)
	if err != nil {
		c.T.Fatal(err)
	}
	return c.State.Apply(c.index, data)
}

// Must is like Apply, but fails the test unless the command takes effect.
func (c *Cluster) Must(by raid.NodeID, b membership.Body) membership.Result {
	c.T.Helper()
	r := c.Apply(by, b)
	if !r.OK() {
		c.T.Fatalf("%s: %v %v", b.CommandType(), r.Err, r.Stop)
	}
	return r
}

// Rejects fails the test unless a command of node 1 is void for the given reason.
func (c *Cluster) Rejects(b membership.Body, want error) {
	c.T.Helper()
	if r := c.Apply(1, b); !errors.Is(r.Err, want) {
		c.T.Errorf("%s %+v: got %v, want %v", b.CommandType(), b, r.Err, want)
	}
}

// Own applies a command of a volume's owner, at the volume's present epoch and version.
func (c *Cluster) Own(id raid.VolumeID, cmd raid.VolumeCommand) error {
	c.T.Helper()
	d := c.State.Volume(id).Data
	cmd.Vol, cmd.Epoch, cmd.Ver = id, d.Epoch, d.Ver
	return c.Apply(d.Owner, &membership.VolumeCommand{VolumeCommand: cmd}).Err
}

// SetMachines puts node i on the machine that the i-th letter of machines names.
func (c *Cluster) SetMachines(machines string) {
	c.T.Helper()
	for i, name := range machines {
		n := &c.State.Nodes[i]
		m := membership.Machine{Name: string(name), Named: true}
		c.Must(n.ID, &membership.NodeMachine{Node: n.ID, Term: n.Term, Machine: m})
	}
}

// SetRacks puts node i into the rack that the i-th letter of racks names; '-' is no rack.
func (c *Cluster) SetRacks(racks string) {
	c.T.Helper()
	for i, name := range racks {
		c.Must(1, &membership.SetRack{Node: c.State.Nodes[i].ID, Rack: strings.Trim(string(name), "-")})
	}
}
