package guest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
)

// TestNVMeOverIPv6: a host finds IPv6 listeners through the admin API, and fails over between them.
func TestNVMeOverIPv6(t *testing.T) {
	needLong(t)
	s := newNVMeSite(t, Linux612, lab.Spec{NoSAN: true})
	defer s.logEvidence()
	s.listenOnIPv6()
	s.sh("echo %s > /token; echo %s > /etc/nvme/hostkey",
		s.enableAPI(), s.attachGuest(nvmeHostNQN, "--from fd79::/64"))
	const connect = "CLADE_TOKEN_FILE=/token clade host connect db --api https://10.78.0.1:7772"
	s.refused(connect, "--transport nvme")
	s.sh(connect + " --transport nvme")
	s.awaitPaths()
	s.sh("grep traddr=fd78::1, /sys/class/nvme/*/address; clade host check")
	s.mountAndProbe()
	s.addFiles()
	s.failOwner("the owner is paused", lab.FaultCont, lab.FaultStop)
	s.sh("! grep 'reset the paths' /run/clade-host/follow/log")
	s.verify()
}

// listenOnIPv6 gives both routed networks IPv6 addresses, and moves the listeners there.
func (s *nvmeSite) listenOnIPv6() {
	ctx := within(s.t, 10*time.Minute)
	configure := func(namespace string, commands ...string) {
		script := "cd /proc/sys/net/ipv6/conf/all; echo 0 > disable_ipv6; " + strings.Join(commands, "; ")
		s.inNamespace(namespace, script)
	}
	configure(s.lab.RouterNamespace(), "echo 1 > forwarding",
		"ip addr add fd78::fe/64 nodad dev brnodes", "ip addr add fd79::fe/64 nodad dev "+lab.HostBridge)
	s.sh("ip addr add fd79::10/64 dev eth0; ip route add fd78::/64 via fd79::fe")
	status, err := s.lab.Status(ctx)
	must(s.t, err)
	for i, n := range status.Nodes {
		address := fmt.Sprint("fd78::", i+1)
		configure(n.Netns, "ip addr add "+address+"/64 nodad dev ip0", "ip route add fd79::/64 via fd78::fe")
		s.reconfigure(n.Name, fmt.Sprintf("10.78.0.%d:4420", i+1), "["+address+"]:4420")
	}
}
