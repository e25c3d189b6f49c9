package lab

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"clade/aoe/initiator"
	"clade/cluster/core/report"
	"clade/integration/manual"
	"clade/integration/need"
)

// awaitVolumes waits until all nodes are up, and the volumes, however many, are healthy.
func awaitVolumes(t testing.TB, l *Lab) {
	t.Helper()
	must(t, Await(within(t, ample), l, "healthy volumes", func(s *NodeStatus) bool {
		spec := l.Spec
		spec.Slots = len(s.Volumes)
		return IsHealthy(spec, s)
	}))
}

func runTool(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(within(t, ample), name, args...).Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// ext4Image returns the path of a file system image with a few files of random data.
func ext4Image(t *testing.T, size int) string {
	t.Helper()
	for _, program := range []string{"mkfs.ext4", "debugfs", "e2fsck"} {
		need.Program(t, program, "e2fsprogs")
	}
	files, path := t.TempDir(), filepath.Join(t.TempDir(), "golden.img")
	for i := range 8 {
		data := make([]byte, size/20)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(data)
		must(t, os.WriteFile(filepath.Join(files, fmt.Sprint("file", i)), data, 0o600))
	}
	// Blocks of 1 KiB turn most changes into partial writes of inherited blocks.
	runTool(t, "mkfs.ext4", "-q", "-b", "1024", "-d", files, path, fmt.Sprint(size>>10, "k"))
	return path
}

// ext4Clone is a clone, and an image file with the contents that the clone must have.
type ext4Clone struct {
	client *initiator.Client
	image  string
	rounds int
}

// change replaces a file in the image, and writes the sectors that this has changed to the clone.
// It then reads a random part of the clone back.
func (c *ext4Clone) change(ctx context.Context, random *rand.Rand) error {
	before, err := os.ReadFile(c.image)
	if err != nil {
		return err
	}
	c.rounds++
	content := bytes.Repeat(fmt.Appendln(nil, c.image, c.rounds), 1+random.IntN(2000))
	if err := os.WriteFile(c.image+".new", content, 0o600); err != nil {
		return err
	}
	edit := exec.CommandContext(ctx, "debugfs", "-w", "-f", "-", c.image)
	edit.Stdin = strings.NewReader(fmt.Sprintf("rm file%d\nwrite %s.new file%[1]d\n", random.IntN(16), c.image))
	if out, err := edit.CombinedOutput(); err != nil {
		return fmt.Errorf("debugfs: %w: %s", err, out)
	}
	after, err := os.ReadFile(c.image)
	if err != nil || bytes.Equal(before, after) {
		return fmt.Errorf("the image has not changed: %w", err)
	}
	const sector = 512
	for from := 0; from < len(after); from += sector {
		to := from
		for to < len(after) && !bytes.Equal(before[to:to+sector], after[to:to+sector]) {
			to += sector
		}
		if to > from {
			if err := c.client.WriteAt(ctx, after[from:to], int64(from)); err != nil {
				return err
			}
			from = to
		}
	}
	at := random.IntN((len(after)-mib)/sector) * sector
	return hasData(ctx, c.client, after[at:at+mib], at)
}

func hasData(ctx context.Context, c *initiator.Client, want []byte, at int) error {
	got := make([]byte, len(want))
	if err := c.ReadAt(ctx, got, int64(at)); err != nil || bytes.Equal(got, want) {
		return err
	}
	first := 0
	for got[first] == want[first] {
		first++
	}
	_, slot := c.Address()
	return fmt.Errorf("slot %d has wrong data at byte %d", slot, at+first)
}

// TestClonesOfAnExt4ImageWhileOwnersDie changes the files of many clones, flattens some of them,
// and overwrites their parent, while the owners of the parent and of the clones are killed in turn.
func TestClonesOfAnExt4ImageWhileOwnersDie(t *testing.T) {
	t.Parallel()
	const size, firstSlot = 16 * mib, 2
	golden, err := os.ReadFile(ext4Image(t, size))
	must(t, err)
	l := newLab(t, Spec{Nodes: 3, SizeBytes: size, MTU: 1500, VolatileCache: true, DiskBytes: 8 * gib})
	h := openHost(t, l)
	parent := clientOf(t, h, l, 1)
	must(t, parent.WriteAt(within(t, ample), golden, 0))
	o, _ := besides(t, l, 1)
	o.run("snapshot create 1 golden")
	clones, dir := make([]*ext4Clone, rounds(4, 50)), t.TempDir()
	for i := range clones {
		o.run("volume clone 1@golden vm%d --slot %d", i, firstSlot+i)
		clones[i] = &ext4Clone{client: clientOf(t, h, l, uint8(firstSlot+i)), image: fmt.Sprint(dir, "/vm", i)}
		must(t, os.WriteFile(clones[i].image, golden, 0o600))
	}
	must(t, parent.WriteAt(within(t, ample), bytes.Repeat([]byte{0xee}, size), 0))

	const workers = 4
	var stop atomic.Bool
	var changes atomic.Int64
	group, ctx := errgroup.WithContext(within(t, 4*ample))
	defer func() { stop.Store(true); _ = group.Wait() }() // after a failure, before the lab goes down
	for w := range workers {
		group.Go(func() error {
			random := rand.New(rand.NewPCG(1, uint64(w)))
			for !stop.Load() {
				for i := w; i < len(clones); i += workers {
					if err := clones[i].change(ctx, random); err != nil {
						return fmt.Errorf("vm%d: %w", i, err)
					}
					changes.Add(1)
					time.Sleep(50 * time.Millisecond)
				}
			}
			return nil
		})
	}
	changeAll := func() {
		for until := changes.Load() + int64(len(clones)); changes.Load() < until; time.Sleep(10 * time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatal(group.Wait())
			}
		}
	}
	kills := rounds(2, 6)
	for k := range kills {
		o, victim := besides(t, l, []uint8{1, uint8(firstSlot + k)}[k%2])
		o.run("volume flatten vm%d --no-wait", k)
		must(t, l.Do([]Fault{FaultKill, FaultPowerLoss}[k%2], victim))
		changeAll()
		o.run("volume flatten vm%d", k)
		must(t, l.Do(FaultRestart, victim))
		awaitVolumes(t, l)
	}
	stop.Store(true)
	must(t, group.Wait())
	for _, c := range clones {
		want, err := os.ReadFile(c.image)
		must(t, err)
		must(t, hasData(within(t, ample), c.client, want, 0))
		runTool(t, "e2fsck", "-fn", c.image)
	}
	t.Logf("%d clones, %d changes, %d kills", len(clones), changes.Load(), kills)
}

// TestADetachWhileTheParentIsSilent: the parent has no redundancy, and its node is dead. A host's
// requests for inherited blocks wait, but they must not delay the fencing of that host.
func TestADetachWhileTheParentIsSilent(t *testing.T) {
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3, Slots: -1})
	h, o := openHost(t, l), operator{t, l, "n1"}
	s, err := l.AskCluster(t.Context())
	must(t, err)
	disk := s.Disks[slices.IndexFunc(s.Disks, func(d report.DiskStatus) bool { return d.NodeName == "n3" })].ID
	o.run("volume create golden --size 4MiB --thin --layout 1+0 --disks %d", disk)
	data := bytes.Repeat([]byte("golden. "), mib/8)
	must(t, clientOf(t, h, l, 1).WriteAt(within(t, ample), data, 0))
	o.run("volume clone golden vm --layout 2+1")
	c := clientOf(t, h, l, 2)
	o.run("host add web --mac %s", c.MAC())
	o.run("volume attach vm web")
	must(t, hasData(within(t, ample), c, data[:4096], 0))

	if owner(t, l, 1) != "n3" { // another owner could still answer from its cache
		must(t, l.Place(within(t, ample), 1, "n3"))
		must(t, Await(within(t, ample), l, "the handoff", func(s *NodeStatus) bool { return OwnerIn(s, 1) == "n3" }))
	}
	must(t, l.Do(FaultKillAll, "n3"))
	must(t, Await(within(t, ample), l, "a problem that names the clone", func(s *NodeStatus) bool {
		return s.Volumes[1].Active && s.Volumes[1].Origin.Unavailable != "" &&
			slices.ContainsFunc(s.Problems, func(p report.Problem) bool {
				return strings.Contains(p.What, "clone") && strings.Contains(p.What, "vm")
			})
	}))
	must(t, c.WriteAt(within(t, ample), data[:4096], 2*mib)) // a whole block needs no parent
	waiting, abandon := context.WithCancel(t.Context())
	defer abandon()
	ended := make(chan error, 2)
	go func() { ended <- c.ReadAt(waiting, make([]byte, 4096), 8192) }()
	go func() { ended <- c.WriteAt(waiting, make([]byte, 512), 16384) }()
	select {
	case err := <-ended:
		t.Fatalf("a request for an inherited block has ended without the parent: %v", err)
	case <-time.After(1500 * time.Millisecond):
	}
	o.run("volume detach vm web")

	must(t, l.Do(FaultRestart, "n3"))
	other := clientOf(t, h, l, 2)
	o.run("host add next --mac %s", other.MAC())
	o.run("volume attach vm next")
	awaitVolumes(t, l)
	must(t, hasData(within(t, ample), other, data, 0)) // without the fenced host's write
}

// TestClonesThroughMigrationAndRecovery: a chain of clones keeps its data while a node is down,
// when layouts change, and when the cluster metadata is recovered from the disks. A full copy of a
// clone completes although the node that was running it dies.
func TestClonesThroughMigrationAndRecovery(t *testing.T) {
	if !*long {
		t.Skip("takes a minute: -lab.long")
	}
	t.Parallel()
	l := newLab(t, Spec{Nodes: 3, Slots: -1, DiskBytes: 8 * gib})
	h, o, images := openHost(t, l), operator{t, l, "n1"}, map[uint8][]byte{}
	change := func(slot, like uint8, from, to int) {
		images[slot] = append(bytes.Clone(images[like]), make([]byte, 96*mib-len(images[like]))...)
		_, _ = rand.NewChaCha8([32]byte{slot}).Read(images[slot][from:to])
		must(t, clientOf(t, h, l, slot).WriteAt(within(t, ample), images[slot][from:to], int64(from)))
	}
	check := func() {
		t.Helper()
		for slot, image := range images {
			must(t, hasData(within(t, ample), clientOf(t, h, l, slot), image, 0))
		}
	}
	o.run("volume create golden --size 96MiB --thin --slot 1")
	change(1, 0, 0, 80*mib)
	o.run("volume clone golden child --slot 2")
	change(2, 1, mib+512, 3*mib)
	o.run("snapshot create child a")

	copying := operator{t, l, "n3"}.command("volume create copy --from child@a --slot 4")
	must(t, copying.Start())
	awaitOutput := func(line, want string) {
		for ctx := within(t, ample); ; time.Sleep(5 * time.Millisecond) {
			if out, _ := o.command("%s", line).Output(); bytes.Contains(out, []byte(want)) {
				return
			}
			must(t, ctx.Err())
		}
	}
	awaitOutput("volume show copy --json", `"receiving": true`)
	time.Sleep(200 * time.Millisecond)
	must(t, l.Do(FaultKillAll, "n3"))
	t.Log("the copy's command ends with: ", copying.Wait())
	o.run("volume clone child@a grandchild --slot 3")
	change(3, 2, 2*mib+1024, 90*mib)
	awaitOutput("volume show copy --json", `"receiving": false`)
	awaitOutput("status --events", "is copied into volume")
	images[4] = images[2]
	check()
	must(t, l.Do(FaultRestart, "n3"))
	awaitVolumes(t, l)

	o.run("migration priority redundancy")
	o.run("volume migrate golden --layout 1+1 --yes")
	o.run("volume migrate child --layout 1+2 --yes")
	must(t, Await(within(t, ample), l, "the new layouts", func(s *NodeStatus) bool {
		return s.Volumes[0].Layout == "1+1" && s.Volumes[1].Layout == "1+2"
	}))
	check()

	must(t, l.AwaitCopies(within(t, ample)))
	must(t, l.LoseDirectories("n1", "n2", "n3"))
	_, err := l.Recover(within(t, ample), "n1")
	must(t, err)
	awaitVolumes(t, l)
	check()
	o.run("volume flatten child")
	o.run("volume delete golden --yes --force")
	delete(images, 1)
	check()
}

// TestTheGoldenImageRecipe runs the commands of docs/volumes/clones.md with a small image.
func TestTheGoldenImageRecipe(t *testing.T) {
	t.Parallel()
	image := ext4Image(t, 8*mib)
	l := newLab(t, Spec{Nodes: 3, Slots: -1})
	script := "set -e\nclade volume create db --size 4MiB\nclade snapshot create db monday\n"
	for _, s := range manual.Page(t, "docs/volumes/clones.md").Steps() {
		script += s.Script() + "\n"
	}
	script += "for slot in 21 22; do clade initiator read -i eth1 e7.$slot --length 8MiB | cmp - golden.img; done\n"
	need.Namespaces(t)
	cmd := exec.CommandContext(within(t, ample), "ip", "netns", "exec", l.InitiatorNamespace(),
		"bash", "-c", strings.ReplaceAll(script, "eth1", sanNIC(0)))
	cmd.Dir = filepath.Dir(image)
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(l.Spec.Binary)+":"+os.Getenv("PATH"),
		"CLADE_DIR="+l.nodeDir("n1"))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	must(t, err)
	for _, want := range []string{"golden@v1", "vm1, vm2, vm3", "independent", "(golden) is deleted"} {
		if !bytes.Contains(out, []byte(want)) {
			t.Errorf("the output lacks %q", want)
		}
	}
}
