package lab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
)

// These drills follow the procedures that the manual gives in prose.

func newLongDrill(t *testing.T, spec Spec) *drill {
	if !*long {
		t.Skip("takes a minute: -lab.long")
	}
	t.Parallel()
	spec.DiskBytes = gib
	d := &drill{dialogue: &dialogue{t: t, l: newLab(t, spec)}}
	d.makeHistory()
	return d
}

// specialCases has a drill for each such section of docs/recovery.md.
var specialCases = map[string]func(*drill){
	"Disks that were missing during a recovery": func(d *drill) {
		must(d.t, d.l.LoseDirectories("n1", "n2", "n3"))
		d.recover("--timeout 20s", "n2")
		d.snapshot("degraded", d.volumes[:2]...)
		d.write()
		d.clade("node invite")
		d.on("n3", "join TOKEN --node n3 --advertise 10.0.0.3:7770 --san eth1")
		d.run("n3", "serve")
		d.on("n3", "disk attach 3 /dev/sdb")
	},
	"Recovery drills": func(d *drill) {
		must(d.t, d.l.Do(FaultKillAll, AllNodes))
		d.on("n3", "recover --disk /dev/sdb --timeout 1s --accept-loss vol1,thin,thick,clone,ballast --dir "+
			filepath.Join(d.t.TempDir(), "practice"))
		must(d.t, d.l.Do(FaultRestart, AllNodes))
		d.write()
		must(d.t, patiently(within(d.t, ample), func() error {
			if text, err := d.try("n3", "disk attach 3 /dev/sdb"); err != nil {
				return fmt.Errorf("%w: %s", err, text)
			}
			return nil
		}))
	},
	"Metadata backups": func(d *drill) {
		file := filepath.Join(d.t.TempDir(), "state")
		d.clade("state export " + file)
		d.snapshot("later", d.volumes[:2]...) // the file must not replace the disks' newer backups
		d.write()
		must(d.t, d.l.AwaitCopies(within(d.t, ample)))
		must(d.t, d.l.LoseDirectories("n1", "n2", "n3"))
		d.recover("--state "+file, "n2", "n3")
	},
	"Restoring a data directory": func(d *drill) { d.restoreNode("n2", d.l.nodeDir("n2")) },
	"Restoring whole machines":   func(d *drill) { d.restoreNode("n2", d.l.nodeDir("n2"), d.l.diskPath("n2", 0)) },
}

func TestDrillsOfTheSpecialCases(t *testing.T) {
	for _, section := range strings.Split(manualPage(t, "docs/recovery.md"), "\n### ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		t.Run(heading, func(t *testing.T) {
			if specialCases[heading] == nil {
				t.Fatal("the section has no drill")
			}
			d := newLongDrill(t, Spec{Nodes: 3})
			must(t, d.l.AwaitCopies(within(t, ample)))
			specialCases[heading](d)
			d.powerCut()
			d.awaitHealthy("n1")
			d.continueWork()
			d.awaitHealthy("n1")
			must(t, d.l.Do(FaultPowerLoss, "n1")) // so that the repaired disks are read
			d.compareVolumes()
		})
	}
}

// recover recovers the cluster on n1 and some other machines, and starts their nodes.
func (d *drill) recover(flags string, others ...string) {
	var all sync.WaitGroup
	for _, node := range others {
		all.Go(func() { d.run(node, "recover --with 10.0.0.1:7770 --token moth --disk /dev/sdb") })
	}
	d.run("n1", "recover --token moth --disk /dev/sdb "+flags)
	if all.Wait(); d.t.Failed() {
		d.t.FailNow()
	}
	for _, node := range append(others, "n1") {
		d.run(node, "serve")
	}
	d.compareVolumes()
}

// restoreNode backs up some files of a node, lets the cluster move on, and restores them.
func (d *drill) restoreNode(node string, paths ...string) {
	whileStopped := func(do func(path string)) {
		must(d.t, d.l.Do(FaultKillAll, node))
		for _, path := range paths {
			do(path)
		}
		must(d.t, d.l.Do(FaultRestart, node))
	}
	whileStopped(func(path string) { must(d.t, exec.Command("cp", "-a", "--sparse=always", path, path+".old").Run()) })
	d.awaitHealthy(node)
	d.snapshot("later", d.volumes[:2]...)
	d.write()
	whileStopped(func(path string) {
		must(d.t, os.RemoveAll(path))
		must(d.t, os.Rename(path+".old", path))
	})
}

// Room a is lost permanently, and is replaced as docs/racks.md says. If it had won a cut before,
// the volumes have to be rewound first.
func TestDrillOfReplacingARoom(t *testing.T) {
	for _, cut := range []bool{false, true} {
		t.Run(fmt.Sprint("after a cut: ", cut), func(t *testing.T) {
			d := newLongDrill(t, twoRooms)
			d.console = "n5"
			d.clade("rack prefer a")
			awaitOutput(t, d.l, "clade status", "any one rack may fail or stop now")
			if cut {
				d.loseTheWinner()
			} else {
				must(t, d.l.Do(FaultPowerLoss, "a"))
			}
			awaitOutput(t, d.l, "clade status", "clade node retire n1")
			d.compareVolumes()
			d.write()
			for i := range 2 {
				must(t, d.l.newMachine(i))
				n := d.l.Nodes[i]
				d.clade("node invite")
				d.on(n.Name, fmt.Sprintf("join TOKEN --node %s --advertise 10.0.0.%d:7770 --san eth1 --rack a "+
					"--disk /dev/sdb", n.Name, n.Host))
				d.run(n.Name, "serve")
			}
			d.clade("node retire n1")
			d.clade("node retire n2")
			d.powerCut()
			awaitOutput(t, d.l, "clade status", "HEALTHY\nany one rack may fail or stop now")
			must(t, d.l.Do(FaultPowerLoss, "b"))
			d.compareVolumes()
			must(t, d.l.Do(FaultRestart, "b"))
			d.awaitHealthy(d.console)
			d.continueWork()
		})
	}
}

// loseTheWinner lets room a win a cut and take writes, destroys it, and rewinds the volumes.
func (d *drill) loseTheWinner() {
	blackholesBetweenRooms(d.t, d.l, (*netlink.Handle).RouteAdd)
	awaitOutput(d.t, d.l, "clade status", "rack a continues, and serves 5 of 5 volumes")
	for _, v := range d.volumes {
		must(d.t, v.client.WriteAt(within(d.t, ample), make([]byte, mib), 0))
	}
	d.clade("group snapshot app discarded")
	must(d.t, d.l.Do(FaultPowerLoss, "a"))
	blackholesBetweenRooms(d.t, d.l, (*netlink.Handle).RouteDel)
	awaitOutput(d.t, d.l, "clade status", "rack a is down")
	if text, err := d.try(d.console, "volume force thin --confirm thin"); err == nil {
		d.t.Fatalf("a thin volume is forced without a rewind: %s", text)
	}
	for _, name := range []string{"vol1", "clone", "thin", "thick", "ballast"} {
		if text, err := d.try(d.console, "volume force "+name+" --old-data"); err != nil {
			d.t.Log(text) // an idle volume may not have fallen behind
		}
	}
	d.remount()
}
