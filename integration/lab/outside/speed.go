package outside

import (
	"encoding/json"
	"os"
	"sync"
	"time"

	"clade/store/device"
)

// SpeedVariable names the file that holds a node's Speed.
const SpeedVariable = "CLADE_LAB_SPEED"

// Speed says how slow the storage of a lab's node is.
type Speed struct {
	Disks    *device.Caps  `json:"disks,omitempty"` // nil: the disks are not modelled
	LogWrite time.Duration `json:"log_write_ns,omitempty"`
}

// ReadSpeed reads such a file.
func ReadSpeed(path string) (s Speed, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	return s, err
}

// FollowSpeed returns the functions that apply the lab's current Speed to this node. Each is nil if
// the node does not need it.
func FollowSpeed() (diskCaps func() device.Caps, logDelay func() time.Duration) {
	f := &speedFile{path: os.Getenv(SpeedVariable)}
	if f.path == "" {
		return nil, nil
	}
	if f.current().Disks != nil {
		diskCaps = func() device.Caps { return *f.current().Disks }
	}
	return diskCaps, func() time.Duration { return f.current().LogWrite }
}

// speedFile caches a Speed for a moment.
type speedFile struct {
	path string

	mu     sync.Mutex
	speed  Speed
	readAt time.Time
}

func (f *speedFile) current() Speed {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.readAt) > 20*time.Millisecond {
		f.readAt = time.Now()
		if speed, err := ReadSpeed(f.path); err == nil { // it may be missing, or half written
			f.speed = speed
		}
	}
	return f.speed
}
