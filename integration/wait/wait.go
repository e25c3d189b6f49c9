// Package wait lets tests poll for something that must happen. The time limit is only there to end
// a test that hangs, so it is long enough for a slow and busy machine.
package wait

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"
)

const limit = 5 * time.Minute

// NoError calls try until it returns nil. At the time limit, the test fails with the last error.
func NoError(t testing.TB, try func() error) {
	t.Helper()
	for start := time.Now(); ; {
		began := time.Now()
		err := try()
		if err == nil {
			return
		}
		if time.Since(start) > limit {
			t.Fatalf("gave up after %s: %v", limit, err)
		}
		// Checks must leave CPU time for what they wait for. So the pause grows with the cost of a
		// check, such as running a command, and with the time already waited.
		time.Sleep(min(max(2*time.Since(began), time.Since(start)/20, 5*time.Millisecond), 200*time.Millisecond))
	}
}

// Until waits until a condition holds. what describes it.
func Until(t testing.TB, what string, holds func() bool) {
	t.Helper()
	NoError(t, func() error {
		if holds() {
			return nil
		}
		return errors.New(what)
	})
}

// For polls a value until a condition holds for it, and returns it. A failure shows the last value.
func For[T any](t testing.TB, what string, get func() T, holds func(T) bool) (value T) {
	t.Helper()
	NoError(t, func() error {
		value = get()
		if holds(value) {
			return nil
		}
		return unmet{what, value}
	})
	return value
}

// unmet is formatted only if the test fails.
type unmet struct {
	what string
	last any
}

func (u unmet) Error() string {
	text, isText := u.last.(string)
	if !isText {
		raw, _ := json.Marshal(u.last) // what cannot be encoded is left out
		text = string(raw)
	}
	return fmt.Sprintf("%s; last seen:\n%s", u.what, text)
}
