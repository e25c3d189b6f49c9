// Package backoff computes delays that double after each failure, up to a limit. It has no clock
// and no jitter, so pure packages can use it. Every package may import it.
package backoff

// Policy is an exponential backoff. T is a time.Duration, or a number of nanoseconds or ticks.
type Policy[T ~int | ~int64] struct{ first, limit T }

// New returns the policy that starts at first and never exceeds limit. Both must be positive.
func New[T ~int | ~int64](first, limit T) Policy[T] { return Policy[T]{min(first, limit), limit} }

// Next returns the delay that follows prev, or the first delay if prev is 0.
func (p Policy[T]) Next(prev T) T {
	if prev > p.limit/2 {
		return p.limit
	}
	return max(2*prev, p.first)
}

// After returns the first delay, doubled n times.
func (p Policy[T]) After(n int) T {
	d := p.first
	for ; n > 0 && d < p.limit; n-- {
		d = p.Next(d)
	}
	return d
}
