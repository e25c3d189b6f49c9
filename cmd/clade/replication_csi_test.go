//go:build linux

package main

import (
	"context"
	"path/filepath"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

func (s sites) controller(site string) spec.ControllerClient {
	return spec.NewControllerClient(s.plugin(site))
}

// plugin starts the CSI controller of a site.
func (s sites) plugin(site string) *grpc.ClientConn {
	endpoint := "unix://" + filepath.Join(s.work, site+".sock")
	root := newRootCommand()
	root.SetArgs([]string{"csi", "--mode", "controller", "--endpoint", endpoint, "--dir", filepath.Join(s.work, site)})
	root.SetErr(s.t.Output())
	ctx, stop := context.WithCancel(s.t.Context())
	ended := make(chan error)
	go func() { ended <- root.ExecuteContext(ctx) }()
	conn, err := grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() {
		stop()
		s.t.Log("the controller has ended:", conn.Close(), <-ended)
	})
	return conn
}

func TestAClaimComesUpAtTheOtherSite(t *testing.T) {
	t.Parallel()
	s := pairedSites(t, "64MiB")
	prod := s.controller("prod")
	req := &spec.CreateVolumeRequest{Name: "pvc-1", CapacityRange: &spec.CapacityRange{RequiredBytes: 4 << 20},
		Parameters: map[string]string{"replicateTo": "nobody", "replicateDaily": "3", "className": "safe",
			"csi.storage.k8s.io/pvc/name": "data", "csi.storage.k8s.io/pvc/namespace": "shop"},
		VolumeCapabilities: []*spec.VolumeCapability{{
			AccessType: &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}},
			AccessMode: &spec.VolumeCapability_AccessMode{
				Mode: spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER}}}}
	if _, err := prod.CreateVolume(t.Context(), req); status.Code(err) != codes.FailedPrecondition {
		t.Fatalf("an unknown peer: %v", err)
	}
	s.expect("prod", "volume show csi-pvc-1", "[exit")
	req.Parameters["replicateTo"] = "dr"
	for range 2 {
		if _, err := prod.CreateVolume(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	s.expect("prod", "replication sync --peer dr")
	s.await("dr", "volume show csi-pvc-1", "shop")
	s.expect("dr", "replication promote --peer prod --force")
	replica, err := s.controller("dr").ListVolumes(t.Context(), &spec.ListVolumesRequest{})
	if err != nil || len(replica.GetEntries()) != 1 {
		t.Fatalf("the other site's driver lists %v: %v", replica, err)
	}
	s.expect("dr", "replication manifests --peer prod", `name: "data"`, `storageClassName: "safe"`, "volumeMode: Block",
		"- ReadWriteMany", `volumeHandle: "SERIAL"`, // the script masks serial numbers
		`address: "`+replica.GetEntries()[0].GetVolume().GetVolumeContext()["address"])
}
