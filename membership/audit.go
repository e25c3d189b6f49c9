package membership

// MaxNoteBytes limits the text of a Note.
const MaxNoteBytes = 2048

// Note is an audit record: every node logs what an operator did. It does not change the state.
type Note struct {
	AtMs int64  `json:"at_ms"` // Unix time on the node that received the request
	Text string `json:"text"`
}

// CommandType returns the tag on the wire.
func (*Note) CommandType() string { return "note" }

func (*Note) needs() Capability { return capAuditLog }

func (c *Note) apply(s *State, _ Header) Result {
	if !s.Has(capAuditLog) || len(c.Text) > MaxNoteBytes {
		return void("a note of %d bytes: %w", len(c.Text), ErrInvalid)
	}
	return Result{Note: c}
}
