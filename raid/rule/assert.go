package rule

import (
	"fmt"
	"path"
	"runtime"
	"testing"
)

// asserting is true in every test binary, which includes the simulator.
var asserting = testing.Testing()

// Violation is an invariant that did not hold. The cause is a bug, or damaged memory or data.
type Violation struct {
	Invariant string
	Place     string // directory, file and line, as in "blockmap/freespace.go:207"
}

// Error implements error.
func (v *Violation) Error() string {
	return fmt.Sprintf("invariant violated at %s: %s", v.Place, v.Invariant)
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
	if !holds {
		_ = violated(invariant)
	}
	return holds
}

// Check is Assert for callers that return an error. The error is a *Violation.
func Check(holds bool, invariant string) error {
	if holds {
		return nil
	}
	return violated(invariant)
}

// violated reports a violation in its caller's caller.
func violated(invariant string) *Violation {
	if asserting {
		panic("assertion failed: " + invariant)
	}
	_, file, line, _ := runtime.Caller(2)
	return report(invariant, file, line)
}

func report(invariant, file string, line int) *Violation {
	v := Violation{invariant, fmt.Sprintf("%s/%s:%d", path.Base(path.Dir(file)), path.Base(file), line)}
	observer(v)
	return &v
}

// WithoutAssertions runs f as production would. It is for tests that feed damaged input on purpose,
// and that do not run in parallel with others.
func WithoutAssertions(f func()) {
	defer func(before bool) { asserting = before }(asserting)
	asserting = false
	f()
}
