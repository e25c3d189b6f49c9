package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const slowTable = ".ci/slow-tests"

// TestEveryTestBelongsToARun requires a phase for each test that CI skips, shortens or does not
// compile. The phases themselves fail if a test is skipped there too.
func TestEveryTestBelongsToARun(t *testing.T) {
	suites := map[string]testSuite{}
	for name, text := range trackedFiles(t, "*_test.go") {
		dir := path.Dir(name)
		if suites[dir] == nil {
			suites[dir] = testSuite{}
		}
		suites[dir].add(t, text)
	}
	listed := map[string]bool{}
	for line := range strings.Lines(read(t, slowTable)) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] == "#" {
			continue
		}
		dir := fields[1]
		for pattern := range strings.SplitSeq(fields[2], "|") {
			names := suites[dir].matching(pattern)
			if len(names) == 0 {
				t.Errorf("%s: no test of %s matches %s", slowTable, dir, pattern)
			}
			for _, name := range names {
				listed[dir+" "+name] = true
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(suites)) {
		for _, name := range suites[dir].outsideCI() {
			if !listed[dir+" "+name] {
				t.Errorf("%s %s belongs to no run: add it to %s", dir, name, slowTable)
			}
		}
	}
}

// A testSuite holds the functions of one package's test files, by name.
type testSuite map[string]*testFunction

type testFunction struct {
	skips bool // all or some of its work, unless it gets a flag, a build tag or a special environment
	calls []string
}

func (s testSuite) add(t *testing.T, source string) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	tagged := strings.HasPrefix(source, "//go:build mutation")
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		name := f.Name.Name
		if s[name] == nil { // methods of different types can share a name
			s[name] = &testFunction{}
		}
		// make mutations selects its tests by name.
		if tagged && strings.HasPrefix(name, "Test") && !strings.Contains(name, "Mutation") {
			s[name].skips = true
		}
		ast.Inspect(f.Body, s[name].visit)
	}
}

var (
	falseInCI = regexp.MustCompile(`^([^|]* && )?(testing\.Short\(\)|testing\.CoverMode\(\) != ""|` +
		`runtime\.GOOS != "linux")( && [^|]*)?$`)
	skipCall = regexp.MustCompile(`\b(t|tb)\.Skip(f|Now)?$`)
	longFlag = regexp.MustCompile(`^!?\*(long|\w+Long)$`)
)

func (f *testFunction) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.IfStmt:
		if longFlag.MatchString(types.ExprString(n.Cond)) && slices.ContainsFunc(n.Body.List, changesSteps) {
			f.skips = true
		}
		return n.Else != nil || !falseInCI.MatchString(types.ExprString(n.Cond))
	case *ast.CallExpr:
		callee := types.ExprString(n.Fun)
		f.skips = f.skips || skipCall.MatchString(callee)
		f.calls = append(f.calls, callee[strings.LastIndex(callee, ".")+1:])
	}
	return true
}

// changesSteps reports whether a statement does more than choose a size or a number of rounds.
func changesSteps(statement ast.Stmt) bool {
	switch s := statement.(type) {
	case *ast.AssignStmt:
		return strings.HasPrefix(types.ExprString(s.Rhs[0]), "append(") // a further case
	case *ast.ReturnStmt:
		return len(s.Results) == 0
	}
	return true
}

// matching returns the tests that go test -run selects.
func (s testSuite) matching(pattern string) []string {
	selects := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s)), func(name string) bool {
		return !strings.HasPrefix(name, "Test") || !selects.MatchString(name)
	})
}

func (s testSuite) outsideCI() []string {
	return slices.DeleteFunc(s.matching("."), func(name string) bool { return !s.skips(name, map[string]bool{}) })
}

func (s testSuite) skips(name string, seen map[string]bool) bool {
	f := s[name]
	if f == nil || seen[name] {
		return false
	}
	seen[name] = true
	return f.skips || slices.ContainsFunc(f.calls, func(callee string) bool { return s.skips(callee, seen) })
}

func TestWhichTestsAreOutsideCI(t *testing.T) {
	s := testSuite{}
	s.add(t, `package p
		func (r rig) needLong()  { if !*long { r.t.Skip() } }
		func TestPlain()         { TestPlain() }
		func TestShort()         { if testing.Short() { t.Skip() } }
		func TestShortOrFlag()   { if testing.Short() || !*long { t.Skip() } }
		func TestShortened()     { if *long { more() } }
		func TestSmaller()       { if *long { rounds = 5 } }
		func TestThroughMethod() { newRig().needLong() }`)
	s.add(t, "//go:build mutation\n\npackage p\nfunc TestTagged() {}\nfunc TestMutations() {}")
	want := []string{"TestShortOrFlag", "TestShortened", "TestTagged", "TestThroughMethod"}
	if got := s.outsideCI(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
