package membership

// MaxNoteBytes bounds the text of a Note.
const MaxNoteBytes = 2048

// Note tells all nodes what an operator did, for their logs. It changes nothing.
type Note struct {
	AtMs int64  `json:"at_ms"` // Unix time by the clock of the node that was asked
	Text string `json:"text"`
}

// CommandType returns the tag on the wire.
func (*Note) CommandType() string { return "note" }

func (*Note) needs() Capability { return CapAuditLog }

func (c *Note) apply(s *State, _ Header) Result {
	if !s.Has(CapAuditLog) || len(c.Text) > MaxNoteBytes {
		return void("a note of %d bytes: %w", len(c.Text), ErrInvalid)
	}
	return Result{Note: c}
}
