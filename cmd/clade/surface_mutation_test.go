//go:build mutation && linux

package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMutationsOfTheSurface renames one thing of each kind in a copy of the source.
func TestMutationsOfTheSurface(t *testing.T) {
	renames := []struct{ dir, from, to, gone string }{
		{"cluster/admin/rest", `/v1/volumes/{name}`, `/v1/luns/{name}`, "route DELETE /v1/volumes/{}"},
		{"cluster/admin/rest", `"PATCH /v1/settings`, `"PUT /v1/settings`, "route PATCH /v1/settings"},
		{"cluster/admin", `"POST "+lowlevel.PathPlan`, `"PUT "+lowlevel.PathPlan`, "route POST /v1/plan"},
		{"cluster/api", `json:"health"`, `json:"condition"`, "api.Volume: .health:string"},
		{"cluster/core/report", `json:"health"`, `json:"condition"`, "clade status: .health:string"},
		{"cmd/clade/internal", `"detached": true`, `"removed": true`, "clade disk detach: .detached:bool"},
		{"cmd/clade/internal", `, "api", `, `, "url", `, "flag clade volume --api"},
		{"cluster", `"clade_volume_epoch"`, `"clade_volume_era"`, "metric clade_volume_epoch"},
		{"cluster", `= "no_room"`, `= "no_space"`, "error of the API no_room"},
		{"cmd/clade/internal", `refusal.InUse: 8`, `refusal.InUse: 9`, "error of a command in_use, exit code 4 or 8"},
	}
	tree := t.TempDir()
	shell := func(script string, args ...string) {
		if out, err := exec.Command("sh", append([]string{"-ec", script}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("%s %q: %v\n%s", script, args, err, out)
		}
	}
	shell(`tar -cC ../.. --exclude ./.git --exclude ./bin . | tar -xC "$0"`, tree)
	for _, r := range renames {
		shell(`grep -rlF --include '*.go' "$1" "$0" | xargs sed -i "s|$1|$2|"`,
			filepath.Join(tree, r.dir), r.from, r.to)
	}
	out, _ := exec.Command("go", "test", "-C", tree, "-run", "TestSurfaceStays", "./cmd/clade").CombinedOutput()
	for _, r := range renames {
		if !strings.Contains(string(out), "a release had it: "+r.gone+"\n") {
			t.Errorf("%s became %s unnoticed:\n%.300s", r.from, r.to, out)
		}
	}
}
