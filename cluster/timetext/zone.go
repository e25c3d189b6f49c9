package timetext

import (
	"fmt"
	"regexp"
	"sync"
	"time"
)

// zoneName matches the names of the IANA database. It leaves out the other files of a system's zone
// directory, such as localtime, which mean something else on each machine.
var zoneName = regexp.MustCompile(`^[A-Z][\w+-]{0,13}(/[A-Z][\w+-]{0,15}){0,2}$`)

// Loading a zone reads files, and a node asks for offsets several times a second.
var (
	zones        sync.Map // *time.Location by name
	unknownZones sync.Map // the names that OffsetMs could not load
)

// LoadZone returns the time zone with an IANA name. The empty name is UTC.
func LoadZone(name string) (*time.Location, error) {
	if name == "" {
		return time.UTC, nil
	}
	if zone, ok := zones.Load(name); ok {
		return zone.(*time.Location), nil
	}
	if zoneName.MatchString(name) && name != "Local" {
		if zone, err := time.LoadLocation(name); err == nil {
			zones.Store(name, zone)
			return zone, nil
		}
	}
	return nil, fmt.Errorf("unknown time zone %.60q: write a name such as Europe/Berlin or UTC; "+
		"see: timedatectl list-timezones", name)
}

// OffsetMs returns how far a zone is ahead of UTC at a Unix time. A zone that only other nodes know
// counts as UTC, so that its schedules continue.
func OffsetMs(name string, unixMs int64) int64 {
	if _, failed := unknownZones.Load(name); failed {
		return 0
	}
	zone, err := LoadZone(name)
	if err != nil {
		unknownZones.Store(name, true)
		return 0
	}
	_, seconds := time.UnixMilli(unixMs).In(zone).Zone()
	return int64(seconds) * 1000
}
