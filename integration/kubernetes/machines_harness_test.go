package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

// machines is the cluster of plain.sh, in which the chart runs the nodes.
type machines struct {
	*cluster
	run      string              // the directory of init.sh
	disks    map[string][]string // by machine, for the chart's values
	upgrades int
}

// newMachines installs nothing yet. It erases all that the test leaves, unless the test fails.
func newMachines(t *testing.T) *machines {
	m := &machines{cluster: &cluster{t, "clade"}, run: cacheDir(t) + "/run/", disks: map[string][]string{}}
	for _, host := range []string{"h1", "h2", "h3"} {
		m.addDisk(host, "a")
	}
	m.sh("kubectl create namespace clade; kubectl label namespace clade pod-security.kubernetes.io/enforce=privileged")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := m.try("k get pods -o wide; k get events | tail -n 15; " + nodeLogs + "; " + inNode + "status")
			t.Log(out)
			return
		}
		m.sh("k delete pvc --all")
		m.await(`[ -z "$(kubectl get pv -o name)" ]`)
		m.sh("helm uninstall --ignore-not-found clade -n clade")
		// If a namespace still has pods, Kubernetes looks again only after half their grace period.
		m.await(`[ -z "$(k get -o name ` + nodePods + `)" ]`)
		m.sh("kubectl delete namespace clade")
		for _, host := range []string{"h1", "h2", "h3", "h4"} {
			m.erase(host, "a", "b")
		}
	})
	return m
}

const (
	inNode   = "k exec deploy/nodes -- clade "
	nodePods = "pods -l app=clade-node "
	nodeLogs = "k logs -l app=clade-node --prefix --ignore-errors"
)

func (m *machines) clade(args string) string {
	m.Helper()
	return m.sh(inNode + args)
}

func (m *machines) ownerOf(volume string) string {
	m.Helper()
	return m.clade("volume show --json " + volume + ` | grep -oP '"owner_name": "\K[^"]+'`)
}

func (m *machines) addDisk(host, letter string) {
	m.disks[host] = append(m.disks[host], m.sh("readlink "+m.run+host+"."+letter))
}

// erase deletes a machine's data directory, and the contents of some of its disks.
func (m *machines) erase(host string, letters ...string) {
	m.sh("rm -rf " + m.run + host + "/lib/clade")
	for _, letter := range letters {
		m.sh("blkdiscard --force " + m.run + host + "." + letter)
	}
}

// helm returns a command that applies the present values. Each one changes the nodes' pods.
func (m *machines) helm(verb string, flags ...string) string {
	entries := map[string]any{}
	for host, disks := range m.disks {
		entries[host] = map[string]any{"address": "10.96.1." + host[1:], "disks": disks}
	}
	m.upgrades++
	values, _ := json.Marshal(entries)
	os.Mkdir(m.run+"nas", 0o700) // it may exist
	return fmt.Sprintf("helm %s clade ../../cmd/clade/package/csi/chart -n clade -f stand-ins.yaml "+
		"--set-json 'machines=%s' --set storage.backupDir=%snas,storage.resources.requests.cpu=%dm %s",
		verb, values, m.run, 100+m.upgrades, strings.Join(flags, " "))
}

func (m *machines) install(flags ...string) {
	m.Helper()
	m.sh(m.helm("install", flags...))
	m.awaitHealthy()
}

// upgrade restarts all nodes. It keeps no flags of earlier calls.
func (m *machines) upgrade(flags ...string) {
	m.Helper()
	m.sh(m.helm("upgrade", flags...))
	m.awaitHealthy()
}

func (m *machines) awaitHealthy() {
	m.Helper()
	m.sh("k rollout status deploy/nodes")
	m.await(fmt.Sprint(inNode, "status --wait --timeout 20s --nodes ", len(m.disks)))
	m.sh("k wait --for condition=Ready --timeout -1s " + nodePods)
}

// powerOff cuts the network first, so that nobody is told.
func (m *machines) powerOff(hosts ...string) {
	m.sh("cd " + m.run + "; for h in " + strings.Join(hosts, " ") +
		"; do touch $h.off; ip link set lan-$h down; kill -KILL $(cat $h.pid); done")
}

func (m *machines) powerOn(hosts ...string) {
	m.sh("cd " + m.run + "; for h in " + strings.Join(hosts, " ") + "; do ip link set lan-$h up; rm $h.off; done")
}
