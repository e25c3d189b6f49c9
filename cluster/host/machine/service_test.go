package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStartService(t *testing.T) {
	bin, was := t.TempDir(), systemdRuns
	systemdRuns = t.TempDir()
	t.Cleanup(func() { systemdRuns = was })
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	systemctl := func(script string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(bin, "systemctl"), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	log := filepath.Join(bin, "log")
	systemctl(`echo "$@" >> ` + log)
	if !HasService(t.Context(), DefaultDir) || HasService(t.Context(), "/srv/other") {
		t.Error("the service runs the node of the default directory, and no other")
	}
	if got := StartCommand(t.Context(), DefaultDir+"-n2"); got != "systemctl enable --now clade@n2" {
		t.Errorf("a further node is started by %s", got)
	}
	if advice := "run 'clade serve --dir " + DefaultDir + "-n2'"; AsService(advice) != advice {
		t.Errorf("a further node is taken for the first: %s", AsService(advice))
	}
	err := EnableService(t.Context())
	if did, lerr := os.ReadFile(log); err != nil || lerr != nil || !strings.Contains(string(did), "enable --now clade.service") {
		t.Errorf("%v, %v, did %s", err, lerr, did)
	}
	systemctl(`[ "$1" != cat ] || exit 1; echo "unit is masked"; exit 1`)
	if HasService(t.Context(), DefaultDir) {
		t.Error("there is no service")
	}
	if err := EnableService(t.Context()); err == nil || !strings.Contains(err.Error(), "unit is masked") ||
		!strings.Contains(err.Error(), "journalctl") {
		t.Errorf("a service that does not start: %v", err)
	}
}
