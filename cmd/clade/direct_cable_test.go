package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"clade/integration/need"
)

// directCable is n1 and n2 with a cable between them, and both on a LAN with the machine w. That
// has a default route, which drops what is meant for the cable.
const directCable = `set -e
for m in lan n1 n2 w; do ip netns add $P$m; ip -n $P$m link set lo up; done
ip -n ${P}lan link add name br0 up type bridge
i=0
for m in n1 n2 w; do
	i=$((i + 1))
	ip -n ${P}lan link add name $m master br0 up type veth peer name eth0 netns $P$m
	ip -n $P$m addr add 192.168.7.$i/24 dev eth0
	ip -n $P$m link set eth0 up
	ip -n $P$m route add default via 192.168.7.254
done
ip -n ${P}n1 link add cable type veth peer name cable netns ${P}n2
for i in 1 2; do ip -n ${P}n$i addr add 10.9.0.$i/30 dev cable; ip -n ${P}n$i link set cable up; done`

func TestTwoNodesOnADirectCableWithAWitnessOnTheLAN(t *testing.T) {
	need.Namespaces(t)
	ip := need.Program(t, "ip", "iproute2")
	t.Parallel()
	bin, work, prefix := need.Clade(t), need.ShortDir(t, "cable"), fmt.Sprint("clade-cable", os.Getpid())
	t.Cleanup(func() {
		for _, m := range []string{"lan", "n1", "n2", "w"} {
			exec.Command(ip, "netns", "del", prefix+m).Run()
		}
	})
	if out, err := exec.Command("sh", "-c", "P="+prefix+"\n"+directCable).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	on := func(machine, line string) []string {
		return append([]string{"netns", "exec", prefix + machine, "env", "CLADE_MACHINE=" + machine,
			"CLADE_DIR=" + filepath.Join(work, machine), bin}, strings.Fields(line)...)
	}
	try := func(machine, line string) (string, error) {
		out, err := exec.Command(ip, on(machine, line)...).CombinedOutput()
		return strings.Join(strings.Fields(string(out)), " "), err
	}
	must := func(machine, line string) string {
		t.Helper()
		out, err := try(machine, line)
		if err != nil {
			t.Fatalf("%s: %s: %v: %s", machine, line, err, out)
		}
		return out
	}
	flags := func(name string) string {
		return fmt.Sprintf(" --node n%[1]s --advertise 10.9.0.%[1]s:7770 --san none --nvme 192.168.7.%[1]s "+
			"--disk %[2]s/disk%[1]s --disk-size 128MiB", name, work)
	}
	serve := func(machine string) *serving { return startServing(t, ip, on(machine, "serve")...) }

	printed := regexp.MustCompile(`clade (join (\S+)) .*clade (join \S+ --witness)`).
		FindStringSubmatch(must("n1", "init"+flags("1")))
	if printed == nil {
		t.Fatal("init has not printed the commands for a node and a witness")
	}
	n1 := serve("n1")
	must("n2", printed[1]+" --wait"+flags("2"))
	serve("n2")

	// The LAN address admits neither a machine without the token, nor a node with disks.
	_, lan, _ := strings.Cut(printed[2], ",")
	for _, line := range []string{"join 192.168.7.1:7770 --witness", "join " + lan + " --san none"} {
		out, err := try("w", line+" --node w --advertise 192.168.7.3:7770 --wait")
		if err == nil || !strings.Contains(out, "only a witness with a valid token") {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
	must("w", printed[3]+" --node w --yes --wait")
	serve("w")
	must("w", "status --wait --nodes 3")
	must("n1", "volume create db --size 16MiB")
	eventually(t, "the LAN address is closed", func() bool {
		out, _ := exec.Command(ip, "netns", "exec", prefix+"n1", "ss", "-ltn").Output()
		return strings.Contains(string(out), "10.9.0.1:7770") && !strings.Contains(string(out), "192.168.7.1:7770")
	})
	if out := must("n2", "node invite"); !strings.Contains(out, "10.9.0.2:7770,192.168.7.2:7770/") {
		t.Errorf("a later token does not suit a new witness: %s", out)
	}

	n1.stop(t)
	eventually(t, "n2 and the witness have a quorum", func() bool {
		_, err := try("n2", "volume rename db db2")
		return err == nil
	})
	serve("n1")
	must("n2", "status --wait --nodes 3")
}
