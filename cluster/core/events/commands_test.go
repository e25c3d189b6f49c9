package events

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"clade/cluster/api"
	"clade/membership"
	"clade/raid"
)

// command is a change of the state, and the events that it should cause.
type command struct {
	before func(*house) // prepares the state without events; may be nil
	change func(*house)
	result membership.Result
	want   string // one line for each event
}

// apply starts with volume e7.1 on node 1.
func (c command) apply(t *testing.T) []api.Event {
	t.Helper()
	h := newHouse()
	h.create(1, 1)
	for i := range h.state.Disks {
		d := &h.state.Disks[i]
		d.UUID, d.Label, d.State = membership.UUID{byte(d.ID)}, "sda", membership.DiskOK
	}
	if c.before != nil {
		c.before(h)
	}
	h.diff.Reset(&h.state)
	c.change(h)
	events := h.diff.Applied(&h.state, &c.result)
	var lines []string
	ids := map[string]bool{}
	for _, e := range events {
		lines = append(lines, fmt.Sprintf("%s %s: %s", e.Severity, e.By, e.Message))
		ids[e.ID] = true
	}
	if got := strings.Join(lines, "\n"); got != c.want || len(ids) != len(events) {
		t.Fatalf("%d IDs for the events:\n%s\nwant:\n%s", len(ids), got, c.want)
	}
	return events
}

func applyEach(t *testing.T, commands map[string]command) {
	t.Helper()
	for name, c := range commands {
		t.Run(name, func(t *testing.T) { c.apply(t) })
	}
}

// volume returns a change that replaces e7.1, as each command does.
func volume(edit func(*membership.Volume)) func(*house) {
	return func(h *house) {
		h.change(1, func(*raid.Volume) {})
		edit(h.state.Volumes[0])
	}
}

func noChange(*house) {}

func TestEventsOfNodes(t *testing.T) {
	applyEach(t, map[string]command{
		"it joins": {change: func(h *house) {
			h.state.Nodes = append(h.state.Nodes, membership.Node{ID: 4, Name: "n4"})
		}, want: "info operator: n4 joined the cluster"},
		"it first boots": {before: func(h *house) { h.state.Nodes[2].Term, h.state.Nodes[2].Held = 0, false },
			change: func(h *house) { h.begin(3) }},
		"it takes the term after its death": {before: func(h *house) { h.end(3) },
			change: func(h *house) { h.state.Nodes[2].Held = true }, want: "info clade: n3 is up again"},
		"it restarts unnoticed": {change: func(h *house) { h.begin(3) },
			want: "warning clade: n3 went down some time before this restart\ninfo clade: n3 is up again"},
		"it is removed": {change: func(h *house) { h.state.Nodes = h.state.Nodes[:2] },
			want: "info operator: n3 left the cluster"},
	})
}

func TestANodeThatGoesDownListsOnlyTheVolumesThatItServed(t *testing.T) {
	events := command{before: func(h *house) {
		h.create(2, 3)
		h.create(3, 3)
		h.change(3, func(v *raid.Volume) { v.Released = v.Epoch })
	}, change: func(h *house) { h.end(3) }, want: "warning clade: n3 went down"}.apply(t)
	if got := events[0].Addresses; !slices.Equal(got, []string{"e7.2"}) {
		t.Errorf("it lists %q", got)
	}
}

func TestEventsOfDisks(t *testing.T) {
	disk := func(edit func(*membership.Disk)) func(*house) { return func(h *house) { edit(&h.state.Disks[0]) } }
	class := func(c membership.DiskClass) func(*house) { return disk(func(d *membership.Disk) { d.Class = c }) }
	failed := disk(func(d *membership.Disk) { d.State = membership.DiskFailed })
	lost := disk(func(d *membership.Disk) { d.State, d.Rebuilding = membership.DiskFailed, true })
	resized := disk(func(d *membership.Disk) { d.CapacityMiB++ })
	spare := membership.Result{Type: "use_spare"}
	applyEach(t, map[string]command{
		"it is added": {change: func(h *house) {
			h.state.Disks = append(h.state.Disks, membership.Disk{ID: 4, Node: 1, Label: "sdb"})
		}, want: "info operator: disk 4 of n1 (sdb) was added"},
		"it is removed": {change: func(h *house) { h.state.Disks = h.state.Disks[:2] },
			want: "info operator: disk 3 of n3 (sda) was removed"},
		"it is replaced": {change: disk(func(d *membership.Disk) { d.UUID[1]++ }),
			want: "info operator: disk 1 of n1 (sda) replaced the previous disk 1"},
		"a spare replaces it": {change: func(h *house) {
			h.state.Disks[0].UUID, h.state.Disks[0].Former = h.state.Disks[2].UUID, 3
			h.state.Disks = h.state.Disks[:2]
		}, result: spare,
			want: "warning clade: disk 1 of n1 (sda) is the spare disk 3, which replaced a disk that did not return"},
		"two fail": {change: func(h *house) {
			failed(h)
			h.state.Disks[1].State = membership.DiskFailed
		}, want: "warning clade: disk 1 of n1 (sda) is failed\nwarning clade: disk 2 of n2 (sda) is failed"},
		"it returns": {before: failed, change: disk(func(d *membership.Disk) { d.State = membership.DiskOK }),
			want: "info clade: disk 1 of n1 (sda) is in use again"},
		"its rebuild begins": {before: failed, change: lost,
			want: "warning clade: disk 1 of n1 (sda) is lost, and is being rebuilt on other disks"},
		"its rebuild continues":  {before: lost, change: resized},
		"it grows":               {before: class(membership.ClassHDD), change: resized},
		"its class is first set": {change: class(membership.ClassSSD)},
		"its class is changed": {before: class(membership.ClassHDD), change: class(membership.ClassSSD),
			want: "info operator: disk 1 of n1 (sda) changed its class from hdd to ssd"},
	})
}

func TestEventsOfBackups(t *testing.T) {
	series := func(id string, failures int) func(*house) {
		return func(h *house) {
			x := &membership.Series{ID: id}
			x.Repository, x.Vol, x.Failures, x.Error = "vault", 1, failures, "timeout"
			h.state.Backups().Series = []*membership.Series{x}
		}
	}
	begin, end := membership.Result{Type: "backup_begin"}, membership.Result{Type: "backup_end"}
	const about = "warning clade: the backup of e7.1 (vol1) to vault "
	applyEach(t, map[string]command{
		"a series is created":            {change: series("a", 0)},
		"a run succeeds":                 {series("a", 0), series("a", 0), end, ""},
		"a run fails":                    {series("a", 0), series("a", 1), end, about + "has failed: timeout"},
		"the run after a failure begins": {series("a", 1), series("a", 1), begin, ""},
		"the series has diverged": {series("a", 0), series("b", 0), begin, about + "starts over in a new series: " +
			"series a has lost its newest manifest, or has runs that this cluster has not made. " +
			"Earlier backups may be lost; see: clade backup list"},
	})
}

func TestEventsOfShelves(t *testing.T) {
	further := func(ready bool) func(*house) {
		return func(h *house) { h.state.Shelves.Further = []membership.Shelf{{Number: 8, Ready: ready}} }
	}
	rejected := func(h *house) { h.state.Shelves.Rejected = []membership.ShelfSearch{{Number: 8, Conflict: "in use"}} }
	applyEach(t, map[string]command{
		"it is being claimed": {before: further(false), change: noChange},
		"it becomes ready":    {before: further(false), change: further(true), want: "info clade: shelf 8 was added"},
		"it has been ready":   {before: further(true), change: noChange},
		"it is rejected":      {change: rejected, want: "warning clade: shelf 8 was not added: in use"},
	})
}

func TestEventsOfDeletions(t *testing.T) {
	trashed := volume(func(v *membership.Volume) { v.Name, v.Trash = "vol1-deleted", &membership.Trash{Name: "vol1"} })
	gone := func(h *house) { h.state.Volumes = nil }
	applyEach(t, map[string]command{
		"it is deleted":     {change: gone, want: "info operator: e7.1 (vol1) was deleted"},
		"the command fails": {change: gone, result: membership.Result{Err: membership.ErrInUse}},
		"it enters the trash": {change: trashed,
			want: "info operator: e7.1 (vol1) was deleted, and is in the trash as vol1-deleted"},
		"it changes in the trash": {before: trashed, change: trashed},
		"it is undeleted": {before: trashed,
			change: volume(func(v *membership.Volume) { v.Name, v.Trash = "vol1", nil }),
			want:   "info operator: e7.1 (vol1) was undeleted"},
		"it expires": {before: trashed, change: gone,
			want: "info clade: e7.1 (vol1-deleted) has left the trash, and is permanently deleted"},
	})
}

func TestEventsOfForksAndRewinds(t *testing.T) {
	forked := volume(func(v *membership.Volume) { v.Data.Fork = raid.Fork{Disk: 2, Epoch: 1} })
	rewound := volume(func(v *membership.Volume) { v.Data.Fork, v.Data.Rewinds = raid.Fork{}, 1 })
	applyEach(t, map[string]command{
		"a fork is found": {change: forked,
			want: "error clade: e7.1 (vol1) is stopped: it was served from older data than disk 2 holds"},
		"it stays forked": {before: forked, change: forked},
		"the fork is resolved": {before: forked, change: rewound, want: "warning clade: e7.1 (vol1) has returned to " +
			"its original history on disks 1, 2 and 3; hosts that had it open must unmount it"},
		"an operator rewinds it": {change: rewound,
			want: "warning operator: e7.1 (vol1) was rewound to the old data on disks 1, 2 and 3"},
	})
}

func TestWhoHasCausedAHandoff(t *testing.T) {
	owner := func(id raid.NodeID) func(*house) {
		return volume(func(v *membership.Volume) { v.Data.Owner, v.Data.Epoch, v.Data.Active = id, 2, false })
	}
	const handoff = ": e7.1 (vol1) was handed off from n1 to n2"
	applyEach(t, map[string]command{
		"the owner has released it": {before: volume(func(v *membership.Volume) { v.Data.Released = 1 }),
			change: owner(2), want: "info clade" + handoff},
		"an operator has placed it": {before: volume(func(v *membership.Volume) { v.Placed = 2 }),
			change: owner(2), want: "info operator" + handoff},
		"the owner is drained": {before: func(h *house) { h.state.Nodes[0].Draining = true },
			change: owner(2), want: "info operator" + handoff},
		"the owner has since been removed": {before: func(h *house) {
			h.change(1, func(v *raid.Volume) { v.Released = 1 })
			h.state.Nodes = h.state.Nodes[1:]
		}, change: owner(2), want: "info clade: e7.1 (vol1) was handed off from number 1 to n2"},
		"it is left without an owner": {change: owner(0)},
	})
}

func TestAVolumeIsServedOnlyOnceItsOwnerIsActive(t *testing.T) {
	h := newHouse()
	h.create(1, 1)
	h.step(1)
	h.serve(1, 2)
	h.change(1, func(v *raid.Volume) { v.Active = false })
	h.step(1)
	h.has(t, "serving")
}

func TestEventsOfPlannedMigrations(t *testing.T) {
	planned := func(generation uint64, why membership.MoveReason) func(*house) {
		return volume(func(v *membership.Volume) { v.Planned = &membership.Migration{Gen: generation, Why: why} })
	}
	swapped := func(active bool, dests ...raid.DestShard) func(*house) {
		return volume(func(v *membership.Volume) { v.Data.Swapped, v.Data.Active, v.Data.Dests = true, active, dests })
	}
	evacuation := planned(1, membership.MoveEvacuate)
	applyEach(t, map[string]command{
		"the plan is unchanged": {before: evacuation, change: evacuation},
		"it is planned again": {before: evacuation, change: planned(2, membership.MoveEvacuate),
			want: "info operator: e7.1 (vol1) started a migration to evacuate a disk"},
		"the plan is dropped": {before: evacuation, change: volume(func(v *membership.Volume) { v.Planned = nil }),
			want: "info clade: e7.1 (vol1) cancelled a migration to evacuate a disk"},
		"the cutover is running": {before: swapped(true, raid.DestShard{}), change: swapped(true, raid.DestShard{})},
		"the cutover is undone": {before: swapped(false, raid.DestShard{}), change: swapped(false),
			want: "info clade: e7.1 (vol1) cancelled a migration of shards"},
	})
}

func TestEventsOfRestores(t *testing.T) {
	restore := func(ended bool, failure string) func(*house) {
		return func(h *house) {
			x := membership.BackupRestore{ID: 1, Repository: "vault", Volume: "db", Name: "copy"}
			x.Ended, x.Error = ended, failure
			h.state.Backups().Restores = []membership.BackupRestore{x}
		}
	}
	running, progress := restore(false, ""), membership.Result{Type: "restore_progress"}
	const about = " clade: the restore of db from vault as copy has "
	applyEach(t, map[string]command{
		"it continues":     {running, running, progress, ""},
		"it succeeds":      {running, restore(true, ""), progress, "info" + about + "finished"},
		"it fails":         {running, restore(true, "timeout"), progress, "warning" + about + "failed: timeout"},
		"it failed before": {restore(true, "timeout"), restore(true, "timeout"), progress, ""},
	})
}
