package tidy

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

var lower = flag.Bool("lower", false, "write lower numbers to testdata/ratchet.txt where the tree allows it")

const ratchet = "testdata/ratchet.txt"

// defaultLimit applies to types that are not listed in the ratchet.
var defaultLimit = typeSize{methods: 60, functions: 30, fields: 24}

// exempt types are large for a reason that splitting them would not remove.
var exempt = map[string]string{"integration/lab.Lab": "few fields, and a method for each thing that tests do to a lab"}

// TestRatchetOfTypes: a type that everything passes through can be understood only as a whole. So
// its methods and fields are limited, including those of embedded types and one-pointer wrappers.
// A second limit covers methods and functions together, so converting one into the other gains
// nothing. Types that exceed the defaults have their own limits, which only fall.
func TestRatchetOfTypes(t *testing.T) {
	all, limits := measure(t), readRatchet(t)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		size := all[name]
		limit, listed := limits[name]
		if !listed {
			limit = defaultLimit
		} else {
			t.Logf("%s: %d methods, %d functions, %d fields", name, size.methods, size.functions, size.fields)
		}
		if !size.within(limit) && exempt[name] == "" {
			t.Errorf("%s has %+v, the limit is %+v. Move fields that change together, with their methods, to a type "+
				"of their own. Do not raise the limit. If the type was renamed, rename it in %s.",
				name, size, limit, ratchet)
		}
	}
	if !*lower {
		return
	}
	for name, limit := range limits {
		if limits[name] = lowered(all[name], limit); all[name].within(defaultLimit) {
			delete(limits, name)
		}
	}
	writeRatchet(t, limits)
}

func (s typeSize) within(limit typeSize) bool {
	return s.methods <= limit.methods && s.methods+s.functions <= limit.methods+limit.functions &&
		s.fields <= limit.fields
}

// lowered returns the limit for a type that has shrunk. It leaves a margin, so a small fix passes.
func lowered(size, limit typeSize) typeSize {
	methods := min(limit.methods, max(size.methods+4, defaultLimit.methods))
	sum := min(limit.methods+limit.functions, max(size.methods, methods-4)+size.functions+4)
	return typeSize{methods, sum - methods, min(limit.fields, max(size.fields+1, defaultLimit.fields))}
}

func readRatchet(t *testing.T) map[string]typeSize {
	t.Helper()
	limits := map[string]typeSize{}
	for line := range strings.Lines(read(t, "integration/tidy/"+ratchet)) {
		var name string
		var size typeSize
		if strings.HasPrefix(line, "#") {
			continue
		}
		if _, err := fmt.Sscan(line, &name, &size.methods, &size.functions, &size.fields); err != nil {
			t.Fatalf("%s: %q: %v", ratchet, line, err)
		}
		limits[name] = size
	}
	return limits
}

func writeRatchet(t *testing.T, limits map[string]typeSize) {
	t.Helper()
	var b strings.Builder
	b.WriteString("# Limits of types that are too large: methods, functions that take the type, fields.\n" +
		"# They only fall: go test ./integration/tidy -run Ratchet -lower (with -v: the present sizes)\n")
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		l := limits[name]
		fmt.Fprintf(&b, "%s %d %d %d\n", name, l.methods, l.functions, l.fields)
	}
	if err := os.WriteFile(ratchet, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
