package lab

import (
	"fmt"
	"os"
	"path/filepath"
)

// leftOvers returns which of the lab's namespaces and directories still exist.
func (l *Lab) leftOvers() []string {
	var out []string
	for _, name := range l.namespaces() {
		if _, err := os.Lstat(filepath.Join(netnsDir, name)); err == nil {
			out = append(out, "namespace "+name)
		}
	}
	if _, err := os.Lstat(l.path(stateFileName)); err == nil {
		out = append(out, l.path(stateFileName))
	}
	if ps, _ := l.processesOf(rackRelayName); len(ps) > 0 {
		out = append(out, fmt.Sprintf("process %d, a relay between racks", ps[0].Pid))
	}
	for i := range l.Nodes {
		if ps, _ := l.processesOf(l.Nodes[i].Name); len(ps) > 0 {
			out = append(out, fmt.Sprintf("process %d of %s", ps[0].Pid, l.Nodes[i].Name))
		}
		if _, err := os.Lstat(l.path(l.Nodes[i].Name)); err == nil {
			out = append(out, l.path(l.Nodes[i].Name))
		}
	}
	return out
}
