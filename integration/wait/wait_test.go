package wait

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
)

// failure records the message of Fatalf.
type failure struct {
	testing.TB
	message string
}

func (f *failure) Fatalf(format string, args ...any) {
	f.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestForReturnsTheValueOrFailsWithTheLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := 0
		next := func() int { n++; return min(n, 5) }
		if got := For(t, "three", next, func(n int) bool { return n >= 3 }); got != 3 {
			t.Errorf("got %d, want 3", got)
		}
		f, ended := &failure{TB: t}, make(chan struct{})
		go func() {
			defer close(ended)
			For(f, "six", next, func(n int) bool { return n == 6 })
		}()
		<-ended
		if f.message != "gave up after 5m0s: six; last seen:\n5" {
			t.Errorf("got %q", f.message)
		}
	})
}
