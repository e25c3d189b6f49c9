package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"clade/integration/mutate/probe"
)

// A test is a test function or one of its subtests, with what it did without a mutant.
type test struct {
	binary, dir, name string
	baseline          result
	caught            int            // mutants so far
	caughtIn          map[string]int // the same, by file
}

type result struct {
	cpu, elapsed time.Duration
	failed       bool
	cutOff       bool // by its CPU limit
	output       string
}

// A batch is tests of one binary that run in one process, because most tests cost less than its
// start.
type batch []*test

// baseline returns what the tests took without a mutant.
func (b batch) baseline() (sum result) {
	for _, t := range b {
		sum.cpu += t.baseline.cpu
		sum.elapsed += t.baseline.elapsed
	}
	return sum
}

// run limits CPU time, so that a busy machine gives the same verdicts. The generous timeout is for
// deadlocks, and the 4 GiB for endless loops that allocate.
func (b batch) run(cpu time.Duration, env string) (result, error) {
	tmp, err := os.MkdirTemp("", "m") // a test that crashes leaves its files behind
	if err != nil {
		return result{}, err
	}
	limits := fmt.Sprintf(`ulimit -t %d; ulimit -d 4194304; exec "$@"`, (cpu+time.Second-1)/time.Second)
	timeout := 2*time.Minute + 10*b.baseline().elapsed
	var patterns []string
	for _, t := range b {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(t.name), "/", "$/^")+"$")
	}
	cmd := exec.Command("sh", "-c", limits, "sh", b[0].binary, "-test.short", "-test.failfast", "-test.v",
		"-test.run="+strings.Join(patterns, "|"), "-test.timeout="+timeout.String())
	cmd.Dir = b[0].dir
	cmd.Env = append(cmd.Environ(), env, "TMPDIR="+tmp, "GOMAXPROCS=1")
	cmd.WaitDelay = time.Second
	start := time.Now()
	out, err := cmd.Output()
	state := cmd.ProcessState
	if state == nil {
		return result{}, errors.Join(err, os.RemoveAll(tmp))
	}
	return result{
		cpu:     state.UserTime() + state.SystemTime(),
		elapsed: time.Since(start),
		failed:  state.ExitCode() > 0,
		cutOff:  !state.Exited(),
		output:  string(out),
	}, os.RemoveAll(tmp)
}

// A suite knows which tests can notice each mutant.
type suite struct {
	options
	work     string          // a temporary directory, which contains overlayFile
	reaching map[int][]*test // by mutant: the tests in which it would change a value
}

const overlayFile = "overlay.json"

// addPackage compiles the tests in a directory, and runs each of them without a mutant.
func (s *suite) addPackage(dir string) error {
	binary := filepath.Join(s.work, strings.ReplaceAll(dir, "/", "-")+".test")
	overlay := filepath.Join(s.work, overlayFile)
	if _, err := output("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary, "./"+dir); err != nil {
		return err
	}
	if _, err := os.Stat(binary); errors.Is(err, fs.ErrNotExist) {
		return nil // the package has no tests
	}
	names, err := output(binary, "-test.list", s.run)
	if err != nil {
		return err
	}
	chosen, err := s.chosenSource(dir)
	if err != nil {
		return err
	}
	for name := range strings.FieldsSeq(names) {
		if chosen != "" && !strings.Contains(chosen, "\nfunc "+name+"(") {
			continue
		}
		if err := s.addTest(&test{binary: binary, dir: dir, name: name}); err != nil {
			return err
		}
	}
	return nil
}

// chosenSource returns the text of the test files that the user has named in a directory.
func (s *suite) chosenSource(dir string) (string, error) {
	var all []byte
	for _, file := range s.testFiles {
		if filepath.Dir(file) != dir {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		all = append(all, source...)
	}
	return string(all), nil
}

const (
	// A test counts only with what it does in this time, or in the budget if that is longer.
	baselineLimit = 2 * time.Second
	// The subtests of a slower test run separately, because most mutants concern few of them.
	splitAbove = 50 * time.Millisecond
)

var subtestStart = regexp.MustCompile(`(?m)^=== RUN +(\w+/[^/\s]+)$`)

func (s *suite) addTest(t *test) error {
	t.caughtIn = map[string]int{}
	reached, err := os.MkdirTemp(s.work, "")
	if err != nil {
		return err
	}
	if t.baseline, err = (batch{t}).run(max(s.budget, baselineLimit), probe.ReachedEnv+"="+reached); err != nil {
		return err
	}
	if t.baseline.failed {
		fmt.Fprintf(os.Stderr, "ignoring %s in %s: it fails without a mutant\n", t.name, t.dir)
		return nil
	}
	if t.baseline.cutOff {
		fmt.Fprintf(os.Stderr, "%s in %s runs only in part: raise -budget\n", t.name, t.dir)
	}
	if t.baseline.cpu > splitAbove && !strings.Contains(t.name, "/") {
		for _, match := range subtestStart.FindAllStringSubmatch(t.baseline.output, -1) {
			if err := s.addTest(&test{binary: t.binary, dir: t.dir, name: match[1]}); err != nil {
				return err
			}
		}
	}
	files, err := os.ReadDir(reached)
	for _, file := range files {
		id, _ := strconv.Atoi(file.Name())
		if !slices.ContainsFunc(s.reaching[id], t.contains) {
			s.reaching[id] = append(s.reaching[id], t)
		}
	}
	return err
}

// contains reports whether another test is a subtest of t.
func (t *test) contains(other *test) bool {
	return other.binary == t.binary && strings.HasPrefix(other.name, t.name+"/")
}

// judge runs the tests that reach a mutant, until one fails or the budget is spent. It starts with
// those that are cheap and have caught other mutants, above all in the same file.
func (s *suite) judge(m mutant) (caught bool, ran int, err error) {
	tests := s.reaching[m.id]
	price := func(t *test) time.Duration {
		return t.baseline.cpu / time.Duration(1+min(t.caught, 4)+16*t.caughtIn[m.start.Filename])
	}
	slices.SortFunc(tests, func(a, b *test) int { return cmp.Compare(price(a), price(b)) })
	for spent := time.Duration(0); len(tests) > 0 && spent < s.budget; {
		var b batch
		b, tests = nextBatch(tests, 1+2*ran, s.budget-spent)
		ran += len(b)
		limit := 5*b.baseline().cpu + time.Second/2
		tooSlow := b[0].baseline.cutOff || b[0].baseline.cpu > s.budget
		if tooSlow {
			limit = s.budget
		}
		r, err := b.run(limit, probe.ActiveEnv+"="+strconv.Itoa(m.id))
		if err != nil {
			return false, ran, err
		}
		if loops := r.cutOff && !tooSlow; r.failed || loops {
			t := b.lastStarted(r.output)
			t.caught++
			t.caughtIn[m.start.Filename]++
			return true, ran, nil
		}
		spent += r.cpu
	}
	return false, ran, nil
}

// nextBatch takes the first test, and the next ones of its binary up to a number and a CPU time.
func nextBatch(tests []*test, size int, cpu time.Duration) (b batch, rest []*test) {
	for _, t := range tests {
		cpu -= t.baseline.cpu
		if len(b) == 0 || (len(b) < size && cpu >= 0 && t.binary == b[0].binary) {
			b = append(b, t)
		} else {
			rest = append(rest, t)
		}
	}
	return b, rest
}

// lastStarted returns the test that has ended a run by failing.
func (b batch) lastStarted(output string) *test {
	start := func(t *test) int { return strings.LastIndex(output, "=== RUN   "+t.name+"\n") }
	return slices.MaxFunc(b, func(x, y *test) int { return cmp.Compare(start(x), start(y)) })
}
