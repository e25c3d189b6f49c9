// Command bench runs Clade's end-to-end benchmarks in network namespaces:
//
//	bench [targets]   Clade against a null target, vblade and the disk (targets.go)
//	bench scale       more volumes, nodes and initiators; takeover and resync (scale.go)
//	bench sustained   what snapshots and thin volumes cost in long runs of writes (sustained.go)
//	bench compare     two builds of Clade by turns (compare.go)
//	bench manual      the manual's table of speed (manual.go)
//	bench aged        two builds on a volume that was overwritten under snapshots (aged.go)
//	bench slowed      slowed core loops, as a model of servers with many cores (slowed.go)
//	bench recovery    two builds during resyncs, and takeovers of 4,096 volumes (recovery.go)
//	bench attachments the cost of idle NVMe/TCP hosts (attachments.go)
//	bench overload    capped disks, under up to four times their capacity (overload.go)
//	bench stalls      how long each fault of a volume's owner stalls a host (stalls.go)
//	bench quiet       two builds with many lightly used volumes on many disks (quiet.go)
//	bench strict      strict and plain reads, on few and on many disks (strict.go)
//	bench template    clones of a template; imports, restores, receives and flattens (template.go)
//
// All of them fill one record (record.go), which report.go renders. docs/dev/performance.md
// explains the figures.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"clade/integration/lab"
)

const ramBytes = 4 << 30

// A benchmark has these parts.
type benchmark struct {
	title       string
	each        time.Duration // the default of --each
	rounds      int           // the default of --rounds
	sizeMiB     uint64        // the default of --size; 0: volumeBytes
	rows, loads []string      // what --rows and --loads choose from
	defaultRows []string      // nil: all
	measure     func(*bencher, context.Context)
	goals       func(*record) []goal // may be nil
	baseline    baselineUse
}

// baselineUse says whether a benchmark takes --against.
type baselineUse int

const (
	baselineOptional baselineUse = iota + 1
	baselineRequired
)

var benchmarks = map[string]*benchmark{
	"targets": &targetsBenchmark, "scale": &scaleBenchmark, "sustained": &sustainedBenchmark,
	"compare": &compareBenchmark, "manual": &manualBenchmark, "thin": &thinBenchmark,
	"attachments": &attachmentsBenchmark, "aged": &agedBenchmark, "slowed": &slowedBenchmark,
	"recovery": &recoveryBenchmark, "overload": &overloadBenchmark, "stalls": &stallsBenchmark,
	"quiet": &quietBenchmark, "strict": &strictBenchmark, "template": &templateBenchmark,
}

// bencher is one run of a benchmark.
type bencher struct {
	record
	binary, against string
	dir             string // of this run, on the disk that is measured
	ram             string // a tmpfs below it
	each            time.Duration
	rounds          int
	warmUp          time.Duration
	setup           setup
	rows            []string
	loads           []*load
	stalls, idle    bool // --loads includes loadStall, loadIdle
	limitMBps       uint64
	hardware        lab.Spec // as the flags choose it
	labs            int      // created so far
	began           time.Time
	log             io.Writer
}

// setup holds the flags that say how clusters are prepared.
type setup struct {
	clusters   int
	slowdown   int
	sizeMiB    uint64
	noRestart  bool
	nvme, thin bool
	degraded   bool
	strict     bool
	cacheMiB   int64
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := execute(ctx, os.Stdout, os.Stderr, os.Args[1:]); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func execute(ctx context.Context, stdout, stderr io.Writer, args []string) error {
	if slices.Equal(args, []string{holdCommand}) {
		return holdAttachments(ctx, os.Stdin)
	}
	name := "targets"
	if len(args) > 0 && benchmarks[args[0]] != nil {
		name, args = args[0], args[1:]
	}
	kind, b := benchmarks[name], &bencher{began: time.Now(), log: stderr}
	f := flag.NewFlagSet("bench "+name, flag.ContinueOnError)
	f.SetOutput(stderr)
	root := f.String("dir", "/var/tmp", "directory on the disk to measure; not a file system in memory")
	out := f.String("out", "bin", "directory for the report, as Markdown and JSON")
	rows := f.String("rows", "", "measure only these, or all; names or parts of: "+strings.Join(kind.rows, "; "))
	loads := f.String("loads", "", "measure only these, of "+strings.Join(kind.loads, ","))
	f.StringVar(&b.binary, "clade", "bin/clade", "the program to measure")
	f.DurationVar(&b.each, "each", kind.each, "duration of one measurement")
	f.IntVar(&b.rounds, "rounds", kind.rounds, "how often each measurement is made")
	f.Uint64Var(&b.limitMBps, "limit", 0, "limit the disk's writes to this many MB/s, for all nodes together")
	f.DurationVar(&b.warmUp, "warm-up", warmTime, "load before each measurement")
	f.IntVar(&b.setup.clusters, "clusters", clustersEach, "clusters of each side in a comparison")
	b.setup.sizeMiB = cmp.Or(kind.sizeMiB, volumeBytes/mib)
	f.IntVar(&b.setup.slowdown, "slowdown", 10, "factor by which the benchmark slowed stretches each turn")
	f.BoolVar(&b.setup.noRestart, "no-restart", false, "empty the caches with a handoff, which is quicker")
	if kind != &strictBenchmark {
		f.BoolVar(&b.setup.strict, "strict", false, "use strict volumes, as nodes in virtual machines do by default")
	}
	if kind == &compareBenchmark {
		f.BoolVar(&b.setup.nvme, "nvme", false, "use NVMe/TCP instead of AoE")
		f.BoolVar(&b.setup.thin, "thin", false, "use thin volumes")
		f.BoolVar(&b.setup.degraded, "degraded", false, "kill a node after filling the volume; implies --no-restart")
	}
	if kind == &compareBenchmark || kind == &agedBenchmark {
		f.Int64Var(&b.setup.cacheMiB, "cache", 0, "MiB of each node's cache (default: as a node chooses)")
	}
	var hardware pflag.FlagSet
	b.hardware.HardwareFlags(&hardware)
	hardware.VisitAll(func(h *pflag.Flag) { f.Var(h.Value, h.Name, h.Usage) })
	if kind.baseline != 0 || kind.sizeMiB != 0 {
		f.Uint64Var(&b.setup.sizeMiB, "size", b.setup.sizeMiB, "MiB of the volume; at least 256")
	}
	if kind.baseline != 0 {
		f.Func("against", "the `program` to compare with, such as an earlier release", func(path string) (err error) {
			b.against, err = filepath.Abs(path)
			return err
		})
	}
	if err := f.Parse(args); err != nil {
		return err
	}
	b.rows = pick(kind.rows, *rows)
	if *rows == "" && kind.defaultRows != nil {
		b.rows = kind.defaultRows
	}
	chosen := pick(kind.loads, *loads)
	for _, name := range chosen {
		switch name {
		case loadStall:
			b.stalls = true
		case loadIdle:
			b.idle = true
		default:
			b.loads = append(b.loads, findLoad(name))
		}
	}
	noLoad := len(chosen) == 0 && len(kind.loads) > 0
	noBaseline := kind.baseline == baselineRequired && b.against == ""
	tooLittle := b.each <= 0 || b.rounds < 1 || b.setup.clusters < 1 || b.setup.sizeMiB < spanBytes/mib ||
		b.setup.slowdown < 2
	if tooLittle || len(b.rows) == 0 || noLoad || f.NArg() > 0 || noBaseline {
		return errNothingToMeasure
	}
	if err := os.MkdirAll(*out, 0o755); err != nil { // before minutes of measurements
		return err
	}
	err := b.session(ctx, *root, kind)
	if err != nil && len(b.Cells) == 0 {
		return err
	}
	if err != nil {
		b.Failed = append(b.Failed, "not all rounds may have run: "+err.Error())
	}
	return b.report(stdout, filepath.Join(*out, "bench-"+name), kind)
}

var errNothingToMeasure = errors.New("nothing to measure: see --help")

// session runs a benchmark in a directory of its own, at the priority of a node.
func (b *bencher) session(ctx context.Context, root string, kind *benchmark) (err error) {
	runtime.LockOSThread() // children are tied to the thread that started them
	defer runtime.UnlockOSThread()
	if os.Geteuid() != 0 {
		return errors.New("needs root, for network namespaces and raw frames")
	}
	if b.binary, err = filepath.Abs(b.binary); err == nil {
		_, err = os.Stat(b.binary)
	}
	if err != nil {
		return fmt.Errorf("%w\nBuild it first: make build", err)
	}
	if err := b.makeDirs(root); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, removeDir(b.dir)) }()
	restore, err := goFirst()
	if err != nil {
		b.tell("the priority could not be raised, so Clade's nodes may have an advantage: %v", err)
	}
	defer restore()
	b.Machine = describeMachine(ctx, b.dir)
	if b.limitMBps > 0 {
		undo, err := throttle(b.dir, b.limitMBps*1e6)
		if err != nil {
			return err
		}
		defer func() { b.ok(undo()) }()
		b.Machine += fmt.Sprintf(" Its writes were limited to %d MB/s.", b.limitMBps)
	}
	if args := b.hardware.HardwareArgs(); args != "" {
		b.Machine += " Clade's labs, but no other targets, ran with" + args + "."
	}
	if b.setup.strict {
		b.Machine += " All volumes were strict."
	} else if kind != &strictBenchmark {
		b.Machine += " No volume was strict."
	}
	kind.measure(b, ctx)
	b.Machine += fmt.Sprintf(" Rounds: %d, in %.1f minutes.", b.rounds, time.Since(b.began).Minutes())
	return context.Cause(ctx)
}

// describeMachine leaves out what it cannot find.
func describeMachine(ctx context.Context, dir string) string {
	ask := func(line ...string) string {
		out, _ := command(ctx, line[0], line[1:]...)
		return strings.Join(strings.Fields(string(out)), " ")
	}
	_, disk, _ := strings.Cut(ask("df", "--output=source,fstype", dir), "Type ")
	return fmt.Sprintf("%s, revision %s. %d cores (%s), %s, load average %s. Disk: %s.",
		time.Now().UTC().Format("2006-01-02 15:04 UTC"), ask("git", "describe", "--always", "--dirty"),
		runtime.NumCPU(), ask("sed", "-n", "/^model name/{s/.*: //p;q}", "/proc/cpuinfo"), ask("uname", "-sr"),
		ask("cut", "-d", " ", "-f", "1", "/proc/loadavg"), disk)
}

// report prints the report, and writes it to files whose names begin with base.
func (b *bencher) report(stdout io.Writer, base string, kind *benchmark) error {
	var goals []goal
	if kind.goals != nil {
		goals = kind.goals(&b.record)
	}
	text := b.markdown(kind.title, goals)
	fmt.Fprint(stdout, text)
	raw, err := json.MarshalIndent(&b.record, "", " ")
	err = errors.Join(err, os.WriteFile(base+".md", []byte(text), 0o644), os.WriteFile(base+".json", raw, 0o644))
	if kind == &targetsBenchmark {
		err = errors.Join(err, os.WriteFile(base+".svg", picture(&b.record), 0o644))
	}
	if kind == &overloadBenchmark && len(b.Failed) == 0 {
		err = errors.Join(err, os.WriteFile(base+".svg", overloadPlot(&b.record, b.rows[0]), 0o644))
	}
	if err == nil && len(b.Failed) > 0 {
		err = fmt.Errorf("%d measurements failed", len(b.Failed))
	}
	return err
}

// pick returns the names that a comma-separated list selects. An entry selects the name that it
// equals, or else all names that contain it. "all" and an empty list select everything.
func pick(names []string, list string) []string {
	if list == "" || list == "all" {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !slices.ContainsFunc(strings.Split(list, ","), func(entry string) bool {
			entry = strings.TrimSpace(entry)
			return name == entry || entry != "" && !slices.Contains(names, entry) && strings.Contains(name, entry)
		})
	})
}

// makeDirs creates the directory of the run and its tmpfs.
func (b *bencher) makeDirs(root string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(root, &st); err != nil {
		return fmt.Errorf("--dir %s: %w", root, err)
	}
	if st.Type == unix.TMPFS_MAGIC {
		return fmt.Errorf("--dir %s is in memory: name a directory on a disk", root)
	}
	_, err := lab.Sweep()
	if err = errors.Join(err, sweep(root)); err != nil {
		b.tell("what a killed run has left cannot be removed: %v", err)
	}
	b.dir = filepath.Join(root, fmt.Sprintf("%s%d", namePrefix, os.Getpid()))
	b.ram = filepath.Join(b.dir, "ram")
	if err := os.MkdirAll(b.ram, 0o755); err != nil {
		return err
	}
	if err := unix.Mount("clade-bench", b.ram, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0755", int64(ramBytes))); err != nil {
		return errors.Join(fmt.Errorf("mount a file system in memory: %w", err), os.Remove(b.ram), os.Remove(b.dir))
	}
	return nil
}

func (b *bencher) tell(f string, args ...any) {
	fmt.Fprintf(b.log, "%4.0f s  %s\n", time.Since(b.began).Seconds(), fmt.Sprintf(f, args...))
}

func (b *bencher) wants(row string) bool { return slices.Contains(b.rows, row) }

// ok reports whether err is nil. An error is noted for the report, and the run continues. After an
// interruption, all remaining steps fail quickly.
func (b *bencher) ok(err error) bool {
	if err != nil && !errors.Is(err, context.Canceled) {
		b.tell("FAILED: %v", err)
		b.Failed = append(b.Failed, err.Error())
	}
	return err == nil
}

// byTurns returns a and b in the order for a round. The order alternates, so that a slow drift of
// the machine affects both alike.
func byTurns[T any](round int, a, b T) []T {
	if round%2 == 1 {
		return []T{b, a}
	}
	return []T{a, b}
}

// builds returns the measured program, and the baseline if there is one.
func (b *bencher) builds() []string {
	if b.against == "" {
		return []string{b.binary}
	}
	return []string{b.binary, b.against}
}

// pair has one figure of each build.
type pair struct{ current, baseline float64 }

// measureByTurns measures subjects that are listed like builds. Without a baseline, its figure is
// NaN.
func measureByTurns[T any](round int, subjects []T, measure func(T) (float64, error)) (_ pair, err error) {
	figures := []float64{math.NaN(), math.NaN()}
	for _, i := range byTurns(round, 0, 1) {
		if i < len(subjects) && err == nil {
			figures[i], err = measure(subjects[i])
		}
	}
	return pair{figures[0], figures[1]}, err
}
