//go:build linux

package host

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"clade/cluster/local/guardian"
	"clade/cluster/local/logind"
	"clade/integration/need"
)

const (
	privileged = `(?s)name: clade\n.*privileged: true.*name: backup\n`
	hostBus    = `(?s)` + logind.BusVariable + `, value: /host/dbus/.*mountPath: /host/dbus,.*path: /run/dbus,`
)

// protections has, for each one, the settings that provide it under systemd and in the chart.
var protections = map[string]struct{ program, unit, chart string }{
	guardian.LockedMemory.Name:     {"node", `LimitMEMLOCK=infinity`, privileged},
	guardian.IOFlusher.Name:        {"node", `AmbientCapabilities=.*CAP_SYS_RESOURCE`, privileged},
	guardian.OOMScore.Name:         {"node", `OOMScoreAdjust=-`, `priorityClassName: system-node-critical`},
	guardian.ShutdownSignal.Name:   {"node", `Wants=remote-fs-pre.target`, hostBus},
	guardian.ShutdownDelay.Name:    {"node", `Before=remote-fs-pre.target`, `priorityClassName: system-node-critical`},
	guardian.GracefulShutdown.Name: {"node", `Before=remote-fs-pre.target`, `priorityClassName: system-node-critical`},

	"CPU priority":      {"node", `AmbientCapabilities=.*CAP_SYS_NICE`, privileged},
	"waits for hosts":   {"node", `(?s)--stop-wait 2m.*TimeoutStopSec=150`, `(?s)Seconds: 3630.*--stop-wait 1h`},
	"temporary files":   {"node", `PrivateTmp=yes`, `(?s)mountPath: /var/tmp.*name: backup\n`},
	"limited backups":   {"backup", `MemoryMax=1G`, `(?s)name: backup\n.*limits: {memory: 1Gi`},
	"backups die first": {"backup", `OOMScoreAdjust=500`, `(?s)name: backup\n.*choom, -n, "500"`},
}

func TestTheUnitsAndTheChartHaveTheSameProtections(t *testing.T) {
	need.Program(t, "helm", "kubernetes-helm (conda-forge)")
	for _, s := range guardian.Safeguards {
		if _, listed := protections[s.Name]; !listed {
			t.Errorf("the safeguard %s is not tested", s.Name)
		}
	}
	for _, unit := range []struct{ program, file, dropIn string }{
		{"node", "clade.service", nodeFile.text},
		{"node", "clade@.service", furtherNodesFile.text},
		{"backup", "clade-backup-agent.service", ""},
	} {
		text, err := os.ReadFile("../../package/" + unit.file)
		for name, p := range protections {
			if p.program == unit.program && !regexp.MustCompile(p.unit).MatchString(string(text)+unit.dropIn) {
				t.Errorf("%s lacks %q: %v", unit.file, name, err)
			}
		}
	}
	for _, disk := range []string{"/dev/disk/by-id/a", "/srv/clade/file"} {
		text, err := exec.Command("helm", "template", "../../package/csi/chart", "--kube-version", "1.34.0",
			"-s", "templates/nodes.yaml", "--set", "machines.h.address=10.0.0.1,machines.h.disks={"+disk+"}").Output()
		for name, p := range protections {
			if !regexp.MustCompile(p.chart).Match(text) {
				t.Errorf("with %s, the chart lacks %q: %v", disk, name, err)
			}
		}
	}
}
