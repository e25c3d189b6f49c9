package csi

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// TestSanity runs the Kubernetes CSI conformance tests against one process that provides both
// services.
func TestSanity(t *testing.T) {
	if !*long {
		t.Skip("builds csi-sanity, and takes minutes: -csi.long")
	}
	bin := t.TempDir()
	install := exec.CommandContext(t.Context(), "go", "install",
		"github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity@v5.7.0")
	install.Env = append(os.Environ(), "GOBIN="+bin)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s := newSite(t)
	h := s.host("h1", "--dir", s.lab.DataDir("n1"))
	for _, access := range []string{"mount", "block"} {
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "csi-sanity"), "-ginkgo.no-color", "-ginkgo.v",
			"-csi.endpoint", "unix://"+h.plugin.socket, "-csi.mountdir", h.dir+"/mnt", "-csi.stagingdir", h.dir+"/stage",
			"-csi.testvolumesize", "33554432", "-csi.testvolumeexpandsize", "67108864", "-csi.testvolumeaccesstype", access).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", access, err, out)
		}
		skipped := map[string]int{}
		for _, m := range regexp.MustCompile(`(?m)^  \[SKIPPED\] ([^\n]*)\n  In `).FindAllSubmatch(out, -1) {
			skipped[string(m[1])]++
		}
		t.Logf("%s: %s; skipped: %v", access, regexp.MustCompile(`\d+ Passed.*`).Find(out), skipped)
		h.isClean()
	}
}
