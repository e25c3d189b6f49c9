package kubernetes

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"
)

var claimsLimit = flag.Duration("kubernetes.limit", time.Minute, "for twenty claims; raise it on a busy machine")

func TestTwentyClaims(t *testing.T) {
	c := newCluster(t)
	var manifests []string
	for i := range 20 {
		name := fmt.Sprint("db-", i)
		manifests = append(manifests, claim(name, fileSystem), workload{name: name, claim: name}.manifest())
	}
	began := time.Now()
	c.create(manifests...)
	c.awaitPods()
	took := time.Since(began).Round(100 * time.Millisecond)
	if t.Logf("twenty new claims had running pods after %s", took); took >= *claimsLimit {
		t.Errorf("the limit on an idle machine is %s", *claimsLimit)
	}
	if shown := c.sh("clade volume show " + c.address("db-7")); !strings.Contains(shown, `"db-7"`) ||
		!strings.Contains(shown, strconv.Quote(c.namespace)) {
		t.Errorf("the volume does not name its claim:\n%s", shown)
	}
}

// address returns the address of a claim's volume.
func (c *cluster) address(claim string) string {
	c.Helper()
	volume := c.sh("k get pvc " + claim + " -o jsonpath={.spec.volumeName}")
	return c.sh("kubectl get pv " + volume + " -o jsonpath={.spec.csi.volumeAttributes.address}")
}

// controllersAreApart checks that each host has a controller that is ready.
func (c *cluster) controllersAreApart() {
	c.Helper()
	c.sh("kubectl -n clade-csi rollout status deployment/controller")
	c.await(`[ "$(kubectl -n clade-csi get pods -l app=clade-csi-controller -o jsonpath='{.items[*].spec.nodeName}' |
		xargs -n 1 | sort | xargs)" = "h1 h2" ]`)
}

func TestChart(t *testing.T) {
	c := newCluster(t)
	c.controllersAreApart()
	c.sh("kubectl get storageclass/clade volumesnapshotclass/clade")
	const plugins = `kubectl -n clade-csi get pods -o jsonpath='{.items[*].%s[?(@.name=="clade")].%s}'`
	if restarts := c.sh(fmt.Sprintf(plugins, "status.containerStatuses", "restartCount")); restarts != "0 0 0 0" {
		t.Errorf("the plugins were restarted: %s", restarts)
	}
	for _, pod := range []string{"deployment/controller", "daemonset/node"} {
		probe := c.sh("kubectl -n clade-csi get " + pod +
			" -o jsonpath='{.spec.template.spec.containers[0].livenessProbe.exec.command[*]}'")
		c.sh("kubectl -n clade-csi exec -c clade " + pod + " -- " + probe)
	}
}

func TestSharedBlockVolume(t *testing.T) {
	c := newCluster(t)
	c.create(claim("shared", sharedBlock),
		workload{name: "h1", host: "h1", claim: "shared", block: true}.manifest(),
		workload{name: "h2", host: "h2", claim: "shared", block: true}.manifest())
	c.awaitPods()
	const read = "'dd if=/data bs=4096 count=1 iflag=direct status=none | head -n 1'" // past the host's cache
	for _, hosts := range [][2]string{{"h1", "h2"}, {"h2", "h1"}} {
		c.sh("k exec " + hosts[0] + " -- sh -c 'hostname | dd of=/data bs=4096 conv=sync,fsync'")
		if got := c.sh("k exec " + hosts[1] + " -- sh -c " + read); got != hosts[0] {
			t.Errorf("%s reads %q", hosts[1], got)
		}
	}
}

// writer creates numbered files, and prints the number of each that is durable.
const writer = `for i in $(seq 100000); do echo $i | dd of=/data/$i conv=fsync status=none; echo $i; sleep 0.5; done`

// acknowledged returns the number of the last file that the pod "writer" has made durable.
func (c *cluster) acknowledged() int {
	c.Helper()
	n, _ := strconv.Atoi(c.sh("k logs writer | grep -x '[0-9]*' | tail -n 1")) // none yet: 0
	return n
}

func (c *cluster) writerProgresses() {
	c.Helper()
	c.await(fmt.Sprintf("k logs writer | grep -x %d", c.acknowledged()+3))
}

// holdsFiles checks, in a pod, the writer's first n files.
func (c *cluster) holdsFiles(pod string, n int) {
	c.Helper()
	c.sh(fmt.Sprintf(`[ "$(k exec %s -- sh -c 'cd /data; cat $(seq %d)')" = "$(seq %[2]d)" ]`, pod, n))
	c.Logf("pod %s finds all %d acknowledged files", pod, n)
}

func TestWorkloadOutlivesRestarts(t *testing.T) {
	c := newCluster(t)
	c.create(claim("db", fileSystem), workload{name: "writer", claim: "db", host: "h1", script: writer}.manifest())
	c.awaitPods()
	c.writerProgresses()

	t.Log("the chart is upgraded, which replaces every plugin")
	c.sh("helm upgrade clade-csi ../../cmd/clade/package/csi/chart -n clade-csi --reuse-values --wait --timeout 7m " +
		"--set 'api={https://10.96.2.3:7772,https://10.96.2.2:7772,https://10.96.2.1:7772}'")
	c.sh("kubectl -n clade-csi rollout status daemonset/node")
	c.controllersAreApart()
	c.writerProgresses()

	t.Log("the volume's owner is killed")
	owner := c.sh("clade volume show --json " + c.address("db") + ` | sed -n 's/^ *"owner_name": "\(.*\)".*/\1/p'`)
	c.sh("kill -KILL $(ip netns pids " + owner + ")")
	c.writerProgresses()
	c.await("clade status")

	n := c.acknowledged()
	c.sh("k delete pod writer")
	c.create(workload{name: "reader", claim: "db", host: "h2"}.manifest())
	c.awaitPods()
	c.holdsFiles("reader", n)
}

// TestLostSAN follows the manual's section "A host has lost its SAN link".
func TestLostSAN(t *testing.T) {
	c := newCluster(t)
	c.create(claim("db", fileSystem), workload{name: "writer", claim: "db", host: "h2", script: writer}.manifest())
	c.awaitPods()
	c.writerProgresses()
	const (
		abnormal = "k get events --field-selector reason=VolumeConditionAbnormal | grep "
		log      = `kubectl -n clade-csi logs -c clade $(kubectl -n clade-csi get pods -o name -l app=clade-csi-node \
			--field-selector spec.nodeName=h2) | grep `
		taint = "kubectl taint node h2 node.kubernetes.io/out-of-service"
	)
	t.Cleanup(func() { _, _ = c.try("ip link set san-h2 up; " + taint + "-") }) // in case of a failure

	t.Log("the link fails and returns")
	c.sh("! " + abnormal + "writer")
	c.sh("ip link set san-h2 down")
	c.await(abnormal + "'over the SAN'")
	c.await(log + "'a volume is unreachable'")
	c.sh("ip link set san-h2 up")
	c.writerProgresses()
	c.await(log + "'a volume is reachable again'")

	t.Log("the link fails, and the workload is moved")
	c.sh("ip link set san-h2 down")
	c.await(log + "-c 'a volume is unreachable' | grep -x 2")
	n := c.acknowledged()
	c.sh(taint + "=nodeshutdown:NoExecute; k delete pod writer --force --ignore-not-found")
	c.create(workload{name: "moved", claim: "db", script: "echo moved > /data/moved; sync"}.manifest())
	c.awaitPods()
	c.holdsFiles("moved", n)

	t.Log("the link is repaired, and the host is rebooted")
	c.sh("ip link set san-h2 up; sleep 5") // time for the old writes to arrive, if the fence let them
	c.sh("kill -KILL $(cat $CLADE_KUBERNETES/run/h2.pid); " + taint + "-")
	c.sh("k delete pod moved")
	c.create(workload{name: "back", claim: "db", host: "h2"}.manifest())
	c.awaitPods()
	c.holdsFiles("back", n)
	c.sh("k exec back -- grep moved /data/moved")
	c.controllersAreApart()
}
