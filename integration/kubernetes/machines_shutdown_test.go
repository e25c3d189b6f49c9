package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"clade/cluster/local/guardian"
	"clade/integration/guest"
	"clade/integration/need"
)

const (
	guestMiB    = 640
	gracePeriod = 3 * time.Minute // the manual's shutdownGracePeriod
)

// fileFunctions are for the pods' scripts. 'write NAME MIB' fills files of 16 MiB, which begin with
// their own names, and never syncs. 'check NAME MIB' verifies them. Both print their progress.
const fileFunctions = `cd /data
seq 3000000 | head -c 16M >/tmp/body
write() {
	for file in $(seq -f $1.%g 16 16 $2); do
		{ echo $file; dd if=/tmp/body bs=1M status=none; } >$file
		echo $file
	done
}
check() {
	for file in $(seq -f $1.%g 16 16 $2); do
		{ read name; cmp - /tmp/body; } <$file
		[ "$name" = $file ]
		echo $file
	done
}
`

// lastWriter also writes while it stops, after the flush with which the plugin begins a shutdown.
const lastWriter = `trap 'sleep 15; write late 16; exit 0' TERM
write early 16`

// stripedClass has no redundancy, so writeback cannot continue without the guest's node.
const stripedClass = `--set-json 'storageClasses=[{"name": "clade"}, ` +
	`{"name": "striped", "parameters": {"layout": "3+0"}}]'`

// relaxTiming edits a config.toml. A node on an emulated CPU would keep losing the default lease.
const relaxTiming = `sed -i -E 's/^(lease =).*/\1 "1s"/; s/^(heartbeat =|raft_tick =).*/\1 "100ms"/
	s/^(raft_heartbeat =).*/\1 "300ms"/; s/^(election =).*/\1 "2s"/' `

// storageGuest is a machine under systemd, with a kubelet, a storage node and a workload.
type storageGuest struct {
	*machines
	app  *cluster // the workload's namespace
	spec guest.Spec
	vm   *guest.Machine
}

func TestMachinesShutDownTogether(t *testing.T) {
	g := newStorageGuest(t)
	g.boot()
	g.installChart()
	g.checkSafeguards()
	g.writeBeyondMemory()
	g.leaveUnsyncedFiles()
	g.shutDown()
	g.startAgain()
	g.runPod("last-checker", "last", "check early 16; check late 16")
	g.runPod("bulk-checker", "bulk", fmt.Sprint("check bulk ", 3*guestMiB))
	g.app.sh("k delete pods,pvc --all --now")
	g.await(`[ -z "$(kubectl get pv -o name)" ]`)
}

func newStorageGuest(t *testing.T) *storageGuest {
	g := &storageGuest{machines: newMachines(t), app: &cluster{t, "default"}}
	need.Program(t, "qemu-system-x86_64", "qemu-system-x86")
	var system guest.Debian
	g.must(json.Unmarshal([]byte(g.sh("cat $CLADE_KUBERNETES/systemd-guest.json")), &system))
	root, data := g.run+guestHost+".root", g.run+guestHost+".data"
	g.must(system.CopyTo(t.Context(), root, g.run+"../agent"))
	g.sh("unshare --mount ./systemd-disk.sh " + root)
	g.must(os.WriteFile(data, nil, 0o600))
	g.must(os.Truncate(data, 2<<30))
	delete(g.disks, "h3")
	g.disks[guestHost] = []string{"/dev/disk/by-id/virtio-" + guestHost + ".data"}
	g.spec = guest.Spec{Image: &system.Image, Dir: g.run + "../logs", Name: guestHost, MiB: guestMiB,
		Space: "switches", Nics: []guest.Nic{{Bridge: "lan", MTU: 1500}}, Disk: "cache=unsafe,file=" + root,
		Disks: []string{data}, Append: "transparent_hugepage=never " + guest.LeanArgs("")}
	t.Cleanup(func() { g.sh("kubectl delete --ignore-not-found node " + guestHost) })
	return g
}

func (g *storageGuest) boot() {
	vm, err := guest.Boot(g.Context(), g.spec)
	g.must(err)
	g.Cleanup(func() { g.must(vm.Close()) })
	g.vm = vm
	g.await("kubectl wait --for condition=Ready node/" + guestHost)
}

func (g *storageGuest) inGuest(script string) string {
	g.Helper()
	ctx, cancel := context.WithTimeout(g.Context(), ample)
	defer cancel()
	out, err := g.vm.Run(ctx, script)
	g.must(err)
	return out
}

// onH1 returns a command for the node h1. 'kubectl exec' might choose the slow guest.
func (g *storageGuest) onH1(args string) string {
	return "clade --dir " + g.run + "h1/lib/clade " + args
}

func (g *storageGuest) awaitNodes() { g.await(g.onH1("status --wait --timeout 20s --nodes 3")) }

// installChart sets nvme.from, because Debian's Linux 6.1 lacks NVMe authentication.
func (g *storageGuest) installChart() {
	g.sh(g.helm("install", placement, stripedClass, "--set nvme.from=10.96.1.0/24,storage.backupDir=",
		"--set storage.resources.requests.cpu=250m,storage.resources.requests.memory=256Mi"))
	g.awaitNodes()
	g.sh(relaxTiming + g.run + "h[12]/lib/clade/config.toml")
	g.inGuest(relaxTiming + "/var/lib/clade/config.toml")
	g.sh("k delete " + nodePods)
	g.awaitNodes()
	g.await("kubectl get csinode " + guestHost + " -o yaml | grep csi.clade")
}

// checkSafeguards requires that only the machines without systemd lack any.
func (g *storageGuest) checkSafeguards() {
	const others = `"h1 and h2: `
	status := g.onH1("status --json")
	g.await(status + " | grep -F '" + others + guardian.ShutdownSignal.Missing + "'")
	for line := range strings.Lines(g.sh(status + " | grep what")) {
		for _, s := range guardian.Safeguards {
			if strings.Contains(line, s.Missing) && !strings.Contains(line, others) {
				g.Errorf("the guest lacks a safeguard: %s", line)
			}
		}
	}
}

// runPod returns when the script has finished, and leaves the pod running. The time limit applies
// to each line of progress.
func (g *storageGuest) runPod(name, claim, script string) {
	script = fileFunctions + script + "\necho finished\nsleep inf & wait"
	pod := workload{name: name, claim: claim, host: guestHost, script: script, graceSeconds: 50,
		image: "clade-csi:test"} // BusyBox compares files too slowly
	g.app.create(pod.manifest())
	g.app.await("k logs " + name + " | grep .")
	began := time.Now()
	tail := "k logs --tail 1 " + name
	for line := ""; line != "finished"; line = g.app.sh(tail) {
		g.app.await(fmt.Sprintf(`sleep 10; line=$(%s); echo "$line"; [ "$line" != %q ]`, tail, line))
	}
	g.Logf("%s took %.0f s", name, time.Since(began).Seconds())
}

// writeBeyondMemory lets dirty pages take most of the memory that the kernel could reclaim.
func (g *storageGuest) writeBeyondMemory() {
	g.inGuest("echo 80 >/proc/sys/vm/dirty_ratio; echo 50 >/proc/sys/vm/dirty_background_ratio")
	g.app.create(strings.NewReplacer("clade", "striped", "64Mi", "2200Mi").Replace(claim("bulk", fileSystem)))
	g.runPod("bulk-writer", "bulk", fmt.Sprint("write bulk ", 3*guestMiB))
	g.Log(g.inGuest("grep -E 'Mem|Dirty|Writeback:' /proc/meminfo; grep -x 'oom_kill 0' /proc/vmstat"))

	// Without logind, the other nodes would not wait for a volume that has no redundancy.
	g.app.sh("k delete pod bulk-writer --now")
	g.await(`[ -z "$(kubectl get volumeattachments -o name)" ]`)
	stored, err := strconv.Atoi(g.inGuest("awk '{ print int($7 / 2048) }' /sys/block/vdb/stat"))
	g.must(err)
	if stored < guestMiB {
		g.Errorf("the guest's node wrote only %d MiB, less than its third", stored)
	}
}

func (g *storageGuest) leaveUnsyncedFiles() {
	g.inGuest("echo 0 >/proc/sys/vm/dirty_writeback_centisecs")
	g.app.create(claim("last", fileSystem))
	g.runPod("last-writer", "last", lastWriter)
	g.inGuest("filefrag -v /var/lib/clade-kubelet/pods/*/volumes/*csi/*/mount/early.16 | grep delalloc")
}

var kernelTrouble = regexp.MustCompile(`I/O error|EXT4-fs error|blocked for more than|Out of memory`)

// shutDown deletes the other nodes' pods, because their machines have no systemd to stop them.
func (g *storageGuest) shutDown() {
	const others = nodePods + "--field-selector spec.nodeName!=" + guestHost
	g.sh("kubectl cordon h1 h2")
	pods := strings.Fields(g.sh("k get -o name " + others))
	g.sh("k delete --wait=false " + others)
	began := time.Now()
	deadline := time.After(gracePeriod)
	g.inGuest("systemctl poweroff")
	select {
	case <-g.vm.Off():
	case <-deadline:
		g.Fatalf("the guest is still running after %s", gracePeriod)
	}
	g.Logf("the guest was off after %.0f s", time.Since(began).Seconds())
	g.sh("k wait --for delete --timeout 1m " + strings.Join(pods, " "))
	g.powerOff("h1", "h2")
	g.must(g.vm.Close())
	console := g.sh("cat " + g.vm.ConsolePath())
	if kernelTrouble.MatchString(console) || !strings.Contains(console, "reboot: Power down") {
		g.Errorf("the guest's kernel reports a failure:\n%s", console)
	}
}

func (g *storageGuest) startAgain() {
	g.powerOn("h1", "h2")
	g.sh("kubectl uncordon h1 h2")
	g.boot()
	g.awaitNodes()
}
