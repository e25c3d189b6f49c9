package aoe

// Refuse answers a read, a write or a change of Control as Handle answers a host that a reservation excludes. The answer is appended to dst.
func (t *Target) Refuse(r *Request, self MAC, dst []byte) Action {
	if r.Command == CommandATA {
		return t.fail(r, self, dst, ErrorReserved)
	}
	return Action{Kind: ActionReply, Reply: AppendControlReply(dst, r.Frame, self, &t.Identity, &t.Control, ControlResult{AoEError: ErrorReserved})}
}
