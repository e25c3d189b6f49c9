// Mutate disables the conditions of Go code one at a time, and lists those that no test misses.
// It compiles each package only once, and does not change the source tree. docs/dev/mutations.md
// explains its use.
package main

import (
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
	sample            int
	seed              uint64
	budget            time.Duration
}

// defaultTargets have mutants that cannot harm the machine.
var defaultTargets = []string{"./aoe", "./raid/...", "./membership/...", "./cluster/core/..."}

func main() {
	var o options
	flag.StringVar(&o.since, "since", "", "mutate only the lines changed since this `commit`")
	flag.StringVar(&o.tests, "tests", "", "also run the tests in these `directories`, separated by commas")
	flag.StringVar(&o.run, "run", "^(Test|Fuzz|Example)", "run only the tests that match this `pattern`")
	flag.IntVar(&o.sample, "sample", 0, "try a random sample of `n` mutants (default all)")
	flag.Uint64Var(&o.seed, "seed", 1, "the seed of the sample")
	flag.DurationVar(&o.budget, "budget", 10*time.Second, "CPU time after which a mutant gets no further test")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: go run ./integration/mutate [flags] ./PACKAGE... FILE.go... FILE_test.go...")
		flag.PrintDefaults()
	}
	flag.Parse()
	for _, arg := range flag.Args() {
		if strings.HasSuffix(arg, "_test.go") {
			o.testFiles = append(o.testFiles, filepath.Clean(arg))
		} else {
			o.targets = append(o.targets, arg)
		}
	}
	if len(o.targets) == 0 && o.since != "" {
		o.targets = defaultTargets
		fmt.Fprintln(os.Stderr, "looking for changes in", strings.Join(o.targets, " "))
	}
	if len(o.targets) == 0 || o.budget <= 0 || o.sample < 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := mutate(o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

func mutate(o options, out io.Writer) (err error) {
	work, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	all, err := writeOverlay(o, work)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		fmt.Fprintln(out, "no conditions to mutate")
		return nil
	}
	s := suite{options: o, work: work, reaching: map[int][]*test{}}
	for _, dir := range testDirs(o, all) {
		if err := s.addPackage(dir); err != nil {
			return err
		}
	}
	mutants := sample(all, o.sample, o.seed)
	total := 0
	for _, m := range mutants {
		caught, ran, err := s.judge(m)
		switch {
		case err != nil:
			return err
		case caught:
			total++
		case ran == 0:
			fmt.Fprintf(out, "%s  [never %v in a test]\n", m, !m.forced)
		default:
			fmt.Fprintf(out, "%s  [survived %d of %d tests]\n", m, ran, len(s.reaching[m.id]))
		}
	}
	fmt.Fprintf(out, "caught %d of %d mutants (%d%%); %d exist\n",
		total, len(mutants), 100*total/len(mutants), len(all))
	return nil
}

// writeOverlay writes instrumented copies of the targets, and the file that makes Go compile them.
func writeOverlay(o options, work string) ([]mutant, error) {
	files, err := sourceFiles(o.targets)
	if err != nil {
		return nil, err
	}
	var all []mutant
	copies := map[string]string{}
	lastID := 0
	for i, name := range files {
		source, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		instrumented, mutants, err := instrument(name, source, lastID+1)
		if err != nil {
			return nil, err
		}
		lastID += len(mutants)
		if o.since != "" {
			if mutants, err = changedSince(o.since, name, mutants); err != nil {
				return nil, err
			}
		}
		if len(mutants) == 0 {
			continue
		}
		all = append(all, mutants...)
		copies[name] = filepath.Join(work, fmt.Sprintf("%d.go", i))
		if err := os.WriteFile(copies[name], instrumented, 0o600); err != nil {
			return nil, err
		}
	}
	if lastID > probe.MaxID {
		return nil, fmt.Errorf("more than %d conditions: name fewer packages", probe.MaxID)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": copies})
	if err != nil {
		return nil, err
	}
	return all, os.WriteFile(filepath.Join(work, overlayFile), overlay, 0o600)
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
		dirs = append(dirs, filepath.Dir(m.start.Filename))
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

// sample returns n of the mutants in their order, or all of them if n is 0.
func sample(all []mutant, n int, seed uint64) []mutant {
	var chosen []mutant
	for i, rank := range rand.New(rand.NewPCG(seed, 0)).Perm(len(all)) {
		if n == 0 || rank < n {
			chosen = append(chosen, all[i])
		}
	}
	return chosen
}
