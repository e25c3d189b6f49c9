//go:build linux

package vms

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/cluster/api"
	"clade/cluster/vm"
	"clade/integration/wait"
)

func TestLoginsTakeTurnsButAStuckOneBlocksNone(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	inTurn := func(ctx context.Context, connect func() error) error {
		return (&vm.Host{Root: root}).InTurn(ctx, connect)
	}
	guests := 2*runtime.NumCPU() + 1
	var all errgroup.Group
	var begun sync.WaitGroup
	var running atomic.Int32
	begun.Add(guests)
	stuck := func() error { running.Add(1); begun.Done(); begun.Wait(); return nil }
	for range guests - 1 {
		all.Go(func() error { return inTurn(t.Context(), stuck) })
	}
	wait.Until(t, "all turns are taken", func() bool { return int(running.Load()) == guests-1 })
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	expectError(t, inTurn(impatient, func() error { return nil }), "another process")
	check(t, errors.Join(inTurn(t.Context(), stuck), all.Wait()))
}

func TestGuestsOnFullDisks(t *testing.T) {
	t.Parallel()
	site := newSiteOf(t, "lab", 1, 64<<20)
	s, a, b := site.proxmox()
	s.AddStorage()
	site.create("root")
	disk := s.alloc(s.A, 100, nil)
	check(t, a.Write(s.activate(s.A, disk), "old"))
	s.snapshot(s.A, disk, "first")
	check(t, a.Write(s.A.Path(disk), "new"))
	template := s.A.Call("create_base", storeID, scfg, s.alloc(s.A, 101, nil))
	greedy := fmt.Sprint(s.A.Call("alloc_image", storeID, scfg, 102, "raw", nil, 1<<20))
	device := a.at(s.activate(s.A, greedy))
	ctx, stop := context.WithCancel(t.Context())
	var filling sync.WaitGroup
	filling.Go(func() {
		data := bytes.Repeat([]byte{1}, 1<<16)
		for at := uint64(0); device.Write(ctx, at, data) == nil; {
			at += uint64(len(data))
		}
	})
	wait.Until(t, "writes wait for space", func() bool { return s.volume(greedy).Condition == "full" })

	status, err := s.A.Try("status", storeID, scfg)
	check(t, err)
	expect(t, "the free space, and active", []any{status[1], status[3]}, "[0 1]")
	before := s.A.List(nil)
	refused(t, s.A, "not enough space", "alloc_image", storeID, scfg, 103, "raw", nil, diskKiB)
	refused(t, s.A, "not enough space", "clone_image", scfg, storeID, template, 103)
	refused(t, s.A, "not enough space", "activate_volume", storeID, scfg, disk, "first")
	expect(t, "the list", s.A.List(nil), before)
	check(t, errors.Join(b.hook("web", "prepare", "root"), a.hook("web", "migrate", "root"),
		a.hook("web", "prepare", "root"), b.hook("web", "release"), a.hook("web", "release")))
	expect(t, "the data on another host", b.Read(s.activate(s.B, disk)), "new")
	s.step(s.B, nil, "volume_snapshot_rollback", scfg, storeID, disk, "first")
	expect(t, "the data after a rollback", b.Read(s.activate(s.B, disk)), "old")
	s.step(s.B, nil, "volume_snapshot_delete", scfg, storeID, disk, "first")

	stop()
	filling.Wait()
	s.free(s.A, greedy)
	check(t, b.Write(s.B.Path(disk), "works again"))
}

func newPeers(t *testing.T) (prod, dr *site) {
	prod, dr = newSite(t), newSiteOf(t, "dr", 1, 1<<30)
	invitation, err := prod.Replication().Invite(t.Context(), api.InvitationSpec{})
	check(t, err)
	_, err = dr.Replication().AddPeer(t.Context(), api.PeerSpec{Token: invitation.Token, CapacityBytes: 1 << 29,
		Slots: &api.SlotRange{First: 20, Last: 29}})
	check(t, err)
	return prod, dr
}

func (s *site) replicate(volume string) {
	s.t.Helper()
	_, err := s.Replication().Start(s.t.Context(), volume, api.ReplicationSpec{Peer: "dr"})
	check(s.t, err)
	_, err = s.Replication().Sync(s.t.Context(), volume)
	check(s.t, err)
}

func TestGuestsSwitchOverToAnotherSite(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	prod, dr := newPeers(t)
	here, a, _ := prod.proxmox()
	there, b, _ := dr.proxmox()
	here.AddStorage()
	there.AddStorage()

	disk := here.alloc(here.A, 100, nil)
	name := here.volume(disk).Name
	check(t, a.Write(here.activate(here.A, disk), "old"))
	here.snapshot(here.A, disk, "first")
	check(t, a.Write(here.A.Path(disk), "new"))
	prod.replicate(name)
	here.step(here.A, nil, "volume_snapshot_rollback", scfg, storeID, disk, "first")
	here.step(here.A, nil, "volume_resize", scfg, storeID, disk, 16<<20, 0)

	expectReplica := func(p *Plugin, h *host) {
		wait.Until(t, "the replica is listed", func() bool { return len(p.List(100)) == 1 })
		refused(t, p, "is a replica", "activate_volume", storeID, scfg, disk)
		refused(t, p, "is a replica", "volume_resize", scfg, storeID, disk, 32<<20, 0)
		refused(t, p, "is a replica", "rename_volume", scfg, storeID, disk, 101, nil)
		refused(t, p, "is a replica", "create_base", storeID, scfg, disk)
		refused(t, p, "is a replica", "free_image", storeID, scfg, disk)
		expectError(t, h.hook("web", "prepare", name), "clade replication promote")
		p.Call("deactivate_volume", storeID, scfg, disk)
		expect(t, "the host keeps", h.Leftovers(), "[]")
	}
	expectReplica(there.A, b)

	here.activate(here.A, disk)
	_, err := prod.Replication().Demote(ctx, name, api.DemoteOptions{})
	expectError(t, err, "may still be in use")
	here.deactivate(here.A, disk)
	_, err = prod.Replication().Demote(ctx, name, api.DemoteOptions{})
	check(t, err)
	_, err = dr.Replication().Promote(ctx, name, api.PromoteOptions{})
	check(t, err)
	link := there.activate(there.A, disk)
	expect(t, "the data and the size", []any{b.Read(link), b.Size(link)}, []any{"old", 16 << 20})
	expectReplica(here.A, a)

	refused(t, there.A, "has no snapshot", "volume_rollback_is_possible", scfg, storeID, disk, "first")
	there.A.Call("volume_snapshot_delete", scfg, storeID, disk, "first")
	there.free(there.A, disk)
	there.ExpectNothingLeft()
}

func TestGuestsFailOverAndBack(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	prod, dr := newPeers(t)
	here, a, _ := prod.proxmox()
	there, b, _ := dr.proxmox()
	here.AddStorage()
	there.AddStorage()
	h1, h2, h3 := prod.newHost("h1"), dr.newHost("h2"), dr.newHost("h3")
	prod.create("root")
	const root = "/dev/clade/root"
	disk := here.alloc(here.A, 100, nil)
	link, volumes := here.activate(here.A, disk), []string{"root", here.volume(disk).Name}
	each := func(do func(volume string) (*api.Result, error)) {
		t.Helper()
		for _, volume := range volumes {
			wait.NoError(t, func() error { _, err := do(volume); return err })
		}
	}
	check(t, h1.hook("web", "prepare", "root"))
	check(t, errors.Join(a.Write(link, "replicated"), h1.Write(root, "replicated")))
	here.snapshot(here.A, disk, "first")
	prod.replicate(volumes[0])
	prod.replicate(volumes[1])

	prod.nodes[0].Stop()
	a.reboot()
	h1.reboot()
	each(func(v string) (*api.Result, error) {
		return dr.Replication().Promote(ctx, v, api.PromoteOptions{Force: true, Schedule: true})
	})
	there.activate(there.A, disk)
	check(t, errors.Join(h2.hook("web", "prepare", "root"), h3.hook("web", "migrate", "root"),
		h3.hook("web", "prepare", "root"), h2.hook("web", "release")))
	expectError(t, h2.hook("web", "prepare", "root"), "locked by host h3")
	expect(t, "the data after the failover", []string{b.Read(link), h3.Read(root)}, "[replicated replicated]")
	check(t, errors.Join(b.Write(link, "on dr"), h3.Write(root, "on dr")))

	prod.start("n1")
	h1.patience = time.Minute
	check(t, h1.hook("web", "prepare", "root")) // autostart, in the split brain
	here.activate(here.A, disk)
	check(t, errors.Join(a.Write(link, "diverged"), h1.Write(root, "diverged"), h1.hook("web", "release")))
	here.deactivate(here.A, disk)
	each(func(v string) (*api.Result, error) { return prod.Replication().Resync(ctx, v, api.DemoteOptions{}) })
	expectError(t, h1.hook("web", "prepare", "root"), "is a replica")
	refused(t, here.A, "is a replica", "volume_snapshot_rollback", scfg, storeID, disk, "first")

	each(func(v string) (*api.Result, error) { return dr.Replication().Sync(ctx, v) })
	there.deactivate(there.A, disk)
	check(t, h3.hook("web", "release"))
	each(func(v string) (*api.Result, error) { return dr.Replication().Demote(ctx, v, api.DemoteOptions{}) })
	each(func(v string) (*api.Result, error) { return prod.Replication().Promote(ctx, v, api.PromoteOptions{}) })
	check(t, h1.hook("web", "prepare", "root"))
	expect(t, "the data after the failback", []string{a.Read(here.activate(here.A, disk)), h1.Read(root)},
		"[on dr on dr]")
	here.step(here.A, nil, "volume_snapshot_rollback", scfg, storeID, disk, "first")
	expect(t, "the snapshot from before the disaster", a.Read(here.activate(here.A, disk)), "replicated")
}

func TestGuestsWithoutAQuorum(t *testing.T) {
	t.Parallel()
	site := newSiteOf(t, "lab", 3, 64<<20)
	s, a, _ := site.proxmox()
	s.AddStorage()
	site.create("root")
	site.create("late")
	h1, h2 := site.newHost("h1"), site.newHost("h2")
	running, stopped := s.alloc(s.A, 100, nil), s.alloc(s.A, 101, nil)
	check(t, errors.Join(a.Write(s.activate(s.A, running), "precious"), h1.hook("web", "prepare", "root")))
	s.activate(s.A, stopped)

	wait.Until(t, "all nodes vote", func() bool {
		status, err := site.nodes[0].Status(t.Context())
		return err == nil && len(status.Voters) == 3
	})
	site.nodes[1].Stop()
	site.nodes[2].Stop()
	status, err := s.A.Try("status", storeID, scfg)
	check(t, err)
	expect(t, "the status", status, "[0 0 0 0]")
	h2.patience = 5 * time.Minute
	var start, release errgroup.Group
	start.Go(func() error { return h2.hook("db", "prepare", "late") })
	release.Go(func() error { return h1.hook("web", "release") })
	refused(t, s.A, "quorum", "deactivate_volume", storeID, scfg, stopped)
	expectError(t, release.Wait(), "quorum")

	site.start("n2")
	site.start("n3")
	check(t, start.Wait())
	check(t, h2.Write("/dev/clade/late", "started"))
	wait.Until(t, "the stopped guest's disk is detached", func() bool {
		s.A.Call("status", storeID, scfg)
		return len(s.volume(stopped).Hosts) == 0
	})
	expect(t, "the running guest's data", a.Read(s.A.Path(running)), "precious")
	check(t, errors.Join(h1.hook("web", "prepare", "root"), h1.hook("web", "release")))
	expect(t, "what is left", fmt.Sprint(site.volume("root").Hosts, h1.Leftovers()), "[] []")
}
