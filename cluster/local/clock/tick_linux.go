package clock

import "golang.org/x/sys/unix"

// tickNowUs returns how much the kernel's clocks advance in 10 ms of its counter; 0: it does not say.
func tickNowUs() int64 {
	var t unix.Timex
	if _, err := unix.Adjtimex(&t); err != nil { // it only asks; where even that is forbidden nothing can be known
		return 0
	}
	return int64(t.Tick) //nolint:unconvert // 32 bits on some machines
}
