package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"clade/integration/need"
)

func TestWhichConditionsAreMutated(t *testing.T) {
	for body, want := range map[string]string{
		`if a {}`:                     "false: a",
		`if a || (b || c) {}`:         "false: a, false: b, false: c",
		`if a && b {}`:                "false: a && b, true: a, true: b",
		`return a && (b || c)`:        "true: a, true: (b || c), false: b, false: c",
		`switch { case a, b: }`:       "false: a, false: b",
		`switch a { case b: }`:        "",
		`const c = a && b`:            "",
		`if !g.Assert(a && b, "") {}`: "",
		`if a {} else if b {}`:        "false: a, false: b",
	} {
		mutants, err := parseMutants("p.go", []byte("package p; func f() {"+body+"}"), 1)
		var got []string
		for _, m := range mutants {
			_, change, _ := strings.Cut(m.String(), "always ")
			got = append(got, change)
		}
		if err != nil || strings.Join(got, ", ") != want {
			t.Errorf("%s: got %q, %v; want %s", body, got, err, want)
		}
	}
}

func TestSamplesDependOnlyOnTheSeed(t *testing.T) {
	all := make([]mutant, 100)
	for i := range all {
		all[i].id = i
	}
	first := sample(all, 10, 1)
	if len(first) != 10 || !slices.Equal(first, sample(all, 10, 1)) || slices.Equal(first, sample(all, 10, 2)) {
		t.Errorf("sample: %v", first)
	}
}

func TestEachPackageIsSampledAndWeightedByItsSize(t *testing.T) {
	all := make([]mutant, 100)
	for i := range all {
		all[i].start.Filename = "large/a.go"
	}
	all[0].start.Filename, all[1].start.Filename = "small/a.go", "small/b.go"
	var out strings.Builder
	printShares(&out, all, sample(all, 10, 1), map[string]int{"large": 5, "small": 2})
	want := " 50%  large: caught 5 of 10 mutants; 98 exist\n" +
		"100%  small: caught 2 of 2 mutants; 2 exist\n" +
		" 51%  of all 100 mutants\n"
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}

const (
	subject = `package p
func Valid(n int) bool {
	return n > 0 &&
		n < 10 &&
		n != 7
}
func Spin(n int) {
	for ; ; n-- { if n == 0 { return } }
}
`
	subjectTests = `package p
import "testing"
func TestLow(t *testing.T)    { if Valid(0) { t.Fail() } }
func TestHigh(t *testing.T)   { Valid(10) }
func TestSpin(t *testing.T)   { Spin(1) }
func TestBroken(t *testing.T) { Valid(7); t.Fail() }
`
)

func TestSurvivorsAreListed(t *testing.T) {
	need.Program(t, "git", "git")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	write := func(name, text string) { must(os.WriteFile(name, []byte(text), 0o600)) }
	o := options{targets: []string{"."}, run: ".", budget: time.Minute}
	expect := func(since string, want ...string) {
		t.Helper()
		var out strings.Builder
		o.since = since
		must(mutate(o, &out))
		if out.String() != strings.Join(want, "\n")+"\n" {
			t.Errorf("got\n%swant\n%s", &out, strings.Join(want, "\n"))
		}
	}
	module := t.TempDir()
	must(os.CopyFS(module+"/integration/mutate/probe", os.DirFS("probe")))
	t.Chdir(module)
	write("go.mod", "module clade\ngo 1.27\n")
	write("p.go", subject)
	write("p_test.go", subjectTests)
	expect("",
		"p.go:5:3: always true: n != 7  [never false in a test]",
		"p.go:4:3: always true: n < 10  [survived 1 of 1 tests]",
		" 50%  .: caught 2 of 4 mutants; 4 exist")

	write("report", "p.go:40:3: always true: n < 10  [survived 1 of 1 tests]\n")
	o.survivors = "report"
	expect("", "p.go:4:3: always true: n < 10  [survived 1 of 1 tests]", "  0%  .: caught 0 of 1 mutants; 1 exist")
	o.survivors = ""

	tree, err := output("sh", "-c", "git init -q && git add . && git write-tree")
	must(err)
	tree = strings.TrimSpace(tree)
	expect(tree, "no conditions to mutate")
	write("p.go", strings.Replace(subject, "n > 0", "n >= 1", 1))
	write("new.go", "package p\nfunc f(b bool) { if b {} }\n")
	write("new_test.go", "package p\nimport \"testing\"\nfunc TestNew(*testing.T) { f(true) }\n")
	o.testFiles = []string{"p_test.go"}
	expect(tree, "new.go:2:21: always false: b  [never true in a test]", " 50%  .: caught 1 of 2 mutants; 2 exist")
}

func TestWhichTestsShareAProcess(t *testing.T) {
	var tests []*test
	for _, name := range strings.Fields("a1 b1 a2 a3") {
		tests = append(tests, &test{binary: name[:1], name: name, baseline: result{cpu: time.Second}})
	}
	for name, c := range map[string]struct {
		size int
		cpu  time.Duration
		last string
	}{
		"those of one binary": {9, time.Minute, "a3"},
		"up to a number":      {2, time.Minute, "a2"},
		"within the budget":   {9, 3 * time.Second, "a2"},
		"at least one":        {9, 0, "a1"},
	} {
		b, rest := nextBatch(tests, c.size, c.cpu)
		if b[len(b)-1].name != c.last || slices.Contains(b, tests[1]) || len(b)+len(rest) != len(tests) {
			t.Errorf("%s: %d tests up to %s, and %d are left", name, len(b), b[len(b)-1].name, len(rest))
		}
	}
	if got := batch(tests).lastStarted("=== RUN   a3\n=== RUN   b1\n=== RUN   b1/x\n"); got.name != "b1" {
		t.Errorf("%s has failed", got.name)
	}
}
