package backoff

import (
	"math"
	"testing"
)

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	p, prev := New(3, 25), 0
	for n, want := range []int{3, 6, 12, 24, 25, 25} {
		if prev = p.Next(prev); prev != want || p.After(n) != want {
			t.Fatalf("delay %d: Next gives %d and After %d, want %d", n, prev, p.After(n), want)
		}
	}
}

func TestDelaysDoNotOverflow(t *testing.T) {
	if got := New[int64](3, math.MaxInt64).After(1 << 30); got != math.MaxInt64 {
		t.Fatalf("got %d", got)
	}
}
