//go:build !linux

package mesh

// tuneSocket does nothing where no nodes run: the commands that talk to some share this package's types.
func tuneSocket(int) {}

func (s *socket) counted() (tcpCounts, bool) { return tcpCounts{}, false }

// DontPace does nothing: only Linux has BBR by default.
func DontPace(int) {}

func (s *socket) unacknowledged() (bytes uint64, roundTripNs int64) { return 0, 0 }
