package lab

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"clade/cluster/core/report"
	"clade/integration/manual"
	"clade/integration/need"
	"clade/integration/wait"
	"clade/raid"
)

// buildWithFaultyDeletion returns a program in which a snapshot's deletion frees each block twice.
func buildWithFaultyDeletion(t *testing.T) string {
	const original, loop = "../../raid/blockmap/delete.go", "range gone {"
	dir := t.TempDir()
	source, err := os.ReadFile(original)
	must(t, err)
	if !bytes.Contains(source, []byte(loop)) {
		t.Fatalf("%s lacks %q", original, loop)
	}
	source = bytes.Replace(source, []byte(loop), []byte("range append(gone, gone...) {"), 1)
	must(t, os.WriteFile(dir+"/delete.go", source, 0o600))
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{original: dir + "/delete.go"}})
	must(t, err)
	must(t, os.WriteFile(dir+"/overlay.json", overlay, 0o600))
	build := exec.CommandContext(t.Context(), "go", "build", "-overlay", dir+"/overlay.json", "-o", dir,
		"clade/cmd/clade")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), t.Output()
	must(t, build.Run())
	return filepath.Join(dir, "clade")
}

func TestTheManualCopiesAStoppedVolume(t *testing.T) {
	t.Parallel()
	need.Namespaces(t)
	need.NoRace(t, "runs the program, which is built without the race detector")
	l, dir := newLab(t, Spec{Nodes: 3, Slots: -1, Binary: buildWithFaultyDeletion(t)}), t.TempDir()
	run := func(script string) {
		t.Helper()
		cmd := exec.CommandContext(within(t, ample), "ip", "netns", "exec", l.InitiatorNamespace(),
			"bash", "-exo", "pipefail", "-c", strings.ReplaceAll(script, "eth1", sanNIC(0)))
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, t.Output(), t.Output()
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(l.Spec.Binary)+":"+os.Getenv("PATH"),
			"CLADE_DIR="+l.nodeDir("n1"))
		must(t, cmd.Run())
	}
	awaitReadOnly := func(after raid.Epoch) (v *report.VolumeStatus) {
		wait.Until(t, "the volume is read-only", func() bool {
			text, _ := l.StatusJSON(within(t, ample), "n1")
			var status report.Status
			if json.Unmarshal(text, &status) != nil || len(status.Volumes) == 0 {
				return false
			}
			v = &status.Volumes[0]
			return v.Epoch > after && strings.HasSuffix(v.Suspended, "read-only")
		})
		return v
	}
	run(`clade volume create db --slot 1 --thin --size 4MiB
		for day in sunday monday today; do
			head -c 4M /dev/urandom | tee $day | clade initiator write -i eth1 e7.1
			[ $day = today ] || clade snapshot create db $day
		done
		clade snapshot delete db@sunday --yes || echo the volume has stopped before its answer`)
	first := awaitReadOnly(0)
	must(t, l.Stop(first.OwnerName))
	must(t, l.Do(FaultRestart, first.OwnerName))
	awaitReadOnly(first.Epoch)

	page := manual.Page(t, "docs/operate/troubleshooting.md").Section("`invariant violated`")
	for _, step := range page.With("100GiB --attach web1", "4MiB").Steps() {
		run(step.Script())
	}
	run(`clade status || true
		clade snapshot receive e7.3 < monday.clade
		clade snapshot export db@monday --slot 4
		for slot in 2 3 4; do clade initiator read -i eth1 e7.$slot | cmp - monday; done
		clade initiator read -i eth1 e7.9 | cmp - today
		clade snapshot unexport db@monday
		clade volume delete db --yes --force`)
	for _, name := range l.NodeNames() { // Down would report the planted fault
		must(t, l.Stop(name))
		must(t, os.Remove(l.LogPath(name)))
	}
}
