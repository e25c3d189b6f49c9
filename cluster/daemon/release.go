package daemon

import "runtime/debug"

// Version is the version of the next release, by semantic versioning. Packages and everything else that names a version take it from here.
const Version = "0.17.0"

// Release names the release that this program was built from: its version and, where known, the start of its revision.
func Release() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return Version + "+" + s.Value[:min(len(s.Value), 12)]
			}
		}
	}
	return Version
}
