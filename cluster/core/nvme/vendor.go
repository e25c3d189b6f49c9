package nvme

// Clade's extensions, which only its own host software uses. Other hosts ignore them.

// LogVolumes is a log page of the discovery controller. It has the header of the discovery log,
// followed by a VolumeEntry for each of the host's subsystems.
const LogVolumes = 0xC0

// VolumeEntry lets a host choose a subsystem without the admin API.
type VolumeEntry struct {
	NQN      string
	Name     string // may be empty
	Address  string // as in e7.1
	Serial   string
	NGUID    [16]byte
	NeedsKey bool
	InUse    bool // the host is connected to it, but only from other addresses
}

// Data returns the record.
func (e VolumeEntry) Data() []byte {
	b := make([]byte, DiscoveryRecordBytes)
	if e.NeedsKey {
		b[0] = 1
	}
	if e.InUse {
		b[0] |= 2
	}
	copy(b[16:32], e.NGUID[:])
	copy(b[32:64], e.Serial)
	copy(b[64:96], e.Address)
	copy(b[256:512], e.NQN)
	copy(b[512:768], e.Name)
	return b
}

// ParseVolumeEntry is the reverse of Data.
func ParseVolumeEntry(b []byte) (VolumeEntry, error) {
	if len(b) != DiscoveryRecordBytes {
		return VolumeEntry{}, ErrMalformed
	}
	return VolumeEntry{
		NeedsKey: b[0]&1 != 0,
		InUse:    b[0]&2 != 0,
		NGUID:    [16]byte(b[16:32]),
		Serial:   terminated(b[32:64]),
		Address:  terminated(b[64:96]),
		NQN:      terminated(b[256:512]),
		Name:     terminated(b[512:768]),
	}, nil
}

// eventVendor is the type of the notices that Linux passes on to programs, as the uevent NVME_AEN.
const eventVendor = 7

// NoticePorts says that the cluster's listeners have changed.
const NoticePorts = LogVolumes<<16 | eventVendor

// A node's number fills the notice's information byte, and two bits of its log page.
const (
	noticeDead     = 0xC4<<16 | eventVendor
	noticeNodeMask = 0x3FF << 8
)

// NoticeDead says that a node has failed. Nodes are numbered by their ranges of controller ids.
func NoticeDead(node uint16) uint32 { return noticeDead | uint32(node)<<8&noticeNodeMask }

// ParseNoticeDead is the reverse of NoticeDead.
func ParseNoticeDead(notice uint32) (node uint16, ok bool) {
	return uint16(notice & noticeNodeMask >> 8), notice&^noticeNodeMask == noticeDead
}
