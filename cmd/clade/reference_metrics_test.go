//go:build linux

package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const metricIntroduction = "# Metrics reference\n\n" +
	"Each node serves these metrics at `/metrics`, along with the standard Go and process metrics. Some exist only\n" +
	"while they apply, for example during a resync, or only on a volume's owner.\n" +
	"[Monitoring](../operate/monitoring.md) explains how to collect them.\n\n" +
	"| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n"

// metricReference reads the metrics from the source, because no single node exports all of them.
func metricReference(t *testing.T) string {
	t.Helper()
	rows, literal := map[string]string{}, regexp.MustCompile(`"(clade_[a-z_]+)"`)
	var mentioned []string
	sources := productSources(t, "../../cluster")
	for _, path := range slices.Sorted(maps.Keys(sources)) {
		source := &metricSource{text: sources[path], values: map[string]ast.Expr{}, rows: rows}
		names := literal.FindAllStringSubmatch(source.text, -1)
		if len(names) == 0 {
			continue
		}
		for _, name := range names {
			mentioned = append(mentioned, name[1])
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source.text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		source.read(file)
	}
	for _, name := range mentioned {
		if rows[name] == "" {
			t.Errorf("the metric %s has no help text next to its name", name)
		}
	}
	var page strings.Builder
	page.WriteString(metricIntroduction)
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		page.WriteString(rows[name])
	}
	return page.String()
}

// metricSource is a Go file that defines metrics.
type metricSource struct {
	text   string
	values map[string]ast.Expr // what each variable was last assigned, and what each function returns
	rows   map[string]string   // of the reference, by metric
}

func (s *metricSource) read(file *ast.File) {
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil && len(f.Body.List) == 1 {
			if r, ok := f.Body.List[0].(*ast.ReturnStmt); ok && len(r.Results) == 1 {
				s.values[f.Name.Name] = r.Results[0]
			}
		}
	}
	ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
		switch node := node.(type) {
		case *ast.AssignStmt:
			if len(node.Lhs) == len(node.Rhs) {
				for i, left := range node.Lhs {
					s.values[types.ExprString(left)] = node.Rhs[i]
				}
			}
		case *ast.CallExpr:
			s.readCall(node, parents[len(parents)-1])
		case *ast.CompositeLit:
			s.readOptions(node, parents[len(parents)-1])
		}
		return true
	})
}

// readCall handles prometheus.NewDesc, and helpers such as gauge(name, help, value, labels...).
func (s *metricSource) readCall(call *ast.CallExpr, parent ast.Node) {
	if len(call.Args) < 2 {
		return
	}
	name, help, kind := stringValue(call.Args[0]), stringValue(call.Args[1]), "gauge"
	if !strings.HasPrefix(name, "clade_") {
		return
	}
	if strings.HasSuffix(name, "_total") {
		kind = "counter"
	}
	var labels []string
	switch types.ExprString(call.Fun) {
	case "hist":
		kind, labels = "histogram", s.vectorLabels(parent)
	case "prometheus.NewDesc":
		labels = s.strings(call.Args[2])
		if v, ok := parent.(*ast.ValueSpec); ok && strings.Contains(s.text, "ConstHistogram("+v.Names[0].Name+",") {
			kind = "histogram"
		}
	default:
		for pair := range slices.Chunk(s.strings(call.Args[min(3, len(call.Args)):]...), 2) {
			labels = append(labels, pair[0])
		}
	}
	s.add(name, kind, help, labels)
}

// readOptions handles prometheus.CounterOpts and its relatives.
func (s *metricSource) readOptions(options *ast.CompositeLit, parent ast.Node) {
	fields := map[string]ast.Expr{}
	for _, element := range options.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok {
			fields[types.ExprString(field.Key)] = field.Value
		}
	}
	if name := stringValue(fields["Name"]); strings.HasPrefix(name, "clade_") {
		kind := strings.TrimSuffix(strings.TrimPrefix(types.ExprString(options.Type), "prometheus."), "Opts")
		labels := append(s.vectorLabels(parent), s.strings(fields["ConstLabels"])...)
		s.add(name, strings.ToLower(kind), stringValue(fields["Help"]), labels)
	}
}

func (s *metricSource) add(name, kind, help string, labels []string) {
	if help != "" {
		s.rows[name] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, kind, strings.Join(labels, ", "), tableCell(help))
	}
}

// vectorLabels returns the labels in a call such as prometheus.NewCounterVec(options, labels).
func (s *metricSource) vectorLabels(node ast.Node) []string {
	if call, ok := node.(*ast.CallExpr); ok {
		return s.strings(call.Args[1:]...)
	}
	return nil
}

// strings flattens expressions into a list of strings, with "" for each that is not a constant.
func (s *metricSource) strings(expressions ...ast.Expr) (list []string) {
	for _, e := range expressions {
		switch e := e.(type) {
		case nil:
		case *ast.CompositeLit:
			list = append(list, s.strings(e.Elts...)...)
		case *ast.KeyValueExpr:
			list = append(list, stringValue(e.Key))
		default:
			if elements := s.sliceElements(e); elements != nil {
				list = append(list, s.strings(elements...)...)
			} else {
				list = append(list, stringValue(e))
			}
		}
	}
	return list
}

// sliceElements returns the parts of the slice that a variable or a call stands for, or nil.
func (s *metricSource) sliceElements(e ast.Expr) []ast.Expr {
	switch e := e.(type) {
	case *ast.CompositeLit:
		return e.Elts
	case *ast.Ident:
		return s.sliceElements(s.values[e.Name])
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "append" {
			return e.Args
		}
		return s.sliceElements(e.Fun)
	}
	return nil
}

// stringValue returns the value of a string literal, or of a sum of literals, and otherwise "".
func stringValue(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		return stringValue(e.X) + stringValue(e.Y)
	}
	return ""
}
