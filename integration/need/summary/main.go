// Command summary reads the output of `go test -json`. It prints each failure immediately, and ends
// with the slowest tests, the failed ones and their messages, and one line of totals. It writes the
// skipped tests to a file, by reason. It exits with 1 if a package has failed, or if no test has
// run. Its arguments are the packages that the run has left out, except for a sample.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// event is a line of `go test -json`: see `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

type timing struct {
	name    string
	seconds float64
}

type testID struct{ pkg, name string }

type summary struct {
	out     io.Writer
	pending map[testID][]string // output of the tests and packages that are still running
	skipped map[string]string   // reasons by test name
	failed  []string
	digests map[string][]string // by the names in failed
	passed  int
	timings []timing
}

// logPrefix begins a message of t.Log or t.Skip.
var logPrefix = regexp.MustCompile(`^\s+(\S+\.go):(\d+): `)

func (s *summary) add(e event) {
	id := testID{e.Package, e.Test}
	name := strings.TrimSpace(strings.TrimPrefix(e.Package, "clade/") + " " + e.Test)
	if e.Test != "" && e.Elapsed > 0 {
		s.timings = append(s.timings, timing{name, e.Elapsed})
	}
	switch e.Action {
	case "build-output":
		fmt.Fprint(s.out, e.Output)
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") && e.Output != "PASS\n" {
			s.pending[id] = append(s.pending[id], e.Output)
		}
	case "fail":
		// A package or a test also fails with its parts, which have been counted already.
		part := name + "/"
		if e.Test == "" {
			part = name + " "
		}
		if !slices.ContainsFunc(s.failed, func(other string) bool { return strings.HasPrefix(other, part) }) {
			s.failed = append(s.failed, name)
			s.digests[name] = digest(strings.TrimPrefix(e.Package, "clade/"), s.pending[id])
		}
		// A panic or a timeout leaves tests without a verdict. Their output holds the cause.
		for other := range s.pending {
			if e.Test == "" && other.pkg == e.Package && other != id {
				s.print(other)
			}
		}
		s.print(id)
	case "pass", "skip":
		if lines := s.pending[id]; e.Test == "" && len(lines) > 0 {
			fmt.Fprint(s.out, lines[len(lines)-1]) // the package's verdict
		} else if e.Test != "" && e.Action == "skip" {
			s.skipped[name] = skipReason(lines)
		} else {
			delete(s.skipped, name) // it ran at the second attempt
			s.passed++
		}
		delete(s.pending, id)
	}
}

func (s *summary) print(id testID) {
	fmt.Fprint(s.out, strings.Join(s.pending[id], ""))
	delete(s.pending, id)
}

// printSlowest lists the n slowest tests. A subtest is listed only if it took longer than its
// parent, whose time does not include parallel subtests.
func (s *summary) printSlowest(n int) {
	slices.SortStableFunc(s.timings, func(a, b timing) int {
		return cmp.Or(cmp.Compare(b.seconds, a.seconds), cmp.Compare(a.name, b.name))
	})
	var listed []timing
	for _, t := range s.timings {
		isParent := func(other timing) bool { return strings.HasPrefix(t.name, other.name+"/") }
		if len(listed) < n && !slices.ContainsFunc(listed, isParent) {
			listed = append(listed, t)
		}
	}
	if len(listed) > 0 {
		fmt.Fprintln(s.out, "\nSlowest tests:")
	}
	for _, t := range listed {
		fmt.Fprintf(s.out, "%8.1f s  %s\n", t.seconds, t.name)
	}
}

// skipReason returns the first line of a skipped test's last message.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		if prefix := logPrefix.FindString(line); prefix != "" {
			return strings.TrimSpace(line[len(prefix):])
		}
	}
	return "no reason given"
}

// summarize copies the events of in to out as text, and reports whether all packages have passed.
func summarize(in io.Reader, out io.Writer, slowest int, skipFile string, omitted ...string) bool {
	s := &summary{out: out, pending: map[testID][]string{}, skipped: map[string]string{},
		digests: map[string][]string{}}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Fprintln(out, lines.Text())
			continue
		}
		s.add(e)
	}
	if err := lines.Err(); err != nil {
		s.failed = append(s.failed, "reading the output of go test: "+err.Error())
	}
	if s.passed == 0 && len(s.failed) == 0 {
		s.failed = append(s.failed, "no test has run")
	}
	if err := s.writeSkipped(skipFile, omitted); err != nil {
		s.failed = append(s.failed, "writing the list of skipped tests: "+err.Error())
	}
	s.printSlowest(slowest)
	verdict := "PASS"
	if len(s.failed) > 0 {
		verdict = "FAIL"
		fmt.Fprintln(out, "\nFailed:")
	}
	for _, name := range s.failed {
		fmt.Fprintf(out, "  %s\n%s", name, strings.Join(s.digests[name], ""))
	}
	skipped := fmt.Sprintf("%d skipped", len(s.skipped))
	if len(omitted) > 0 {
		skipped += fmt.Sprintf(", %d slow packages left to ALL=1", len(omitted))
	}
	fmt.Fprintf(out, "\n%s: %d tests passed, %d failed, %s (listed in %s)\n",
		verdict, s.passed, len(s.failed), skipped, skipFile)
	return len(s.failed) == 0
}

func (s *summary) writeSkipped(file string, omitted []string) error {
	byReason := map[string][]string{}
	if len(omitted) > 0 {
		byReason["slow packages, of which at most a sample has run: make test ALL=1"] = omitted
	}
	for _, name := range slices.Sorted(maps.Keys(s.skipped)) {
		byReason[s.skipped[name]] = append(byReason[s.skipped[name]], name)
	}
	var text []byte
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		text = fmt.Appendf(text, "%s\n    %s\n", reason, strings.Join(byReason[reason], "\n    "))
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}

func main() {
	slowest := flag.Int("slowest", 0, "list this many of the slowest tests")
	skipFile := flag.String("skipped", "bin/skipped-tests.txt", "write the skipped tests to this file")
	flag.Parse()
	if !summarize(os.Stdin, os.Stdout, *slowest, *skipFile, flag.Args()...) {
		os.Exit(1)
	}
}
