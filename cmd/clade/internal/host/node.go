//go:build linux

package host

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"clade/aoe/link"
	"clade/cluster/core/report"
	"clade/cluster/host/machine"
	"clade/cluster/local/config"
	"clade/cluster/local/datadir"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
	"clade/cmd/clade/internal/ctl"
)

// nodeUnit gives the node of a host that also uses volumes what it needs for that: to turn the host's own frames round (CAP_NET_ADMIN,
// CAP_BPF, bpf), and to go on when memory is short, as the kernel may free some by writing to a volume. File systems on volumes are
// unmounted before the node stops.
const nodeUnit = `[Unit]
Wants=remote-fs-pre.target
Before=remote-fs-pre.target

[Service]
AmbientCapabilities=CAP_NET_ADMIN CAP_BPF CAP_SYS_RESOURCE
CapabilityBoundingSet=CAP_NET_ADMIN CAP_BPF CAP_SYS_RESOURCE
SystemCallFilter=bpf
LimitMEMLOCK=infinity
OOMScoreAdjust=-900
`

// nodeFile is what the host of a node needs besides.
var nodeFile = hostFile{path: "/etc/systemd/system/clade.service.d/own-host.conf", text: nodeUnit,
	why: "this host's own node serves it, too, also when memory is short"}

// furtherNodesFile is the same for the further nodes of a machine.
var furtherNodesFile = hostFile{path: "/etc/systemd/system/clade@.service.d/own-host.conf", text: nodeUnit,
	why: "so do its additional nodes, once each is restarted: systemctl restart clade@NAME"}

// isNode reports whether a host has a node that systemd runs.
func isNode(root string) bool {
	_, err := os.Stat(filepath.Join(root, machine.DefaultDir, datadir.IdentityFile))
	return err == nil
}

// nodeInterfaces returns the SAN interfaces of this host's node. It cannot be heard on them before it serves its host.
func nodeInterfaces() (names []string) {
	c, err := config.LoadTolerant(machine.DefaultDir)
	if err != nil {
		return nil // the node says what is wrong
	}
	for _, spec := range c.SAN {
		if nic, err := link.Resolve(spec); err == nil {
			names = append(names, nic.Name)
		}
	}
	return names
}

// ownNode asks the node of this host; nil: there is none, or it does not answer.
func ownNode() *report.LocalStatus {
	if !isNode("/") {
		return nil
	}
	s, err := (&ctl.Target{Dir: machine.DefaultDir}).Status(context.Background())
	if err != nil {
		return nil
	}
	return s
}

// unserved says why a node does not serve its own host; empty: it does.
func unserved(s *report.LocalStatus) string {
	for _, p := range s.SAN {
		if p.OwnHostErr != "" {
			return p.OwnHostErr
		}
	}
	return ""
}

// renewNode restarts the node of this host if it has to and no volume stops by that.
func renewNode(w io.Writer, s *report.LocalStatus, restart func() error) error {
	if s == nil || unserved(s) == "" {
		return nil
	}
	i := slices.IndexFunc(s.Nodes, func(n report.NodeStatus) bool { return n.ID == s.Self })
	if i < 0 || s.Nodes[i].Stop == nil || !s.Nodes[i].Stop.May {
		fmt.Fprintln(w, "\n"+cli.Wrap("! This host can use volumes that its own node serves after a restart of the node. That would stop volumes just now. "+
			"When clade status says that this node may stop: systemctl restart clade", "  ", cli.Columns))
		return nil
	}
	fmt.Fprintln(w, "restarting this host's node; other nodes serve its volumes meanwhile")
	return restart()
}

func restartNode() error {
	if out, err := exec.Command("systemctl", "restart", "clade").CombinedOutput(); err != nil {
		return refusal.Fail(refusal.Failed, "See why: journalctl -u clade", "systemctl restart clade: %w\n%s", err, out)
	}
	return nil
}

// judgeNode checks whether a host can use the volumes of its own node. set: setup has been here.
func judgeNode(s *report.LocalStatus, set bool, add func(do, what string, args ...any)) {
	if s == nil {
		return
	}
	if why := unserved(s); why != "" {
		do := "clade host setup"
		if set {
			do = "systemctl restart clade"
		}
		add(do, "This host is a node, and its I/O to a volume hangs while its own node serves them (%s).", why)
	}
	for _, n := range s.Notices {
		if n.Key == "own-swap" {
			add(n.Do, "This host swaps to a volume: its node can deadlock when memory runs short.")
		}
	}
}
