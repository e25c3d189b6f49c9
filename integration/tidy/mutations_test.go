package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"clade/integration/rules/patch"
)

var (
	ruleHook     = regexp.MustCompile(`rule\.Off\("(\w+)"\)`)
	ruleMark     = regexp.MustCompile(`\[M:([\w, ]+)\]`)
	ruleName     = regexp.MustCompile(`[A-Z][A-Z0-9_]*[A-Z0-9][a-z]?`)
	ruleList     = regexp.MustCompile(`^"(` + ruleName.String() + `[ +]?)+"$`)
	modelMutant  = regexp.MustCompile(`\bBUG_(\w+)`)
	mutationTest = regexp.MustCompile(`(?ms)^//go:build [^!\n]*mutation.*^func Test\w*Mutation`)
	storyTable   = regexp.MustCompile(`\b(stories|\w+Stories)(\[.*\])? += `)
)

// TestEveryRuleHasAMutationTest compares the rules that the patches can switch off with the
// rules that `make mutations` does switch off (docs/dev/mutations.md).
func TestEveryRuleHasAMutationTest(t *testing.T) {
	sources := trackedFiles(t, "*.go")
	hooks := findAll(ruleHook, trackedFiles(t, "*/"+patch.File))
	if len(hooks) < 600 {
		t.Fatalf("only %d rules found", len(hooks))
	}
	tested := map[string]bool{}
	for _, m := range mutations(t, sources) {
		if hooks[m.rule] == "" {
			t.Errorf("%s switches off %s, but no rules.patch has a switch with that name", m.file, m.rule)
		}
		if !m.optional {
			tested[m.rule] = true
		}
	}
	for name, file := range hooks {
		if !tested[name] {
			t.Errorf("%s: no test switches off %s: add it to a mutation_test.go or a table of stories", file, name)
		}
	}
}

// TestMarkedRulesExist checks that a patch or a Spin model can switch off each rule that the
// protocol marks [M:NAME].
func TestMarkedRulesExist(t *testing.T) {
	hooks := findAll(ruleHook, trackedFiles(t, "*/"+patch.File))
	mutants := findAll(modelMutant, trackedFiles(t, "*.pml"))
	marks := findAll(ruleMark, trackedFiles(t, "docs/dev/*.md"))
	delete(marks, "NAME") // explains the mark
	if len(marks) == 0 {
		t.Fatal("no marks found")
	}
	for list, page := range marks {
		for _, name := range ruleName.FindAllString(list, -1) {
			if hooks[name] == "" && mutants[name] == "" {
				t.Errorf("%s marks %s, which neither the code nor a model can switch off", page, name)
			}
		}
	}
}

// findAll maps each value of the pattern's first group to a file that contains it.
func findAll(pattern *regexp.Regexp, files map[string]string) map[string]string {
	found := map[string]string{}
	for file, text := range files {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			found[m[1]] = file
		}
	}
	return found
}

// mutation is a rule's name in a test.
type mutation struct {
	rule, file string
	optional   bool // the test switches it off only on request
}

// mutations returns the rules that mutation tests and their packages' story tables name.
func mutations(t *testing.T, sources map[string]string) (all []mutation) {
	t.Helper()
	testFiles, testDirs := map[string]bool{}, map[string]bool{}
	for file, text := range sources {
		if strings.HasPrefix(text, "//go:build") && mutationTest.MatchString(text) {
			testFiles[file] = true
			testDirs[filepath.Dir(file)] = true
		}
	}
	for file, text := range sources {
		if !strings.HasSuffix(file, "_test.go") || !testDirs[filepath.Dir(file)] {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range parsed.Decls {
			source := text[decl.Pos()-parsed.FileStart : decl.End()-parsed.FileStart]
			if testFiles[file] || storyTable.MatchString(source) {
				all = append(all, mutationsIn(decl, file)...)
			}
		}
	}
	return all
}

// mutationsIn collects the string literals that consist of rule names.
func mutationsIn(decl ast.Decl, file string) (found []mutation) {
	var optionalUntil token.Pos
	for node := range ast.Preorder(decl) {
		switch node := node.(type) {
		case *ast.CompositeLit:
			if file == "integration/sim/mutation_test.go" && hasField(node, "name") && !hasField(node, "always") {
				optionalUntil = node.End()
			}
		case *ast.BasicLit:
			isEnvironment := strings.HasPrefix(node.Value, `"CLADE_`)
			if isEnvironment || !ruleList.MatchString(node.Value) {
				continue
			}
			for _, name := range ruleName.FindAllString(node.Value, -1) {
				found = append(found, mutation{rule: name, file: file, optional: node.Pos() < optionalUntil})
			}
		}
	}
	return found
}

func hasField(literal *ast.CompositeLit, name string) bool {
	return slices.ContainsFunc(literal.Elts, func(element ast.Expr) bool {
		field, ok := element.(*ast.KeyValueExpr)
		if !ok {
			return false
		}
		key, ok := field.Key.(*ast.Ident)
		return ok && key.Name == name
	})
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
