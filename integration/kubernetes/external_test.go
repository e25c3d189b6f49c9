package kubernetes

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	focus = flag.String("kubernetes.focus", "", "run only the external specs that match this regular expression")
	procs = flag.Int("kubernetes.procs", 12, "external specs that run in parallel")
)

// driverDefinition describes the driver to the suite. Its arguments are the storage class and
// the minimum size.
const driverDefinition = `
StorageClass: {FromExistingClassName: %s}
SnapshotClass: {FromExistingClassName: clade}
DriverInfo:
  Name: csi.clade
  SupportedSizeRange: {Min: %s}
  SupportedFsType: {"": {}, ext4: {}, xfs: {}}
  SupportedMountOption: {noatime: {}}
  Capabilities: {persistence: true, block: true, exec: true, fsGroup: true, multipods: true, readWriteOncePod: true,
    snapshotDataSource: true, pvcDataSource: true, capReadOnlyMany: true,
    controllerExpansion: true, nodeExpansion: true, offlineExpansion: true, onlineExpansion: true}
`

// excluded maps the specs that are not started to the reason.
var excluded = map[string]string{
	`\[Disruptive\]`:         "needs SSH and systemd on the hosts",
	`\[Feature:Windows\]`:    "needs Windows hosts",
	`default fs.*ROX mode`:   "the driver shares only block volumes between hosts",
	`any volume data source`: "needs the images of a volume populator",
}

// onXFS matches the specs that run with the class for XFS, whose minimum size is larger. Expansion
// is among them, because growing a mounted ext4 needs CAP_SYS_RESOURCE, which root may lack.
const onXFS = `\(xfs\)|volume-expand|should support expansion`

var minimumSize = map[string]string{"clade": "16Mi", "clade-xfs": "300Mi"}

type specReport struct {
	ContainerHierarchyTexts []string
	LeafNodeType            string
	LeafNodeText, State     string
	Failure                 struct{ Message string }
}

func (s *specReport) name() string {
	return strings.Join(s.ContainerHierarchyTexts, " ") + " " + s.LeafNodeText
}

// outcome returns the spec's state, and for a skipped spec the reason.
func (s *specReport) outcome() string {
	if s.State != "skipped" {
		return s.State
	}
	for pattern, reason := range excluded {
		if regexp.MustCompile(pattern).MatchString(s.name()) {
			return "skipped: " + reason
		}
	}
	if s.Failure.Message == "" {
		return "skipped: not selected"
	}
	return "skipped by the suite: " + strings.TrimSuffix(s.Failure.Message, " -- skipping")
}

// runSuite runs the specs that match one pattern and none of the others.
func runSuite(t *testing.T, class, only string, skip ...string) []specReport {
	t.Helper()
	cache, dir := cacheDir(t), t.TempDir()
	results := filepath.Join(cache, "logs", "external-"+class)
	for name, text := range map[string]string{
		"driver.yaml":     fmt.Sprintf(driverDefinition, class, minimumSize[class]),
		"registries.yaml": "{promoterE2eRegistry: clade.test, gcRegistry: clade.test}"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log, err := os.Create(results + ".log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	skip = slices.AppendSeq(skip, maps.Keys(excluded))
	cmd := exec.CommandContext(t.Context(), filepath.Join(cache, "tools", "ginkgo"), "--no-color", "-v",
		fmt.Sprint("--procs=", *procs), "--timeout=3h", "--output-dir="+filepath.Dir(results),
		"--json-report="+filepath.Base(results)+".json", "--focus="+only, "--skip="+strings.Join(skip, "|"),
		filepath.Join(cache, "suite", "suite.test"), "--", "-storage.testdriver="+filepath.Join(dir, "driver.yaml"),
		"-kubelet-root-dir=/var/lib/clade-kubelet", "-disable-log-dump")
	cmd.Env = append(os.Environ(), "KUBE_TEST_REPO_LIST="+filepath.Join(dir, "registries.yaml"))
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); err != nil {
		t.Errorf("%v: see %s", err, log.Name())
	}
	var suites []struct{ SpecReports []specReport }
	raw, err := os.ReadFile(results + ".json")
	if err == nil {
		err = json.Unmarshal(raw, &suites)
	}
	if err != nil || len(suites) != 1 {
		t.Fatalf("the report of the suite: %v", err)
	}
	return slices.DeleteFunc(suites[0].SpecReports, func(s specReport) bool {
		return s.LeafNodeType != "It" || !strings.HasPrefix(s.name(), "External Storage")
	})
}

// TestExternalSuite runs Kubernetes' external storage suite, and counts its specs by outcome.
func TestExternalSuite(t *testing.T) {
	c := newCluster(t)
	xfs := regexp.MustCompile(onXFS)
	specs := slices.DeleteFunc(runSuite(t, "clade", "External Storage.*("+*focus+")", onXFS),
		func(s specReport) bool { return xfs.MatchString(s.name()) })
	both := fmt.Sprintf("External Storage.*((%s).*(%s)|(%[2]s).*(%[1]s))", onXFS, *focus)
	for _, s := range runSuite(t, "clade-xfs", both) {
		if xfs.MatchString(s.name()) {
			specs = append(specs, s)
		}
	}
	counts := map[string]int{}
	for _, s := range specs {
		counts[s.outcome()]++
		if s.State != "passed" && s.State != "skipped" {
			t.Errorf("%s: %s\n%s", s.State, s.name(), s.Failure.Message)
		}
	}
	t.Logf("%4d specs", len(specs))
	for _, outcome := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%4d %s", counts[outcome], outcome)
	}
	if counts["passed"] == 0 {
		t.Error("no spec has passed")
	}
	c.awaitNoVolumes()
}
