package kubernetes

import (
	"strings"
	"testing"

	"clade/integration/manual"
)

func TestMachinesUpgradeFromTheLastRelease(t *testing.T) {
	o := operations{machines: newMachines(t)}
	o.sh(strings.Replace(o.helm("install", "--set image.tag=previous"), "../..", o.run+"../previous/source", 1))
	o.awaitHealthy()
	o.load = startLoad(o.machines)
	o.oneAtATime(o.helm("upgrade"))
	o.awaitHealthy()
	o.load.verify(o.machines)
	o.Log(o.clade("upgrade finish --yes"))
	o.provision("upgraded")
	o.load.verify(o.machines)

	o.sh(`k exec deploy/nodes -- grep 'VmLck:\s*[1-9]' /proc/1/status
		k exec deploy/nodes -c backup -- grep -x 500 /proc/1/oom_score_adj
		qemu-img create -f qcow2 ` + o.run + `piped.qcow2 8M
		k exec -i deploy/nodes -- clade volume import - --name piped <` + o.run + "piped.qcow2")
	o.refused(o.helm("upgrade", "--set driverName=other"), "must remain csi.clade")
	o.refused(o.helm("upgrade", "--set storage.backupDir="+o.run+"typo"), "typo does not exist")
}

// Like Argo CD, this test renders the chart without a cluster.
func TestMachinesWithoutAHelmRelease(t *testing.T) {
	o := operations{machines: newMachines(t)}
	page := manual.Page(o, "docs/operate/kubernetes.md")
	template := o.helm("template")
	apply := func(flags, timeout string) string {
		return page.With("helm template clade cmd/clade/package/csi/chart -n clade -f values.yaml", template+flags,
			"--timeout 2m", "--timeout "+timeout).Script("render()")
	}
	o.sh(apply("", "2m"))
	o.awaitHealthy()
	o.await("k get configmap clade-created")
	o.load = startLoad(o.machines)
	const secrets = "k get secrets clade clade-join clade-nvme -o yaml | sha256sum"
	before := o.sh(secrets)
	o.oneAtATime(apply("--set storage.noCreate=true", "2m") + "\n:")
	if o.sh(secrets) != before {
		t.Fatal("the Secrets were changed")
	}
	o.refused(apply("--set storage.dataDir=/var/lib/other", "10s"), "timed out")
	o.await("k logs -l app=clade-preflight | grep 'must remain'")

	o.load.reconnectAfter(o.machines, func() {
		o.await(page.Script("site off"))
		o.powerOff("h1", "h2", "h3")
		o.powerOn("h1", "h2", "h3")
		o.await(page.Script("site on"))
		o.awaitHealthy()
	})
	o.load.verify(o.machines)
	o.load.stop() // the last nodes would wait for it

	o.sh(template + "| kubectl delete --ignore-not-found -f -") // Helm would not adopt these objects
	o.await(`[ -z "$(k get -o name ` + nodePods + `)" ]`)
	for _, host := range []string{"h1", "h2", "h3"} {
		o.erase(host, "a")
	}
	o.sh(apply("", "2m"))
	o.await(nodeLogs + " | grep -e '--no-create forbids'")
	o.sh(template + "| kubectl delete --ignore-not-found -f -")
}
