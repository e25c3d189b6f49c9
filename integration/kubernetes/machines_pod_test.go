package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"clade/integration/guest"
	"clade/integration/manual"
)

const secretWord, publicWord = "only-the-pod-reads-this", "every-node-reads-this"

// recordWriter appends numbered records, and prints each number once its record is durable. An I/O
// error ends the pod.
const recordWriter = `dd if=/dev/urandom of=/data/random bs=1M count=4 conv=fsync status=none
md5sum /data/random >/data/sum
n=0
until [ -e /tmp/stop ]; do
	echo ` + secretWord + ` $n | dd of=/data/records bs=4k seek=$n conv=sync,fsync,notrunc status=none
	echo $n
	n=$((n + 1))
	sleep 0.5
done
touch /tmp/stopped`

// placement keeps the controller off the slow guest, and the plugin off hosts without nvme-tcp.
// The liveness probe would take all of the emulated CPU.
const placement = `--set 'controller.replicas=1,controller.nodeSelector.kubernetes\.io/hostname=h1,` +
	`node.nodeSelector.kubernetes\.io/hostname=` + guestHost + `,disableLivenessProbe=true'`

// encryptedPod is a workload in the guest, with an encrypted claim.
type encryptedPod struct {
	*machines
	app *cluster // the workload's namespace
	vm  *guest.Machine
}

func TestMachinesServeAnEncryptedPod(t *testing.T) {
	p := encryptedPod{machines: newMachines(t), app: &cluster{t, "default"}}
	p.vm = p.bootGuest()
	p.install(placement)
	p.await("kubectl get csinode " + guestHost + " -o yaml | grep csi.clade")
	p.runDemo()
	p.startWithoutKey()
	p.failOver()
	p.upgradeAllPods()
	last := p.stopWriter()
	p.restartWithWrongKey()
	p.verify(last)
	p.searchDisks()
	p.app.sh("k delete pods,pvc --all; k delete secret/luks storageclass/clade-encrypted")
	p.awaitDetached()
}

// runDemo runs the manual's pod. Its claim is not encrypted, and is the control for searchDisks.
func (p encryptedPod) runDemo() {
	page := manual.Page(p, "docs/start/kubernetes.md").With("storage: 1Gi", "storage: 64Mi",
		"image: busybox", `image: "clade.test/busybox:1.36.1-1"`)
	p.sh("kubectl cordon h1 h2 h3")
	out := p.sh(page.Script("kind: Pod"))
	p.sh("kubectl uncordon h1 h2 h3")
	if !strings.Contains(out, "/dev/nvme") {
		p.Fatalf("the pod has no NVMe device:\n%s", out)
	}
	p.app.sh("k exec demo -- sh -c 'echo " + publicWord + " >/data/word'; k delete pod demo --now --wait=false")
}

func (p encryptedPod) setKey(source string) {
	p.app.sh("k delete --ignore-not-found secret luks; k create secret generic luks " + source)
}

// startRefused creates a pod that waits, with an event that says why, until its key is restored.
func (p encryptedPod) startRefused(name, script, event string) {
	p.app.create(workload{name: name, claim: "vault", host: guestHost, script: script}.manifest())
	find := fmt.Sprintf("k events --for pod/%s | grep '%s'", name, event)
	p.app.await(find)
	p.Log(p.app.sh(find))
	p.app.sh("k get pod " + name + " | grep ContainerCreating")
	p.setKey("--from-file=passphrase=" + p.run + "luks.key")
	p.app.sh("k wait --for condition=Ready --timeout -1s pod/" + name)
}

func (p encryptedPod) startWithoutKey() {
	p.sh("cd " + p.run + "\n" + manual.Page(p, "docs/hosts/encryption.md").Script("kind: StorageClass"))
	p.app.sh("k delete secret luks")
	p.app.create(strings.Replace(claim("vault", fileSystem), "clade", "clade-encrypted", 1))
	p.startRefused("writer", recordWriter, `"luks" not found`)
	p.app.await("k logs writer | grep -x 1")
}

const lastRecord = "k logs writer --tail 1"

func (p encryptedPod) awaitWrites(when string) {
	p.Helper()
	before := p.app.sh(lastRecord)
	p.app.await(fmt.Sprintf("[ $(%s) -gt $((%s + 5)) ]", lastRecord, before))
	p.Logf("%s, the pod continues after record %s", when, before)
}

func (p encryptedPod) failOver() {
	owner := p.ownerOf("csi-" + p.app.sh("k get pvc vault -o jsonpath={.spec.volumeName}"))
	p.powerOff(owner)
	p.awaitWrites("without the owner " + owner)
	p.powerOn(owner)
	p.awaitHealthy()
}

// upgradeAllPods changes a value that all pods have, so that the guest's plugin restarts too. The
// new plugin then expands the volume, for which it gets no key.
func (p encryptedPod) upgradeAllPods() {
	old := strings.Fields(p.sh("k get pods -o name"))
	p.upgrade(placement, "--set image.pullPolicy=Never")
	p.sh("k wait --for delete --timeout -1s " + strings.Join(old, " ") + "; k rollout status daemonset/node")
	p.awaitWrites("after the upgrade")
	p.app.sh(`k patch pvc vault -p '{"spec": {"resources": {"requests": {"storage": "128Mi"}}}}'
		k wait --timeout -1s --for jsonpath={.status.capacity.storage}=128Mi pvc/vault
		[ $(( $(k exec writer -- stat -fc '%b * %S' /data) >> 20 )) -gt 100 ]`)
}

// stopWriter returns the number of the last record. Afterwards, the guest has none in its cache.
func (p encryptedPod) stopWriter() string {
	p.app.sh("k exec writer -- sh -c 'touch /tmp/stop; until [ -e /tmp/stopped ]; do sleep 1; done'")
	last := p.app.sh(lastRecord)
	p.app.sh("k delete pod writer")
	p.awaitDetached()
	return last
}

func (p encryptedPod) awaitDetached() {
	p.await(`[ -z "$(kubectl get volumeattachments -o name)" ]`)
	_, err := p.vm.Run(p.Context(), "! ls /sys/block /sys/class/nvme | grep -e ^dm- -e ^nvme")
	p.must(err)
}

func (p encryptedPod) restartWithWrongKey() {
	p.setKey("--from-literal=passphrase=another")
	p.startRefused("reader", "", "wrong key")
}

// verify compares inside the pod, because 'kubectl exec' can truncate a slow host's long output.
func (p encryptedPod) verify(last string) {
	p.app.sh(fmt.Sprintf(`k exec reader -- sh -ec 'md5sum -c /data/sum; ls -l /data
		seq 0 %s | sed "s/^/%s /" >/tmp/want
		tr -d "\0" </data/records | diff /tmp/want -
		echo identical' | tee /dev/stderr | grep -x identical`, last, secretWord))
	p.Logf("the records 0 to %s are intact", last)
}

// searchDisks reads the nodes' disks and data directories.
func (p encryptedPod) searchDisks() {
	passphrase := p.sh("cat " + p.run + "luks.key")
	const luksHeader = "aes-xts-plain64"
	for text, want := range map[string]bool{publicWord: true, luksHeader: true, secretWord: false, passphrase: false} {
		files := p.sh(fmt.Sprintf("cd %s; grep -rlF '%s' h[123].a.img h[123]/lib/clade || [ $? = 1 ]", p.run, text))
		if (files != "") != want {
			p.Errorf("the nodes store %s in: %q", text, files)
		}
	}
}
