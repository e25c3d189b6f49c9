package guest

import (
	"fmt"
	"strings"
	"time"

	"clade/cluster/core/nvme/target"
	"clade/integration/lab"
)

// addSecondPort puts the guest's eth1 on a network of its own. It carries the traffic from its
// address, and to the listeners of addSecondListeners.
func (s *nvmeSite) addSecondPort() {
	s.inNamespace(s.lab.RouterNamespace(), "ip addr add 10.79.1.254/24 dev "+lab.HostBridge)
	s.sh(`echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore; ip link set eth1 up mtu %d
		ip addr add 10.79.1.10/24 dev eth1; ip route add 10.78.0.128/25 via 10.79.1.254
		ip rule add from 10.79.1.10 table 2; ip route add default via 10.79.1.254 table 2`, s.lab.Spec.MTU)
}

// addSecondListeners restarts each node with a further address.
func (s *nvmeSite) addSecondListeners() {
	status, err := s.lab.Status(within(s.t, time.Minute))
	must(s.t, err)
	for i, n := range status.Nodes {
		address := fmt.Sprint("10.78.0.", 129+i)
		s.inNamespace(n.Netns, "ip addr add "+address+"/24 dev ip0")
		first := fmt.Sprintf("'%s'", s.lab.NVMeAddrs()[i])
		s.reconfigure(n.Name, first, first+", '"+address+":4420'")
	}
}

func (s *site) inNamespace(namespace, script string) {
	s.t.Helper()
	_, err := output(within(s.t, time.Minute), "", "ip", "netns", "exec", namespace, "sh", "-ec", script)
	must(s.t, err)
}

// awaitLive waits until the guest has exactly that many paths, and all are connected.
func (s *nvmeSite) awaitLive(paths int) {
	s.t.Helper()
	s.await("cat /sys/class/nvme/*/state /dev/null 2> /dev/null", strings.TrimSpace(strings.Repeat("live ", paths)))
}

func (s *nvmeSite) setPolicy(policy string) {
	s.t.Helper()
	s.sh("echo %s | tee /sys/class/nvme-subsystem/*/iopolicy", policy)
}

// pauseBriefly stops a node for long enough to end its grants, but not its lease.
func (s *nvmeSite) pauseBriefly(node string) {
	must(s.t, s.lab.Do(lab.FaultStop, node))
	time.Sleep(150 * time.Millisecond)
	must(s.t, s.lab.Do(lab.FaultCont, node))
}

// undisturbed fails the test if the guest loses a path or logs an I/O error during an action.
func (s *nvmeSite) undisturbed(action func()) {
	s.t.Helper()
	s.sh("dmesg -c > /dev/null")
	action()
	s.expectNotLogged(s.m, "error", "Error", "Reconnecting", `Removing ctrl: NQN "`+target.NQNPrefix,
		"fail", "Call Trace")
}
