//go:build !linux

package clock

// No node runs here, but the commands that talk to nodes share their packages.
func tickNowUs() int64 { return 0 }
