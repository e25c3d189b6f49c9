package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"clade/integration/manual"
)

// operations are what happens to the chart's nodes. Each begins and ends with a healthy cluster.
type operations struct {
	*machines
	load *load
}

func TestMachinesUnderLoad(t *testing.T) {
	o := operations{machines: newMachines(t)}
	o.installWithMistakes()
	o.load = startLoad(o.machines)
	for _, step := range []struct {
		name string
		run  func()
	}{
		{"kubectl", o.useKubectl}, {"upgrade", o.upgradeAndRollBack}, {"drain", o.upgradeDuringDrain},
		{"delete", o.deletePodsDuringDrain}, {"dead", o.loseMachine}, {"replace", o.replaceFirstMachine},
		{"reinstall", o.reinstallMachine}, {"cold", o.coldStart}, {"uninstall", o.uninstall}, {"grow", o.growAndShrink},
		{"recover", o.recoverQuorum},
	} {
		passed := t.Run(step.name, func(sub *testing.T) {
			o.T = sub
			defer func() { o.T = t }()
			step.run()
			o.awaitHealthy()
			o.load.verify(o.machines)
		})
		if !passed {
			return
		}
	}
}

func (o *operations) refused(script, reason string) {
	o.Helper()
	if out, err := o.try(script); err == nil || !strings.Contains(out, reason) {
		o.Fatalf("%s: %v, without %q:\n%s", script, err, reason, out)
	}
}

func (o *operations) installWithMistakes() {
	o.refused(o.helm("install", "--set machines.typo.address=10.96.1.8,machines.typo.witness=true"), "no node with")
	o.sh(o.helm("install", "--set 'machines.h2.disks={/dev/disk/by-id/typo}'"))
	o.await(nodeLogs + " | grep by-id/typo")
	o.refused(o.helm("upgrade"), "delete deployment nodes")
	o.sh("k delete deployment nodes")
	o.upgrade()
	o.refused("helm upgrade clade ../../cmd/clade/package/csi/chart -n clade -f stand-ins.yaml", "stop all storage")
	o.refused(o.helm("upgrade", "--set storage.dataDir=/var/lib/other"), "must remain")
	o.refused(o.helm("upgrade", "--set storage.maintenance=true"), "for a stopped cluster")
	o.await("[ -e /dev/nvme-fabrics ] || k describe pods -l app=clade-csi-node | grep nvme.tcp")
}

// provision shows that the controller has a valid token.
func (o *operations) provision(name string) {
	o.create(claim(name, fileSystem))
	o.sh("k wait --timeout -1s --for jsonpath={.status.phase}=Bound pvc/" + name)
}

func (o *operations) useKubectl() {
	o.provision("first")
	forward := manual.Page(o, "docs/start/kubernetes.md").Script("port-forward")
	o.await(forward + ` & trap "kill $!" EXIT; sleep 2; curl -fsS http://localhost:8770/v1/status | grep h3`)
	o.sh("curl -fsS http://10.96.1.2:7773/metrics | grep ^clade_problems")
	const backup = "k exec deploy/nodes -c backup -- clade backup "
	o.sh(backup + "repository add nas $(mktemp -d " + o.run + "nas/XXXX) --key-file nas.key")
	o.sh(backup + "schedule load --to nas --daily 7")
	o.await(backup + "list --from nas | grep load")
}

// oneAtATime runs a script that restarts all nodes, and requires that two are always ready.
func (o *operations) oneAtATime(script string) {
	o.Helper()
	o.sh("k wait --timeout -1s --for jsonpath={.status.readyReplicas}=3 deploy/nodes")
	out := o.sh(`kubectl -n clade get deploy/nodes --watch -o jsonpath='ready={.status.readyReplicas};' &
		trap "kill $!" EXIT; ` + script + "; k rollout status deploy/nodes")
	if !strings.Contains(out, "ready=2;") || strings.Contains(out, "ready=1;") || strings.Contains(out, "ready=;") {
		o.Fatalf("the nodes did not restart one at a time:\n%s", out)
	}
}

// upgradeAndRollBack also replaces the credentials, which the rollback must not restore.
func (o *operations) upgradeAndRollBack() {
	o.sh(manual.Page(o, "docs/start/kubernetes.md").Script("delete secret"))
	o.oneAtATime(o.helm("upgrade"))
	o.oneAtATime("helm rollback clade -n clade")
	o.provision("second")
	o.clade("events | grep 'install the join secret'")
}

const drain = "kubectl drain --ignore-daemonsets "

func (o *operations) upgradeDuringDrain() {
	o.sh(drain + "h3")
	o.refused(drain+"h2 --timeout 10s", "disruption budget")
	o.sh("kubectl uncordon h2")
	o.sh(o.helm("upgrade"))
	o.refused("k rollout status deploy/nodes --timeout 10s", "timed out")
	o.sh("[ $(k get " + nodePods + "| grep -c Running) = 2 ]")
	o.load.verify(o.machines)
	o.sh("kubectl uncordon h3")
}

func (o *operations) deletePodsDuringDrain() {
	o.sh(drain + "h1; k delete --wait=false " + nodePods)
	o.awaitNeeded()
	o.sh("kubectl uncordon h1")
}

// awaitNeeded checks that two nodes keep serving although their pods were deleted.
func (o *operations) awaitNeeded() {
	o.await("[ $(" + nodeLogs + " --tail -1 | grep 'this node is needed' | cut -d' ' -f1 | sort -u | wc -l) = 2 ]")
	o.load.verify(o.machines)
}

func (o *operations) loseMachine() {
	owner := o.ownerOf("load")
	o.powerOff(owner)
	o.load.verify(o.machines)
	o.sh("k wait --timeout -1s --for jsonpath={.status.disruptionsAllowed}=0 pdb/nodes")
	o.provision("third")
	o.powerOn(owner)
}

// reinstall brings a machine back without its data directory, and with the given disks blank.
func (o *operations) reinstall(host string, blank ...string) {
	o.powerOff(host)
	o.load.verify(o.machines)
	o.sh("kubectl delete node " + host)
	o.erase(host, blank...)
	o.powerOn(host)
	o.await("clade node list --dir " + o.run + host + "/lib/clade")
}

func (o *operations) replaceFirstMachine() {
	o.reinstall("h1", "a")
	o.await("curl -fsS http://10.96.1.1:7773/readyz")
	o.sh("sleep 10") // for the kubelet's probes
	o.refused(drain+"h2 --timeout 10s", "disruption budget")
	o.sh("kubectl uncordon h2")
	o.await(inNode + "disk evacuate 1")
	o.await(inNode + "disk remove 1 --yes") // it is refused until the rebuild ends
}

func (o *operations) reinstallMachine() {
	o.reinstall("h2")
	o.await(nodeLogs + " --tail -1 | grep '" + o.disks["h2"][0] + " keeps its data'")
}

func (o *operations) coldStart() {
	o.powerOff("h1", "h2", "h3")
	o.powerOn("h2", "h3") // the first peer is not needed
	o.load.verify(o.machines)
	o.powerOn("h1")
}

func (o *operations) uninstall() {
	o.sh("helm uninstall clade -n clade; k get secret clade clade-nvme; k delete secret clade-join")
	o.awaitNeeded()
	o.install()
	o.provision("fourth")
}

func (o *operations) growAndShrink() {
	o.powerOn("h4")
	o.await("kubectl wait --for condition=Ready node/h4")
	o.addDisk("h4", "a")
	o.addDisk("h2", "b")
	o.upgrade()
	o.await(fmt.Sprintf("%s disk list | grep -cw -e %s -e %s | grep -x 2", inNode, o.disks["h4"][0], o.disks["h2"][1]))
	o.refused("helm rollback clade -n clade", "lacks the machine h4")
	o.sh("helm rollback clade -n clade") // to the deployed revision, which unlocks the release
	delete(o.disks, "h4")
	o.refused(o.helm("upgrade"), "clade node retire h4")
	o.clade("node retire h4 --yes")
	o.await("nodes=$(" + inNode + "node list); [[ $nodes != *h4* ]]")
	o.await(o.helm("upgrade")) // once its pod is unready
	o.awaitHealthy()
	o.sh(drain + "h4")
	o.powerOff("h4")
	o.sh("kubectl delete node h4")
}

// recoverQuorum follows the manual after two machines have lost their data directories.
func (o *operations) recoverQuorum() {
	o.load.reconnectAfter(o.machines, func() {
		o.powerOff("h1", "h2")
		o.erase("h1")
		o.erase("h2")
		o.powerOn("h1", "h2")
		o.await(nodeLogs + " | grep 'clade recover'")
		page := manual.Page(o, "docs/operate/kubernetes.md").
			With("helm upgrade clade cmd/clade/package/csi/chart -n clade -f values.yaml", o.helm("upgrade"))
		o.sh(page.Script("maintenance=true"))
		o.await("[ $(" + nodeLogs + " | grep -c storage.maintenance) = 3 ]")
		on := func(host, flags string) string {
			return fmt.Sprintf("k exec $(k get %s -o name --field-selector spec.nodeName=%s) -- "+
				"clade recover --token moth --disk %s %s", nodePods, host, strings.Join(o.disks[host], ","), flags)
		}
		const with = "--with 10.96.1.3:7770 &\n"
		o.Log(o.sh(on("h1", with) + on("h2", with) + on("h3", "--confirm clade; wait")))
		o.sh(page.Script("maintenance=false"))
		o.awaitHealthy()
	})
	o.provision("fifth")
}
