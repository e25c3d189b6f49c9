package lab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/need"
	"clade/raid"
)

const (
	salvageBlocks = 4096
	salvageBytes  = salvageBlocks * raid.BlockBytes
	// Nodes rely on a write after durableAfter, so the drives may only lose newer ones.
	lostWindow, durableAfter = 4 * time.Second, 6 * time.Second
)

// salvageDrill is a site whose drives ignore flushes, and what its volumes should contain.
type salvageDrill struct {
	*site
	source  *rand.ChaCha8
	rnd     *rand.Rand
	volumes []*modelVolume
	slots   uint8  // in use
	dir     string // for backups

	// rewritesSpare says that the last cut may have torn a map's spare head too. Hosts' writes
	// alone do not change that block.
	rewritesSpare bool
}

// modelImage is what a volume or a snapshot should contain.
type modelImage struct {
	want []byte
	// doubtful blocks were written in the lost seconds, so they may hold anything until they are
	// read.
	doubtful map[int]bool
	keepsOld bool  // a power cut may make only doubtful blocks unreadable
	lost     []int // the blocks that were unreadable at the last check
}

type modelVolume struct {
	modelImage
	name      string
	slot      uint8
	parent    *modelVolume
	pending   bool // it is created in the lost seconds, so it may not exist
	gone      bool // it has lost its whole block map
	snapshots map[string]*modelImage
}

func salvageSpec() Spec {
	spec := Spec{SizeBytes: salvageBytes, DiskBytes: SmallDiskBytes}
	spec.Loop.FullWaits = true
	return spec
}

func newSalvageDrill(s *site) *salvageDrill {
	source := rand.NewChaCha8([32]byte(fmt.Appendf(nil, "%32d", need.Seed(s.t))))
	d := &salvageDrill{site: s, source: source, rnd: rand.New(source), dir: s.t.TempDir()}
	d.run("volume default-access open")
	d.run("rebalance off")
	return d
}

func (d *salvageDrill) addRepository() {
	must(d.t, d.l.StartBackupAgents())
	d.run("backup repository add nas %s/nas --key-file %[1]s/key", d.dir)
}

// expect adds a volume, which is empty or a copy of an image.
func (d *salvageDrill) expect(name string, from *modelImage) *modelVolume {
	d.slots++
	v := &modelVolume{name: name, slot: d.slots, snapshots: map[string]*modelImage{}}
	v.want, v.doubtful = make([]byte, salvageBytes), map[int]bool{}
	if from != nil {
		copy(v.want, from.want)
	}
	d.volumes = append(d.volumes, v)
	return v
}

// create adds a volume that is full of data.
func (d *salvageDrill) create(name, flags string) *modelVolume {
	v := d.expect(name, nil)
	d.run("volume create %s --size %d --slot %d %s --if-not-exists", name, salvageBytes, v.slot, flags)
	_, _ = d.source.Read(v.want)
	d.use(v.slot, func(c *initiator.Client) error { return c.WriteAt(within(d.t, ample), v.want, 0) })
	return v
}

func (d *salvageDrill) clone(parent *modelVolume, snapshot, name string) *modelVolume {
	v := d.expect(name, parent.snapshots[snapshot])
	v.parent = parent
	d.run("volume clone %s@%s %s --slot %d", parent.name, snapshot, name, v.slot)
	return v
}

// age overwrites scattered blocks under the snapshots s0 to s7, and deletes the even ones.
func (d *salvageDrill) age(v *modelVolume) *modelVolume {
	for n := range 8 {
		d.write(v, d.someBlocks(150))
		d.snapshot(v, fmt.Sprint("s", n))
	}
	d.run("%s", v.deletion("s0", "s2", "s4", "s6"))
	d.write(v, d.someBlocks(150))
	return v
}

func (d *salvageDrill) snapshot(v *modelVolume, name string) {
	d.run("snapshot create %s %s", v.name, name)
	v.snapshots[name] = &modelImage{want: bytes.Clone(v.want), lost: v.lost}
}

// deletion returns the command that deletes snapshots, which are no longer checked.
func (v *modelVolume) deletion(names ...string) string {
	command := "snapshot delete --yes"
	for _, name := range names {
		delete(v.snapshots, name)
		command += " " + v.name + "@" + name
	}
	return command
}

func blockOf(data []byte, n int) []byte { return data[n*raid.BlockBytes:][:raid.BlockBytes] }

func (d *salvageDrill) someBlocks(n int) []int { return d.rnd.Perm(salvageBlocks)[:n] }

func (d *salvageDrill) write(v *modelVolume, blocks []int) {
	d.t.Helper()
	if v.gone {
		return
	}
	d.change(v, blocks)
	d.use(v.slot, func(c *initiator.Client) error {
		const depth = 16
		var writers sync.WaitGroup
		errs := make([]error, depth)
		for i := range depth {
			writers.Go(func() {
				for ; i < len(blocks) && errs[i%depth] == nil; i += depth {
					errs[i%depth] = v.send(within(d.t, ample), c, blocks[i])
				}
			})
		}
		writers.Wait()
		return cmp.Or(errs...)
	})
	v.lost = slices.DeleteFunc(slices.Clone(v.lost), func(n int) bool { return slices.Contains(blocks, n) })
}

func (d *salvageDrill) change(v *modelVolume, blocks []int) {
	for _, n := range blocks {
		_, _ = d.source.Read(blockOf(v.want, n))
	}
}

func (v *modelVolume) send(ctx context.Context, c *initiator.Client, n int) error {
	return c.WriteAt(ctx, blockOf(v.want, n), int64(n)*raid.BlockBytes)
}

// powerCut says what happens in the lost seconds. The cut may interrupt any of it.
type powerCut struct {
	nodes    []string // whose drives lose writes
	share    float64  // of the pages that they lose
	written  []*modelVolume
	commands []string
}

// cut leaves all nodes off.
func (d *salvageDrill) cut(c powerCut) {
	const writes = 40
	ctx, cancel := context.WithCancel(d.t.Context())
	defer cancel()
	var running sync.WaitGroup
	began := time.Now()
	d.rewritesSpare = len(c.commands) > 0 || len(c.written) == 0
	var images errgroup.Group
	for _, node := range c.nodes {
		images.Go(func() error { return d.l.IgnoreFlushes(node) })
	}
	must(d.t, images.Wait())
	for _, v := range c.written {
		blocks, client := d.someBlocks(writes), clientOf(d.t, d.host, d.l, v.slot)
		d.change(v, blocks)
		for _, n := range blocks {
			v.doubtful[n] = true
		}
		running.Go(func() {
			defer client.Close()
			for i := 0; i < writes && ctx.Err() == nil; i++ {
				_ = v.send(ctx, client, blocks[i])
				time.Sleep(lostWindow / writes / 2)
			}
		})
	}
	for _, line := range c.commands {
		cmd := d.command("%s", line)
		must(d.t, cmd.Start())
		context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })
		running.Go(func() { d.t.Logf("%s: %v", line, cmd.Wait()) })
	}
	time.Sleep(lostWindow - time.Since(began))
	must(d.t, d.l.Do(FaultPowerLoss, AllNodes))
	window := time.Since(began)
	cancel()
	running.Wait()
	if window > durableAfter {
		need.Missing(d.t, fmt.Sprintf("a less busy machine: the drives would lose the writes of %s", window))
	}
	pages, err := d.l.LoseCaches(c.share, d.rnd, c.nodes...)
	must(d.t, err)
	d.t.Logf("the drives lose %d pages that were written in %s", pages, window)
}

var forceAdvice = regexp.MustCompile(`clade (volume force (\S+) --old-data)`)

// followAdvice runs the commands that status suggests, until all volumes are served.
func (d *salvageDrill) followAdvice() {
	d.t.Helper()
	for ctx, served := within(d.t, ample), 0; served < 3; time.Sleep(time.Second) {
		said, _ := d.command("status").CombinedOutput()
		if ctx.Err() != nil {
			d.t.Fatalf("status gives no command that works:\n%s", said)
		}
		text := strings.Join(strings.Fields(string(said)), " ")
		if strings.Contains(text, "disk detach") {
			d.t.Errorf("status advises discarding a readable disk:\n%s", said)
		}
		if advice := forceAdvice.FindStringSubmatch(text); advice != nil {
			name := "all"
			if advice[2] != "--all" {
				name = d.status(advice[2]).Name
			}
			out, err := d.command("%s --confirm %s", advice[1], name).CombinedOutput()
			if d.t.Logf("%s:\n%s", advice[0], out); err != nil {
				d.t.Errorf("the advice fails: %v", err)
			}
		}
		s, err := d.l.AskCluster(ctx)
		waits := func(v report.VolumeStatus) bool { return v.Health != "healthy" && v.Health != "degraded" }
		if served++; err != nil || slices.ContainsFunc(s.Volumes, waits) {
			served = 0
		}
	}
}

// salvage cuts the power, starts all nodes, follows the advice, and checks all data.
func (d *salvageDrill) salvage(c powerCut) {
	d.t.Helper()
	d.cut(c)
	must(d.t, d.l.Do(FaultRestart, AllNodes))
	d.followAdvice()
	d.volumes = slices.DeleteFunc(d.volumes, func(v *modelVolume) bool { return v.pending && d.status(v.name) == nil })
	d.checkAll(true)
}

func (d *salvageDrill) status(volume string) *report.VolumeStatus {
	d.t.Helper()
	s := d.await("the status", func(*NodeStatus) bool { return true })
	for i := range s.Volumes {
		if v := &s.Volumes[i]; v.Name == volume || v.Address == volume {
			return v
		}
	}
	return nil
}

// checkAll compares every byte of all volumes and their snapshots. Only a power cut may lose
// blocks.
func (d *salvageDrill) checkAll(afterCut bool) {
	d.t.Helper()
	for _, v := range d.volumes {
		v.want = append(v.want, make([]byte, int(d.status(v.name).SizeBytes)-len(v.want))...) // it may have grown
		d.check(v.name, v.slot, &v.modelImage, afterCut)
		for _, name := range slices.Sorted(maps.Keys(v.snapshots)) {
			if out, err := d.command("snapshot export %s@%s --slot 99", v.name, name).CombinedOutput(); err != nil {
				d.t.Logf("%s@%s: %s", v.name, name, out)
				if s := d.status(v.name); !afterCut || (!s.HasLostData() && !s.Space.LostSnapshots) {
					d.t.Errorf("%s@%s is lost, and status does not tell why", v.name, name)
				}
				delete(v.snapshots, name)
				continue
			}
			d.check(v.name+"@"+name, 99, v.snapshots[name], afterCut)
			d.run("snapshot unexport 99")
		}
		d.checkCounted(v)
	}
}

func (d *salvageDrill) check(name string, slot uint8, m *modelImage, mayLose bool) {
	d.t.Helper()
	got := make([]byte, len(m.want))
	var lost, wrong []int
	d.use(slot, func(c *initiator.Client) (err error) {
		lost, err = readAround(within(d.t, ample), c, got, 0)
		return err
	})
	old := 0
	for n := range len(got) / raid.BlockBytes {
		_, isLost := slices.BinarySearch(lost, n)
		switch {
		case isLost && !m.doubtful[n]:
			old++
		case isLost:
		case m.doubtful[n]:
			copy(blockOf(m.want, n), blockOf(got, n))
			delete(m.doubtful, n)
		case !bytes.Equal(blockOf(got, n), blockOf(m.want, n)):
			wrong = append(wrong, n)
		}
	}
	if len(wrong) > 0 {
		d.t.Errorf("%s: %d blocks that no host wrote in the lost seconds have changed, first block %d",
			name, len(wrong), wrong[0])
	}
	if old > 0 && m.keepsOld {
		d.t.Errorf("%s: %d blocks that no host wrote in the lost seconds are unreadable", name, old)
	}
	if !mayLose && slices.ContainsFunc(lost, func(n int) bool { return !slices.Contains(m.lost, n) }) {
		d.t.Errorf("%s: %d blocks are unreadable, but the power cut lost only %d", name, len(lost), len(m.lost))
	}
	if m.lost = lost; len(lost) > 0 {
		d.t.Logf("%s: %d blocks are unreadable, %d of them older than the lost seconds", name, len(lost), old)
	}
}

// readAround fills data from block first on, and returns the unreadable blocks in order.
func readAround(ctx context.Context, c *initiator.Client, data []byte, first int) (lost []int, err error) {
	blocks := len(data) / raid.BlockBytes
	err = c.ReadAt(ctx, data, int64(first)*raid.BlockBytes)
	if failed := new(*initiator.ATAError); !errors.As(err, failed) {
		return nil, err
	}
	if blocks == 1 {
		return []int{first}, nil
	}
	for n, step := 0, max(blocks/64, 1); n < blocks; n += step {
		more, err := readAround(ctx, c, data[n*raid.BlockBytes:min(n+step, blocks)*raid.BlockBytes], first+n)
		if lost = append(lost, more...); err != nil {
			return nil, err
		}
	}
	return lost, nil
}

// checkCounted demands that status counts the unreadable blocks. Inherited ones count for the
// parent. The count comes from a scrub, which needs all disks.
func (d *salvageDrill) checkCounted(v *modelVolume) {
	d.t.Helper()
	if len(v.lost) == 0 || len(d.status(v.name).Stale) > 0 {
		return
	}
	d.await("a count of the unreadable blocks of "+v.name, func(s *NodeStatus) bool {
		var blocks uint64
		for _, x := range s.Volumes {
			if x.Name != v.name && (v.parent == nil || x.Name != v.parent.name) {
				continue
			}
			layout, _ := raid.ParseLayout(x.Layout)
			if blocks += x.Scrub.Lost * uint64(layout.K); x.Space != nil {
				blocks += x.Space.LostBytes / raid.BlockBytes
			}
		}
		return blocks >= uint64(len(v.lost))
	})
	if v.parent == nil && d.command("volume scrub %s", v.name).Run() == nil {
		d.t.Errorf("%s has unreadable blocks, but its scrub succeeds", v.name)
	}
}

// rewriteLost is what an operator does who restores the damaged files.
func (d *salvageDrill) rewriteLost() {
	d.volumes = slices.DeleteFunc(d.volumes, func(v *modelVolume) bool {
		v.gone = (d.rewritesSpare && len(v.lost) >= salvageBlocks) || (v.parent != nil && v.parent.gone)
		return v.gone
	})
	for _, v := range d.volumes {
		for _, n := range v.lost {
			delete(v.doubtful, n)
		}
		d.write(v, v.lost)
	}
}

// checkBackup demands that the newest backup equals a volume.
func (d *salvageDrill) checkBackup(v *modelVolume) {
	d.t.Helper()
	file := filepath.Join(d.dir, "image")
	d.run("backup extract %s %s --force", v.name, file)
	got, err := os.ReadFile(file)
	if must(d.t, err); !bytes.Equal(got, v.want) {
		d.t.Errorf("the newest backup of %s differs from the volume", v.name)
	}
}
