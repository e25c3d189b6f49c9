// Mutate disables the conditions of Go code one at a time, and lists those that no test misses.
// It compiles each package only once, and does not change the source tree. docs/dev/mutations.md
// explains its use.
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"clade/integration/mutate/probe"
)

type options struct {
	targets           []string
	testFiles         []string // their directories run no other tests
	since, tests, run string
	survivors         string // a file with an earlier report
	sample            int
	seed              uint64
	budget            time.Duration
}

// defaultSample is the number of mutants of each package when no code is named.
const defaultSample = 30

func main() {
	var o options
	flag.StringVar(&o.since, "since", "", "mutate only the lines changed since this `commit`")
	flag.StringVar(&o.survivors, "survivors", "", "try only the survivors in this `file`, the output of an earlier run")
	flag.StringVar(&o.tests, "tests", "", "also run the tests in these `directories`, separated by commas")
	flag.StringVar(&o.run, "run", "^(Test|Fuzz|Example)", "run only the tests that match this `pattern`")
	flag.IntVar(&o.sample, "sample", 0, "try a random sample of `n` mutants of each package")
	flag.Uint64Var(&o.seed, "seed", 0, "the seed of the sample (default a random one)")
	flag.DurationVar(&o.budget, "budget", 2*time.Second, "CPU time after which a mutant gets no further test")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: go run ./integration/mutate [flags] [./PACKAGE... FILE.go... FILE_test.go...]")
		flag.PrintDefaults()
	}
	flag.Parse()
	if o.budget <= 0 || o.sample < 0 {
		flag.Usage()
		os.Exit(2)
	}
	o.setTargets(flag.Args())
	if o.sample > 0 {
		o.seed = cmp.Or(o.seed, 1+rand.Uint64N(1e9))
		fmt.Printf("-sample %d -seed %d -budget %v\n", o.sample, o.seed, o.budget)
	}
	if err := mutate(o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

// setTargets sorts the arguments into code and tests. The default is all code that holds data.
func (o *options) setTargets(args []string) {
	for _, arg := range args {
		if strings.HasSuffix(arg, "_test.go") {
			o.testFiles = append(o.testFiles, filepath.Clean(arg))
		} else {
			o.targets = append(o.targets, arg)
		}
	}
	switch {
	case len(o.targets) > 0:
	case o.since != "":
		o.targets = append([]string{"./aoe"}, dataCode...)
		fmt.Fprintln(os.Stderr, "looking for changes in", strings.Join(o.targets, " "))
	case o.survivors != "":
		o.targets = dataCode
	default:
		o.targets = dataCode
		o.tests += "," + dataTests
		o.sample = cmp.Or(o.sample, defaultSample)
	}
}

func mutate(o options, out io.Writer) (err error) {
	all, err := findMutants(o)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		fmt.Fprintln(out, "no conditions to mutate")
		return nil
	}
	work, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	mutants := sample(all, o.sample, o.seed)
	if err := writeOverlay(mutants, work); err != nil {
		return err
	}
	s := suite{options: o, work: work, reaching: map[int][]*test{}}
	for _, dir := range testDirs(o, mutants) {
		if err := s.addPackage(dir); err != nil {
			return err
		}
	}
	caughtIn := map[string]int{}
	for _, m := range mutants {
		caught, ran, err := s.judge(m)
		switch {
		case err != nil:
			return err
		case caught:
			caughtIn[m.dir()]++
		case ran == 0:
			fmt.Fprintf(out, "%s  [never %v in a test]\n", m, !m.forced)
		default:
			fmt.Fprintf(out, "%s  [survived %d of %d tests]\n", m, ran, len(s.reaching[m.id]))
		}
	}
	printShares(out, all, mutants, caughtIn)
	return nil
}

// printShares weights each package's share by the number of its mutants, because the samples of
// small and large packages have the same size.
func printShares(out io.Writer, all, tried []mutant, caughtIn map[string]int) {
	dirs, existing := byPackage(all)
	_, triedIn := byPackage(tried)
	estimate := 0.0
	for _, dir := range dirs {
		caught, n, exist := caughtIn[dir], len(triedIn[dir]), len(existing[dir])
		fmt.Fprintf(out, "%3d%%  %s: caught %d of %d mutants; %d exist\n", 100*caught/n, dir, caught, n, exist)
		estimate += float64(caught*exist) / float64(n)
	}
	if len(dirs) > 1 {
		fmt.Fprintf(out, "%3d%%  of all %d mutants\n", int(100*estimate)/len(all), len(all))
	}
}

// findMutants returns the mutants that the options select, before a sample is drawn.
func findMutants(o options) ([]mutant, error) {
	files, err := sourceFiles(o.targets)
	if err != nil {
		return nil, err
	}
	var all []mutant
	lastID := 0
	for _, name := range slices.DeleteFunc(files, supportsTests) {
		source, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		mutants, err := parseMutants(name, source, lastID+1)
		if err != nil {
			return nil, err
		}
		lastID += len(mutants)
		if o.since != "" {
			if mutants, err = changedSince(o.since, name, mutants); err != nil {
				return nil, err
			}
		}
		all = append(all, mutants...)
	}
	if lastID > probe.MaxID {
		return nil, fmt.Errorf("more than %d conditions: name fewer packages", probe.MaxID)
	}
	if o.survivors != "" {
		return listedIn(o.survivors, all)
	}
	return all, nil
}

// writeOverlay writes instrumented copies of the mutants' files, and the file that makes Go compile
// them. Other conditions get no probe, so that the tests of a sample run at their normal speed.
func writeOverlay(mutants []mutant, work string) error {
	byFile := map[string][]mutant{}
	for _, m := range mutants {
		byFile[m.start.Filename] = append(byFile[m.start.Filename], m)
	}
	copies := map[string]string{}
	for name, mutants := range byFile {
		source, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		copies[name] = filepath.Join(work, fmt.Sprintf("%d.go", len(copies)))
		if err := os.WriteFile(copies[name], instrument(source, mutants), 0o600); err != nil {
			return err
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(work, overlayFile), overlay, 0o600)
}

func testDirs(o options, mutants []mutant) []string {
	var dirs []string
	for dir := range strings.FieldsFuncSeq(o.tests, func(r rune) bool { return r == ',' }) {
		dirs = append(dirs, filepath.Clean(dir))
	}
	for _, file := range o.testFiles {
		dirs = append(dirs, filepath.Dir(file))
	}
	for _, m := range mutants {
		dirs = append(dirs, m.dir())
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}
