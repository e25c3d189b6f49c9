//go:build linux

package main

import (
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestAStorageClassNamesADiskClass(t *testing.T) {
	t.Parallel()
	s := clusterOf(t, "init --shelf 7 --disk $WORK/a,$WORK/b --class ssd")
	s.expect("n1", "disk add $WORK/c --size 256MiB --class hdd")
	controller := s.controller("n1")
	capacity := func(class string) (int64, error) {
		req := &spec.GetCapacityRequest{Parameters: map[string]string{"class": class}}
		reply, err := controller.GetCapacity(t.Context(), req)
		return reply.GetAvailableCapacity() >> 20, err
	}
	ssd, errSSD := capacity("ssd")
	hdd, errHDD := capacity("hdd")
	if ssd == 0 || ssd > 64 || hdd < 128 || errSSD != nil || errHDD != nil {
		t.Errorf("%d MiB of SSDs (%v), %d MiB of hard disks (%v)", ssd, errSSD, hdd, errHDD)
	}
	if _, err := capacity("sdd"); status.Code(err) != codes.InvalidArgument {
		t.Errorf("the capacity of a misspelled class: %v", err)
	}

	req := &spec.CreateVolumeRequest{Name: "pvc-1", CapacityRange: &spec.CapacityRange{RequiredBytes: 4 << 20},
		Parameters: map[string]string{"class": "sdd"},
		VolumeCapabilities: []*spec.VolumeCapability{{
			AccessType: &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}},
			AccessMode: &spec.VolumeCapability_AccessMode{Mode: spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER}}}}
	if _, err := controller.CreateVolume(t.Context(), req); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a volume of a misspelled class: %v", err)
	}
	req.Parameters["class"] = "hdd"
	source, err := controller.CreateVolume(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	req.Name, req.Parameters = "pvc-2", map[string]string{"layout": "1+0", "clone": "copy"}
	req.VolumeContentSource = &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Volume{
		Volume: &spec.VolumeContentSource_VolumeSource{VolumeId: source.GetVolume().GetVolumeId()}}}
	if _, err := controller.CreateVolume(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	s.expect("n1", "volume list --filter class=hdd", "pvc-1", "pvc-2")
}
