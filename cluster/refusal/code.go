package refusal

import (
	"errors"

	"clade/membership"
	"clade/membership/plan"
)

// Code tells a program what kind of error it has got, so that it need not read the text. Later releases may add codes.
type Code string

// The codes. The admin API calls a refusal without one a conflict.
const (
	Exists       Code = "exists"        // the name, slot or address is taken
	NotFound     Code = "not_found"     // the request names something that the cluster does not have
	NoRoom       Code = "no_room"       // the disks are too full, or a table of the cluster is
	InUse        Code = "in_use"        // something else depends on what the request would change
	OpenToAll    Code = "open_to_all"   // a single host cannot be shut out of a volume that admits every host
	Changed      Code = "changed"       // the request is based on a status that is out of date
	TooDeep      Code = "too_deep"      // a clone would have too many ancestors
	TooFewNodes  Code = "too_few_nodes" // a layout needs more failure domains than can take data
	Invalid      Code = "invalid"       // a value is malformed or out of range
	NeedsUpgrade Code = "needs_upgrade" // the cluster's feature level is too low
	NoAnswer     Code = "no_answer"     // the request timed out: it may have taken effect, or not

	// Damaged says that a step of a transfer needs blocks that are lost. Only nodes exchange it.
	Damaged Code = "damaged"
)

type coded struct {
	code Code
	err  error
}

func (e *coded) Error() string { return e.err.Error() }

func (e *coded) Unwrap() error { return e.err }

// WithCode returns err with a code, and the same text. An empty code or a nil error changes nothing.
func WithCode(code Code, err error) error {
	if code == "" || err == nil {
		return err
	}
	return &coded{code, err}
}

// CodeOf returns the code of an error: that of WithCode, or else that of the reason why the cluster refused a command. It is empty if there is none.
func CodeOf(err error) Code {
	var c *coded
	switch {
	case errors.As(err, &c):
		return c.code
	case errors.Is(err, membership.ErrExists):
		return Exists
	case errors.Is(err, membership.ErrNotFound):
		return NotFound
	case errors.Is(err, membership.ErrTooFewDomains):
		return TooFewNodes
	case errors.Is(err, membership.ErrNoSpace):
		return NoRoom
	case errors.Is(err, membership.ErrInUse):
		return InUse
	case errors.Is(err, membership.ErrOpenToAll):
		return OpenToAll
	case errors.Is(err, membership.ErrOvertaken), errors.Is(err, membership.ErrStale):
		return Changed
	case errors.Is(err, membership.ErrTooDeep):
		return TooDeep
	case errors.Is(err, membership.ErrFeature):
		return NeedsUpgrade
	case errors.Is(err, membership.ErrInvalid):
		return Invalid
	}
	return ""
}

// OfLayout turns an error of plan.NewVolume into a refusal with its advice.
func OfLayout(err error) error {
	if e, ok := errors.AsType[*plan.NoLayoutError](err); ok {
		return WithCode(TooFewNodes, &Error{What: e.What, Next: e.Next})
	}
	return err
}
