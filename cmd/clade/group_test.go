//go:build linux

package main

import (
	"regexp"
	"strings"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// TestGroups uses one cluster for all cases. Each of them leaves no group behind.
func TestGroups(t *testing.T) {
	t.Parallel()
	s := threeDisks(t)
	s.expect("n1", "volume create vm1-os --size 4MiB")
	s.expect("n1", "volume create vm1-data --size 8MiB --thin")
	s.expect("n1", "volume create vm1-logs --size 4MiB --thin")
	for _, play := range []func(sites){groupManual, groupRefusals, groupsOverCSI} {
		play(s)
		s.expect("n1", "group list", "there are no groups")
		s.await("n1", "snapshot list", "there are no snapshots")
	}
}

// groupManual runs the commands of docs/volumes/groups.md, and answers each question with yes.
func groupManual(s sites) {
	page := readText(s.t, "../../docs/volumes/groups.md")
	lines := regexp.MustCompile(`(?m)^ *clade (.*)$`).FindAllStringSubmatch(page, -1)
	if len(lines) < 15 {
		s.t.Fatalf("the page has only %d commands", len(lines))
	}
	for _, m := range lines {
		line := m[1]
		if cmd, _, _ := newRootCommand().Find(strings.Fields(line)); cmd.Flag("yes") != nil {
			line += " --yes"
		}
		s.expect("n1", line)
		if strings.Contains(line, "--hourly") {
			s.await("n1", "group snapshots vm1", "scheduled")
		}
	}
}

func groupRefusals(s sites) {
	expect := func(command string, texts ...string) string {
		s.t.Helper()
		return s.expect("n1", command, texts...)
	}
	expect("group create vm1", "[exit 2]")
	expect("group create vm1 nothing", `no volume "nothing"`, "[exit 6]")
	expect("group create a/b vm1-os", "letters, digits", "[exit 4]")
	expect("group create vm1 vm1-os e7.2 vm1-os", "group vm1 has 2 volumes: vm1-os, vm1-data")
	expect("group create vm1 vm1-logs", "[exit 5]")
	expect("group create other vm1-os", "clade group remove vm1 vm1-os", "[exit 8]")
	expect("group remove vm1 vm1-logs", "[exit 6]")
	expect("group rm vm1", "[exit 2]") // it could mean remove or delete
	expect("group show vm2", "clade group list", "[exit 6]")
	expect("group schedule vm1 --when-full wait", "needs a schedule", "[exit 4]")
	expect("volume list", "GROUP")
	expect("volume list --filter group=vm1 --json", `"group": "vm1"`)
	expect("volume show vm1-os", "group       vm1")

	expect("group snapshot vm1", "[exit 2]")
	expect("group snapshot vm1@a --json", `"complete": true`, `"volume": "vm1-data"`, `"size_bytes": 8388608`)
	expect("group snapshot vm1 a", "[exit 5]")
	expect("group snapshots --json", `"kind": "manual"`)
	expect("snapshot list vm1-os", "group vm1")
	expect("snapshot delete vm1-os@a --yes", "clade group delete-snapshot vm1@a", "[exit")
	expect("snapshot rollback vm1-os@a --yes", "clade group rollback vm1@a", "[exit")
	expect("volume delete vm1-os --yes", "clade group delete-snapshot vm1@a", "[exit 4]")
	expect("group rollback a", "Write GROUP@NAME", "[exit 6]")
	expect("group rollback vm1@a", "vm1-os, vm1-data", "not confirmed", "[exit 4]")
	expect("group delete vm1", "group snapshots (1)", "not confirmed", "[exit 4]")
	expect("group rollback vm1@a --yes --json", `"undo": "before-rollback-`)
	expect("group snapshots vm1", "undo")

	expect("group clone vm1@a vm1", "[exit 5]")
	expect("volume create vm2-data --size 4MiB --thin")
	expect("group clone vm1@a vm2", "vm2-data", "[exit 5]")
	expect("volume show vm2-os", "[exit 4]") // all clones or none
	expect("volume delete vm2-data --yes")
	expect("events", "group snapshot vm1 a", "group rollback vm1@a", "group create vm1")

	expect("volume rename vm1-logs data")
	expect("group add vm1 data")
	expect("group snapshot vm1 b")
	expect("group clone vm1@b vm2", "vm2-vm1-os, vm2-vm1-data, vm2-data")
	expect("group delete vm2 --yes")
	expect("volume delete vm2-vm1-os vm2-vm1-data vm2-data --yes")
	expect("group remove vm1 data")
	expect("group rollback vm1@b --dry-run", "warning: Volume data", "clade group add vm1 data")
	expect("group delete-snapshot vm1@b --yes")
	expect("volume rename data vm1-logs")

	expect("group add vm1 vm1-logs")
	expect("group schedule vm1 --daily 1", "keeps 1 daily")
	expect("volume show vm1-logs", "vm1, which keeps 1 daily")
	s.await("n1", "group snapshots vm1", "scheduled")
	expect("volume delete vm1-logs --yes", "become incomplete")
	s.await("n1", "status", "incomplete group snapshots")
	s.await("n1", "status", "vm1    healthy")
	expect("group show vm1", "vm1-os, vm1-data\n")
	expect("group delete vm1 --yes", "its volumes are kept")
}

func groupsOverCSI(s sites) {
	t, ctx, conn := s.t, s.t.Context(), s.plugin("n1")
	controller, groups := spec.NewControllerClient(conn), spec.NewGroupControllerClient(conn)
	ends := func(want codes.Code, what string, err error) {
		t.Helper()
		if status.Code(err) != want {
			t.Fatalf("%s: want %s, got %v", what, want, err)
		}
	}
	volumes, err := controller.ListVolumes(ctx, &spec.ListVolumesRequest{})
	ends(codes.OK, "list", err)
	system, data := volumes.GetEntries()[0].GetVolume().GetVolumeId(), volumes.GetEntries()[1].GetVolume().GetVolumeId()
	take := func(name string, sources ...string) (*spec.VolumeGroupSnapshot, error) {
		req := &spec.CreateVolumeGroupSnapshotRequest{Name: name, SourceVolumeIds: sources}
		out, err := groups.CreateVolumeGroupSnapshot(ctx, req)
		return out.GetGroupSnapshot(), err
	}
	ends(codes.InvalidArgument, "no name", errorOf(take("", system)))
	ends(codes.InvalidArgument, "no volumes", errorOf(take("a")))
	ends(codes.NotFound, "an unknown volume", errorOf(take("a", system, "none")))
	taken, err := take("a", system, data)
	ends(codes.OK, "create", err)
	id, members := taken.GetGroupSnapshotId(), taken.GetSnapshots()
	again, err := take("a", data, system)
	if err != nil || again.GetGroupSnapshotId() != id || len(members) != 2 || !taken.GetReadyToUse() {
		t.Fatalf("created %v, and then %v: %v", taken, again, err)
	}
	ends(codes.AlreadyExists, "other volumes", errorOf(take("a", system)))
	s.expect("n1", "group snapshots", "@csi-a")

	ids := []string{members[1].GetSnapshotId(), members[0].GetSnapshotId()}
	member, err := controller.GetSnapshot(ctx, &spec.GetSnapshotRequest{SnapshotId: ids[0]})
	if x := member.GetSnapshot(); err != nil || x.GetGroupSnapshotId() != id || x.GetSourceVolumeId() != data {
		t.Fatalf("a member: %v: %v", x, err)
	}
	ends(codes.InvalidArgument, "deleting a member",
		errorOf(controller.DeleteSnapshot(ctx, &spec.DeleteSnapshotRequest{SnapshotId: ids[0]})))
	ends(codes.AlreadyExists, "a snapshot with its name",
		errorOf(controller.CreateSnapshot(ctx, &spec.CreateSnapshotRequest{Name: "a", SourceVolumeId: data})))
	ends(codes.FailedPrecondition, "deleting a source",
		errorOf(controller.DeleteVolume(ctx, &spec.DeleteVolumeRequest{VolumeId: data})))
	remove := func(id string, members ...string) error {
		req := &spec.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: id, SnapshotIds: members}
		return errorOf(groups.DeleteVolumeGroupSnapshot(ctx, req))
	}
	get := func() error {
		req := &spec.GetVolumeGroupSnapshotRequest{GroupSnapshotId: id, SnapshotIds: ids}
		return errorOf(groups.GetVolumeGroupSnapshot(ctx, req))
	}
	for _, mode := range []string{"copy", "linked"} {
		restored, err := controller.CreateVolume(ctx, restoreRequest(ids[0], mode))
		ends(codes.OK, mode, err)
		if mode == "linked" {
			ends(codes.FailedPrecondition, "deleting the origin of a clone", remove(id, ids...))
		}
		req := &spec.DeleteVolumeRequest{VolumeId: restored.GetVolume().GetVolumeId()}
		if mode == "copy" {
			s.expect("n1", "snapshot create csi-copy keep")
			ends(codes.FailedPrecondition, "with a manual snapshot", errorOf(controller.DeleteVolume(ctx, req)))
			s.expect("n1", "snapshot delete --yes csi-copy@keep")
		}
		ends(codes.OK, "deleting the "+mode+" volume", errorOf(controller.DeleteVolume(ctx, req)))
	}
	ends(codes.InvalidArgument, "other members", remove(id, ids[0]))
	ends(codes.OK, "a name is no id", remove("csi-a"))
	ends(codes.OK, "get", get())
	ends(codes.OK, "delete", remove(id, ids...))
	ends(codes.OK, "delete again", remove(id, ids...))
	ends(codes.NotFound, "get after delete", get())
}

func restoreRequest(snapshot, clone string) *spec.CreateVolumeRequest {
	return &spec.CreateVolumeRequest{Name: clone, Parameters: map[string]string{"clone": clone},
		VolumeContentSource: &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{
			Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: snapshot}}},
		VolumeCapabilities: []*spec.VolumeCapability{{
			AccessType: &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}},
			AccessMode: &spec.VolumeCapability_AccessMode{Mode: spec.VolumeCapability_AccessMode_SINGLE_NODE_WRITER}}}}
}

func errorOf[T any](_ T, err error) error { return err }

var groupStages = []stage{
	{at: "n1", prepare: running("n1", "volume create os --size 4MiB --thin", "volume create data --size 4MiB --thin",
		"group create vm os", "group snapshot vm old", "group add vm data",
		"group snapshot vm a", "group snapshot vm b", "snapshot export data@b --slot 8"), actions: []action{
		refused("group rollback vm@old --yes", "POST /v1/group-snapshots/vm@old/rollback"), // it lacks data
		accepted("group rollback vm@a --yes", "POST /v1/group-snapshots/vm@a/rollback"),
		refused("", "POST /v1/volumes/os/snapshots/a/rollback"),
		refused("", "DELETE /v1/volumes/os/snapshots/a"),
		refused("", "DELETE /v1/volumes/os"),
		refused("group delete-snapshot vm@b --yes", "DELETE /v1/group-snapshots/vm@b"), // a member is exported
		accepted("group delete-snapshot vm@a --yes", "DELETE /v1/group-snapshots/vm@a"),
		refused("group delete vm --yes", "DELETE /v1/groups/vm"),
	}},
	{at: "n1", prepare: running("n1", "snapshot unexport e7.8"), actions: []action{
		accepted("group remove vm data", ""),
		refused("group schedule vm --hourly 5000", ""),
		refused("group schedule vm --when-full wait", ""),
		accepted("group schedule vm --off", ""),
		refused("", "DELETE /v1/groups/vm"), // it has manual group snapshots
		accepted("group delete vm --yes", "DELETE /v1/groups/vm?delete_snapshots=true"),
		accepted("", "DELETE /v1/volumes/os"),
	}},
}
