package front

import (
	"slices"
	"testing"

	"clade/aoe"
	"clade/cluster/core/hostio"
	"clade/membership"
	"clade/raid"
)

// If too few disks accept metadata backups, a response waits for all that do.
func TestAResponseWaitsForEnoughMetadataBackups(t *testing.T) {
	for _, x := range []struct {
		name   string
		copies Copies
		index  uint64
		fail   int
		want   bool
	}{
		{"no backups are written", Copies{}, 7, 1, true},
		{"two current backups", Copies{Disks: 3, UpTo: []uint64{9, 7, 3}}, 7, 1, true},
		{"one current backup", Copies{Disks: 3, UpTo: []uint64{9, 6, 3}}, 7, 1, false},
		{"no disk may fail", Copies{Disks: 3, UpTo: []uint64{9, 6, 3}}, 7, 0, true},
		{"the only disk is current", Copies{Disks: 1, UpTo: []uint64{9}}, 7, 2, true},
		{"a disk has not reported", Copies{Disks: 2, UpTo: []uint64{9}}, 7, 2, false},
	} {
		if got := x.copies.over(0, backupWait{x.index, x.fail, 1}); got != x.want {
			t.Errorf("%s: over = %v, want %v", x.name, got, x.want)
		}
	}
	c := Copies{Disks: 2, UpTo: []uint64{3, 3}}
	told := 0
	for range 2 { // the first answer waits in vain, later ones do not wait
		c.After(second, 7, 1, func() { told++ })
		w := backupWait{7, 1, second + backupWaitMaxNs}
		if !c.over(second+backupWaitMaxNs, w) || !c.Late(3*second, 0) {
			t.Fatal("it waits forever")
		}
	}
	if told != 1 {
		t.Errorf("%d answers have not waited", told)
	}
	if c.UpTo = []uint64{8, 8}; c.Late(4*second, 0) {
		t.Error("the disks have caught up")
	}
}

func TestBackupsCountOnlyInTwoRacks(t *testing.T) {
	c := Copies{Disks: 3, UpTo: []uint64{9, 9, 3}, Racks: map[raid.NodeID]uint64{1: 9, 3: 3}}
	if c.over(0, backupWait{7, 1, 1}) {
		t.Error("both backups are in one rack")
	}
	if !c.over(0, backupWait{3, 1, 1}) || !c.over(0, backupWait{7, 0, 1}) || !c.Know(7, 1) {
		t.Error("it waits although both racks have a backup, no disk may fail, or the wait has no time limit")
	}
}

func TestWhichChangesAreBackedUpImmediately(t *testing.T) {
	type edit = func(*membership.Volume)
	nothing := func(*membership.Volume) {}
	pool := func(sizeBytes uint64) edit {
		return func(c *membership.Volume) { c.Pool = &membership.Pool{SizeBytes: sizeBytes} }
	}
	addExtent := func(c *membership.Volume) { c.Data.Extents = slices.Repeat(c.Data.Extents, 2) }
	growth := func(gen, index uint64) edit {
		return func(c *membership.Volume) { c.Growth = &membership.Growth{Gen: gen, Index: index} }
	}
	migration := func(gen uint64) edit {
		return func(c *membership.Volume) { c.Planned = &membership.Migration{Gen: gen} }
	}
	hosts := []aoe.MAC{aoeHost}
	served := newNode(t).v.Conf
	for name, c := range map[string]struct {
		before, change edit
		want           bool
	}{
		"a new name":                     {nothing, func(c *membership.Volume) { c.Name = "new" }, false},
		"a config string":                {nothing, func(c *membership.Volume) { c.Control.Mutation++ }, true},
		"a mask":                         {nothing, func(c *membership.Volume) { c.Control.Mask = hosts }, true},
		"a reservation":                  {nothing, func(c *membership.Volume) { c.Control.Reserved = hosts }, true},
		"an attach":                      {nothing, func(c *membership.Volume) { c.Access.LetIn++ }, true},
		"a grown thick volume":           {nothing, addExtent, true},
		"a grown thin volume":            {pool(4096), pool(8192), true},
		"an unchanged thin volume":       {pool(4096), nothing, false},
		"a pool's new part":              {pool(4096), addExtent, false},
		"a volume that was never served": {func(c *membership.Volume) { c.Data.LastActive = 0 }, nothing, false},
		"the plan for such a part":       {nothing, growth(1, 5), true},
		"the same plan":                  {growth(1, 5), nothing, false},
		"the next plan":                  {growth(1, 5), growth(2, 6), true},
		"the plan of another growth":     {nothing, growth(1, 0), false},
		"a planned migration":            {nothing, migration(1), true},
		"the same migration":             {migration(1), nothing, false},
		"the next migration":             {migration(1), migration(2), true},
	} {
		fr := newEmptyNode(t).fr
		before := edited(served, c.before)
		after := edited(before, c.change)
		v := fr.Add(before)
		fr.Change(v, before, true)
		fr.Wants.Done()
		fr.Change(v, after, false)
		if fr.Wants.Copies != c.want {
			t.Errorf("%s: a backup is requested: %v", name, fr.Wants.Copies)
		}
		restarted := newEmptyNode(t).fr
		restarted.Change(restarted.Add(after), after, true)
		if restarted.Wants.Copies != (after.Data.LastActive == 0) {
			t.Errorf("%s: a node that starts requests a backup: %v", name, restarted.Wants.Copies)
		}
	}
}

// A recovery from older backups would not know the volume, and its data would be lost.
func TestANewVolumeIsServedOnlyOnceItIsBackedUp(t *testing.T) {
	n := newEmptyNode(t)
	n.delayBackups()
	n.v = n.create(1)
	n.moveTo(n.v, 1)
	n.run(20 * ms)
	write, identify, command := n.send(n.write(0, 1, 1)), n.send(n.identify()), n.submit(Request{Op: OpFlush})
	for range earlyEachMax {
		n.send(n.read(0))
	}
	n.run(20 * ms)
	if n.outcome(identify) != silence || n.fr.Stats.Writes > 0 || n.result(command).Status != hostio.Dropped {
		t.Errorf("before the backup: IDENTIFY has %s, %+v", n.outcome(identify), n.fr.Stats)
	}
	if got := n.fr.Stats.DropClosed; got != 2 {
		t.Errorf("%d requests are dropped, want the command and one read too many", got)
	}
	n.delayBackups()
	n.run(60 * ms)
	n.expect("the write", write, success)
	n.expect("IDENTIFY", identify, success)
}

func TestHostsLearnOfAGrowthOnlyOnceItIsBackedUp(t *testing.T) {
	n := newNode(t, thin)
	n.run(3 * second)
	n.delayBackups()
	before := n.v.Conf.SizeBytes()
	n.change(func(c *membership.Volume) { c.Control.Mutation++ })
	settingsIndex := n.State.Applied
	n.change(func(c *membership.Volume) {
		c.Pool = new(*c.Pool)
		c.Pool.SizeBytes *= 2
	})
	query := n.send(n.query())
	n.fr.Copies.UpTo[0] = settingsIndex
	n.run(100 * ms)
	n.expect("a query, when only earlier settings are backed up", query, silence)
	early := n.v.BackedUpBytes()
	n.delayBackups()
	n.run(100 * ms)
	if early != before || n.v.BackedUpBytes() != 2*before {
		t.Errorf("the size is %d before the backup, and %d after it", early, n.v.BackedUpBytes())
	}
}

func TestOnlyAnswersThatShowNewSettingsWaitForTheirBackup(t *testing.T) {
	n := newNode(t)
	n.delayBackups()
	n.change(func(c *membership.Volume) { c.Control.Mutation++ })
	query, identify := n.send(n.query()), n.send(n.identify())
	n.run(backupWaitMaxNs / 2)
	n.expect("a query", query, silence)
	n.expect("IDENTIFY", identify, success)
	n.run(backupWaitMaxNs)
	n.expect("a query, after the disks have written no backup for long", query, success)
	if c := &n.fr.Copies; !c.Late(n.fr.now, 100*ms) || c.Late(n.fr.now, 10*second) {
		t.Error("the status does not say since when the backups are late")
	}
}
