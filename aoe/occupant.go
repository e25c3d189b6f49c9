package aoe

// CommandOccupant is a vendor command of Clade that asks which volume occupies a slot. A deleted
// volume is as silent as one that fails over, so a host needs this command to tell them apart.
//
// The request is a broadcast without an argument. The answer has a length byte and the volume's
// serial number, which is empty if the slot is free.
const CommandOccupant = 0xFC

// AppendOccupantRequest appends a CommandOccupant request, padded.
func AppendOccupantRequest(dst []byte, h Header) []byte {
	return pad(AppendRequestHeader(dst, h, CommandOccupant), len(dst))
}

// AppendOccupantReply appends the answer to a CommandOccupant request.
func AppendOccupantReply(dst []byte, r *Request, self MAC, serial string) []byte {
	from := len(dst)
	dst = appendReplyHeader(dst, r.Frame, self, &Identity{Shelf: r.Shelf, Slot: r.Slot}, ErrorNone)
	return pad(append(append(dst, byte(len(serial))), serial...), from)
}

// ParseOccupantReply returns the serial number in an answer to CommandOccupant. ok is false for
// any other response.
func ParseOccupantReply(r *Response) (serial string, ok bool) {
	body := r.Frame[HeaderBytes:]
	if r.Command != CommandOccupant || r.Failed || len(body) == 0 || int(body[0]) >= len(body) {
		return "", false
	}
	return string(body[1:][:body[0]]), true
}
