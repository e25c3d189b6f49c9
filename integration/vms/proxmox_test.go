//go:build linux

package vms

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"clade/cluster/api"
	"clade/integration/wait"
)

func newProxmox(t *testing.T) (_ *Proxmox, a, b *host) {
	t.Parallel()
	return newSite(t).proxmox()
}

func (s *site) proxmox() (_ *Proxmox, a, b *host) {
	a, b = s.newHost("pve1"), s.newHost("pve2")
	return &Proxmox{T: s.t, A: a.plugin(15), B: b.plugin(15), Cluster: s.Client, Interrupter: s.interrupter}, a, b
}

func refused(t *testing.T, p *Plugin, reason, method string, args ...any) {
	t.Helper()
	_, err := p.Try(method, args...)
	expectError(t, err, reason)
}

func expectError(t *testing.T, err error, reason string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), reason) {
		t.Fatalf("want an error with %q, got: %v", reason, err)
	}
}

func TestProxmoxSequences(t *testing.T) {
	s, _, _ := newProxmox(t)
	s.Play()
	settings, err := s.Cluster.Settings().Get(t.Context())
	check(t, err)
	expect(t, "automatic shelves", settings.AutoShelves, "on")
}

func TestProxmoxTouchesOnlyItsOwnVolumes(t *testing.T) {
	s, _, _ := newProxmox(t)
	s.AddStorage()
	for name, labels := range map[string]map[string]string{
		"lab-vm.vm-100-disk-0": nil,
		"lab-vm.vm-100-disk-1": {"proxmox": "other"},
		"restored-copy":        {"proxmox": "lab-vm", "proxmox-name": "vm-100-disk-2"},
	} {
		_, err := s.Cluster.CreateVolume(t.Context(), api.VolumeSpec{Name: name, SizeBytes: 1 << 20, Labels: labels})
		check(t, err)
	}
	expect(t, "the list", s.A.List(nil), "[]")
	refused(t, s.A, "does not belong", "activate_volume", storeID, scfg, "vm-100-disk-0")
	refused(t, s.A, "already", "alloc_image", storeID, scfg, 100, "raw", "vm-100-disk-0", 1024)
	s.free(s.A, "vm-100-disk-0", "vm-100-disk-1", "vm-100-disk-2")
	volumes, err := s.Cluster.Volumes(t.Context())
	check(t, err)
	expect(t, "the number of volumes", len(volumes), 3)
	expect(t, "the first free name", s.alloc(s.A, 100, nil), "vm-100-disk-2")

	refused(t, s.A, "already", "alloc_image", storeID, scfg, 100, "raw", "vm-100-disk-2", diskKiB)
	refused(t, s.A, "does not begin with vm-101-", "alloc_image", storeID, scfg, 101, "raw", "vm-100-x", 1024)
	refused(t, s.A, "not a disk name", "alloc_image", storeID, scfg, 100, "raw", "vm-100-a b", 1024)
	refused(t, s.A, "not a disk name", "activate_volume", storeID, scfg, "../vm-100-disk-2")
	refused(t, s.A, "a snapshot is named", "activate_volume", storeID, scfg, "vm-100-disk-2", "../x")
	refused(t, s.A, "format raw", "alloc_image", storeID, scfg, 100, "qcow2", nil, 1024)
	refused(t, s.A, "only a template", "clone_image", scfg, storeID, "vm-100-disk-2", 101)
	for _, kib := range []int{128, 528} { // EFI variables, whose size a restore compares
		disk := s.A.Call("alloc_image", storeID, scfg, 100, "raw", nil, kib)
		expect(t, "the size", s.A.Call("volume_size_info", scfg, storeID, disk), kib<<10)
	}
}

func TestProxmoxIgnoresOtherSnapshots(t *testing.T) {
	s, _, _ := newProxmox(t)
	s.AddStorage()
	disk := s.alloc(s.A, 100, nil)
	name := s.volume(disk).Name
	s.snapshot(s.A, disk, "mine")
	refused(t, s.A, "already has a snapshot", "volume_snapshot", scfg, storeID, disk, "mine")
	undone, err := s.Cluster.Rollback(t.Context(), name, "pve.mine", api.RollbackOptions{})
	check(t, err)
	_, err = s.Cluster.SetSchedule(t.Context(), name, api.Schedule{Hourly: 2})
	check(t, err)
	all := wait.For(t, "the schedule has run", func() []string { return s.snapshots(disk) },
		func(names []string) bool { return len(names) >= 3 })
	scheduled := all[2]

	s.step(s.A, nil, "volume_snapshot_delete", scfg, storeID, disk, scheduled)
	refused(t, s.A, "has no snapshot", "volume_snapshot_rollback", scfg, storeID, disk, scheduled)
	s.snapshot(s.A, disk, scheduled)
	s.step(s.A, nil, "volume_snapshot_rollback", scfg, storeID, disk, "mine")
	var left []string
	for _, x := range s.snapshots(disk) {
		if x == scheduled || !strings.HasPrefix(x, "auto-") { // a new hour may have begun
			left = append(left, x)
		}
	}
	expect(t, "the snapshots", left, []string{"pve.mine", undone.UndoSnapshot, scheduled, "pve." + scheduled})
	refused(t, s.A, "which Proxmox did not take", "free_image", storeID, scfg, disk)
	_, err = s.Cluster.DeleteSnapshot(t.Context(), name, undone.UndoSnapshot, api.ActionOptions{})
	check(t, err)
	s.free(s.A, disk)
	s.ExpectNothingLeft()
}

func TestProxmoxDeletesWhatAScheduleForAllVolumesCovers(t *testing.T) {
	s, _, _ := newProxmox(t)
	s.AddStorage()
	_, err := s.Cluster.Settings().Update(t.Context(), api.Settings{TrashPeriod: "7d"})
	check(t, err)
	rule := api.SnapshotRule{All: true, Schedule: api.Schedule{Hourly: 2, Monthly: 1}}
	_, err = s.Cluster.SetSnapshotRule(t.Context(), rule, api.ActionOptions{})
	check(t, err)
	awaitSnapshot := func(disk string) {
		wait.Until(t, "the schedule has run", func() bool { return len(s.snapshots(disk)) > 0 })
	}
	disk := s.alloc(s.A, 100, nil)
	awaitSnapshot(disk)
	template := fmt.Sprint(s.A.Call("create_base", storeID, scfg, disk))
	clone := s.clone(s.A, template, 101)
	awaitSnapshot("vm-101-disk-0")
	s.snapshot(s.A, clone, "vzdump")
	s.activate(s.A, clone, "vzdump")
	s.free(s.A, clone, template)
	s.ExpectNothingLeft()
}

func TestProxmoxKeepsAnOperatorsUndoSnapshot(t *testing.T) {
	s, _, _ := newProxmox(t)
	s.AddStorage()
	disk := s.alloc(s.A, 100, nil)
	s.snapshot(s.A, disk, "first")
	s.activate(s.A, disk)
	want := []string{"pve.first"}
	operatorRollsBack := func() {
		result, err := s.Cluster.Rollback(t.Context(), "lab-vm."+disk, "pve.first", api.RollbackOptions{})
		check(t, err)
		want = append(want, result.UndoSnapshot)
	}
	s.step(s.A, operatorRollsBack, "volume_snapshot_rollback", scfg, storeID, disk, "first")
	expect(t, "the snapshots", s.snapshots(disk), want)
}

func TestProxmoxTasksRunTwiceSimultaneously(t *testing.T) {
	s, _, _ := newProxmox(t)
	s.AddStorage()
	twice := func(method string, args ...any) (results []string) {
		var other []any
		var err error
		var task sync.WaitGroup
		task.Go(func() { other, err = s.B.Try(method, args...) })
		own := s.A.Call(method, args...)
		task.Wait()
		check(t, err)
		return slices.Sorted(slices.Values([]string{fmt.Sprint(own), fmt.Sprint(first(other))}))
	}
	disks := twice("alloc_image", storeID, scfg, 100, "raw", nil, diskKiB)
	expect(t, "the disks", disks, "[vm-100-disk-0 vm-100-disk-1]")
	s.snapshot(s.A, disks[0], "first")
	twice("activate_volume", storeID, scfg, disks[0])
	twice("activate_volume", storeID, scfg, disks[0], "first")
	twice("volume_resize", scfg, storeID, disks[0], 16<<20, 1)
	twice("deactivate_volume", storeID, scfg, disks[0])
	twice("volume_snapshot_delete", scfg, storeID, disks[0], "first")
	for _, disk := range disks {
		twice("free_image", storeID, scfg, disk)
	}
	s.ExpectNothingLeft()
}

func TestProxmoxDisksInAGroup(t *testing.T) {
	s, a, _ := newProxmox(t)
	s.AddStorage()
	disk, second := s.alloc(s.A, 100, nil), s.alloc(s.A, 100, nil)
	groups := s.Cluster.Groups()
	members := []string{"lab-vm." + disk, "lab-vm." + second}
	_, err := groups.Create(t.Context(), api.GroupSpec{Name: "g", Volumes: members})
	check(t, err)
	check(t, a.Write(s.activate(s.A, disk), "old"))
	s.snapshot(s.A, disk, "first")
	check(t, a.Write(s.activate(s.A, disk), "new"))
	_, err = groups.CreateSnapshot(t.Context(), api.GroupSnapshotSpec{Group: "g", Name: "both"})
	check(t, err)
	s.step(s.A, nil, "volume_snapshot_rollback", scfg, storeID, disk, "first")
	expect(t, "the data", a.Read(s.activate(s.A, disk)), "old")
	refused(t, s.A, "clade group delete-snapshot g@both", "free_image", storeID, scfg, disk)
	check(t, a.Write(s.A.Path(disk), "still works"))
}

func TestProxmoxKeepsADiskThatIsNeeded(t *testing.T) {
	s, a, _ := newProxmox(t)
	s.AddStorage()
	disk := s.alloc(s.A, 100, nil)
	s.snapshot(s.A, disk, "first")
	link := s.activate(s.A, disk)
	a.at(link).open = true
	expect(t, "a rollback is possible", s.A.Call("volume_rollback_is_possible", scfg, storeID, disk, "first"), 1)
	refused(t, s.A, "has no snapshot", "volume_rollback_is_possible", scfg, storeID, disk, "second")
	refused(t, s.A, "is open", "volume_snapshot_rollback", scfg, storeID, disk, "first")
	refused(t, s.A, "is open", "free_image", storeID, scfg, disk)
	refused(t, s.A, "is open", "create_base", storeID, scfg, disk)
	s.deactivate(s.A, disk)
	_, err := s.Cluster.UpdateVolume(t.Context(), s.volume(disk).Name, api.VolumeUpdate{Protected: new(true)})
	check(t, err)
	refused(t, s.B, "protect", "free_image", storeID, scfg, disk)
	check(t, a.Write(link, "still works"))

	a.reboot()
	wait.Until(t, "the host has no path", func() bool { return len(s.volume(disk).NVMe[0].Paths) == 0 })
	s.deactivate(s.A, disk)
	expect(t, "the hosts", s.volume(disk).Hosts, "[]")
}

func TestProxmoxKeepsTheDiskOfAnotherHostsGuest(t *testing.T) {
	s, a, b := newProxmox(t)
	s.AddStorage()
	for _, h := range []*host{a, b} {
		check(t, os.WriteFile(h.root+"/etc/pve/.vmlist", []byte(`{"ids": {"100": {"node": "pve1"}}}`), 0o600))
	}
	disk, unused := s.alloc(s.A, 100, nil), s.alloc(s.A, 100, nil)
	link := s.activate(s.A, disk)
	s.activate(s.B, disk)
	wait.Until(t, "the host has a path", func() bool { return len(s.volume(disk).NVMe[0].Paths) > 0 })
	refused(t, s.B, "Run the command on pve1", "free_image", storeID, scfg, disk)
	check(t, a.Write(link, "still works"))
	s.activate(s.B, unused)
	s.free(s.B, unused)
	s.free(s.A, disk)
	s.ExpectNothingLeft()
}

func TestProxmoxWithoutTheAPI(t *testing.T) {
	s, a, _ := newProxmox(t)
	s.AddStorage()
	disk, renamed := s.alloc(s.A, 100, nil), s.alloc(s.A, 100, nil)
	s.activate(s.A, disk)
	s.activate(s.A, renamed)
	s.B.Call("rename_volume", scfg, storeID, renamed, 101, nil)
	status, err := s.A.Try("status", storeID, scfg)
	check(t, err)
	expect(t, "active", status[3], 1)

	a.setAPI(false)
	status, err = s.A.Try("status", storeID, scfg)
	check(t, err)
	expect(t, "the status", status, "[0 0 0 0]")
	s.A.Call("activate_volume", storeID, scfg, disk)
	refused(t, s.A, "does not answer", "activate_volume", storeID, scfg, renamed)
	check(t, s.Cluster.Detach(t.Context(), s.volume(disk).Name, "pve1", api.DetachOptions{}))
	refused(t, s.A, "does not answer", "activate_volume", storeID, scfg, disk)
}

func TestProxmoxGetsADiskBackFromTheTrash(t *testing.T) {
	s, a, _ := newProxmox(t)
	s.AddStorage()
	disk := s.alloc(s.A, 100, nil)
	_, err := s.Cluster.Settings().Update(t.Context(), api.Settings{TrashPeriod: "7d"})
	check(t, err)
	check(t, a.Write(s.activate(s.A, disk), "precious"))
	s.snapshot(s.A, disk, "first")
	s.activate(s.B, disk, "first")
	s.activate(s.B, disk)
	s.free(s.A, disk, s.alloc(s.A, 100, "vm-100-fleece-0"))
	expect(t, "the list", s.A.List(nil), "[]")
	s.ExpectNothingLeft()
	trash, err := s.Cluster.FindVolumes(t.Context(), api.ListOptions{Trash: true})
	check(t, err)
	expect(t, "the number of volumes in the trash", len(trash), 1)

	_, err = s.Cluster.UndeleteVolume(t.Context(), "lab-vm."+disk, api.UndeleteSpec{}, api.ActionOptions{})
	check(t, err)
	expect(t, "the list", s.A.List(100), "[vm:vm-100-disk-0]")
	expect(t, "the data", a.Read(s.activate(s.A, disk)), "precious")

	s.free(s.A, disk)
	expect(t, "a name in the trash is free", s.A.Call("alloc_image", storeID, scfg, 100, "raw", nil, diskKiB), disk)
	expect(t, "the new disk's data", a.Read(s.activate(s.A, disk)), "")
}

func TestProxmoxImportChoosesAFreeName(t *testing.T) {
	s, a, _ := newProxmox(t)
	s.AddStorage()
	stream := a.root + "/stream"
	check(t, os.WriteFile(stream, append([]byte{0, 16, 0, 0, 0, 0, 0, 0}, make([]byte, 4096)...), 0o600))
	args := []any{scfg, storeID, "<" + stream, "base-100-disk-0", "raw+size", nil, nil, 0}
	expect(t, "the first import", s.A.Call("volume_import", args...), "vm:base-100-disk-0")
	refused(t, s.A, "already exists", "volume_import", args...)
	expect(t, "the second import", s.A.Call("volume_import", append(args, 1)...), "vm:base-100-disk-1")
	check(t, os.Truncate(stream, 1000))
	refused(t, s.A, "ends early", "volume_import", append(args, 1)...)
	expect(t, "the list", s.A.List(nil), "[vm:base-100-disk-0 vm:base-100-disk-1]")
}

func TestProxmoxKeepsTheTokenPrivate(t *testing.T) {
	s, a, _ := newProxmox(t)
	stored := func() string { return a.Sh("cd etc/pve; for f in $(find . -type f -perm 600); do cat $f; done") }
	s.A.Call("on_add_hook", storeID, scfg, "clade-token", "first")
	expect(t, "the properties", s.A.Properties, "map[clade-prefix:pve-vm]")
	s.A.Call("on_update_hook_full", storeID, scfg, map[string]any{}, nil, map[string]any{})
	expect(t, "the token", stored(), "first\n")
	s.A.Call("on_update_hook_full", storeID, scfg, map[string]any{}, nil, map[string]any{"clade-token": "second"})
	expect(t, "the token", stored(), "second\n")
	s.A.Call("on_delete_hook", storeID, scfg)
	expect(t, "the token", stored(), "")

	s.A.Properties["clade-layout"] = "nonsense"
	refused(t, s.A, "nonsense", "on_add_hook", storeID, scfg, "clade-token", "third")
	expect(t, "the token", stored(), "")
}
