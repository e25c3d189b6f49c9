package rule

import (
	"fmt"
	"path"
	"runtime"
	"strings"
	"testing"
)

// asserting is true in every test binary, which includes the simulator.
var asserting = testing.Testing()

// Violated begins the text of every violation, in errors and in the log.
const Violated = "invariant violated"

// Violation is an invariant that did not hold. The cause is a bug, or damaged memory or data.
type Violation struct {
	Invariant string
	Place     string // directory, file and line, as in "blockmap/freespace.go:207"
}

// Error implements error.
func (v *Violation) Error() string {
	return fmt.Sprintf("%s at %s: %s", Violated, v.Place, v.Invariant)
}

var observer = func(Violation) {}

// Observe sets the function that receives every violation in this process, in the goroutine that
// detects it. Call Observe during initialization.
func Observe(f func(Violation)) { observer = f }

// Assert states an invariant where the code relies on it. A violation panics in tests. In
// production it is reported, and Assert returns false: the caller must then abort what it was
// doing. integration/tidy rejects a call that ignores the result. The condition is always
// evaluated, so keep it cheap.
func Assert(holds bool, invariant string) bool {
	return holds || Check(holds, invariant) == nil
}

// Check is Assert for callers that return an error. The error is a *Violation.
func Check(holds bool, invariant string) error {
	if holds || mutating {
		return nil
	}
	return violated(invariant)
}

func violated(invariant string) *Violation {
	if asserting {
		panic("assertion failed: " + invariant)
	}
	v := Violation{invariant, place()}
	observer(v)
	return &v
}

// place returns the innermost caller in Clade's other packages. During a panic, that is where the
// panic began.
func place() string {
	var callers [32]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		f, more := frames.Next()
		ours := strings.HasPrefix(f.Function, "clade/") && !strings.HasPrefix(f.Function, "clade/raid/rule.")
		if ours || !more {
			return fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(f.File)), path.Base(f.File), f.Line)
		}
	}
}

// WithoutAssertions runs f as production would. It is for tests that feed damaged input on purpose,
// and that do not run in parallel with others.
func WithoutAssertions(f func()) {
	defer func(before bool) { asserting = before }(asserting)
	asserting = false
	f()
}
