//go:build linux

package main

import (
	"cmp"
	"go/constant"
	"go/token"
	"go/types"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/ssa"
	"golang.org/x/tools/go/ssa/ssautil"
)

// This file finds the JSON keys of commands and low-level routes in their source. Running them
// would miss the keys that appear only in rare states.

// code is a set of functions.
type code map[*ssa.Function]bool

// loadCode returns the functions of the commands and of the low-level routes.
func loadCode(t *testing.T) (*ssa.Program, code) {
	t.Helper()
	loaded, err := packages.Load(&packages.Config{Mode: packages.LoadSyntax},
		"./...", "clade/cluster/admin", "clade/cluster/api", "clade/cluster/refusal")
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("cannot load the source: %v", err)
	}
	program, _ := ssautil.Packages(loaded, ssa.InstantiateGenerics)
	program.Build()
	return program, ssautil.AllFunctions(program)
}

// instructions returns the instructions of type T.
func instructions[T any](c code) (all []T) {
	for f := range c {
		for _, block := range f.Blocks {
			for _, instruction := range block.Instrs {
				if x, ok := instruction.(T); ok {
					all = append(all, x)
				}
			}
		}
	}
	return all
}

// mentionedBy returns the functions that values refer to, directly or through other functions.
func mentionedBy(values ...ssa.Value) code {
	found, seen := code{}, map[ssa.Value]bool{}
	var visit func(ssa.Value)
	operands := func(of ssa.Instruction) {
		for _, operand := range of.Operands(nil) {
			visit(*operand)
		}
	}
	visit = func(v ssa.Value) {
		if v == nil || seen[v] || isCommand(v) {
			return
		}
		seen[v] = true
		switch v := v.(type) {
		case *ssa.Function:
			found[v] = true
			for _, instruction := range instructions[ssa.Instruction](code{v: true}) {
				operands(instruction)
			}
		case *ssa.Alloc:
			for _, x := range storedIn(v) {
				visit(x)
			}
		case ssa.Instruction:
			operands(v)
		}
	}
	for _, v := range values {
		visit(v)
	}
	return found
}

func isCommand(v ssa.Value) bool {
	pointer, ok := v.Type().(*types.Pointer)
	if !ok {
		return false
	}
	named, ok := pointer.Elem().(*types.Named)
	return ok && named.Obj().Name() == "Command" && named.Obj().Pkg().Name() == "cobra"
}

// storedIn returns what is assigned to a variable, or to the elements of an array.
func storedIn(address ssa.Value) (values []ssa.Value) {
	for _, use := range *address.Referrers() {
		switch use := use.(type) {
		case *ssa.Store:
			values = append(values, use.Val)
		case *ssa.IndexAddr:
			values = append(values, storedIn(use)...)
		}
	}
	return values
}

// fieldAt returns the field that an address points to, or nil.
func fieldAt(address ssa.Value) *types.Var {
	a, ok := address.(*ssa.FieldAddr)
	if !ok {
		return nil
	}
	return a.X.Type().Underlying().(*types.Pointer).Elem().Underlying().(*types.Struct).Field(a.Field)
}

func (c code) assignedTo(field *types.Var) (values []ssa.Value) {
	for _, store := range instructions[*ssa.Store](c) {
		if fieldAt(store.Addr) == field {
			values = append(values, store.Val)
		}
	}
	return values
}

// callers calls visit with each argument for a parameter, and with the call.
func (c code) callers(p *ssa.Parameter, visit func(argument ssa.Value, call *ssa.CallCommon)) {
	for _, x := range instructions[ssa.CallInstruction](c) {
		if call := x.Common(); call.StaticCallee() == p.Parent() {
			visit(call.Args[slices.Index(p.Parent().Params, p)], call)
		}
	}
}

// sources returns the values of which v may be a copy.
func (c code) sources(v ssa.Value) (values []ssa.Value) {
	switch v := v.(type) {
	case *ssa.MakeInterface:
		return []ssa.Value{v.X}
	case *ssa.Phi:
		return v.Edges
	case *ssa.Parameter:
		c.callers(v, func(argument ssa.Value, _ *ssa.CallCommon) { values = append(values, argument) })
	case *ssa.Field:
		return c.assignedTo(v.X.Type().Underlying().(*types.Struct).Field(v.Field))
	case *ssa.UnOp:
		if field := fieldAt(v.X); field != nil {
			return c.assignedTo(field)
		}
		if variable, ok := v.X.(*ssa.Alloc); ok && v.Op == token.MUL {
			return storedIn(variable)
		}
	case *ssa.Extract:
		if call, ok := v.Tuple.(*ssa.Call); ok {
			return results(call, v.Index)
		}
	case *ssa.Call:
		return results(v, 0)
	}
	return values
}

func results(call *ssa.Call, index int) (values []ssa.Value) {
	if call.Call.Value.Name() == "append" {
		return call.Call.Args
	}
	if f := call.Call.StaticCallee(); f != nil {
		for _, r := range instructions[*ssa.Return](code{f: true}) {
			values = append(values, r.Results[index])
		}
	}
	return values
}

func constantText(v ssa.Value) string {
	if c, ok := v.(*ssa.Const); ok && c.Value != nil && c.Value.Kind() == constant.String {
		return constant.StringVal(c.Value)
	}
	return ""
}

// commandCode returns the values that make up each command's RunE, by its name and Short.
func (c code) commandCode() map[[2]string][]ssa.Value {
	found := map[[2]string][]ssa.Value{}
	var assign func(command ssa.Value, run []ssa.Value)
	assign = func(command ssa.Value, run []ssa.Value) {
		switch v := command.(type) {
		case *ssa.Alloc:
			for _, use := range c.textsOfField(v, "Use") {
				name, _, _ := strings.Cut(use, " ")
				for _, short := range c.textsOfField(v, "Short") {
					key := [2]string{name, short}
					found[key] = append(found[key], run...)
				}
			}
			return
		case *ssa.Parameter:
			c.callers(v, func(x ssa.Value, call *ssa.CallCommon) { assign(x, slices.Concat(run, call.Args)) })
			return
		case *ssa.Call: // a function that takes a command returns that command
			if i := slices.IndexFunc(v.Call.Args, isCommand); i >= 0 {
				assign(v.Call.Args[i], run)
				return
			}
		}
		for _, source := range c.sources(command) {
			assign(source, run)
		}
	}
	for _, store := range instructions[*ssa.Store](c) {
		if field := fieldAt(store.Addr); field != nil && field.Name() == "RunE" {
			assign(store.Addr.(*ssa.FieldAddr).X, []ssa.Value{store.Val})
		}
	}
	return found
}

func (c code) textsOfField(literal *ssa.Alloc, name string) (texts []string) {
	for _, use := range *literal.Referrers() {
		if address, ok := use.(*ssa.FieldAddr); ok && fieldAt(address).Name() == name {
			for _, v := range storedIn(address) {
				for _, source := range append(c.sources(v), v) {
					texts = append(texts, constantText(source))
				}
			}
		}
	}
	return texts
}

// routeCode returns the values that make up each low-level route's handler, by method and path.
func (c code) routeCode() map[string][]ssa.Value {
	found, pattern := map[string][]ssa.Value{}, regexp.MustCompile(`^[A-Z]+ /\S+$`)
	for _, call := range instructions[*ssa.Call](c) {
		for _, argument := range call.Call.Args {
			if text := constantText(argument); pattern.MatchString(text) {
				found[text] = call.Call.Args
			}
		}
	}
	return found
}

// jsonOf returns the path and type of each JSON value that the code passes to a method of
// encoding/json: Encode or Decode.
func (c code) jsonOf(method string) []string {
	w := jsonWalk{code: c, open: map[any]bool{}}
	for _, call := range instructions[*ssa.Call](c) {
		f := call.Call.StaticCallee()
		if f != nil && f.Name() == method && strings.HasPrefix(f.String(), "(*encoding/json.") {
			w.value("", call.Call.Args[1])
		}
	}
	return w.paths
}

type jsonWalk struct {
	code
	open  map[any]bool // the values and types that are being visited; both can be recursive
	paths []string
}

// value follows interfaces and maps to their sources, because their types do not show the keys.
func (w *jsonWalk) value(path string, v ssa.Value) {
	if w.open[v] {
		return
	}
	w.open[v] = true
	defer delete(w.open, v)
	w.typed(path, v.Type())
	if name := v.Type().String(); name != "any" && name != "[]any" && !strings.HasPrefix(name, "map[string]") {
		return
	}
	for _, source := range w.sources(v) {
		w.value(path, source)
	}
	if slice, ok := v.(*ssa.Slice); ok {
		for _, element := range storedIn(slice.X) {
			w.value(path+"[]", element)
		}
	}
	for _, update := range instructions[*ssa.MapUpdate](w.code) {
		key := constantText(update.Key)
		if key != "" && (update.Map == v || slices.Contains(w.sources(update.Map), v)) {
			w.value(path+"."+key, update.Value)
		}
	}
}

func (w *jsonWalk) typed(path string, t types.Type) {
	if w.open[t] {
		return
	}
	w.open[t] = true
	defer delete(w.open, t)
	if kind := jsonScalar(t); kind != "" {
		w.paths = append(w.paths, path+":"+kind)
		return
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		w.typed(path, t.Elem())
	case *types.Map:
		w.typed(path+"{}", t.Elem())
	case interface{ Elem() types.Type }:
		w.typed(path+"[]", t.Elem())
	case *types.Struct:
		for i := range t.NumFields() {
			name, _, _ := strings.Cut(reflect.StructTag(t.Tag(i)).Get("json"), ",")
			switch f := t.Field(i); {
			case f.Embedded() && name == "":
				w.typed(path, f.Type())
			case f.Exported() && name != "-":
				w.typed(path+"."+cmp.Or(name, f.Name()), f.Type())
			}
		}
	}
}

// jsonScalar returns the JSON type of a Go type, or "" for an object or a list.
func jsonScalar(t types.Type) string {
	marshal, _, _ := types.LookupFieldOrMethod(t, true, nil, "MarshalText")
	switch basic, ok := t.Underlying().(*types.Basic); {
	case marshal != nil, t.String() == "[]byte":
		return "string"
	case !ok:
		return ""
	case basic.Info()&types.IsNumeric != 0:
		return "number"
	default:
		return basic.Name()
	}
}
