package nvme

// SessionState says what a node does with a machine's I/O.
type SessionState uint8

// The states of a session.
const (
	SessionLive    SessionState = iota + 1
	SessionRefused              // lately, because another machine has the same NQN
	SessionEnded                // connected to an attachment that has ended
)

// Session is what a node tells its peers about one address from which a host uses a volume.
type Session struct {
	Host       string
	Attachment uint64 // the index of the attach command
	HostID     [16]byte
	From       string // an IP address
	State      SessionState
	OldKey     bool `json:",omitempty"` // it has authenticated with a key that has been replaced

	// Ambiguous says that another address uses the same listener: a second port, or a clone.
	Ambiguous bool `json:",omitempty"`
	// ReadOnly says that its writes fail, because it does not answer ANA change notices.
	ReadOnly bool `json:",omitempty"`
}

// SameMachine reports whether two sessions of a host may come from one machine. The ports of a
// machine share its host ID. Without /etc/nvme/hostid, the ID changes, but the address stays.
func (s Session) SameMachine(other Session) bool {
	return s.HostID == other.HostID || s.From == other.From
}
