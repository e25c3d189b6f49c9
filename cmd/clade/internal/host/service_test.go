//go:build linux

package host

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/volref"
	"clade/integration/need"
)

func TestVolumeUnit(t *testing.T) {
	at := volref.Address{Shelf: 7, Slot: 1}
	text := unitText(at, []string{"/bin/true", `--serial=a "b" 100% $HOME\`})
	if want := `ExecStart="/bin/true" "--serial=a \"b\" 100%% $$HOME\\"` + "\n"; !strings.Contains(text, want) {
		t.Errorf("want %s in:\n%s", want, text)
	}
	path := filepath.Join(t.TempDir(), unitName(at))
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(need.Program(t, "systemd-analyze", "systemd"), "verify", path).CombinedOutput()
	if err != nil || strings.Contains(string(out), unitName(at)) {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}
