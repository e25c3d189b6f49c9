//go:build linux

package main

import (
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

// A backup application reads the decrypted device, which begins after the LUKS header.
func TestBlockTrackingSkipsTheLUKSHeader(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	plugin := sites{n.script}.plugin("n1")
	n.ok(nil, "volume create db --slot 1 --size 17MiB --thin --serial one --label csi.encrypted=true")
	n.change(1, make([]byte, 17<<20), 16<<20-4096, 16<<20+8192, false)
	made, err := spec.NewControllerClient(plugin).CreateSnapshot(t.Context(),
		&spec.CreateSnapshotRequest{SourceVolumeId: "luks:one", Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	got := rangesOf(spec.NewSnapshotMetadataClient(plugin).GetMetadataAllocated(t.Context(),
		&spec.GetMetadataAllocatedRequest{SnapshotId: made.GetSnapshot().GetSnapshotId()}))
	if want := "1024[0+8]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheManifestsOfAnEncryptedClaim(t *testing.T) {
	t.Parallel()
	n := newOneNode(t)
	n.ok(nil, "volume create db --size 17MiB --thin --serial one --label csi.encrypted=true "+
		"--label kubernetes.claim=data --label kubernetes.namespace=shop")
	const secret = `SecretRef: {namespace: "shop", name: "key"}`
	sites{n.script}.expect("n1", "replication manifests db --luks-secret key",
		`volumeHandle: "luks:one"`, `storage: "1048576"`, "nodeStage"+secret, "nodePublish"+secret)
}
