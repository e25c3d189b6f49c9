package patch

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A span is a range of lines. The first line of a file is 0, and to is exclusive.
type span struct{ from, to int }

type edit struct {
	span
	*hunk
}

// source is a Go file, and the hunks that have been placed in it.
type source struct {
	path         string
	lines        []string
	code         []string // the lines without comments and indentation, which hunks ignore
	packageLine  int
	imports      []string
	declarations map[string]span
	edits        []edit
}

type sources []*source

func readSources(dir string) (all sources, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		s, err := readSource(path)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

func readSource(path string) (*source, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	line := func(p token.Pos) int { return positions.Position(p).Line - 1 }
	s := &source{path: path, lines: strings.Split(string(text), "\n"), packageLine: line(file.Package),
		declarations: map[string]span{}}
	for _, group := range file.Comments {
		for i := group.Pos() - file.FileStart; i < group.End()-file.FileStart; i++ {
			if text[i] != '\n' {
				text[i] = ' '
			}
		}
	}
	for code := range strings.SplitSeq(string(text), "\n") {
		s.code = append(s.code, normalize(code))
	}
	for _, spec := range file.Imports {
		s.imports = append(s.imports, spec.Path.Value)
	}
	for _, d := range file.Decls {
		s.declarations[nameOf(d)] = span{line(d.Pos()), line(d.End()) + 1}
	}
	return s, nil
}

// nameOf returns the name by which hunks refer to a function, a method or a type.
func nameOf(d ast.Decl) string {
	if f, ok := d.(*ast.FuncDecl); ok {
		if f.Recv == nil {
			return f.Name.Name
		}
		return firstName(f.Recv.List[0].Type) + "." + f.Name.Name
	}
	return firstName(d)
}

func firstName(n ast.Node) string {
	for n := range ast.Preorder(n) {
		if name, ok := n.(*ast.Ident); ok {
			return name.Name
		}
	}
	return ""
}

// place finds the only lines that a hunk matches.
func (all sources) place(h *hunk) error {
	i := slices.IndexFunc(all, func(s *source) bool { return s.declarations[h.declaration].to > 0 })
	if i < 0 {
		return fmt.Errorf("the package has no %s. Put its new name after the @, or delete the hunk and its "+
			"mutation test if the rule is gone", h.declaration)
	}
	s := all[i]
	within := s.declarations[h.declaration]
	where := fmt.Sprintf("%s (%s:%d)", h.declaration, s.path, within.from+1)
	found := s.find(h.old, within)
	switch {
	case len(found) == 0:
		return fmt.Errorf("%s no longer has these lines:\n\t%s\nCopy their new form to the hunk's - lines, and again "+
			"with the switch to its + lines", where, strings.Join(h.old, "\n\t"))
	case len(found) > 1:
		return fmt.Errorf("the hunk matches %s %d times. Add a line of context, which begins with a space",
			where, len(found))
	}
	for _, e := range s.edits {
		if e.from < found[0].to && found[0].from < e.to {
			return fmt.Errorf("the hunk changes the same lines as the one at line %d. Merge the two", e.line)
		}
	}
	s.edits = append(s.edits, edit{found[0], h})
	return nil
}

func (s *source) find(old []string, within span) (found []span) {
	if len(old) == 0 {
		return []span{{within.to, within.to}}
	}
	var code []string
	var numbers []int
	for n := within.from; n < within.to; n++ {
		if s.code[n] != "" {
			code = append(code, s.code[n])
			numbers = append(numbers, n)
		}
	}
	for i := 0; i+len(old) <= len(code); i++ {
		if slices.Equal(code[i:i+len(old)], old) {
			found = append(found, span{numbers[i], numbers[i+len(old)-1] + 1})
		}
	}
	return found
}

// patched applies the edits from the end of the file, so that the remaining spans stay valid.
func (s *source) patched() string {
	lines, imports := slices.Clone(s.lines), slices.Clone(s.imports)
	slices.SortStableFunc(s.edits, func(a, b edit) int { return cmp.Or(b.from-a.from, b.to-a.to) })
	for _, e := range s.edits {
		lines = slices.Replace(lines, e.from, e.to, e.new...)
		for _, path := range e.imports {
			if !slices.Contains(imports, path) {
				imports = append(imports, path)
				lines[s.packageLine] += "; import " + path
			}
		}
	}
	return strings.Join(lines, "\n")
}
