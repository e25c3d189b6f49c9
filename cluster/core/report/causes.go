package report

import (
	"fmt"
	"slices"

	"clade/raid"
)

// DiskKey is the key of the problem that a disk cannot be used, or is slow.
func DiskKey(id raid.DiskID) string { return fmt.Sprintf("disk-%d", id) }

// localDisk begins the key of a problem that a node has with a path of its own.
const localDisk = "local-disk-"

// LocalDiskKey is the key of the problem that a node has with the disk at a path. If the cluster
// knows the disk, the problem with DiskKey is the cause of this one, and says the same.
func LocalDiskKey(path string) string { return localDisk + path }

// NodeKey is the key of the problem that a node is not up.
func NodeKey(id raid.NodeID) string { return fmt.Sprintf("node-%d", id) }

// apartKey is the key of the problem that two nodes do not reach each other.
func apartKey(a, b raid.NodeID) string { return fmt.Sprintf("apart-%d-%d", a, b) }

func volumeKey(id raid.VolumeID) string { return fmt.Sprintf("volume-%d", id) }

// PathKey is the key of the problem that a node's interface on a SAN path has no carrier.
func PathKey(node raid.NodeID, path int) string { return fmt.Sprintf("node-%d-san-%d", node, path) }

// explain names the cause of each problem that follows from another one: a node that is down
// explains the volumes that lack its disks.
func (s *Status) explain() {
	keys := make(map[string]bool, len(s.Problems))
	for i := range s.Problems {
		keys[s.Problems[i].Key] = true
	}
	causes := map[string]string{} // by the key of the effect
	if keys["quorum"] {
		for i := range s.Nodes {
			causes[nodeKey(&s.Nodes[i])] = "quorum"
		}
		causes["quorum"] = "moved"
		if !keys["moved"] && !slices.ContainsFunc(s.Nodes,
			func(x NodeStatus) bool { return x.ID != s.Self && x.State != "down" }) {
			causes["quorum"] = PathKey(s.Self, 0) // no other node, and no carrier: often the same cable
		}
	}
	for i := range s.Nodes { // an interface that leads elsewhere often has another MTU, too
		for p := range s.Nodes[i].Paths {
			for _, apart := range []string{fmt.Sprintf("san-apart-%d", p),
				fmt.Sprintf("%s-deaf-%d", nodeKey(&s.Nodes[i]), p)} {
				if keys[apart] {
					causes[fmt.Sprintf("%s-mtu-%d", nodeKey(&s.Nodes[i]), p)] = apart
				}
			}
		}
	}
	deadPath, sanDead := deadPathKey(s.Problems), !slices.ContainsFunc(s.Nodes, hasCarrier)
	for i := range s.Volumes {
		v := &s.Volumes[i]
		causes[volumeKey(v.ID)] = s.lacks(v, keys, deadPath)
		hasDisks := v.Forcing != nil && v.Forcing.Needless
		if sanDead && deadPath != "" && v.Health == "down" && v.PossibleOwners == nil && hasDisks {
			causes[volumeKey(v.ID)] = deadPath // a missing disk would only degrade it
		}
		if keys["quorum"] && v.Health == "down" {
			causes[volumeKey(v.ID)] = "quorum"
		}
	}
	for i := range s.Problems {
		if c := causes[s.Problems[i].Key]; keys[c] {
			s.Problems[i].Cause = c
		}
	}
}

// lacks returns the key of the problem that makes a volume unhealthy: that of a disk that it lacks,
// or of its node. If the volume is stalled although all its disks are present, it returns deadPath.
func (s *Status) lacks(v *VolumeStatus, problems map[string]bool, deadPath string) string {
	if v.Health == "healthy" || v.Health == "lost" || s.orphanHolder(v.ID, slices.Concat(v.InSync, v.Stale)) != 0 {
		return ""
	}
	if v.WentBack != nil { // a node that is down does not explain that
		return ""
	}
	if v.Forcing != nil && v.Forcing.Resyncing {
		// It continues without the disks that it has lost, and waits for others.
		return ""
	}
	for n, d := range slices.Concat(v.InSync, v.Stale) {
		i := slices.IndexFunc(s.Disks, func(x DiskStatus) bool { return x.ID == d })
		if i < 0 || (n < len(v.InSync) && s.Disks[i].State == "ok") {
			continue
		}
		if key := DiskKey(d); problems[key] {
			return key
		}
		if key := NodeKey(s.Disks[i].Node); s.Disks[i].State == "unreachable" && problems[key] {
			return key
		}
	}
	if v.Health == "degraded" {
		return s.cutOff(v, problems)
	}
	if v.Health != "down" || v.PossibleOwners != nil {
		return ""
	}
	return deadPath
}

// deadPathKey returns the key of the first problem with a SAN path that is down, or "".
func deadPathKey(problems []Problem) string {
	i := slices.IndexFunc(problems, func(p Problem) bool { return p.deadPath })
	if i < 0 {
		return ""
	}
	return problems[i].Key
}

// cutOff returns the key of the problem with the network between a volume's node and a stale disk
// that works; empty: there is none.
func (s *Status) cutOff(v *VolumeStatus, problems map[string]bool) string {
	for _, d := range v.Stale {
		i := slices.IndexFunc(s.Disks, func(x DiskStatus) bool { return x.ID == d })
		if i < 0 || s.Disks[i].Node == v.Owner {
			continue
		}
		there := s.Disks[i].Node
		apart := apartKey(min(v.Owner, there), max(v.Owner, there))
		for _, key := range []string{apart, NodeKey(there) + "-loss", NodeKey(v.Owner) + "-loss", "links-loss"} {
			if problems[key] {
				return key
			}
		}
	}
	return ""
}

// Explained returns a function that reports whether another problem is the cause of a volume's.
func (s *Status) Explained() func(*VolumeStatus) bool {
	caused := map[string]bool{}
	for i := range s.Problems {
		if s.Problems[i].Cause != "" {
			caused[s.Problems[i].Key] = true
		}
	}
	return func(v *VolumeStatus) bool { return caused[volumeKey(v.ID)] }
}
