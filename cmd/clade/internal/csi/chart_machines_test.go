//go:build linux

package csi

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"clade/cmd/clade/internal/node"
	"clade/integration/need"
)

func render(t *testing.T, values string, flags ...string) (string, error) {
	need.Program(t, "helm", "kubernetes-helm (conda-forge)")
	helm := exec.Command("helm", "template", "../../package/csi/chart", "--kube-version", "1.34.0", "-f", "-")
	helm.Args = append(helm.Args, flags...)
	helm.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull, "KUBECACHEDIR="+t.TempDir())
	helm.Stdin = strings.NewReader(values)
	out, err := helm.CombinedOutput()
	return string(out), err
}

const firstMachine = "machines:\n  h1: {address: 10.0.0.1, disks: [/srv/my disk], diskSize: 1Gi, rack: a}\n"

func TestTheChartRejectsWrongMachines(t *testing.T) {
	for values, want := range map[string]string{
		"  h2: {disks: [/dev/b]}":                                   "address",
		"  h2: {address: 10.0.0.256, witness: true}":                "h2: address",
		"  h2: {address: '10.0.0.2:7770', witness: true}":           "without a port",
		"  h2: {address: 10.0.0.1, witness: true}":                  "h1 has the same address",
		"  h2: {address: 10.0.0.2}":                                 "either disks",
		"  h2: {address: 10.0.0.2, disks: [/dev/b], witness: true}": "either disks",
		"  h2: {address: 10.0.0.2, disks: [sdb]}":                   "absolute path",
		"  h2: {address: 10.0.0.2, disks: [/dev/it's]}":             "without quotes",
		"  h2: {address: 10.0.0.2, disks: [/dev/b], diskSize: 1G}":  "is a device",
		"  H 2: {address: 10.0.0.2, witness: true}":                 "kubectl get nodes",
		"transport: aoe": "remove api",
		"storageClasses: [{name: a}, {name: b, parameters: {encrypted: true}}]": "b is encrypted",
	} {
		if out, err := render(t, firstMachine+values); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: no %q: %.300s", values, want, out)
		}
	}
}

func TestEachMachineGetsItsOwnFlags(t *testing.T) {
	out, err := render(t, firstMachine+"  h2: {address: 'fd00::2', disks: [/dev/a, /dev/b], replaceID: 2}\n"+
		"  h3: {address: 10.0.0.3, witness: true}")
	if err != nil || strings.Contains(out, "emptyDir") || strings.Contains(out, "kind: Secret") ||
		!strings.Contains(out, "--nvme-nodes=10.0.0.1:4420,[fd00::2]:4420\n") {
		t.Fatalf("%v\n%s", err, out)
	}
	bin := t.TempDir()
	if err := os.WriteFile(bin+"/clade", []byte("#!/bin/sh\nprintf '%s\\n' \"$@\""), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, flags := range map[string]map[string]string{
		"h1": {"disk": "[/srv/my disk]", "disk-size": "1Gi", "rack": "a"},
		"h2": {"disk": "[/dev/a,/dev/b]", "advertise": "[fd00::2]:7770", "replace-id": "2", "node": "h2"},
		"h3": {"witness": "true", "nvme": "[]", "peers": "[10.0.0.1:7770,[fd00::2]:7770,10.0.0.3:7770]"},
	} {
		sh := exec.Command("sh", "-c", regexp.MustCompile(`(?s)case "\$NODE_NAME".*"\$@"`).FindString(out))
		sh.Env = []string{"PATH=" + bin, "NODE_NAME=" + name}
		args, err := sh.Output()
		join := node.NewJoinCommand()
		if err == nil {
			err = join.ParseFlags(strings.Split(string(args), "\n"))
		}
		for flag, want := range flags {
			if got := join.Flag(flag).Value.String(); err != nil || got != want {
				t.Errorf("%s: --%s is %s, want %s: %v", name, flag, got, want, err)
			}
		}
	}
}

// Argo CD renders the chart repeatedly, and without a cluster.
func TestSuppliedSecretsAreNotGenerated(t *testing.T) {
	out, err := render(t, firstMachine+"tokenSecret: a\nnvme: {secret: b}\nstorage: {joinSecret: c}")
	if err != nil || strings.Contains(out, "kind: Secret") || strings.Contains(out, "[secrets]") {
		t.Errorf("%v\n%s", err, out)
	}
}
