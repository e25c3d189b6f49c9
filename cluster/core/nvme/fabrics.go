package nvme

// OpFabrics is the opcode of all fabrics commands, on either queue.
const OpFabrics = 0x7F

// The types of fabrics commands.
const (
	FabricsSetProperty = 0x00
	FabricsConnect     = 0x01
	FabricsGetProperty = 0x04
	FabricsAuthSend    = 0x05
	FabricsAuthReceive = 0x06
)

// The properties, which replace the registers of a PCI device.
const (
	PropertyCapabilities = 0x00
	PropertyVersion      = 0x08
	PropertyConfig       = 0x14
	PropertyStatus       = 0x1C
)

// Values and bits of the properties.
const (
	// Capabilities: the queue depth, contiguous queues, ready within 15 s, the NVM command set.
	Capabilities = (QueueDepth - 1) | 1<<16 | 30<<24 | 1<<37
	Version      = 0x0001_0400

	ConfigEnable       = 1 << 0
	ConfigShutdown     = 3 << 14
	ControllerReady    = 1 << 0
	ControllerShutDown = 2 << 2
)

// Values of the Connect command.
const (
	DiscoveryNQN        = "nqn.2014-08.org.nvmexpress.discovery"
	NQNBytesMax         = 223
	AnyController       = 0xFFFF
	ControllerIDMax     = 0xFFEF
	ConnectAuthenticate = 1 << 17 // in the result, beside the controller's id

	connectBytes = 1024
)

func newFabrics(fabricsType uint8) Command {
	c := NewCommand(OpFabrics)
	c[4] = fabricsType
	return c
}

// FabricsType returns the type of a fabrics command.
func (c *Command) FabricsType() uint8 { return c[4] }

// IsFabrics reports whether this is a fabrics command of the given type.
func (c *Command) IsFabrics(fabricsType uint8) bool {
	return c.Opcode() == OpFabrics && c.FabricsType() == fabricsType
}

// NewGetProperty returns a Property Get command.
func NewGetProperty(property uint32) Command {
	c := newFabrics(FabricsGetProperty)
	if property == PropertyCapabilities {
		c[40] = 1 // eight bytes instead of four
	}
	c.setDword(11, property)
	return c
}

// NewSetProperty returns a Property Set command.
func NewSetProperty(property, value uint32) Command {
	c := newFabrics(FabricsSetProperty)
	c.setDword(11, property)
	c.setDword(12, value)
	return c
}

// Property returns the arguments of Property Get or Property Set.
func (c *Command) Property() (property, value uint32) { return c.dword(11), c.dword(12) }

// Connect makes a connection into a queue. Queue 0, the admin queue, also creates a controller.
type Connect struct {
	Queue       uint16
	Depth       int
	KeepAliveMs uint32
	Controller  uint16
	HostID      [16]byte
	Subsystem   string // NQN: an NVMe qualified name
	Host        string // NQN
}

// Command returns the command and its data.
func (x Connect) Command() (Command, []byte) {
	c := newFabrics(FabricsConnect)
	le.PutUint16(c[42:], x.Queue)
	le.PutUint16(c[44:], uint16(x.Depth-1))
	c.setDword(12, x.KeepAliveMs)
	data := make([]byte, connectBytes)
	copy(data, x.HostID[:])
	le.PutUint16(data[16:], x.Controller)
	copy(data[256:512], x.Subsystem)
	copy(data[512:768], x.Host)
	return c, data
}

// ParseConnect decodes a Connect command.
func ParseConnect(c *Command, data []byte) (Connect, error) {
	if format := le.Uint16(c[40:]); format != 0 || len(data) != connectBytes {
		return Connect{}, ErrMalformed
	}
	x := Connect{
		Queue:       le.Uint16(c[42:]),
		Depth:       int(le.Uint16(c[44:])) + 1,
		KeepAliveMs: c.dword(12),
		Controller:  le.Uint16(data[16:]),
		HostID:      [16]byte(data),
		Subsystem:   terminated(data[256:512]),
		Host:        terminated(data[512:768]),
	}
	if x.Host == "" || max(len(x.Host), len(x.Subsystem)) > NQNBytesMax {
		return Connect{}, ErrMalformed
	}
	return x, nil
}
