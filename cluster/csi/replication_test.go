//go:build linux

package csi

import (
	"maps"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"

	resources "clade/cluster/api"
	"clade/membership"
)

func TestAClassAsksForReplication(t *testing.T) {
	o, err := orderOf(&spec.CreateVolumeRequest{Name: "pvc-1",
		Parameters: map[string]string{"replicateTo": "dr", "replicateEvery": "5m", "replicateHourly": "2",
			"replicateDaily": "30", "className": "safe", kubernetesKeys + "pvc/name": "data"},
		VolumeCapabilities: []*spec.VolumeCapability{{
			AccessType: &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}},
			AccessMode: &spec.VolumeCapability_AccessMode{
				Mode: spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}}})
	if err != nil {
		t.Fatal(err)
	}
	r := o.replication
	if r.Peer != "dr" || r.IntervalSeconds != 300 || *r.Retention != (resources.Retention{Hourly: 2, Daily: 30}) {
		t.Errorf("got %+v", r)
	}
	want := membership.Labels{LabelClaim: "data", "kubernetes.class": "safe", "kubernetes.use": "block ReadWriteMany"}
	if !maps.Equal(o.claim, want) {
		t.Errorf("labels %v", o.claim)
	}
	for _, bad := range []map[string]string{{"replicateTo": ""}, {"replicateEvery": "1m"}, {"replicateFrom": "dr"},
		{"replicateTo": "dr", "replicateEvery": "1s"}, {"replicateTo": "dr", "replicateDaily": "1001"}} {
		if _, err := parseParameters(bad); err == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}
