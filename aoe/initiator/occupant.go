package initiator

import (
	"context"
	"encoding/binary"
	"strings"
	"sync/atomic"

	"clade/aoe"
)

// Vacated asks the nodes of a Clade cluster whether the volume with a serial number has left the
// session's address. It collects answers until the context ends, and returns true if there was at
// least one, and none named that volume. Nodes answer only hosts that have used the address. Other
// targets and earlier releases do not answer.
func (c *Client) Vacated(ctx context.Context, serial string) bool {
	shelf, slot := c.Address()
	to := aoe.Header{Dst: aoe.Broadcast, Src: c.mac, Shelf: shelf, Slot: slot}
	binary.BigEndian.PutUint32(to.Tag[:], userTag|randomSeed())
	var answered, named atomic.Bool
	answers := &tap{mac: c.mac, take: func(_ int, frame []byte) {
		var r aoe.Response
		if aoe.ParseResponse(frame, &r) != nil || r.Tag != to.Tag {
			return
		}
		if occupant, ok := aoe.ParseOccupantReply(&r); ok {
			if strings.TrimSpace(occupant) == serial { // IDENTIFY pads with blanks
				named.Store(true)
			}
			answered.Store(true)
		}
	}}
	if c.host.addTap(answers) != nil {
		return false
	}
	defer c.host.removeTap(answers)
	for i := range c.host.ports {
		c.host.send([]Frame{{Interface: i, Header: aoe.AppendOccupantRequest(nil, to)}})
	}
	<-ctx.Done()
	return answered.Load() && !named.Load()
}
