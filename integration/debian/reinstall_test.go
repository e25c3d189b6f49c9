package debian

import (
	"fmt"
	"testing"
)

// setUpAnyMachine is the same for all machines, whether new or reinstalled.
const setUpAnyMachine = `dpkg -i /root/clade.deb
	echo 0123456789abcdefghijklmnopqrstuvwxyz | clade join --peers 192.168.7.11,192.168.7.12,192.168.7.13 \
		--secret-file - --shelf 7 --san eth1 --disk /dev/loop[0-9]* --timeout 3m $FLAGS
	systemctl enable --now clade`

// changeAddress takes the last byte of the machine's new address. The list of peers stays outdated.
func (m *machine) changeAddress(number int) {
	m.t.Helper()
	m.run(fmt.Sprintf(`new=192.168.7.%d; ip addr flush dev eth0; ip addr add $new/24 dev eth0
		sed -Ei "/^(listen|advertise) /s/192[.0-9]*/$new/" /var/lib/clade/config.toml`, number))
}

func TestMachinesAreReinstalledAndMovedUnderLoad(t *testing.T) {
	deb := build(t, wanted(t), "")
	s := newSite(t)
	s.sh("dpkg-deb -x $0 $1/host", deb, s.dir)
	var nodes []*machine
	for i := range 3 {
		m := s.boot(fmt.Sprint("n", i+1), "bookworm", 11+i)
		m.put(deb, "/root/clade.deb")
		m.run("(" + setUpAnyMachine + ") >/root/log 2>&1 &")
		nodes = append(nodes, m)
	}
	const healthy = "clade status --wait --nodes 3 --timeout 2m"
	nodes[0].run(untilHealthy + "; " + healthy + "; clade volume create db --slot 1 --size 4MiB --access open")
	nodes[0].run(healthy)
	defer s.overwrite("e7.1 -i san --timeout 2m")()

	// Only the first machine waits for its node's minute of silence.
	for i, flags := range []string{"", "--replace-id=2", "--replace-id=3"} {
		nodes[i].run(reinstall)
		nodes[i].run("FLAGS=" + flags + "; (" + setUpAnyMachine + ") | grep 'keeps its data'; " + healthy)
	}
	for i, m := range nodes {
		m.changeAddress(21 + i)
		m.run("systemctl restart clade; " + healthy)
	}

	t.Log("all machines rotate their addresses")
	for i, m := range nodes {
		m.changeAddress(21 + (i+1)%3)
	}
	for _, m := range nodes {
		m.run("ip neigh flush all; systemctl kill -s KILL clade; systemctl restart clade")
	}
	nodes[0].run(healthy + "; clade node list | grep 'n3.*192.168.7.21'")
}
