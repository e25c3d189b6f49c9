package vms

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/cluster/client"
	"clade/integration/wait"
)

// Proxmox is two hosts, A and B, on which a test makes the calls that Proxmox VE would make.
type Proxmox struct {
	T           testing.TB
	A, B        *Plugin
	Cluster     *client.Client
	Interrupter *Interrupter
}

const diskKiB = 4096

// Play adds the storage, and plays every sequence. None may leave anything behind.
func (s *Proxmox) Play() {
	s.AddStorage()
	for _, sequence := range []func(){s.neverDeactivated, s.migration, s.recovery, s.containerBackup,
		s.renameWhileActive, s.templates, s.savedMemory} {
		sequence()
		s.ExpectNothingLeft()
	}
}

// AddStorage is 'pvesm add'.
func (s *Proxmox) AddStorage() {
	s.setOnline(1)
	s.step(s.A, nil, "on_add_hook", storeID, scfg)
	expect(s.T, "the prefix", s.A.Properties["clade-prefix"], "lab-vm")
	s.B.Properties = s.A.Properties
}

func (s *Proxmox) setOnline(a int) {
	for _, p := range []*Plugin{s.A, s.B} {
		p.SetMembers(fmt.Sprintf(`{"nodename": %q, "cluster": {"name": "lab", "quorate": 1},
			"nodelist": {%q: {"online": %d}, %q: {"online": 1}}}`, p.Name, s.A.Name, a, s.B.Name))
	}
}

// step interrupts a method at its first change, then at its second, and so on, until it completes.
// undo, if any, is how Proxmox's user cleans up after a failed creation.
func (s *Proxmox) step(p *Plugin, undo func(), method string, args ...any) any {
	s.T.Helper()
	for n := 1; ; n++ {
		var result []any
		var err error
		if !s.Interrupter.During(n, p.Kill, func() { result, err = p.Try(method, args...) }) {
			if err != nil {
				s.T.Fatalf("%s: %s%v, attempt %d: %v", p.Name, method, args, n, err)
			}
			s.T.Logf("%s: %s%v = %v, after %d interruptions", p.Name, method, args, result, n-1)
			return first(result)
		}
		if undo != nil {
			undo()
		}
	}
}

// freeNew returns a function that frees the disks which a guest gets after this call.
func (s *Proxmox) freeNew(p *Plugin, vmid int) func() {
	before := p.List(vmid)
	return func() {
		for _, id := range p.List(vmid) {
			if !slices.Contains(before, id) {
				p.Call("free_image", storeID, scfg, strings.TrimPrefix(id, storeID+":"))
			}
		}
	}
}

func (s *Proxmox) alloc(p *Plugin, vmid int, name any) string {
	s.T.Helper()
	return fmt.Sprint(s.step(p, s.freeNew(p, vmid), "alloc_image", storeID, scfg, vmid, "raw", name, diskKiB))
}

func (s *Proxmox) clone(p *Plugin, template string, vmid int) string {
	s.T.Helper()
	return fmt.Sprint(s.step(p, s.freeNew(p, vmid), "clone_image", scfg, storeID, template, vmid))
}

// activate returns the link.
func (s *Proxmox) activate(p *Plugin, disk string, snapshot ...any) string {
	s.T.Helper()
	s.step(p, nil, "activate_volume", append([]any{storeID, scfg, disk}, snapshot...)...)
	return p.Path(disk, snapshot...)
}

func (s *Proxmox) deactivate(p *Plugin, disk string, snapshot ...any) {
	s.T.Helper()
	s.step(p, nil, "deactivate_volume", append([]any{storeID, scfg, disk}, snapshot...)...)
}

func (s *Proxmox) snapshot(p *Plugin, disk, name string) {
	s.T.Helper()
	undo := func() { p.Call("volume_snapshot_delete", scfg, storeID, disk, name) }
	s.step(p, undo, "volume_snapshot", scfg, storeID, disk, name)
}

func (s *Proxmox) free(p *Plugin, disks ...string) {
	s.T.Helper()
	for _, disk := range disks {
		s.step(p, nil, "free_image", storeID, scfg, disk)
	}
}

func (s *Proxmox) volume(disk string) *api.Volume {
	s.T.Helper()
	check(s.T, s.Cluster.Sync(s.T.Context()))
	v, err := s.Cluster.Volume(s.T.Context(), "lab-vm."+disk)
	check(s.T, err)
	return v
}

func (s *Proxmox) snapshots(disk string) (names []string) {
	s.T.Helper()
	snapshots, err := s.Cluster.Snapshots(s.T.Context(), s.volume(disk).Name)
	check(s.T, err)
	for _, x := range snapshots {
		names = append(names, x.Name)
	}
	return names
}

// ExpectNothingLeft lets each host poll its status, as pvestatd does.
func (s *Proxmox) ExpectNothingLeft() {
	s.T.Helper()
	volumes, err := s.Cluster.Volumes(s.T.Context())
	check(s.T, err)
	if len(volumes) > 0 {
		s.T.Fatalf("the cluster still has volumes, such as %s", volumes[0].Name)
	}
	for _, p := range []*Plugin{s.A, s.B} {
		poll := func() []string { p.Call("status", storeID, scfg); return p.Leftovers() }
		wait.For(s.T, p.Name+" has dropped everything", poll, func(left []string) bool { return len(left) == 0 })
	}
}

func (s *Proxmox) neverDeactivated() {
	disk := s.alloc(s.A, 100, nil)
	expect(s.T, "the name", disk, "vm-100-disk-0")
	expect(s.T, "the access", s.volume(disk).Access, api.AccessNobody)
	link := s.activate(s.A, disk)
	check(s.T, s.A.Write(link, "one"))
	s.A.Call("activate_volume", storeID, scfg, disk)
	expect(s.T, "the data", s.A.Read(link), "one")
	expect(s.T, "the result", s.step(s.A, nil, "volume_resize", scfg, storeID, disk, 16<<20, 1), float64(16<<20))
	expect(s.T, "the device's size", s.A.Size(link), 16<<20)
	s.free(s.B, disk)
}

func (s *Proxmox) migration() {
	disk := s.alloc(s.A, 101, nil)
	link := s.activate(s.A, disk)
	s.activate(s.B, disk)
	check(s.T, s.A.Write(link, "aborted"))
	s.deactivate(s.B, disk)
	expect(s.T, "the hosts after an abort", s.volume(disk).Hosts, []string{s.A.Name})

	s.activate(s.B, disk)
	check(s.T, s.A.Write(link, "before"))
	expect(s.T, "the destination reads", s.B.Read(link), "before")
	s.deactivate(s.A, disk)
	expect(s.T, "the hosts", s.volume(disk).Hosts, []string{s.B.Name})
	expect(s.T, "the source keeps", s.A.Leftovers(), "[]")
	check(s.T, s.B.Write(link, "after"))
	s.free(s.B, disk)
}

// recovery is HA. A host is detached only if it is both offline and disconnected.
func (s *Proxmox) recovery() {
	disk := s.alloc(s.A, 102, nil)
	link := s.activate(s.A, disk)
	check(s.T, s.A.Write(link, "old"))
	s.snapshot(s.A, disk, "first")
	check(s.T, s.A.Write(link, "new"))
	both := []string{s.A.Name, s.B.Name}
	s.setOnline(0)
	s.activate(s.B, disk)
	expect(s.T, "the hosts, with A offline but connected", s.volume(disk).Hosts, both)

	s.setOnline(1)
	s.A.SetCutOff(true)
	wait.Until(s.T, "A has no path", func() bool { return len(s.volume(disk).NVMe[0].Paths) == 0 })
	s.B.Call("activate_volume", storeID, scfg, disk)
	expect(s.T, "the hosts, with A disconnected but online", s.volume(disk).Hosts, both)
	s.setOnline(0)
	s.activate(s.B, disk)
	expect(s.T, "the hosts, with A dead", s.volume(disk).Hosts, []string{s.B.Name})
	expect(s.T, "the recovered data", s.B.Read(link), "new")

	s.deactivate(s.B, disk)
	s.step(s.B, nil, "volume_snapshot_rollback", scfg, storeID, disk, "first")
	expect(s.T, "the snapshots", s.snapshots(disk), "[pve.first]")
	s.A.SetCutOff(false)
	s.setOnline(1)
	s.activate(s.A, disk)
	expect(s.T, "the data after the rollback", s.A.Read(link), "old")
	s.free(s.A, disk)
}

func (s *Proxmox) containerBackup() {
	disk := s.alloc(s.A, 103, nil)
	link := s.activate(s.A, disk)
	for _, text := range []string{"monday", "tuesday"} {
		check(s.T, s.A.Write(link, text))
		s.snapshot(s.A, disk, "vzdump")
		check(s.T, s.A.Write(link, "later"))
		view := s.activate(s.A, disk, "vzdump")
		expect(s.T, "the snapshot's data", s.A.Read(view), text)
		expect(s.T, "a write to the snapshot fails", s.A.Write(view, "changed") != nil, true)
		expect(s.T, "the list", s.A.List(nil), "[vm:vm-103-disk-0]")
		s.step(s.A, nil, "volume_snapshot_delete", scfg, storeID, disk, "vzdump")
		expect(s.T, "the snapshots", s.snapshots(disk), "[]")
	}
	s.snapshot(s.A, disk, "kept") // a full clone of a snapshot deactivates it, unless the guest runs
	s.activate(s.B, disk, "kept")
	s.deactivate(s.B, disk, "kept")
	expect(s.T, "the clones", s.volume(disk).Clones, "[]")
	s.activate(s.B, disk, "kept")
	s.free(s.A, disk)
}

func (s *Proxmox) renameWhileActive() {
	disk := s.alloc(s.A, 104, nil)
	link := s.activate(s.A, disk)
	s.activate(s.B, disk)
	check(s.T, s.A.Write(link, "moved"))
	expect(s.T, "the new ID", s.step(s.A, nil, "rename_volume", scfg, storeID, disk, 105, nil), "vm:vm-105-disk-0")
	expect(s.T, "the next disk", s.alloc(s.A, 104, nil), disk)
	for _, p := range []*Plugin{s.A, s.B} {
		expect(s.T, "the new disk's data", p.Read(s.activate(p, disk)), "")
		expect(s.T, "the renamed disk's data", p.Read(s.activate(p, "vm-105-disk-0")), "moved")
		expect(s.T, "the new disk's data afterwards", p.Read(link), "")
	}
	s.free(s.B, disk, "vm-105-disk-0")
}

func (s *Proxmox) templates() {
	disk := s.alloc(s.A, 106, nil)
	check(s.T, s.A.Write(s.activate(s.A, disk), "golden"))
	expect(s.T, "the template", s.step(s.A, nil, "create_base", storeID, scfg, disk), "base-106-disk-0")
	clone := s.clone(s.B, "base-106-disk-0", 107)
	expect(s.T, "the list", s.A.List(nil), "[vm:base-106-disk-0 vm:base-106-disk-0/vm-107-disk-0]")
	expect(s.T, "the clone's data", s.B.Read(s.activate(s.B, clone)), "golden")
	_, err := s.A.Try("free_image", storeID, scfg, "base-106-disk-0")
	expect(s.T, "a template with a clone is kept", err != nil, true)

	expect(s.T, "the second template", s.step(s.B, nil, "create_base", storeID, scfg, clone), "base-107-disk-0")
	second := s.clone(s.A, "base-107-disk-0", 108)
	wait.Until(s.T, "the second template is flattened", func() bool {
		return len(s.volume("base-106-disk-0").Clones) == 0
	})
	s.free(s.A, "base-106-disk-0")
	expect(s.T, "the second clone's data", s.A.Read(s.activate(s.A, second)), "golden")
	s.free(s.A, second, "base-107-disk-0")
}

// savedMemory has the longest names that Proxmox makes, which differ only at their ends.
func (s *Proxmox) savedMemory() {
	long := "vm-999999999-state-" + strings.Repeat("s", 39)
	s.alloc(s.A, 999999999, long+"1")
	s.alloc(s.A, 999999999, long+"2")
	expect(s.T, "the list", s.B.List(999999999), []string{"vm:" + long + "1", "vm:" + long + "2"})
	check(s.T, s.A.Write(s.activate(s.A, long+"1"), "memory"))
	s.deactivate(s.A, long+"1")
	expect(s.T, "the data", s.B.Read(s.activate(s.B, long+"1")), "memory")
	s.free(s.B, long+"1", long+"2")
}
