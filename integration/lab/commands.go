package lab

import (
	"fmt"
	"slices"
	"strconv"
)

// All command lines of the program under test are made here.

// nodeDir and diskPath say where a node keeps what.
func (l *Lab) nodeDir(name string) string { return l.path(name, "data") }

func (l *Lab) diskPath(node string, disk int) string {
	return l.path(node, fmt.Sprintf("disk%d", disk+1))
}

func (l *Lab) adminSocket(name string) string { return l.path(name, "data", "admin.sock") }

// disksOf returns where the i-th node's disks are.
func (l *Lab) disksOf(i int) []string {
	var out []string
	for d := 0; d < l.Spec.Disks && !l.Nodes[i].Witness; d++ {
		out = append(out, l.diskPath(l.Nodes[i].Name, d))
	}
	return out
}

// memberFlags are what init and join have in common.
func (l *Lab) memberFlags(i int, disks []string) []string {
	n := &l.Nodes[i]
	args := []string{"--dir", l.nodeDir(n.Name), "--node", n.Name, "--advertise", l.clusterAddr(i)}
	if n.Machine != "" {
		args = append(args, "--machine", n.Machine)
	}
	if n.Rack != "" {
		args = append(args, "--rack", n.Rack)
	}
	for p := range l.Spec.SANPaths {
		args = append(args, "--san", sanNIC(p))
	}
	if l.Spec.NoSAN {
		args = append(args, "--san", "none")
	}
	if n.Witness {
		return append(args, "--witness")
	}
	if l.Spec.NVMe {
		args = append(args, "--nvme", l.nvmeAddr(i).String())
	} else if l.Spec.NoSAN {
		args = append(args, "--nvme", "none")
	}
	for _, d := range disks {
		args = append(args, "--disk", d)
	}
	if len(disks) > 0 { // they are new, and sparse files may be larger than the room that there is
		args = append(args, "--force")
	}
	return args
}

func (l *Lab) initArgs() []string {
	args := []string{"init", "--cluster", l.Spec.Name, "--shelf", strconv.Itoa(int(l.Spec.Shelf))}
	if l.Spec.NotStrict {
		args = append(args, "--strict=false")
	}
	return append(args, l.memberFlags(0, l.disksOf(0))...)
}

func (l *Lab) joinArgs(i int, token string) []string {
	return append([]string{"join", token}, l.memberFlags(i, l.disksOf(i))...)
}

func (l *Lab) serveArgs(i int) []string {
	args := []string{"serve", "--dir", l.nodeDir(l.Nodes[i].Name)}
	if l.Spec.VolatileCache {
		args = append(args, "--volatile-cache")
	}
	if l.Spec.HardDisks {
		args = append(args, "--hard-disks")
	}
	if l.Spec.DiskFaults {
		args = append(args, "--fault-socket")
	}
	return args
}

// via are the flags that send an operator's command to a node.
func (l *Lab) via(node string) []string { return []string{"--dir", l.nodeDir(node)} }

// classArgs returns the commands that give the disks their classes. Disks are numbered in the order
// in which the nodes have joined.
func (l *Lab) classArgs(via string) (commands [][]string) {
	classes := l.Spec.classes()
	for i := 0; len(classes) > 0 && i < l.Spec.Nodes*l.Spec.Disks; i++ {
		args := []string{"disk", "set", strconv.Itoa(i + 1), "--class", classes[i%len(classes)]}
		commands = append(commands, append(args, l.via(via)...))
	}
	return commands
}

func (l *Lab) volumeArgs(via string, slot int) []string {
	args := []string{"volume", "create", "--slot", strconv.Itoa(slot), "--size", fmt.Sprintf("%dB", l.Spec.SizeBytes),
		"--layout", l.Spec.Layout, "--no-wait"}
	if l.Spec.ExtentBytes != 0 {
		args = append(args, "--extent", fmt.Sprintf("%dB", l.Spec.ExtentBytes))
	}
	return append(args, l.via(via)...)
}

func (l *Lab) hostArgs(name string, identity []string) []string {
	return slices.Concat([]string{"host", "add", name}, identity, l.via(l.Nodes[0].Name))
}

func (l *Lab) attachArgs(slot uint8, host string) []string {
	volume := fmt.Sprintf("e%d.%d", l.Spec.Shelf, slot)
	return append([]string{"volume", "attach", volume, host}, l.via(l.Nodes[0].Name)...)
}

func (l *Lab) drainArgs(via, node string, undo bool) []string {
	args := append([]string{"drain", node}, l.via(via)...)
	if undo {
		args = append(args, "--undo")
	}
	return args
}
