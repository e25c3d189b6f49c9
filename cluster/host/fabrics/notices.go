package fabrics

import (
	"net/netip"
	"path/filepath"
	"strconv"

	"clade/cluster/core/nvme"
	"clade/cluster/core/nvme/target"
)

// handle never waits for the network, because I/O may be waiting for the next notice.
func (f *follower) handle(event map[string]string) {
	notice, _ := strconv.ParseUint(event["NVME_AEN"], 0, 32) // 0: a controller has come, reconnected or gone
	sender := controller(filepath.Join(systemRoot, "/sys", event["DEVPATH"]))
	if node, ok := nvme.ParseNoticeDead(uint32(notice)); ok {
		f.abandon(liveControllers(systemRoot, target.ClusterOf(sender.read("subsysnqn")), node))
		return
	}
	if notice == 0 && event["ACTION"] != "remove" {
		select {
		case f.connected <- sender:
			return
		default:
		}
	}
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// liveControllers returns those of one node.
func liveControllers(root, cluster string, node uint16) (found []controller) {
	for c, nqn := range withNQNs(root) {
		id, err := strconv.Atoi(c.read("cntlid"))
		if err != nil || id/target.ControllerIDs != int(node) {
			continue
		}
		if cluster != "" && target.ClusterOf(nqn) == cluster && c.read("state") == "live" {
			found = append(found, c)
		}
	}
	return found
}

// abandon makes the kernel retry the controllers' I/O on other paths, and reconnect. A reset is the
// second choice: it tries to shut the controller down, which can keep the path down for a minute.
func (f *follower) abandon(dead []controller) {
	byAddress := map[netip.AddrPort][]controller{}
	for _, c := range dead {
		at := c.address()
		byAddress[at] = append(byAddress[at], c)
	}
	for at, paths := range byAddress {
		err := abortConnections(at)
		resets := 0
		for _, c := range paths {
			if c.read("state") == "live" {
				c.trigger("reset_controller")
				resets++
			}
		}
		f.log.Warn("a node has failed: reconnecting its NVMe paths", "address", at, "paths", len(paths))
		if resets > 0 {
			f.log.Info("reset the paths whose connections could not be aborted", "paths", resets, "error", err)
		}
	}
}
