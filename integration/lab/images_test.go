package lab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/cluster/api"
	"clade/cluster/core/report"
	"clade/cluster/host/nvmehost"
	"clade/integration/wait"
)

const (
	// recordedAfter is the age from which the manual promises that Raft knows of a write.
	recordedAfter = 15 * time.Second
	// staleWindow is how long a host tries to read from nodes that must not serve it.
	staleWindow = 3 * time.Second
)

// restoreDrill is a lab whose volume "db" is filled with one letter at a time.
type restoreDrill struct {
	*site
	login nvmehost.Options
}

func newRestoreDrill(t *testing.T, spec Spec, volumeFlags string) *restoreDrill {
	spec.DiskBytes = SmallDiskBytes
	spec.Slots, spec.VolatileCache = -1, !spec.BlockDevices
	d := &restoreDrill{site: newSite(t, newLab(t, spec), 1)}
	d.run("volume create db --slot 1 --size 16MiB --layout %s %s", d.l.Spec.Layout, volumeFlags)
	d.l.Spec.Slots = 1
	if spec.NVMe {
		var err error
		d.login, err = d.l.AddNVMeHost(within(t, ample), "web", 1)
		must(t, err)
	}
	return d
}

func slowRestoreTest(t *testing.T) {
	if !*long {
		t.Skip("takes about a minute: run it with -lab.long")
	}
	t.Parallel()
}

// transfer connects a host for one read or write.
func (d *restoreDrill) transfer(ctx context.Context, write bool, data []byte) error {
	if !d.l.Spec.NVMe {
		c := clientOf(d.t, d.host, d.l, d.slot)
		defer c.Close()
		if write {
			return c.WriteAt(ctx, data, 0)
		}
		return c.ReadAt(ctx, data, 0)
	}
	addresses, tries := d.l.NVMeAddrs(), 0
	return patiently(ctx, func() error {
		tries++
		found, err := nvmehost.Discover(ctx, d.login, addresses[tries%len(addresses)])
		if len(found) == 0 {
			return fmt.Errorf("no volume is discovered: %w", err)
		}
		h, err := nvmehost.Connect(ctx, d.login, found[0].NQN, addresses)
		if err != nil {
			return err
		}
		defer h.Close()
		if write {
			return h.Write(ctx, 0, data)
		}
		return h.Read(ctx, 0, data)
	})
}

// fill also waits until the disks know that the writes have committed.
func (d *restoreDrill) fill(letter byte) {
	d.t.Helper()
	must(d.t, d.transfer(within(d.t, ample), true, bytes.Repeat([]byte{letter}, 4*mib)))
	time.Sleep(2 * time.Second)
}

func (d *restoreDrill) reads(letter byte) {
	d.t.Helper()
	data := make([]byte, 4*mib)
	must(d.t, d.transfer(within(d.t, ample), false, data))
	if rest := bytes.TrimLeft(data, string(letter)); len(rest) > 0 {
		d.t.Fatalf("byte %d is %q, want %q", len(data)-len(rest), rest[0], letter)
	}
}

func (d *restoreDrill) readsNothing() {
	d.t.Helper()
	data := make([]byte, 4096)
	if d.transfer(within(d.t, staleWindow), false, data) == nil {
		d.t.Fatalf("the volume is served, and holds %q", data[0])
	}
}

// awaitAlarm waits for a problem in the status, and for the log line that torture looks for.
func (d *restoreDrill) awaitAlarm(logged, problem string) {
	d.t.Helper()
	d.awaitProblem(problem)
	wait.Until(d.t, "a node logs: "+logged, func() bool {
		line, _ := d.l.FindInLogs(logged)
		return line != ""
	})
}

func (d *restoreDrill) do(f Fault, nodes ...string) {
	d.t.Helper()
	for _, node := range nodes {
		must(d.t, d.l.Do(f, node))
	}
}

// imageBetween takes images that hold 'a', and then writes 'b'.
func (d *restoreDrill) imageBetween(nodes ...string) {
	d.t.Helper()
	d.fill('a')
	must(d.t, d.l.TakeImages(nodes...))
	d.reads('a')
	healthyAgain(d.t, d.l)
	d.fill('b')
}

// endsWith checks the contents, and that all disks agree on them.
func (d *restoreDrill) endsWith(letter byte) {
	d.t.Helper()
	d.reads(letter)
	healthyAgain(d.t, d.l)
	found, err := d.l.Scrub(within(d.t, ample), d.slot)
	if must(d.t, err); found.Bad+found.Odd+found.Lost > 0 {
		d.t.Error(found.Found())
	}
	d.reads(letter)
}

func TestAllMachinesAreRestoredFromOneMoment(t *testing.T) {
	t.Parallel()
	d := newRestoreDrill(t, Spec{BlockDevices: true}, "")
	if err := d.l.RestoreImages(WholeMachine, "n2"); err == nil || !strings.Contains(err.Error(), "fault image n2") {
		t.Errorf("a restore without an image: %v", err)
	}
	d.imageBetween(AllNodes)
	must(t, d.l.RestoreImages(WholeMachine, AllNodes))
	d.do(FaultRestart, AllNodes)
	d.endsWith('a')
}

func TestRestoredMirrorWaitsForTheCurrentDisk(t *testing.T) {
	slowRestoreTest(t)
	for name, c := range map[string]struct {
		spec    Spec
		flags   string
		part    ImagePart
		siteOff bool
	}{
		"AoE":            {part: WholeMachine},
		"NVMe, thin":     {spec: Spec{NVMe: true}, flags: "--thin", part: WholeMachine},
		"only data disk": {part: DataDisks},
		"two rooms, off": {spec: Spec{Racks: 2}, part: WholeMachine, siteOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.spec.Nodes, c.spec.Witnesses, c.spec.Layout = 2, 1, "1+1"
			d := newRestoreDrill(t, c.spec, c.flags)
			d.imageBetween("n2")
			if c.siteOff {
				d.run("site off --yes --force")
			} else {
				time.Sleep(recordedAfter)
			}
			d.do(FaultPowerLoss, AllNodes)
			must(t, d.l.RestoreImages(c.part, "n2"))
			d.do(FaultRestart, "n2", "n3")
			if d.node = "n2"; c.siteOff {
				d.await("a leader", func(s *NodeStatus) bool { return s.LeaseValid })
				on := d.command("site on --without n1") // waits for the volume
				must(t, on.Start())
				defer on.Wait()
			}
			d.awaitAlarm(AlarmOldDisk, "(n2) went back")
			d.readsNothing()
			d.do(FaultRestart, "n1")
			d.endsWith('b')
		})
	}
}

// Nothing can prevent the first reads of old data here, but either history can be kept.
func TestRestoredMajorityStopsWhenItMeetsTheCurrentNode(t *testing.T) {
	slowRestoreTest(t)
	for kept, want := range map[string]byte{"n1": 'b', "n2": 'c'} {
		t.Run("keep "+kept, func(t *testing.T) {
			t.Parallel()
			d := newRestoreDrill(t, Spec{Layout: "1+2", NVMe: kept == "n1"}, "--thin")
			d.imageBetween("n2", "n3")
			d.run("volume rename db renamed")
			must(t, d.l.RestoreImages(WholeMachine, "n2", "n3"))
			d.do(FaultCutCluster, "n1")
			d.do(FaultRestart, "n2", "n3")
			d.fill('c')
			d.do(FaultHeal, "n1")
			d.awaitAlarm(AlarmHistories, "n2, n3 went back")
			d.readsNothing()
			d.do(FaultPowerLoss, AllNodes)
			_, err := d.l.Recover(within(t, ample), kept, "--keep-history", "--accept-loss", "e7.1")
			must(t, err)
			d.endsWith(want)
		})
	}
}

// reinstall empties a node's system disk, and lets the machine replace its node.
func (d *restoreDrill) reinstall(i int) {
	d.t.Helper()
	l, name, peer := d.l, d.l.Nodes[i].Name, (i+1)%len(d.l.Nodes)
	must(d.t, l.endRunning([]int{i}))
	must(d.t, l.loseDirectory(name))
	var old report.NodeStatus
	d.await(name+" is down", func(s *NodeStatus) bool {
		old = s.Nodes[slices.IndexFunc(s.Nodes, func(n report.NodeStatus) bool { return n.Name == name })]
		return old.State == "down"
	})
	token, err := l.invite(within(d.t, ample), peer)
	must(d.t, err)
	args := append([]string{"join", token, "--replace-id", fmt.Sprint(old.ID), "--disk", l.diskPath(name, 0)},
		l.memberFlags(i, nil)...)
	must(d.t, patiently(within(d.t, time.Minute), func() error { // refused until the lease term has ended
		_, err := l.Run(d.t.Context(), i, args)
		return err
	}))
	d.do(FaultRestart, name)
}

// The machine with the current disk loses its system disk, so no Raft log has the original history.
func TestRestoredMajorityStopsWhenItMeetsTheCurrentDisk(t *testing.T) {
	slowRestoreTest(t)
	for kept, want := range map[string]byte{"n1": 'b', "n2": 'c'} {
		t.Run("keep "+kept, func(t *testing.T) {
			t.Parallel()
			d := newRestoreDrill(t, Spec{Layout: "1+2"}, "")
			d.imageBetween("n2", "n3")
			d.run("volume rename db renamed")
			d.fill('b') // the disks get their metadata backups meanwhile
			d.do(FaultPowerLoss, AllNodes)
			must(t, d.l.RestoreImages(WholeMachine, "n2", "n3"))
			d.do(FaultRestart, "n2", "n3")
			d.fill('c')
			d.reinstall(0)
			d.awaitAlarm(AlarmHistories, "without the later changes on disk-")
			d.readsNothing()
			d.do(FaultPowerLoss, AllNodes)
			_, err := d.l.Recover(within(t, ample), kept, "--keep-history", "--accept-loss", "e7.1")
			must(t, err)
			d.endsWith(want)
		})
	}
}

func TestRestoredPredecessorsFormNoSecondCluster(t *testing.T) {
	slowRestoreTest(t)
	d := newRestoreDrill(t, Spec{NVMe: true}, "")
	d.imageBetween(AllNodes)
	for i := range slices.Backward(d.l.Nodes) {
		d.reinstall(i)
		healthyAgain(t, d.l)
	}
	must(t, d.l.RestoreImages(WholeMachine, "n2", "n3"))
	d.do(FaultRestart, "n2", "n3")
	wait.Until(t, "n2 says why it serves nothing", func() bool {
		log, _ := os.ReadFile(d.l.LogPath("n2"))
		running, _ := d.l.Running("n2")
		return bytes.Contains(log, []byte("two histories")) || (running == 0 && bytes.Contains(log, []byte("replaced")))
	})
	d.readsNothing()
}

// secondHistory lets a site with a volume of 16 MiB go back in time. Both histories change
// different blocks, and transfer runs twice in each, so that their counters coincide. It returns
// the last contents of each history.
func secondHistory(s *site, transfer, restored func()) (first, second []byte) {
	data := newImage(16 * mib)
	data.change(s, 0, 8*mib)
	transfer()
	must(s.t, s.l.TakeImages(AllNodes))
	shared := bytes.Clone(data.bytes)
	for i := range 2 {
		data.change(s, i*mib, mib)
		transfer()
	}
	must(s.t, s.l.RestoreImages(WholeMachine, AllNodes))
	must(s.t, s.l.Do(FaultRestart, AllNodes))
	first, data.bytes = data.bytes, shared
	data.change(s, 4*mib, mib)
	restored()
	for i := range 2 {
		data.change(s, (5+i)*mib, mib)
		transfer()
	}
	return first, data.bytes
}

func TestRestoredPrimaryDoesNotContinueItsReplica(t *testing.T) {
	slowRestoreTest(t)
	prod, dr := pairedSites(t, Spec{Nodes: 1, Layout: "1+0", SizeBytes: 16 * mib, DiskBytes: SmallDiskBytes})
	prod.run("replication start e7.1 --to dr --every 1h")
	replica := func() []byte {
		dr.run("volume attach e9.20 --everybody")
		dr.run("snapshot export e9.20@%s --slot 9", dr.awaitLink("a link", func(x *api.Replication) bool {
			return x.CurrentPoint != ""
		}).CurrentPoint)
		defer dr.run("snapshot unexport 9")
		return dr.contents(9)
	}
	var stopped []byte
	first, second := secondHistory(prod, func() { prod.run("replication sync e7.1") }, func() {
		dr.awaitLink("a stopped link", (*api.Replication).Diverged)
		stopped = replica()
		dr.run("replication resync e9.20 --yes")
	})
	if !bytes.Equal(stopped, first) {
		t.Error("the replica has changed before the resync")
	}
	if !bytes.Equal(replica(), second) {
		t.Error("after the resync, the replica differs from its primary")
	}
}

func TestRestoredClusterKeepsTheBackupsOfBothHistories(t *testing.T) {
	slowRestoreTest(t)
	dir := t.TempDir()
	s := newSite(t, newLab(t, Spec{Nodes: 1, Layout: "1+0", SizeBytes: 16 * mib, DiskBytes: 2 * gib}), 1)
	s.run("backup repository add nas %s --key-file %s", filepath.Join(dir, "nas"), filepath.Join(dir, "key"))
	var between string
	first, second := secondHistory(s, func() { s.run("backup create e7.1") }, func() {
		between = time.Now().UTC().Format(time.RFC3339)
		time.Sleep(2 * time.Second)
	})
	s.run("backup restore vol1 second")
	s.holds(2, second, "the newest backup")
	s.run("backup restore vol1@%s first", between)
	s.holds(3, first, "the last backup before the restore")
}
