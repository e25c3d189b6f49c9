package guest

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"clade/integration/lab"
	"clade/integration/upgrade"
	"clade/integration/wait"
)

// work is a guest with a mounted file system and two loads in it.
type work struct {
	*site
	m      *Machine
	kernel string
	check  string // of the file system, when it is not mounted
}

// mountAndLoad makes a file system, warms the driver's estimate of the round trip up (a cold one waits 16 s for its first lost
// frame), and starts a probe and a load of files.
func (s *site) mountAndLoad(m *Machine) *work {
	s.t.Helper()
	return s.mountAndLoadAs(m, "mkfs.ext4 -q", "e2fsck -fn")
}

// mountAndLoadAs does the same with another file system.
func (s *site) mountAndLoadAs(m *Machine, mkfs, check string) *work {
	s.t.Helper()
	s.run(m, found("e7.1")+mkfs+` /dev/etherd/e7.1 && mount /dev/etherd/e7.1 /mnt &&
dd if=/dev/zero of=/mnt/probe bs=64k count=16 conv=fsync 2>/dev/null`)
	w := &work{s, m, s.run(m, "uname -r; cat /sys/module/aoe/version | sed 's/^/aoe /'"), check}
	w.kernel = strings.Join(strings.Fields(w.kernel), " ")
	ctx := within(s.t, 10*time.Minute)
	must(s.t, m.Start(ctx, Load{Name: "probe", Kind: "probe", Path: "/mnt/probe", Bytes: 1 << 20}))
	wait.Until(s.t, "the load has begun", func() bool { return w.take().Operations >= 400 })
	must(s.t, m.Start(ctx, Load{Name: "files", Kind: "files", Path: "/mnt/files", Bytes: 48 << 20, Seed: 7}))
	w.progress(50)
	return w
}

// row logs a figure for the tables of docs/dev/initiators.md.
func (w *work) row(what string, longestMs float64) {
	w.t.Logf("| Linux %s | MTU %d, %d paths | %s | %.0f ms |", w.kernel, w.lab.Spec.MTU, w.lab.Spec.SANPaths, what, longestMs)
}

// take returns what the probe has seen since the last call.
func (w *work) take() *Measure {
	w.t.Helper()
	m, err := w.m.Take(within(w.t, 10*time.Minute), "probe")
	must(w.t, err)
	w.reportErrors(w.m, "probe", m)
	return m
}

// progressMax is for an emulated guest on a machine that does much else.
const progressMax = 10 * time.Minute

// progress waits until the probe has done n operations more, and returns the longest in ms.
func (w *work) progress(n int) float64 {
	w.t.Helper()
	longest := 0.0
	first := w.take()
	for limit := time.Now().Add(progressMax); ; time.Sleep(100 * time.Millisecond) {
		m := w.take()
		longest = max(longest, m.LongestMs)
		if m.Operations >= first.Operations+n {
			return max(longest, first.LongestMs)
		}
		if time.Now().After(limit) {
			w.t.Fatalf("%d operations in %s, %d are wanted", m.Operations-first.Operations, progressMax, n)
		}
	}
}

// trouble is what a kernel says of a volume that does not work.
var trouble = regexp.MustCompile(`I/O error|EXT4-fs error|XFS.*[Ee]rror|device no longer|hung`)

// end stops the loads, verifies all they wrote, and looks for anything that an administrator would call trouble.
func (w *work) end() {
	w.t.Helper()
	for limit, files := time.Now().Add(progressMax), 0; files < 50; time.Sleep(200 * time.Millisecond) {
		m, err := w.m.Take(within(w.t, 10*time.Minute), "files")
		must(w.t, err)
		w.reportErrors(w.m, "files", m)
		if files = m.Operations; files < 50 && time.Now().After(limit) {
			w.t.Fatalf("load files has done only %d operations", files)
		}
	}
	for _, name := range []string{"probe", "files"} {
		m := w.stopLoad(within(w.t, 10*time.Minute), w.m, name)
		w.t.Logf("load %s: %d operations, %d MiB written, all as expected", name, m.Operations, m.Bytes>>20)
	}
	w.run(w.m, "umount /mnt")
	w.t.Log(w.run(w.m, w.check+" /dev/etherd/e7.1 2>&1"))
	log := w.run(w.m, "dmesg")
	for line := range strings.Lines(log) {
		if trouble.MatchString(line) {
			w.t.Errorf("the guest's log: %s", line)
		}
	}
}

// fault is something that a guest has to live through.
type fault struct {
	name string
	do   func(w *work)
}

// onOwner returns a fault that injects a failure on the owner, and undoes it after some progress.
func onOwner(failure, undo lab.Fault) func(*work) {
	return func(w *work) {
		n := w.owner()
		must(w.t, w.lab.Do(failure, n))
		w.progress(30)
		must(w.t, w.lab.Do(undo, n))
	}
}

// faults each leave a healthy cluster.
var faults = []fault{
	{"kill -9 of the owner", onOwner(lab.FaultKill, lab.FaultRestart)},
	{"the owner's host dies", onOwner(lab.FaultKillAll, lab.FaultRestart)},
	{"SIGSTOP of the owner for 3 s", func(w *work) {
		n := w.owner()
		must(w.t, w.lab.Do(lab.FaultStop, n))
		time.Sleep(3 * time.Second)
		must(w.t, w.lab.Do(lab.FaultCont, n))
	}},
	{"the owner's SAN cables are pulled", onOwner(lab.FaultCutSAN, lab.FaultHeal)},
	{"the owner's cluster cable is pulled", onOwner(lab.FaultCutCluster, lab.FaultHeal)},
	{"drain of the owner", func(w *work) {
		n := w.owner()
		must(w.t, w.lab.Drain(within(w.t, 10*time.Minute), n, false))
		w.progress(30)
		must(w.t, w.lab.Drain(within(w.t, 10*time.Minute), n, true))
	}},
}

// upgrade replaces the former release's program on every node, one after the other, as
// docs/operate/upgrade.md says.
func (w *work) upgrade() (longestMs float64) {
	w.t.Helper()
	for i := range w.lab.Nodes {
		n := w.lab.Nodes[i].Name
		w.take()
		must(w.t, w.lab.Stop(n))
		must(w.t, w.lab.Install(n, built(w.t)))
		must(w.t, w.lab.Do(lab.FaultRestart, n))
		longestMs = max(longestMs, w.progress(30))
		w.healthy()
	}
	w.clade("upgrade finish --yes")
	w.clade("volume default-access open") // as in a new lab
	return max(longestMs, w.progress(30))
}

// replaceNode loses the owner's machine with its disks; a new one takes its place.
func (w *work) replaceNode() (longestMs float64) {
	w.t.Helper()
	w.take()
	_, err := w.lab.Replace(within(w.t, 10*time.Minute), w.owner())
	must(w.t, err)
	must(w.t, lab.Await(within(w.t, 10*time.Minute), w.lab, "the new node's disk in sync", func(s *lab.NodeStatus) bool {
		return len(s.Volumes) == 1 && s.Volumes[0].Health == "healthy" && len(s.Volumes[0].InSync) == 3
	}))
	longestMs = w.progress(60)
	w.healthy()
	return longestMs
}

// grow makes the volume half as large again, and the file system that is mounted from it.
func (w *work) grow() (longestMs float64) {
	w.t.Helper()
	w.take()
	bytes := w.lab.Spec.SizeBytes * 3 / 2
	must(w.t, w.lab.Grow(within(w.t, 10*time.Minute), 1, bytes))
	longestMs = w.progress(60)
	w.t.Log(w.run(w.m, fmt.Sprintf(`for i in $(seq 600); do
	[ $((i %% 10)) = 1 ] && echo e7.1 > /dev/etherd/revalidate || true
	[ $(cat /sys/block/etherd*/size) = %d ] && break; sleep 0.3
done
resize2fs /dev/etherd/e7.1 2>&1 && df -k /mnt | tail -1`, bytes/512)))
	var kib uint64
	if _, err := fmt.Sscan(strings.Fields(w.run(w.m, "df -k /mnt | tail -1"))[1], &kib); err != nil || kib<<10 < bytes*4/5 {
		w.t.Errorf("the file system has %d KiB, the volume %d (%v)", kib, bytes>>10, err)
	}
	return longestMs
}

// widen gives the volume more MACs, which the driver finds by itself and uses.
func (w *work) widen() (longestMs float64) {
	w.t.Helper()
	w.take()
	const macs = 12
	must(w.t, w.lab.Widen(within(w.t, 10*time.Minute), 1, macs))
	longestMs = w.progress(60)
	for limit := time.Now().Add(progressMax); ; time.Sleep(time.Second) {
		known := w.run(w.m, "cat /sys/kernel/debug/aoe/e7.1")
		n := len(regexp.MustCompile(`(?m)^([0-9a-f]{12}|[0-9a-f:]{17})`).FindAllString(known, -1))
		if n == macs*w.lab.Spec.SANPaths {
			return longestMs
		}
		if time.Now().After(limit) {
			w.t.Fatalf("the driver knows %d MACs, want %d:\n%s", n, macs*w.lab.Spec.SANPaths, known)
		}
	}
}

// recover loses two of three data directories for good, and founds the cluster anew from the third and the disks.
func (w *work) recover() (longestMs float64) {
	w.t.Helper()
	must(w.t, w.lab.AwaitCopies(within(w.t, 10*time.Minute))) // it has just grown
	w.take()
	r, err := w.lab.LoseAndRecover(within(w.t, 10*time.Minute), 1)
	must(w.t, err)
	w.t.Logf("the directories of %v were lost", r.Lost)
	longestMs = w.progress(60)
	w.healthy()
	return longestMs
}

// TestAGuestLivesThroughFaults: with a file system mounted and two loads in it, whatever happens to the cluster is a slow disk
// and nothing else.
func TestAGuestLivesThroughFaults(t *testing.T) {
	specs, happens := []lab.Spec{{MTU: 9000, SANPaths: 1}, {MTU: 1500, SANPaths: 2}}, faults
	if !*long {
		specs, happens = specs[1:], faults[:2]
	}
	for _, spec := range specs {
		t.Run(fmt.Sprintf("MTU %d, %d paths", spec.MTU, spec.SANPaths), func(t *testing.T) {
			spec.Nodes, spec.SizeBytes = 3, 256<<20
			var err error
			if spec.Binary, err = upgrade.Newest(); err != nil && !errors.Is(err, upgrade.ErrNoHistory) {
				t.Fatal(err)
			}
			s := newSite(t, spec)
			w := s.mountAndLoad(s.boot("g", Features{}))
			if err == nil {
				w.row("rolling upgrade of three nodes", w.upgrade())
			}
			w.clade("shelf add 31207 --no-wait") // the search continues through the faults
			for _, f := range happens {
				w.take()
				f.do(w)
				longest := w.progress(60)
				w.healthy()
				w.row(f.name, longest)
			}
			w.row("the volume grows", w.grow())
			w.row("the volume gets more MACs", w.widen())
			w.row("2 of 3 data directories are lost, clade recover", w.recover())
			if *long {
				w.row("a node is replaced", w.replaceNode())
			}
			w.row("the owner of equal minors on two shelves dies", w.twoShelves())
			w.end()
		})
	}
}

// The driver retransmits on either SAN, so copies of a write reach the old and the new owner on
// both. None may undo a later write of the same block.
func TestAGuestLivesThroughFaultsOnOneOfTwoSANs(t *testing.T) {
	needLong(t)
	s := newSite(t, lab.Spec{Nodes: 3, MTU: 9000, SANPaths: 2, SizeBytes: 256 << 20}.WithSmallDisks())
	w := s.mountAndLoad(s.boot("g", Features{}))
	ctx := within(t, 30*time.Minute)
	// The probe above returns to a block only after 256 writes; this one overwrites a single block.
	w.run(w.m, "dd if=/dev/zero of=/mnt/hot bs=4k count=1 conv=fsync 2>/dev/null")
	must(t, w.m.Start(ctx, Load{Name: "hot", Kind: "probe", Path: "/mnt/hot", Bytes: 4096}))
	traffic := func() (received [2]int) {
		_, err := fmt.Sscan(w.run(w.m, "cat /sys/class/net/eth[01]/statistics/rx_bytes"), &received[0], &received[1])
		must(t, err)
		return received
	}
	before, longest := traffic(), 0.0
	for round := range 12 {
		next := s.lab.Nodes[(round+1)%len(s.lab.Nodes)].Name
		flapping, path := s.owner(), round%2
		if round%4 >= 2 {
			flapping = next
		}
		for flap := range 3 {
			must(t, s.lab.CutSANPath(flapping, path))
			longest = max(longest, w.progress(10))
			must(t, s.lab.Do(lab.FaultHeal, flapping))
			if flap == 1 {
				must(t, s.lab.Place(ctx, 1, next))
			}
			longest = max(longest, w.progress(10))
		}
	}
	w.row("12 handoffs while a cable flaps", longest)
	for path, bytes := range traffic() {
		if bytes-before[path] < 1<<20 {
			t.Errorf("the driver has read only %d bytes over SAN %d", bytes-before[path], path)
		}
	}
	t.Logf("load hot: %d operations", w.stopLoad(ctx, w.m, "hot").Operations)
	w.end()
}
