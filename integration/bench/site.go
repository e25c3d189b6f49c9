package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"clade/aoe/initiator/bench"
	"clade/integration/lab"
)

// namePrefix begins the names of everything that a run makes outside of its labs; the number of its process follows.
const namePrefix = "clade-bench-"

// site is a target that runs, and where its initiator has to be.
type site struct {
	row       string
	addresses []string // of the volumes
	netns     string   // of the initiator
	nic       string
	pids      []int
	lab       *lab.Lab // nil: the target is no Clade
	disks     []string // files whose pages are thrown away before a cold read
	contents  contents
	killed    string // the node that is down; empty: none
	down      func() error

	nvme *lab.NVMeReport // nil: the initiator uses AoE
}

// contents describes what was written to a site's volume.
type contents struct {
	filled    uint64 // bytes at the start of the volume that have been written
	whole     bool   // all loads use the whole volume
	cached    bool   // loads use only as much as a small cache holds
	aged      bool   // it is aged before each round
	snapshots int    // taken for that
}

// command runs a program that has to end well, and returns what it printed.
func command(ctx context.Context, name string, args ...string) ([]byte, error) {
	var out, complaints bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdout, cmd.Stderr = &out, &complaints
	if err := cmd.Run(); err != nil {
		err = cmp.Or(ctx.Err(), err)
		return nil, fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, strings.TrimSpace(complaints.String()))
	}
	return out.Bytes(), nil
}

// wire is what a lab's SAN is, for one target: an initiator, a switch and a target, each in a namespace of its own.
type wire struct{ initiator, middle, target string }

const nic = "san0" // in both

func newWire(ctx context.Context, name string, mtu int) (*wire, error) {
	base := fmt.Sprintf("%s%d-%s", namePrefix, os.Getpid(), name)
	w := &wire{initiator: base + "-i", middle: base + "-m", target: base + "-t"}
	size := strconv.Itoa(mtu)
	var steps [][]string
	for _, ns := range []string{w.initiator, w.middle, w.target} {
		steps = append(steps, []string{"netns", "add", ns})
	}
	steps = append(steps, []string{"-n", w.middle, "link", "add", "br0", "mtu", size, "type", "bridge", "mcast_snooping", "0"})
	for i, ns := range []string{w.initiator, w.target} {
		port := fmt.Sprintf("port%d", i)
		steps = append(steps,
			[]string{"-n", w.middle, "link", "add", port, "mtu", size, "type", "veth", "peer", "name", nic, "mtu", size, "netns", ns},
			[]string{"-n", w.middle, "link", "set", port, "master", "br0", "up"},
			[]string{"-n", ns, "link", "set", nic, "up"})
	}
	steps = append(steps, []string{"-n", w.middle, "link", "set", "br0", "up"})
	for _, s := range steps {
		if _, err := command(ctx, "ip", s...); err != nil {
			return nil, errors.Join(err, w.remove())
		}
	}
	return w, nil
}

func (w *wire) remove() error {
	var errs []error
	for _, ns := range []string{w.initiator, w.middle, w.target} {
		if _, err := os.Stat(filepath.Join("/run/netns", ns)); err == nil {
			_, err = command(context.Background(), "ip", "netns", "del", ns)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// simple starts a target that is one process on a wire of its own. The process ends with this one.
func simple(ctx context.Context, row, name, volume string, mtu int, args func(nic string) []string) (*site, error) {
	w, err := newWire(ctx, name, mtu)
	if err != nil {
		return nil, err
	}
	var log bytes.Buffer
	cmd := exec.Command("ip", append([]string{"netns", "exec", w.target}, args(nic)...)...) // ip becomes the program
	cmd.Stdout, cmd.Stderr = &log, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // in this session, for its precedence
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", row, err), w.remove())
	}
	s := &site{row: row, addresses: []string{volume}, netns: w.initiator, nic: nic, pids: []int{cmd.Process.Pid}}
	s.down = func() error {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // killed
		return w.remove()
	}
	return s, nil
}

// startNull starts the null target.
func (b *bencher) startNull(ctx context.Context) (*site, error) {
	return simple(ctx, rowNull, "null", "e9.1", 9000, func(nic string) []string {
		return []string{b.binary, "bench", "null-target", "-i", nic, "e9.1", "--size", fmt.Sprintf("%dB", volumeBytes)}
	})
}

// vbladeBuffers is the buffer count that vblade advertises: with its default of 16 no initiator would keep more than 16 frames in flight.
const vbladeBuffers = "64"

// startVblade starts vblade on a file in memory, without -s: it answers writes from the page cache.
func (b *bencher) startVblade(ctx context.Context) (*site, error) {
	if err := install(ctx, b.tell, "vblade"); err != nil {
		return nil, err
	}
	file := filepath.Join(b.ram, "vblade")
	f, err := os.Create(file)
	if err == nil {
		err = errors.Join(f.Truncate(volumeBytes), f.Close())
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", rowVblade, err)
	}
	return simple(ctx, rowVblade, "vblade", "e8.1", 9000, func(nic string) []string {
		return []string{"vblade", "-b", vbladeBuffers, "8", "1", nic, file}
	})
}

// install asks apt for those of Debian's packages whose program, which has the same name, is missing.
func install(ctx context.Context, tell func(string, ...any), packages ...string) error {
	packages = slices.DeleteFunc(packages, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	})
	if len(packages) == 0 {
		return nil
	}
	tell("installing %s", strings.Join(packages, ", "))
	if _, err := command(ctx, "apt-get", "update", "-q"); err != nil {
		return err
	}
	_, err := command(ctx, "env", append([]string{"DEBIAN_FRONTEND=noninteractive", "apt-get", "install", "-yq", "--no-install-recommends"}, packages...)...)
	return err
}

// diskBytes is the size of the smallest disk that has a whole journal. Disk files are sparse.
const diskBytes = 32 << 30

// shape returns the lab of one of cladeRows.
func (b *bencher) shape(row string) lab.Spec {
	spec := map[string]lab.Spec{
		rowRAM: {Layout: "1+0", Nodes: 1, Dir: b.ram}, row10: {Layout: "1+0", Nodes: 1},
		row11: {Layout: "1+1", Nodes: 2},
		row21: {Layout: "2+1", Nodes: 3}, row21Small: {Layout: "2+1", Nodes: 3, MTU: 1500},
		row12: {Layout: "1+2", Nodes: 3}, row42: {Layout: "4+2", Nodes: 6},
	}[row]
	spec.SizeBytes, spec.MTU = b.setup.sizeMiB*mib, cmp.Or(spec.MTU, 9000)
	spec.CacheBytes = b.setup.cacheMiB * mib
	if row != rowRAM {
		spec.DiskBytes = diskBytes
	}
	return spec
}

// startLab creates a lab below spec.Dir, or else in the run's directory.
func (b *bencher) startLab(ctx context.Context, row string, spec lab.Spec) (*site, error) {
	b.tell("%s", row)
	b.labs++
	spec.Name = fmt.Sprintf("b%d-%d", os.Getpid(), b.labs)
	spec.Dir = filepath.Join(cmp.Or(spec.Dir, b.dir), spec.Name)
	spec.Binary, spec.Held = cmp.Or(spec.Binary, b.binary), true
	spec = spec.WithHardwareOf(b.hardware)
	spec.NotStrict = true // the default depends on the machine and on the release
	l, err := lab.Up(ctx, spec, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", row, err)
	}
	s := &site{row: row, netns: l.InitiatorNamespace(), down: l.Down, lab: l}
	if err = s.look(ctx); err == nil && b.setup.strict {
		err = s.setStrict(ctx, true)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", row, err), l.Down())
	}
	return s, nil
}

func (b *bencher) remove(s *site) { b.ok(s.down()) }

// operate runs an admin command on the site's first node.
func (s *site) operate(ctx context.Context, args ...string) error {
	_, err := s.lab.Run(ctx, 0, append(args, "--dir", s.lab.DataDir(s.lab.Nodes[0].Name)))
	return err
}

// emptyCaches restarts all nodes, and drops their disks from the page cache.
func (s *site) emptyCaches(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := errors.Join(s.lab.Do(lab.FaultKillAll, lab.AllNodes), s.lab.Do(lab.FaultRestart, lab.AllNodes))
	if err != nil {
		return err
	}
	return errors.Join(lab.AwaitHealthy(ctx, s.lab), s.look(ctx), s.syncDisks(true))
}

// emptyCachesOnline empties the caches without a restart. A new owner has cached nothing.
func (s *site) emptyCachesOnline(ctx context.Context) error {
	return errors.Join(s.rotateOwners(ctx), s.syncDisks(true))
}

// rotateOwners hands the first volume to the next node, and each further one to the node after.
func (s *site) rotateOwners(ctx context.Context) error {
	owner, err := lab.OwnerOf(ctx, s.lab, 1)
	nodes := s.liveNodes()
	for slot := 1; slot <= len(s.addresses) && err == nil; slot++ {
		target := nodes[(slices.Index(nodes, owner)+slot)%len(nodes)]
		err = s.lab.Place(ctx, uint8(slot), target)
	}
	return err
}

func (s *site) liveNodes() []string {
	return slices.DeleteFunc(s.lab.NodeNames(), func(name string) bool { return name == s.killed })
}

// look notes which volumes, processes and files the site's lab has.
func (s *site) look(ctx context.Context) error {
	report, err := s.lab.Status(ctx)
	for until := time.Now().Add(time.Minute); err == nil && len(report.Volumes) == 0 && time.Now().Before(until) && ctx.Err() == nil; { // no node has answered in time
		report, err = s.lab.Status(ctx)
	}
	if err != nil {
		return err
	}
	if len(report.Volumes) == 0 {
		return fmt.Errorf("%s: no node has listed the volumes", s.row)
	}
	s.nic, s.addresses, s.pids, s.disks = report.Initiator.Interface, nil, nil, nil
	for i := range report.Volumes {
		s.addresses = append(s.addresses, report.Volumes[i].Address)
	}
	for _, n := range report.Nodes {
		if n.Name == s.killed {
			continue
		}
		if n.Pid == 0 || n.GuardianPid == 0 {
			return fmt.Errorf("%s: node %s does not run", s.row, n.Name)
		}
		s.pids = append(s.pids, n.Pid, n.GuardianPid)
		disks, _ := filepath.Glob(filepath.Join(report.Dir, n.Name, "disk*")) // the pattern is good
		s.disks = append(s.disks, disks...)
	}
	return nil
}

// bench runs `clade bench` where a site's initiator is.
func (b *bencher) bench(ctx context.Context, s *site, each time.Duration, more ...string) (*bench.Result, error) {
	seconds := each.Seconds()
	args := []string{"netns", "exec", s.netns, b.binary, "bench", "--json", "--destroy",
		"--seconds", fmt.Sprint(seconds), "--warm-up", fmt.Sprint(min(0.5, seconds/3))}
	args = append(args, s.transportArgs()...)
	for _, pid := range s.pids {
		args = append(args, "--pid", strconv.Itoa(pid))
	}
	ctx, cancel := context.WithTimeout(ctx, each+2*time.Minute)
	defer cancel()
	out, err := command(ctx, "ip", append(args, more...)...)
	if err != nil {
		return nil, err
	}
	var r bench.Result
	if err := json.Unmarshal(out, &r); err != nil {
		return nil, err
	}
	return &r, nil
}

// syncDisks has the disk files written: a large volume's tables would be for a minute, at the cost of what is measured. With drop, the page cache
// then forgets them, so that the next reads come from the disk.
func (s *site) syncDisks(drop bool) error {
	for _, path := range s.disks {
		f, err := os.Open(path)
		if err != nil {
			return fmt.Errorf("%s: %w", s.row, err)
		}
		err = unix.Fdatasync(int(f.Fd()))
		if err == nil && drop {
			err = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
		}
		if err = errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("%s: sync of %s: %w", s.row, path, err)
		}
	}
	return nil
}

// sweep takes away what runs that were killed have left outside of their labs: namespaces, directories, file systems in memory.
func sweep(dir string) error {
	var errs []error
	names, _ := filepath.Glob("/run/netns/" + namePrefix + "*") // the patterns are good
	dirs, _ := filepath.Glob(filepath.Join(dir, namePrefix+"*"))
	for _, path := range append(names, dirs...) {
		number, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(path), namePrefix), "-")
		pid, err := strconv.Atoi(number)
		if err != nil || unix.Kill(pid, 0) == nil {
			continue // not ours, or at work
		}
		if strings.HasPrefix(path, "/run/netns/") {
			_, err = command(context.Background(), "ip", "netns", "del", filepath.Base(path))
		} else {
			err = removeDir(path)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// removeDir removes the directory of a run, and the file system in memory in it.
func removeDir(dir string) error {
	err := unix.Unmount(filepath.Join(dir, "ram"), unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmount %s: %w", filepath.Join(dir, "ram"), err)
	}
	return os.RemoveAll(dir)
}
