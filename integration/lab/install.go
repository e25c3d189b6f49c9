package lab

import (
	"time"

	"golang.org/x/sys/unix"
)

// stopMax is how long a node may take to hand its volumes over and end.
const stopMax = 3 * time.Minute

// Install gives a node another program than Spec.Binary. The node runs it from its next start on, and its operator's commands do so at once.
func (l *Lab) Install(node, binary string) error {
	i, err := l.index(node)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Nodes[i].Binary = binary
	return l.saveNode(i)
}

func (l *Lab) binaryOf(node string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.Nodes {
		if l.Nodes[i].Name == node && l.Nodes[i].Binary != "" {
			return l.Nodes[i].Binary
		}
	}
	return l.Spec.Binary
}

// DataDir returns a node's data directory, for commands that are not run by the lab.
func (l *Lab) DataDir(node string) string { return l.nodeDir(node) }

// Stop ends a node in order, as its service does, and waits until it has ended.
func (l *Lab) Stop(node string) error {
	i, err := l.index(node)
	if err != nil {
		return err
	}
	if err := l.signal(node, l.Nodes[i].Process, unix.SIGTERM); err != nil {
		return err
	}
	return l.AwaitExit(node, stopMax)
}
