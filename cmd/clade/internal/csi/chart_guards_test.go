//go:build linux

package csi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"go.yaml.in/yaml/v4"

	"clade/cluster/csi/preflight"
)

const (
	inNamespace = "/api/v1/namespaces/default"
	nodesPath   = "/apis/apps/v1/namespaces/default/deployments/nodes"
	twoMachines = firstMachine + "  h2: {address: 10.0.0.2, witness: true}\n"
)

// apiServer is a mock of Kubernetes, in which the chart is installed with twoMachines.
type apiServer struct {
	*httptest.Server
	objects sync.Map // YAML, by path
}

func newAPIServer(t *testing.T, installed string, readyNodes int) *apiServer {
	s := &apiServer{}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	s.addDiscovery()
	for at, text := range map[string]string{
		"/api/v1/namespaces/kube-system": "kind: Namespace",
		"/api/v1/nodes/h3":               "{kind: Node, metadata: {name: h3}}",
		"/api/v1/persistentvolumes":      "{kind: PersistentVolumeList, items: [{spec: {csi: {driver: csi.clade}}}]}",
		inNamespace + "/pods": `{kind: PodList, items: [{metadata: {labels: {app: clade-node}}, spec: {nodeName: h2},
  status: {conditions: [{type: Ready, status: "True"}]}}]}`,
		"/apis/apps/v1/namespaces/default/daemonsets/node": document(installed, "kind: DaemonSet"),

		nodesPath: document(installed, "clade join") + fmt.Sprintf("\nstatus: {readyReplicas: %d}", readyNodes),
	} {
		s.objects.Store(at, text)
	}
	return s
}

func (s *apiServer) addDiscovery() {
	groups := ""
	for group, kinds := range map[string]string{
		"":       "Node Namespace PersistentVolume Pod Secret ConfigMap ServiceAccount",
		"apps":   "Deployment DaemonSet",
		"policy": "PodDisruptionBudget",

		"storage.k8s.io":            "CSIDriver StorageClass",
		"rbac.authorization.k8s.io": "Role RoleBinding ClusterRole ClusterRoleBinding",
	} {
		at, resources := "/api/v1", ""
		if group != "" {
			at = "/apis/" + group + "/v1"
			groups += fmt.Sprintf("{name: %s, versions: [{groupVersion: %[1]s/v1, version: v1}]},", group)
		}
		for kind := range strings.FieldsSeq(kinds) {
			resources += fmt.Sprintf("{name: %ss, kind: %s, namespaced: true},", strings.ToLower(kind), kind)
		}
		s.objects.Store(at, "resources: ["+resources+"]")
	}
	s.objects.Store("/version", "gitVersion: v1.34.0")
	s.objects.Store("/api", "versions: [v1]")
	s.objects.Store("/apis", "groups: ["+groups+"]")
}

// document returns the first YAML document that contains a text.
func document(manifest, text string) string {
	for doc := range strings.SplitSeq(manifest, "\n---\n") {
		if strings.Contains(doc, text) {
			return doc
		}
	}
	return ""
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	at := r.URL.Path
	if r.Method == http.MethodPost {
		body, _ := io.ReadAll(r.Body)
		var created struct{ Metadata struct{ Name string } }
		json.Unmarshal(body, &created)
		at = path.Join(at, created.Metadata.Name)
		if _, exists := s.objects.LoadOrStore(at, string(body)); exists {
			w.WriteHeader(http.StatusConflict)
			return
		}
	}
	text, exists := s.objects.Load(at)
	object := map[string]any{"apiVersion": "v1"}
	if !exists {
		w.WriteHeader(http.StatusNotFound)
	} else if yaml.Unmarshal([]byte(text.(string)), &object) != nil {
		w.WriteHeader(http.StatusInternalServerError)
	} else {
		json.NewEncoder(w).Encode(object)
	}
}

// renderOnline lets the chart look objects up, as in 'helm upgrade'.
func (s *apiServer) renderOnline(t *testing.T, values string) (string, error) {
	return render(t, values, "--dry-run=server", "--disable-openapi-validation", "--take-ownership",
		"--qps=1000", "--kube-apiserver", s.URL)
}

// runJob does what the chart's Job does after an offline rendering.
func (s *apiServer) runJob(t *testing.T, values string) error {
	quoted := regexp.MustCompile(`\[csi, preflight, (".*")\]`).FindStringSubmatch(mustRender(t, values))[1]
	text, _ := strconv.Unquote(quoted)
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	var release preflight.Release
	if err := decoder.Decode(&release); err != nil {
		t.Fatal(err)
	}
	return release.Run(t.Context(), &preflight.API{URL: s.URL, Client: s.Client()}, io.Discard)
}

func mustRender(t *testing.T, values string, flags ...string) string {
	t.Helper()
	out, err := render(t, values, flags...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

func TestTheGuardsHoldWithAndWithoutACluster(t *testing.T) {
	installed := mustRender(t, twoMachines)
	const baseline = "{kind: Namespace, metadata: {labels: {pod-security.kubernetes.io/enforce: baseline}}}"
	for _, c := range []struct {
		values, refusal string
		ready           int
		path, object    string
	}{
		{values: twoMachines},
		{values: twoMachines + "  h3: {address: 10.0.0.3, witness: true}", ready: 2},
		{values: twoMachines + "  h4: {address: 10.0.0.4, witness: true}", ready: 2, refusal: "h4: Kubernetes has no"},
		{values: "", ready: 2, refusal: "stop all storage nodes"},
		{values: firstMachine, ready: 2, refusal: "clade node retire h2"},
		{values: firstMachine, ready: 1, path: inNamespace + "/pods", object: "{kind: PodList, items: []}"},
		{values: twoMachines + "storage: {dataDir: /srv/other}", ready: 2, refusal: "must remain /var/lib/clade"},
		{values: twoMachines + "storage: {maintenance: true}", ready: 2, refusal: "for a stopped cluster"},
		{values: twoMachines + "image: {tag: next}", refusal: "no storage node is ready"},
		{values: twoMachines + "driverName: other", refusal: "must remain csi.clade"},
		{values: twoMachines + "driverName: other", path: "/api/v1/persistentvolumes", object: "kind: List"},
		{values: twoMachines, path: inNamespace, object: baseline, refusal: "need privileges"},
		{values: twoMachines, path: nodesPath, object: "{ a server error", refusal: "rror"},
	} {
		s := newAPIServer(t, installed, c.ready)
		s.objects.Store(c.path, c.object)
		out, err := s.renderOnline(t, c.values)
		if (err == nil) != (c.refusal == "") || !strings.Contains(out, c.refusal) {
			t.Errorf("Helm, with %+v: %.300s", c, out)
		}
		err = s.runJob(t, c.values)
		if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("the Job, with %+v: %v", c, err)
		}
	}
}

func TestRenderingWithoutAClusterKeepsSecrets(t *testing.T) {
	installed := mustRender(t, twoMachines)
	if installed != mustRender(t, twoMachines) || strings.Contains(installed, "kind: VolumeSnapshotClass") {
		t.Error("the manifest differs each time, or needs the snapshot CRDs")
	}
	s := newAPIServer(t, installed, 2)
	s.objects.Store(inNamespace+"/secrets/clade", "kind: Secret")
	if out, _ := s.renderOnline(t, twoMachines); strings.Count(out, "kind: Secret") != 2 {
		t.Errorf("Helm does not generate the two missing Secrets:\n%.300s", out)
	}
	if err := s.runJob(t, twoMachines); err != nil {
		t.Fatal(err)
	}
	const generated = `"secret":"\w{32,}"`
	for name, want := range map[string]string{"clade": "^kind", "clade-join": generated, "clade-nvme": generated} {
		got, _ := s.objects.Load(inNamespace + "/secrets/" + name)
		if !regexp.MustCompile(want).MatchString(fmt.Sprint(got)) {
			t.Errorf("the Secret %s is %v", name, got)
		}
	}
}

func TestAClusterIsCreatedOnlyOnce(t *testing.T) {
	for _, c := range []struct {
		installed         string
		marked, forbidden bool
	}{{"", false, false}, {"", true, true}, {"storage: {noCreate: true}", false, true}} {
		out, err := newAPIServer(t, mustRender(t, twoMachines+c.installed), 0).renderOnline(t, twoMachines)
		if err != nil {
			t.Fatal(err)
		}
		mark := "/nonexistent"
		if c.marked {
			mark = t.TempDir()
		}
		line := strings.ReplaceAll(regexp.MustCompile(`.*set -- --no-create.*`).FindString(out),
			"/etc/clade-created/created", mark)
		flags, err := exec.Command("sh", "-c", "clade() { :; }\n"+line+"\necho $@").CombinedOutput()
		if err != nil || strings.Contains(string(flags), "--no-create") != c.forbidden {
			t.Errorf("%+v: %v: %s gives %s", c, err, line, flags)
		}
	}
}

func TestARollbackNeedsAnAnswer(t *testing.T) {
	out, _ := newAPIServer(t, mustRender(t, twoMachines), 2).renderOnline(t, twoMachines)
	script := regexp.MustCompile(`(?s)for api in.*done`).FindString(document(out, "pre-rollback"))
	bin := t.TempDir()
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	for clade, want := range map[string]string{
		`echo '    "name": "h2"'`:      "",
		`echo '    "name": "h3"'`:      "lacks the machine h3",
		`echo '{"error": {}}'; exit 1`: "No node answers",
	} {
		if err := os.WriteFile(bin+"/clade", []byte("#!/bin/sh\n"+clade), 0o700); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command("sh", "-c", script).CombinedOutput()
		if (err == nil) != (want == "") || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", clade, err, out)
		}
	}
}
