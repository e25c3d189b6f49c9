package rule

import "testing"

// asserting is true in every test binary, which includes the simulator.
var asserting = testing.Testing()

// Assert states an invariant where the code relies on it. A violation panics in tests. It never
// stops a production node, because damaged input may be the cause. Assert returns holds, so that
// the caller can limit the harm. The condition is always evaluated, so keep it cheap.
func Assert(holds bool, invariant string) bool {
	if !holds && asserting {
		panic("assertion failed: " + invariant)
	}
	return holds
}

// WithoutAssertions runs f as production would. It is for tests that feed damaged input on purpose,
// and that do not run in parallel with others.
func WithoutAssertions(f func()) {
	defer func(before bool) { asserting = before }(asserting)
	asserting = false
	f()
}
