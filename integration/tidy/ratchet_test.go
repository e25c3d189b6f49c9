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

// fieldsMax applies to types that are not listed in the ratchet.
const fieldsMax = 24

// TestRatchetOfTypes: a type with much state can be understood only as a whole, so its fields are
// limited. Types that exceed the default have their own limits, which only fall.
func TestRatchetOfTypes(t *testing.T) {
	fields := countAllFields(t)
	limits := readRatchet(t)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if limit := max(limits[name], fieldsMax); fields[name] > limit {
			t.Errorf("%s has %d fields, the limit is %d. Move fields that change together, with their methods, to a "+
				"type of their own. Do not raise the limit. If the type was renamed, rename it in %s.",
				name, fields[name], limit, ratchet)
		}
	}
	if !*lower {
		return
	}
	for name, limit := range limits {
		limits[name] = min(limit, fields[name]+1) // the margin lets a small fix pass
		if fields[name] <= fieldsMax {
			delete(limits, name)
		}
	}
	writeRatchet(t, limits)
}

func readRatchet(t *testing.T) map[string]int {
	t.Helper()
	limits := map[string]int{}
	for line := range strings.Lines(read(t, "integration/tidy/"+ratchet)) {
		var name string
		var fields int
		if strings.HasPrefix(line, "#") {
			continue
		}
		if _, err := fmt.Sscan(line, &name, &fields); err != nil {
			t.Fatalf("%s: %q: %v", ratchet, line, err)
		}
		limits[name] = fields
	}
	return limits
}

func writeRatchet(t *testing.T, limits map[string]int) {
	t.Helper()
	var b strings.Builder
	b.WriteString("# Limits on the fields of types that are too large.\n" +
		"# They only fall: go test ./integration/tidy -run Ratchet -lower\n")
	for _, name := range slices.Sorted(maps.Keys(limits)) {
		fmt.Fprintln(&b, name, limits[name])
	}
	if err := os.WriteFile(ratchet, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
