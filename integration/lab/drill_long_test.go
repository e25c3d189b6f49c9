package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"clade/cluster/core/report"
	"clade/integration/manual"
	"clade/integration/wait"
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

// specialCases has a drill for each such section of docs/operate/recovery.md.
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
		practice := "recover --disk /dev/sdb --timeout 1s --dir " + filepath.Join(d.t.TempDir(), "practice")
		if text, err := d.try("n3", practice+" --confirm prod"); err == nil || !strings.Contains(text, "--timeout") {
			d.t.Fatalf("the recovery does not say how to end its wait, or accepts the loss: %s", text)
		}
		d.on("n3", practice+" --accept-loss vol1,thin,thick,clone,ballast")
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
	"After a power cut": func(d *drill) {
		must(d.t, d.l.TakeImages("n2", "n3"))
		d.write()
		time.Sleep(recordedAfter) // for a floor, which no metadata backup has
		must(d.t, d.l.AwaitCopies(within(d.t, ample)))
		must(d.t, d.l.Do(FaultPowerLoss, AllNodes))
		must(d.t, d.l.RestoreImages(SystemDisk, "n2", "n3"))
		must(d.t, d.l.Do(FaultRestart, "n2"))
		must(d.t, d.l.Do(FaultRestart, "n3"))
		d.write()
		must(d.t, d.l.Do(FaultRestart, "n1"))
		d.awaitHealthy("n1")
	},
	"Restoring a data directory": func(d *drill) { d.restoreNode("n2", d.l.nodeDir("n2")) },
	"Restoring whole machines":   func(d *drill) { d.restoreNode("n2", d.machineFiles("n2")...) },
	"Keeping one of two histories": func(d *drill) {
		files := d.machineFiles("n1", "n2")
		d.saveImage(AllNodes, files...)
		d.writeInVain()
		must(d.t, d.l.Do(FaultKillAll, AllNodes))
		d.restoreFiles(files)
		must(d.t, d.l.Do(FaultRestart, "n1"))
		must(d.t, d.l.Do(FaultRestart, "n2"))
		d.write()
		must(d.t, d.l.Do(FaultRestart, "n3"))
		wait.Until(d.t, "a node notices the two histories", func() bool {
			line, _ := d.l.FindInLogs(AlarmHistories)
			return line != ""
		})
		must(d.t, d.l.Do(FaultKillAll, AllNodes))
		d.recover("--keep-history --accept-loss vol1,thin,thick,clone,ballast", "n2", "n3")
	},
}

func TestDrillsOfTheSpecialCases(t *testing.T) {
	for _, section := range strings.Split(manual.Page(t, "docs/operate/recovery.md").String(), "\n### ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		t.Run(heading, func(t *testing.T) {
			if specialCases[heading] == nil {
				t.Fatal("the section has no drill")
			}
			d := newLongDrill(t, Spec{Nodes: 3})
			must(t, d.l.AwaitCopies(within(t, ample)))
			specialCases[heading](d)
			d.finish()
		})
	}
}

// finish adds a second failure to a procedure, and then uses the cluster.
func (d *drill) finish() {
	d.powerCut()
	d.awaitHealthy("n1")
	d.continueWork()
	d.awaitHealthy("n1")
	must(d.t, d.l.Do(FaultPowerLoss, "n1")) // so that the repaired disks are read
	d.compareVolumes()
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

func (d *drill) copyFiles(paths []string) {
	for _, path := range paths {
		must(d.t, exec.Command("cp", "-a", "--sparse=always", path, path+".old").Run())
	}
}

func (d *drill) restoreFiles(paths []string) {
	for _, path := range paths {
		must(d.t, os.RemoveAll(path))
		must(d.t, os.Rename(path+".old", path))
	}
}

// saveImage copies files while the named nodes are stopped.
func (d *drill) saveImage(nodes string, paths ...string) {
	must(d.t, d.l.Do(FaultKillAll, nodes))
	d.copyFiles(paths)
	must(d.t, d.l.Do(FaultRestart, nodes))
	for _, n := range d.l.Nodes {
		d.awaitHealthy(n.Name)
	}
}

// restoreImage puts the copies of saveImage back.
func (d *drill) restoreImage(nodes string, paths ...string) {
	must(d.t, d.l.Do(FaultKillAll, nodes))
	d.restoreFiles(paths)
	must(d.t, d.l.Do(FaultRestart, nodes))
}

// machineFiles returns the data directories and the disks of some nodes.
func (d *drill) machineFiles(nodes ...string) (paths []string) {
	for _, node := range nodes {
		paths = append(paths, d.l.nodeDir(node), d.l.diskPath(node, 0))
	}
	return paths
}

// restoreNode backs up some files of a node, lets the cluster move on, and restores them.
func (d *drill) restoreNode(node string, paths ...string) {
	d.saveImage(node, paths...)
	d.snapshot("later", d.volumes[:2]...)
	d.write()
	d.restoreImage(node, paths...)
}

// writeInVain makes changes that the drill is going to discard.
func (d *drill) writeInVain() {
	for _, v := range d.volumes {
		must(d.t, v.client.WriteAt(within(d.t, ample), make([]byte, mib), 0))
	}
	d.clade("group snapshot app discarded")
}

func TestDrillOfRestoringAllMachines(t *testing.T) {
	d := newLongDrill(t, Spec{Nodes: 3})
	files := d.machineFiles("n1", "n2", "n3")
	d.saveImage(AllNodes, files...)
	d.writeInVain()
	d.restoreImage(AllNodes, files...)
	d.finish()
}

// writeForSeconds writes for longer than the manual says that images may be apart unnoticed.
func (d *drill) writeForSeconds() {
	for range 4 {
		d.write()
		time.Sleep(time.Second)
	}
}

// No two disks fit together, so the volumes must not be served, and status must say why.
func TestDrillOfRestoringImagesOfDifferentTimes(t *testing.T) {
	d := newLongDrill(t, Spec{Nodes: 3})
	for _, n := range d.l.Nodes {
		d.writeForSeconds()
		d.saveImage(n.Name, d.machineFiles(n.Name)...)
	}
	d.restoreImage(AllNodes, d.machineFiles("n1", "n2", "n3")...)
	for _, v := range d.volumes {
		must(t, Await(within(t, ample), d.l, "the refusal to serve "+v.name, func(s *NodeStatus) bool {
			return slices.ContainsFunc(s.Volumes, func(x report.VolumeStatus) bool {
				return x.Name == v.name && x.Health == "down" && len(x.Behind) > 0
			})
		}))
	}
}

// Racks are named in a cluster that has volumes, and the power fails while their shards are spread.
func TestDrillOfNamingTheRacks(t *testing.T) {
	d := newLongDrill(t, Spec{Nodes: 4, Layout: "2+1"})
	d.clade("volume delete ballast --yes") // unequal racks hold less
	for _, nodes := range []string{"n1 n2 --rack a", "n3 --rack b", "n4 --rack c"} {
		d.clade("node set " + nodes)
	}
	d.clade("rebalance on")
	d.separateAndLoseTwoNodes("any one rack may fail")
}

// Two nodes turn out to share a hypervisor, after their volumes were created.
func TestDrillOfNamingAMachine(t *testing.T) {
	d := newLongDrill(t, Spec{Nodes: 4, Layout: "2+1"})
	d.clade("volume delete ballast --yes") // unequal machines hold less
	for _, node := range []string{"n1", "n2"} {
		file := filepath.Join(d.l.DataDir(node), "config.toml")
		text, err := os.ReadFile(file)
		must(t, err)
		must(t, os.WriteFile(file, append([]byte("machine = \"server1\"\n"), text...), 0o600))
		must(t, d.l.Do(FaultKillAll, node))
		must(t, d.l.Do(FaultRestart, node))
		d.write()
	}
	awaitOutput(t, d.l, "clade status", "the failure of one machine would stop")
	d.separateAndLoseTwoNodes("any one machine may stop now")
}

// separateAndLoseTwoNodes follows the advice of status through a power failure, until status makes
// a promise. It then tests the promise by turning off n1 and n2.
func (d *drill) separateAndLoseTwoNodes(promise string) {
	t := d.t
	advice := regexp.MustCompile(`clade (volume (domain \S+ \w+|migrate \S+ --layout \d\+\d))`)
	secondFailure := sync.OnceFunc(d.powerCut)
	must(t, patiently(within(t, ample), func() error {
		text, err := d.try("n1", "status")
		if err == nil && strings.Contains(text, promise) {
			return nil
		}
		if m := advice.FindStringSubmatch(plain(text)); m != nil && err == nil {
			d.clade(m[1])
			secondFailure()
		}
		return errors.New(text)
	}))
	must(t, d.l.Do(FaultPowerLoss, "n1"))
	must(t, d.l.Do(FaultPowerLoss, "n2"))
	d.compareVolumes()
	d.write()
	must(t, d.l.Do(FaultRestart, "n1"))
	must(t, d.l.Do(FaultRestart, "n2"))
	d.finish()
}

func TestDrillOfRecoveringMachinesWithTwoNodes(t *testing.T) {
	d := newLongDrill(t, Spec{PerMachine: 2})
	must(t, d.l.AwaitCopies(within(t, ample)))
	must(t, d.l.LoseDirectories("n1", "n2", "n3", "n4"))
	_, err := d.l.Recover(within(t, ample), "n5")
	must(t, err)
	d.compareVolumes()
	awaitOutput(t, d.l, "clade status", "any one machine may stop now")
	d.finish()
}

// Room a is lost permanently, and is replaced as docs/operate/racks.md says. If it had won a cut
// before, the volumes have to be rewound first.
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
			// Votes move one at a time, so a room has half of them on the way from three to five.
			must(t, Await(within(t, ample), d.l, "the votes of the new nodes", func(s *NodeStatus) bool {
				return len(s.Nodes) == 5 && len(s.Voters) == 5 && len(s.FormerVoters) == 0
			}))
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
	idle := d.volumes[0].data
	must(d.t, clientOf(d.t, d.host, d.l, 1).WriteAt(within(d.t, ample), idle, 0))
	blackholesBetweenRooms(d.t, d.l, (*netlink.Handle).RouteAdd)
	awaitOutput(d.t, d.l, "clade status", "rack a continues, and serves 5 of 5 volumes")
	d.writeInVain()
	must(d.t, d.l.Do(FaultPowerLoss, "a"))
	blackholesBetweenRooms(d.t, d.l, (*netlink.Handle).RouteDel)
	awaitOutput(d.t, d.l, "clade status", "rack a is down")
	if text, err := d.try(d.console, "volume force thin --confirm thin"); err == nil {
		d.t.Fatalf("a thin volume is forced without a rewind: %s", text)
	}
	for _, name := range []string{"vol1", "clone", "thin", "thick"} {
		d.clade("volume force " + name + " --old-data")
	}
	d.compare("vol1", clientOf(d.t, d.host, d.l, 1), idle)
	if text, _ := d.try(d.console, "volume force ballast --old-data"); !strings.Contains(text, "volume delete") {
		d.t.Fatalf("a volume that was never written: %s", text)
	}
	d.clade("volume delete ballast --yes")
	d.remount()
}

// The image is taken while the machine serves all volumes, as by a hypervisor. So it is of the very
// epoch in which the machine fails, and no surviving owner knows what its disk had acknowledged.
func TestDrillOfRestoringTheOwnersMachine(t *testing.T) {
	d := newLongDrill(t, Spec{Nodes: 3})
	for _, v := range d.volumes {
		d.clade("handoff " + v.name + " n2")
	}
	d.write()
	time.Sleep(3 * time.Second) // the copy is not atomic, so the disk should be idle
	d.copyFiles(d.machineFiles("n2"))
	d.writeForSeconds()
	must(t, d.l.Do(FaultKillAll, "n2"))
	d.compareVolumes()
	d.restoreFiles(d.machineFiles("n2"))
	must(t, d.l.Do(FaultRestart, "n2"))
	d.finish()
}
