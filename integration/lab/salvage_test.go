package lab

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/integration/wait"
)

// These drills cut the power while more than m disks ignore flushes (docs/dev/power-cuts.md).

var threeNodes = []string{"n1", "n2", "n3"}

// keepUsing demands that writes and deletions destroy nothing further.
func (d *salvageDrill) keepUsing() {
	d.rewriteLost()
	for _, v := range d.volumes {
		if names := slices.Sorted(maps.Keys(v.snapshots)); len(names) > 1 {
			d.run("%s", v.deletion(names[0]))
		}
	}
	time.Sleep(durableAfter + time.Second)
	for _, v := range d.volumes {
		d.write(v, d.someBlocks(300))
	}
	d.checkAll(false)
}

func TestDrillOfASalvageDuringUpkeep(t *testing.T) {
	slowRestoreTest(t)
	d := newSalvageDrill(newSite(t, newLab(t, salvageSpec()), 1))
	thick, thin := d.age(d.create("vol1", "")), d.age(d.create("thin", "--thin"))
	copying, linking := d.age(d.create("copying", "--thin")), d.age(d.create("linking", "--thin"))
	rolled, first, plain := d.age(d.create("rolled", "--thin")), d.create("first", ""), d.create("plain", "")
	clone, flattened := d.age(d.clone(thick, "s7", "clone")), d.clone(thin, "s7", "flattened")
	plain.keepsOld = true
	independent := d.clone(copying, "s5", "independent")
	d.run("volume flatten independent")
	d.run("%s", copying.deletion("s5"))
	independent.parent = nil
	d.run("group create pair vol1 thin")
	d.run("group schedule pair --hourly 2")
	d.run("snapshot schedule copying --hourly 2")
	d.run("volume defragment linking --no-wait")
	d.run("%s", thick.deletion("s3"))
	time.Sleep(durableAfter - time.Second) // so that the lost seconds have the end of that work

	for n := range salvageBlocks {
		rolled.doubtful[n] = !bytes.Equal(blockOf(rolled.want, n), blockOf(rolled.snapshots["s3"].want, n))
	}
	d.salvage(powerCut{nodes: threeNodes[1:], share: 0.5,
		written: []*modelVolume{thick, thin, copying, linking, first, plain, clone, flattened, independent},
		commands: []string{thin.deletion("s3"), "volume defragment copying",
			"snapshot rollback rolled@s3 --yes --force",
			"snapshot create first new", "group snapshot pair new", "volume flatten flattened",
			"snapshot create linking new"}})
	if o := d.status("independent").Origin; o.State != report.OriginIndependent {
		t.Errorf("a flattened clone needs its deleted origin again: %+v", o)
	}
	d.keepUsing()

	for _, v := range d.volumes {
		if to := v.snapshots["s7"]; to != nil {
			d.run("snapshot rollback %s@s7 --yes --force", v.name)
			v.want, v.lost = bytes.Clone(to.want), to.lost
		}
	}
	d.checkAll(false)
	d.rewriteLost()
	for _, v := range slices.Clone(d.volumes) { // status advises this copy while unused blocks are lost
		if d.status(v.name).HasLostData() && v != plain {
			copied := d.expect(v.name+"-copy", &v.modelImage)
			d.run("volume clone %s %s --slot %d --flatten", v.name, copied.name, copied.slot)
			d.await("the flatten", func(*NodeStatus) bool {
				return d.status(copied.name).Origin.State == report.OriginIndependent
			})
			d.check(copied.name, copied.slot, &copied.modelImage, false)
			d.run("volume scrub %s", copied.name)
			break
		}
	}
}

// The power fails again during the salvage, and once more after it. The disks are full.
func TestDrillOfASalvageThatIsInterrupted(t *testing.T) {
	slowRestoreTest(t)
	spec := salvageSpec()
	spec.DiskBytes /= 2
	d := newSalvageDrill(newSite(t, newLab(t, spec), 1))
	d.age(d.create("vol1", ""))
	d.age(d.create("thin", "--thin"))
	d.create("plain", "").keepsOld = true
	time.Sleep(durableAfter)
	for mebibytes := 256; mebibytes >= 2; mebibytes /= 2 {
		_ = d.command("volume create filler%d --size %[1]dMiB", mebibytes).Run() // if it fits
	}
	time.Sleep(durableAfter)

	d.cut(powerCut{nodes: threeNodes, share: 0.9, written: d.volumes})
	must(t, d.l.Do(FaultRestart, AllNodes))
	wait.Until(t, "the advice to salvage", func() bool {
		said, _ := d.command("status").CombinedOutput()
		return strings.Contains(string(said), "--old-data")
	})
	time.Sleep(durableAfter)
	force := d.command("volume force --all --old-data --confirm all")
	must(t, force.Start())
	time.Sleep(time.Second) // the owners wait 3 s for other disks
	d.salvage(powerCut{nodes: threeNodes, share: 0.5})
	_ = force.Wait() // the power cut may have ended it

	for _, v := range d.await("the fillers", func(*NodeStatus) bool { return true }).Volumes {
		if strings.HasPrefix(v.Name, "filler") {
			d.run("volume delete %s --yes", v.Name)
		}
	}
	d.keepUsing()
	time.Sleep(durableAfter)
	d.salvage(powerCut{nodes: threeNodes, share: 0.9, written: d.volumes})
	d.keepUsing()
}

func TestDrillOfASalvageWithoutANode(t *testing.T) {
	slowRestoreTest(t)
	d := newSalvageDrill(newSite(t, newLab(t, salvageSpec()), 1))
	d.age(d.create("vol1", ""))
	d.age(d.create("thin", "--thin"))
	d.create("plain", "")
	time.Sleep(durableAfter)

	d.cut(powerCut{nodes: threeNodes[:2], share: 0.9, written: d.volumes})
	must(t, d.l.Do(FaultRestart, "n1"))
	must(t, d.l.Do(FaultRestart, "n2"))
	d.followAdvice()
	d.checkAll(true)
	must(t, d.l.Do(FaultRestart, "n3"))
	d.await("the resync", func(s *NodeStatus) bool {
		return !slices.ContainsFunc(d.volumes, func(v *modelVolume) bool { return len(d.status(v.name).Stale) > 0 })
	})
	d.checkAll(false)
}

func TestDrillOfASalvageAtEachSite(t *testing.T) {
	slowRestoreTest(t)
	near, far := pairedSites(t, salvageSpec())
	prod, dr := newSalvageDrill(near), newSalvageDrill(far)
	prod.addRepository()
	single := prod.age(prod.create("vol1", ""))
	all := []*modelVolume{single, prod.age(prod.create("a", "--thin")), prod.create("b", "--thin"),
		prod.clone(single, "s7", "clone")}
	prod.run("group create pair a b")
	var syncs, backups []string
	for _, source := range []string{"vol1", "--group pair", "clone"} {
		prod.run("replication start %s --to dr --every 1h", source)
		syncs, backups = append(syncs, "replication sync "+source), append(backups, "backup create "+source)
	}
	replicaOf := func(v *modelVolume) *report.VolumeStatus {
		return dr.status(prod.status(v.name).Replication.PeerVolume)
	}
	checkCopies := func() {
		if len(prod.volumes) < len(all) {
			t.Fatal("a volume has lost its whole block map, so it cannot be copied")
		}
		for _, command := range slices.Concat(syncs, backups) {
			prod.run("%s", command)
		}
		for _, v := range all {
			dr.slot = uint8(replicaOf(v).Slot)
			point := dr.awaitLink("a point", func(x *api.Replication) bool { return x.CurrentPoint != "" }).CurrentPoint
			dr.run("volume attach %d --everybody", dr.slot)
			dr.run("snapshot export %d@%s --slot 99", dr.slot, point)
			dr.check("the replica of "+v.name, 99, &modelImage{want: v.want}, false)
			dr.run("snapshot unexport 99")
			prod.checkBackup(v)
		}
	}
	changeAll := func() {
		for _, v := range all {
			prod.write(v, prod.someBlocks(200))
		}
		time.Sleep(durableAfter)
	}
	checkCopies()

	changeAll()
	prod.salvage(powerCut{nodes: threeNodes[1:], share: 0.7, written: all,
		commands: slices.Concat(syncs, backups, []string{single.deletion("s3")})})
	prod.keepUsing()
	checkCopies()

	changeAll()
	for _, command := range syncs {
		cmd := prod.command("%s", command)
		time.AfterFunc(lostWindow/3, func() { _ = cmd.Run() })
	}
	dr.salvage(powerCut{nodes: threeNodes, share: 0.5})
	for _, v := range all {
		replica := replicaOf(v)
		if replica != nil && strings.Contains(replica.Replication.Message, "block map is lost") {
			dr.follow(replica.Title() + " cannot continue")
			prod.follow("no longer replicated")
		}
	}
	checkCopies()
	prod.run("replication verify --peer dr")
	restored := prod.expect("restored", &single.modelImage)
	prod.run("backup restore vol1 restored")
	prod.check("restored", restored.slot, &restored.modelImage, false)
}

func TestDrillOfASalvageOfNewShards(t *testing.T) {
	slowRestoreTest(t)
	spec := salvageSpec()
	spec.Disks, spec.DiskBytes, spec.Slots = 2, SmallDiskBytes/2, -1
	d := newSalvageDrill(newSite(t, newLab(t, spec), 1))
	const here = "--disks 1,3,5"
	idle, busy := d.age(d.create("idle", "--thin "+here)), d.age(d.create("busy", "--thin "+here))
	whole, recoded := d.create("whole", here), d.create("recoded", here)
	grown, thin := d.create("grown", here), d.age(d.create("thin", "--thin "+here))
	idle.keepsOld, whole.keepsOld, recoded.keepsOld = true, true, true
	d.run("migration priority redundancy")
	time.Sleep(durableAfter)
	d.run("volume migrate busy whole --disks 2,4,6 --yes")
	time.Sleep(durableAfter - time.Second) // so that the lost seconds have a cutover

	created, small := d.expect("created", nil), d.expect("small", nil)
	cloned := d.expect("cloned", thin.snapshots["s7"])
	created.pending, small.pending, cloned.pending, cloned.parent = true, true, true, thin
	d.salvage(powerCut{nodes: threeNodes, share: 0.7,
		written: []*modelVolume{busy, recoded, grown, thin, created, small, cloned},
		commands: []string{"volume migrate idle --disks 1,3,6 --yes", "volume migrate recoded --layout 1+1 --yes",
			"volume grow grown --size +16MiB --disks 2,4,6", "volume grow thin --size +16MiB",
			"volume create created --size 16MiB --slot 7", "volume create small --size 16MiB --thin --slot 8",
			"volume clone thin@s7 cloned --slot 9"}})
	d.keepUsing()
}
