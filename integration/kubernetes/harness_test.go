package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// ample is time enough for any one step, also on a busy machine.
const ample = 8 * time.Minute

// cluster is one test's view of the cluster: a Kubernetes namespace that is deleted afterwards.
type cluster struct {
	*testing.T
	namespace string
}

// cacheDir returns the directory of cluster.sh, and skips the test unless its kind of cluster runs.
// The tests named TestMachines need that of plain.sh.
func cacheDir(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("CLADE_KUBERNETES")
	_, err := os.Stat(dir + "/run/plain")
	if plain := err == nil; dir == "" || plain != strings.HasPrefix(t.Name(), "TestMachines") {
		t.Skip("needs its kind of Kubernetes cluster: make kubernetes")
	}
	return dir
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	cacheDir(t)
	c := &cluster{t, strings.ToLower(t.Name())}
	c.sh("kubectl create namespace " + c.namespace)
	c.await("k get serviceaccount default")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := c.try("kubectl get pods,pvc,volumeattachments -A -o wide; k get events | tail -n 30")
			t.Log(out)
		}
		c.sh("k delete pods,pvc --all --wait=false; kubectl delete namespace --wait=false " + c.namespace)
		c.awaitNoVolumes()
	})
	return c
}

// try runs a script, in which k is kubectl for the test's namespace.
func (c *cluster) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context()), ample) // cleanups run scripts, too
	defer cancel()
	script = fmt.Sprintf("k() { kubectl -n %s \"$@\"; }\n%s", c.namespace, script)
	cmd := exec.CommandContext(ctx, "bash", "-ec", script)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (c *cluster) sh(script string) string {
	c.Helper()
	out, err := c.try(script)
	if err != nil {
		c.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// await repeats a script until it succeeds.
func (c *cluster) await(script string) {
	c.Helper()
	for end := time.Now().Add(ample); ; time.Sleep(2 * time.Second) {
		out, err := c.try(script)
		if err == nil {
			return
		}
		if time.Now().After(end) {
			c.Fatalf("not within %s: %s\n%s", ample, script, out)
		}
	}
}

func (c *cluster) awaitNoVolumes() {
	c.Helper()
	c.await(`[ -z "$(kubectl get pv,volumeattachments -o name)" ] && ! clade volume list --json | grep '"serial"'`)
}

func (c *cluster) create(manifests ...string) {
	c.Helper()
	c.sh("k create -f - <<'EOF'\n" + strings.Join(manifests, "\n---\n") + "\nEOF")
}

func (c *cluster) awaitPods() {
	c.Helper()
	c.sh("k wait --for condition=Ready pods --all --timeout -1s")
}

const (
	fileSystem  = "accessModes: [ReadWriteOnce]"
	sharedBlock = "accessModes: [ReadWriteMany], volumeMode: Block"
)

func claim(name, mode string) string {
	return fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: %s},
  spec: {storageClassName: clade, resources: {requests: {storage: 64Mi}}, %s}}`, name, mode)
}

// workload is a pod with one claim at /data.
type workload struct {
	name, claim  string
	host         string // default: any
	block        bool
	script       string // default: none
	image        string // default: BusyBox
	graceSeconds int    // default: 1
}

func (w workload) manifest() string {
	use, selector := "volumeMounts: [{name: data, mountPath: /data}]", ""
	if w.block {
		use = "volumeDevices: [{name: data, devicePath: /data}]"
	}
	if w.host != "" {
		selector = "kubernetes.io/hostname: " + w.host
	}
	return fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: %s}, spec: {
  nodeSelector: {%s}, restartPolicy: Never, terminationGracePeriodSeconds: %d,
  volumes: [{name: data, persistentVolumeClaim: {claimName: %s}}],
  containers: [{name: main, image: "clade.test/%s", command: [sh, -ec, %q], %s}]}}`,
		w.name, selector, max(w.graceSeconds, 1), w.claim, cmp.Or(w.image, "busybox:1.36.1-1"),
		w.script+"\nexec sleep inf", use)
}
