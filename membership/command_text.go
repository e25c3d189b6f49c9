package membership

import (
	"cmp"
	"fmt"

	"github.com/dustin/go-humanize"

	"clade/raid"
)

// The audit log texts of operators' commands.

// Text names the cluster.
func (c *ClusterInit) Text(*State) string { return "init " + c.Name }

// Text names the new node.
func (c *NodeJoin) Text(*State) string { return "join " + c.Name }

// Text leaves out the secret.
func (c *NodeInvite) Text(*State) string { return "node invite" }

// Text says whether the node is blocked or gets a new key, which the node itself generates later.
func (c *NodeKey) Text(s *State) string {
	if c.Public != (PublicKey{}) {
		return "node block " + s.NodeName(c.Node)
	}
	return "node rekey " + s.NodeName(c.Node)
}

// Text names the node.
func (c *NodeLeave) Text(s *State) string { return "node remove " + s.NodeName(c.Node) }

// Text names the node.
func (c *SetDraining) Text(s *State) string {
	what := s.NodeName(c.Node)
	if c.Machine {
		what = "--machine " + what
	}
	if c.Rack {
		what = "--rack " + cmp.Or(Racks(s.Nodes).Name(c.Node), what)
	}
	if !c.On {
		return "drain --undo " + what
	}
	return "drain " + what
}

// Text names the disk and its node.
func (c *DiskAdd) Text(s *State) string {
	text := fmt.Sprintf("disk add %s of node %s", c.Label, s.NodeName(c.Node))
	if c.Class != "" {
		text += fmt.Sprintf(" --class %.80q", c.Class)
	}
	return text
}

// Text names the disk.
func (c *DiskAttach) Text(s *State) string {
	return fmt.Sprintf("disk attach %d to node %s", c.Disk, s.NodeName(c.Node))
}

// Text names the disk.
func (c *DiskReplace) Text(*State) string { return fmt.Sprintf("disk replace %d", c.Disk) }

// Text names the disk and its new state.
func (c *DiskSetState) Text(*State) string { return fmt.Sprintf("disk %d becomes %s", c.Disk, c.State) }

// Text names the disk.
func (c *DiskRemove) Text(*State) string { return fmt.Sprintf("disk remove %d", c.Disk) }

// Text names the disk.
func (c *DiskForget) Text(*State) string { return fmt.Sprintf("disk forget %d", c.Disk) }

// Text names the disk.
func (c *DiskDismiss) Text(*State) string { return fmt.Sprintf("disk dismiss %d", c.Disk) }

// Text describes the volume as the command line does.
func (c *Create) Text(*State) string {
	text := fmt.Sprintf("volume create %s --slot %d --size %s --layout %d+%d", c.Name, c.Slot,
		humanize.IBytes(c.SizeBytes), c.Layout.K, c.Layout.M)
	if c.Class.Named {
		text += fmt.Sprintf(" --class %.80q", c.Class.Name)
	}
	if c.Thin {
		text += " --thin"
	}
	for _, host := range c.Hosts {
		text += " --attach " + host
	}
	return text + flagText("nvme", c.NVMe)
}

// Text names the volume and its new size.
func (c *Grow) Text(s *State) string {
	return fmt.Sprintf("volume grow %s --size %s", s.VolumeName(c.Vol), humanize.IBytes(c.SizeBytes))
}

// Text names the volume.
func (c *Widen) Text(s *State) string { return "volume widen " + s.VolumeName(c.Vol) }

// Text names the volume and the abandoned disks.
func (c *Force) Text(s *State) string {
	return fmt.Sprintf("volume force %s, without disks %v", s.VolumeName(c.Vol), c.Gone)
}

// Text names the volume and its new owner. Without a new owner, the command switches the volume off
// or on, or cancels an earlier handoff.
func (c *Handoff) Text(s *State) string {
	switch v := s.Volume(c.Vol); {
	case c.Rest:
		return "site off: volume " + s.VolumeName(c.Vol)
	case c.Target == 0 && v != nil && v.Resting():
		return "site on: volume " + s.VolumeName(c.Vol)
	case c.Target == 0:
		return "no handoff of volume " + s.VolumeName(c.Vol)
	}
	return fmt.Sprintf("handoff %s %s", s.VolumeName(c.Vol), s.NodeName(c.Target))
}

// Text names the level.
func (c *SetFeatureLevel) Text(*State) string { return fmt.Sprintf("feature level %d", c.Level) }

// Text leaves out the token's hash.
func (c *TokenCreate) Text(*State) string {
	return fmt.Sprintf("token create %s --role %s", c.Token.Name, c.Token.Role)
}

// Text names the token.
func (c *TokenRevoke) Text(*State) string { return "token revoke " + c.Name }

// VolumeName returns the address and name of a volume: e7.1 (name).
func (s *State) VolumeName(id raid.VolumeID) string {
	if v := s.Volume(id); v != nil {
		return fmt.Sprintf("%s (%s)", s.Address(v.Slot), v.Name)
	}
	return fmt.Sprintf("number %d", id)
}

// NodeName returns the name of a node.
func (s *State) NodeName(id raid.NodeID) string {
	if x := s.Node(id); x != nil {
		return x.Name
	}
	return fmt.Sprintf("number %d", id)
}
