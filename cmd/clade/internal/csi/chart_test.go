//go:build linux

package csi

import (
	"os/exec"
	"strings"
	"testing"

	"clade/integration/need"
)

func TestTheChartRendersWhatTheClusterNeeds(t *testing.T) {
	need.Program(t, "helm", "kubernetes-helm (conda-forge)")
	const serves = " --api-versions groupsnapshot.storage.k8s.io/"
	const beta1 = "--set groupSnapshots.enabled=true" + serves + "v1beta1"
	const current = beta1 + serves + "v1beta2" + serves + "v1"
	for _, c := range [][]string{
		{beta1, "snapshotter:v8.3.0", "groupsnapshot.storage.k8s.io/v1beta1\n"},
		{beta1 + serves + "v1beta2", "snapshotter:v8.4.0", "groupsnapshot.storage.k8s.io/v1beta2\n"},
		{current, "snapshotter:v8.6.0", "groupsnapshot.storage.k8s.io/v1\n"},
		{current + " --set sidecars.snapshotter=mirror/snapshotter:v8.3.0", "Error", "use v8.6.0"},
		{"--set snapshotMetadata.enabled=true", "Error", "set snapshotMetadata.caCert"},
		{"--set snapshotMetadata.enabled=true,snapshotMetadata.caCert=PEM", "caCert: UEVN", "csi-snapshot-metadata:",
			"secretName: snapshot-metadata", "tokenreviews"},
		{"--api-versions snapshot.storage.k8s.io/v1", "kind: VolumeSnapshotClass"},
		{"--set transport=nvme", "Error", "needs nvme.secret"},
		{"--set transport=nvme,nvme.from=10.0.2.0/24,api=https://n1:7772", "--nvme-from=10.0.2.0/24", "path: /sys,"},
		{"--set transport=nvme,nvme.secret=keys", `secretName: "keys"`, "mountPath: /etc/clade-nvme",
			"$(NODE_NAME)\n            - --nvme-secret-file=/etc/clade-nvme/secret\n          env:"},
		{"--set api=https://n1:7772", "Error", "set both api and interface"},
		{"--set api=https://n1:7772 --set interface={eth1,eth2}", `interface: "eth1,eth2"`},
	} {
		args := strings.Fields("template ../../package/csi/chart --kube-version 1.34.0 " + c[0])
		out, err := exec.Command("helm", args...).CombinedOutput()
		for _, want := range c[1:] {
			if !strings.Contains(string(out), want) {
				t.Errorf("%s: no %q: %v\n%.500s", c[0], want, err, out)
			}
		}
	}
}
